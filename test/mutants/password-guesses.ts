// Mutants of the limit on password guesses that need no hash.

import type { Mutant } from './mutant.js';

export const passwordGuessMutants: readonly Mutant[] = [
  {
    id: 'RA1',
    name: 'a remembered password answers any number of guesses',
    test: { file: 'test/access/password-checks.test.ts', name: 'only a limited number of guesses without a hash' },
    edits: [{ file: 'server/access/password-checks.ts', find: '>= cachedWrongGuessesMax', replace: '>= Infinity' }],
  },
];
