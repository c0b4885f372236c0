// Many workers on one queue: they do not race for items, and leave no lease, claim or waiting key behind.

import { describe, expect, test, vi } from 'vitest';
import type { Kvorum, KvorumError } from '../../src/client/index.js';
import { testCluster } from '../../src/testing/index.js';
import { errorOf } from '../errors.js';
import { nodes, withCluster } from '../testing/test-cluster-fixture.js';
import { RequestCounts } from './request-counts.js';

const times = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at));
const fill = (kv: Kvorum, count: number): Promise<unknown> =>
  kv.batch(times(count, (at) => ({ putStamped: 'mail/items/', value: `${at}` })));

describe('transactions per job', () => {
  const jobs = 90;

  async function costOf(clientCount: number, workersEach: number, hasBacklog: boolean): Promise<number> {
    await using c = await testCluster({ nodes: 1 });
    const [kv, counts, done] = [c.client(), new RequestCounts(), [] as string[]];
    if (hasBacklog) await fill(kv, jobs);
    const queues = times(clientCount, () => counts.observe(c.client()).queue('mail'));
    const work = async (queue: (typeof queues)[number]): Promise<never> => {
      for (;;) {
        const job = await queue.take();
        await c.advance(3);
        await job.done();
        done.push(job.entry.text());
      }
    };
    const workers = queues.flatMap((queue) => times(workersEach, () => errorOf(work(queue))));
    for (let at = 0; at < jobs && !hasBacklog; at++) await c.advance(5).then(() => kv.queue('mail').push(`${at}`));
    await c.waitFor(() => done.length >= jobs);
    expect(done.sort()).toEqual(times(jobs, String).sort());
    const { transactions } = counts;
    await Promise.all(queues.map((queue) => queue[Symbol.asyncDispose]()));
    for (const { code } of await Promise.all(workers)) expect(code).toBe('CLOSED');
    expect([await kv.count(), await kv.leases()]).toEqual([0, []]);
    return transactions / jobs;
  }

  test.each([true, false])('at most double with 30 workers; backlog: %s', async (hasBacklog) => {
    const alone = await costOf(1, 1, hasBacklog);
    const [local, spread] = [await costOf(1, 30, hasBacklog), await costOf(30, 1, hasBacklog)];
    expect(Math.max(local, spread)).toBeLessThanOrEqual(2 * alone);
  });
});

describe('a worker', () => {
  test('overtakes a waiting worker that has died', () =>
    withCluster(async (kv, cluster) => {
      const frozen = cluster.client({ name: 'frozen' }).queue('mail', { ttlMs: 600_000 }).take();
      await cluster.waitFor(async () => (await kv.count({ prefix: 'mail/waiting/' })) === 1);
      cluster.pause('frozen');
      await fill(kv, 1);
      await (await kv.queue('mail').take({ waitMs: 2_000 })).done();
      expect(await kv.count()).toBe(0);
      cluster.resume('frozen');
      await kv.queue('mail').push('next');
      expect((await frozen).entry.text()).toBe('next');
    }));

  test('that waits outlasts an outage longer than its lease', () =>
    withCluster(async (kv, cluster) => {
      const queue = cluster.client({ name: 'cut' }).queue('mail', { ttlMs: 2_000 });
      const first = queue.take();
      await cluster.advance(100);
      const second = queue.take();
      cluster.partition(['cut'], nodes);
      await cluster.advance(25_000);
      cluster.heal();
      await fill(kv, 2);
      expect((await Promise.all([first, second])).map(({ entry }) => entry.text())).toEqual(['0', '1']);
    }));

  test('with waitMs 0 gets a free job, also beside others, and TIMEOUT otherwise', () =>
    withCluster(async (kv, cluster) => {
      await fill(kv, 6);
      const tries = [kv, cluster.client()].flatMap((client) =>
        times(4, () =>
          client
            .queue('mail')
            .take({ waitMs: 0 })
            .then(
              ({ entry }) => entry.text(),
              ({ code }: KvorumError) => code,
            ),
        ),
      );
      expect((await Promise.all(tries)).sort()).toEqual([...times(6, String), 'TIMEOUT', 'TIMEOUT']);
    }));

  test('leaves no lease, however its jobs were finished and however many queue objects it made', () =>
    withCluster(async (kv, cluster) => {
      await fill(kv, 5);
      const take = () => kv.queue('mail', { ttlMs: 2_000 }).take();
      for (let at = 0; at < 4; at++) await (await take()).done();
      const job = await take();
      expect(await kv.leases()).toHaveLength(1);
      await cluster.advance(5_000);
      await kv.batch([{ delete: job.entry.keyText }, { delete: job.key }], { guard: job });
      await cluster.advance(5_000);
      expect(await kv.leases()).toEqual([]);
    }));
});

test('disposing a queue ends its takes and gives back its jobs, and no others', () =>
  withCluster(async (kv) => {
    await fill(kv, 2);
    const [disposed, other] = [kv.queue('mail'), kv.queue('mail')];
    const [lost, kept] = [await disposed.take(), await other.take()];
    const pending = errorOf(disposed.take());
    await disposed[Symbol.asyncDispose]();
    expect([(await pending).code, (await errorOf(disposed.take())).code]).toEqual(['CLOSED', 'CLOSED']);
    expect([lost.signal.aborted, kept.signal.aborted]).toEqual([true, false]);
    await kept.done();
    expect((await other.take({ waitMs: 0 })).entry.text()).toBe('0');
  }));

test('push and done succeed when they were applied and their results are compacted', () =>
  withCluster(async (kv, cluster) => {
    const worker = cluster.client({ name: 'worker' });
    const queue = worker.queue('mail');
    const txn = vi.spyOn(worker, 'txn');
    /** The response is lost, and history is compacted before the retry arrives. */
    const withLostResult = async <T>(write: () => Promise<T>, prefix: string, count: number): Promise<T> => {
      for (const node of nodes) cluster.cut(node, 'worker');
      const writing = write();
      await cluster.waitFor(async () => (await kv.count({ prefix })) === count);
      await kv.compact((await kv.put('other', '')).revision);
      await cluster.advance(5_000);
      cluster.heal();
      return writing;
    };
    await worker.put('started', '');
    const { revision } = await withLostResult(() => queue.push('letter', { timeoutMs: 30_000 }), 'mail/items/', 1);
    const pushed = txn.mock.settledResults.at(-1);
    const job = await queue.take();
    expect(job.entry.createRevision).toBe(revision);
    // The result of a stamped put needs no history.
    expect(pushed).toMatchObject({ value: { results: [{ entry: { keyText: job.entry.keyText } }] } });
    await withLostResult(() => job.done({ timeoutMs: 30_000 }), job.key, 0);
    // Nor do the results of deletes, unless one of them found no key.
    expect(txn.mock.settledResults.at(-1)).toMatchObject({ value: { results: [{ deleted: 1 }, { deleted: 1 }] } });
    await queue.push('withdrawn');
    const withdrawn = await queue.take();
    await kv.delete(withdrawn.entry.keyText);
    await withLostResult(() => withdrawn.done({ timeoutMs: 30_000 }), withdrawn.key, 0);
    expect(txn.mock.settledResults.at(-1)).toMatchObject({ value: { code: 'RESULT_GONE' } });
  }));
