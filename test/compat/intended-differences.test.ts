// A difference from the previous release passes only if it is listed below an upgrade step.

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { findSurprises, parseIntended } from './intended-differences.js';

const intended = parseIntended('# A comment\n\nWrite b.\n  types: a.x*\n  comparison slow link: put: 1 → 2\n');

test('a listed difference passes only in its own check, and with exactly its values', () => {
  expect(findSurprises('comparison slow link', ['put: 1 → 2'], intended)).toEqual([]);
  expect(findSurprises('runtime', ['a.x'], intended)).toEqual(['runtime: a.x']);
  expect(findSurprises('comparison slow link', ['put: 1 → 20'], intended)).toEqual([
    'comparison slow link: put: 1 → 20',
    'comparison slow link: put: 1 → 2 is listed, but did not occur',
  ]);
});

test('only a star matches other text', () => {
  expect(findSurprises('types', ['a.x', 'a.x parameter 1', 'aax'], intended)).toEqual(['types: aax']);
});

test.each([
  ['  types: a', 'an upgrade step must precede "types: a"'],
  ['Write b.\n  types: a\n  typse: c', '"typse: c" is neither'],
  ['Write b.\ntypes: a', '"Write b." is neither'],
])('the list %j is refused', (text, message) => {
  expect(() => parseIntended(text)).toThrow(message);
});

test('every listed upgrade step is a row of the changelog', () => {
  const read = (path: string): string => readFileSync(new URL(path, import.meta.url), 'utf8');
  const changelog = read('../../CHANGELOG.md');
  const steps = read('intended-differences.txt').match(/^(?!None:)[^#\s].*/gm) ?? [];
  expect(steps.filter((step) => !changelog.includes(`| ${step} |`))).toEqual([]);
});
