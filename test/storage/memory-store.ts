// An in-memory `OrderedStore` for tests. A batch takes effect atomically just before its `done` is called,
// and a crash before that leaves nothing of it. It never calls back synchronously and never shares bytes with
// the caller's buffers.

import { assert } from '../../src/base/assert.js';
import type { ByteString } from '../../src/base/bytes.js';
import type { DoneCallback } from '../../src/base/env.js';
import {
  truncatePage,
  type ClosableStore,
  type StoreOperation,
  type StoreRange,
  type StoreRecord,
  type StoreView,
} from '../../src/kv/store.js';

/** Everything that a store holds, sorted by key. */
export type StoreSnapshot = readonly StoreRecord[];

export class MemoryStore implements ClosableStore {
  private readonly defer: (callback: () => void) => void;
  private values = new Map<ByteString, Uint8Array>();
  /** The keys of `values`, ascending. */
  private keys: ByteString[] = [];
  private writing = false;
  private closed = false;

  /** `defer` runs a callback later: for a simulator, after the time that the operation takes. */
  constructor(defer: (callback: () => void) => void, snapshot: StoreSnapshot = []) {
    this.defer = defer;
    this.restore(snapshot);
  }

  getSync(key: ByteString): Uint8Array | undefined {
    return this.values.get(key);
  }

  fetchRange(range: StoreRange, done: (error: Error | undefined, records: readonly StoreRecord[]) => void): void {
    const from = this.position(range.start);
    const to = Math.max(from, this.position(range.end));
    const count = Math.min(range.limit, to - from);
    const keys = range.reverse ? this.keys.slice(to - count, to).reverse() : this.keys.slice(from, from + count);
    const records = keys.map((key) => ({ key, value: this.values.get(key) ?? new Uint8Array(0) }));
    this.defer(() => done(undefined, truncatePage(records, range.bytesMax)));
  }

  fetchMany(
    keys: readonly ByteString[],
    done: (error: Error | undefined, values: readonly (Uint8Array | undefined)[]) => void,
  ): void {
    const values = keys.map((key) => this.values.get(key));
    this.defer(() => done(undefined, values));
  }

  writeBatch(operations: Iterable<StoreOperation>, done: DoneCallback): void {
    assert(!this.writing, 'a batch is already in progress');
    this.writing = true;
    const copies = [...operations].map((operation) =>
      operation.type === 'put' ? { ...operation, value: new Uint8Array(operation.value) } : operation,
    );
    this.defer(() => {
      this.writing = false;
      for (const operation of copies) this.apply(operation);
      done(undefined);
    });
  }

  /** A copy, so that tests of a view's readers need no `StoreWriter`. */
  openView(): StoreView {
    assert(!this.closed, 'the store is closed');
    const copy = new MemoryStore(this.defer, this.snapshot());
    let isClosed = false;
    return {
      getLatest: (key) => {
        assert(!isClosed && !this.closed, 'the view is closed');
        return copy.getSync(key);
      },
      fetchRange: (range, done) => {
        if (isClosed || this.closed) this.defer(() => done(new Error('the view is closed'), []));
        else copy.fetchRange(range, done);
      },
      close: () => {
        isClosed = true;
      },
    };
  }

  bytesOnDisk(): number {
    return this.keys.length * 64;
  }

  close(done: DoneCallback): void {
    this.closed = true;
    this.defer(() => done(undefined));
  }

  /** What is durable now. Not affected by later writes. */
  snapshot(): StoreSnapshot {
    return this.keys.map((key) => ({ key, value: this.values.get(key) ?? new Uint8Array(0) }));
  }

  /** Replaces the contents. No batch may be in progress. */
  restore(snapshot: StoreSnapshot): void {
    assert(!this.writing, 'a batch is under way');
    this.keys = snapshot.map(({ key }) => key);
    this.values = new Map(snapshot.map(({ key, value }) => [key, value]));
  }

  private apply(operation: StoreOperation): void {
    const { key } = operation;
    const isKnown = this.values.has(key);
    if (operation.type === 'put') {
      if (!isKnown) this.keys.splice(this.position(key), 0, key);
      this.values.set(key, operation.value);
    } else if (isKnown) {
      this.keys.splice(this.position(key), 1);
      this.values.delete(key);
    }
  }

  /** How many keys are below `key`. */
  private position(key: ByteString): number {
    let low = 0;
    let high = this.keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.keys[middle] as ByteString) < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
