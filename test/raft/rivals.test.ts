// Members that lose their leader together agree on one candidate, and retry soon if the vote splits all the same.

import { describe, expect, test } from 'vitest';
import type { Message } from '../../src/raft/messages.js';
import type { NodeId } from '../../src/raft/types.js';
import { VirtualCluster, type ClusterOptions } from './virtual-cluster.js';

const roundTripMs = 80;
/** Two round trips and the range from `linkDownElectionMsMin` to `linkDownElectionMsMax`. */
const rivalWaitMs = { min: 2 * roundTripMs + 20, max: 2 * roundTripMs + 60 };
const config = { electionTimeoutMsMin: 1_000, electionTimeoutMsMax: 2_000, startElectionMsMin: 1_000 };

/** A cluster that n1 leads in term 1. */
function led(size = 3, options: Partial<ClusterOptions> = {}): VirtualCluster {
  const voters = Array.from({ length: size }, (_, i) => `n${i + 1}`);
  const cluster = new VirtualCluster({ voters, config, ...options });
  expect(cluster.elect('n1').role).toBe('leader');
  for (const nodeId of voters) setTiming(cluster, nodeId, roundTripMs);
  return cluster;
}

function setTiming(cluster: VirtualCluster, nodeId: NodeId, roundTripMsMax: number) {
  cluster.step(nodeId, { kind: 'voterTiming', timing: { roundTripMsMax } });
}

/** Kills n1. These members notice it and send their pre-votes before any message arrives. */
function startTogether(cluster: VirtualCluster, ...nodeIds: NodeId[]): void {
  cluster.crash('n1');
  for (const nodeId of nodeIds) cluster.step(nodeId, { kind: 'peerDown', peer: 'n1' });
  for (const nodeId of nodeIds) cluster.timeout(nodeId);
}

/** Delivers a message to n2, whose responses are lost. */
function receive(cluster: VirtualCluster, message: Message): void {
  cluster.step('n2', { kind: 'message', message });
  cluster.network = [];
}

const preVoteOfN3: Message = { kind: 'preVote', from: 'n3', to: 'n2', term: 2, lastLogIndex: 1, lastLogTerm: 1 };
const waitMs = (cluster: VirtualCluster, nodeId = 'n2') => cluster.raft(nodeId).deadlineMs - cluster.now;

function expectRivalWait(cluster: VirtualCluster, extraMs = 0): void {
  expect(waitMs(cluster)).toBeGreaterThanOrEqual(rivalWaitMs.min + extraMs);
  expect(waitMs(cluster)).toBeLessThanOrEqual(rivalWaitMs.max + extraMs);
}

describe('pre-votes that cross', () => {
  test.each([3, 4, 5, 7])('elect the lowest id in the first term, among %i members', (size) => {
    const cluster = led(size);
    startTogether(cluster, ...[...cluster.members.keys()].slice(1).reverse());
    cluster.stabilize();
    expect(cluster.leader).toMatchObject({ nodeId: 'n2', currentTerm: 2 });
  });

  test('elect the member with the longest log, even if the others could elect a shorter one', () => {
    const cluster = led(5);
    cluster.passes = ({ to }) => to === 'n5';
    cluster.propose('n1', 'a');
    cluster.stabilize();
    cluster.passes = () => true;
    startTogether(cluster, 'n5', 'n2', 'n3', 'n4');
    cluster.stabilize();
    expect(cluster.leader).toMatchObject({ nodeId: 'n5', currentTerm: 2 });
  });
});

describe('a member that grants a pre-vote', () => {
  function granted(cluster: VirtualCluster): VirtualCluster {
    cluster.step('n2', { kind: 'peerDown', peer: 'n1' });
    receive(cluster, preVoteOfN3);
    return cluster;
  }

  test('waits for its sender, but only once per term', () => {
    const cluster = granted(led());
    expectRivalWait(cluster);
    const { deadlineMs } = cluster.raft('n2');
    cluster.now += 100;
    receive(cluster, preVoteOfN3);
    expect(cluster.raft('n2').deadlineMs).toBe(deadlineMs);
  });

  test('waits again after it has heard from the leader', () => {
    const cluster = granted(led());
    receive(cluster, { kind: 'heartbeat', from: 'n1', to: 'n2', term: 1, leaderCommit: 0, round: 0 });
    expectRivalWait(granted(cluster));
  });

  test('does not wait for a node that is not a voter', () => {
    const cluster = led();
    cluster.step('n2', { kind: 'peerDown', peer: 'n1' });
    receive(cluster, { ...preVoteOfN3, from: 'n9' });
    expect(waitMs(cluster)).toBeLessThanOrEqual(60);
  });

  test('allows the sender two slow syncs', () => {
    const cluster = led();
    cluster.slowDisks = true;
    cluster.propose('n1', 'a');
    cluster.stabilize();
    cluster.now += 250;
    cluster.persist('n2');
    cluster.step('n2', { kind: 'peerDown', peer: 'n1' });
    receive(cluster, { ...preVoteOfN3, lastLogIndex: 2 });
    expectRivalWait(cluster, 500);
  });

  test('waits for at most an election timeout, whatever was measured', () => {
    const cluster = led();
    setTiming(cluster, 'n2', 3_600_000);
    expect(waitMs(granted(cluster))).toBe(config.electionTimeoutMsMin);
  });
});

test('the member with the longest log asks again when the one that rejected it has lost the leader too', () => {
  const cluster = led();
  cluster.passes = ({ to }) => to !== 'n3';
  cluster.propose('n1', 'a');
  cluster.stabilize();
  cluster.passes = () => true;
  startTogether(cluster, 'n2');
  cluster.stabilize();
  expect(cluster.raft('n2').lastVoteResponse('n3')).toBe('leaderAlive');
  cluster.step('n3', { kind: 'peerDown', peer: 'n1' });
  cluster.pass(60);
  expect(cluster.leader).toMatchObject({ nodeId: 'n2', currentTerm: 2 });
});

test('after a split vote, a leader is elected within a few round trips', () => {
  const cluster = led();
  startTogether(cluster, 'n2', 'n3');
  // Each gets a grant without having seen the other's pre-vote.
  cluster.network = [];
  const grant = { kind: 'preVoteResult', term: 2, voteGranted: true, refusal: undefined } as const;
  cluster.network.push({ ...grant, from: 'n2', to: 'n3' }, { ...grant, from: 'n3', to: 'n2' });
  cluster.stabilize();
  expect(cluster.running.map(({ role }) => role)).toEqual(['candidate', 'candidate']);
  expectRivalWait(cluster);
  cluster.pass(rivalWaitMs.max);
  expect(cluster.leader?.currentTerm).toBe(3);
});
