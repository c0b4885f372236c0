// Mutants of the quota's reserve after an election, and of the replay of a log that LevelDB skipped.

import type { Mutant } from './mutant.js';

export const reserveReplayMutants: readonly Mutant[] = [
  {
    id: 'RQ1',
    name: 'a new leader keeps the reserve of an earlier term',
    edits: [
      {
        file: 'server/resources/store-quota.ts',
        find: 'if (isNewTerm) this.baselineDataBytes = undefined;',
        replace: '',
      },
    ],
    test: {
      file: 'test/server/resources/store-quota.test.ts',
      name: 'a follower has a reserve once it leads, even if the previous leader had a higher quota',
    },
  },
  {
    id: 'RQ2',
    name: 'the batches of a skipped log are lost if their replay fails',
    edits: [{ file: 'storage/leveldb/database.ts', find: '[...droppedLogs, ...logs]', replace: 'logs' }],
    test: {
      file: 'test/storage/leveldb-pages.e2e.test.ts',
      name: 'keeps those batches if descriptors are also short while they are written again',
    },
  },
];
