// A reusable LevelDB write batch. LevelDB copies each record into native memory that V8 does not track and
// `level` frees only in a full garbage collection, so fresh batches accumulate hundreds of megabytes.
//
// One chained batch is therefore refilled through abstract-level's implementer methods; the public ones close
// it after one write. `batch(array)` frees its memory but takes 6 µs per operation, twenty times as long.
// The native batch also keeps its contents while its database is closed and opened again.

import { assertNever } from '../../base/assert.js';
import { writeByteString, type ByteString } from '../../base/bytes.js';
import type { StoreOperation } from '../../kv/store.js';
import type { Database } from './database.js';

/** These methods validate nothing, not even that the database is open. */
interface UncheckedBatch {
  _put(key: Uint8Array, value: Uint8Array): void;
  _del(key: Uint8Array): void;
  _clear(): void;
  _write(options: { readonly sync: boolean }): Promise<void>;
}

/** Follows the changes that a batch makes to its database. */
export interface BatchListener {
  onOperationAdded(operation: StoreOperation): void;
  /** The operations are applied, and the batch is empty. */
  onBatchWritten(): void;
  /** The batch keeps its operations, and may be written again. */
  onBatchFailed(): void;
  onBatchCleared(): void;
}

/** A reusable key buffer for each common length. */
const keyBuffers = Array.from({ length: 128 }, (_, length) => Buffer.allocUnsafe(length));

export class Batch {
  /** The total size of the keys and values in the batch. */
  bytes = 0;
  private readonly database: Database;
  private readonly uncheckedBatch: UncheckedBatch;
  private readonly listener: BatchListener | undefined;

  constructor(database: Database, listener?: BatchListener) {
    this.database = database;
    this.listener = listener;
    this.uncheckedBatch = database.batch() as unknown as UncheckedBatch;
  }

  /** Must not be called during a write. */
  add(operation: StoreOperation): void {
    const key = toReusedKeyBuffer(operation.key);
    this.listener?.onOperationAdded(operation);
    this.bytes += key.length;
    switch (operation.type) {
      case 'put':
        this.chainedBatch._put(key, operation.value);
        this.bytes += operation.value.length;
        return;
      case 'delete':
        this.chainedBatch._del(key);
        return;
      default:
        assertNever(operation);
    }
  }

  /**
   * Writes the batch atomically and durably, then clears it. Closing the database waits for a write in
   * progress. After a failure the batch is unchanged.
   */
  async write(): Promise<void> {
    try {
      if (this.bytes > 0) await this.chainedBatch._write({ sync: true });
    } catch (error) {
      this.listener?.onBatchFailed();
      throw error;
    }
    this.listener?.onBatchWritten();
    if (this.database.status === 'open') this.clear();
  }

  /** Must not be called during a write. */
  clear(): void {
    this.chainedBatch._clear();
    this.bytes = 0;
    this.listener?.onBatchCleared();
  }

  private get chainedBatch(): UncheckedBatch {
    if (this.database.status !== 'open') throw new Error('it is closed');
    return this.uncheckedBatch;
  }
}

/** A key's bytes in a shared buffer. The callee must not keep it after returning. */
export function toReusedKeyBuffer(key: ByteString): Buffer {
  const buffer = keyBuffers[key.length] ?? Buffer.allocUnsafe(key.length);
  writeByteString(buffer, 0, key);
  return buffer;
}
