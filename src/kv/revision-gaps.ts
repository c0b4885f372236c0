// Where revisions may skip numbers. A write takes the next revision, so a gap in history normally means that
// records are missing. `raiseRevision` and a restore skip numbers on purpose, and both move in whole steps:
// the end of a legitimate gap can be recognised from its number, without any further state.

import type { Revision } from './commands.js';

/** Revisions are raised in multiples of this, which is more than a cluster writes in a second. */
export const revisionStep = 2 ** 20;
/** The smallest margin after a cluster is lost: no cluster writes this much after its last backup. */
export const lossMarginMin = 2 ** 32;

/** The revision that `raiseRevision` moves to when asked for at least `revision`. */
export function roundUpToStep(revision: Revision): Revision {
  return Math.ceil(revision / revisionStep) * revisionStep;
}

/** Whether history may lack this revision and those directly before it, because a raise skipped them. */
export function mayEndGap(revision: Revision): boolean {
  return revision > 0 && revision % revisionStep === 0;
}

/**
 * How far to raise `revision`, the last one known of a lost cluster, to exceed all that it may have issued.
 * The lost cluster may itself have been restored since, which only the clock can tell, so the result is also
 * above the revision of a cluster that had always written at the highest possible rate. A clock beyond the
 * year 2106 counts as that year, which leaves half of all revisions unused.
 */
export function marginAfterLoss(revision: Revision, wallTimeMs: number): number {
  const seconds = Math.min(Math.floor(wallTimeMs / 1_000), 2 ** 32);
  const behindSeconds = Math.max(0, seconds - Math.floor(revision / revisionStep));
  return lossMarginMin + behindSeconds * revisionStep;
}
