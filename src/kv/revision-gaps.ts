// Defines where revision numbers may have gaps. Each write takes the next revision, so a gap in history
// normally means that records are missing. `raiseRevision` and a restore skip numbers on purpose, and both
// move in multiples of `revisionBumpUnit`. The end of an intended gap can therefore be recognised from its
// revision number alone, without any stored state. The same holds for revision 1, which `beginRevisions`
// leaves empty.

import { KvorumError } from '../base/errors.js';
import type { Revision } from './commands.js';
import type { HistoryPosition } from './records/schema.js';

/**
 * Revisions are raised in multiples of this number, which is more revisions than a cluster can write in a
 * second.
 */
export const revisionBumpUnit = 2 ** 20;
/**
 * The minimum amount by which revisions are raised after a cluster is lost. No cluster writes this many
 * revisions after its last backup.
 */
export const revisionMarginMin = 2 ** 32;

/** The revision that `raiseRevision` moves to when asked for at least `revision`. */
export function roundUpToBumpUnit(revision: Revision): Revision {
  return Math.ceil(revision / revisionBumpUnit) * revisionBumpUnit;
}

/**
 * Whether `raiseRevision` or `beginRevisions` may have skipped this revision and those directly before it. If
 * so, history may have no records for them.
 */
export function mayFollowRevisionGap(revision: Revision): boolean {
  return revision === 1 || (revision > 0 && revision % revisionBumpUnit === 0);
}

/**
 * Whether `here` may directly follow `position` in history. Any records missing between them must have been
 * garbage-collected, or their revisions skipped on purpose.
 */
export function isNextPosition(position: HistoryPosition, here: HistoryPosition, removedThrough: Revision): boolean {
  const isSameRevision = here.revision === position.revision && position.revision !== 0;
  if (isSameRevision) {
    return here.sub === position.sub + 1 || (here.sub > position.sub && here.revision <= removedThrough);
  }
  if (here.revision <= position.revision) return false;
  if (here.sub === 0 && mayFollowRevisionGap(here.revision - 1)) return true;
  // Check the revisions in between, and the earlier records of this revision.
  const isCompleteBefore = here.revision === position.revision + 1 || here.revision - 1 <= removedThrough;
  return isCompleteBefore && (here.sub === 0 || here.revision <= removedThrough);
}

/**
 * Returns the amount to add to `revision`, the last known revision of a lost cluster, so that the sum exceeds
 * every revision that the lost cluster may have issued. After `revision`, that cluster may itself have been
 * restored, which made its revisions jump. Only the wall clock bounds such a jump, so the sum also exceeds
 * `revisionBumpUnit` revisions for every second since 1970. A time after the year 2106 is treated as 2106, which
 * leaves half of all revision numbers unused.
 */
export function revisionMarginAfterLoss(revision: Revision, wallTimeMs: number): number {
  const seconds = Math.min(Math.floor(wallTimeMs / 1_000), 2 ** 32);
  const behindSeconds = Math.max(0, seconds - Math.floor(revision / revisionBumpUnit));
  return revisionMarginMin + behindSeconds * revisionBumpUnit;
}

/** Short revisions stay below this number. OpenResty's JSON library writes only 14 significant digits. */
const shortRevisionLimit = 10 ** 14;
/** 2026-01-01T00:00:00Z. */
const shortRevisionEpochMs = 1_767_225_600_000;
/** At this rate, the clock reaches `shortRevisionLimit` in the year 2074. */
const shortRevisionsPerSecond = 2 ** 16;

/**
 * Like `revisionMarginAfterLoss`, but with a clock that starts later and counts more slowly. The sum therefore exceeds
 * the revisions of earlier restores only if those used this rule too.
 */
export function shortRevisionMarginAfterLoss(revision: Revision, wallTimeMs: number): number {
  const clockRevision = ((wallTimeMs - shortRevisionEpochMs) / 1_000) * shortRevisionsPerSecond;
  const behindUnits = Math.floor(clockRevision / revisionBumpUnit) - Math.floor(revision / revisionBumpUnit);
  return revisionMarginMin + Math.max(0, behindUnits) * revisionBumpUnit;
}

/** Whether a cluster that starts at this revision has `revisionMarginMin` short revisions left to write. */
export function fitsShortRevisions(revision: Revision): boolean {
  return revision + revisionMarginMin < shortRevisionLimit;
}

/** Throws `CONFIG` unless `fitsShortRevisions`. */
export function checkShortRevision(revision: Revision): void {
  if (fitsShortRevisions(revision)) return;
  throw new KvorumError(
    'CONFIG',
    `--short-revisions cannot keep revisions below 10^14: they never fall, and this data must continue at revision ${revision}; omit the option, or move the keys to a new cluster with "kvorum export" and "kvorum import --keep-revision"`,
  );
}
