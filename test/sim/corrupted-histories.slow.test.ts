// Tests the history file checkers on correct histories, on every kind of injected error, and against a
// brute-force model.

import { describe, expect, it } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { checkExactlyOnce } from '../../src/sim/checkers/clients/exactly-once.js';
import { checkLinearizability } from '../../src/sim/checkers/clients/linearizability.js';
import { checkByRevisions } from '../../src/sim/checkers/clients/revisions.js';
import { describeHistoryOperation, type HistoryOperation, type HistoryOutcome } from '../../src/sim/history/file.js';
import { corruptedHistory, type CorruptionName, corruptions } from './corruptions.js';
import { type ClientOptions, drawIntents, serve, Store } from './faulty-store.js';
import { isPossible } from './revision-model.js';

function drawOptions(prng: Prng, operationsMax: number): ClientOptions {
  return {
    operations: prng.integer(2, operationsMax),
    keys: prng.integer(1, operationsMax < 10 ? 2 : 4),
    clients: prng.integer(1, 8),
    unknown: prng.pick([0, 0.05, 0.3, 0.7]),
    isTerse: prng.chance(0.4),
  };
}

function honestHistory(prng: Prng, options: ClientOptions): HistoryOperation[] {
  return serve(drawIntents(prng, options), new Store(), options.isTerse);
}

/** The checkers' findings; empty if the history passes. */
function problems(operations: readonly HistoryOperation[]): string[] {
  const found = checkLinearizability(operations);
  const box = found.result === 'violation' ? [`linearizability: ${found.explanation}`] : [];
  const findings = [...checkByRevisions(operations), ...checkExactlyOnce(operations)];
  return [...box, ...findings.map(({ id, message }) => `${id}: ${message}`)];
}

describe('correct histories', () => {
  it.each([1, 2, 3])('600 with every kind of operation pass, seed %i', (seed) => {
    const prng = new Prng(seed);
    const seen = { unknown: 0, again: 0, refused: 0, sweeps: 0 };
    for (let i = 0; i < 600; i++) {
      const operations = honestHistory(prng, drawOptions(prng, 160));
      expect([i, problems(operations)]).toEqual([i, []]);
      const values = operations.flatMap(({ v }) => v ?? []);
      seen.again += values.length - new Set(values).size;
      seen.unknown += operations.filter(({ out }) => out.st === 'unknown').length;
      seen.refused += operations.filter(({ out }) => out.st === 'fail').length;
      seen.sweeps += operations.filter(({ keys }) => keys !== undefined).length;
    }
    expect(Math.min(...Object.values(seen))).toBeGreaterThan(500);
  });
});

describe('one error in a correct history', () => {
  const names = Object.keys(corruptions) as CorruptionName[];

  it.each(names)('%s: found 20 times of 20', (name) => {
    const prng = new Prng(names.indexOf(name));
    for (let i = 0; i < 20; i++) {
      const options = { operations: 80, keys: 3, clients: 5, unknown: 0.06, isTerse: i % 2 === 0 };
      const operations = corruptedHistory(name, prng, options);
      const lines = operations.map(describeHistoryOperation);
      expect([lines, problems(operations).length > 0]).toEqual([lines, true]);
    }
  });
});

/** Replaces one response with another operation's, or slightly changes one of its numbers or values. */
function withOtherResponse(operations: readonly HistoryOperation[], prng: Prng): HistoryOperation[] {
  const reported = operations.filter(({ out }) => Object.keys(out).length > 1);
  if (reported.length === 0) return [...operations];
  const changed = prng.pick(reported);
  const { op, keys = [''], out } = changed;
  const others = reported.filter((one) => one.op === op && one.out.st === out.st);
  const field = prng.pick((['v', 'rev', 'mod', 'ver', 'n'] as const).filter((name) => name in out));
  const values = [null, ...operations.flatMap(({ v }) => v ?? [])];
  const number = Math.max(0, Number(field === 'v' ? 0 : out[field]) + prng.pick([-1, 1]));
  const other: HistoryOutcome = prng.chance(0.25)
    ? prng.pick(others).out
    : {
        ...out,
        [field]: field === 'v' ? prng.pick(values) : field === 'n' ? Math.min(number, keys.length) : number,
      };
  return operations.map((one) => (one === changed ? { ...one, out: other } : one));
}

describe('compared with a model that tries every order and revision', () => {
  it.each([1, 2])('small histories with one altered response, seed %i', (seed) => {
    const prng = new Prng(seed);
    const verdicts = { possible: 0, found: 0, missed: 0 };
    for (let i = 0; i < 2_500; i++) {
      const honest = honestHistory(prng, drawOptions(prng, 7));
      expect([i, isPossible(honest)]).toEqual([i, true]);
      const operations = withOtherResponse(honest, prng);
      const found = problems(operations);
      if (isPossible(operations)) {
        expect([i, operations, found]).toEqual([i, operations, []]);
        verdicts.possible++;
      } else verdicts[found.length > 0 ? 'found' : 'missed']++;
    }
    expect(verdicts.possible).toBeGreaterThan(500);
    expect(verdicts.found).toBeGreaterThan(500);
    // Missed cases are excused by unknown writes that cannot actually explain them.
    expect(verdicts.missed).toBeLessThan(verdicts.found / 100);
  });
});
