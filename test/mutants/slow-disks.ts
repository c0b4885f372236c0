// Mutants of the asynchronous reads that a node uses while its disk is slow.

import type { KillingTest, Mutant } from './mutant.js';

const onSlowStore = (name: string): KillingTest => ({ file: 'test/server/api/slow-disk.test.ts', name });
const onStorage = (name: string): KillingTest => ({ file: 'test/storage/slow-reads.test.ts', name });

export const slowDiskMutants: readonly Mutant[] = [
  {
    id: 'SLOW1',
    name: 'a prefetch does not hold the memtables',
    test: onSlowStore('a fetched head does not hide a write that was flushed during the fetch'),
    edits: [
      { file: 'kv/memtables.ts', find: 'const hold = this.acquirePin();', replace: '' },
      { file: 'kv/memtables.ts', find: 'this.releasePin(hold);', replace: '' },
    ],
  },
  {
    id: 'SLOW2',
    name: 'prefetched records outlive their hold',
    test: onSlowStore('a fetched head does not hide a write that was flushed during the fetch'),
    edits: [{ file: 'kv/memtables.ts', find: 'discardRecords();', replace: '' }],
  },
  {
    id: 'SLOW3',
    name: 'a slow disk changes where a failed transaction plan ends',
    test: onSlowStore('a transaction that fails in two ways has the same result as on a fast store'),
    edits: [
      { file: 'kv/operations/transactions/plan.ts', find: 'hasBlocked && !this.hasFailed', replace: 'hasBlocked' },
    ],
  },
  {
    id: 'SLOW4',
    name: 'the applier leaves no moment for a flush',
    test: onSlowStore('lookups that cannot be prefetched run one per tick, and leave moments for a flush'),
    edits: [{ file: 'server/replica/applier.ts', find: 'return mayContinue;', replace: 'return true;' }],
  },
  {
    id: 'SLOW5',
    name: 'reads take every thread of the pool',
    test: onStorage('reads leave threads for syncs: of 4 they take 2, in order and despite failures'),
    edits: [{ file: 'storage/leveldb/read-threads.ts', find: 'this.freeCount > 0', replace: 'true' }],
  },
  {
    id: 'SLOW6',
    name: 'a paused thread counts as a slow disk',
    test: onStorage('ignores pauses of the thread, minor page faults, and the time to copy large values'),
    edits: [{ file: 'storage/leveldb/slow-reads.ts', find: '!hasReadDisk &&', replace: 'false &&' }],
  },
  {
    id: 'SLOW7',
    name: 'history is delivered although it was compacted during a prefetch',
    test: onSlowStore('history that is compacted during the prefetch is not delivered'),
    edits: [
      {
        file: 'kv/reading/revisions.ts',
        find: 'prefetchError ?? findCompactedError(source, position)',
        replace: 'prefetchError',
      },
    ],
  },
  {
    id: 'SLOW8',
    name: 'a get that expired during its fetch gets a second response',
    test: onSlowStore('a disk that hangs gets few fetches, and its gets are rejected once, in time for a retry'),
    edits: [{ file: 'server/api/disk-gets.ts', find: 'if (this.runningGets.delete(get)) options', replace: 'options' }],
  },
];
