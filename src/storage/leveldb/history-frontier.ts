// Tracks the frontier of a store's history database (the LevelDB that holds the versions of keys): the
// highest key that the database has ever held. A key above the frontier has no older version in LevelDB, so
// it may be written while LevelDB snapshots are open (snapshot-gate.ts). Keys at or below the frontier are
// rewritten after a crash, and after a partly received Raft snapshot was truncated.

import { toByteString, type ByteString } from '../../base/bytes.js';
import type { StoreOperation } from '../../kv/store.js';
import { toReusedKeyBuffer } from './batch.js';
import type { Database } from './database.js';
import { readPage } from './pages.js';

/**
 * The key under which the frontier is saved when the highest history record is deleted. That record's
 * tombstone stays in LevelDB, but reads cannot see it. This key sorts before all history keys, so it does not
 * make new tables overlap.
 */
const highWaterMarkKey = 'V';

export class HistoryHighWaterMark {
  private highestKey: ByteString;

  private constructor(highestKey: ByteString) {
    this.highestKey = highestKey;
  }

  /**
   * Reads the frontier from the database. This opens an iterator without the snapshot gate, so call it before
   * the first write.
   */
  static async read(history: Database): Promise<HistoryHighWaterMark> {
    const [last] = await readPage(history, {
      start: '',
      end: '\xff',
      limit: 1,
      reverse: true,
      keysOnly: true,
    });
    const visible = last?.key ?? '';
    const deleted = toByteString(history.getSync(toReusedKeyBuffer(highWaterMarkKey)) ?? Buffer.alloc(0));
    return new HistoryHighWaterMark(visible > deleted ? visible : deleted);
  }

  get key(): ByteString {
    return this.highestKey;
  }

  /**
   * Records a put of `key`. Returns true if the key is above the frontier, so that the database has never
   * held it.
   */
  advance(key: ByteString): boolean {
    if (key <= this.highestKey) return false;
    this.highestKey = key;
    return true;
  }

  /**
   * Records a deletion of `key`. If the key is at or above the frontier, returns an operation that saves the
   * frontier and must be written in the same batch.
   */
  recordDeletion(key: ByteString): StoreOperation | undefined {
    if (key < this.highestKey) return undefined;
    this.highestKey = key;
    return { type: 'put', key: highWaterMarkKey, value: Buffer.from(key, 'latin1') };
  }
}
