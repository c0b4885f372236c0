// The rules by which a busy leader chooses followers and assigns clients to them.

import { expect, test } from 'vitest';
import { toPrincipal } from '../../../src/server/api/caller.js';
import { EligibleFollowers } from '../../../src/server/spreading/eligible-followers.js';
import { ReadRoutes } from '../../../src/server/api/read-routes.js';

test.each([
  ['lags', { matchIndex: 0 }, true],
  ['is silent', { lastContactMs: 0 }, true],
  ['is distant', { roundTripMs: 30 }, true],
  ['reports a fault', {}, false],
])('a follower that %s is not eligible', (_name, change, isAvailable) => {
  const followers = new EligibleFollowers();
  const choices = [1, 2, 3, 4].map((tick) => {
    const healthy = { peer: 'n2', matchIndex: tick - 1, lastContactMs: tick, roundTripMs: 1 };
    const sample = { commitIndex: tick, followers: [healthy, { ...healthy, peer: 'n3', ...change }] };
    return followers.choose(sample, [], (peer) => peer === 'n2' || isAvailable);
  });
  expect(choices).toEqual([[], [], [], ['n2']]);
});

test.each([30, 300])('%i clients cost at most one frame each, and leave nothing behind', (clientCount) => {
  const routes = new ReadRoutes(() => false);
  routes.setFollowers(['n2', 'n3']);
  const frames: unknown[] = [];
  const clients = Array.from({ length: clientCount }, () => ({
    principal: toPrincipal(undefined),
    sendReadRoute: (followerId: unknown) => void frames.push(followerId),
  }));
  for (let round = 0; round < 3; round++) {
    for (const client of clients) routes.onRead(client);
    routes.rebalance();
  }
  expect(frames).toEqual(Array.from({ length: clientCount / 3 }, () => ['n2', 'n3']).flat());
  for (const client of clients) routes.onClosed(client);
  expect(routes.servingFollowers).toEqual([]);
});

test.each([
  [30, ['n2', 'n3']],
  [150, ['n2']],
])('with a round trip of %i ms, a follower that is in use leaves %j eligible', (roundTripMs, expected) => {
  const followers = new EligibleFollowers();
  const choices = [1, 2, 3, 4].map((tick) => {
    const near = { peer: 'n2', matchIndex: tick, lastContactMs: tick, roundTripMs: 1 };
    const sample = { commitIndex: tick, followers: [near, { ...near, peer: 'n3', roundTripMs }] };
    return followers.choose(sample, ['n3'], () => true);
  });
  expect(choices.at(-1)).toEqual(expected);
});
