// Mutants of what is in memory of the state: the keys in use, and the groups on their way to the store.

import type { Mutant } from './mutant.js';

const knownKeys = 'kv/known-keys.ts';
const layer = 'kv/layer.ts';
const layers = 'kv/layers.ts';
const heavyReads = 'test/server/heavy-reads.test.ts';

export const memoryMutants: readonly Mutant[] = [
  {
    id: 'C1',
    name: 'a value stays in memory when its key has another one',
    edits: [
      {
        file: knownKeys,
        find: 'ring.records[at + hasValueAt] = value === undefined ? 0 : 1;',
        replace: 'if (value !== undefined) ring.records[at + hasValueAt] = 1;',
      },
    ],
  },
  {
    id: 'C2',
    name: 'what was known of a key before a write stays known',
    edits: [{ file: layers, find: '    this.keys.set(version.key, version);\n', replace: '' }],
  },
  {
    id: 'C3',
    name: 'a key that is not in the cache is looked for in the store, though a group has it',
    edits: [{ file: layers, find: 'this.headInMemory(key) ?? ', replace: '' }],
  },
  {
    id: 'C4',
    name: 'a group writes the first state that it has of a key, not the last',
    edits: [
      {
        file: layer,
        find: '    this.heads.set(key, kept);\n',
        replace: '    if (!this.heads.has(key)) this.heads.set(key, kept);\n',
      },
    ],
  },
  {
    id: 'C5',
    name: 'a key whose record was overwritten in the cache is still led to it',
    edits: [
      {
        file: knownKeys,
        find: '      slots[slot + 1] = 0;\n      return 0;',
        replace: '      return 0;',
      },
    ],
    test: { file: 'test/kv/known-keys.test.ts', name: 'whatever it tells of a key is the newest' },
  },
  {
    id: 'C6',
    name: 'a state that needs more room in the cache leaves the one before it there',
    edits: [{ file: knownKeys, find: '      slots[this.lastSlot + 1] = 0;\n', replace: '' }],
    test: { file: 'test/kv/known-keys.test.ts', name: 'whatever it tells of a key is the newest' },
  },
  {
    id: 'C7',
    name: 'keys of the same hash are taken for one',
    edits: [
      {
        file: knownKeys,
        find: 'if (hasByteString(records, key, at + keyAt)) return slot;',
        replace: 'return slot;',
      },
    ],
    test: { file: 'test/kv/known-keys.test.ts', name: 'keys of the same hash are told apart' },
  },
  {
    id: 'C7b',
    name: 'a value that was fetched is kept for its key, though that was written meanwhile',
    edits: [{ file: layers, find: 'head?.modRevision === modRevision', replace: 'head !== undefined' }],
    test: { file: heavyReads, name: 'are not kept when their key was written while they were read' },
  },
  {
    id: 'C7c',
    name: 'a read of the past gets the value that the cache has',
    edits: [{ file: 'kv/state-machine.ts', find: ' && record.modRevision <= at ?', replace: ' ?' }],
    test: { file: heavyReads, name: 'come from the cache the next time, at revisions that had them' },
  },
  {
    id: 'C8',
    name: 'a reader is given a view into a block that later groups use again',
    edits: [
      {
        file: 'kv/records/version-record.ts',
        find: 'pooledCopy(source.subarray(valueAt, valueAt + valueBytes))',
        replace: 'source.subarray(valueAt, valueAt + valueBytes)',
      },
    ],
    test: {
      file: 'test/kv/layer.test.ts',
      name: 'what was read stays as it is when its block is used again',
    },
  },
  {
    id: 'C9',
    name: 'parts that are set may take more than the budget of memory',
    edits: [
      { file: 'server/config/memory-budget.ts', find: 'sumBytes > bounds.budgetBytes', replace: 'false' },
    ],
    test: {
      file: 'test/server/memory-budget.test.ts',
      name: 'is never exceeded, and is refused only where the parts cannot fit',
    },
  },
];
