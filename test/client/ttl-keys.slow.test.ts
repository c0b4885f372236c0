// Keys with a `ttlMs`: they share few leases, never expire early, and work in every kind of transaction.

import { describe, expect, test } from 'vitest';
import { KvorumError, type Kvorum } from '../../src/client/index.js';
import { SharedLeases } from '../../src/client/leases/shared-leases.js';
import { TtlKeys } from '../../src/client/leases/ttl-keys.js';
import { errorOf } from '../errors.js';
import { nodes, watchUnhandled, withCluster } from '../testing/test-cluster-fixture.js';
import { Harness } from './harness.js';

watchUnhandled();

const dayMs = 86_400_000;
const ttlMsMax = 30 * dayMs;

/** Shared leases over a clock of the test and a cluster that only notes when each lease ends. */
function model() {
  const { engine, world } = new Harness();
  const leases: { ttlMs: number; endMs: number }[] = [];
  const shared = new SharedLeases(engine, {
    grant: (ttlMs) => Promise.resolve(leases.push({ ttlMs, endMs: world.nowMs + ttlMs })),
    renew: (id) => {
      const lease = leases[id - 1] ?? expect.unreachable();
      lease.endMs = world.nowMs + lease.ttlMs;
      return Promise.resolve();
    },
  });
  const write = async (ttlMs: number) => {
    const reservation = shared.reserve([ttlMs], world.nowMs + 1_000);
    await reservation.leases[0]?.whenReady;
    reservation.release();
    const lease = leases[(reservation.leases[0]?.id ?? 0) - 1] ?? expect.unreachable();
    return { lease, ttlMs, dueMs: world.nowMs + ttlMs, endMsAtWrite: lease.endMs };
  };
  return { engine, world, leases, write };
}

describe('shared leases', () => {
  const patterns: [string, number, (random: number, elapsedMs: number) => number][] = [
    ['any TTL', 1_000, (random) => Math.floor(1_000 * (ttlMsMax / 1_000) ** random)],
    ['the longest TTL', 40, () => ttlMsMax],
    ['nearly the longest TTL', 60, (random) => ttlMsMax - Math.floor(random * 2 * dayMs)],
    ['a TTL with jitter', 50, (random) => 3_600_000 + Math.floor(random * 60_000)],
    ['a fixed date', 250, (_random, elapsedMs) => 20 * dayMs - elapsedMs],
  ];

  test.each(patterns)('%s: few leases, no key early, none more than a twentieth late', async (_, max, ttlOf) => {
    const { world, leases, write } = model();
    const keys = [];
    for (let at = 0; at < 10_000; at++) {
      world.nowMs += at % 100 === 0 ? 3 * 3_600_000 : world.random.fraction() < 0.5 ? 0 : 7;
      keys.push(await write(ttlOf(world.random.fraction(), world.nowMs)));
    }
    expect(leases.filter(({ endMs }) => endMs > world.nowMs).length).toBeLessThan(max);
    expect(leases.filter(({ ttlMs }) => ttlMs < 1_000 || ttlMs > ttlMsMax)).toEqual([]);
    expect(keys.filter(({ endMsAtWrite, dueMs }) => endMsAtWrite < dueMs)).toEqual([]);
    expect(keys.filter(({ lease, dueMs, ttlMs }) => lease.endMs > dueMs + ttlMs / 20)).toEqual([]);
  });

  test('overwriting keys does not use up a lease', async () => {
    const { leases, write } = model();
    for (let at = 0; at < 20_001; at++) await write(dayMs);
    expect(leases).toHaveLength(1);
  });

  test('a lease is not shared across a suspension of the machine', async () => {
    const { engine, write } = model();
    const before = await write(3_600_000);
    engine.elapsedMs = () => 1_800_000;
    expect((await write(3_600_000)).lease).not.toBe(before.lease);
  });

  test('keys with the longest TTL renew their lease', () =>
    withCluster(async (kv, cluster) => {
      await kv.put('a', '', { ttlMs: ttlMsMax });
      await cluster.advance(5_000);
      await kv.put('b', '', { ttlMs: ttlMsMax });
      const leases = await kv.leases();
      expect(leases).toMatchObject([{ keys: 2 }]);
      expect(leases[0]?.remainingMs).toBeGreaterThan(ttlMsMax - 1_000);
    }));

  test.each([dayMs, ttlMsMax])('a lease that was revoked is replaced (%i ms)', (ttlMs) =>
    withCluster(async (kv) => {
      await kv.put('a', '', { ttlMs });
      const leaseId = (await kv.get('a'))?.leaseId ?? 0;
      await kv.delete('a');
      await kv.revokeLease(leaseId);
      await kv.batch([{ put: 'b', value: '', ttlMs }]);
      expect(await kv.leases()).toMatchObject([{ keys: 1 }]);
    }),
  );

  test('a transaction replaces only the lease that was revoked', () =>
    withCluster(async (kv) => {
      const steps = [
        { put: 'a', value: '', ttlMs: dayMs },
        { put: 'b', value: '', ttlMs: 10 * dayMs },
      ];
      await kv.batch(steps);
      const [kept, revoked] = await kv.getMany(['a', 'b']);
      await kv.delete('b');
      await kv.revokeLease(revoked?.leaseId ?? 0);
      await kv.batch(steps);
      expect((await kv.get('a'))?.leaseId).toBe(kept?.leaseId);
      expect(await kv.leases()).toMatchObject([{ keys: 1 }, { keys: 1 }]);
    }));

  test('a batch that does not fit into a lease gets another one', () =>
    withCluster(async (kv) => {
      for (const name of ['a', 'b'])
        await kv.batch(Array.from({ length: 5_001 }, (_, at) => ({ put: name + at, value: '', ttlMs: dayMs })));
      expect(await kv.leases()).toMatchObject([{ keys: 5_001 }, { keys: 5_001 }]);
    }));

  test('a lease is replaced whatever the message of the refusal', async () => {
    let granted = 0;
    const timedKeys = new TtlKeys(new Harness().engine, {
      grant: () => Promise.resolve(++granted),
      renew: () => Promise.resolve(),
      countKeys: () => Promise.resolve(undefined),
    });
    const timed = { ttlsMs: [dayMs], isTransaction: true, timeoutMs: 1_000, signal: undefined };
    const used = await timedKeys.write({ ...timed, addErrorContext: (error) => error }, (leaseOf) =>
      leaseOf(dayMs) === 1
        ? Promise.reject(new KvorumError('LEASE_NOT_FOUND', 'any text'))
        : Promise.resolve(leaseOf(dayMs)),
    );
    expect(used).toBe(2);
  });

  test('a lease that is full is replaced', () =>
    withCluster(async (kv) => {
      // These fill the lease's 4 MiB of keys.
      const keys = Array.from({ length: 1_200 }, (_, at) => String(at).padEnd(4_096, '.'));
      while (keys.length > 0) await kv.batch(keys.splice(0, 400).map((put) => ({ put, value: '', ttlMs: dayMs })));
      await kv.put('last', '', { ttlMs: dayMs });
      expect((await kv.leases()).map(({ keys: count }) => count).sort()).toEqual([1, 1_200]);
    }));
});

