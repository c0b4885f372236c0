// Mutants of the client's records that serve one call after the other.

import type { KillingTest, Mutant } from './mutant.js';

const records = 'client/engine/pending-request.ts';
const killedBy = (name: string): KillingTest => ({ file: 'test/client/request-pool.test.ts', name });

export const requestPoolMutants: readonly Mutant[] = [
  {
    id: 'RP1',
    name: 'a record that a caller can cancel goes into the pool',
    test: killedBy('an abort after the answer does not reach the next call'),
    edits: [{ file: records, find: '!record.isPooled || ', replace: '' }],
  },
  {
    id: 'RP2',
    name: 'a record keeps the copies of the write before',
    test: killedBy('a write that never left is not in doubt because the one before it in its record did'),
    edits: [{ file: records, find: '    this.copiesOpen = 0;\n', replace: '' }],
  },
];
