// Backup and restore of a store. The restored store has the same keys and history, at least 2^32 revisions
// later, without sessions, leases or leased keys.

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { assertDefined } from '../../src/base/assert.js';
import type { KeyRecord } from '../../src/kv/commands.js';
import { currentFormatSupport } from '../../src/kv/format-level.js';
import type { SavedPart, SavedVersion } from '../../src/kv/backup/types.js';
import { RestoreWriter, type RestoredState } from '../../src/kv/backup/writer.js';
import type { EntryToApply, StateMachine } from '../../src/kv/state-machine.js';
import { iterations } from '../iterations.js';
import { FakeStore } from './fake-store.js';
import { Bench, bytes, command, openMachine, put, text, wholeRange } from './helpers.js';
import { leasedBench, save, type Saved } from './backup-source.js';
import { entriesOf, runTransfer, storeOf, writeTo } from './snapshot-source.js';

const nowMs = 1_900_000_000_000;
const raisedBy = 2 ** 32 + (nowMs / 1_000) * 2 ** 20;

/** `batchBytes` is the size of the restore's batches. */
function restore({ state, parts }: Saved, batchBytes = 10_000): { store: FakeStore; restored: RestoredState } {
  const store = new FakeStore();
  const writer = new RestoreWriter(store, state, nowMs, currentFormatSupport);
  for (const part of parts) {
    const pieces: SavedPart[] =
      part.kind === 'versions' ? part.versions.map((version) => ({ kind: 'versions', versions: [version] })) : [part];
    for (const piece of pieces) {
      writer.addPart(piece);
      if (writer.batchBytes >= batchBytes) writeTo(store, writer.takeBatch());
    }
  }
  while (writer.settleLeases()) writeTo(store, writer.takeBatch());
  const restored = writer.end();
  writeTo(store, writer.takeBatch());
  return { store, restored };
}

/** All keys at a revision, with their revision numbers from before the restore. */
function stateAt(machine: StateMachine, store: FakeStore, revision: number, raised = 0): KeyRecord[] {
  let records: readonly KeyRecord[] | undefined;
  machine.range({ ...wholeRange, revision: revision + raised }, (error, page) => {
    if (error !== undefined) throw error;
    ({ records } = page);
  });
  store.drain();
  return assertDefined(records, 'the page').map((record) => ({
    ...record,
    value: Buffer.from(record.value),
    createRevision: record.createRevision - raised,
    modRevision: record.modRevision - raised,
  }));
}

const withoutLease = (records: readonly KeyRecord[]): KeyRecord[] => records.filter(({ leaseId }) => leaseId === 0);

const versionsIn = ({ parts }: Saved): SavedVersion[] =>
  parts.flatMap((part) => (part.kind === 'versions' ? part.versions : []));

test('the size of a batch counts the objects of small versions', () => {
  const saved = save(leasedBench().store);
  const writer = new RestoreWriter(new FakeStore(), saved.state, nowMs, currentFormatSupport);
  for (const part of saved.parts) writer.addPart(part);
  expect(writer.batchBytes / versionsIn(saved).length).toBeGreaterThan(500);
});

