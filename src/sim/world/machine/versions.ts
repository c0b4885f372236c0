// Defines the software versions of a simulated mixed-version run. Such a run adds an artificial format level,
// `futureFormatLevel`, and pretends that this level introduced `delete`, principals in commands, session slots and
// paged lease deadlines. The old version is the production code limited to the level below; the versions are
// otherwise identical.

import { commandLevels, formatLevels, currentFormatSupport, type FormatSupport } from '../../../kv/format-level.js';

/** One above the highest real format level. */
export const futureFormatLevel = formatLevels.max + 1;

/** Returns a machine's software. `formatLevelMax` is set only in mixed-version runs. */
export function formatSupportAtLevel(formatLevelMax: number | undefined): FormatSupport {
  if (formatLevelMax === undefined) return currentFormatSupport;
  const newer = {
    delete: futureFormatLevel,
    principal: futureFormatLevel,
    sessionSlot: futureFormatLevel,
    deadlinePages: futureFormatLevel,
  };
  return { formatLevelMax, commandLevels: { ...commandLevels, ...newer } };
}
