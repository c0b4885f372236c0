// What is told of a state before anything of it. Apart from the rest, since it is part of what users of the
// client library see.

import type { Revision } from '../commands.js';

/** What is told of a state before its versions. */
export interface SavedState {
  /** The last entry that is in it, and its term. */
  readonly index: number;
  readonly term: number;
  /** Of the last write; 0 before the first one. */
  readonly revision: Revision;
  /** Of what had been superseded by then, versions may be missing. */
  readonly compactedRevision: Revision;
  readonly formatLevel: number;
  readonly clusterTimeMs: number;
  /** The newest stamp of a leader's clock. */
  readonly wallTimeMs: number;
  /** Of all current records, as members compare it; 16 hexadecimal digits. */
  readonly contentHash: string;
  /** Of all that was ever superseded, estimated. */
  readonly supersededBytes: number;
  /** A restore keeps the revision numbers. Set only in backups that migrate data of release a046669. */
  readonly keepsRevisions?: boolean;
}
