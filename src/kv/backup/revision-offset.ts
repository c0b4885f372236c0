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
  saved: SavedState,
  wallTimeMs: number,
  { revision: pastRevision, newestRevision = 0, shortRevisions = false }: RestorePlan,
  issuedRevision?: Revision,
): number {
  const revision = pastRevision ?? saved.revision;
  const marginAfterLoss = shortRevisions ? shortRevisionMarginAfterLoss : revisionMarginAfterLoss;
  const aboveIssued =
    issuedRevision === undefined ? 0 : revisionMarginMin + roundUpToBumpUnit(issuedRevision - saved.compactedRevision);
  // Clients have seen the revisions after a past moment, so these must not be issued again.
  const aboveNewest = revisionMarginMin + roundUpToBumpUnit(Math.max(newestRevision, saved.revision) - revision);
  const keepsRevisions = saved.keepsRevisions === true && pastRevision === undefined;
  const offset = keepsRevisions ? 0 : Math.max(aboveIssued, aboveNewest, marginAfterLoss(revision, wallTimeMs));
  if (shortRevisions) checkShortRevision(revision + offset);
  return offset;
}

/**
 * Whether the clock alone puts a restore at `wallTimeMs` above the cluster that saved this backup. That holds if the
 * cluster was no further than a restore at the time of its backup would have been, because it writes more slowly than
 * the clock counts.
 */
export function isBelowClockRule(
  { revision, savedMs }: { readonly revision: Revision; readonly savedMs: number },
  wallTimeMs: number,
  shortRevisions = false,
): boolean {
  const marginAfterLoss = shortRevisions ? shortRevisionMarginAfterLoss : revisionMarginAfterLoss;
  const wasWithinRule = revision < marginAfterLoss(0, savedMs) + revisionBumpUnit;
  return wasWithinRule && savedMs <= wallTimeMs && revision < marginAfterLoss(0, wallTimeMs);
}
