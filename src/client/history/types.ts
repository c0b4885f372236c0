// The result types of `history`, `diff` and `undo`.

import type { Revision } from '../../kv/commands.js';
import type { Entry } from '../entry.js';

/** A put or delete of a key, as `history` returns it. */
export interface Change {
  readonly revision: Revision;
  /** The entry that was written, or `undefined` for a delete. */
  readonly entry: Entry | undefined;
}

/** A key that differs between two revisions, as `diff` returns it. */
export interface Difference {
  readonly key: Uint8Array;
  /** The key as UTF-8 text. */
  readonly keyText: string;
  /** The entry at the earlier revision, or `undefined` if the key did not exist. */
  readonly before: Entry | undefined;
  /** The entry at the later revision, or `undefined` if the key did not exist. */
  readonly after: Entry | undefined;
}

/** The result of `undo`. */
export interface UndoResult {
  /** The store's revision after the undo. An undo is an ordinary write and can itself be undone. */
  readonly revision: Revision;
  /** The number of keys that were written or deleted. */
  readonly keys: number;
  /** The deleted keys that stay absent, as UTF-8 text. Each had a lease, or a TTL that has ended. */
  readonly skipped: readonly string[];
}
