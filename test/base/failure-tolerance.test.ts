// The failures that a cluster tolerates when links are missing. Each letter is a voter.

import { expect, test } from 'vitest';
import { countToleratedFailures, findMissingLinks } from '../../src/base/failure-tolerance.js';

test.for([
  [3, 'abc', '', 1],
  [3, 'abc', 'cb', 0],
  [3, 'ab', 'ab', -1],
  [4, 'abcd', 'bc', 0],
  [5, 'abcde', '', 2],
  // Without a and d, only e reaches a majority, and its log may be the oldest.
  [5, 'abcde', 'bc', 1],
  [5, 'abcde', 'bc de', 1],
  [5, 'abcde', 'bd be cd ce', 0],
  [5, 'abcd', 'be', 1],
  [7, 'abcdefg', 'fg', 2],
] as const)('%i voters, of which %s work, without the links "%s" tolerate %i', ([count, working, cuts, expected]) => {
  const links = findMissingLinks([...'abcdefg'], (from, to) => cuts.includes(from + to));
  expect(countToleratedFailures(count, [...working], links)).toBe(expected);
});
