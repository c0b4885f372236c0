// The write transaction: a command's writes share one revision and are numbered in order, and a command
// without writes uses no revision.

import { describe, expect, it } from 'vitest';
import { Hash64 } from '../../src/base/hash.js';
import { WriteTxn } from '../../src/kv/write-txn.js';
import { Memtables } from '../../src/kv/memtables.js';
import { formatHashHex } from '../../src/kv/state-hash.js';
import { LeaseTable } from '../../src/kv/tables/leases.js';
import { RevisionTimeTable } from '../../src/kv/tables/revision-times.js';
import { FakeStore } from './fake-store.js';
import { bytes } from './helpers.js';

function begun(cacheBytesMax = 0): {
  layers: Memtables;
  change: WriteTxn;
  effects: Hash64;
  run: Parameters<WriteTxn['begin']>[0];
} {
  const layers = new Memtables(new FakeStore(), cacheBytesMax);
  const change = new WriteTxn(layers, { revisionTimes: new RevisionTimeTable(), leases: new LeaseTable() }, 1);
  const effects = new Hash64();
  const run = { effectsHash: effects, formatLevel: 1, clusterTimeMs: 0, wallTimeMs: 0 };
  change.begin(run);
  return { layers, change, effects, run };
}

describe('a write transaction', () => {
  it('writes keys that were looked up while they were absent', () => {
    // The key cache is too small for the keys, so that it cannot hide a stale miss.
    const { layers, change } = begun(1_000);
    const keys = Array.from({ length: 100 }, (_, at) => `key${at}`);
    for (const key of keys) change.put(key, bytes('1'), layers.latestMeta(key), 0);
    expect(keys.map((key) => layers.latestMeta(key)?.version)).toEqual(keys.map(() => 1));
  });

  it('allocates its revision on the first write and numbers writes from 0', () => {
    const { layers, change, run } = begun();
    expect(change.buildResult('OK', 0)).toEqual({ code: 'OK', revision: 0, count: 0 });
    change.put('a', bytes('1'), undefined, 0);
    change.put('b', bytes('2'), undefined, 0);
    const a = layers.versionAtInMemory(1, 0);
    expect(a).toMatchObject({ key: 'a', sub: 0, createRevision: 1, version: 1, previousRevision: 0 });
    change.delete('a', layers.latestMeta('a') ?? expect.fail('a is missing'));
    expect([0, 1, 2].map((sub) => layers.versionAtInMemory(1, sub)?.key)).toEqual(['a', 'b', 'a']);
    expect(layers.versionAtInMemory(1, 2)).toMatchObject({
      deleted: true,
      previousRevision: 1,
      previousSub: 0,
      previousValueBytes: 1,
    });
    expect(layers.versionAtInMemory(1, 3)).toBeUndefined();
    expect([change.revision, change.writeCount]).toEqual([1, 3]);

    change.begin(run);
    expect(change.writeCount).toBe(0);
    change.begin(run);
    expect(change.revision).toBe(1);
    change.put('a', bytes('3'), layers.latestMeta('a'), 0);
    expect([change.revision, change.writeCount]).toEqual([2, 1]);
    const again = { sub: 0, modRevision: 2, createRevision: 2, version: 1 };
    expect(layers.latestMeta('a')).toMatchObject(again);
    expect(layers.versionInMemory('a')).toMatchObject({
      ...again,
      previousRevision: 1,
      previousSub: 2,
      previousValueBytes: 0,
    });
    expect([...layers.freeze().flushOperations([])]).toContainEqual({ type: 'delete', key: 'T/a' });
  });

  it('adds every write to the state hash and updates the content hash', () => {
    const hashes = new Set<string>();
    const { layers, change, effects } = begun();
    const empty = formatHashHex(change.contentHash.high, change.contentHash.low);
    hashes.add(effects.toHex());
    change.put('a', bytes('1'), undefined, 0);
    hashes.add(effects.toHex());
    change.put('b', bytes('1'), undefined, 0);
    hashes.add(effects.toHex());
    for (const key of ['a', 'b']) change.delete(key, layers.latestMeta(key) ?? expect.fail(key));
    hashes.add(effects.toHex());
    expect(hashes.size).toBe(4);
    expect(formatHashHex(change.contentHash.high, change.contentHash.low)).toBe(empty);
  });
});
