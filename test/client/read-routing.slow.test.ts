// Read routing: linearizable reads prefer the leader unless a follower is measurably faster, and nearby nodes
// share `nearest` reads. Time is virtual, n1 leads, and requests are built from options as the public client
// builds them.

import { expect, test } from 'vitest';
import type { ReadOptions } from '../../src/client/options.js';
import { buildGet } from '../../src/client/keys/read-requests.js';
import type { ClusterNode } from './fake-cluster.js';
import { Harness } from './harness.js';

class Reader extends Harness {
  /** What each get took. */
  readonly timesMs: number[] = [];
  readonly roundTripsMs: number[];

  /** By node. `followerMs`: what a get takes at a follower besides. */
  constructor(roundTripsMs: number[], followerMs: number) {
    super();
    const { cluster, world } = this;
    this.roundTripsMs = roundTripsMs;
    world.latencyMs = (address) => (roundTripsMs[cluster.endpoints.indexOf(address)] ?? 0) / 2;
    for (const node of cluster.nodes.slice(1)) node.getMs = followerMs;
    world.run(1_000);
  }

  get near(): ClusterNode {
    return this.cluster.nodes[1] as ClusterNode;
  }

  /** Sends `count` gets in sequence, and returns how many each node received. */
  read(count: number, options: ReadOptions = {}, pauseMs = 0): number[] {
    const { cluster, engine, world } = this;
    for (const { received } of cluster.nodes) received.length = 0;
    const kinds = new Set<string>();
    let left = count;
    const next = (): void => {
      const startMs = world.nowMs;
      engine.submit(buildGet('k', options), 10_000, (result) => {
        kinds.add('kind' in result ? result.kind : result.code);
        this.timesMs.push(world.nowMs - startMs);
        if (--left > 0) world.at(world.nowMs + pauseMs, next);
      });
    };
    next();
    while (left > 0) world.run(10);
    expect([...kinds]).toEqual(['getResponse']);
    return cluster.nodes.map(({ received }) => received.filter(({ kind }) => kind === 'get').length);
  }
}

/** Far from the leader, and reading from n2 in 22 ms instead of 80. */
function withFollower(): Reader {
  const reader = new Reader([80, 2, 200], 20);
  reader.read(300);
  expect(reader.read(10)).toEqual([0, 10, 0]);
  return reader;
}

test('a follower that is clearly quicker gets the reads, and nodes that are far are not tried', () => {
  expect(withFollower().read(1_000)).toEqual([0, 1_000, 0]);
});

test.each<ReadOptions>([{ readFrom: 'leader' }, { consistency: 'serializable' }, { consistency: 'leaderLease' }])(
  'reads with %o stay with the leader',
  (options) => expect(withFollower().read(300, options)).toEqual([300, 0, 0]),
);

test.each([0, 50])('among equally near nodes none is tried, when the leader takes %i ms', (getMs) => {
  const reader = new Reader([2, 2, 2], 0);
  (reader.cluster.leader as ClusterNode).getMs = getMs;
  expect(reader.read(600, {}, 30)).toEqual([600, 0, 0]);
});

test('a slightly faster follower is tried but not chosen, yet stays preferred if it already was', () => {
  expect(new Reader([80, 2, 200], 62).read(600)).toEqual([598, 2, 0]);
  const reader = withFollower();
  reader.near.getMs = 62;
  expect(reader.read(200)).toEqual([0, 200, 0]);
});

test('a follower that is near and slow does not show in the 99th percentile of a quiet client', () => {
  const reader = new Reader([80, 2, 200], 500);
  expect(reader.read(600, {}, 6_000)).toEqual([598, 2, 0]);
  expect(reader.timesMs.filter((timeMs) => timeMs > 80)).toHaveLength(2);
});

test('a busy client tries no more often than time allows', () => {
  const reader = new Reader([16, 2, 200], 50);
  // The 256th get is in the fifth second, the 512th less than five after it.
  expect(reader.read(550)).toEqual([549, 1, 0]);
});

test('a node that has fallen silent is not tried', () => {
  const reader = new Reader([80, 2, 200], 20);
  reader.read(250);
  reader.near.isFrozen = true;
  reader.read(100);
  expect(Math.max(...reader.timesMs)).toBe(80);
});

test('a read at a follower that falls silent goes to the leader before the follower is given up', () => {
  const reader = withFollower();
  reader.near.isFrozen = true;
  expect(reader.read(1)[0]).toBe(1);
  expect(reader.timesMs.at(-1)).toBeLessThan(2_200);
});

test('a follower that no get has measured for a minute loses the reads', () => {
  const reader = withFollower();
  reader.world.run(60_000);
  expect(reader.read(1)).toEqual([1, 0, 0]);
});

test('a follower that has become slow loses the reads', () => {
  const reader = withFollower();
  reader.near.getMs = 150;
  expect(reader.read(100)).toEqual([98, 2, 0]);
});

