// A state machine with a key index against one without any cache, which reads everything from its store.

import { expect, test, vi } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import type { ClientOperation, KeyRecord, TransactionStep } from '../../src/kv/commands.js';
import type { RangePage, RangeQuery, ShortPageQuery } from '../../src/kv/state-machine.js';
import { iterations } from '../iterations.js';
import { FakeStore } from './fake-store.js';
import { Bench, bytes, del, deleteRange, put, text, wholeRange } from './helpers.js';
import { runTransfer } from './snapshot-source.js';

const keyCount = 330;
const ageMax = 40;
const keyAt = (number: number): string =>
  `k${String(number).padStart(3, '0')}${number % 97 === 0 ? '/'.repeat(300) : ''}`;
const describePage = ({ records, more }: Pick<RangePage, 'records' | 'more'>): string =>
  JSON.stringify([more, records.map((record) => ({ ...record, value: text(record) }))]);

class World {
  readonly seen = { shortPages: 0, firstKeys: 0, readsWithinEntries: 0 };
  private readonly random: Prng;
  private readonly bench: Bench;
  private readonly reference = new Bench(0);
  /** Compare the results of reads, some of which are still running. */
  private readonly checks: (() => void)[] = [];

  constructor(seed: number, cacheBytesMax: number) {
    this.random = new Prng(seed);
    this.bench = new Bench(cacheBytesMax);
    this.apply([this.putRun(0, keyCount)]);
  }

  act(): void {
    const { bench, random } = this;
    const choice = random.integer(0, 99);
    if (choice < 30) this.apply(Array.from({ length: random.pick([1, 1, 4]) }, () => this.randomWrite()));
    else if (choice < 70) this.read();
    else if (choice < 88) for (let left = 8; left > 0; left--) bench.store.step(random.integer(0, 9));
    else if (choice < 96 && !bench.isFlushing) bench.startWrite();
    else if (choice === 96) this.compact();
    else if (choice === 97) this.restart(random.chance(0.5));
    else this.settle();
  }

  settle(): void {
    this.bench.store.drain();
    for (const check of this.checks.splice(0)) check();
    expect(this.bench.machine.pinnedMemtableCount).toBe(0);
  }

  private putRun(from: number, count: number): ClientOperation {
    const value = bytes('v'.repeat(this.random.pick([0, 3, 200])));
    const success = Array.from({ length: count }, (_, at): TransactionStep => ({
      kind: 'put',
      key: keyAt(from + at),
      value,
    }));
    return { kind: 'transaction', compare: [], success, failure: [] };
  }

  private randomWrite(): ClientOperation {
    const { random } = this;
    const from = random.chance(0.3) ? random.integer(0, 5) : random.integer(0, keyCount);
    const count = random.pick([2, 2, 10, 10, 60, keyCount]);
    const choice = random.integer(0, 9);
    if (choice < 3) return put(keyAt(from), `${random.integer(0, 999)}`);
    if (choice < 5) return del(keyAt(from));
    return choice < 8
      ? this.putRun(from, Math.min(count, keyCount - from))
      : deleteRange(keyAt(from), keyAt(from + count));
  }

  /** Reads also run while the entry is partly applied. */
  private apply(operations: readonly ClientOperation[]): void {
    const { bench, reference } = this;
    const applyEntry = bench.machine.applyEntry.bind(bench.machine);
    const spy = vi.spyOn(bench.machine, 'applyEntry').mockImplementation((entry) => {
      const progress = applyEntry(entry);
      if (progress.kind === 'done' || bench.machine.revision === 0) return progress;
      this.seen.readsWithinEntries++;
      this.read();
      return progress;
    });
    expect(bench.runAll(operations)).toEqual(reference.runAll(operations));
    spy.mockRestore();
    expect(bench.machine.stateHash).toBe(reference.machine.stateHash);
  }

