// Mutants of the caches that range reads use.

import type { KillingTest, Mutant } from './mutant.js';

const knownSpans = 'storage/leveldb/known-spans.ts';
const deletedSpans = 'kv/deleted-spans.ts';
const inStorage = (name: string): KillingTest => ({ file: 'test/storage/leveldb-range-reader.test.ts', name });
const inStateMachine = (name: string): KillingTest => ({ file: 'test/kv/large-ranges.test.ts', name });

export const rangeMutants: readonly Mutant[] = [
  {
    id: 'RANGE1',
    name: 'a span that was read while a batch was built outlives that batch',
    test: inStorage('while a batch is built does not outlive the batch'),
    edits: [{ file: knownSpans, find: "hasMissedOperations ? 'unknown' : undefined", replace: 'undefined' }],
  },
  {
    id: 'RANGE2',
    name: 'known spans outlive a failed batch',
    test: inStorage('no span outlives a failed batch, which LevelDB may have applied'),
    edits: [{ file: knownSpans, find: '    this.clear();\n', replace: '' }],
  },
  {
    id: 'RANGE3',
    name: 'batches do not report to the known spans',
    test: inStorage('a known span follows the batches and needs no iterator'),
    edits: [{ file: 'storage/leveldb/store.ts', find: 'new Batch(main, knownSpans)', replace: 'new Batch(main)' }],
  },
  {
    id: 'RANGE4',
    name: 'a scan skips a key that was put among deleted ones',
    test: inStateMachine('are fetched only once at the head of a queue'),
    edits: [{ file: deletedSpans, find: 'span.end = key;', replace: 'span.wasUsed = true;' }],
  },
  {
    id: 'RANGE5',
    name: 'a scan skips keys that were deleted after its revision',
    test: inStateMachine('are fetched only once at the head of a queue'),
    edits: [{ file: deletedSpans, find: ' || revision < span.sinceRevision', replace: '' }],
  },
];
