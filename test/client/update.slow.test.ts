// Updates: results, errors, and fairness on one hot key. Tested through the public API on a cluster in
// virtual time.

import { describe, expect, test } from 'vitest';
import type { Entry, Kvorum, KvorumError } from '../../src/client/index.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';

const increment = (entry: Entry | undefined): string => String(Number(entry?.text() ?? 0) + 1);

test('gives the entry as it is then, exactly as it can be read', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  expect(await kv.update('k', () => undefined)).toBeUndefined();
  for (const text of ['1', '2', '3']) {
    const entry = await kv.update('k', increment);
    expect(entry?.text()).toBe(text);
    expect(entry).toEqual(await kv.get('k'));
  }
  expect(await kv.update('k', () => undefined)).toEqual(await kv.get('k'));
  // Nothing was written by those that left it alone.
  expect((await kv.getWithRevision('k')).revision).toBe(3);
  await kv.delete('k');
  expect(await kv.update('k', increment)).toMatchObject({ version: 1, createRevision: 5, modRevision: 5 });
});

test('an exception in the function ends the update, changes nothing and blocks no other update', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  await kv.put('stock', '0');
  const soldOut = new Error('sold out');
  const attempts = [
    kv.update('stock', () => {
      throw soldOut;
    }),
    kv.update('stock', (() => Promise.reject(new Error('unseen'))) as never),
    kv.update('stock', (() => 5) as never),
    kv.update('stock', () => new Uint8Array(1_048_577)),
    kv.update('stock', increment),
  ];
  const [thrown, promised, wrong, large, last] = await Promise.allSettled(attempts);
  expect(thrown).toEqual({ status: 'rejected', reason: soldOut });
  expect(promised).toMatchObject({
    reason: { code: 'INVALID_ARGUMENT', message: expect.stringContaining('not a promise') as string },
  });
  expect(wrong).toMatchObject({
    reason: { code: 'INVALID_ARGUMENT', message: expect.stringContaining('must be a string') as string },
  });
  expect(large).toMatchObject({ reason: { code: 'TOO_LARGE' } });
  expect(last).toMatchObject({ value: { version: 2 } });
});

test('what the function is given is as new as the call, also after others have written', async () => {
  await using cluster = await testCluster({ nodes: 3 });
  const [kv, other] = [cluster.client(), cluster.client()];
  for (let i = 0; i < 30; i++) {
    await kv.update('k', increment);
    const { revision } = await other.put('k', `${i * 100}`);
    const seen: (number | undefined)[] = [];
    await kv.update('k', (entry) => void seen.push(entry?.modRevision));
    expect(seen).toEqual([revision]);
  }
});

describe('an update that waits for others of its key', () => {
  async function busy(cluster: TestCluster): Promise<{ kv: Kvorum; first: Promise<unknown> }> {
    const kv = cluster.client({ name: 'shop' });
    await kv.put('k', '0');
    cluster.partition(['shop'], [...cluster.nodes]);
    return { kv, first: kv.update('k', increment, { timeoutMs: 20_000 }) };
  }

  test('ends at its own deadline and by its own signal, without effect', async () => {
    await using cluster = await testCluster({ nodes: 1 });
    const { kv, first } = await busy(cluster);
    const controller = new AbortController();
    const late = kv.update('k', increment, { timeoutMs: 50 });
    const given = kv.update('k', increment, { signal: controller.signal });
    const after = kv.update('k', increment, { timeoutMs: 20_000 });
    const startMs = cluster.now;
    await expect(late).rejects.toMatchObject({
      code: 'TIMEOUT',
      outcome: 'none',
      details: { operation: 'update', key: 'k' },
    });
    expect(cluster.now - startMs).toBeLessThan(60);
    controller.abort('enough');
    await expect(given).rejects.toMatchObject({ code: 'ABORTED', outcome: 'none', cause: 'enough' });
    const gone = kv.update('k', increment, { signal: controller.signal });
    await expect(gone).rejects.toMatchObject({ code: 'ABORTED' });
    cluster.heal();
    await Promise.all([first, after]);
    expect((await kv.get('k'))?.text()).toBe('2');
  });

  test('ends with the client, and is refused over the limit', async () => {
    await using cluster = await testCluster({ nodes: 1 });
    const { kv, first } = await busy(cluster);
    const waiting = Array.from({ length: 10_001 }, () => kv.update('k', increment));
    const ends = Promise.allSettled([first, ...waiting]);
    await expect(waiting[10_000]).rejects.toMatchObject({ code: 'OVERLOADED', outcome: 'none' });
    await kv.close();
    const codes = (await ends).map((end) => end.status === 'rejected' && (end.reason as KvorumError).code);
    expect([codes.at(-1), new Set(codes.slice(0, -1))]).toEqual(['OVERLOADED', new Set(['CLOSED'])]);
  });
});

