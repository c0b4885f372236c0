// A mirror copies keys on long etcd leases, and shortens no deadline. The two clusters have separate virtual clocks.

import { expect, test } from 'vitest';
import type { Kvorum } from '../../src/client/index.js';
import { grantEtcdLease } from '../etcd-lease.js';
import { Pair } from './mirror-pair.js';

const [minuteMs, dayMs] = [60_000, 86_400_000];

async function putOnEtcdLease(kv: Kvorum, key: string, ttlMs: number): Promise<number> {
  const lease = await grantEtcdLease(kv, ttlMs);
  await kv.put(key, '1', { lease });
  return lease;
}

/** The time left of each key below `k/`, in whole units. */
async function timesLeft(kv: Kvorum, unitMs = minuteMs): Promise<Record<string, number>> {
  const found: Record<string, number> = {};
  for (const { keyText } of await kv.range({ prefix: 'k/' }).all())
    found[keyText.slice(2)] = Math.round(((await kv.getTtl(keyText))?.remainingMs ?? Infinity) / unitMs);
  return found;
}

test('long etcd leases are copied with their time left, and other leases are not', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  await putOnEtcdLease(source, 'k/year', 365 * dayMs);
  await putOnEtcdLease(source, 'k/registration', 599_000);
  await source.lock('k/lock', { ttlMs: 60 * minuteMs });
  await pair.bring();
  await putOnEtcdLease(source, 'k/cart', 600_000);
  expect(await pair.mirror({ switchOver: true, quietMs: 0 }).ended).toBeUndefined();
  const { year = 0, ...others } = await timesLeft(target);
  expect(others).toEqual({ cart: 10 });
  expect((year + 1) * minuteMs).toBeGreaterThanOrEqual(365 * dayMs);
  expect(year * minuteMs).toBeLessThan(365 * 1.05 * dayMs);
});

test('the longest deadlines are not shortened, and rewriting their keys takes no more leases', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  await source.put('k/cookie', '1', { ttlMs: 400 * dayMs });
  const lease = await putOnEtcdLease(source, 'k/decade', 3_650 * dayMs);
  await pair.bring();
  for (let round = 0; round < 5; round++)
    await source.batch(Array.from({ length: 500 }, (_, at) => ({ put: `k/many/${at}`, value: `${round}`, lease })));
  expect(await pair.mirror({ switchOver: true, quietMs: 0 }).ended).toBeUndefined();
  for (const key of ['k/cookie', 'k/decade', 'k/many/0']) {
    const [original, copy] = [await source.getTtl(key), await target.getTtl(key)];
    expect(copy?.remainingMs).toBeGreaterThanOrEqual(original?.remainingMs ?? Infinity);
  }
  expect((await target.leases()).filter(({ ttlMs }) => ttlMs > 1_000 * dayMs)).toHaveLength(1);
});

test('a running mirror follows a renewal before the copy expires', async () => {
  await using pair = await Pair.start();
  const lease = await putOnEtcdLease(pair.source, 'k/a', 600_000);
  const running = pair.mirror();
  await pair.reached(running, 1);
  await pair.from.advance(minuteMs + 10_000);
  const { modRevision } = (await pair.target.get('k/a')) ?? {};
  await pair.source.keepLeaseAlive(lease);
  await pair.from.advance(minuteMs);
  expect((await pair.target.history('k/a')).map(({ revision }) => revision).slice(1)).toEqual([modRevision]);
  expect((await timesLeft(pair.target))['a']).toBeGreaterThanOrEqual(9);
  expect(await running.end()).toMatchObject({ code: 'ABORTED' });
});

test('a mirror that resumes brings back a renewed key that the target has expired', async () => {
  await using pair = await Pair.start();
  await pair.source.put('k/a', '1', { ttlMs: minuteMs });
  await pair.bring();
  await pair.to.advance(70_000);
  expect(await timesLeft(pair.target)).toEqual({});
  const running = pair.mirror();
  await pair.from.waitFor(async () => (await pair.target.get('k/a')) !== undefined);
  expect(await running.end()).toMatchObject({ code: 'ABORTED' });
});

test('a switch-over takes the renewals and revocations of its quiet period', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  const renewed = await putOnEtcdLease(source, 'k/renewed', 600_000);
  const revoked = await putOnEtcdLease(source, 'k/revoked', 600_000);
  await pair.from.advance(2 * minuteMs);
  const running = pair.mirror({ switchOver: true });
  await pair.reached(running, 1);
  expect(await timesLeft(target)).toEqual({ renewed: 8, revoked: 8 });
  await source.keepLeaseAlive(renewed);
  await source.revokeLease(revoked);
  expect(await running.ended).toBeUndefined();
  expect(await timesLeft(target)).toEqual({ renewed: 10 });
});
