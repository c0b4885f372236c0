// Mutants that let a small, long-lived value keep a block of Node's Buffer pool alive.

import type { Mutant } from './mutant.js';

const file = 'test/buffer-pool.test.ts';

export const bufferPoolMutants: readonly Mutant[] = [
  {
    id: 'PL1',
    name: 'the keys that a client returns come from the pool',
    edits: [{ file: 'base/bytes.ts', find: 'Buffer.alloc(text.length)', replace: 'allocatePooled(text.length)' }],
    test: { file, name: 'the keys that a client returns have memory of their own' },
  },
  {
    id: 'PL2',
    name: 'a stream keeps a view of the message that opened it',
    edits: [{ file: 'server/api/dispatcher.ts', find: 'copyBytes(received)', replace: 'received' }],
    test: { file, name: 'an open watch does not keep the block that its request was encoded in' },
  },
];
