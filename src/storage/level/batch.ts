// Batches on their way into one LevelDB, one after the other. LevelDB copies each record at once, into memory
// that `level` frees only at a full collection of garbage, and that V8 knows nothing of: hundreds of
// megabytes of it gathered. So one chained batch is filled again and again, by the methods that
// abstract-level names for those who implement it; the public ones close it after one write. `batch(array)`
// frees its memory, but takes 6 µs for an operation, twenty times as long (Node 20).

import type { Level } from 'level';
import { assertNever } from '../../base/assert.js';
import { writeByteString, type ByteString } from '../../base/bytes.js';
import type { StoreOperation } from '../../kv/store.js';

export type Database = Level<Buffer, Uint8Array>;

/** They check nothing, not even that the database is open. */
interface Chained {
  _put(key: Uint8Array, value: Uint8Array): void;
  _del(key: Uint8Array): void;
  _clear(): void;
  _write(options: { readonly sync: boolean }): Promise<void>;
}

/** Room for a key of each usual length. */
const keyRooms = Array.from({ length: 128 }, (_, length) => Buffer.allocUnsafe(length));

export class Batch {
  /** Of the keys and values in it. */
  bytes = 0;
  private readonly database: Database;
  private readonly unchecked: Chained;

  constructor(database: Database) {
    this.database = database;
    this.unchecked = database.batch() as unknown as Chained;
  }

  /** Not while it is written. */
  add(operation: StoreOperation): void {
    const key = lentKey(operation.key);
    this.bytes += key.length;
    switch (operation.type) {
      case 'put':
        this.chained._put(key, operation.value);
        this.bytes += operation.value.length;
        return;
      case 'delete':
        this.chained._del(key);
        return;
      default:
        assertNever(operation);
    }
  }

  /**
   * Durable, all or nothing, when it resolves; then it is empty. Closing waits for a write that has begun.
   */
  async write(): Promise<void> {
    if (this.bytes > 0) await this.chained._write({ sync: true });
    if (this.database.status === 'open') this.clear();
  }

  /** Not while it is written. */
  clear(): void {
    this.chained._clear();
    this.bytes = 0;
  }

  private get chained(): Chained {
    if (this.database.status !== 'open') throw new Error('it is closed');
    return this.unchecked;
  }
}

/** The bytes of a key, for a call that is done with them when it returns. */
export function lentKey(key: ByteString): Buffer {
  const room = keyRooms[key.length] ?? Buffer.allocUnsafe(key.length);
  writeByteString(room, 0, key);
  return room;
}
