// Computes the amount that a restore adds to every revision.

import type { Revision } from '../commands.js';
import {
  checkShortRevision,
  revisionBumpUnit,
  revisionMarginAfterLoss,
  revisionMarginMin,
  roundUpToBumpUnit,
  shortRevisionMarginAfterLoss,
} from '../revision-gaps.js';
import type { SavedState } from './state.js';
import type { RestorePlan } from './types.js';

/**
 * `wallTimeMs` is the time of the restore. `issuedRevision` is the newest revision that an earlier cluster is known to
 * have issued; even the oldest history begins well above it. Throws `CONFIG` if the plan asks for short revisions and
 * the result would be too large.
 */
export function restoreRevisionOffset(
  saved: SavedState & { readonly savedMs?: number },
  wallTimeMs: number,
  { revision: pastRevision, newestRevision = 0, shortRevisions = false }: RestorePlan,
  issuedRevision?: Revision,
): number {
  const revision = pastRevision ?? saved.revision;
  const marginAfterLoss = shortRevisions ? shortRevisionMarginAfterLoss : revisionMarginAfterLoss;
  const aboveIssued =
    issuedRevision === undefined ? 0 : revisionMarginMin + roundUpToBumpUnit(issuedRevision - saved.compactedRevision);
  // Clients have seen the revisions after a past moment, so these must not be issued again.
  const newest = Math.max(newestRevision, saved.revision);
  const toNewest = roundUpToBumpUnit(newest - revision);
  const { savedMs = Infinity } = saved;
  // A cluster that was restored a moment ago is just below the clock's revision. The full margin would put its successor
  // above it, where later restores issue the same revisions again. The history only has to clear the newest revision.
  const aboveLost = followsClockRule({ revision: newest, savedMs }, wallTimeMs, shortRevisions)
    ? Math.max(
        marginAfterLoss(0, wallTimeMs) - Math.floor(revision / revisionBumpUnit) * revisionBumpUnit,
        toNewest + Math.min(revisionMarginMin, roundUpToBumpUnit(revision - saved.compactedRevision + 1)),
      )
    : Math.max(marginAfterLoss(revision, wallTimeMs), toNewest + revisionMarginMin);
  const keepsRevisions = saved.keepsRevisions === true && pastRevision === undefined;
  const offset = keepsRevisions ? 0 : Math.max(aboveIssued, aboveLost);
  if (shortRevisions) checkShortRevision(revision + offset);
  return offset;
}

interface SavedRevision {
  readonly revision: Revision;
  readonly savedMs: number;
}

/** Whether the clock alone puts a restore at `wallTimeMs` above the cluster that saved this backup. */
export function isBelowClockRule(saved: SavedRevision, wallTimeMs: number, shortRevisions = false): boolean {
  const marginAfterLoss = shortRevisions ? shortRevisionMarginAfterLoss : revisionMarginAfterLoss;
  return followsClockRule(saved, wallTimeMs, shortRevisions) && saved.revision < marginAfterLoss(0, wallTimeMs);
}

/**
 * Whether the cluster was no further than a restore at the time of its backup would have been, and the clock has not
 * gone back since. The clock then bounds its later revisions too, because a cluster writes more slowly than it counts.
 */
function followsClockRule({ revision, savedMs }: SavedRevision, wallTimeMs: number, shortRevisions: boolean): boolean {
  const marginAfterLoss = shortRevisions ? shortRevisionMarginAfterLoss : revisionMarginAfterLoss;
  const wasWithinRule = revision < marginAfterLoss(0, savedMs) + revisionBumpUnit;
  return wasWithinRule && savedMs <= wallTimeMs;
}
