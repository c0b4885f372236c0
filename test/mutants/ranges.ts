// Mutants of the caches that range reads use.

import type { KillingTest, Mutant } from './mutant.js';

const knownSpans = 'storage/leveldb/known-spans.ts';
const keyIndex = 'kv/key-index/key-index.ts';
const shortPages = 'kv/reading/short-pages.ts';
const inStorage = (name: string): KillingTest => ({ file: 'test/storage/leveldb-range-reader.test.ts', name });
const inStateMachine = (name: string): KillingTest => ({ file: 'test/kv/large-ranges.test.ts', name });
const inModel: KillingTest = {
  file: 'test/kv/indexed-reads.slow.test.ts',
  name: 'reads and writes through the key index agree with the store, under evictions, compactions, snapshots and restarts',
};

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
    name: 'the key index takes a restarted store for an empty one',
    test: inModel,
    edits: [{ file: keyIndex, find: 'if (revision === 0) this.addInterval', replace: 'this.addInterval' }],
  },
  {
    id: 'RANGE5',
    name: 'a scan of the key index skips keys that were deleted after its revision',
    test: inModel,
    edits: [{ file: keyIndex, find: 'page.deletedRevision = modRevision;', replace: '' }],
  },
  {
    id: 'RANGE6',
    name: 'a fetched interval of the key index ignores the deletions before the fetch',
    test: inModel,
    edits: [{ file: keyIndex, find: 'if (deleted) this.deletedRevision = modRevision;', replace: '' }],
  },
  {
    id: 'RANGE7',
    name: 'a short page has writes that are newer than its revision',
    test: inModel,
    edits: [{ file: shortPages, find: 'latestMeta.modRevision > revision', replace: 'latestMeta.modRevision < 0' }],
  },
  {
    id: 'RANGE8',
    name: 'the oldest key of a range is chosen without those that were deleted after the revision',
    test: inModel,
    edits: [{ file: shortPages, find: 'page.deletedRevision > revision', replace: 'page.deletedRevision < 0' }],
  },
  {
    id: 'RANGE9',
    name: 'a short page does not verify its values against their heads',
    test: inStateMachine('that is short takes one piece with its count, and verifies each value'),
    edits: [{ file: shortPages, find: 'verifyAgainstLatestMeta(head, version)', replace: 'version' }],
  },
];
