// A busy leader spreads linearizable reads: whole clusters in virtual time, in which every event costs CPU time.

import { expect, onTestFinished, test, vi } from 'vitest';
import type { ReadOptions } from '../../../src/client/options.js';
import { accessWorld, nodeOf, readWrite } from '../../access/world.js';

/** Each client reads in a loop. Without a pause, nine of them saturate the leader. */
async function startFleet({ clientCount = 9, options = {} as ReadOptions, limits = {}, pauseMs = 0 } = {}) {
  const { cluster, admin, user } = await accessWorld();
  const { token } = await user('ada', readWrite('a/'));
  const setLimits = (next: object) => admin.access.putUser({ name: 'ada', roles: ['ada'], limits: next });
  await setLimits(limits);
  const leader = cluster.leader ?? expect.fail();
  const [first = '', second = ''] = cluster.nodes.filter((name) => name !== leader);
  const names = Array.from({ length: clientCount }, (_, index) => `reader${index}`);
  const clients = names.map((name) => cluster.client({ name, token }));
  await Promise.all(clients.map((kv) => kv.put('a/1', 'v')));
  const submits = [leader, first, second].map((name) =>
    vi.spyOn(nodeOf(cluster, name)['services']?.requestService.reads ?? expect.fail(), 'submit'),
  );
  for (const machine of cluster.machines) machine.slowDownCpu(1_000);
  const load = { pauseMs, slowestMs: 0, isStopped: false };
  const loops = clients.map(async (kv) => {
    while (!load.isStopped) {
      const startMs = cluster.now;
      await kv.get('a/1', options);
      load.slowestMs = Math.max(load.slowestMs, cluster.now - startMs);
      if (load.pauseMs > 0) await kv.clock.sleep(load.pauseMs);
    }
  });
  onTestFinished(async () => {
    load.isStopped = true;
    await Promise.all(loops);
  });
  /** After `afterMs`, counts the reads of the first leader and its followers for `forMs`. */
  const count = async (afterMs: number, forMs = 500) => {
    await cluster.advance(afterMs);
    for (const submit of submits) submit.mockClear();
    await cluster.advance(forMs);
    return submits.map(({ mock }) => mock.calls.length);
  };
  const serving = async (afterMs: number, forMs?: number) => (await count(afterMs, forMs)).map((reads) => reads > 0);
  const delay = (node: string, hosts: string[], roundTripMs: number) => {
    const { network } = cluster.machines[0]?.['context'] ?? expect.fail();
    const conditions = { ...network.conditions, latencyUsMin: roundTripMs * 500 };
    for (const host of hosts) {
      network.routeBetween(host, node).conditions = conditions;
      network.routeBetween(node, host).conditions = conditions;
    }
  };
  const eventCount = (kind: 'readsSpread' | 'readsReturned') => nodeOf(cluster, leader).eventCounts.countFor(kind);
  /** Keeps a node from applying entries, as a slow read from its store does, until the result is called. */
  const stall = (name: string) => {
    const applier = nodeOf(cluster, name)['replica']?.['applier'] ?? expect.fail();
    applier['beginFetch']();
    return () => applier['endFetch'](undefined);
  };
  return { cluster, leader, first, second, names, clients, load, count, serving, delay, stall, setLimits, eventCount };
}

type Fleet = Awaited<ReturnType<typeof startFleet>>;
const everyMember = [true, true, true];
const onlyLeader = [true, false, false];
const withoutFirst = [true, false, true];

test('the reads spread once, stay spread while the load lasts, and return afterwards', async () => {
  const { count, serving, load, eventCount } = await startFleet();
  const counts = await count(2_000);
  expect(Math.min(...counts)).toBeGreaterThan(Math.max(...counts) / 2);
  // The leader is no longer saturated, but would be without its followers.
  load.pauseMs = 50;
  expect(await serving(12_000)).toEqual(everyMember);
  expect([eventCount('readsSpread'), eventCount('readsReturned')]).toEqual([2, 0]);
  load.pauseMs = 1_000;
  expect(await serving(11_000, 2_000)).toEqual(onlyLeader);
});

