// Tests that the black-box checker requires multi-key deletes to be atomic, and compares it with a
// brute-force model.

import { describe, expect, it } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { isMultiKeyDelete } from '../../src/sim/checkers/clients/multi-key-deletes.js';
import { checkLinearizability } from '../../src/sim/checkers/clients/linearizability.js';
import type { HistoryOperation } from '../../src/sim/history/file.js';
import { isPossible } from './revision-model.js';

const valueOf = { x: 'a', y: 'b' } as const;
type Key = keyof typeof valueOf;

const put = (k: Key, call: number): HistoryOperation => ({
  c: `put ${k} ${call}`,
  op: 'put',
  k,
  v: valueOf[k],
  call,
  ret: call,
  out: { st: 'ok' },
});
const get = (k: Key, call: number, isThere: boolean): HistoryOperation => ({
  c: `get ${k} ${call}`,
  op: 'get',
  k,
  call,
  ret: call + 1,
  out: { st: 'ok', v: isThere ? valueOf[k] : null },
});
const deleteBoth = (call: number, ret: number | null): HistoryOperation => ({
  c: `delete ${call}`,
  op: 'delete',
  k: 'x,y',
  keys: ['x', 'y'],
  call,
  ret,
  out: { st: ret === null ? 'unknown' : 'ok' },
});

describe('a delete of two keys', () => {
  const both = [put('x', 0), put('y', 0)];

  it('removes both atomically', () => {
    const seen = [get('x', 12, true), get('y', 14, false), get('x', 16, false)];
    expect(checkLinearizability([...both, deleteBoth(10, 20), ...seen])).toEqual({ result: 'linearizable' });
    const half = [get('x', 12, false), get('y', 14, true)];
    const noise = [put('x', 30), get('x', 40, true), get('y', 40, false)];
    const found = checkLinearizability([...both, deleteBoth(10, 20), ...half, ...noise]);
    // The delete overwrites the earlier value of y at any candidate instant.
    const smallest = [put('x', 0), deleteBoth(10, 20), ...half];
    expect(found).toMatchObject({ result: 'violation', key: 'x,y', smallest });
  });

  it('with an unknown outcome removes both or neither', () => {
    const open = deleteBoth(10, null);
    expect(checkLinearizability([...both, open, get('x', 50, true), get('y', 52, true)]).result).toBe('linearizable');
    expect(checkLinearizability([...both, open, get('x', 50, false), get('y', 52, false)]).result).toBe('linearizable');
    expect(checkLinearizability([...both, open, get('x', 50, false), get('y', 52, true)]).result).toBe('violation');
  });

  it('that found nothing is a read of both', () => {
    const nothing: HistoryOperation = { ...deleteBoth(10, 20), out: { st: 'ok', n: 0 } };
    expect(checkLinearizability([nothing]).result).toBe('linearizable');
    expect(checkLinearizability([put('y', 0), nothing])).toMatchObject({ result: 'violation', key: 'y' });
  });

  it('is subject to the search limits', () => {
    const many = Array.from({ length: 200 }, (_, i) => deleteBoth(10 * i, 10 * i + 100));
    const found = checkLinearizability([...both, ...many], { stepsMax: 5_000 });
    expect(found).toMatchObject({ result: 'undecided', reason: 'gave up after 5000 steps' });
    expect(checkLinearizability([...both, ...many]).result).toBe('linearizable');
  });
});

function drawOperation(prng: Prng, i: number): HistoryOperation {
  const k = prng.pick(['x', 'y'] as const);
  const call = prng.integer(1, 16);
  const times = { c: `c${i}`, call, ret: call + prng.integer(0, 8) };
  const kind = prng.integer(0, 9);
  if (kind < 5) return { ...get(k, call, prng.chance(0.5)), ...times };
  const open = prng.chance(0.15) ? ({ ret: null, out: { st: 'unknown' } } as const) : {};
  if (kind < 7) return { ...put(k, call), ...times, ...open };
  return { ...deleteBoth(call, 0), ...times, ret: call + 12, ...open };
}

it('matches a brute-force model on 3,000 small histories', () => {
  const prng = new Prng(5);
  const verdicts = { linearizable: 0, violation: 0, undecided: 0, ofBoth: 0, missed: 0 };
  for (let i = 0; i < 3_000; i++) {
    const drawn = Array.from({ length: prng.integer(3, 6) }, (_, place) => drawOperation(prng, place));
    const operations = [put('x', 0), put('y', 0), ...drawn];
    const found = checkLinearizability(operations);
    const truth = isPossible(operations) ? 'linearizable' : 'violation';
    // Deletes are checked separately, so their instants may be incompatible.
    const isMissed = found.result === 'linearizable' && operations.filter(isMultiKeyDelete).length > 1;
    if (isMissed && truth === 'violation') verdicts.missed++;
    else expect([operations, found.result]).toEqual([operations, truth]);
    verdicts[found.result]++;
    if (found.result !== 'violation') continue;
    expect([operations, isPossible(found.smallest)]).toEqual([operations, false]);
    if (found.key === 'x,y') verdicts.ofBoth++;
  }
  expect(Math.min(verdicts.linearizable, verdicts.violation)).toBeGreaterThan(500);
  expect(verdicts.ofBoth).toBeGreaterThan(20);
  expect(verdicts.missed).toBeLessThan(verdicts.ofBoth);
});
