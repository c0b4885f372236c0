// Leader leases: when a leader may serve reads without a round, and what prevents another election meanwhile.
// After every step the cluster checks that no two members hold a lease.

import { describe, expect, test } from 'vitest';
import type { Message } from '../../src/raft/messages.js';
import { LeasePromiseTracker } from '../../src/raft/lease-acks.js';
import { VirtualCluster } from './virtual-cluster.js';

const voters = ['n1', 'n2', 'n3'];
/** The virtual cluster's setting. A lease is an eighth shorter. */
const electionTimeoutMsMin = 320;
const leaseMs = 280;

/** n1 leads, in term 1. A round that all acknowledged has just been sent, at `now`. */
function led(options: { leaderLease?: boolean } = {}): VirtualCluster {
  const config = { electionTimeoutMsMin, electionTimeoutMsMax: 600, heartbeatIntervalMs: 50 };
  const cluster = new VirtualCluster({ voters, config, leaderLease: true, ...options });
  cluster.elect('n1');
  beginRound(cluster);
  return cluster;
}

function beginRound(cluster: VirtualCluster): void {
  cluster.now += 50;
  cluster.step('n1', { kind: 'timeout' });
  cluster.stabilize();
}

let lastRequestId = 0;

/** Whether n1 confirms a read immediately by its lease. */
function readsAtOnce(cluster: VirtualCluster, nodeId = 'n1'): boolean {
  const requestId = ++lastRequestId;
  const { confirmedReads } = cluster.step(nodeId, { kind: 'readIndex', requestId, mayUseLease: true });
  expect(confirmedReads.every(({ isByLease }) => isByLease === true)).toBe(true);
  return confirmedReads.length > 0;
}

function requestVote(to: string, term: number, leadershipTransfer = false): Message {
  const log = { lastLogIndex: 9, lastLogTerm: 9 };
  return { kind: 'requestVote', from: 'n3', to, term, ...log, leadershipTransfer };
}

function isGranted(cluster: VirtualCluster, nodeId: string, message: Message): boolean {
  const output = cluster.step(nodeId, { kind: 'message', message });
  return [...output.messages, ...output.messagesAfterPersist].some((sent) => 'voteGranted' in sent && sent.voteGranted);
}

describe('a leader', () => {
  test('serves lease reads for 7/8 of the minimum election timeout, then needs a round', () => {
    const cluster = led();
    cluster.passes = () => false;
    cluster.now += leaseMs - 1;
    expect(readsAtOnce(cluster)).toBe(true);
    cluster.now += 1;
    expect(readsAtOnce(cluster)).toBe(false);
  });

  test('uses no lease unless both the cluster and the read enable it', () => {
    expect(readsAtOnce(led({ leaderLease: false }))).toBe(false);
    expect(led().step('n1', { kind: 'readIndex', requestId: 1 }).confirmedReads).toEqual([]);
  });

  test('counts its lease from when a round was sent, however late it is acknowledged', () => {
    const cluster = led();
    cluster.now += 50;
    cluster.step('n1', { kind: 'timeout' });
    const sentMs = cluster.now;
    cluster.now += leaseMs - 10;
    cluster.stabilize();
    cluster.passes = () => false;
    expect(cluster.raft('n1').holdsLease(sentMs + leaseMs - 1)).toBe(true);
    expect(cluster.raft('n1').holdsLease(sentMs + leaseMs)).toBe(false);
  });

  test('gets no lease from followers that have leases disabled', () => {
    const cluster = led();
    cluster.passes = () => false;
    cluster.now += leaseMs;
    const rounds = cluster.step('n1', { kind: 'timeout' }).messages;
    for (const sent of rounds) {
      if (sent.kind !== 'heartbeat') continue;
      const { to: from, from: to, term, round } = sent;
      const result = {
        kind: 'heartbeatResult',
        from,
        to,
        term,
        round,
        commitIndex: 0,
        commitTerm: 0,
      } as const;
      cluster.step('n1', { kind: 'message', message: result });
      expect(readsAtOnce(cluster)).toBe(false);
      const promisedMs = electionTimeoutMsMin - 1;
      cluster.step('n1', { kind: 'message', message: { ...result, promisedMs } });
      expect(readsAtOnce(cluster)).toBe(false);
    }
    expect(rounds.length).toBe(2);
  });

  test('has no lease for the rest of its term after starting a transfer, even a failed one (etcd#12704)', () => {
    const cluster = led();
    cluster.passes = ({ kind }) => kind !== 'timeoutNow';
    expect(readsAtOnce(cluster)).toBe(true);
    cluster.step('n1', { kind: 'transferLeadership', to: 'n2' });
    expect(readsAtOnce(cluster)).toBe(false);
    cluster.pass(2_000);
    expect(cluster.raft('n1').isTransferring).toBe(false);
    expect(cluster.raft('n1').currentTerm).toBe(1);
    expect(readsAtOnce(cluster)).toBe(false);
  });

  test('lets no read use a round that was acknowledged before a transfer (tikv#4688)', () => {
    const cluster = led();
    const late: Message[] = [];
    cluster.passes = (message) => {
      if (message.to === 'n1' && message.term === 1) late.push(message);
      return message.to !== 'n1';
    };
    cluster.step('n1', { kind: 'readIndex', requestId: ++lastRequestId, mayUseLease: false });
    const early = lastRequestId;
    cluster.stabilize();
    cluster.step('n1', { kind: 'transferLeadership', to: 'n2' });
    cluster.stabilize();
    expect([cluster.raft('n1').role, cluster.raft('n2').role]).toEqual(['leader', 'leader']);
    expect(readsAtOnce(cluster)).toBe(false);
    const answered = late
      .splice(0)
      .flatMap((message) => cluster.step('n1', { kind: 'message', message }).confirmedReads);
    expect(answered.map(({ requestId }) => requestId)).toEqual([early]);
  });

  test('has no lease before it has committed in its term', () => {
    const cluster = new VirtualCluster({ voters, leaderLease: true });
    cluster.passes = ({ kind }) => kind !== 'appendEntries';
    cluster.elect('n1');
    beginRound(cluster);
    expect(cluster.raft('n1').role).toBe('leader');
    expect(readsAtOnce(cluster)).toBe(false);
  });
});

