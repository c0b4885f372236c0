// When a client uses, leaves and retries the follower that a busy leader has assigned to it.

import { expect, test } from 'vitest';
import { AssignedFollower } from '../../src/client/engine/assigned-follower.js';
import type { SentRequest } from '../../src/client/engine/pending-request.js';
import { ReadStats, type ReadCandidate } from '../../src/client/engine/read-stats.js';

function createNode(nodeId: string, formatLevelMax: number): ReadCandidate {
  return {
    state: 'ready',
    nodeId,
    formatLevelMax,
    assignedFollowerId: 'follower',
    isSuspect: false,
    latencyMs: 1,
    readStats: new ReadStats(undefined as never),
    isAwaitingPong: false,
    probeLiveness: () => undefined,
    hasReceivedSince: () => true,
    measureLatency: () => undefined,
  };
}

interface Read {
  readonly kind?: string;
  readonly minRevision?: number;
  readonly level?: number;
  /** How long the follower takes. The leader takes `leaderMs`. */
  readonly followerMs?: number;
  readonly leaderMs?: number;
  readonly isAbandoned?: boolean;
}

function createClient() {
  const [leader, follower] = [createNode('leader', 13), createNode('follower', 12)];
  const nodes = new Map([leader, follower].map((node) => [node.nodeId ?? '', node]));
  const router = new AssignedFollower();
  const clock = { nowMs: 0 };
  /** Sends one read, and returns the node that served it. */
  const read = ({ kind = 'get', minRevision = 0, level = 1, followerMs = 2, leaderMs = 2, isAbandoned }: Read = {}) => {
    const request = {
      request: { kind, minRevision },
      needsLatestState: true,
      isTransmitted: true,
      sentAtMs: clock.nowMs,
      traits: { requiredFormatLevel: () => level },
    } as unknown as SentRequest;
    const node = router.nodeFor(request, leader, nodes, clock.nowMs) ?? leader;
    clock.nowMs += node === leader ? leaderMs : followerMs;
    if (isAbandoned === true && node === follower) node.readStats.recordAbandoned(request, clock.nowMs);
    else node.readStats.recordLatency(request, clock.nowMs);
    return node.nodeId;
  };
  /** Reads until the follower serves again, and returns how long that took. */
  const waitForFollower = (options?: Read): number => {
    const startMs = clock.nowMs;
    while (read(options) === 'leader');
    return clock.nowMs - startMs;
  };
  const stall = () => [read({ followerMs: 5_000 }), read()];
  return { read, waitForFollower, stall, clock, follower };
}

test('the client leaves after three slow gets in a row, but not after two', () => {
  const { read, waitForFollower } = createClient();
  waitForFollower();
  const served = [50, 50, 2, 50, 50, 50, 2].map((followerMs) => read({ followerMs }));
  expect(served).toEqual([...Array<string>(6).fill('follower'), 'leader']);
});

test.each<[string, Read]>([
  ['range', { kind: 'range' }],
  ['count', { kind: 'count' }],
  ['read-only transaction', { kind: 'readTransaction' }],
  ['get with minRevision', { minRevision: 1 }],
  ['get of an uncached key', {}],
  ['get that times out', { isAbandoned: true, followerMs: 300 }],
  ['range that times out', { kind: 'range', isAbandoned: true }],
])('the client leaves after a very slow %s among quick reads', (_name, slow) => {
  const { read, waitForFollower } = createClient();
  waitForFollower();
  expect([read(), read({ followerMs: 1_000, ...slow }), read()]).toEqual(['follower', 'follower', 'leader']);
  waitForFollower();
  expect([read(), read({ kind: 'range' })]).toEqual(['follower', 'follower']);
});

test('a get that once stalled on the leader does not excuse slow ranges on the follower', () => {
  const { read, waitForFollower } = createClient();
  expect(read({ leaderMs: 5_000 })).toBe('leader');
  for (let count = 0; count < 30; count++) read({ level: 13 });
  waitForFollower();
  expect([read({ kind: 'range', followerMs: 1_000 }), read()]).toEqual(['follower', 'leader']);
});

test('large ranges stay on a follower if the leader is as slow', () => {
  const { read, waitForFollower } = createClient();
  const large = { kind: 'range', followerMs: 400, leaderMs: 400 };
  for (let count = 0; count < 10; count++) waitForFollower(large);
  expect(new Set(Array.from({ length: 20 }, () => read(large)))).toEqual(new Set(['follower']));
});

test('a rare large count among small ranges does not drive the client from a healthy follower', () => {
  const { read } = createClient();
  const served = Array.from({ length: 200_000 }, (_, at) =>
    read(at % 777 === 776 ? { kind: 'count', followerMs: 300, leaderMs: 300 } : { kind: 'range' }),
  );
  expect(served.filter((nodeId) => nodeId === 'follower').length / served.length).toBeGreaterThan(0.8);
});

test('a range that stalled on the leader minutes ago does not excuse slow ranges on the follower', () => {
  const { read, waitForFollower, clock } = createClient();
  expect(read({ kind: 'range', leaderMs: 5_000 })).toBe('leader');
  for (let count = 0; count < 30; count++) read({ kind: 'range', level: 13 });
  clock.nowMs += 300_000;
  waitForFollower();
  expect([read({ kind: 'range', followerMs: 1_000 }), read()]).toEqual(['follower', 'leader']);
});

test('a client that sends only ranges leaves a follower whose link has become slow', () => {
  const { read, waitForFollower, follower, clock } = createClient();
  waitForFollower({ kind: 'range' });
  Object.assign(follower, { latencyMs: 41 });
  const range = { kind: 'range', followerMs: 42 };
  while (clock.nowMs < 61_000) read(range);
  expect(new Set(Array.from({ length: 1_000 }, () => read(range)))).toEqual(new Set(['leader']));
});

test('a read that the follower is too old for goes to the leader', () => {
  const { read, waitForFollower } = createClient();
  waitForFollower();
  expect([read({ level: 13 }), read({ level: 12 })]).toEqual(['leader', 'follower']);
});

test('the pause doubles after each failed attempt, and starts anew after a long good one', () => {
  const { waitForFollower, stall, clock } = createClient();
  const pauseAfterStall = (): number => {
    expect(stall()).toEqual(['follower', 'leader']);
    return Math.round(waitForFollower() / 250) * 250;
  };
  waitForFollower();
  expect([pauseAfterStall(), pauseAfterStall(), pauseAfterStall()]).toEqual([250, 500, 1_000]);
  clock.nowMs += 30_000;
  expect(pauseAfterStall()).toBe(250);
  // This attempt ends because its pings are compared again.
  clock.nowMs += 60_000;
  waitForFollower();
  expect(pauseAfterStall()).toBe(250);
});
