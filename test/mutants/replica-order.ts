// Mutants of the assertions on a replica's order of work.

import type { Mutant } from './mutant.js';

export const replicaOrderMutants: readonly Mutant[] = [
  {
    id: 'LA1',
    name: 'a WAL write that completes out of order releases an acknowledgement',
    test: {
      file: 'test/server/replica/loop.test.ts',
      name: 'a WAL write that completes out of order stops the node before it acknowledges',
    },
    edits: [{ file: 'server/replica/loop.ts', find: 'oldest === messages', replace: 'oldest !== undefined' }],
  },
];
