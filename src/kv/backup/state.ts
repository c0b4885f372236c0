// Declares the metadata of a backup. The type has its own file because the client library exposes it.

import type { Revision } from '../commands.js';

/** Describes the state in a backup. It precedes the versions. */
export interface SavedState {
  /** The index and term of the last entry included. */
  readonly index: number;
  readonly term: number;
  /** The revision of the last write; 0 before the first. */
  readonly revision: Revision;
  /** Versions superseded at or before this revision may be missing. */
  readonly compactedRevision: Revision;
  readonly formatLevel: number;
  readonly clusterTimeMs: number;
  /** The latest wall-clock time that a leader recorded. */
  readonly wallTimeMs: number;
  /**
   * The earliest time that the backup can restore, in Unix milliseconds by the leaders' clocks. Absent in backups
   * without history, and in those of releases before 0.4.0.
   */
  readonly historyStartMs?: number;
  /** A cluster time after which the revision timestamps were not thinned out. Absent if the node did not know one. */
  readonly unthinnedSinceMs?: number;
  /** About the size of the backup's keys and values, plus 64 bytes per version. Absent if it was not known. */
  readonly estimatedBytes?: number;
  /** The hash of all live records, which members also compare, as 16 hexadecimal digits. */
  readonly contentHash: string;
  /** The estimated size of all versions ever superseded. */
  readonly supersededBytes: number;
  /**
   * If true, a restore keeps the revision numbers. It is set only in backups that migrate data from the
   * first release (data format 1).
   */
  readonly keepsRevisions?: boolean;
  /** If true, values may have up to 1.5 MiB instead of 1 MiB. The etcd API writes such values. */
  readonly hasLargeValues?: boolean;
  /** The number of users and roles, plus one for the switch of access control. Absent if there are none. */
  readonly accessItems?: number;
  /** Whether access control is on. Absent without `accessItems`. */
  readonly isAccessEnabled?: boolean;
  /** The time left of the leases that hold keys with a TTL, encoded as in the file. Absent if there are none. */
  readonly ttlLeases?: string | undefined;
  /** The same for etcd leases of ten minutes or more, and for TTL leases of more than 30 days. */
  readonly longLeases?: string | undefined;
}
