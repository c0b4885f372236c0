// The warning of a thorough run about the kinds of write that got no kill.

import { expect, test } from 'vitest';
import { describeUnkilledWrites } from '../../src/chaos/unkilled-writes.js';
import { evaluateRun } from '../../src/chaos/verdict.js';
import { WriteKinds } from '../../src/chaos/write-kinds.js';
import { evidence } from './evidence.js';

/** Four kinds of write, of which the first `killCount` have had a kill, and one that was written only during the setup. */
function coverageAfter(killCount: number, missCount = 0) {
  const kinds = new WriteKinds();
  kinds.onWrite([{ key: 'setup', action: 'create' }], 0);
  for (const key of ['orders/7', 'stock/7', 'mails/7', 'users/7']) kinds.onWrite([{ key, action: 'create' }], 5);
  for (const kind of kinds.seenSince(1).slice(0, killCount)) kinds.onKill(kind);
  for (let count = 0; count < missCount; count++) kinds.onMiss(Infinity);
  return kinds.measureCoverage(1);
}

const warningOf = (afterWrite = coverageAfter(4), beforeWrite = coverageAfter(4), seconds = 180) =>
  describeUnkilledWrites({ afterWrite, beforeWrite }, seconds * 1_000);

test('the warning counts the kinds without a kill, and scales the length by the slower moment', () => {
  expect(warningOf()).toBeUndefined();
  expect(warningOf(coverageAfter(3), coverageAfter(2))).toBe(
    'Of 4 kinds of write, 1 got no kill after the write, and 2 none before the next one, such as users/7, mails/7. ' +
      "At this run's pace, --seconds 360 would cover them.",
  );
});

test('it suggests no length that would not help, or that the command rejects', () => {
  expect(warningOf(coverageAfter(3, 3))).toMatch(/1 got no kill.*No service made these writes while a kill waited/);
  expect(warningOf(coverageAfter(1), coverageAfter(1), 6_000)).toMatch(/the longest run would not cover them/);
});

test('only a passing verdict has it', () => {
  const killCoverage = { afterWrite: coverageAfter(2), beforeWrite: coverageAfter(2) };
  expect(evaluateRun(evidence({ killCoverage })).warnings.join()).toContain('2 got no kill');
  expect(evaluateRun(evidence({ killCoverage, observerProblems: ['two leaders'] })).warnings).toEqual([]);
});
