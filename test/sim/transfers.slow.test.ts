// Transfers money between accounts while nodes fail and are partitioned. Every audit must find the same
// total, no account may be overdrawn, and balances must match the receipts. `KVORUM_SEEDS` sets the number of
// seeds, and `KVORUM_SEED` runs one.

import { expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { KvorumError, type Kvorum } from '../../src/client/index.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { injectFaults } from './random-faults.js';

const { KVORUM_SEED: only, KVORUM_SEEDS: count = 3 } = process.env;
const seeds = only === undefined ? Array.from({ length: Number(count) }, (_, i) => i + 1) : [Number(only)];
const accounts = ['accounts/a', 'accounts/b', 'accounts/c', 'accounts/d'];
const opening = 100;

/** Returns whether the balance was sufficient. The receipt records each account's change. */
function transfer(kv: Kvorum, random: Prng, receipt: string): Promise<boolean> {
  const from = random.pick(accounts);
  const to = random.pick(accounts.filter((account) => account !== from));
  const amount = random.integer(1, 60);
  return kv.transact(async (tx) => {
    const left = Number((await tx.get(from))?.text()) - amount;
    if (left < 0) return false;
    tx.put(from, `${left}`);
    tx.put(to, `${Number((await tx.get(to))?.text()) + amount}`);
    tx.put(receipt, JSON.stringify({ [from]: -amount, [to]: amount }));
    return true;
  });
}

/** Reads key by key, so that only the transaction makes the reads consistent. */
async function audit(kv: Kvorum): Promise<void> {
  const balances = await kv.transact(async (tx) => {
    const found: number[] = [];
    for (const account of accounts) found.push(Number((await tx.get(account))?.text()));
    return found;
  });
  expect(balances.reduce((sum, balance) => sum + balance)).toBe(opening * accounts.length);
  expect(Math.min(...balances)).toBeGreaterThanOrEqual(0);
}

/** `reported` records whether each receipt must exist, where that is known. */
async function work(c: TestCluster, id: number, untilMs: number, reported: Map<string, boolean>): Promise<void> {
  const random = new Prng(10 * c.seed + id);
  const kv = c.client({ name: `c${id}`, timeoutMs: random.pick([100, 1_000, 5_000]) });
  for (let round = 0; c.now < untilMs; round++) {
    const receipt = `receipts/${id}/${round}`;
    try {
      if (random.chance(0.25)) await audit(kv);
      else reported.set(receipt, await transfer(kv, random, receipt));
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      if (error.outcome !== 'unknown') reported.set(receipt, error.outcome === 'applied');
    }
    await c.advance(random.integer(1, 60));
  }
}

test.each(seeds)('transfers keep their total while nodes fail: seed %i', async (seed) => {
  await using c = await testCluster({ nodes: 3, seed });
  const kv = c.client({ name: 'bank' });
  await kv.batch(accounts.map((put) => ({ put, value: `${opening}` })));
  const untilMs = c.now + 6_000;
  const reported = new Map<string, boolean>();
  await Promise.all([
    injectFaults(c, new Prng(seed), untilMs),
    ...[1, 2, 3, 4].map((id) => work(c, id, untilMs, reported)),
  ]);
  await c.waitFor(() => c.isReady);
  // At one revision: a transfer that was given up may still arrive.
  const entries = await kv.range().all();
  const found = new Map(entries.map((entry) => [entry.keyText, entry.text()]));
  expect([...reported].filter(([receipt, isDone]) => found.has(receipt) !== isDone)).toEqual([]);
  const receipts = entries.slice(accounts.length).map((one) => JSON.parse(one.text()) as Record<string, number>);
  expect(receipts.length).toBeGreaterThan(0);
  for (const account of accounts) {
    expect(Number(found.get(account))).toBe(receipts.reduce((sum, got) => sum + (got[account] ?? 0), opening));
  }
  c.check();
});
