// The plan and the writes of `kvorum revert`, in a simulated cluster. The command itself is in test/cli/commands/revert.e2e.test.ts.

import { describe, expect, test } from 'vitest';
import { allowLargeValue } from '../../src/client/keys/copied-value.js';
import type { KvorumClient } from '../../src/client/index.js';
import { log, once, service } from '../../src/kit/index.js';
import { spansOfPrefixes } from '../../src/revert/plan.js';
import { RevertStore } from '../../src/revert/store.js';
import { countOtherWrites, periodOfWrites } from '../../src/revert/take-back.js';
import { findStartRevision } from '../../src/revert/time-bounds.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { accessWorld, readWrite } from '../access/world.js';
import { compactAll } from '../kit/faults.js';
import { added, schemas } from '../kit/log-fixture.js';
import { setQuota } from '../server/resources/set-quota.js';
import { contents, during, plan, revert, revisionOf, wallTimeOf } from './fixture.js';

async function withClient(run: (kv: KvorumClient, cluster: TestCluster) => Promise<void>): Promise<void> {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  await run(cluster.client(), cluster);
}

describe('a revert', () => {
  test('restores and deletes keys, can be repeated, and can be reverted', () =>
    withClient(async (kv) => {
      for (const key of ['a/changed', 'a/deleted', 'a/same', 'b/other']) await kv.put(key, 'old');
      const before = await contents(kv);
      const period = await during(kv, async () => {
        for (const key of ['a/changed', 'a/created', 'a/brief', 'a/same', 'b/other']) await kv.put(key, 'bad');
        await kv.batch([{ delete: 'a/deleted' }, { delete: 'a/brief' }, { put: 'a/same', value: 'old' }]);
      });
      const after = await contents(kv);
      const reverting = await during(kv, async () => {
        const outcomes = await revert(kv, period, ['a/', 'a/c', 'a/']);
        expect(outcomes).toEqual({ 'a/changed': 'restore', 'a/created': 'delete', 'a/deleted': 'restore' });
      });
      expect([await contents(kv), await contents(kv, 'b/')]).toEqual([before, { 'b/other': 'bad' }]);
      expect(Object.values(await revert(kv, period))).toEqual(['done', 'done', 'done']);
      expect(await revisionOf(kv)).toBe(reverting.to);
      await revert(kv, reverting);
      expect(await contents(kv)).toEqual(after);
    }));

  test.for(['before', 'after'])('keeps what others change %s its plan', (when) =>
    withClient(async (kv) => {
      for (const key of ['a/1', 'a/2', 'a/3', 'a/4', 'a/5']) await kv.put(key, 'old');
      const period = await during(kv, async () => {
        await kv.delete({ prefix: 'a/' });
        for (const key of ['a/1', 'a/2', 'a/6']) await kv.put(key, 'bad');
      });
      const early = await plan(kv, period);
      for (const key of ['a/1', 'a/3', 'a/4', 'a/6']) await kv.put(key, 'later');
      for (const key of ['a/2', 'a/4']) await kv.delete(key);
      const outcomes = await (when === 'after' ? early.apply() : revert(kv, period));
      expect(await contents(kv)).toEqual({ 'a/1': 'later', 'a/3': 'later', 'a/5': 'old', 'a/6': 'later' });
      expect(Object.values(outcomes).filter((outcome) => outcome === 'changedLater')).toHaveLength(5);
    }),
  );

  test('keeps a key that is overwritten after its plan, as the only change', () =>
    withClient(async (kv) => {
      const { apply } = await plan(kv, await during(kv, () => kv.put('a/1', 'bad')));
      await kv.put('a/1', 'later');
      expect([await apply(), await contents(kv)]).toEqual([{ 'a/1': 'changedLater' }, { 'a/1': 'later' }]);
    }));

  test('keeps a key that is created and deleted after its plan, as the only change', () =>
    withClient(async (kv) => {
      await kv.put('a/1', 'old');
      const { apply } = await plan(kv, await during(kv, () => kv.delete('a/1')));
      await kv.put('a/1', 'later');
      await kv.delete('a/1');
      expect([await apply(), await contents(kv)]).toEqual([{ 'a/1': 'changedLater' }, {}]);
    }));

  test('neither deletes nor restores a key with a lease, and keeps the time left of a TTL', () =>
    withClient(async (kv, cluster) => {
      const lease = await kv.lease({ ttlMs: 60_000 });
      await kv.put('a/released', 'old', { lease });
      await kv.put('a/taken', 'old');
      await kv.put('a/session', 'old', { ttlMs: 100_000 });
      for (const key of ['a/expired', 'a/overwritten']) await kv.put(key, 'old', { ttlMs: 2_000 });
      const period = await during(kv, async () => {
        await kv.delete({ prefix: 'a/' });
        for (const key of ['a/held', 'a/taken']) await kv.put(key, 'bad', { lease });
        await kv.put('a/cached', 'bad', { ttlMs: 100_000 });
        await kv.put('a/overwritten', 'bad');
      });
      const { apply } = await plan(kv, period);
      await cluster.advance(40_000);
      expect(await apply()).toEqual({
        'a/cached': 'delete',
        'a/expired': 'notRestored',
        'a/held': 'leased',
        'a/overwritten': 'ttlEnded',
        'a/released': 'notRestored',
        'a/session': 'restore',
        'a/taken': 'leased',
      });
      expect(await contents(kv)).toEqual({
        'a/held': 'bad',
        'a/overwritten': 'bad',
        'a/session': 'old',
        'a/taken': 'bad',
      });
      expect((await kv.getTtl('a/session'))?.remainingMs).toSatisfy((ms: number) => ms > 55_000 && ms < 70_000);
      expect(await revert(kv, period)).toMatchObject({ 'a/session': 'done' });
    }));

  test('does not report a key as held whose TTL ran out after the plan', () =>
    withClient(async (kv, cluster) => {
      const { apply } = await plan(kv, await during(kv, () => kv.put('a/1', 'bad', { ttlMs: 2_000 })));
      await cluster.advance(5_000);
      expect(await apply()).toEqual({ 'a/1': 'done' });
    }));

  test('outlasts a compaction, and says which deletes it may have hidden', () =>
    withClient(async (kv) => {
      for (const key of ['a/1', 'a/2', 'a/3', 'a/4']) await kv.put(key, 'old');
      const period = await during(kv, () =>
        kv.batch([{ delete: 'a/1' }, { delete: 'a/2' }, { put: 'a/3', value: 'bad' }, { put: 'a/4', value: 'bad' }]),
      );
      await kv.put('a/2', 'later');
      await kv.delete('a/2');
      const { apply, unverified } = await plan(kv, period);
      await kv.delete('a/4');
      await compactAll(kv);
      await apply();
      expect([await contents(kv), [...unverified]]).toEqual([{ 'a/1': 'old', 'a/3': 'old' }, ['a/1']]);
      await expect(plan(kv, period)).rejects.toMatchObject({ code: 'COMPACTED' });
    }));

  test('handles the largest keys and values, and skips kvorum/', () =>
    withClient(async (kv) => {
      const keys = Array.from({ length: 9 }, (_, at) => `k${at}`.padEnd(4_096, 'x'));
      for (const key of keys) await kv.batch([{ put: key, value: allowLargeValue(Buffer.alloc(1_572_864)) }]);
      const period = await during(kv, async () => {
        await kv.delete({ prefix: 'k' });
        for (const key of ['kvorum/mirror', 'kvorum0']) await kv.put(key, 'new');
      });
      await revert(kv, period, ['k']);
      const found = (await kv.range().all()).map(({ keyText, value }) => [keyText, value.length]);
      expect(found).toEqual([...keys.map((key) => [key, 1_572_864]), ['kvorum/mirror', 3]]);
    }));

  test("needs only the rights to its prefix, also for another user's TTL", async () => {
    const { admin, user } = await accessWorld({ nodes: 1 });
    const { kv } = await user('ada', readWrite('a/e/'));
    await admin.put('a/e/1', 'old', { ttlMs: 100_000 });
    const period = await during(admin, () => admin.delete('a/e/1'));
    expect(await revert(kv, period, ['a/e/'])).toEqual({ 'a/e/1': 'restore' });
  });

  test('recognizes the logs, queues and services that the period changed, also if they are gone', () =>
    withClient(async (kv) => {
      await log(kv, 'a/idle/', schemas).publish(added(1));
      await log(kv, 'a/log:', schemas).publish(added(1));
      const period = await during(kv, async () => {
        await kv.delete({ prefix: 'a/log:' });
        await once(kv, 'a/once/')('id', 1, () => 1);
        await service(kv, 'a/api/').register({ address: 'x:1' });
        for (const key of ['a/plain/about', 'a/plain/e/1', 'a/plain/t/1', 'a/idle/notes']) await kv.put(key, '{}');
      });
      expect((await plan(kv, period)).kit).toEqual([
        { kind: 'service', prefix: 'a/api/' },
        { kind: 'log', prefix: 'a/log:' },
        { kind: 'queue', prefix: 'a/once/' },
      ]);
      expect((await plan(kv, period, ['a/log:e/'])).kit).toEqual([{ kind: 'log', prefix: 'a/log:' }]);
    }));
});

