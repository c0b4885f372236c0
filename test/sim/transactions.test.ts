// Tests the transaction checkers on hand-built histories with one error each, and on their valid
// counterparts. Cycles use Adya's names.

import { describe, expect, it } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { checkTransactions, formatHistory, parseHistory } from '../../src/testing/index.js';
import type { HistoryOperation, HistoryStatus, HistoryStep } from '../../src/testing/index.js';

const append = (k: string, v: string): HistoryStep => ({ op: 'append', k, v });
const list = (k: string, ...v: readonly string[]): HistoryStep => ({ op: 'list', k, v });
const add = (k: string, v: string): HistoryStep => ({ op: 'add', k, v });
const set = (k: string, ...v: readonly string[]): HistoryStep => ({ op: 'set', k, v });
const increment: HistoryStep = { op: 'increment', k: 'n' };
const number = (v: number): HistoryStep => ({ op: 'number', k: 'n', v });

/** `name` names both the transaction and its client. `ret` is null if it never returned. */
function txn(
  name: string,
  [call, ret]: readonly [number, number | null],
  steps: readonly HistoryStep[],
  st: HistoryStatus = ret === null ? 'unknown' : 'ok',
): HistoryOperation {
  const keys = [...new Set(steps.map(({ k }) => k))];
  return { c: name, op: 'txn', k: keys.join(','), keys, steps, call, ret, out: { st } };
}

/** All transactions overlap, so real time imposes no order. */
const atOnce = [0, 100] as const;
const found = (...operations: readonly HistoryOperation[]): string[] =>
  checkTransactions(operations).map(({ id }) => id);
const messagesOf = (...operations: readonly HistoryOperation[]): string =>
  checkTransactions(operations)
    .map(({ message }) => message)
    .join('\n');

describe('lists', () => {
  it('G0: two transactions each wrote after the other', () => {
    const both = (x: readonly string[], y: readonly string[]): string =>
      messagesOf(
        txn('a', atOnce, [append('x', '1'), append('y', '1')]),
        txn('b', atOnce, [append('x', '2'), append('y', '2')]),
        txn('r', atOnce, [list('x', ...x)]),
        txn('s', atOnce, [list('y', ...y)]),
      );
    expect(both(['1', '2'], ['2', '1'])).toContain(
      'cycle, G0: T1 appended to "x" before T2, T2 appended to "y" before T1; T2: b',
    );
    expect(both(['1', '2'], ['1', '2'])).toBe('');
  });

  it('G1c: each read what the other wrote', () => {
    const a = txn('a', atOnce, [append('x', '1'), list('y', '2')]);
    expect(messagesOf(a, txn('b', atOnce, [append('y', '2'), list('x', '1')]))).toContain('cycle, G1c');
    expect(found(a, txn('b', atOnce, [append('y', '2'), list('x')]))).toEqual([]);
  });

  it('G-single: one saw half of another, or wrote over what it had not read', () => {
    const a = txn('a', atOnce, [append('x', '1'), append('y', '1')]);
    const description = messagesOf(a, txn('r', atOnce, [list('x', '1'), list('y')]));
    expect(description).toContain('cycle, G-single');
    expect(description).toContain('read "y" without');
    expect(found(a, txn('r', atOnce, [list('x', '1'), list('y', '1')]))).toEqual([]);
    const late = txn('b', atOnce, [list('x'), append('x', '2')]);
    const both = txn('r', atOnce, [list('x', '1', '2')]);
    expect(messagesOf(txn('a', atOnce, [append('x', '1')]), late, both)).toContain('cycle, G-single');
  });

  it('G2: two wrote what the other one had not read', () => {
    const a = txn('a', atOnce, [list('x'), append('y', '1')]);
    const last = txn('r', atOnce, [list('x', '2'), list('y', '1')]);
    expect(messagesOf(a, txn('b', atOnce, [list('y'), append('x', '2')]), last)).toContain('cycle, G2:');
    expect(found(a, txn('b', atOnce, [list('y', '1'), append('x', '2')]), last)).toEqual([]);
  });

  it('a cycle of many, named with all of them and no others', () => {
    const names = ['a', 'b', 'c', 'd', 'e'];
    const circle = names.map((name, i) =>
      txn(name, atOnce, [append(name, '1'), list(names[(i + 1) % names.length] ?? '', '1')]),
    );
    const others = names.map((name) => txn(`${name}2`, atOnce, [list(name, '1')]));
    const [finding] = checkTransactions([...others, ...circle]);
    expect(finding?.operations.map(({ c }) => c).sort()).toEqual(names);
  });

  it('reports an order that only real time contradicts', () => {
    const a = txn('a', [0, 10], [append('x', '1')]);
    const read = (call: number): string =>
      messagesOf(a, txn('r', [call, 30], [list('x')]), txn('s', [40, 50], [list('x', '1')]));
    expect(read(11)).toContain('G-single-realTime');
    expect(read(10)).toBe('');
    // A write with an unknown outcome may have taken effect later.
    const unknown = txn('a', [0, null], [append('x', '1')]);
    expect(found(unknown, txn('r', [20, 30], [list('x')]), txn('s', [40, 50], [list('x', '1')]))).toEqual([]);
    const again = [txn('r', [20, 30], [list('x', '1')]), txn('s', [40, 50], [list('x')])];
    expect(found(unknown, ...again)).toEqual(['strictSerializability']);
  });

  it('reports elements that are lost, duplicated, invented, from a failed write, or in two orders', () => {
    const [a, b] = [txn('a', [0, 10], [append('x', '1')]), txn('b', [0, 10], [append('x', '2')])];
    const read = (...elements: readonly string[]): HistoryOperation => txn('r', [20, 30], [list('x', ...elements)]);
    expect(found(a, b, read('1', '2'))).toEqual([]);
    expect(found(a, b, read('1'))).toEqual(['acknowledgedWriteLost']);
    expect(found(a, b, read('1', '2', '1'))).toEqual(['appliedTwice']);
    expect(found(a, b, read('1', '2', '3'))).toEqual(['readValue']);
    expect(found(a, b, read('1', '2'), read('2', '1'))).toEqual(['strictSerializability']);
    const failed = txn('c', [0, 10], [append('x', '3')], 'fail');
    expect(found(a, b, failed, read('1', '2'))).toEqual([]);
    expect(found(a, b, failed, read('1', '2', '3'))).toEqual(['falseFailure']);
    const unsure = txn('c', [0, null], [append('x', '3')]);
    expect(found(a, b, unsure, read('1', '2', '3'))).toEqual([]);
    expect(found(a, b, unsure, read('1', '2'))).toEqual([]);
    expect(found(txn('a', [0, 10], [append('x', '1'), list('x')]))).toEqual(['readValue']);
  });
});

