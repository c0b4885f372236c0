// A cluster that lost everything in the middle of a run: what its backup held must be there once, what came
// later must be gone, and clients go on with one history of the two.

import { describe, expect, test } from 'vitest';
import { ordersAfter } from '../../src/chaos/lives.js';
import { finalClient } from '../../src/chaos/run.js';
import { judge } from '../../src/chaos/verdict.js';
import type { HistoryOperation } from '../../src/sim/history/file.js';
import { evidence, key, loadFromNs, operation } from './evidence.js';

const raised = 2 ** 32 + 1_900_000_000 * 2 ** 20;
const loss = { revision: 2, lostNs: loadFromNs + 4_000 * 1e6 };

/** Revision 2 was the last one in the backup; all was lost at 4,000 ms. */
const firstLife: readonly HistoryOperation[] = [
  operation('a', { op: 'put', k: key, v: '1' }, 100, 20, { st: 'ok', rev: 1 }),
  operation('a', { op: 'get', k: key }, 200, 10, { st: 'ok', v: '1', mod: 1, ver: 1 }),
  operation('a', { op: 'cas', k: key, v: '2', exp: '1' }, 300, 20, { st: 'ok', rev: 2, ver: 2 }),
  operation('a', { op: 'put', k: key, v: '3' }, 400, 20, { st: 'ok', rev: 3 }),
  operation('b', { op: 'get', k: key }, 500, 10, { st: 'ok', v: '3', mod: 3, ver: 3 }),
  operation('a', { op: 'delete', k: key }, 600, 20, { st: 'ok', rev: 4, n: 1 }),
  operation('b', { op: 'get', k: key }, 700, 10, { st: 'ok', v: null, ver: 0 }),
  operation('b', { op: 'put', k: key, v: '4' }, 3_900, 900, { st: 'unknown' }),
];
const secondLife: readonly HistoryOperation[] = [
  operation('b', { op: 'get', k: key }, 5_000, 10, { st: 'ok', v: '2', mod: raised + 2, ver: 2 }),
  // What he had seen was of the lost cluster: the value is the same, the revision is not.
  operation('a', { op: 'cas', k: key, v: '5', exp: '2' }, 5_100, 10, {
    ...{ st: 'fail', v: '2', ver: 2 },
    ...{ rev: raised + 2, mod: raised + 2 },
  }),
  operation('a', { op: 'put', k: key, v: '6' }, 5_200, 10, { st: 'ok', rev: raised + 3 }),
  operation(finalClient, { op: 'get', k: key }, 9_000, 5, { st: 'ok', v: '6', mod: raised + 3, ver: 3 }),
];

/** What the check of the second life says of these operations in it. */
function restored(second: readonly HistoryOperation[], part: object = {}): readonly [string, string] {
  const operations = [...firstLife, ...second];
  const given = { operations, loss, finalRevision: undefined, watched: [], ...part };
  const { checks } = judge(evidence(given));
  const found = checks.find(({ name }) => name === 'restored');
  const others = checks.filter(({ name, result }) => name !== 'restored' && result === 'violated');
  expect(others).toEqual([]);
  return [found?.result ?? 'missing', found?.words ?? ''];
}

describe('after the loss of everything', () => {
  test('what the backup held is there, and clients go on from it', () => {
    const [result, words] = restored(secondLife);
    expect(result, words).toBe('holds');
    expect(words).toMatch(/each of 2 acknowledged writes up to its revision exists once, 2 later ones/);
  });

  test('a write of the backup that is missing is found', () => {
    const old = operation('b', { op: 'get', k: key }, 5_000, 10, {
      ...{ st: 'ok', v: '1', ver: 1 },
      mod: raised + 1,
    });
    expect(restored([old, ...secondLife.slice(2)])[0]).toBe('violated');
  });

  test('a write that came after the backup and is there all the same is found', () => {
    const late = operation('b', { op: 'get', k: key }, 5_000, 10, {
      ...{ st: 'ok', v: '3', ver: 3 },
      mod: raised + 3,
    });
    const next = operation('a', { op: 'put', k: key, v: '6' }, 5_200, 10, { st: 'ok', rev: raised + 4 });
    const last = operation(finalClient, { op: 'get', k: key }, 9_000, 5, {
      ...{ st: 'ok', v: '6', ver: 4 },
      mod: raised + 4,
    });
    expect(restored([late, next, last])[0]).toBe('violated');
  });

  test('a write whose outcome nobody knows may be there or not', () => {
    const there = operation('b', { op: 'get', k: key }, 5_000, 10, {
      ...{ st: 'ok', v: '4', ver: 3 },
      mod: raised + 3,
    });
    const last = { ...there, c: finalClient, call: there.call + 4e9, ret: (there.ret ?? 0) + 4e9 };
    expect(restored([there, last])[0]).toBe('holds');
  });

  test('what was promised before is judged as ever', () => {
    const stale = operation('b', { op: 'get', k: key }, 650, 10, { st: 'ok', v: '1', mod: 1, ver: 1 });
    const operations = [...firstLife, stale, ...secondLife];
    const { checks } = judge(evidence({ operations, loss, watched: [] }));
    const broken = checks.filter(({ result }) => result === 'violated').map(({ name }) => name);
    expect(broken).toContain('linearizable');
  });

  test('orders of the last moments may be there or not, earlier ones must be', () => {
    const order = { c: 's', op: 'order', out: 'done', ret: 0 } as const;
    const orders = [
      { ...order, id: 'early', call: 100, ret: 200 },
      { ...order, id: 'late', call: 300, ret: 500 },
      { ...order, id: 'later', call: loss.lostNs + 1, ret: loss.lostNs + 2 },
    ];
    expect(ordersAfter(orders, loss, 400).map(({ out }) => out)).toEqual(['done', 'unknown', 'done']);
  });
});
