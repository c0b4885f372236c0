// Reading, changing and keeping the TTL of a key, across users, limits and a restore.

import { expect, test } from 'vitest';
import { z } from 'zod';
import type { Kvorum } from '../../src/client/index.js';
import { testCluster } from '../../src/testing/index.js';
import { accessWorld, codeOf, readWrite } from '../access/world.js';
import { lowerLeaseLimits } from '../kv/lease-limits.js';

const minuteMs = 60_000;
const ttlMs = 2 * minuteMs;

/** The time left of each key in whole minutes; `null` for a permanent key. */
async function minutesLeft(kv: Kvorum): Promise<Record<string, number | null>> {
  const found: Record<string, number | null> = {};
  for (const { keyText } of await kv.range().all()) {
    const remainingMs = (await kv.getTtl(keyText))?.remainingMs ?? null;
    found[keyText] = remainingMs === null ? null : Math.round(remainingMs / minuteMs);
  }
  return found;
}

test('another user reads, keeps, sets and removes a TTL, and the other keys of the lease are unchanged', async () => {
  const world = await accessWorld({ nodes: 1 });
  const { kv: web } = await world.user('web', readWrite('c/'));
  const { kv } = await world.user('checkout', readWrite('c/'));
  await web.batch(
    ['update', 'put', 'transact', 'set', 'remove', 'other'].map((id) => ({ put: `c/${id}`, value: '1', ttlMs })),
  );
  await world.cluster.advance(minuteMs);
  expect((await kv.getTtl('c/other'))?.remainingMs).toSatisfy((left: number) => left > 59_000 && left < 66_000);
  expect(await kv.update('c/update', () => '2')).toEqual(await kv.get('c/update'));
  await kv.put('c/put', '2', { keepLease: true });
  await kv.transact((tx) => tx.put('c/transact', '2', { keepLease: true }));
  await kv.setTtl('c/set', 5 * minuteMs);
  await kv.setTtl('c/remove', null);
  expect(await minutesLeft(world.admin)).toEqual({
    'c/update': 1,
    'c/put': 1,
    'c/transact': 1,
    'c/set': 5,
    'c/remove': null,
    'c/other': 1,
  });
  await world.cluster.advance(70_000);
  expect((await kv.range({ prefix: 'c/' }).all()).map((entry) => entry.keyText + entry.text())).toEqual([
    'c/remove1',
    'c/set1',
  ]);
});

test("an undo restores another user's keys with the time that their TTLs have left", async () => {
  const world = await accessWorld({ nodes: 1 });
  const { kv: web } = await world.user('web', readWrite('c/'));
  const { kv } = await world.user('support', readWrite('c/'));
  await web.batch([
    { put: 'c/deleted', value: '1', ttlMs },
    { put: 'c/overwritten', value: '1', ttlMs: 2 * ttlMs },
    { put: 'c/permanent', value: '1' },
    { put: 'c/leased', value: '1', lease: await web.grantLease({ ttlMs }) },
  ]);
  const { revision } = await kv.batch([
    { delete: 'c/deleted' },
    { put: 'c/overwritten', value: '2' },
    { put: 'c/permanent', value: '2', ttlMs },
    { delete: 'c/leased' },
  ]);
  await world.cluster.advance(minuteMs);
  await kv.undo(revision, { prefix: 'c/' });
  expect(await minutesLeft(world.admin)).toEqual({
    'c/deleted': 1,
    'c/overwritten': 3,
    'c/permanent': null,
  });
});

