// Tests the search's memoization: it never skips an unvisited configuration, and stays within its memory
// budget.

import { describe, expect, it } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { SearchBudget } from '../../src/sim/checkers/search/search-budget.js';
import { VisitedConfigurations } from '../../src/sim/checkers/search/visited-configurations.js';

describe('visited configurations', () => {
  const start = (budget = new SearchBudget()): ((...used: number[]) => boolean) => {
    const visited = new VisitedConfigurations(budget, false);
    return (...used) => visited.add(1, 5, [2, 3], used);
  };

  it('count as new when fewer optional operations were used', () => {
    const add = start();
    expect([add(2, 0), add(0, 2), add(2, 0)]).toEqual([true, true, false]);
    expect([add(1, 1), add(2, 1), add(1, 2), add(3, 0)]).toEqual([true, false, false, false]);
    // This vector dominates all earlier ones.
    expect([add(1, 0), add(0, 0), add(0, 1), add(9, 9)]).toEqual([true, true, false, false]);
  });

  it('match a model that keeps every visit', () => {
    const prng = new Prng(1);
    for (let round = 0; round < 200; round++) {
      const add = start();
      const all: number[][] = [];
      for (let i = 0; i < 60; i++) {
        const used = Array.from({ length: 3 }, () => prng.integer(0, 6));
        const isKnown = all.some((other) => other.every((count, place) => count <= (used[place] ?? 0)));
        expect([all, used, add(...used)]).toEqual([all, used, !isKnown]);
        all.push(used);
      }
    }
  });

  it('are compared with a bounded number of others, and charged for it', () => {
    const budget = new SearchBudget({ stepsMax: 6_000_000 });
    const add = start(budget);
    const count = 5_000;
    for (let i = 0; i < count; i++) expect(add(i, count - i)).toBe(true);
    expect(budget.exhaustionReason).toBeUndefined();
    // Only the first thousand are remembered.
    expect([add(0, count), add(999, count), add(count - 1, 1)]).toEqual([false, false, true]);
    const little = new SearchBudget({ stepsMax: 1_000_000 });
    const addMore = start(little);
    for (let i = 0; i < count; i++) addMore(i, count - i);
    expect(little.exhaustionReason).toBe('gave up after 1000000 steps');
  });

  it('are forgotten when they are superseded', () => {
    const budget = new SearchBudget({ configurationsMax: 10 });
    const add = start(budget);
    for (let i = 1_000; i > 0; i--) expect(add(i, i)).toBe(true);
    expect(budget.exhaustionReason).toBeUndefined();
    for (let i = 0; i < 20; i++) add(100 + i, -i);
    expect(budget.exhaustionReason).toBe('gave up after 10 configurations');
  });

  it('count as several when they are large', () => {
    const budget = new SearchBudget({ configurationsMax: 100 });
    const visited = new VisitedConfigurations(budget, true);
    const pending = Array.from({ length: 1_000 }, (_, i) => i);
    for (let i = 0; i < 3; i++) visited.add(i, 1_001, pending, []);
    expect(budget.exhaustionReason).toBe('gave up after 100 configurations');
  });
});