describe('a revert of keys with a TTL', () => {
  test.for(['before', 'after'])('keeps the keys whose old TTL or lease ends %s its plan', (when) =>
    withClient(async (kv, cluster) => {
      for (const key of ['a/deleted', 'a/ttl']) await kv.put(key, 'old', { ttlMs: 5_000 });
      await kv.put('a/leased', 'old', { lease: await kv.grantLease({ ttlMs: 5_000 }) });
      const period = await during(kv, () =>
        kv.batch([{ put: 'a/ttl', value: 'bad' }, { put: 'a/leased', value: 'bad' }, { delete: 'a/deleted' }]),
      );
      const early = await plan(kv, period);
      expect(early.tally.counts.restore).toBe(3);
      await cluster.advance(15_000);
      const outcomes = await (when === 'after' ? early.apply() : revert(kv, period));
      expect(outcomes).toEqual({ 'a/deleted': 'notRestored', 'a/leased': 'ttlEnded', 'a/ttl': 'ttlEnded' });
      expect(await contents(kv)).toEqual({ 'a/leased': 'bad', 'a/ttl': 'bad' });
    }),
  );

  test('returns an overwritten key to its lease, but not one that was deleted in between', () =>
    withClient(async (kv) => {
      const lease = await kv.lease({ ttlMs: 60_000 });
      for (const key of ['a/host', 'a/released']) await kv.put(key, 'old', { lease });
      const period = await during(kv, async () => {
        await kv.delete('a/released');
        for (const key of ['a/host', 'a/released']) await kv.put(key, 'bad');
      });
      expect(await revert(kv, period)).toEqual({ 'a/host': 'restore', 'a/released': 'leased' });
      expect(await contents(kv)).toEqual({ 'a/host': 'old', 'a/released': 'bad' });
      expect((await kv.get('a/host'))?.leaseId).toBe(lease.id);
      expect(await revert(kv, period)).toMatchObject({ 'a/host': 'done' });
    }));

  test.for(['root', 'bob'])("keeps a key of another user's lease, and reverts the others (%s)", async (name) => {
    const { admin, user } = await accessWorld({ nodes: 1 });
    const { kv: ada } = await user('ada', readWrite('a/'));
    const kv = name === 'root' ? admin : (await user(name, readWrite('a/'))).kv;
    await ada.put('a/host', 'old', { lease: await ada.lease({ ttlMs: 60_000 }) });
    const period = await during(admin, () => admin.batch(['a/host', 'a/new'].map((put) => ({ put, value: 'bad' }))));
    expect(await revert(kv, period)).toEqual({ 'a/host': 'leased', 'a/new': 'delete' });
    expect(await contents(kv)).toEqual({ 'a/host': 'bad' });
  });

  test.for(['before', 'after'])('restores on request the keys that a mistaken TTL removes %s its plan', (when) =>
    withClient(async (kv, cluster) => {
      const keys = ['a/expired', 'a/rewritten'];
      for (const key of [...keys, 'a/deleted']) await kv.put(key, 'old');
      const period = await during(kv, async () => {
        for (const key of keys) await kv.put(key, 'old', { ttlMs: 5_000 });
        await kv.put('a/deleted', 'bad');
      });
      const early = await plan(kv, period, ['a/'], { restoresExpired: true });
      await kv.put('a/rewritten', 'later', { ttlMs: 5_000 });
      await kv.delete('a/deleted');
      await cluster.advance(10_000);
      const { tally } = await plan(kv, period);
      expect([tally.counts.changedLater, tally.examples.get('expired')]).toEqual([3, ['a/expired']]);
      await (when === 'after' ? early.apply() : revert(kv, period, ['a/'], { restoresExpired: true }));
      expect([await contents(kv), await kv.count({ prefix: 'a/' })]).toEqual([{ 'a/expired': 'old' }, 1]);
    }),
  );
});