test('setTtl is a conditional write that creates no key, also in a collection', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const carts = cluster.client().collection('carts/', z.number());
  expect([await carts.setTtl('a', ttlMs), await carts.setTtl('a', null), await carts.getTtl('a')]).toEqual([
    undefined,
    undefined,
    undefined,
  ]);
  expect(await codeOf(carts.setTtl('a', ttlMs, { ifRevision: 1 }))).toBe('CONFLICT');
  const { revision } = await carts.put('a', 7);
  expect(await carts.getTtl('a')).toEqual({ remainingMs: null, modRevision: revision, leaseId: 0 });
  expect(await carts.setTtl('a', ttlMs, { ifRevision: revision })).toEqual({ revision: revision + 1 });
  expect(await codeOf(carts.setTtl('a', null, { ifRevision: revision }))).toBe('CONFLICT');
  expect(await codeOf(carts.setTtl('a', null, { guard: { key: 'none', token: 1 } }))).toBe('GUARD_FAILED');
  expect(await codeOf(carts.setTtl('a', undefined as never))).toBe('INVALID_ARGUMENT');
  expect([(await carts.get('a'))?.value, await minutesLeft(cluster.client())]).toEqual([7, { 'carts/a': 2 }]);
});

test('update sets a given TTL at every write, and an increment only when it creates its counter', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  await kv.batch(['old', 'deleted'].map((put) => ({ put, value: '1' })));
  for (const options of [{ ttlMs }, { ttlMs: 5 * minuteMs }]) {
    expect((await kv.update('update', () => '1', options))?.leaseId).toBe((await kv.get('update'))?.leaseId);
    await kv.batch([
      { increment: 'step', ...options },
      { increment: 'old', ...options },
    ]);
    await kv.transact((tx) => {
      tx.increment('scope', 1, options);
      tx.increment('scope');
      tx.delete('deleted');
      tx.increment('deleted', 1, options);
      tx.put('kept', '1', options);
      tx.put('kept', '2', { keepLease: true });
    });
  }
  expect(await minutesLeft(kv)).toEqual({ update: 5, step: 2, old: null, scope: 2, deleted: 5, kept: 5 });
  expect((await kv.get('scope'))?.text()).toBe('4');
});

test('a call rejects a ttlMs that it cannot apply', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const given = { ttlMs } as never;
  const calls = [
    () => kv.delete('a', given),
    () => kv.batch([{ put: 'a', value: '' }], given),
    () => kv.batch([{ append: 'a', value: '', ttlMs }]),
    () => kv.put('a', '', { ttlMs, keepLease: true }),
    () => kv.queue('jobs').push('', given),
    () => kv.transact((tx) => tx.put('a', ''), given),
  ];
  for (const call of calls) await expect(call()).rejects.toThrow('ttlMs');
  const deleting = kv.transact((tx) => tx.delete(...(['a', given] as unknown as [string])));
  await expect(deleting).rejects.toThrow('delete takes one argument');
  expect(await kv.count()).toBe(0);
});

test('a user whose keys fill its limit of leases is warned, and still takes a lock', async () => {
  const world = await accessWorld({ nodes: 1 });
  const { kv } = await world.user('web', readWrite('s/'));
  await world.admin.access.putUser({ name: 'web', roles: ['web'], limits: { leases: 5 } });
  const outcomes: string[] = [];
  for (let at = 0; at < 6; at++) {
    const code = await codeOf(kv.put(`s/${at}`, '', { ttlMs: ttlMs * 2 ** at }));
    const { trouble = '' } = (await world.admin.status()).nodes[0] ?? {};
    outcomes.push(`${code} ${/(\d) of the 5 leases that the user web/.exec(trouble)?.[1] ?? '-'}`);
  }
  expect(outcomes).toEqual(['OK -', 'OK -', 'OK -', 'OK 4', 'OK 5', 'LEASE_LIMIT 5']);
  expect(await kv.withLock('s/lock', () => 'held')).toBe('held');
});

