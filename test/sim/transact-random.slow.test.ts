// Runs the real client's `transact` and `txn` on lists while nodes fail and are partitioned. The results must
// be strictly serializable.

import { describe, expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { type KvorumClient, KvorumError } from '../../src/client/index.js';
import {
  checkTransactions,
  type HistoryOperation,
  type HistoryStatus,
  type HistoryStep,
  testCluster,
  type TestCluster,
} from '../../src/testing/index.js';
import { injectFaults } from './random-faults.js';

const keys = ['list/a', 'list/b', 'list/c'];

const listOf = (k: string, text = ''): HistoryStep => ({ op: 'list', k, v: text.split(',').slice(0, -1) });

interface Wanted {
  readonly element: string;
  readonly read: readonly string[];
  readonly written: readonly string[];
}

/** `steps` records the steps so far, even if the transaction fails. */
async function byFunction(kv: KvorumClient, wanted: Wanted, isRange: boolean, steps: HistoryStep[]): Promise<void> {
  const { element, read, written } = wanted;
  await kv.transact(async (scope) => {
    steps.length = 0;
    const texts = new Map<string, string>();
    if (isRange) for (const entry of await scope.range({ prefix: 'list/' })) texts.set(entry.keyText, entry.text());
    else for (const key of [...read, ...written]) texts.set(key, (await scope.get(key))?.text() ?? '');
    for (const key of isRange ? keys : texts.keys()) steps.push(listOf(key, texts.get(key)));
    for (const key of written) {
      scope.put(key, `${texts.get(key) ?? ''}${element},`);
      steps.push({ op: 'append', k: key, v: element });
    }
  });
}

async function bySteps(kv: KvorumClient, { element, read, written }: Wanted, steps: HistoryStep[]): Promise<void> {
  for (const k of written) steps.push({ op: 'append', k, v: element });
  const appends = written.map((key) => ({ append: key, value: `${element},` }));
  const { results } = await kv.txn({ success: [...appends, ...read.map((key) => ({ get: key }))] });
  for (const [i, k] of [...written, ...read].entries()) steps.push(listOf(k, results[i]?.entry?.text()));
}

async function work(c: TestCluster, random: Prng, name: string, untilMs: number): Promise<HistoryOperation[]> {
  const kv = c.client({ timeoutMs: random.pick([100, 1_000, 5_000]) });
  const history: HistoryOperation[] = [];
  while (c.now < untilMs) {
    const element = `${name}-${history.length}`;
    const written = keys.filter(() => random.chance(0.4));
    const read = keys.filter((key) => !written.includes(key) && random.chance(0.6));
    const call = c.now;
    const steps: HistoryStep[] = [];
    let st: HistoryStatus = 'ok';
    try {
      if (random.chance(0.3)) await bySteps(kv, { element, read, written }, steps);
      else await byFunction(kv, { element, read, written }, random.chance(0.3), steps);
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      st = error.outcome === 'none' ? 'fail' : 'unknown';
    }
    history.push({ c: name, op: 'txn', k: keys.join(','), keys, steps, call, ret: c.now, out: { st } });
    await c.advance(random.integer(1, 40));
  }
  return history;
}

describe('transactions while nodes fail', () => {
  const appended: number[] = [];

  test.each([1, 2, 3])('have one order, which respects real time: seed %i', async (seed) => {
    const random = new Prng(seed);
    await using c = await testCluster({ nodes: 3, seed });
    const untilMs = c.now + 10_000;
    const working = Promise.all(['a', 'b', 'c', 'd'].map((name, i) => work(c, new Prng(10 * seed + i), name, untilMs)));
    await injectFaults(c, random, untilMs);
    const history = (await working).flat();
    await c.waitFor(() => c.isReady);
    const last = await work(c, random, 'last', c.now + 100);
    expect(checkTransactions([...history, ...last]).map(({ message }) => message)).toEqual([]);
    appended.push(
      history.filter(({ out, steps = [] }) => out.st === 'ok' && steps.some(({ op }) => op === 'append')).length,
    );
  });

  test('complete in large numbers', () => {
    expect(appended).toHaveLength(3);
    expect(Math.min(...appended)).toBeGreaterThan(50);
  });
});