describe('a revert of records that were moved', () => {
  const ids = Array.from({ length: 600 }, (_, at) => String(at).padStart(3, '0'));
  const moveAll = async (kv: KvorumClient, newBytes: number) => {
    await kv.batch(ids.map((id) => ({ put: `a/1/${id}`, value: 'c'.repeat(1_000) })));
    const steps = ids.flatMap((id) => [{ delete: `a/1/${id}` }, { put: `a/2/${id}`, value: 'C'.repeat(newBytes) }]);
    return during(kv, () => kv.batch(steps));
  };
  const countBoth = (kv: KvorumClient) => Promise.all(['a/1/', 'a/2/'].map((prefix) => kv.count({ prefix })));

  test('restores in key order while there is room', () =>
    withClient(async (kv) => {
      const outcomes = await revert(kv, await moveAll(kv, 1_500));
      expect(Object.keys(outcomes)).toEqual(Object.keys(outcomes).sort());
    }));

  test('restores after the deletes on a full store, also without root', async () => {
    const { cluster, admin, user } = await accessWorld({ nodes: 1 });
    const { kv } = await user('ada', readWrite('a/'));
    const period = await moveAll(admin, 1_500);
    setQuota(cluster, 700_000);
    expect([Object.keys(await revert(kv, period)).length, await countBoth(kv)]).toEqual([1_200, [600, 0]]);
  });

  test('deletes nothing if the restores can never fit', () =>
    withClient(async (kv, cluster) => {
      const period = await moveAll(kv, 500);
      setQuota(cluster, 300_000);
      await expect(revert(kv, period)).rejects.toMatchObject({ code: 'NO_SPACE' });
      expect(await countBoth(kv)).toEqual([0, 600]);
    }));
});