describe('ttlMs', () => {
  const steps = [
    { put: 'short', value: '', ttlMs: 2_000 },
    { put: 'long', value: '', ttlMs: 60_000 },
    { put: 'plain', value: '' },
  ];
  const writers: [string, (kv: Kvorum) => Promise<unknown>][] = [
    ['batch', (kv) => kv.batch(steps)],
    ['txn', (kv) => kv.txn({ compare: [{ key: 'a', exists: true }], failure: [{ transaction: { success: steps } }] })],
    [
      'transact',
      (kv) =>
        kv.transact((scope) => {
          scope.put('plain', '', { ttlMs: 1_000 });
          for (const { put, value, ttlMs } of steps) scope.put(put, value, { ttlMs });
        }),
    ],
  ];

  test.each(writers)('expires the keys of %s, each after its own TTL', (_name, write) =>
    withCluster(async (kv, cluster) => {
      const keys = async (): Promise<string[]> => (await kv.range().all()).map(({ keyText }) => keyText);
      await write(kv);
      await cluster.advance(1_800);
      expect(await keys()).toEqual(['long', 'plain', 'short']);
      await cluster.advance(2_000);
      expect(await keys()).toEqual(['long', 'plain']);
    }),
  );

  test('works with putStamped and with previous', () =>
    withCluster(async (kv) => {
      await kv.put('a', 'old');
      const success = [
        { putStamped: 'log/', value: '', ttlMs: dayMs },
        { put: 'a', value: 'new', ttlMs: dayMs, previous: true },
      ];
      const { results } = await kv.txn({ success });
      expect(results[1]?.previous?.text()).toBe('old');
      expect(await kv.leases()).toMatchObject([{ id: results[0]?.entry?.leaseId, keys: 2 }]);
    }));

  test('grants no lease for a transaction that is refused before it is sent', () =>
    withCluster(async (kv) => {
      const large = ['a', 'b', 'c'].map((put) => ({ put, value: new Uint8Array(2 ** 20), ttlMs: dayMs }));
      expect((await errorOf(kv.batch(large))).code).toBe('TOO_LARGE');
      const both = await errorOf(kv.batch([{ put: 'a', value: '', ttlMs: dayMs, lease: 1 }]));
      expect(both.message).toContain('exclude each other');
      expect(await kv.leases()).toEqual([]);
    }));

  test('does not replace its lease when a lease of the caller is missing', () =>
    withCluster(async (kv) => {
      const mixed = [...steps.slice(1), { put: 'a', value: '', lease: 7 }];
      expect((await errorOf(kv.batch(mixed))).code).toBe('LEASE_NOT_FOUND');
      expect(await kv.leases()).toHaveLength(1);
    }));

  test('has the outcome none when only the grant of the lease is in doubt', () =>
    withCluster(async (kv, cluster) => {
      await kv.put('warm', '');
      for (const node of nodes) cluster.cut(node, 'c1');
      const error = await errorOf(kv.put('a', '', { ttlMs: dayMs, timeoutMs: 500 }));
      expect(error).toMatchObject({ outcome: 'none', details: { operation: 'put', key: 'a' } });
    }));
});
