// Tests the format level checker with mixed-version clusters that each have one error.

import { describe, expect, it } from 'vitest';
import { CheckerFixture, type Fake } from './checkers-fixture.js';

/** A log whose entries are of these levels, all applied. */
function log(levels: readonly number[], formatLevel: number): Fake {
  const terms = levels.map(() => 1);
  const payloads = Object.fromEntries(levels.map((level, i) => [i + 1, level]));
  const all = levels.length;
  return { term: 1, terms, payloads, committed: all, applied: all, durablyApplied: all, formatLevel };
}

const bothNew = (): CheckerFixture => new CheckerFixture().runs('a', 2).runs('b', 2);

describe('a mixed-version cluster', () => {
  it('may stay at the old level, or upgrade once all members support the new one', () => {
    const older = new CheckerFixture()
      .runs('a', 1)
      .runs('b', 2)
      .see('a', log([1], 1))
      .see('b', log([1], 1));
    expect(older.ids).toEqual([]);
    expect(
      bothNew()
        .see('a', log([1], 1))
        .see('a', log([1, 2], 2))
        .see('b', log([1, 2], 2)).ids,
    ).toEqual([]);
  });

  it('must not upgrade while a member has never run software that supports the level', () => {
    expect(
      new CheckerFixture()
        .runs('a', 2)
        .runs('b', 1)
        .see('a', log([2], 1)).ids,
    ).toEqual(['formatLevel']);
    // The level comes from the state without an entry, as after a bootstrap or snapshot.
    expect(new CheckerFixture().runs('a', 2).runs('b', 1).see('a', log([], 2)).ids).toEqual(['formatLevel']);
    // Having run it once is enough: a downgraded member has to be upgraded again.
    expect(
      bothNew()
        .runs('b', 1)
        .see('a', log([2], 2)).ids,
    ).toEqual([]);
  });

  it('never holds an entry or state that the running software does not support', () => {
    const setBack = (): CheckerFixture =>
      bothNew()
        .see('a', log([1, 2], 2))
        .runs('b', 1);
    expect(setBack().see('b', log([1], 1)).ids).toEqual([]);
    expect(setBack().see('b', log([1, 2], 1)).ids).toEqual(['formatLevel']);
    expect(setBack().see('b', log([1], 2)).ids).toEqual(['formatLevel']);
  });

  it('never lowers its level', () => {
    const raised = (): CheckerFixture => bothNew().see('a', log([1, 2], 2));
    expect(raised().see('a', log([1, 2, 1], 2)).ids).toEqual([]);
    expect(raised().see('a', log([1, 2, 1], 1)).ids).toEqual(['formatLevel']);
    expect(raised().see('a', log([1, 2], 1), 2).ids).toEqual(['formatLevel']);
  });
});
