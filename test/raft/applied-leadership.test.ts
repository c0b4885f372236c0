// A member with unapplied entries is the last choice for a leader: it could respond to no write.

import { expect, test } from 'vitest';
import type { NodeId } from '../../src/raft/types.js';
import { VirtualCluster } from './virtual-cluster.js';

/** `a` leads and has committed three entries; `b` has received them and applies nothing until `resume`. */
function withStalledFollower(): { cluster: VirtualCluster; resume: () => void } {
  const cluster = new VirtualCluster({ voters: ['a', 'b', 'c'], config: { applyBytesMax: 1 } });
  cluster.elect('a');
  const apply = cluster.apply.bind(cluster);
  cluster.apply = (nodeId: NodeId, count?: number): boolean => nodeId !== 'b' && apply(nodeId, count);
  cluster.propose('a', 'x', 'y', 'z');
  cluster.pass(150);
  expect(cluster.raft('b').commitIndex).toBe(cluster.raft('a').lastIndex);
  return { cluster, resume: () => void (cluster.apply = apply) };
}

test('the target of a transfer campaigns only once it has applied its log', () => {
  const { cluster, resume } = withStalledFollower();
  cluster.step('a', { kind: 'transferLeadership', to: 'b' });
  cluster.pass(500);
  expect(cluster.leader?.nodeId).toBe('a');
  resume();
  // Without a further heartbeat.
  cluster.stabilize();
  expect(cluster.leader?.nodeId).toBe('b');
});

test('a target that applies its log after the transfer was aborted does not campaign', () => {
  const { cluster, resume } = withStalledFollower();
  cluster.step('a', { kind: 'transferLeadership', to: 'b' });
  cluster.pass(3_000);
  resume();
  cluster.pass(500);
  expect(cluster.leader?.nodeId).toBe('a');
});

test.each(['b', 'c'])('a leader hands over to the voter that has applied the most: %s', (ahead) => {
  const cluster = new VirtualCluster({ voters: ['a', 'b', 'c'] });
  const { lastIndex: index } = cluster.elect('a');
  cluster.step('a', { kind: 'peerApplied', peer: ahead, index });
  cluster.step('a', { kind: 'transferLeadership' });
  cluster.stabilize();
  expect(cluster.leader?.nodeId).toBe(ahead);
});

test.each(['silent', 'disconnected'])('a leader does not rely on the report of a voter that is %s', (how) => {
  const cluster = new VirtualCluster({ voters: ['a', 'b', 'c'] });
  const { lastIndex: index } = cluster.elect('a');
  cluster.step('a', { kind: 'peerApplied', peer: 'b', index });
  if (how === 'silent') {
    cluster.crash('b');
    cluster.pass(500);
  } else {
    cluster.step('a', { kind: 'peerDown', peer: 'b' });
    cluster.step('a', { kind: 'peerApplied', peer: 'c', index });
  }
  cluster.step('a', { kind: 'transferLeadership' });
  cluster.stabilize();
  expect(cluster.leader?.nodeId).toBe('c');
});

test('a voter with an apply backlog lets the others campaign first, for a limited time', () => {
  const { cluster } = withStalledFollower();
  cluster.crash('a');
  cluster.crash('c');
  expect(cluster.timeout('b').messages).toEqual([]);
  cluster.pass(500);
  expect(cluster.raft('b').role).toBe('follower');
  cluster.pass(200);
  expect(cluster.raft('b').role).toBe('precandidate');
});
