// Probes do not fill a slow link with entries that the follower already has.

import { expect, test } from 'vitest';
import { VirtualCluster } from './virtual-cluster.js';

test('heartbeats that queued behind a large probe do not cause its entries to be sent again', () => {
  const cluster = new VirtualCluster({ voters: ['n1', 'n2', 'n3'] });
  cluster.elect('n1');
  cluster.step('n1', { kind: 'peerDown', peer: 'n2' });
  cluster.propose('n1', 'a', 'b');
  cluster.stabilize();
  cluster.slowDisks = true;
  const entryCounts: number[] = [];
  cluster.passes = (message) => {
    if (message.kind === 'appendEntries' && message.to === 'n2') entryCounts.push(message.entries.length);
    return true;
  };
  cluster.step('n1', { kind: 'peerUp', peer: 'n2' });
  cluster.pass(150);
  cluster.slowDisks = false;
  cluster.stabilize();
  expect(entryCounts).toEqual([2, 0, 0, 0]);
  expect(cluster.raft('n1').progress()[0]).toMatchObject({ mode: 'replicate', matchIndex: 3 });
});

test('a member that returns under a new leader is not sent the log from its start', () => {
  const cluster = new VirtualCluster({ voters: ['n1', 'n2', 'n3'] });
  cluster.elect('n1');
  cluster.propose('n1', 'a', 'b');
  cluster.stabilize();
  cluster.crash('n1');
  cluster.elect('n2');
  cluster.restart('n1');
  const sentIndexes: number[] = [];
  cluster.passes = (message) => {
    if (message.kind === 'appendEntries') sentIndexes.push(...message.entries.map(({ index }) => index));
    return true;
  };
  cluster.step('n2', { kind: 'peerUp', peer: 'n1' });
  cluster.stabilize();
  expect(sentIndexes).toEqual([4]);
});
