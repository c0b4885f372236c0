// The parts of format level 9 that the reference model does not cover: the level itself, limits, the kept
// changes of a compaction, and the empty first revision and large values in snapshots and backups.

import { describe, expect, test } from 'vitest';
import { BackupDecoder } from '../../src/backup/decoder.js';
import { BackupEncoder } from '../../src/backup/encoder.js';
import { RestoreWriter } from '../../src/kv/backup/writer.js';
import { kvLimits, type ClientOperation, type TransactionStep } from '../../src/kv/commands.js';
import { etcdApiLevel, findNewestFeature, commandLevels, currentFormatSupport } from '../../src/kv/format-level.js';
import { subRevisionMax } from '../../src/kv/records/schema.js';
import { copyVerified } from '../../src/kv/snapshot/copy.js';
import type { StateMachine } from '../../src/kv/state-machine.js';
import { tableKinds } from '../../src/kv/tables/index.js';
import { encodeCommand } from '../../src/wire/commands/command-codec.js';
import { checkEntryPayload } from '../../src/wire/commands/entry-check.js';
import { encodeEntryPayload } from '../../src/wire/commands/entry-codec.js';
import { save } from './backup-source.js';
import { FakeStore } from './fake-store.js';
import { Bench, bytes, command, del, machineOf, openMachine, put, text } from './helpers.js';
import { runTransfer, writeTo } from './snapshot-source.js';

const times = { clusterTimeMs: 0, wallTimeMs: 0 };
const large = new Uint8Array(kvLimits.valueBytesMax + 1);
const empty = new Uint8Array(0);
const bulkDelete = { kind: 'deleteRange', start: '', end: undefined, bulk: true } as const;

function transaction(...success: TransactionStep[]): Extract<ClientOperation, { kind: 'transaction' }> {
  return { kind: 'transaction', compare: [], success, failure: [] };
}

function collectGarbage(store: FakeStore, { gc }: StateMachine): void {
  while (gc.isCollectionDue) {
    gc.readSlice((error) => expect(error).toBeUndefined());
    store.drain();
    store.writeBatch(gc.takeDeletions(), () => gc.onBatchWritten());
    store.drain();
  }
}

function snapshotOf(source: FakeStore): FakeStore {
  const staging = new FakeStore();
  const limits = { recordsMax: 2, bytesMax: 1_000 };
  expect(runTransfer(staging, { source, chunksMax: Infinity, limits })).toBe(true);
  return staging;
}

function rebuildOf(source: FakeStore): FakeStore {
  const target = new FakeStore();
  const outcomes: unknown[] = [];
  const plan = { source, target, formatSupport: currentFormatSupport, tableKinds, dropsCompacted: true };
  copyVerified(plan, (error) => outcomes.push(error));
  for (let round = 0; round < 100 && outcomes.length === 0; round++) {
    source.drain();
    target.drain();
  }
  expect(outcomes).toEqual([undefined]);
  return target;
}

function restoreOf(source: FakeStore): FakeStore {
  const { state, parts } = save(source);
  const store = new FakeStore();
  const writer = new RestoreWriter(store, state, 0, currentFormatSupport);
  for (const part of parts) writer.addPart(part);
  writer.settleLeases();
  writer.end();
  writeTo(store, writer.takeBatch());
  return store;
}

describe.each<[string, ClientOperation]>([
  ['keepValue', { kind: 'put', key: 'a', value: empty, keepValue: true }],
  ['keepLease in a nested step', transaction(transaction({ kind: 'put', key: 'a', value: empty, keepLease: true }))],
  ['a large value', { kind: 'put', key: 'a', value: large }],
  ['a large compare', { ...transaction(), compare: [{ kind: 'value', of: 'a', relation: '=', value: large }] }],
  ['readable', { ...transaction(), failure: [{ kind: 'readable', revision: 1 }] }],
  ['a bulk delete', bulkDelete],
  ['keepsChanges', { kind: 'compact', revision: 1, keepsChanges: true }],
  ['a shared lease', { kind: 'grantLease', leaseId: 1, ttlMs: 2_000, shared: true }],
  ['beginRevisions', { kind: 'beginRevisions' }],
])('%s', (_name, operation) => {
  test('needs format level 9', () => {
    expect(commandLevels[findNewestFeature({ operation })]).toBe(9);
    const check = (level: number) => () =>
      checkEntryPayload(encodeEntryPayload(times, level, [encodeCommand(command(operation, 1))]), currentFormatSupport);
    expect(check(8)).toThrow('format level 9');
    expect(check(9)).not.toThrow();
  });
});