test('a follower that is behind loses the reads', () => {
  const reader = withFollower();
  reader.cluster.refuse = (node) => (node === reader.near ? { code: 'UNAVAILABLE', outcome: 'none' } : undefined);
  expect(reader.read(100)).toEqual([100, 1, 0]);
});

test('a follower that was connected anew has to be tried again', () => {
  const reader = withFollower();
  reader.near.breakLinks();
  reader.world.run(2_000);
  expect(reader.read(100)).toEqual([100, 0, 0]);
});

test('a leader that has come near gets the reads back', () => {
  const reader = withFollower();
  reader.roundTripsMs[0] = 2;
  reader.read(600, {}, 500);
  expect(reader.read(100)).toEqual([100, 0, 0]);
});

test('a leader that has gone far away loses them, although its connection is never idle', () => {
  const reader = new Reader([2, 2, 200], 20);
  reader.read(10);
  reader.roundTripsMs[0] = 80;
  reader.read(300);
  expect(reader.read(100)).toEqual([0, 100, 0]);
});

test('a new leader gets the reads', () => {
  const reader = withFollower();
  const { cluster, world } = reader;
  cluster.electLeader(cluster.nodes[2]);
  world.run(1_000);
  // So that its time is known, and far longer than that of n2.
  expect(reader.read(10, { readFrom: 'leader' })).toEqual([0, 0, 10]);
  expect(reader.read(10)).toEqual([0, 0, 10]);
});

/** How many reads each node gets of 60 callers who read again and again. */
function sharesOf(latenciesMs: readonly number[], stalls = false): number[] {
  const harness = new Harness();
  const { cluster, world } = harness;
  const latencyOf = (address: string): number => latenciesMs[cluster.endpoints.indexOf(address)] ?? 1;
  world.latencyMs = latencyOf;
  world.run(500);
  if (stalls) world.latencyMs = (address) => (address === cluster.endpoints[2] ? 400 : latencyOf(address));
  const read = buildGet('k', { readFrom: 'nearest', consistency: 'serializable' });
  const again = (): void => void harness.engine.submit(read, 10_000, again);
  for (let i = 0; i < 60; i++) again();
  world.run(500);
  return cluster.nodes.map(({ received }) => received.filter(({ kind }) => kind === 'get').length);
}

test('near nodes get even shares of many reads, also when one responds a little sooner', () => {
  const shares = sharesOf([2, 3, 3]);
  expect(Math.max(...shares) / Math.min(...shares)).toBeLessThan(1.1);
});

test('a near node that stalls holds up no more than half of the callers for its share', () => {
  expect(sharesOf([2, 2, 2], true)[2]).toBeLessThanOrEqual(30);
});

test('a node that seemed far is measured again while the others have many reads', () => {
  const { cluster, engine, world } = new Harness();
  const far = cluster.nodes[2] as ClusterNode;
  world.latencyMs = (address) => (address === cluster.endpoints[2] ? 20 : 1);
  world.run(200);
  far.received.length = 0;
  const read = buildGet('k', { readFrom: 'nearest', consistency: 'serializable' });
  const again = (): void => engine.submit(read, 10_000, again);
  for (let i = 0; i < 500; i++) again();
  world.run(200);
  expect(far.received.map(({ kind }) => kind)).toEqual(['ping']);
});

test('a node whose handshake was slow gets reads after one quick ping', () => {
  const { cluster, engine, world } = new Harness();
  const late = cluster.nodes[2] as ClusterNode;
  world.latencyMs = (address) => (address === cluster.endpoints[2] ? 20 : 1);
  world.run(200);
  world.latencyMs = () => 1;
  late.received.length = 0;
  const read = buildGet('k', { readFrom: 'nearest', consistency: 'serializable' });
  const again = (): void => engine.submit(read, 10_000, again);
  for (let i = 0; i < 500; i++) again();
  world.run(220);
  expect(late.received.slice(0, 2).map(({ kind }) => kind)).toEqual(['ping', 'get']);
});

test('the pong of an earlier ping does not make a node look near', () => {
  const { cluster, engine, world } = new Harness();
  const far = cluster.nodes[2] as ClusterNode;
  world.latencyMs = (address) => (address === cluster.endpoints[2] ? 20 : 1);
  world.run(200);
  far.received.length = 0;
  const pong = (): void => {
    for (const link of far.links) far.respond(link, { kind: 'pong', requestId: 1 });
    world.at(world.nowMs + 1, pong);
  };
  pong();
  const read = buildGet('k', { readFrom: 'nearest', consistency: 'serializable' });
  const again = (): void => engine.submit(read, 10_000, again);
  for (let i = 0; i < 500; i++) again();
  world.run(200);
  expect(far.received.map(({ kind }) => kind)).toEqual(['ping']);
});
