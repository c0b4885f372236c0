// The membership change rules, one test each, titled with the dissertation's section.

import { describe, expect, it } from 'vitest';
import { cut, joint, led, three } from './changes.js';
import { VirtualCluster } from './virtual-cluster.js';

describe('learners', () => {
  it('§4.2.1: a new learner receives the log, and commits do not wait for it', () => {
    const cluster = led();
    cluster.propose('n1', 'a');
    cluster.start('n4');
    expect(cluster.change('n1', { voters: three, learners: ['n4'] }).proposalResult).toMatchObject({
      accepted: true,
    });
    cluster.pass(200);
    expect(cluster.member('n4').applied).toHaveLength(cluster.raft('n1').lastIndex);
    cluster.crash('n2');
    cluster.crash('n4');
    cluster.propose('n1', 'b');
    cluster.pass(200);
    expect(cluster.raft('n1').commitIndex).toBe(cluster.raft('n1').lastIndex);
  });
});

describe('voters', () => {
  it('§4.3: change through a joint configuration, which the leader completes by itself', () => {
    const cluster = led();
    for (const nodeId of ['n4', 'n5']) cluster.start(nodeId);
    cluster.change('n1', joint(three, [...three, 'n4', 'n5']));
    expect(cluster.raft('n1').configuration.outgoingVoters).toEqual(three);
    cluster.pass(300);
    for (const nodeId of [...three, 'n4', 'n5']) {
      const { voters, outgoingVoters } = cluster.raft(nodeId).configuration;
      expect([voters, outgoingVoters], nodeId).toEqual([[...three, 'n4', 'n5'], undefined]);
    }
  });

  it('§4.3: a joint configuration commits nothing without both majorities', () => {
    const cluster = led();
    for (const nodeId of ['n4', 'n5', 'n6']) cluster.start(nodeId);
    cut(cluster, 'n4', 'n5', 'n6');
    const before = cluster.raft('n1').commitIndex;
    cluster.change('n1', joint(three, ['n4', 'n5', 'n6']));
    cluster.pass(200);
    expect(cluster.raft('n1').commitIndex).toBe(before);
    cluster.passes = () => true;
    cluster.pass(5_000);
    expect(cluster.leader?.configuration.voters).toEqual(['n4', 'n5', 'n6']);
  });

  it('§4.2.2: a removed leader completes the change, transfers leadership and steps down', () => {
    const cluster = led();
    cluster.change('n1', joint(three, ['n2', 'n3']));
    cluster.pass(250);
    expect(cluster.leader?.nodeId).not.toBe('n1');
    expect(cluster.raft('n1').role).toBe('follower');
    const term = cluster.leader?.currentTerm;
    cluster.pass(5_000);
    expect(cluster.leader?.currentTerm).toBe(term);
  });

  // Retiring too early leaves no majority: CCF#5973, openraft#2091.
  it('§4.2.2: a node outside the latest configuration leads if no other can commit it', () => {
    const cluster = led(['n1', 'n2', 'n3']);
    for (const nodeId of ['n4', 'n5']) cluster.start(nodeId);
    cluster.change('n1', joint(three, ['n3', 'n4', 'n5']));
    // The joint configuration is committed everywhere. The final one reaches only nodes that it removes.
    cluster.passes = (message) => {
      const isLast = message.kind === 'appendEntries' && message.prevLogIndex + message.entries.length >= 3;
      return !(isLast && ['n3', 'n4', 'n5'].includes(message.to));
    };
    cluster.stabilize();
    expect(cluster.raft('n2').configuration.voters).toEqual(['n3', 'n4', 'n5']);
    expect(cluster.raft('n4').configuration.outgoingVoters).toEqual(three);
    cluster.crash('n1');
    cluster.passes = () => true;
    cluster.pass(3_000);
    expect(cluster.leader?.configuration.outgoingVoters).toBeUndefined();
    expect(['n3', 'n4', 'n5']).toContain(cluster.leader?.nodeId);
  });
});

describe('a change', () => {
  it('waits for the one before it', () => {
    const cluster = led();
    for (const nodeId of ['n4', 'n5']) cluster.start(nodeId);
    cluster.passes = () => false;
    cluster.change('n1', { voters: three, learners: ['n4'] });
    const second = cluster.change('n1', { voters: three, learners: ['n5'] });
    expect(second.proposalResult).toEqual({ accepted: false, reason: 'changeInProgress' });
  });

  it('waits until the leader has committed an entry in its term (raft-dev, July 2015)', () => {
    const cluster = new VirtualCluster({ voters: three });
    cluster.passes = ({ kind }) => kind !== 'appendEntries';
    cluster.elect('n1');
    expect(cluster.raft('n1').role).toBe('leader');
    const early = cluster.change('n1', joint(three, ['n1', 'n2']));
    expect(early.proposalResult).toEqual({ accepted: false, reason: 'changeInProgress' });
  });

  // As cowsql's RollbackConfiguration tests have it.
  it('is undone when its entry is removed', () => {
    const cluster = led();
    cut(cluster, 'n1');
    cluster.change('n1', joint(three, ['n1']));
    expect(cluster.raft('n1').configuration.voters).toEqual(['n1']);
    cluster.pass(2_000);
    cluster.passes = () => true;
    cluster.pass(2_000);
    expect(cluster.raft('n1').configuration).toEqual({ voters: three, learners: [] });
  });

  it('is known after a restart, committed or not', () => {
    const cluster = led();
    cluster.start('n4');
    cluster.change('n1', { voters: three, learners: ['n4'] });
    cluster.pass(100);
    cut(cluster, 'n1');
    cluster.change('n1', joint(three, ['n1', 'n4']));
    cluster.persist('n1');
    cluster.crash('n1');
    cluster.restart('n1');
    expect(cluster.raft('n1').configuration.voters).toEqual(['n1', 'n4']);
  });
});

describe('a removed member', () => {
  it('receives entries until it learns of its removal', () => {
    const cluster = led();
    cluster.change('n1', joint(three, ['n1', 'n2']));
    cluster.pass(300);
    expect(cluster.raft('n3').configuration.voters).toEqual(['n1', 'n2']);
    expect(cluster.raft('n3').commitIndex).toBe(cluster.raft('n1').commitIndex);
    expect(
      cluster
        .raft('n1')
        .progress()
        .map(({ peer }) => peer),
    ).toEqual(['n2']);
  });

  it('is dropped after a timeout if it does not respond', () => {
    const cluster = led();
    cluster.crash('n3');
    cluster.change('n1', joint(three, ['n1', 'n2']));
    cluster.pass(300);
    expect(cluster.raft('n1').progress()).toHaveLength(2);
    cluster.pass(10_000);
    expect(cluster.raft('n1').progress()).toHaveLength(1);
  });
});
