// The highest key that a history database has ever held. A key above it has no older version in LevelDB, so
// it may be written while snapshots are open (snapshot-gate.ts). Keys at or below it are written again after
// a crash, and after a partly received Raft snapshot was cut back.

import { toByteString, type ByteString } from '../../base/bytes.js';
import type { StoreOperation } from '../../kv/store.js';
import { borrowKey, type Database } from './batch.js';

/**
 * Holds the frontier once the record there was deleted: its tombstone stays in LevelDB, where no read shows
 * it. Sorts before all history, so that it does not make new tables overlap.
 */
const frontierKey = 'V';

export class HistoryFrontier {
  private highest: ByteString;

  private constructor(highest: ByteString) {
    this.highest = highest;
  }

  /** Opens an iterator outside the gate: call it before the first write. */
  static async read(history: Database): Promise<HistoryFrontier> {
    const [last] = await history.keys({ reverse: true, limit: 1 }).all();
    const visible = last === undefined ? '' : toByteString(last);
    const deleted = toByteString(history.getSync(borrowKey(frontierKey)) ?? Buffer.alloc(0));
    return new HistoryFrontier(visible > deleted ? visible : deleted);
  }

  /** Notes a put. Returns true if the database has never held the key. */
  advance(key: ByteString): boolean {
    if (key <= this.highest) return false;
    this.highest = key;
    return true;
  }

  /** Notes a deletion. Returns a record that must be written in the same batch, if one is needed. */
  recordOfDeletion(key: ByteString): StoreOperation | undefined {
    if (key < this.highest) return undefined;
    this.highest = key;
    return { type: 'put', key: frontierKey, value: Buffer.from(key, 'latin1') };
  }
}