test.each([
  ['a lone caller', { clientCount: 1 }],
  ['a light load', { pauseMs: 200 }],
  ['reads from the leader', { options: { readFrom: 'leader' } }],
  ['serializable reads', { options: { consistency: 'serializable' } }],
  ['a user with a rate limit', { limits: { requestsPerSecond: 100_000 } }],
] as const)('%s: only the leader serves', async (_name, settings) => {
  expect(await (await startFleet(settings)).serving(0, 2_000)).toEqual(onlyLeader);
});

test('a new rate limit ends the routes of its user', async () => {
  const { serving, setLimits } = await startFleet();
  expect(await serving(1_000)).toEqual(everyMember);
  await setLimits({ requestsPerSecond: 100_000 });
  expect(await serving(1_200)).toEqual(onlyLeader);
});

test.each([
  ['the clients', ({ names }: Fleet) => names],
  ['the leader', ({ leader }: Fleet) => [leader]],
])('a follower that is far from %s gets no reads', async (_name, hostsOf) => {
  const fleet = await startFleet({ pauseMs: 1_000 });
  fleet.delay(fleet.first, hostsOf(fleet), 120);
  await fleet.cluster.advance(2_000);
  fleet.load.pauseMs = 0;
  expect(await fleet.serving(0, 4_000)).toEqual(withoutFirst);
});

test('a follower that becomes slow for its clients loses their reads', async () => {
  const { serving, delay, first, names } = await startFleet();
  expect(await serving(1_000)).toEqual(everyMember);
  delay(first, names, 200);
  expect(await serving(1_000, 3_000)).toEqual(withoutFirst);
});

test('a follower that becomes slow for the leader also loses the reads that clients do not time', async () => {
  const { serving, delay, first, leader } = await startFleet({ options: { minRevision: 1 } });
  expect(await serving(1_000)).toEqual(everyMember);
  delay(first, [leader], 150);
  expect(await serving(3_000)).toEqual(withoutFirst);
});

test.each([
  ['is killed', 100, ({ cluster, first }: Fleet) => cluster.kill(first)],
  ['hangs', 600, ({ cluster, first }: Fleet) => cluster.pause(first)],
  ['loses its peers', 600, ({ cluster, leader, first, second }: Fleet) => cluster.partition([first], [leader, second])],
  ['loses its clients', 2_100, ({ cluster, first, names }: Fleet) => cluster.partition([first], names)],
])('when a follower %s, no read takes %i ms', async (_name, limitMs, injectFault) => {
  const fleet = await startFleet();
  expect(await fleet.serving(1_000)).toEqual(everyMember);
  injectFault(fleet);
  expect(await fleet.serving(3_000)).toEqual(withoutFirst);
  expect(fleet.load.slowestMs).toBeLessThan(limitMs);
});

test('a follower that has recovered gets its share again', async () => {
  const { cluster, first, serving } = await startFleet();
  cluster.pause(first);
  expect(await serving(1_000)).toEqual(withoutFirst);
  cluster.resume(first);
  expect(await serving(0, 2_000)).toEqual(withoutFirst);
  expect(await serving(3_000)).toEqual(everyMember);
});

test('after a failover, the new leader spreads the reads', async () => {
  const { cluster, leader, serving, load } = await startFleet();
  expect(await serving(1_000)).toEqual(everyMember);
  cluster.kill(leader);
  expect(await serving(2_000)).toEqual([false, true, true]);
  expect(load.slowestMs).toBeLessThan(500);
});

test('a weaker read at a revision that a follower has returned waits for the leader to apply it', async () => {
  const { cluster, leader, clients, serving, stall } = await startFleet();
  expect(await serving(1_000)).toEqual(everyMember);
  const resume = stall(leader);
  const written = clients[0]?.put('a/1', 'new');
  await cluster.advance(100);
  const values = clients.map(async (kv) => {
    const { revision } = await kv.getWithRevision('a/1');
    return kv.get('a/1', { revision, consistency: 'serializable' }).then((entry) => entry?.text(), String);
  });
  await cluster.advance(200);
  resume();
  await written;
  expect(await Promise.all(values)).toEqual(clients.map(() => 'new'));
});
