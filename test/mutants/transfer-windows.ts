// Mutants of the flow control of a client's streams.

import { mutant, type Mutant } from './mutant.js';

export const transferWindowMutants: readonly Mutant[] = [
  mutant(
    'TW9',
    'a closed stream keeps the growth of its window',
    ['client/engine/streams.ts', 'window.release();', ''],
    ['test/client/streams.test.ts', 'leaves its growth to later streams when it is closed'],
  ),
];