describe('a member that has heard from a leader', () => {
  test('grants no vote for the minimum election timeout, even if its term advances', () => {
    const cluster = led();
    // A late response to an old request of n2, which carries a term but no leader.
    const late = { from: 'n3', to: 'n2', term: 7, voteGranted: false, refusal: 'voted' } as const;
    cluster.step('n2', { kind: 'message', message: { kind: 'requestVoteResult', ...late } });
    expect(cluster.raft('n2').currentTerm).toBe(7);
    cluster.now += electionTimeoutMsMin - 1;
    expect(isGranted(cluster, 'n2', requestVote('n2', 7))).toBe(false);
    expect(isGranted(cluster, 'n2', requestVote('n2', 8))).toBe(false);
    const log = { lastLogIndex: 9, lastLogTerm: 9 };
    const preVote = { kind: 'preVote', from: 'n3', to: 'n2', term: 9, ...log } as const;
    expect(isGranted(cluster, 'n2', preVote)).toBe(false);
    cluster.now += 1;
    expect(isGranted(cluster, 'n2', preVote)).toBe(true);
    expect(isGranted(cluster, 'n2', requestVote('n2', 7))).toBe(true);
  });

  test('votes immediately for the target of a leadership transfer', () => {
    const cluster = led();
    cluster.step('n1', { kind: 'transferLeadership', to: 'n3' });
    expect(isGranted(cluster, 'n2', requestVote('n2', 2, true))).toBe(true);
  });

  test('waits for its timeout when the link to the leader breaks', () => {
    const cluster = led();
    const before = cluster.raft('n2').deadlineMs;
    cluster.step('n2', { kind: 'peerDown', peer: 'n1' });
    expect(cluster.raft('n2').deadlineMs).toBe(before);
  });

  test('does not vote for the minimum election timeout after it starts', () => {
    const cluster = led();
    cluster.crash('n2');
    cluster.restart('n2');
    cluster.now += electionTimeoutMsMin - 1;
    expect(isGranted(cluster, 'n2', requestVote('n2', 2))).toBe(false);
    cluster.now += 1;
    expect(isGranted(cluster, 'n2', requestVote('n2', 2))).toBe(true);
  });
});

test('a promise in response to a resent heartbeat counts from the first copy', () => {
  const times = new LeasePromiseTracker();
  times.onHeartbeatSent(1, 100);
  times.recordPromise(1);
  times.onHeartbeatSent(1, 150);
  times.recordPromise(1);
  expect(times.promiseStartMs).toBe(100);
  times.onHeartbeatSent(2, 200);
  times.onHeartbeatSent(3, 250);
  times.recordPromise(3);
  expect(times.promiseStartMs).toBe(200);
});
