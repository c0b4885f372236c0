// Tests `transact` under contention: bursts, fairness, nesting, and what the deadline reports. Times are virtual.

import { expect, test } from 'vitest';
import type { Kvorum, TransactionScope } from '../../src/client/index.js';
import { testCluster } from '../../src/testing/index.js';
import { errorOf } from '../errors.js';

const times = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at));
const read = async (kv: Kvorum | TransactionScope, key: string): Promise<number> =>
  Number((await kv.get(key))?.text() ?? 0);

/** Adds one to `key`, and awaits `work` between the read and the write. */
function add(kv: Kvorum, key: string, work?: () => unknown, timeoutMs?: number): Promise<void> {
  const addOne = async (tx: TransactionScope): Promise<void> => {
    const value = await read(tx, key);
    await work?.();
    tx.put(key, String(value + 1));
  };
  return kv.transact(addOne, { timeoutMs });
}

test('a burst from one client runs each function at most twice', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  let runs = 0;
  await Promise.all(times(100, () => add(kv, 'n', () => (runs++, kv.clock.sleep(10)))));
  expect(await read(kv, 'n')).toBe(100);
  expect(runs).toBeLessThan(200);
});

test('a burst from ten clients succeeds with few wasted runs', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const clients = times(10, () => cluster.client());
  let runs = 0;
  await Promise.all(clients.flatMap((kv) => times(20, () => add(kv, 'n', () => runs++))));
  expect(await read(cluster.client(), 'n')).toBe(200);
  expect(runs).toBeLessThan(600);
});

test('transactions that conflict on a range also run one at a time', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  let runs = 0;
  const book = async (tx: TransactionScope): Promise<void> => {
    runs++;
    tx.put(`seats/${(await tx.range({ prefix: 'seats/' })).length}`, '');
  };
  await Promise.all(times(40, () => kv.transact(book)));
  expect(await kv.count({ prefix: 'seats/' })).toBe(40);
  expect(runs).toBeLessThan(80);
});

test.each([1, 3])('under lasting contention from %i client(s), no caller starves', async (clientCount) => {
  await using cluster = await testCluster({ nodes: 1 });
  const clients = times(clientCount, () => cluster.client());
  const loop = async (kv: Kvorum): Promise<void> => {
    while (cluster.now < 8_000) await add(kv, 'n', () => kv.clock.sleep(15 + 10 * kv.clock.random()), 6_000);
  };
  await Promise.all(clients.flatMap((kv) => times(4, () => loop(kv))));
});

test('a new transaction does not overtake the queue', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  let isDone = false;
  const slow = Promise.all(times(5, () => add(kv, 'n', () => kv.clock.sleep(20), 1_000))).finally(
    () => (isDone = true),
  );
  const quick = async (): Promise<void> => {
    while (!isDone) await add(kv, 'n');
  };
  await Promise.all([slow, quick()]);
});

test('a nested transaction does not wait for the permit that the outer one holds', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const [kv, other] = [cluster.client(), cluster.client()];
  /** Conflicts once on `key`, and runs `then` in its second attempt. */
  const conflictOnce = (key: string, result: string, then?: () => unknown): Promise<void> => {
    let runs = 0;
    return kv.transact(async (tx) => {
      await tx.get(key);
      if (++runs === 1) await other.increment(key);
      if (runs === 2) await then?.();
      tx.increment(result);
    });
  };
  const startMs = cluster.now;
  await conflictOnce('a', 'outer', () => conflictOnce('a', 'inner'));
  expect(cluster.now - startMs).toBeLessThan(50);
  const crossed = (first: string, second: string): Promise<void> =>
    conflictOnce(first, 'outer', () => conflictOnce(second, 'inner'));
  await Promise.all(times(20, (at) => (at % 2 === 0 ? crossed('a', 'b') : crossed('b', 'a'))));
  expect([await read(kv, 'outer'), await read(kv, 'inner')]).toEqual([21, 21]);
});

test('a transaction that hangs, throws or always conflicts passes its permit on', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const faults = [() => new Promise(() => undefined), () => Promise.reject(new Error('no')), () => kv.increment('n')];
  for (const fault of faults) {
    let runs = 0;
    const faulty = add(kv, 'n', () => (++runs === 1 ? kv.increment('n') : fault()), 3_000).catch(() => 'failed');
    await Promise.all(times(5, () => add(kv, 'n', () => kv.clock.sleep(5), 1_500)));
    await cluster.advance(3_000);
    expect(await faulty).toBe('failed');
  }
});

