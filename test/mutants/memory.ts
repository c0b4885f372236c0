// Mutants of the in-memory state: the key cache, and the memtables waiting to be flushed to the store.

import type { Mutant } from './mutant.js';

const knownKeys = 'kv/key-cache.ts';
const layer = 'kv/memtable.ts';
const layers = 'kv/memtables.ts';
const heavyReads = 'test/server/api/heavy-reads.slow.test.ts';

export const memoryMutants: readonly Mutant[] = [
  {
    id: 'C1',
    name: 'a cached value survives an overwrite of its key',
    edits: [
      {
        file: knownKeys,
        find: 'ring.records[at + hasValueFlagOffset] = value === undefined ? 0 : 1;',
        replace: 'if (value !== undefined) ring.records[at + hasValueFlagOffset] = 1;',
      },
    ],
  },
  {
    id: 'C2',
    name: 'cached metadata of a key survives a write',
    edits: [{ file: layers, find: ' || this.keyCache.has(version.key)', replace: '' }],
  },
  {
    id: 'C3',
    name: 'a cache miss reads the store although a memtable has the key',
    edits: [
      {
        file: layers,
        find: 'this.latestMetaInMemory(key) ?? this.latestMetaInStore(',
        replace: 'this.latestMetaInStore(',
      },
    ],
  },
  {
    id: 'C4',
    name: 'a flush writes the first state of a key, not the last',
    edits: [
      {
        file: layer,
        find: '    this.latestVersionByKey.set(key, stored);\n',
        replace: '    if (!this.latestVersionByKey.has(key)) this.latestVersionByKey.set(key, stored);\n',
      },
    ],
  },
  {
    id: 'C5',
    name: 'a key still points to its cache record after that was overwritten',
    edits: [
      {
        file: knownKeys,
        find: '      slots[slot + 1] = 0;\n      return 0;',
        replace: '      return 0;',
      },
    ],
    test: {
      file: 'test/kv/key-cache.test.ts',
      name: 'the cache only ever returns the latest state of a key',
    },
  },
  {
    id: 'C6',
    name: 'a state that outgrows its cache record leaves the old state in the cache',
    edits: [{ file: knownKeys, find: '      slots[this.lastSlot + 1] = 0;\n', replace: '' }],
    test: {
      file: 'test/kv/key-cache.test.ts',
      name: 'the cache only ever returns the latest state of a key',
    },
  },
  {
    id: 'C7',
    name: 'keys with the same hash are treated as equal',
    edits: [
      {
        file: knownKeys,
        find: 'if (matchesByteStringAt(records, key, at + keyOffset)) return slot;',
        replace: 'return slot;',
      },
    ],
    test: { file: 'test/kv/key-cache.test.ts', name: 'keys with the same hash are distinguished' },
  },
  {
    id: 'C7b',
    name: 'a fetched value is cached although its key was written during the fetch',
    edits: [{ file: layers, find: 'head.modRevision === modRevision && ', replace: '' }],
    test: { file: heavyReads, name: 'are not cached if their key was written during the read' },
  },
  {
    id: 'C7c',
    name: 'a historical read returns the cached value',
    edits: [{ file: 'kv/state-machine.ts', find: ' && record.modRevision <= at ?', replace: ' ?' }],
    test: {
      file: heavyReads,
      name: 'are served from the cache the next time, at revisions that had the value',
    },
  },
  {
    id: 'C8',
    name: 'a reader gets a view into a block that later memtables reuse',
    edits: [
      {
        file: 'kv/records/version-record.ts',
        find: 'copyToPooled(source.subarray(valueAt, valueAt + valueBytes))',
        replace: 'source.subarray(valueAt, valueAt + valueBytes)',
      },
    ],
    test: {
      file: 'test/kv/memtable.slow.test.ts',
      name: 'a version that was read stays valid when its block is reused',
    },
  },
];