test('automatic compaction keeps the changes of its revision from format level 9 on', () => {
  const pruned = [etcdApiLevel - 1, etcdApiLevel].map((formatLevel) => {
    const store = new FakeStore();
    const machine = machineOf(store);
    machine.load(() => undefined);
    store.drain();
    const commands = [command(put('a', '1'), 1), { kind: 'compactHistory', revision: 1 } as const];
    machine.applyEntry({ index: 1, term: 1, times, formatLevel, commands });
    return [machine.compactedRevision, machine.prunedRevision];
  });
  expect(pruned).toEqual([
    [1, 1],
    [1, 0],
  ]);
});

test('a watch can start at a revision whose changes were kept, also after a restart and a snapshot', () => {
  const bench = new Bench();
  bench.runAll([put('a', 'old'), put('a', 'last'), del('a'), { kind: 'compact', revision: 3, keepsChanges: true }]);
  bench.write();
  collectGarbage(bench.store, bench.machine);
  const watchAfter = (store: FakeStore, revision: number): unknown => {
    const machine = openMachine(store);
    collectGarbage(store, machine);
    let seen: unknown;
    machine.readRevisions({ revision, sub: subRevisionMax }, 3, (error, { versions }) => {
      seen = error ?? versions.map((version) => [version.deleted, text(machine.previousRecord(version))]);
    });
    store.drain();
    expect(() => machine.getAt('a', 2)).toThrow('compacted');
    return seen;
  };
  for (const store of [bench.store, snapshotOf(bench.store), rebuildOf(bench.store)]) {
    expect(watchAfter(store, 2)).toEqual([[true, 'last']]);
    expect(watchAfter(store, 1)).toMatchObject({ code: 'COMPACTED' });
  }
  bench.run({ kind: 'compact', revision: 3 });
  bench.write();
  expect(watchAfter(bench.store, 2)).toMatchObject({ code: 'COMPACTED' });
  expect([...bench.store.records.keys()].filter((key) => key.startsWith('V/'))).toEqual([]);
});

test.each([0, 2])('an empty first revision and %i writes survive a restart, a snapshot and a restore', (writes) => {
  const bench = new Bench();
  bench.runAll([{ kind: 'beginRevisions' }, ...Array.from({ length: writes }, () => put('a', '1'))]);
  expect(bench.run({ kind: 'beginRevisions' }).revision).toBe(1 + writes);
  bench.entry({ kind: 'raiseFormat', level: etcdApiLevel });
  bench.write();
  expect(openMachine(bench.store).getAt('a', 1)).toBeUndefined();
  expect(openMachine(snapshotOf(bench.store)).revision).toBe(1 + writes);
  const restored = openMachine(snapshotOf(restoreOf(bench.store)));
  expect([restored.revision, restored.get('a')?.version ?? 0]).toEqual([2 ** 32 + 1 + writes, writes]);
});

test('a backup has version 2 only if its store has had a large value', () => {
  const versionOf = (store: FakeStore): number => {
    const { state, parts } = save(store);
    const origin = {
      clusterId: 'c',
      earlierIds: [],
      clusterName: null,
      nodeId: 'n1',
      source: 'member' as const,
    };
    const encoder = new BackupEncoder();
    const header = encoder.encodePreamble({ ...state, ...origin, commitIndex: 1, currentOnly: false, savedMs: 0 });
    const file = Buffer.concat([header, ...parts.flatMap((part) => encoder.encodePart(part)), encoder.end()]);
    expect([...new BackupDecoder().push(file)].at(-1)?.kind).toBe('end');
    return file.readUInt32BE(8);
  };
  const bench = new Bench();
  bench.run({ kind: 'put', key: 'a', value: large.subarray(1) });
  bench.write();
  expect(versionOf(bench.store)).toBe(1);
  bench.run({ kind: 'put', key: 'b', value: large });
  bench.write();
  bench.restart();
  bench.run(put('b', 'small'));
  bench.write();
  expect([bench.store, snapshotOf(bench.store), restoreOf(bench.store)].map(versionOf)).toEqual([2, 2, 2]);
});