test.each([0, minuteMs])(
  'a key of two minutes survives a restore after %i ms, and expires on time',
  async (delayMs) => {
    await using cluster = await testCluster();
    const kv = cluster.client();
    const dueMs = cluster.now + ttlMs;
    await kv.put('voucher', '50', { ttlMs });
    await kv.put('registration', '', { lease: await kv.grantLease({ ttlMs: 10 * ttlMs }) });
    const chunks: Uint8Array[] = [];
    for await (const chunk of await kv.backup()) chunks.push(chunk);
    await cluster.advance(delayMs);
    await cluster.restore(chunks);
    const restored = cluster.client();
    await restored.update('voucher', () => '40');
    await cluster.advance(dueMs - cluster.now - 100);
    expect(await minutesLeft(restored)).toEqual({ voucher: 0 });
    await cluster.advance(10_000);
    expect(await restored.count()).toBe(0);
  },
);

test('undo gives each key its old lifetime, and lists the deleted keys that cannot have it', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const lease = await kv.lease({ ttlMs });
  await kv.batch([
    ...['claim', 'detached', 'updated'].map((put) => ({ put, value: 'old', lease })),
    { put: 'códe', value: 'old', ttlMs: 1_000 },
    { put: 'user', value: 'old' },
    { put: 'voucher', value: 'old', ttlMs },
  ]);
  const { revision } = await kv.batch([
    ...['claim', 'códe', 'user', 'voucher'].map((key) => ({ delete: key })),
    { put: 'detached', value: 'new' },
    { put: 'updated', value: 'new', lease },
  ]);
  await cluster.advance(2_000);
  expect(await kv.undo(revision)).toEqual({ revision: revision + 1, keys: 4, skipped: ['claim', 'códe'] });
  expect(await minutesLeft(kv)).toMatchObject({ user: null, voucher: 2 });
  const onLease = { value: Buffer.from('old'), leaseId: lease.id };
  for (const entry of await kv.getMany(['detached', 'updated']))
    expect({ value: Buffer.from(entry?.value ?? []), leaseId: entry?.leaseId }).toEqual(onLease);
  expect(await kv.count()).toBe(4);
});

test.each(['TTL', 'lease'])('undo changes nothing if the %s of an overwritten key has ended', async (kind) => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  await kv.put('code', 'old', kind === 'TTL' ? { ttlMs: 1_000 } : { lease: await kv.grantLease({ ttlMs: 1_000 }) });
  const { revision } = await kv.batch(['code', 'user'].map((put) => ({ put, value: 'new' })));
  await cluster.advance(10_000);
  await expect(kv.undo(revision)).rejects.toMatchObject({
    code: 'CONFLICT',
    message: expect.stringMatching(/has ended since, among code; nothing was changed; .* kvorum revert/),
  });
  expect((await kv.range().all()).map((entry) => entry.text())).toEqual(['new', 'new']);
});

test('undo leaves a deleted key that its holder has created again', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const lease = await kv.lease({ ttlMs });
  await kv.put('worker', 'old', { lease });
  const { revision } = await kv.delete('worker');
  await kv.put('worker', 'new', { lease });
  expect(await kv.undo(revision)).toMatchObject({ keys: 0, skipped: ['worker'] });
  expect((await kv.get('worker'))?.text()).toBe('new');
});

test("a key's TTL is rounded up in every kind of write, but not that of a lease", async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  await kv.put('put', '', { ttlMs: 0.5 });
  await kv.increment('increment', 1, { ttlMs: 999 });
  await kv.update('update', () => '', { ttlMs: 1_000.5 });
  await kv.batch([
    { put: 'batch', value: '', ttlMs: 1 },
    { put: 'setTtl', value: '' },
  ]);
  await kv.setTtl('setTtl', 2.5);
  await cluster.advance(900);
  expect(await kv.count()).toBe(5);
  await cluster.advance(600);
  expect(await kv.count()).toBe(0);
  expect(await codeOf(kv.lease({ ttlMs: 999 }))).toBe('INVALID_ARGUMENT');
});

