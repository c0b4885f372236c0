// The rules that a complete backup satisfies. A restore (writer.ts) and a verification (backup/verifier.ts) both
// apply them, so a backup that verifies can be restored. Version numbers reveal gaps in a key's history, and
// the content hash reveals any other missing or altered key.

import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../commands.js';
import { commandLevels } from '../format-level.js';
import { revisionMarginMin, mayFollowRevisionGap } from '../revision-gaps.js';
import { formatHashHex, hashRecord, type ContentHash } from '../state-hash.js';
import type { SavedState } from './state.js';
import { decodeLeases } from './ttl-leases.js';
import type { SavedVersion } from './types.js';

/** The fields that link a version to the previous version of its key. */
export type VersionLink = Pick<SavedVersion, 'deleted' | 'createRevision' | 'version'>;

/** Throws `CORRUPT` unless a cluster can start from the state once its revisions are raised by `revisionOffset`. */
export function checkRestorableState(state: SavedState, revisionOffset: number): void {
  const { index, revision, formatLevel } = state;
  if (
    decodeLeases(state)
      .values()
      .some(({ holdsTtlKeys }) => holdsTtlKeys) &&
    formatLevel < commandLevels.ttlLease
  ) {
    throw incompleteBackupError(`it has TTL leases at format level ${formatLevel}`);
  }
  if (revision + revisionOffset + revisionMarginMin > Number.MAX_SAFE_INTEGER || index === 0) {
    throw incompleteBackupError(`entry ${index} and revision ${revision} are not valid`);
  }
}

/** The version's share of the content hash while it is current; (0, 0) for a deletion. */
export function hashSavedVersion(saved: SavedVersion): readonly [high: number, low: number] {
  const { key, value, createRevision, revision, version, leaseId } = saved;
  return saved.deleted ? [0, 0] : hashRecord(key, value, createRevision, revision, version, leaseId);
}

/** Whether the version directly follows `replaced`, the previous version of its key in the backup. */
export function isValidNextVersion(
  { deleted, revision, createRevision, version }: VersionLink & { readonly revision: Revision },
  replaced: VersionLink | undefined,
  compactedRevision: Revision,
): boolean {
  const isLive = replaced?.deleted === false;
  if (deleted) return isLive;
  // Compacted history may have gaps. There, only the final state of the key matters.
  if (revision <= compactedRevision) return true;
  if (!isLive) return version === 1 && createRevision === revision;
  return version === replaced.version + 1 && createRevision === replaced.createRevision;
}

/** Throws `CORRUPT` unless the versions, which end at `lastRevision`, result in the state of the header. */
export function checkContentMatchesHeader(saved: SavedState, lastRevision: Revision, content: ContentHash): void {
  const { revision, compactedRevision, contentHash } = saved;
  if (lastRevision !== revision && revision > compactedRevision && !mayFollowRevisionGap(revision)) {
    throw incompleteBackupError(`it ends at revision ${lastRevision}, expected ${revision}`);
  }
  const found = formatHashHex(content.high, content.low);
  if (found !== contentHash) {
    throw incompleteBackupError(`its keys have content hash ${found}, expected ${contentHash}`);
  }
}

export function incompleteBackupError(what: string): KvorumError {
  return new KvorumError('CORRUPT', `the backup is incomplete or corrupt: ${what}`);
}
