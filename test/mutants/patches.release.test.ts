// Type-checks every mutant's patch, which takes minutes instead of the hour that running the mutants takes.

import { expect, test } from 'vitest';
import { mutants } from './list.js';
import { findPatchErrors } from './patch-errors.js';

test.each(mutants)('the patch of $id uses only names that exist', (mutant) => {
  expect(findPatchErrors(mutant)).toEqual([]);
});
