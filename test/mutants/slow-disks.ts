// Mutants of the asynchronous reads that a node uses while its disk is slow.

import type { KillingTest, Mutant } from './mutant.js';

const onSlowStore = (name: string): KillingTest => ({ file: 'test/server/api/slow-disk.slow.test.ts', name });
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
];
