// The check of a cluster that is lost and restored during a run: writes in the backup exist once, later
// writes are gone, and clients continue from that state.

import { describe, expect, test } from 'vitest';
import { markUncertainOrders } from '../../src/chaos/restore-check.js';
import { finalReadClientId } from '../../src/chaos/run.js';
import { evaluateRun } from '../../src/chaos/verdict.js';
import type { HistoryOperation } from '../../src/sim/history/file.js';
import { evidence, key, loadFromNs, operation } from './evidence.js';

const raised = 2 ** 32 + 1_900_000_000 * 2 ** 20;
const loss = { backupRevision: 2, lostAtNs: loadFromNs + 4_000 * 1e6 };

/** The backup ends at revision 2, and the cluster is lost at 4,000 ms. */
const beforeLoss: readonly HistoryOperation[] = [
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
  // The client's revision comes from the lost cluster, so the condition fails although the value matches.
  operation('a', { op: 'cas', k: key, v: '5', exp: '2' }, 5_100, 10, {
    st: 'fail',
    v: '2',
    ver: 2,
    rev: raised + 2,
    mod: raised + 2,
  }),
  operation('a', { op: 'put', k: key, v: '6' }, 5_200, 10, { st: 'ok', rev: raised + 3 }),
  operation(finalReadClientId, { op: 'get', k: key }, 9_000, 5, { st: 'ok', v: '6', mod: raised + 3, ver: 3 }),
];

/** The result of the `restored` check for these operations after the restore. */
function restored(second: readonly HistoryOperation[], part: object = {}): readonly [string, string] {
  const operations = [...beforeLoss, ...second];
  const given = { operations, clusterLoss: loss, finalRevision: undefined, watcherRecords: [], ...part };
  const { checks } = evaluateRun(evidence(given));
  const found = checks.find(({ name }) => name === 'restored');
  const others = checks.filter(({ name, result }) => name !== 'restored' && result === 'violated');
  expect(others).toEqual([]);
  return [found?.result ?? 'missing', found?.words ?? ''];
}

describe('the restore check', () => {
  test('accepts a cluster that continues from the backup', () => {
    const [result, message] = restored(secondLife);
    expect(result, message).toBe('holds');
    expect(message).toMatch(/each of 2 acknowledged writes up to its revision exists once, 2 later ones/);
  });

  test('reports a missing write that was in the backup', () => {
    const old = operation('b', { op: 'get', k: key }, 5_000, 10, {
      st: 'ok',
      v: '1',
      ver: 1,
      mod: raised + 1,
    });
    expect(restored([old, ...secondLife.slice(2)])[0]).toBe('violated');
  });

  test('reports a surviving write that came after the backup', () => {
    const late = operation('b', { op: 'get', k: key }, 5_000, 10, {
      st: 'ok',
      v: '3',
      ver: 3,
      mod: raised + 3,
    });
    const next = operation('a', { op: 'put', k: key, v: '6' }, 5_200, 10, { st: 'ok', rev: raised + 4 });
    const last = operation(finalReadClientId, { op: 'get', k: key }, 9_000, 5, {
      st: 'ok',
      v: '6',
      ver: 4,
      mod: raised + 4,
    });
    expect(restored([late, next, last])[0]).toBe('violated');
  });

  test('accepts a write with an unknown outcome whether or not it survives', () => {
    const there = operation('b', { op: 'get', k: key }, 5_000, 10, {
      st: 'ok',
      v: '4',
      ver: 3,
      mod: raised + 3,
    });
    const last = { ...there, c: finalReadClientId, call: there.call + 4e9, ret: (there.ret ?? 0) + 4e9 };
    expect(restored([there, last])[0]).toBe('holds');
  });

  test('still checks the history before the loss', () => {
    const stale = operation('b', { op: 'get', k: key }, 650, 10, { st: 'ok', v: '1', mod: 1, ver: 1 });
    const operations = [...beforeLoss, stale, ...secondLife];
    const { checks } = evaluateRun(evidence({ operations, clusterLoss: loss, watcherRecords: [] }));
    const broken = checks.filter(({ result }) => result === 'violated').map(({ name }) => name);
    expect(broken).toContain('linearizable');
  });

  test('requires earlier orders to survive, but not those just before the loss', () => {
    const order = { c: 's', op: 'order', out: 'done', ret: 0 } as const;
    const orders = [
      { ...order, id: 'early', call: 100, ret: 200 },
      { ...order, id: 'late', call: 300, ret: 500 },
      { ...order, id: 'later', call: loss.lostAtNs + 1, ret: loss.lostAtNs + 2 },
    ];
    expect(markUncertainOrders(orders, loss, 400).map(({ out }) => out)).toEqual(['done', 'unknown', 'done']);
  });
});
