// Mutants of the rules that keep parents and children from being claimed over and over.

import type { Mutant } from './mutant.js';

const [file, testFile] = ['kit/task/attempt/claim.ts', 'test/kit/task/waiting.slow.test.ts'];

export const taskChildMutants: readonly Mutant[] = [
  {
    id: 'RV641',
    name: 'a cancelled parent suspends with an error that asks for other code',
    edits: [{ file, find: 'isUndoing && !needsOtherCodeVersion(this.record)', replace: 'isUndoing' }],
    test: { file: testFile, name: 'by a cancelled parent that a worker of 0.2.0 has delayed' },
  },
  {
    id: 'RV642',
    name: 'a child cannot end without the right to write to its parent',
    edits: [{ file, find: "if (KvorumError.is(error, 'DENIED')) return this.#commit(write);", replace: '' }],
    test: { file: testFile, name: 'can only read the keys of the parent' },
  },
];