test('a deadline after conflicts gives CONFLICT with the changed keys, wherever it falls', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const [kv, other] = [cluster.client(), cluster.client()];
  const conflict = { code: 'CONFLICT', outcome: 'none', retryable: true, details: { changed: [{ key: 'n' }] } };
  for (let timeoutMs = 20; timeoutMs < 50; timeoutMs++) {
    const errors = await Promise.all(times(3, () => errorOf(add(kv, 'n', () => other.increment('n'), timeoutMs))));
    expect(errors).toMatchObject([conflict, conflict, conflict]);
  }
});

test.each(['crash', 'partition', 'lost quorum'])(
  'a %s after a conflict is not reported as a conflict',
  async (fault) => {
    await using cluster = await testCluster({ nodes: 3 });
    const [kv, other] = [cluster.client({ name: 'caller' }), cluster.client()];
    const leader = await cluster.waitFor(() => cluster.leader);
    // Each of the three calls conflicts once. The first then begins the outage, while the others wait for their turn.
    let runs = 0;
    const addOne = async (tx: TransactionScope): Promise<void> => {
      if (++runs === 4) {
        await kv.clock.sleep(50);
        if (fault === 'partition') cluster.partition(['caller'], cluster.nodes);
        else for (const node of cluster.nodes) if (fault === 'crash' || node !== leader) cluster.crash(node);
      }
      tx.put('n', String((await read(tx, 'n')) + 1));
      await other.increment('n');
    };
    const errors = await Promise.all(times(3, () => errorOf(kv.transact(addOne, { timeoutMs: 3_000 }))));
    const outage = {
      code: expect.stringMatching(/^(TIMEOUT|UNAVAILABLE)$/) as string,
      outcome: 'none',
      retryable: true,
    };
    expect(errors).toMatchObject([outage, outage, outage]);
  },
);

test('a commit that loses its response after a conflict keeps the outcome unknown', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const [kv, other] = [cluster.client({ name: 'caller' }), cluster.client()];
  let runs = 0;
  const work = (): unknown => (++runs === 1 ? other.increment('n') : cluster.cut('n1', 'caller'));
  expect(await errorOf(add(kv, 'n', work, 300))).toMatchObject({ outcome: 'unknown', retryable: false });
  expect(await read(other, 'n')).toBe(2);
});

test('queued transactions end when the client closes', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const results = Promise.allSettled(times(5, () => add(kv, 'n', () => kv.clock.sleep(50))));
  await cluster.advance(75);
  await kv.close();
  expect((await results).slice(1)).toMatchObject(times(4, () => ({ reason: { code: 'CLOSED' } })));
});

test('increment with ttlMs starts the TTL when it creates the counter, and never extends it', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const hit = (key = 'hits') => kv.increment(key, 2, { ttlMs: 2_000, previous: true });
  const first = await Promise.all([hit(), hit()]);
  expect(first.map(({ value, previous }) => [value, previous?.text()])).toEqual([
    [2, undefined],
    [4, '2'],
  ]);
  await kv.put('kept', '1');
  await cluster.advance(1_500);
  expect([(await hit()).value, (await hit('kept')).value]).toEqual([6, 3]);
  await cluster.advance(1_000);
  expect((await hit()).value).toBe(2);
  await cluster.advance(3_000);
  expect([await read(kv, 'hits'), await read(kv, 'kept')]).toEqual([0, 3]);
  expect((await errorOf(kv.increment('hits', 1, { ttlMs: 0 }))).message).toMatch(/^ttlMs must be/);
});

test('a quick transaction does not time out behind slow ones that cannot commit', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const [kv, other] = [cluster.client(), cluster.client()];
  const write = async (): Promise<void> => {
    for (; cluster.now < 12_000; await other.clock.sleep(300)) await other.increment('n');
  };
  const addQuickly = async (): Promise<void> => {
    for (; cluster.now < 12_000; await kv.clock.sleep(500)) await add(kv, 'n');
  };
  await Promise.all([write(), addQuickly(), ...times(4, () => add(kv, 'n', () => kv.clock.sleep(1_000), 60_000))]);
});

test('the reads that name changed keys do not push a guarded commit over the size limit', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const guard = await kv.lock('l'.repeat(200));
  const write = async (tx: TransactionScope): Promise<void> => {
    await tx.get('k'.repeat(100));
    for (const key of ['a', 'b']) tx.put(key, new Uint8Array(1_048_576));
    // The reads fit beside this value, but not beside the guard as well.
    tx.put('c', new Uint8Array(500));
  };
  await kv.transact(write, { guard });
  expect((await kv.get('c'))?.value).toHaveLength(500);
});
