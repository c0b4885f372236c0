// One memtable in isolation: versions are returned unchanged, whether stored as bytes or as objects.

import { expect, test } from 'vitest';
import { kvLimits } from '../../src/kv/commands.js';
import { Memtable } from '../../src/kv/memtable.js';
import { encodeLive, liveKey, versionKey, type Version } from '../../src/kv/records/schema.js';
import { encodeVersion } from '../../src/kv/records/version-record.js';

function versionOf(key: string, number: number, valueBytes: number): Version {
  const link = { revision: 2 ** 33, sub: 4, valueBytes: 9 };
  return {
    key,
    value: Buffer.alloc(valueBytes, number),
    valueBytes,
    deleted: false,
    modRevision: 2 ** 40 + number,
    sub: 3,
    createRevision: 5,
    version: 16,
    leaseId: 2 ** 53 - 1,
    hashHigh: -number,
    hashLow: number,
    historyLength: 16,
    headLinks: [link],
    skipLinks: [link],
    previousRevision: 2 ** 32,
    previousSub: 2,
    previousValueBytes: 7,
  };
}

test('versions of all sizes across many blocks are read and flushed unchanged', () => {
  const layer = new Memtable([]);
  const versions = Array.from({ length: 200 }, (_, at) => {
    const key = `${at}`.padEnd(at % 3 === 0 ? kvLimits.keyBytesMax : 4, '\xfe');
    return versionOf(key, at + 1, [0, 1, 1_024, 1_025][at % 4] ?? 0);
  });
  for (const version of versions) layer.add(version);
  const records = new Map([...layer.flushOperations([])].map((operation) => [operation.key, operation]));
  for (const version of versions) {
    const { key, modRevision, sub } = version;
    expect(layer.newestVersion(key)).toEqual(version);
    expect(layer.versionAt(modRevision, sub)?.key).toBe(key);
    expect(layer.versionAt(modRevision, sub + 1)).toBeUndefined();
    expect(records.get(liveKey(key))).toHaveProperty('value', encodeLive(version));
    expect(records.get(versionKey(modRevision, sub))).toHaveProperty('value', encodeVersion(version));
  }
});

test('a version that was read stays valid when its block is reused', () => {
  const spareBlocks: Buffer[] = [];
  const first = new Memtable(spareBlocks);
  first.add(versionOf('key', 1, 100));
  const read = first.newestVersion('key');
  first.release();
  expect(spareBlocks).toHaveLength(1);
  new Memtable(spareBlocks).add(versionOf('key', 2, 100));
  expect(spareBlocks).toHaveLength(0);
  expect(read).toEqual(versionOf('key', 1, 100));
});