describe('a restored store', () => {
  test('loads and shows every original revision, for any batch size', async () => {
    const property = fc.property(
      entriesOf,
      fc.array(fc.boolean(), { minLength: 25, maxLength: 25 }),
      fc.nat(3),
      fc.constantFrom(1, 4_000, 1_000_000),
      (entries: EntryToApply[], groups, removals, batchBytes) => {
        const source = storeOf(
          entries,
          (index) => groups[index % groups.length] ?? false,
          () => removals,
        );
        const before = openMachine(source);
        const saved = save(source);
        const { store, restored } = restore(saved, batchBytes);
        const after = openMachine(store);
        expect(after.revision).toBe(before.revision + raisedBy);
        expect(after.compactedRevision).toBe(before.compactedRevision + raisedBy);
        expect(after.appliedIndex).toBe(restored.index);
        expect(after.dataBytes).toBe(before.dataBytes);
        for (let at = Math.max(1, before.compactedRevision); at <= before.revision; at++) {
          expect(stateAt(after, store, at, raisedBy)).toEqual(stateAt(before, source, at));
        }
        const bare = restore(save(source, true), batchBytes);
        const newest = openMachine(bare.store);
        expect(newest.compactedRevision).toBe(newest.revision);
        expect(stateAt(newest, bare.store, before.revision, raisedBy)).toEqual(
          before.revision === 0 ? [] : stateAt(before, source, before.revision),
        );
        expect(newest.contentHash).toBe(after.contentHash);
      },
    );
    await fc.assert(property, { numRuns: iterations(150, 40) });
  });

  test('has no sessions or leases, and deletes leased keys at restore time, lease by lease', () => {
    const bench = leasedBench();
    const { revision } = bench.machine;
    const saved = save(bench.store);
    for (const batchBytes of [1, 1_000_000]) {
      const { store, restored } = restore(saved, batchBytes);
      const machine = openMachine(store);
      expect([machine.tableSize('sessions'), machine.tableSize('leases')]).toEqual([0, 0]);
      expect(restored.revision).toBe(revision + raisedBy + 2);
      const now = stateAt(machine, store, revision + 2, raisedBy);
      expect(now).toEqual(withoutLease(stateAt(bench.machine, bench.store, revision)));
      expect(now.map(({ key }) => key)).toEqual(['a', 'c', 'd']);
      // The keys still exist at earlier revisions, so history stays accurate.
      expect(stateAt(machine, store, revision, raisedBy)).toEqual(stateAt(bench.machine, bench.store, revision));
      const deletions = versionsIn(save(store)).filter((version) => version.revision > revision + raisedBy);
      expect(deletions.map(({ key, deleted, revision: of }) => [key, deleted, of - revision - raisedBy])).toEqual([
        ['x', true, 1],
        ['a2', true, 2],
        ['b', true, 2],
      ]);
      expect(machine.revisionAt(nowMs - 1)).toBe(revision + raisedBy);
      expect(machine.revisionAt(nowMs + 1)).toBe(restored.revision);
      expect(machine.clusterTimeMs).toBeGreaterThan(bench.nowMs + 60_000);
    }
  });

  test('has higher revisions than any written after an earlier restore of any backup', () => {
    const { state } = save(leasedBench().store);
    const firstOf = (revision: number, atMs: number): number =>
      new RestoreWriter(new FakeStore(), { ...state, revision }, atMs, currentFormatSupport).end().revision;
    const backups = [7, 2 ** 20 - 1, 3_000_000_000, firstOf(7, nowMs - 86_400_000)];
    for (const wrong of backups) {
      const written = firstOf(wrong, nowMs) + 10 * 500_000;
      for (const right of backups) expect(firstOf(right, nowMs + 10_000)).toBeGreaterThan(written);
    }
    // This holds regardless of the clock.
    expect(firstOf(7, 0)).toBe(7 + 2 ** 32);
    expect(firstOf(7, 8e15)).toBeLessThan(0.6 * Number.MAX_SAFE_INTEGER);
  });

  test('rejects reads before its first revision', () => {
    const bench = new Bench();
    bench.runAll([put('a', '1')]);
    bench.write();
    const { store } = restore(save(bench.store));
    const machine = openMachine(store);
    expect(() => machine.getAt('a', 1)).toThrow(/compacted/i);
    expect(machine.getAt('a', raisedBy)).toBeUndefined();
    expect(text(machine.getAt('a', raisedBy + 1))).toBe('1');
  });

  test('supports writes, compaction, garbage collection and snapshots', () => {
    const { store } = restore(save(leasedBench().store));
    const bench = new Bench();
    bench.store = store;
    bench.machine = openMachine(store);
    bench.nowMs = bench.machine.clusterTimeMs;
    const stamp = { session: 'new', created: bench.nowMs };
    bench.one(command(put('a', '2'), 1, stamp));
    bench.one(command(put('x', 'again'), 2, stamp));
    bench.write();
    const { gc } = bench.machine;
    while (gc.isCollectionDue) {
      gc.readSlice((error) => expect(error).toBeUndefined());
      store.drain();
      store.writeBatch(gc.takeDeletions(), () => gc.onBatchWritten());
      store.drain();
    }
    const other = new FakeStore();
    const limits = { bytesMax: 200, recordsMax: 5 };
    expect(runTransfer(other, { source: store, chunksMax: Infinity, limits })).toBe(true);
    const machine = openMachine(other);
    const { revision } = bench.machine;
    expect(machine.contentHash).toBe(bench.machine.contentHash);
    expect(stateAt(machine, other, revision)).toEqual(stateAt(bench.machine, store, revision));
    expect(machine.get('x')?.version).toBe(1);
    // Back up and restore the restored store.
    expect(openMachine(restore(save(other)).store).revision).toBe(revision + 2 ** 32);
  });
});

describe('an incomplete or invalid backup is rejected', () => {
  const saved = save(leasedBench().store);
  const versions = versionsIn(saved);
  const without = (left: (version: SavedVersion) => boolean): Saved => ({
    state: saved.state,
    parts: [{ kind: 'versions', versions: versions.filter((version) => !left(version)) }],
  });

  test.each(versions.map(({ revision, key }) => [revision, key] as const))(
    'without revision %i, of the key %s',
    (revision) => {
      expect(() => restore(without((version) => version.revision === revision))).toThrow(/incomplete or corrupt/);
    },
  );

  test('with a changed value, or from newer software', () => {
    const other = versions.map((version) => (version.key === 'c' ? { ...version, value: bytes('2') } : version));
    const parts: SavedPart[] = [{ kind: 'versions', versions: other }];
    expect(() => restore({ state: saved.state, parts })).toThrow(/hash/);
    expect(() => restore({ ...saved, state: { ...saved.state, formatLevel: 99 } })).toThrow(/upgrade/);
  });
});