it('rejects an element with two writers as ambiguous', () => {
  for (const step of [append('x', '1'), add('x', '1')]) {
    const both = ['a', 'b'].map((name) => txn(name, atOnce, [step]));
    expect(() => checkTransactions(both)).toThrow('"1" was written to "x" by "a" at 0 and "b" at 0');
  }
});

describe('sets', () => {
  const one = txn('a', [0, 10], [add('s', '1')]);
  const read = (time: number, ...members: readonly string[]): HistoryOperation =>
    txn(`r${time}`, [time, time + 5], [set('s', ...members)]);

  it('keep what was acknowledged, and have nothing that failed', () => {
    expect(found(one, read(20, '1'))).toEqual([]);
    expect(found(one, read(5))).toEqual([]);
    expect(found(one, read(20))).toEqual(['acknowledgedWriteLost']);
    const failed = txn('b', [0, 10], [add('s', '2')], 'fail');
    expect(found(one, failed, read(20, '1', '2'))).toEqual(['falseFailure']);
    expect(found(one, read(20, '1', '3'))).toEqual(['readValue']);
    expect(found(one, read(20, '1', '1'))).toEqual(['appliedTwice']);
  });

  it('may have what is unknown, but not lose it again', () => {
    const unknown = txn('b', [0, null], [add('s', '2')]);
    expect(found(one, unknown, read(20, '1'), read(30, '1', '2'))).toEqual([]);
    expect(found(one, unknown, read(20, '1', '2'), read(30, '1'))).toEqual(['realTimeOrder']);
  });

  it('grow in one order, and by whole transactions', () => {
    const others = [txn('b', atOnce, [add('s', '2')]), txn('c', atOnce, [add('s', '3')])];
    const reads = [txn('r', atOnce, [set('s', '2')]), txn('q', atOnce, [set('s', '3')])];
    expect(found(...others, ...reads)).toEqual(['strictSerializability']);
    const both = txn('b', atOnce, [add('s', '2'), add('s', '3')]);
    expect(found(both, txn('r', atOnce, [set('s', '2')]), txn('q', atOnce, [set('s', '2', '3')]))).toContain(
      'tornTransaction',
    );
    expect(found(both, txn('r', atOnce, [set('s')]), txn('q', atOnce, [set('s', '2', '3')]))).toEqual([]);
    // The second was there before the first, which had returned.
    const late = txn('b', [20, 30], [add('s', '2')]);
    expect(found(one, late, txn('r', atOnce, [set('s', '2')]), read(200, '1', '2'))).toEqual(['realTimeOrder']);
  });
});

