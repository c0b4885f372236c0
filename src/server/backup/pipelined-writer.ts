// Lets a restore build its next batch while the store writes the previous one.

import { assert } from '../../base/assert.js';
import type { ByteString } from '../../base/bytes.js';
import type { DoneCallback } from '../../base/env.js';
import type { OrderedStore, StoreOperation } from '../../kv/store.js';

export class PipelinedWriter {
  private readonly store: Pick<OrderedStore, 'getSync' | 'writeBatch'>;
  /** The batch in progress, or the one that failed. */
  private unwritten: readonly StoreOperation[] = [];
  /** Built on the first read, because a backup without overwrites needs none. */
  private unwrittenByKey: Map<ByteString, StoreOperation> | undefined;
  private isWriting = false;
  private error: Error | undefined;
  private onIdle: DoneCallback | undefined;

  constructor(store: Pick<OrderedStore, 'getSync' | 'writeBatch'>) {
    this.store = store;
  }

  /** Reads as if every batch had been written. */
  getSync(key: ByteString): Uint8Array | undefined {
    this.unwrittenByKey ??= new Map(this.unwritten.map((operation) => [operation.key, operation]));
    const operation = this.unwrittenByKey.get(key);
    if (operation === undefined) return this.store.getSync(key);
    return operation.type === 'put' ? operation.value : undefined;
  }

  /** Calls `started` once the batch is in progress, or with the error of an earlier one. Nothing may be read until then. */
  write(operations: readonly StoreOperation[], started: DoneCallback): void {
    this.drain((earlierError) => {
      if (earlierError !== undefined) return started(earlierError);
      this.setUnwritten(operations);
      this.isWriting = true;
      this.store.writeBatch(operations, (error) => this.onWritten(error), true);
      started(undefined);
    });
  }

  /** Calls `done` once no batch is in progress, with the error of any that failed. */
  drain(done: DoneCallback): void {
    assert(this.onIdle === undefined, 'two callers wait for the same batch');
    if (this.isWriting) this.onIdle = done;
    else done(this.error);
  }

  private onWritten(error: Error | undefined): void {
    const { onIdle } = this;
    this.onIdle = undefined;
    this.isWriting = false;
    this.error = error;
    if (error === undefined) this.setUnwritten([]);
    onIdle?.(error);
  }

  private setUnwritten(operations: readonly StoreOperation[]): void {
    this.unwritten = operations;
    this.unwrittenByKey = undefined;
  }
}
