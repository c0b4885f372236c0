// Examples of testing a service with `kvorum/testing`. Each test starts a cluster and one or two services,
// injects a fault at the worst moment, and checks what must still hold. Time is virtual, so ten seconds of
// waiting take milliseconds.

import { describe, expect, test } from 'vitest';
import { ConflictError, type KvorumClient, KvorumError } from '../../src/client/index.js';
import { testCluster } from '../../src/testing/index.js';

// ---- the code under test: small services that know nothing but a client

/** Takes the lock if it is free. */
async function tryLock(kv: KvorumClient, name: string, owner: string): Promise<boolean> {
  try {
    await kv.put(name, owner, { ifAbsent: true });
    return true;
  } catch (error) {
    if (error instanceof ConflictError) return false;
    throw error;
  }
}

/** Adds one to a counter, by compare-and-set. */
async function increment(kv: KvorumClient, key: string): Promise<void> {
  for (;;) {
    const entry = await kv.get(key);
    const next = Number(entry?.text() ?? 0) + 1;
    try {
      await kv.put(key, String(next), { ifRevision: entry?.modRevision ?? 0 });
      return;
    } catch (error) {
      if (!(error instanceof ConflictError)) throw error;
    }
  }
}

/** Writes a heartbeat until it is stopped. `sleep` is a parameter so that a test can use virtual time. */
async function beat(kv: KvorumClient, sleep: (ms: number) => Promise<void>, stop: AbortSignal): Promise<number> {
  let beats = 0;
  while (!stop.aborted) {
    await kv.put('beat', String(++beats));
    await sleep(1_000);
  }
  return beats;
}

// ---- the tests

describe('a lock by compare-and-set', () => {
  test('is acquired by only one client, on the majority side', async () => {
    await using c = await testCluster({ nodes: 3, seed: 7 });
    const inside = c.client({ name: 'inside' });
    const outside = c.client({ name: 'outside' });
    await Promise.all([inside.get('warm up'), outside.get('warm up')]);

    // The leader is cut off together with one of the clients.
    const alone = c.leader ?? '';
    const majority = c.nodes.filter((node) => node !== alone);
    c.partition([alone, 'inside'], [...majority, 'outside']);

    const [first, second] = await Promise.allSettled([
      tryLock(inside, 'lock', 'inside'),
      tryLock(outside, 'lock', 'outside'),
    ]);
    expect(second).toEqual({ status: 'fulfilled', value: true });
    expect(first).toMatchObject({ status: 'rejected', reason: { code: 'UNAVAILABLE' } });

    // After an unknown outcome, read the lock to find out what happened.
    c.heal();
    expect((await inside.get('lock'))?.text()).toBe('outside');
    expect(await tryLock(inside, 'lock', 'inside')).toBe(false);
    c.check();
  });
});

describe('a queue of writes', () => {
  test('continues when the leader fails midway', async () => {
    await using c = await testCluster({ nodes: 5, seed: 11 });
    const kv = c.client();
    const writes = Array.from({ length: 200 }, (_, i) => kv.put(`orders/${String(i).padStart(3, '0')}`, `${i}`));

    // Some writes are complete, some are in flight, and some have not been sent.
    await Promise.race(writes);
    const failed = c.leader ?? '';
    c.crash(failed);
    const results = await Promise.all(writes);

    expect(c.leader).not.toBe(failed);
    // Each write has a revision of its own: none was lost, none was done twice.
    expect(new Set(results.map(({ revision }) => revision)).size).toBe(200);
    expect(await kv.count({ prefix: 'orders/' })).toBe(200);
    expect((await kv.get('orders/199'))?.version).toBe(1);

    c.restart(failed);
    await c.waitFor(() => c.nodes.every((node) => c.status(node).revision === 200));
    c.check();
  });
});

describe('a counter', () => {
  test('counts every increment exactly once across crashes of the leader', async () => {
    await using c = await testCluster({ nodes: 3, seed: 3 });
    const workers = Array.from({ length: 4 }, () => c.client());
    const total = 200;
    let begun = 0;
    const work = async (kv: KvorumClient): Promise<void> => {
      while (begun++ < total) await increment(kv, 'visits');
    };
    const working = Promise.all(workers.map(work));

    for (let crashes = 0; crashes < 3; crashes++) {
      // Each worker now has a request or response in flight, and cannot tell which was lost.
      await c.advance(10);
      expect(begun).toBeLessThan(total);
      const leader = await c.waitFor(() => c.leader);
      c.crash(leader);
      await c.waitFor(() => c.leader);
      c.restart(leader);
    }
    await working;

    const [reader] = workers;
    expect((await reader?.get('visits'))?.text()).toBe(String(total));
    c.check();
  });
});

describe('a service with a loop of its own', () => {
  test('sleeps in virtual time through the cluster', async () => {
    await using c = await testCluster();
    const stop = new AbortController();
    const running = beat(c.client(), (ms) => c.advance(ms), stop.signal);
    await c.advance(59_500);
    stop.abort();
    expect(await running).toBe(60);
  });

  test('waits for a majority only until its timeout, and gets the outcome', async () => {
    await using c = await testCluster();
    const kv = c.client({ timeoutMs: 2_000 });
    await kv.put('a', '1');
    // A follower learns the commit index with the next heartbeat. Until then a stale read may miss the write.
    await c.advance(100);
    c.kill('n1');
    c.kill('n2');
    const before = c.now;
    const error: unknown = await kv.put('a', '2').catch((reason: unknown) => reason);
    expect(c.now - before).toBeCloseTo(2_000, -2);
    expect(KvorumError.is(error, 'UNAVAILABLE')).toBe(true);
    // The remaining node still serves reads that accept stale data.
    expect((await kv.get('a', { consistency: 'serializable' }))?.text()).toBe('1');
  });
});