describe('counters', () => {
  const one = txn('a', [0, 10], [increment, number(1)]);

  it('are between what was acknowledged and what may have been', () => {
    const unknown = txn('b', [0, null], [increment]);
    const read = (value: number): string[] => found(one, unknown, txn('r', [20, 30], [number(value)]));
    expect([1, 2].map(read)).toEqual([[], []]);
    expect(read(0)).toContain('acknowledgedWriteLost');
    // One of them counted twice.
    expect(read(3)).toEqual(['appliedTwice']);
    const failed = txn('b', [0, 10], [increment], 'fail');
    expect(found(one, failed, txn('r', [20, 30], [number(2)]))).toEqual(['appliedTwice']);
  });

  it('stay within the max of an increment', () => {
    const second = (max: number) => txn('b', [20, 30], [{ op: 'increment', k: 'n', max }, number(2)]);
    expect(found(one, second(2))).toEqual([]);
    expect(found(one, second(1))).toEqual(['counterBound']);
  });

  it('give each increment a number of its own, in the order of time', () => {
    expect(found(one, txn('b', [0, 10], [increment, number(2)]))).toEqual([]);
    expect(found(one, txn('b', [0, 10], [increment, number(1)]))).toEqual(['acknowledgedWriteLost']);
    expect(found(one, txn('b', [0, 10], [number(1), increment]))).toEqual([]);
    const later = txn('c', [20, 30], [number(2)]);
    const unknown = txn('b', [0, null], [increment]);
    expect(found(one, unknown, later, txn('d', [40, 50], [number(1)]))).toEqual(['realTimeOrder']);
  });
});

describe('histories of a correct store', () => {
  /** Transactions take effect one by one, at a moment between call and return. */
  function honest(random: Prng, count: number): HistoryOperation[] {
    const lists = new Map<string, string[]>();
    return Array.from({ length: count }, (_, i) => {
      const keys = ['x', 'y', 'z'].filter(() => random.chance(0.6));
      const isKnown = random.chance(0.9);
      const takesEffect = isKnown || random.chance(0.5);
      const steps = keys.flatMap((key): HistoryStep[] => {
        const elements = lists.get(key) ?? [];
        if (random.chance(0.5)) return [isKnown ? list(key, ...elements) : { op: 'list', k: key }];
        if (takesEffect) lists.set(key, [...elements, `${i}`]);
        return [append(key, `${i}`)];
      });
      const times = [
        10 * i - random.integer(0, 100) + 100,
        isKnown ? 10 * i + random.integer(0, 100) + 100 : null,
      ] as const;
      return txn(`c${i}`, times, steps);
    }).filter(({ steps = [] }) => steps.length > 0);
  }

  it('pass, and fail once a read is made stale', () => {
    let stale = 0;
    for (let seed = 1; seed <= 200; seed++) {
      const random = new Prng(seed);
      const history = honest(random, 60);
      expect([seed, found(...history)]).toEqual([seed, []]);
      const damaged = history.findLastIndex(({ steps = [] }) =>
        steps.some((step) => step.op === 'list' && (step.v?.length ?? 0) > 15),
      );
      const { steps = [], ...rest } = history[damaged] ?? txn('none', atOnce, []);
      const older = steps.map((step) => (step.op === 'list' ? { ...step, v: step.v?.slice(0, 2) ?? [] } : step));
      if (damaged >= 0 && found(...history.with(damaged, { ...rest, steps: older })).length > 0) stale++;
    }
    expect(stale).toBeGreaterThan(150);
  });

  it('can be written and read', () => {
    const history = [
      ...honest(new Prng(1), 50),
      txn('s', atOnce, [add('s', '1'), set('s', '1')]),
      txn('n', atOnce, [increment, number(1)]),
    ];
    expect(parseHistory(formatHistory(history))).toEqual(history);
  });
});
