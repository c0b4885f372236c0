// The plan and the writes of `kvorum revert`, in a simulated cluster. The command itself is in test/e2e/revert.test.ts.

import { describe, expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { applyPlan } from '../../src/revert/apply.js';
import type { Outcome, Period, PlannedKey } from '../../src/revert/decision.js';
import { spansOfPrefixes } from '../../src/revert/plan.js';
import { prepareRevert, Tally } from '../../src/revert/revert.js';
import { RevertStore } from '../../src/revert/store.js';
import { allowLargeValue } from '../../src/client/copied-value.js';
import { KvorumError, type KvorumClient } from '../../src/client/index.js';
import { log, once, service } from '../../src/kit/index.js';
import { testCluster, type TestCluster } from '../../src/sim/index.js';
import { accessWorld, readWrite } from '../access/world.js';
import { iterations } from '../iterations.js';
import { compactAll } from '../kit/faults.js';
import { added, schemas } from '../kit/log-fixture.js';

const revisionOf = async (kv: KvorumClient): Promise<number> => (await kv.getWithRevision('any')).revision;

async function contents(kv: KvorumClient, prefix = 'a/'): Promise<Record<string, string>> {
  return Object.fromEntries((await kv.range({ prefix }).all()).map((entry) => [entry.keyText, entry.text()]));
}

async function during(kv: KvorumClient, mistake: () => Promise<unknown>): Promise<Period> {
  const from = await revisionOf(kv);
  await mistake();
  return { from, to: await revisionOf(kv) };
}

async function plan(kv: KvorumClient, period: Period, prefixes = ['a/']) {
  const store = new RevertStore(kv);
  const keys: PlannedKey[] = [];
  const storage = { append: async (some: readonly PlannedKey[]) => void keys.push(...some), read: () => keys };
  const spans = spansOfPrefixes(prefixes);
  const planRevision = await store.currentRevision(spans[0]?.start ?? '');
  const kit = await prepareRevert(store, { spans, period, planRevision, storage, tally: new Tally() });
  const unverified = new Set<string>();
  const apply = async (): Promise<Record<string, Outcome>> => {
    const outcomes: Record<string, Outcome> = {};
    await applyPlan(store, keys, {
      to: period.to,
      planRevision,
      onDecided: ({ planned, outcome }, mayHideDelete) => {
        outcomes[planned.key] = outcome;
        if (mayHideDelete) unverified.add(planned.key);
      },
    });
    return outcomes;
  };
  return { kit, apply, unverified };
}

const revert = async (...given: Parameters<typeof plan>) => (await plan(...given)).apply();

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
        'a/overwritten': 'notRestored',
        'a/released': 'notRestored',
        'a/session': 'restore',
        'a/taken': 'leased',
      });
      expect(await contents(kv)).toEqual({ 'a/held': 'bad', 'a/session': 'old', 'a/taken': 'bad' });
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

const seeds = Array.from({ length: iterations(60, 4) }, (_, at) => at + 1);

test.for(seeds)('a revert under faults and concurrent writers matches its model (seed %i)', async (seed) => {
  await using cluster = await testCluster({ nodes: 3, seed });
  const random = new Prng(seed);
  const kv = cluster.client({ name: 'writer', timeoutMs: 50_000 });
  const reverter = cluster.client({ name: 'reverter', timeoutMs: 400 });
  const keys = Array.from({ length: 900 }, (_, at) => `a/${at}`);
  const scramble = (value: string) =>
    kv.batch(
      keys.filter(() => random.chance(0.6)).map((key) => (random.chance(0.6) ? { put: key, value } : { delete: key })),
    );
  await scramble('old');
  const model = await contents(kv);
  const period = await during(kv, () => scramble('bad').then(() => scramble('worse')));

  // The last change that a writer makes to a key must be its final state, whenever the revert runs.
  let [isReverting, count] = [true, 0];
  const deletedLater = new Set<string>();
  const write = async (own: readonly string[]): Promise<void> => {
    while (isReverting && count < 400) {
      const key = random.pick(own);
      if (random.chance(0.7)) {
        model[key] = `later ${count++}`;
        deletedLater.delete(key);
        await kv.put(key, model[key]);
      }
      if (random.chance(0.5) && (await kv.delete(key)).deleted > 0) {
        delete model[key];
        deletedLater.add(key);
      }
      await cluster.advance(random.integer(0, 40));
    }
  };
  const writers = [0, 1].map((parity) => write(keys.filter((_, at) => at % 2 === parity)));
  const injectFault = async (): Promise<void> => {
    await cluster.advance(random.integer(0, 30));
    const leader = await cluster.waitFor(() => cluster.leader);
    const isCrash = random.chance(0.5);
    if (isCrash) cluster.crash(leader);
    else for (const node of cluster.nodes) cluster.cut(node, 'reverter');
    await cluster.advance(random.integer(300, 2_000));
    if (isCrash) cluster.restart(leader);
    cluster.heal();
  };

  const unverified = new Set<string>();
  for (let run = 0; isReverting; run++) {
    const prepared = await plan(reverter, period).catch((error: unknown) => {
      if (!KvorumError.is(error) || !error.retryable) throw error;
    });
    if (prepared === undefined) continue;
    const isLast = run >= 2 && count > 20;
    if (isLast && seed % 2 === 0) await compactAll(kv);
    // The first run also meets a fault that outlasts its retries.
    const faults = isLast ? undefined : run === 0 && seed % 3 === 0 ? cutOff(cluster, random) : injectFault();
    const [result] = await Promise.allSettled([prepared.apply(), faults]);
    if (result.status === 'rejected')
      expect(result.reason).toMatchObject({ code: expect.stringMatching(/TIMEOUT|UNAVAIL/) });
    for (const key of prepared.unverified) unverified.add(key);
    isReverting = !isLast;
  }
  await Promise.all(writers);
  const actual = await contents(kv);
  for (const key of unverified) if (deletedLater.has(key)) delete actual[key];
  expect(actual).toEqual(model);
  expect(count).toBeGreaterThan(20);
  cluster.check();
});

async function cutOff(cluster: TestCluster, random: Prng): Promise<void> {
  await cluster.advance(random.integer(0, 20));
  cluster.partition(['reverter'], cluster.nodes);
  await cluster.advance(6_000);
  cluster.heal();
}