test('the period that takes a revert back counts the writes of others, and knows of an earlier run', () =>
  withClient(async (kv) => {
    const steps = Array.from({ length: 600 }, (_, at) => ({ put: `a/${at}`, value: 'bad' }));
    await kv.put('a/0', 'old');
    const period = await during(kv, () => kv.batch(steps));
    const first = await plan(kv, period);
    await expect(first.apply(() => Promise.reject(new Error('interrupted')))).rejects.toThrow('interrupted');
    const second = await plan(kv, period);
    expect(second.tally.revertedEarlier).toBe(250);
    const untilNow = await plan(kv, { from: period.from, to: period.to + 1 });
    expect(untilNow.tally.revertedEarlier).toBe(1);

    let count = 0;
    const run = await during(kv, () =>
      second.apply(async () => {
        if (count++ % 100 === 0) await kv.batch(['a/new', 'b/new'].map((put) => ({ put, value: '' })));
      }),
    );
    const written = periodOfWrites(second.writes(), run) ?? expect.unreachable();
    expect(written).toEqual({ from: run.from + 3, to: run.to - 1 });
    const { revisions } = second.writes();
    expect(await countOtherWrites(new RevertStore(kv), spansOfPrefixes(['a/']), written, revisions)).toBe(2);
  }));

describe('the changes around a time', () => {
  const findStart = async (kv: KvorumClient, cluster: TestCluster, timeMs: number, prefix = 'a/') => {
    const bound = { timeMs, revision: await kv.revisionAt(timeMs) };
    return findStartRevision(new RevertStore(kv), spansOfPrefixes([prefix]), bound, wallTimeOf(cluster));
  };

  test.for([false, true])('are included only within a second of a stamp (compacted: %s)', (isCompacted) =>
    withClient(async (kv, cluster) => {
      await kv.put('a/1', 'first');
      await cluster.advance(2_000);
      const { revision } = await kv.put('a/1', 'stamped');
      await cluster.advance(100);
      const timeMs = wallTimeOf(cluster);
      await cluster.advance(100);
      await kv.delete('a/1');
      await cluster.advance(2_000);
      if (isCompacted) await kv.compact(revision);
      expect(await findStart(kv, cluster, timeMs)).toBe(revision);
      expect(await findStart(kv, cluster, timeMs, 'b/')).toBe(revision + 1);
      expect(await findStart(kv, cluster, timeMs + 1_000)).toBe(revision + 1);
    }),
  );
});
