// The first start on a store that an older release has opened: what google/leveldb#320 may have done to it is
// repaired or detected, and a power cut at any step loses nothing.

import { describe, expect, test } from 'vitest';
import { KvorumError } from '../../../src/base/errors.js';
import { versionKey } from '../../../src/kv/records/schema.js';
import { openDataDir } from '../../../src/server/lifecycle/data-dir.js';
import { openStorage } from '../../../src/server/lifecycle/storage.js';
import { readCurrentFile } from '../../../src/storage/data-dir/current.js';
import { Bench, del, put } from '../../kv/helpers.js';
import type { MemoryStore, StoreSnapshot } from '../../storage/memory-store.js';
import { StorageBench } from './storage-world.js';

type Records = Map<string, Uint8Array>;

/** The records of one store before and after keys were overwritten and deleted, and history was removed. */
function history(compacts: boolean): { early: Records; final: Records } {
  const bench = new Bench();
  bench.runAll([{ kind: 'grantLease', leaseId: 7, ttlMs: 60_000 }, put('a', 'old'), put('b', 'old'), put('c', '1')]);
  bench.write();
  const early = new Map(bench.store.records);
  bench.runAll([put('a', 'new'), del('b'), { kind: 'revokeLease', leaseId: 7 }]);
  if (compacts) bench.run({ kind: 'compact', revision: bench.machine.revision });
  bench.runAll([put('c', '2'), put('d', '1'), del('d')]);
  bench.write();
  const { gc } = bench.machine;
  while (gc.isCollectionDue) {
    gc.readSlice(() => bench.store.writeBatch(gc.takeDeletions(), () => gc.onBatchWritten()));
    bench.store.drain();
  }
  return { early, final: bench.store.records };
}

const sorted = (records: Records): StoreSnapshot =>
  [...records].map(([key, value]) => ({ key, value })).sort((a, b) => (a.key < b.key ? -1 : 1));

/** Leaves out the removal records, which a copy does not have. */
const dump = (records: StoreSnapshot = []): string[] =>
  records
    .filter(({ key }) => !key.startsWith('G/'))
    .map(({ key, value }) => `${JSON.stringify(key)} ${Buffer.from(value).toString('hex')}`);

/** Marks `db` as opened by an older release. `beforeBatch` may return an error for the batch. */
function upgraded(bench: StorageBench, beforeBatch: () => Error | undefined = () => undefined): StorageBench {
  const { stores } = bench;
  const open = stores.open.bind(stores);
  stores.open = (name, done) =>
    open(name, (error, opened) => {
      const store = opened as MemoryStore;
      const writeBatch = store.writeBatch.bind(store);
      store.writeBatch = (operations, written) => {
        const failure = beforeBatch();
        if (failure === undefined) writeBatch(operations, written);
        else written(failure);
      };
      done(error, Object.assign(store, { needsRebuild: name === 'db' }));
    });
  return bench;
}

function benchWith(records: Records): StorageBench {
  const bench = StorageBench.fresh(1);
  bench.stores.contents.set('db', sorted(records));
  return bench;
}

function expectRebuilt(bench: StorageBench, expected: Records): void {
  expect(bench.restart().found.kind).toBe('open');
  expect(readCurrentFile(bench.world.disk)?.store).toBe('db-2');
  expect([...bench.stores.contents.keys()]).toEqual(['db-2']);
  expect(dump(bench.stores.contents.get('db-2'))).toEqual(dump(sorted(expected)));
}

function expectUntouched(bench: StorageBench, records: Records): void {
  expect(readCurrentFile(bench.world.disk)?.store).toBe('db');
  expect([...bench.stores.contents]).toEqual([['db', sorted(records)]]);
}

/** The final records, with some as they were early on. */
function reverted({ early, final }: ReturnType<typeof history>, isReverted: (key: string) => boolean): Records {
  return new Map([...final, ...[...early].filter(([key]) => isReverted(key))]);
}

describe.each([false, true])('a rebuild (history removed: %s)', (compacts) => {
  const states = history(compacts);

  test('derives live records and tombstones from history', () => {
    const records = reverted(states, (key) => key.startsWith('L/'));
    records.delete('T/d');
    expectRebuilt(upgraded(benchWith(records)), states.final);
  });

  test('reports a missing version as corruption of the store, and changes nothing', () => {
    const records = new Map(states.final);
    records.delete(versionKey(4, 0));
    const bench = upgraded(benchWith(records));
    const message = expect.stringContaining('failed its verification') as unknown;
    expect(bench.restart().found).toMatchObject({
      kind: 'corrupt',
      corruption: { what: 'store', name: 'db', message },
    });
    expectUntouched(bench, records);
  });

  test('reports a revoked lease that has come back', () => {
    const { found } = upgraded(benchWith(reverted(states, (key) => key.startsWith('E/')))).restart();
    const message = expect.stringContaining('table hash') as unknown;
    expect(found).toMatchObject({ kind: 'corrupt', corruption: { what: 'store', message } });
  });
});

test('a rebuild drops removed history that has come back', () => {
  const states = history(true);
  const records = reverted(states, (key) => key.startsWith('V/'));
  expect(records.size).toBe(states.final.size + 2);
  expectRebuilt(upgraded(benchWith(records)), states.final);
});

test('a rebuild survives a power cut at every step', () => {
  const states = history(true);
  const bench = benchWith(reverted(states, (key) => key === 'L/a'));
  const inUse = new Set<string | undefined>();
  let cuts = 0;
  const cut = (): undefined => {
    const left = upgraded(bench.afterPowerCut(++cuts));
    inUse.add(readCurrentFile(left.world.disk)?.store);
    expectRebuilt(left, states.final);
  };
  bench.world.disk.onChange = cut;
  upgraded(bench, cut).restart();
  cut();
  expect([...inUse]).toEqual(['db', 'db-2']);
});

test('a rebuild on a full disk stops the node, and is not mistaken for corruption', () => {
  const { final } = history(false);
  const bench = upgraded(benchWith(final), () => new KvorumError('DISK', 'full', { details: { errno: 'ENOSPC' } }));
  const errors: unknown[] = [];
  openStorage(bench.options, openDataDir(bench.options), (error) => errors.push(error));
  bench.world.run();
  expect(errors).toMatchObject([{ code: 'DISK', message: expect.stringContaining('too full to rebuild') as unknown }]);
  expectUntouched(bench, final);
});
