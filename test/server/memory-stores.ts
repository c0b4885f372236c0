// The stores of one machine, in memory. A batch is durable once it completes.

import type { DoneCallback } from '../../src/base/env.js';
import { KvorumError } from '../../src/base/errors.js';
import type { ClosableStore, StoreManager } from '../../src/kv/store.js';
import { MemoryStore, type StoreSnapshot } from '../storage/memory-store.js';

type Defer = (callback: () => void) => void;

export class MemoryStores implements StoreManager {
  /** The durable records of each store. */
  readonly contents = new Map<string, StoreSnapshot>();
  /** These stores fail to open. */
  readonly damaged = new Set<string>();
  readonly removed: string[] = [];
  /** The number of durable batches over all stores. */
  batches = 0;
  /** Called before a batch becomes durable. */
  onBatch: (() => void) | undefined;
  /** Each of these fails the next operation of its kind. */
  batchError: Error | undefined;
  openError: Error | undefined;
  removeError: Error | undefined;
  private readonly defer: Defer;
  private readonly openNames = new Set<string>();
  private crashCount = 0;

  /** `defer` completes an operation later. */
  constructor(defer: Defer) {
    this.defer = defer;
  }

  open(name: string, done: (error: Error | undefined, store: ClosableStore | undefined) => void): void {
    if (this.openNames.has(name)) throw new Error(`the store ${name} is open already`);
    const later = this.deferUntilCrash();
    const error = this.takeError('openError');
    if (error !== undefined) return later(() => done(error, undefined));
    if (!this.contents.has(name)) this.contents.set(name, []);
    if (this.damaged.has(name)) {
      const corruption = new KvorumError('CORRUPT', `the store ${name} is damaged`, { details: { store: name } });
      return later(() => done(corruption, undefined));
    }
    const store = this.openStore(name, later);
    later(() => done(undefined, store));
  }

  list(done: (error: Error | undefined, names: readonly string[]) => void): void {
    this.deferUntilCrash()(() => done(undefined, [...this.contents.keys()].sort()));
  }

  remove(name: string, done: DoneCallback): void {
    if (this.openNames.has(name)) throw new Error(`the store ${name} is open`);
    const error = this.takeError('removeError');
    if (error === undefined) {
      if (this.contents.delete(name)) this.removed.push(name);
      this.damaged.delete(name);
    }
    this.deferUntilCrash()(() => done(error));
  }

  /** Simulates a process crash: all stores are closed, and no pending operation completes. */
  crash(): void {
    this.crashCount++;
    this.openNames.clear();
  }

  copy(defer: Defer): MemoryStores {
    const copy = new MemoryStores(defer);
    for (const [name, snapshot] of this.contents) copy.contents.set(name, snapshot);
    for (const name of this.damaged) copy.damaged.add(name);
    return copy;
  }

  private openStore(name: string, later: Defer): MemoryStore {
    const store = new MemoryStore(later, this.contents.get(name));
    const [writeBatch, close] = [store.writeBatch.bind(store), store.close.bind(store)];
    this.openNames.add(name);
    store.writeBatch = (operations, done) => {
      const error = this.takeError('batchError');
      if (error !== undefined) return later(() => done(error));
      if (this.onBatch !== undefined) later(this.onBatch);
      writeBatch(operations, (failure) => {
        this.contents.set(name, store.snapshot());
        this.batches++;
        done(failure);
      });
    };
    store.close = (done) => {
      this.openNames.delete(name);
      close(done);
    };
    return store;
  }

  private takeError(kind: 'batchError' | 'openError' | 'removeError'): Error | undefined {
    const error = this[kind];
    this[kind] = undefined;
    return error;
  }

  private deferUntilCrash(): Defer {
    const { crashCount } = this;
    return (callback) => this.defer(() => (crashCount === this.crashCount ? callback() : undefined));
  }
}
