// Replays published membership bugs of other systems. After every step the cluster checks that a term has one
// leader and that nothing committed is lost. Cases that need full nodes are in
// test/sim/membership-bugs.slow.test.ts.

import { describe, expect, it } from 'vitest';
import type { NodeId } from '../../src/raft/types.js';
import { cut, joint, led, three } from './changes.js';
import type { VirtualCluster } from './virtual-cluster.js';

const four = [...three, 'n4'];
const five = [...four, 'n5'];

/** Restarts the nodes, so that they know no leader and have no messages in flight. */
function restart(cluster: VirtualCluster, nodes: readonly NodeId[]): void {
  cluster.network = [];
  for (const nodeId of nodes) {
    cluster.crash(nodeId);
    cluster.restart(nodeId);
  }
}

/**
 * Heals the network, and expects one of `voters` to be elected and to replicate a proposal to all of them.
 */
function expectAgreement(cluster: VirtualCluster, voters: readonly NodeId[]): void {
  cluster.passes = () => true;
  cluster.pass(5_000);
  const leader = cluster.leader ?? expect.fail('there is no leader');
  expect(voters).toContain(leader.nodeId);
  cluster.propose(leader.nodeId, 'last');
  cluster.pass(200);
  for (const { nodeId, configuration, appliedIndex } of cluster.running) {
    if (!voters.includes(nodeId)) continue;
    expect([configuration, appliedIndex], nodeId).toEqual([{ voters, learners: [] }, leader.lastIndex]);
  }
}

// Two leaders each change a four-voter configuration by one, and the majorities of the results are disjoint.
describe.each([
  { scenario: 'one comes, one goes', first: five, second: ['n2', 'n3', 'n4'], withSecond: ['n2', 'n3'] },
  { scenario: 'two come', first: five, second: [...four, 'n6'], withSecond: ['n2', 'n3', 'n6'] },
  { scenario: 'two go', first: ['n1', 'n3', 'n4'], second: ['n2', 'n3', 'n4'], withSecond: ['n2', 'n3'] },
])('raft-dev, July 2015: $story', ({ first, second, withSecond }) => {
  it.each([
    { how: 'in one step, as published', to: (voters: NodeId[]) => ({ voters, learners: [] }) },
    { how: 'over a joint configuration', to: (voters: NodeId[]) => joint(four, voters) },
  ])('$how', ({ to }) => {
    const cluster = led(four);
    for (const nodeId of ['n5', 'n6']) cluster.start(nodeId);
    const { commitIndex } = cluster.raft('n1');
    // None of the other three voters receives the first change.
    cut(cluster, 'n1', 'n5');
    expect(cluster.change('n1', to(first)).proposalResult).toMatchObject({ accepted: true });
    cluster.stabilize();
    cluster.crash('n1');
    // n4 votes for the second leader, but receives none of its entries.
    restart(cluster, ['n2', 'n3', 'n4']);
    cluster.passes = (message) => message.kind !== 'appendEntries' || withSecond.includes(message.to);
    expect(cluster.elect('n2').role).toBe('leader');
    const { proposalResult } = cluster.change('n2', to(second));
    cluster.stabilize();
    const committed = cluster.raft('n2').commitIndex;
    // The first leader rejoins nodes that lack the second leader's entries, and would overwrite them if
    // elected.
    cut(cluster, ...withSecond);
    cluster.restart('n1');
    cluster.pass(5_000);
    cluster.passes = () => true;
    cluster.pass(5_000);
    expect([proposalResult, committed]).toEqual([{ accepted: false, reason: 'changeInProgress' }, commitIndex]);
    const voters = cluster.leader?.configuration.voters ?? [];
    expect([four, first]).toContainEqual(voters);
    expectAgreement(cluster, voters);
  });
});

