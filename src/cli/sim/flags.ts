// Validates combinations of `kvorum sim` options. An option that would have no effect is rejected rather than
// ignored.

import { fullCoverageSeedsMin } from '../../sim/run/coverage.js';
import { UsageError } from '../terminal/exit-codes.js';

export interface SimFlags {
  readonly seeds?: number;
  readonly seed: number;
  readonly minutes?: number;
  readonly nodes?: number;
  readonly faults?: string[];
  readonly shape?: string;
  readonly replay?: string;
  readonly messages?: boolean;
  readonly traceJson?: string;
  /**
   * Whether to reduce a failing plan to a smaller one that still fails. By default, failing seeds are shrunk
   * and replays are not.
   */
  readonly shrink?: boolean;
  readonly out?: string;
  readonly floors?: boolean;
  readonly workers: number;
  readonly json?: boolean;
}

export const defaultSeedCount = 100;

/**
 * Throws a `UsageError` that names both options. `isGiven` returns whether a flag was given explicitly.
 * `shrinkFlags` holds whichever of `shrink` and `no-shrink` were given.
 */
export function checkFlagCombinations(
  flags: SimFlags,
  isGiven: (name: keyof SimFlags) => boolean,
  shrinkFlags: ReadonlySet<string>,
): void {
  if (flags.messages === true && flags.replay === undefined) {
    throw new UsageError('--messages requires --replay');
  }
  if (flags.shape !== undefined && (flags.faults ?? flags.nodes) !== undefined) {
    throw new UsageError('--shape chooses its own nodes and faults, so it cannot be used with --faults or --nodes');
  }
  const chosen = flags.faults ?? flags.nodes ?? flags.shape ?? flags.replay;
  if (flags.floors === true && chosen !== undefined) {
    throw new UsageError(
      '--floors (--min-coverage) needs unrestricted seeds, so it cannot be used with --faults, --nodes, --shape or --replay',
    );
  }
  if (
    flags.floors === true &&
    flags.minutes === undefined &&
    (flags.seeds ?? defaultSeedCount) < fullCoverageSeedsMin
  ) {
    throw new UsageError(`--floors needs --seeds ${fullCoverageSeedsMin} or more: fewer seeds may miss rare events`);
  }
  const ofSeeds = (['seeds', 'seed', 'minutes'] as const).find(isGiven);
  if (flags.replay !== undefined && ofSeeds !== undefined) {
    throw new UsageError(`--replay runs one plan, so it cannot be used with --${ofSeeds}`);
  }
  if (shrinkFlags.size > 1) throw new UsageError('give --shrink or --no-shrink, not both');
}