  private read(): void {
    const { bench, reference, random } = this;
    const { machine } = bench;
    const from = random.chance(0.3) ? 0 : random.integer(0, keyCount);
    const age = random.pick([0, 0, 1, 3, ageMax]);
    const query: RangeQuery = {
      ...wholeRange,
      start: keyAt(from),
      end: random.chance(0.2) ? undefined : keyAt(from + random.pick([0, 1, 8, 70])),
      limit: random.pick([1, 5, 70, 1_000]),
      reverse: random.chance(0.3),
      keysOnly: random.chance(0.3),
      revision: Math.max(machine.revision - age, machine.compactedRevision, 1),
    };
    const { start, end, revision } = query;
    const [isNewestFirst, bound] = [random.chance(0.5), revision - random.integer(0, 30)];
    const bounds = random.pick([{}, { createRevisionMin: bound }, { createRevisionMax: bound }]);
    const firstByCreation = { isNewestFirst, createRevisionMin: 0, createRevisionMax: Infinity, ...bounds };
    const short = machine.readShortPage({ ...query, wantsCount: true });
    const first = machine.readShortPage({ ...query, firstByCreation });
    const record = machine.getAt(start, revision);
    const scan = bench.startRange(query);
    const count = bench.startCount(revision, start, end);
    this.seen.shortPages += Number(short !== undefined);
    this.seen.firstKeys += Number(first !== undefined);
    this.checks.push(() => {
      const all = reference.range({ start, end, revision }).records;
      const expected = describePage(reference.range(query));
      expect(scan.page && describePage(scan.page)).toBe(expected);
      expect([count.count, short?.count ?? all.length, first?.count ?? all.length]).toEqual(Array(3).fill(all.length));
      expect(record).toEqual(reference.machine.getAt(start, revision));
      if (short !== undefined) expect(describePage(short)).toBe(expected);
      if (first !== undefined) expect(describePage(first)).toBe(describePage(selectFirst(all, firstByCreation)));
    });
  }

  private compact(): void {
    const { bench } = this;
    this.settle();
    this.apply([{ kind: 'compact', revision: Math.max(1, bench.machine.revision - this.random.pick([0, ageMax])) }]);
    bench.write();
    const { gc } = bench.machine;
    while (gc.isCollectionDue) {
      gc.readSlice((error) => expect(error).toBeUndefined());
      bench.store.drain();
      bench.store.writeBatch(gc.takeDeletions(), () => gc.onBatchWritten());
      bench.store.drain();
    }
  }

  private restart(installsSnapshot: boolean): void {
    const { bench } = this;
    this.settle();
    bench.write();
    if (installsSnapshot) {
      const staging = new FakeStore();
      const limits = { bytesMax: 1_000_000, recordsMax: 1_000 };
      expect(runTransfer(staging, { source: bench.store, chunksMax: Infinity, limits })).toBe(true);
      bench.store = staging;
    }
    bench.restart();
  }
}

function selectFirst(
  all: readonly KeyRecord[],
  order: NonNullable<ShortPageQuery['firstByCreation']>,
): Pick<RangePage, 'records' | 'more'> {
  const selected = all
    .filter(
      ({ createRevision }) => createRevision >= order.createRevisionMin && createRevision <= order.createRevisionMax,
    )
    .sort((a, b) => (order.isNewestFirst ? -1 : 1) * (a.createRevision - b.createRevision));
  return { records: selected.slice(0, 1), more: selected.length > 1 };
}

test('reads and writes through the key index agree with the store, under evictions, compactions, snapshots and restarts', () => {
  const cacheSizes = [2_000, 9_000, 40_000, 1_000_000];
  for (let seed = 1; seed <= iterations(200, 4); seed++) {
    const world = new World(seed, cacheSizes[seed % cacheSizes.length] as number);
    for (let step = 0; step < 350; step++) world.act();
    world.settle();
    expect(Math.min(...Object.values(world.seen)), `seed ${seed}`).toBeGreaterThan(0);
  }
});