describe('an election', () => {
  it('openraft#1796: completes when some nodes have a longer log with a change and others a higher term', () => {
    const six = [...five, 'n6'];
    const cluster = led(six);
    const { currentTerm, lastIndex } = cluster.raft('n1');
    // The change is on its way to n2 and n3 while they grant pre-votes to n4, whose elections fail.
    cluster.change('n1', joint(six, five));
    cluster.persist('n1');
    const late = cluster.network.filter(({ to }) => three.includes(to));
    restart(cluster, six);
    cluster.passes = ({ kind, to }) => kind !== 'requestVote' || !three.includes(to);
    for (let i = 0; i < 3; i++) cluster.elect('n4');
    cluster.network.push(...late);
    cluster.stabilize();
    expect(cluster.running.map((raft) => [raft.currentTerm, raft.lastIndex])).toEqual([
      ...three.map(() => [currentTerm, lastIndex + 1]),
      ...three.map(() => [currentTerm + 3, lastIndex]),
    ]);
    restart(cluster, six);
    expectAgreement(cluster, five);
  });

  it.each([
    { lacks: 'old', side: ['n1', 'n4', 'n5'] },
    { lacks: 'new', side: three },
  ])('CCF#4018: is not won by an overall majority without a majority of the $lacks voters', ({ side }) => {
    const cluster = led();
    for (const nodeId of ['n4', 'n5']) cluster.start(nodeId);
    cut(cluster, ...side);
    cluster.change('n1', joint(three, ['n1', 'n4', 'n5']));
    cluster.pass(100);
    restart(cluster, five);
    // Pre-votes reach all nodes, so that the real votes decide.
    cluster.passes = ({ kind, to }) => kind !== 'requestVote' || side.includes(to);
    expect(cluster.elect('n1').role).toBe('candidate');
    for (const nodeId of side) expect(cluster.raft(nodeId).votedFor).toBe('n1');
    cluster.passes = () => true;
    expect(cluster.elect('n1').role).toBe('leader');
  });

  it('etcd#7625: uses the latest configuration in the log, applied or not', () => {
    const cluster = led();
    for (const nodeId of ['n4', 'n5']) cluster.start(nodeId);
    const { appliedIndex } = cluster.raft('n2');
    // n2 gets the joint entry and nothing after it, n3 nothing at all.
    cluster.change('n1', joint(three, ['n1', 'n4', 'n5']));
    cluster.network = cluster.network.filter(({ to }) => to !== 'n3');
    cluster.passes = ({ to }) => to !== 'n2' && to !== 'n3';
    cluster.pass(100);
    expect(cluster.raft('n2')).toMatchObject({ appliedIndex, lastIndex: appliedIndex + 1 });
    expect(cluster.raft('n1').commitIndex).toBe(appliedIndex + 2);
    // By what they have applied, these two are a majority.
    cut(cluster, 'n2', 'n3');
    cluster.pass(5_000);
    expect(cluster.running.filter(({ role }) => role === 'leader')).toHaveLength(1);
    expectAgreement(cluster, ['n1', 'n4', 'n5']);
  });

  it('etcd#10998: gets the vote of a learner that has not learned of its promotion', () => {
    const cluster = led(['n1', 'n2']);
    cluster.start('n3');
    cluster.change('n1', { voters: ['n1', 'n2'], learners: ['n3'] });
    cluster.pass(100);
    cut(cluster, 'n3');
    cluster.change('n1', joint(['n1', 'n2'], three));
    cluster.pass(100);
    cluster.crash('n1');
    expect(cluster.raft('n3').configuration.learners).toEqual(['n3']);
    expectAgreement(cluster, three);
  });

  it('hashicorp/raft#476, #477: is neither begun by a learner nor won with learners', () => {
    const cluster = led();
    const learners = ['n4', 'n5'];
    for (const nodeId of learners) cluster.start(nodeId);
    cluster.change('n1', { voters: three, learners });
    cluster.pass(200);
    const { currentTerm } = cluster.raft('n1');
    for (const nodeId of ['n1', 'n2']) cluster.crash(nodeId);
    cluster.pass(5_000);
    expect(cluster.running.map((raft) => [raft.role, raft.currentTerm])).toEqual(
      ['precandidate', 'follower', 'follower'].map((role) => [role, currentTerm]),
    );
  });
});

describe('a removed member', () => {
  it('logcabin#56, hashicorp/raft#524: does not disrupt the cluster after a partition', () => {
    const cluster = led();
    const { currentTerm } = cluster.raft('n1');
    cut(cluster, 'n3');
    cluster.change('n1', joint(three, ['n1', 'n2']));
    // Long enough for the leader to stop notifying it.
    cluster.pass(11_000);
    let requested = 0;
    cluster.onStep = (_, input) => {
      if (input.kind === 'message' && input.message.from === 'n3') requested++;
    };
    expectAgreement(cluster, ['n1', 'n2']);
    expect(requested).toBeGreaterThan(10);
    expect(cluster.raft('n1')).toMatchObject({ role: 'leader', currentTerm });
  });

  it("etcd's confchange_v1_remove_leader: does not count itself while it leads, and drops no proposal silently", () => {
    const cluster = led();
    const jointIndex = cluster.raft('n1').lastIndex + 1;
    cluster.change('n1', joint(three, ['n2', 'n3']));
    cluster.passes = ({ to }) => to !== 'n3';
    cluster.pass(100);
    expect(cluster.raft('n2').lastIndex).toBe(jointIndex + 1);
    expect(cluster.raft('n1').commitIndex).toBe(jointIndex);
    cluster.passes = ({ kind }) => kind !== 'timeoutNow';
    cluster.pass(200);
    expect(cluster.raft('n1')).toMatchObject({ role: 'leader', commitIndex: jointIndex + 1 });
    expect(cluster.propose('n1', 'a').proposalResult).toMatchObject({ accepted: false });
    expectAgreement(cluster, ['n2', 'n3']);
  });
});
