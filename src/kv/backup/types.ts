// The logical contents of a backup, from which a restore builds a store. They describe what was written, not
// the store's layout, so any later version can restore them.

import type { ByteString } from '../../base/bytes.js';
import type { LeaseId, Revision } from '../commands.js';
import type { HistoryPosition } from '../records/schema.js';
import type { RevisionTime } from '../tables/revision-times.js';

/**
 * One version of a key, or the key's deletion. A deletion has an empty value, and 0 in the fields that
 * describe a value.
 */
export interface SavedVersion extends HistoryPosition {
  readonly key: ByteString;
  readonly deleted: boolean;
  readonly value: Uint8Array;
  readonly createRevision: Revision;
  readonly version: number;
  /** The lease that the key was attached to, or 0. Only some leases are backed up (kv/copied-leases.ts). */
  readonly leaseId: LeaseId;
}

/** A user, a role, or the state record that says whether access control is enabled. */
export interface SavedAccessItem {
  /** `r` and the name of a role, `s` for the state record, or `u` and the name of a user. */
  readonly name: ByteString;
  /** In the encoding of access/encoding.ts. */
  readonly bytes: Uint8Array;
}

/** Parts are in ascending order: all access items, all versions, then all revision timestamps. */
export type SavedPart =
  | { readonly kind: 'access'; readonly items: readonly SavedAccessItem[] }
  | { readonly kind: 'versions'; readonly versions: readonly SavedVersion[] }
  | { readonly kind: 'revisionTimes'; readonly revisionTimes: readonly RevisionTime[] };

/** What a restore did with the keys that were attached to a lease. */
export interface LeasedKeyCounts {
  /** Keys that were restored with the rest of their TTL. */
  readonly keptKeys: number;
  /** Keys that were deleted because their TTL had run out. */
  readonly expiredKeys: number;
  /** Keys that were deleted because their lease is not in the backup. */
  readonly leasedKeys: number;
}

/** How a restore departs from the default, which restores the whole backup. */
export interface RestorePlan {
  /** Stops at this revision. The caller must have verified the whole backup, because the restore then cannot. */
  readonly revision?: Revision | undefined;
  /** The newest revision in any known backup. The restored cluster continues well above it. */
  readonly newestRevision?: Revision | undefined;
  /** Keeps revisions below 10^14. */
  readonly shortRevisions?: boolean | undefined;
}
