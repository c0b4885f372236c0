// An ordered store that the test advances one step at a time. A fetch sees the store as of its call and
// completes later. A batch becomes visible in one step and completes in another. Reads thus meet every
// ordering that LevelDB's thread pool can produce.

import type { DoneCallback } from '../../src/base/env.js';
import {
  truncatePage,
  type OrderedStore,
  type StoreOperation,
  type StoreRange,
  type StoreRecord,
  type StoreView,
} from '../../src/kv/store.js';

export type SlowDatabases = 'none' | 'main' | 'history' | 'both';

export class FakeStore implements OrderedStore {
  records = new Map<string, Uint8Array>();
  getSyncCount = 0;
  slowDatabases: SlowDatabases = 'none';
  /** The calls of `getSync` that would have waited for the disk. */
  blockedReadCount = 0;
  private sortedKeys: string[] | undefined;
  private readonly tasks: (() => void)[] = [];
  private batch: (() => void) | undefined;
  private operations: Iterable<StoreOperation> = [];

  getSync(key: string): Uint8Array | undefined {
    this.getSyncCount++;
    if (this.isSlow(key)) this.blockedReadCount++;
    return this.records.get(key);
  }

  isSlow(key: string): boolean {
    return this.slowDatabases === 'both' || this.slowDatabases === (key.startsWith('V/') ? 'history' : 'main');
  }

  fetchRange(range: StoreRange, done: (error: Error | undefined, records: readonly StoreRecord[]) => void): void {
    const keys = (this.sortedKeys ??= [...this.records.keys()].sort());
    const found: StoreRecord[] = [];
    const from = keys.findIndex((key) => key >= range.start);
    const inRange = from < 0 ? [] : keys.slice(from);
    const end = inRange.findIndex((key) => key >= range.end);
    const selected = end < 0 ? inRange : inRange.slice(0, end);
    if (range.reverse) selected.reverse();
    for (const key of selected.slice(0, range.limit))
      found.push({
        key: range.inexactKeys === true ? Buffer.from(key, 'latin1').toString() : key,
        value: range.keysOnly === true ? new Uint8Array(0) : this.read(key),
      });
    this.tasks.push(() => done(undefined, truncatePage(found, range.bytesMax)));
  }

  fetchMany(
    keys: readonly string[],
    done: (error: Error | undefined, values: readonly (Uint8Array | undefined)[]) => void,
  ): void {
    const values = keys.map((key) => this.records.get(key));
    this.tasks.push(() => done(undefined, values));
  }

  writeBatch(operations: Iterable<StoreOperation>, done: DoneCallback): void {
    if (this.batch !== undefined) throw new Error('two batches are under way');
    this.operations = operations;
    this.batch = () => {
      this.batch = undefined;
      for (const operation of operations) {
        if (operation.type === 'put') this.records.set(operation.key, new Uint8Array(operation.value));
        else this.records.delete(operation.key);
      }
      this.sortedKeys = undefined;
      this.tasks.push(() => done(undefined));
    };
    this.tasks.push(() => this.batch?.());
  }

  /** A copy, so that tests of a view's readers need no `StoreWriter`. */
  openView(): StoreView {
    const copy = new FakeStore();
    copy.records = new Map(this.records);
    return {
      getLatest: (key) => copy.records.get(key),
      fetchRange: (range, done) => {
        copy.fetchRange(range, done);
        this.tasks.push(() => copy.drain());
      },
      close: () => undefined,
    };
  }

  get waiting(): number {
    return this.tasks.length;
  }

  /** Removes everything. */
  clear(): void {
    this.records.clear();
    this.sortedKeys = undefined;
  }

  /** Runs the pending step at index `choice`. */
  step(choice = 0): void {
    const [task] = this.tasks.splice(choice % Math.max(1, this.tasks.length), 1);
    task?.();
  }

  /** Runs all pending steps in order. */
  drain(): void {
    while (this.tasks.length > 0) this.step();
  }

  /**
   * The store after a crash. A batch in progress survives entirely or not at all, except for its first
   * `historyLeft` history records. If that number is odd, the batch's history deletions are lost.
   */
  crash(batchSurvives: boolean, historyLeft = 0): FakeStore {
    const before = new Map(this.records);
    if (batchSurvives && this.batch !== undefined) {
      this.batch();
      for (const { type, key } of historyLeft % 2 === 0 ? [] : this.operations) {
        const value = before.get(key);
        if (type === 'delete' && key.startsWith('V/') && value !== undefined) this.records.set(key, value);
      }
    } else if (this.batch !== undefined) this.leave(this.operations, historyLeft);
    const next = new FakeStore();
    next.slowDatabases = this.slowDatabases;
    next.records = new Map(this.records);
    return next;
  }

  /** Writes only the first `count` history records of a batch. */
  leave(operations: Iterable<StoreOperation>, count: number): void {
    let left = count;
    for (const operation of operations) {
      if (left === 0) return;
      if (operation.type !== 'put' || !operation.key.startsWith('V/')) continue;
      this.records.set(operation.key, new Uint8Array(operation.value));
      this.sortedKeys = undefined;
      left--;
    }
  }

  private read(key: string): Uint8Array {
    return this.records.get(key) ?? new Uint8Array(0);
  }
}