test('a bulk delete removes more keys than one command may touch, invisibly and at one revision', () => {
  const bench = new Bench();
  const count = kvLimits.commandKeysMax + 1;
  const puts = Array.from({ length: count }, (_, i) => ({ kind: 'put', key: `k${i}`, value: empty }) as const);
  bench.runAll([transaction(...puts.slice(1)), put('k0', '')]);
  bench.write();
  expect(bench.run({ kind: 'deleteRange', start: '', end: undefined }).code).toBe('TOO_LARGE');
  expect(bench.run(transaction(bulkDelete))).toMatchObject({ code: 'OK', revision: 3, count });
  bench.restart();
  const { machine, store } = bench;
  const entry = { index: machine.appliedIndex + 1, term: 1, times, commands: [command(bulkDelete, 1)] };
  let [step, ticks] = [machine.applyEntry(entry), 0];
  for (; step.kind !== 'done'; step = machine.applyEntry(entry), ticks++) {
    expect(machine.get('k0')).toBeDefined();
    if (step.kind === 'more') continue;
    const { range } = step;
    store.fetchRange(range, (_error, records) => machine.provideRecords(range, records));
    store.drain();
  }
  expect(ticks).toBeGreaterThan(5);
  expect(step.results).toEqual([{ code: 'OK', revision: 3, count }]);
  expect(machine.get('k0')).toBeUndefined();
});

test('the bulk deletes of a transaction share one limit, and delete nothing above it', () => {
  const bench = new Bench();
  const keys = Array.from({ length: 33 }, (_, i) => String(i).padEnd(kvLimits.keyBytesMax, '.'));
  bench.run(transaction(...keys.map((key) => ({ kind: 'put', key, value: bytes('') }) as const)));
  const repeated = (times: number) => transaction(...Array.from({ length: times }, () => bulkDelete));
  const fitting = Math.floor(kvLimits.bulkDeleteBytesMax / (keys.length * kvLimits.keyBytesMax));
  expect(bench.run(repeated(fitting + 1))).toMatchObject({ code: 'TOO_LARGE', revision: 1 });
  expect(bench.run(repeated(fitting))).toMatchObject({ code: 'OK', count: keys.length });
});

test('a retry of a transaction that was rejected for its readable step gets the same result after a restart', () => {
  const bench = new Bench();
  const early = command(transaction({ kind: 'put', key: 'a', value: empty }, { kind: 'readable', revision: 1 }), 1);
  const rejected = { code: 'FUTURE_REVISION', revision: 0, count: 1, path: '\x01' };
  expect(bench.one(early)).toEqual(rejected);
  bench.run(put('b', '1'));
  bench.write();
  bench.restart();
  expect(bench.one(early)).toEqual(rejected);
  expect(bench.machine.get('a')).toBeUndefined();
});

test('a count over several slices is exact while keys change and are flushed', () => {
  const bench = new Bench();
  const puts = (from: number, count: number) =>
    transaction(
      ...Array.from({ length: count }, (_, i) => ({ kind: 'put', key: `k${from + 2 * i}`, value: empty }) as const),
    );
  bench.run(puts(0, 4_500));
  bench.write();
  bench.run(puts(1, 4_500));
  const counts = [bench.startCount(), bench.startCount(1)];
  bench.runAll([del('k0'), put('k0', 'again'), del('k9'), del('k998'), put('z', ''), del('z'), put('k1', 'x')]);
  bench.store.step();
  bench.startWrite();
  bench.store.drain();
  expect(counts.map(({ count }) => count)).toEqual([9_000, 4_500]);
  expect([bench.count(), bench.count(1)]).toEqual([8_998, 4_500]);
});
