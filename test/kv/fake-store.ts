// An ordered store for tests whose work waits until the test lets it happen, one step at a time: a fetch sees
// the store as it was when it was called and answers later; a batch becomes visible at one step and resolves
// at another, so that reads meet every order that LevelDB's thread pool can produce.

import type { Done } from '../../src/base/env.js';
import {
  pageWithin,
  type OrderedStore,
  type StoreOperation,
  type StoreRange,
  type StoreRecord,
  type StoreView,
} from '../../src/kv/store.js';

export class FakeStore implements OrderedStore {
  records = new Map<string, Uint8Array>();
  getSyncCount = 0;
  private sortedKeys: string[] | undefined;
  private readonly tasks: (() => void)[] = [];
  private batch: (() => void) | undefined;
  private operations: Iterable<StoreOperation> = [];

  getSync(key: string): Uint8Array | undefined {
    this.getSyncCount++;
    return this.records.get(key);
  }

  fetchRange(
    range: StoreRange,
    done: (error: Error | undefined, records: readonly StoreRecord[]) => void,
  ): void {
    const keys = (this.sortedKeys ??= [...this.records.keys()].sort());
    const found: StoreRecord[] = [];
    const from = keys.findIndex((key) => key >= range.start);
    const inRange = from < 0 ? [] : keys.slice(from);
    const end = inRange.findIndex((key) => key >= range.end);
    const selected = end < 0 ? inRange : inRange.slice(0, end);
    if (range.reverse) selected.reverse();
    for (const key of selected.slice(0, range.limit)) found.push({ key, value: this.read(key) });
    this.tasks.push(() => done(undefined, pageWithin(found, range.bytesMax)));
  }

  fetchMany(
    keys: readonly string[],
    done: (error: Error | undefined, values: readonly (Uint8Array | undefined)[]) => void,
  ): void {
    const values = keys.map((key) => this.records.get(key));
    this.tasks.push(() => done(undefined, values));
  }

  writeBatch(operations: Iterable<StoreOperation>, done: Done): void {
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

  /** Lets one waiting step happen; `choice` picks which. */
  step(choice = 0): void {
    const [task] = this.tasks.splice(choice % Math.max(1, this.tasks.length), 1);
    task?.();
  }

  /** Lets everything happen, in order. */
  drain(): void {
    while (this.tasks.length > 0) this.step();
  }

  /**
   * What a new process finds. A batch under way survives in whole or not at all, but for the first
   * `historyLeft` records of its history; where that is odd, what it removes of history is still there.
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
    next.records = new Map(this.records);
    return next;
  }

  /** The first `count` records of history of a batch, and nothing else of it. */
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
