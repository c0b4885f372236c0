// Versions of kvorum that meet in one run. The released software knows few format levels, so a run with
// versions has one more: in it `delete` is a command that came with `newerLevel`, and since then commands say
// in whose name they are sent, sessions get slots, and the deadlines of leases are in pages. An older version
// is the production code that knows nothing above its own level; all else about the versions is the same.

import { commandLevels, formatLevels, thisSoftware, type Software } from '../../../kv/format-level.js';

/** One above what there is. */
export const newerLevel = formatLevels.max + 1;

/** The software of a machine; `formatLevelMax`: in a run with versions, what it knows. */
export function softwareOf(formatLevelMax: number | undefined): Software {
  if (formatLevelMax === undefined) return thisSoftware;
  const newer = {
    delete: newerLevel,
    principal: newerLevel,
    sessionSlot: newerLevel,
    deadlinePages: newerLevel,
  };
  return { formatLevelMax, commandLevels: { ...commandLevels, ...newer } };
}
