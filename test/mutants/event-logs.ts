// Mutants of the cache of absent keys, on which appends to an event log rely.

import type { Mutant } from './mutant.js';

export const eventLogMutants: readonly Mutant[] = [
  {
    id: 'KL29',
    name: 'a key stays cached as absent after it was written',
    test: {
      file: 'test/kv/write-txn.test.ts',
      name: 'writes keys that were looked up while they were absent',
    },
    edits: [{ file: 'kv/memtables.ts', find: 'this.absentKeys.delete(version.key);', replace: '' }],
  },
];
