// A follower that waits for commits learns of each at once. The others learn of it a little later.

import { expect, test } from 'vitest';
import { VirtualCluster } from './virtual-cluster.js';

test('only a follower that awaits commits is notified without delay, and only for as long as it asked', () => {
  const cluster = new VirtualCluster({ voters: ['a', 'b', 'c'] });
  cluster.elect('a');
  cluster.pass(200);
  const lags = (): number[] => {
    cluster.propose('a', 'x');
    cluster.stabilize();
    return ['b', 'c'].map((id) => cluster.raft('a').commitIndex - cluster.raft(id).commitIndex);
  };
  cluster.step('a', { kind: 'peerAwaitsCommits', peer: 'b', untilMs: cluster.now + 1_000 });
  expect(lags()).toEqual([0, 1]);
  cluster.pass(1_000);
  expect(lags()).toEqual([1, 1]);
});
