// Mutants of the accounting for responses that wait for a slow client.

import type { Mutant } from './mutant.js';

const eviction = {
  file: 'test/transport/api.e2e.test.ts',
  name: 'counts what its stream holds towards the shared buffer budget, even on the heap',
};

export const heldResponseMutants: readonly Mutant[] = [
  {
    id: 'RW1',
    name: 'the memory of a streamed response is not counted',
    edits: [
      {
        file: 'transport/api-exchange.ts',
        find: 'this.bodyBytes = retainedBytes;',
        replace: 'this.bodyBytes = 0;',
      },
    ],
    test: eviction,
  },
  {
    id: 'RW2',
    name: 'the buffer budget is not enforced while responses are held on the heap',
    edits: [
      {
        file: 'transport/websocket-network.ts',
        find: 'return arrayBuffers + heapUsed;',
        replace: 'return arrayBuffers;',
      },
    ],
    test: eviction,
  },
];
