// Pauses a recipe's client between any two steps for longer than its lease's TTL. Others proceed without it,
// and it can break nothing when it resumes.

import { expect, test } from 'vitest';
import { KvorumError, type KvorumClient, type LockOptions, type Term } from '../../src/client/index.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { errorOf } from '../errors.js';

const ttlMs = 1_000;

/**
 * A recipe that writes to `state` only what its holder may write: the token. Gives `undefined`, unless it was
 * overtaken and began again.
 */
interface Recipe {
  readonly name: string;
  /** For a semaphore; the other client takes all permits. */
  readonly permits?: number;
  run(kv: KvorumClient, c: TestCluster): Promise<unknown>;
}

function writesTwice(options: LockOptions): Recipe['run'] {
  return async (kv, c) => {
    await kv.withLock(
      'jobs',
      async (lock) => {
        await kv.put('state', `${lock.token}`, { guard: lock });
        await c.advance(3);
        await kv.put('state', `${lock.token}`, { guard: lock });
      },
      { ttlMs, ...options },
    );
  };
}

const recipes: readonly Recipe[] = [
  { name: 'a lock', run: writesTwice({}) },
  { name: 'a shared lock', run: writesTwice({ shared: true }) },
  { name: 'a semaphore', permits: 2, run: writesTwice({ permits: 2 }) },
  {
    name: 'a lock by a lease of its client',
    run: async (kv) => {
      await using lease = await kv.lease({ ttlMs });
      for (let time = 0; time < 2; time++) {
        await using lock = await kv.lock('jobs', { lease });
        await kv.put('state', `${lock.token}`, { guard: lock });
      }
    },
  },
  {
    name: 'an election',
    run: async (kv) => {
      let terms = 0;
      const write = (term: Term): Promise<unknown> => {
        terms++;
        return kv.put('state', `${term.token}`, { guard: term });
      };
      await kv.lead('jobs', write, { ttlMs, value: 'me' });
      return terms > 1 ? 'led again' : undefined;
    },
  },
];

/** Steps take some milliseconds each: sooner or later each of them is met. */
const pausedAfterMs = Array.from({ length: 24 }, (_, i) => 1.5 * i);

test.each(recipes)('$name is safe when paused at any moment', async ({ run, permits }) => {
  let overtaken = 0;
  for (const [seed, afterMs] of pausedAfterMs.entries()) {
    await using c = await testCluster({ nodes: 3, seed });
    const [slow, kv] = [c.client({ name: 'slow' }), c.client({ name: 'quick' })];
    await Promise.all([slow.get('state'), kv.get('state')]);
    const running = run(slow, c).catch((error: unknown) => error);
    await c.advance(afterMs);
    c.pause('slow');
    const beside = permits === undefined ? undefined : await kv.lock('jobs', { ttlMs, permits });
    const lock = await kv.lock('jobs', { ttlMs, permits });
    await kv.put('state', `${lock.token}`, { guard: lock });
    await c.advance(3 * ttlMs);
    c.resume('slow');
    await c.advance(50);
    expect((await kv.get('state'))?.text(), `paused after ${afterMs} ms`).toBe(`${lock.token}`);
    await lock.release();
    await beside?.release();
    const ended = await running;
    if (KvorumError.is(ended)) {
      // What it did under its lock came too late, or its lease was over before it had one.
      expect(['GUARD_FAILED', 'LEASE_NOT_FOUND'], ended.message).toContain(ended.code);
    } else if (ended instanceof Error) {
      throw ended;
    }
    if (ended !== undefined) overtaken++;
    await c.waitFor(async () => (await kv.leases()).length === 0);
    expect(await kv.count({ prefix: 'jobs/' })).toBe(0);
    const tokens = (await kv.history('state')).map(({ entry }) => Number(entry?.text()));
    expect(tokens).toEqual([...tokens].sort((a, b) => b - a));
    c.check();
  }
  expect(overtaken).toBeGreaterThan(0);
  expect(overtaken).toBeLessThan(pausedAfterMs.length);
});

interface Scenario {
  readonly c: TestCluster;
  readonly slow: KvorumClient;
  readonly kv: KvorumClient;
  /** Stops the slow one in what it has begun, and leaves it so. `ending`: a code, or `done`. */
  readonly stop: (begun: Promise<unknown>) => Promise<{ readonly ending: Promise<string> }>;
}

/** Runs the story for each moment, and gives the different ways in which it ended. */
async function atEachStep(run: (scenario: Scenario) => Promise<string>): Promise<string[]> {
  const ends = new Set<string>();
  for (const [seed, afterMs] of pausedAfterMs.entries()) {
    await using c = await testCluster({ nodes: 3, seed });
    const [slow, kv] = [c.client({ name: 'slow' }), c.client({ name: 'quick' })];
    await Promise.all([slow.get('state'), kv.get('state')]);
    const stop: Scenario['stop'] = async (begun) => {
      const ending = begun.then(
        () => 'done',
        async () => (await errorOf(begun)).code,
      );
      await c.advance(afterMs);
      c.pause('slow');
      await c.advance(3 * ttlMs);
      return { ending };
    };
    ends.add(await run({ c, slow, kv, stop }));
    await c.waitFor(async () => (await kv.leases()).length === 0);
    expect(await kv.count({ prefix: 'jobs/' }), `paused after ${afterMs} ms`).toBe(0);
    c.check();
  }
  return [...ends].sort();
}

test('a paused party does not count at a barrier, and does not pass it alone', async () => {
  const options = { parties: 2, ttlMs };
  const ends = await atEachStep(async ({ c, slow, kv, stop }) => {
    const { ending } = await stop(slow.barrier('jobs', { ...options, waitMs: 4 * ttlMs }));
    expect((await errorOf(kv.barrier('jobs', { ...options, waitMs: 100 }))).code).toBe('TIMEOUT');
    c.resume('slow');
    return ending;
  });
  expect(ends).toEqual(['LEASE_NOT_FOUND', 'TIMEOUT']);
});

test('the job of a paused worker is completed exactly once', async () => {
  const ends = await atEachStep(async ({ c, slow, kv, stop }) => {
    await using queue = kv.queue('jobs', { ttlMs });
    await queue.push('job');
    const work = async (): Promise<void> => {
      await using own = slow.queue('jobs', { ttlMs });
      const job = await own.take({ waitMs: 4 * ttlMs });
      await c.advance(3);
      await job.done();
    };
    const { ending } = await stop(work());
    const job = await queue.take({ waitMs: 100 }).catch(() => undefined);
    c.resume('slow');
    const end = await ending;
    expect(end === 'done', end).toBe(job === undefined);
    await job?.done();
    return end;
  });
  expect(ends).toEqual(['GUARD_FAILED', 'TIMEOUT', 'done']);
});

test('the registration of a paused client expires, and returns when the client resumes', async () => {
  const ends = await atEachStep(async ({ c, slow, kv, stop }) => {
    const keeping = slow.keepAlive((lease) => slow.put('jobs/slow', '', { lease }), { ttlMs });
    const { ending } = await stop(keeping);
    expect(await kv.get('jobs/slow')).toBeUndefined();
    c.resume('slow');
    await using registration = await keeping;
    await c.waitFor(() => registration.lease?.isAlive);
    expect((await kv.get('jobs/slow'))?.leaseId).toBe(registration.lease?.id);
    return await ending;
  });
  expect(ends).toEqual(['done']);
});
