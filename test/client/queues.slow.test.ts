// Queues and barriers on a cluster in virtual time.

import { describe, expect, test, vi } from 'vitest';
import { errorOf } from '../errors.js';
import { nodes, withCluster } from '../testing/test-cluster-fixture.js';

describe('a queue', () => {
  test('gives each job to one worker at a time, oldest first', () =>
    withCluster(async (kv, cluster) => {
      const workers = ['a', 'b', 'c'].map((name) => cluster.client({ name }));
      const taken: string[] = [];
      const working = workers.map(async (client) => {
        await using queue = client.queue('mail');
        for (;;) {
          const job = await queue.take({ waitMs: 3_000 }).catch(() => undefined);
          if (job === undefined) return;
          taken.push(job.entry.text());
          await cluster.advance(5);
          await job.done();
        }
      });
      // A job that is reserved for a worker which is still starting would be overtaken.
      await cluster.waitFor(async () => (await kv.count({ prefix: 'mail/waiting/' })) === workers.length);
      await using queue = kv.queue('mail');
      for (let i = 0; i < 20; i++) await queue.push(`${i}`);
      await Promise.all(working);
      expect(taken).toHaveLength(20);
      expect(new Set(taken).size).toBe(20);
      const places = taken.map(Number);
      for (const [at, place] of places.entries()) expect(Math.abs(place - at)).toBeLessThan(3);
      expect(await kv.count()).toBe(0);
    }));

  test('redelivers the job of a dead worker, which then cannot complete it', () =>
    withCluster(async (kv, cluster) => {
      const dying = cluster.client({ name: 'dying' });
      const lost = dying.queue('mail', { ttlMs: 2_000 });
      await using queue = kv.queue('mail');
      await queue.push('letter');
      const first = await lost.take();
      expect(await errorOf(queue.take({ waitMs: 0 }))).toMatchObject({ code: 'TIMEOUT' });
      cluster.partition(['dying'], nodes);
      const second = await queue.take();
      expect(second.entry.text()).toBe('letter');
      cluster.heal();
      expect(await errorOf(first.done())).toMatchObject({ code: 'GUARD_FAILED', outcome: 'none' });
      await second.giveBack();
      const third = await queue.take();
      await third.done();
      expect(await errorOf(queue.take({ waitMs: 100 }))).toMatchObject({ code: 'TIMEOUT' });
    }));

  test('gives jobs that together are larger than a transaction may read', () =>
    withCluster(async (kv) => {
      await using queue = kv.queue('mail');
      const letters = ['a', 'b', 'c'].map((letter) => letter.repeat(800_000));
      for (const letter of letters) await queue.push(letter);
      for (const letter of letters) expect((await queue.take()).entry.text() === letter).toBe(true);
    }));

  test.each([
    { what: 'a call', outageMs: 15_000 },
    { what: 'a session', outageMs: 150_000 },
  ])('returns a job whose claim got no response for longer than $what lasts', ({ outageMs }) =>
    withCluster(async (kv, cluster) => {
      const worker = cluster.client({ name: 'worker' });
      const queue = worker.queue('mail', { ttlMs: 600_000 });
      await queue.push('letter');
      const txn = worker.txn.bind(worker);
      const spy = vi.spyOn(worker, 'txn').mockImplementation((transaction, options) => {
        if (transaction.success?.some((step) => 'put' in step)) {
          for (const node of nodes) cluster.cut(node, 'worker');
          spy.mockRestore();
        }
        return txn(transaction, options);
      });
      const taking = queue.take().catch(() => undefined);
      await cluster.waitFor(async () => (await kv.count({ prefix: 'mail/claims/' })) === 1);
      await cluster.advance(outageMs);
      cluster.heal();
      const job = (await taking) ?? (await queue.take({ waitMs: 10_000 }));
      expect(job.entry.text()).toBe('letter');
      await job.done();
      expect(await kv.count()).toBe(0);
    }),
  );

  test('gives a job while more are claimed than a transaction may read', () =>
    withCluster(async (kv) => {
      const ids = Array.from({ length: 10_001 }, (_, at) => String(at).padStart(20, '0'));
      const keys = ids.flatMap((id) => [`mail/items/${id}`, `mail/claims/${id}`]);
      while (keys.length > 0) await kv.batch(keys.splice(0, 5_000).map((put) => ({ put, value: '' })));
      await kv.put(`mail/items/${'9'.repeat(20)}`, 'letter');
      await using queue = kv.queue('mail');
      expect((await queue.take()).entry.text()).toBe('letter');
    }));

  test('gives a job that came back while later ones were looked at', () =>
    withCluster(async (kv, cluster) => {
      const queue = kv.queue('mail');
      await kv.batch(Array.from({ length: 101 }, (_, at) => ({ putStamped: 'mail/items/', value: `${at}` })));
      const first = await queue.take();
      for (let at = 1; at <= 100; at++) await queue.take();
      const worker = cluster.client();
      const txn = worker.txn.bind(worker);
      vi.spyOn(worker, 'txn').mockImplementationOnce(async (transaction, options) => {
        const firstPage = await txn(transaction, options);
        await first.giveBack();
        return firstPage;
      });
      expect((await worker.queue('mail').take({ waitMs: 5_000 })).entry.text()).toBe('0');
    }));

  test('that is closed gives back all jobs, also those that were taken at the same time', () =>
    withCluster(async (kv) => {
      const queue = kv.queue('mail');
      for (const letter of ['a', 'b']) await queue.push(letter);
      const jobs = await Promise.all([queue.take(), queue.take()]);
      expect(jobs.map(({ entry }) => entry.text()).sort()).toEqual(['a', 'b']);
      await queue[Symbol.asyncDispose]();
      expect(await kv.count({ prefix: 'mail/claims/' })).toBe(0);
    }));

  test('does not report a lost job as a lock without a holder', () =>
    withCluster(async (kv) => {
      await using queue = kv.queue('mail');
      await queue.push('letter');
      const lost = await queue.take();
      await lost.giveBack();
      await queue.take();
      const { code, message } = await errorOf(lost.done());
      expect([code, message]).toEqual(['GUARD_FAILED', expect.not.stringContaining('no longer held')]);
    }));
});

test('no party passes a barrier before all have arrived, and then all do', () =>
  withCluster(async (kv, cluster) => {
    const clients = ['a', 'b', 'c', 'd'].map((name) => cluster.client({ name }));
    const passed: string[] = [];
    const comes = async (i: number): Promise<void> => {
      await clients[i]?.barrier('start', { parties: 4 });
      passed.push(`${i}`);
    };
    const early = [0, 1, 2].map(comes);
    await cluster.waitFor(async () => (await kv.count({ prefix: 'start/' })) === 3);
    await cluster.advance(1_000);
    expect(passed).toEqual([]);
    await Promise.all([...early, comes(3)]);
    expect(passed).toHaveLength(4);
    expect(await errorOf(kv.barrier('other', { parties: 2, waitMs: 200 }))).toMatchObject({
      code: 'TIMEOUT',
    });
    expect(await kv.count()).toBe(0);
  }));