test('the owner of a TTL lease needs rights to its keys to list or delete them', async () => {
  const { admin, user } = await accessWorld({ nodes: 1 });
  const { kv } = await user('web', readWrite('c/'));
  await kv.put('c/1', '', { ttlMs });
  const { leaseId } = (await kv.get('c/1')) ?? expect.unreachable();
  const codesWith = async (grant: { prefix: string; write?: boolean }) => {
    await admin.access.putRole({ name: 'web', grants: [{ ...grant, read: true }] });
    return [await codeOf(kv.leaseKeys(leaseId)), await codeOf(kv.revokeLease(leaseId))];
  };
  expect(await codesWith({ prefix: 'public/' })).toEqual(['DENIED', 'DENIED']);
  expect(await codesWith({ prefix: 'c/' })).toEqual(['OK', 'DENIED']);
  expect(await codesWith({ prefix: 'c/', write: true })).toEqual(['OK', 'INVALID_ARGUMENT']);
});

test.each([{ leasesMax: 4 }, { leaseTableBytesMax: 1_500 }])(
  'one key is rewritten beyond the limit %o while nodes crash and are replaced',
  async (limits) => {
    lowerLeaseLimits(limits);
    await using cluster = await testCluster();
    const kv = cluster.client();
    await kv.put('kept', '', { ttlMs: 600 * minuteMs });
    for (let run = 0; run < 24; run++) {
      // The client returns to leases that it remembers, and that have been evicted meanwhile.
      await kv.batch([{ put: 'job', value: '', ttlMs: 2 ** (run % 8) * 10 * minuteMs }]);
      if (run === 12) await cluster.replace('n1');
      if (run % 5 > 0) continue;
      const { leader } = cluster;
      cluster.crash(leader);
      cluster.restart(leader);
    }
    expect(await kv.count()).toBe(2);
    expect((await kv.leases()).length).toBeLessThanOrEqual(5);
  },
);

test('a transaction on a known lease evicts empty leases that fill the table', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  for (const factor of [8, 4, 2, 100]) await kv.put('a', '', { ttlMs: factor * ttlMs });
  lowerLeaseLimits({ leaseTableBytesMax: 1_000 });
  expect(await codeOf(kv.batch([{ put: 'b', value: '', ttlMs: 100 * ttlMs }]))).toBe('OK');
});

test('a transaction whose leases evict each other fails with LEASE_LIMIT', async () => {
  lowerLeaseLimits({ leasesMax: 1 });
  await using cluster = await testCluster({ nodes: 1 });
  const steps = [1, 2].map((factor) => ({ put: `k${factor}`, value: '', ttlMs: factor * ttlMs }));
  await expect(cluster.client().batch(steps)).rejects.toMatchObject({ code: 'LEASE_LIMIT', outcome: 'none' });
});

test('skip with expireTtls ages the existing TTLs once, on every node, and no lock', async () => {
  await using cluster = await testCluster();
  const kv = cluster.client();
  const lock = await kv.lock('lock');
  const weekMs = 7 * 86_400_000;
  const keys = async () => (await kv.range({ prefix: 'v/' }).all()).map(({ keyText }) => keyText);
  await kv.put('v/old', '', { ttlMs: weekMs });
  await cluster.skip(2 * weekMs);
  const { leader = '' } = cluster;
  // The first attempt goes to a leader that cannot commit it.
  cluster.partition(
    [leader],
    cluster.nodes.filter((node) => node !== leader),
  );
  await cluster.skip(0.6 * weekMs, { expireTtls: true });
  cluster.crash(leader);
  cluster.heal();
  await kv.put('v/new', '', { ttlMs: weekMs });
  expect(await keys()).toEqual(['v/new', 'v/old']);
  await cluster.skip(0.6 * weekMs, { expireTtls: true });
  expect(await keys()).toEqual(['v/new']);
  cluster.restart(leader);
  await cluster.advance(2_000);
  const states = cluster.machines.map(({ node }) => node?.stateMachine?.leaseCount('ttl'));
  expect(states).toEqual([1, 1, 1]);
  expect(await codeOf(kv.put('guarded', '', { guard: lock }))).toBe('OK');
});
