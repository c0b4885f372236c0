// Mutants of the replay of a log that LevelDB skipped.

import type { Mutant } from './mutant.js';

export const reserveReplayMutants: readonly Mutant[] = [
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
