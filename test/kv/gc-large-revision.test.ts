// The garbage of one large revision is deleted in several batches, and the store is valid after each of them.

import { expect, test } from 'vitest';
import { RestoreWriter } from '../../src/kv/backup/writer.js';
import { currentFormatSupport } from '../../src/kv/format-level.js';
import { StoreWriter } from '../../src/server/replica/store-writer.js';
import { ManualTimers } from '../fake-time.js';
import { save } from './backup-source.js';
import { FakeStore } from './fake-store.js';
import { Bench, deleteRange, openMachine, put } from './helpers.js';
import { runTransfer, writeTo } from './snapshot-source.js';

const sliceRecords = 10;

/** One revision deletes this many keys, one of them is written again, and the deletion is compacted. */
function benchAfterPurge(keyCount: number): Bench {
  const bench = new Bench();
  bench.runAll(Array.from({ length: keyCount }, (_, index) => put(`purged/${index}`, 'value')));
  const { revision } = bench.run(deleteRange('purged/', 'purged0'));
  bench.runAll([put('purged/7', 'again'), put('kept', 'value'), { kind: 'compact', revision }]);
  bench.write();
  bench.machine.gc.sliceRecordsMax = sliceRecords;
  return bench;
}

/** Returns the number of operations in the batch. */
function collectBatch({ machine: { gc }, store }: Bench): number {
  gc.readSlice((error) => expect(error).toBeUndefined());
  store.drain();
  const operations = [...gc.takeDeletions()];
  store.writeBatch(operations, () => gc.onBatchWritten());
  store.drain();
  return operations.length;
}

function collectAll(bench: Bench): number[] {
  const sizes: number[] = [];
  while (bench.machine.gc.isCollectionDue) sizes.push(collectBatch(bench));
  return sizes;
}

const keysOf = (store: FakeStore, prefix: string): string[] =>
  [...store.records.keys()].filter((key) => key.startsWith(prefix));

function restore(source: FakeStore): FakeStore {
  const { state, parts } = save(source);
  const store = new FakeStore();
  const writer = new RestoreWriter(store, state, 0, currentFormatSupport);
  for (const part of parts) writer.addPart(part);
  do writeTo(store, writer.takeBatch());
  while (writer.settleLeases());
  writer.end();
  writeTo(store, writer.takeBatch());
  return store;
}

test('a batch is no larger for a revision with ten times as many keys', () => {
  const [small, large] = [100, 1_000].map((keyCount) => Math.max(...collectAll(benchAfterPurge(keyCount))));
  expect(large).toBe(small);
});

test('between two batches, a snapshot, a backup and a restart all find a valid store', () => {
  const bench = benchAfterPurge(40);
  collectBatch(bench);
  expect(bench.machine.gc.isMidSlice).toBe(true);
  const [staging, limits] = [new FakeStore(), { bytesMax: 1_000, recordsMax: 10 }];
  expect(runTransfer(staging, { source: bench.store, chunksMax: Infinity, limits })).toBe(true);
  for (const store of [staging, restore(bench.store), bench.store.crash(false)]) {
    const copy = Object.assign(new Bench(), { store, machine: openMachine(store) });
    collectAll(copy);
    expect(copy.range().records.map(({ key }) => key)).toEqual(['kept', 'purged/7']);
    expect([keysOf(store, 'V/').length, keysOf(store, 'T/').length]).toEqual([2, 0]);
  }
});

test('flushes run between the batches of a slice, and a view waits for its end', () => {
  const bench = benchAfterPurge(40);
  const { store, machine: stateMachine } = bench;
  const timers = new ManualTimers();
  const host = { mayCollectGarbage: () => true, mayFreezeMemtable: () => true, onProgress: () => undefined };
  const writer = new StoreWriter(
    {
      env: { clock: { nowMs: () => 0, wallMs: () => 0 }, timers },
      config: { store: { groupBytesMax: 1, groupIntervalMs: 100, cacheBytesMax: 1 } },
      stateMachine,
      store,
      fail: (error) => expect.unreachable(error.message),
    },
    host,
  );
  writer.runMaintenance();
  store.drain();
  bench.run(put('later', ''));
  writer.flushSoon();
  store.drain();
  expect([stateMachine.durableAppliedIndex, stateMachine.gc.isMidSlice]).toEqual([stateMachine.appliedIndex, true]);

  // A snapshot begins, which forbids new deletions.
  host.mayCollectGarbage = () => false;
  let versionCount: number | undefined;
  const history = { start: 'V/', end: 'V0', limit: 1_000, reverse: false };
  writer.openView([]).fetchRange(history, (_error, records) => (versionCount = records.length));
  for (store.drain(); timers.pending.length > 0; store.drain()) timers.fireOldest();
  expect(versionCount).toBe(3);
});

test('the debt is the size of the compacted garbage, and falls with each batch', () => {
  const bench = benchAfterPurge(1_000);
  const { machine } = bench;
  const debts = [machine.compactedBytes - machine.collectedBytes];
  while (machine.gc.isCollectionDue) {
    collectBatch(bench);
    debts.push(machine.compactedBytes - machine.collectedBytes);
  }
  expect((debts[0] ?? 0) / machine.supersededBytes).toBeCloseTo(1, 1);
  expect(debts[50]).toBeCloseTo((debts[0] ?? 0) / 2, -3);
  expect(debts.at(-1)).toBe(0);
});