test('a write of unknown outcome is not repeated', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client({ name: 'shop' });
  await kv.put('k', '0');
  let calls = 0;
  const updating = kv.update('k', (entry) => (calls++, increment(entry)), { timeoutMs: 1_000 });
  await cluster.waitFor(() => calls > 0);
  // The write arrives, its response does not.
  cluster.cut('n1', 'shop');
  await expect(updating).rejects.toMatchObject({ outcome: 'unknown', retryable: false });
  cluster.heal();
  expect([calls, (await kv.get('k'))?.text()]).toEqual([1, '1']);
});

test("a queued update sees neither another caller's changes to an entry object nor a state from before its call", async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const [kv, other] = [cluster.client(), cluster.client()];
  const corrupt = (entry: Entry | undefined): void => void entry?.value.fill(0x39);
  const line = Array.from({ length: 40 }, async () => {
    corrupt(
      await kv.update('k', (entry) => {
        const next = increment(entry);
        corrupt(entry);
        return next;
      }),
    );
  });
  await Promise.all(line);
  expect((await kv.get('k'))?.text()).toBe('40');
  // The client assumes no contention; then another client writes during an update.
  const writing = kv.update('k', increment);
  const { revision } = await other.put('k', '0');
  const seen: number[] = [];
  await kv.update('k', (entry) => void seen.push(entry?.modRevision ?? 0));
  await writing;
  expect(seen[0]).toBeGreaterThanOrEqual(revision);
});

describe('one hot key', () => {
  /** How long each update took, by client, in virtual milliseconds. */
  async function compete(cluster: TestCluster, clients: Kvorum[], loops: number, each: number) {
    const took = clients.map((): number[] => []);
    const work = async (kv: Kvorum, index: number): Promise<void> => {
      for (let i = 0; i < each; i++) {
        const startMs = cluster.now;
        await kv.update('hot', increment, { timeoutMs: 60_000 });
        took[index]?.push(cluster.now - startMs);
      }
    };
    await Promise.all(clients.flatMap((kv, i) => Array.from({ length: loops }, () => work(kv, i))));
    return took;
  }

  async function clientsOf(cluster: TestCluster): Promise<Kvorum[]> {
    const clients = Array.from({ length: 4 }, () => cluster.client());
    for (const kv of clients) await kv.put('warm', 'up');
    return clients;
  }

  const mean = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0) / numbers.length;

  test('256 loops of four clients reach half the rate of one writer, and none waits long', async () => {
    await using cluster = await testCluster({ nodes: 3 });
    const clients = await clientsOf(cluster);
    const beginMs = cluster.now;
    for (let i = 0; i < 50; i++) await clients[0]?.put('sequential', `${i}`);
    const startMs = cluster.now;
    const oneWriterMs = (startMs - beginMs) / 50;
    const took = (await compete(cluster, clients, 64, 2)).flat();
    const eachMs = (cluster.now - startMs) / took.length;
    expect((await clients[0]?.get('hot'))?.text()).toBe('512');
    expect(eachMs).toBeLessThan(2 * oneWriterMs);
    expect(Math.max(...took)).toBeLessThan(5 * mean(took));
  });

  test('queued updates of one client are nearly as fast as one writer', async () => {
    await using cluster = await testCluster({ nodes: 3 });
    const [kv] = (await clientsOf(cluster)) as [Kvorum];
    const beginMs = cluster.now;
    for (let i = 0; i < 100; i++) await kv.put('sequential', `${i}`);
    const startMs = cluster.now;
    await compete(cluster, [kv], 100, 1);
    expect(cluster.now - startMs).toBeLessThan(1.5 * (startMs - beginMs));
  });

  test('no client wins again and again while others wait', async () => {
    await using cluster = await testCluster({ nodes: 3 });
    // So many that luck evens out: with 60 of each, one in five runs has a client that waits twice as long.
    const means = (await compete(cluster, await clientsOf(cluster), 1, 400)).map(mean);
    expect(Math.max(...means)).toBeLessThan(2 * Math.min(...means));
  });
});
