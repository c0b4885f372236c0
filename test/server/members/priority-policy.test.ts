// When a leader hands over to a voter of higher priority. Each step of these tests is one second.

import { expect, test } from 'vitest';
import { parseClusterConfig } from '../../../src/server/config/cluster-file.js';
import { PriorityPolicy } from '../../../src/server/members/priority-policy.js';

/** The leader n1 of n1, n2 and n3. */
class Leader {
  readonly policy = new PriorityPolicy(2_000);
  priorities: Record<string, number> = { n2: 1 };
  ownPriority = 0;
  term = 1;
  nowMs = 0;
  isAvailable: (nodeId: string) => boolean = () => true;
  countConnections: () => number = () => 2;

  /** Runs until a successor is chosen, and returns it with the seconds that have passed. */
  run(secondsMax: number): [string, number] | undefined {
    for (let seconds = 0; seconds <= secondsMax; seconds++, this.nowMs += 1_000) {
      for (const [nodeId, priority] of Object.entries(this.priorities)) {
        this.policy.onAnnouncement(nodeId, { priority, connectedVoterCount: this.countConnections() }, this.nowMs);
      }
      const voters = ['n2', 'n3'].map((nodeId) => ({
        nodeId,
        isAvailable: this.isAvailable(nodeId),
        isShortOfSpace: false,
      }));
      this.policy.observe(this.term, voters, this.nowMs);
      const successor = this.policy.chooseSuccessor(this.ownPriority, this.nowMs);
      if (successor !== undefined) return [successor, seconds];
    }
    return undefined;
  }
}

test('an equal or lower priority never takes over', () => {
  const leader = Object.assign(new Leader(), { ownPriority: 2, priorities: { n2: 2, n3: 1 } });
  expect(leader.run(1_000)).toBeUndefined();
});

test('the next priority takes over while the highest is down', () => {
  const leader = Object.assign(new Leader(), { priorities: { n2: 9, n3: 1 } });
  leader.isAvailable = (nodeId) => nodeId !== 'n2';
  expect(leader.run(100)).toEqual(['n3', 30]);
});

test('the highest priority takes over directly if it announced itself a moment after a lower one', () => {
  const leader = Object.assign(new Leader(), { priorities: { n3: 1 } });
  leader.run(0);
  Object.assign(leader, { priorities: { n2: 9, n3: 1 } });
  expect(leader.run(100)).toEqual(['n2', 30]);
});

test('the wait doubles up to an hour, and returns to 30 s two hours after the last failure', () => {
  const leader = new Leader();
  const waits = Array.from({ length: 10 }, () => {
    leader.policy.onFailure('n2', leader.nowMs);
    return leader.run(4_000)?.[1];
  });
  expect(waits).toEqual([30, 60, 120, 240, 480, 960, 1_920, 3_600, 3_600, 3_600]);
  leader.nowMs += 3_601_000;
  leader.policy.onFailure('n2', leader.nowMs);
  expect(leader.run(4_000)).toEqual(['n2', 30]);
});

test('giving way to a higher priority is not a failure', () => {
  const leader = Object.assign(new Leader(), { priorities: { n2: 1, n3: 2 } });
  leader.run(0);
  for (const leaderId of ['n2', 'n3', 'n2', 'n3', 'n2', 'n3', 'n1']) leader.policy.onLeader(leaderId, leader.nowMs);
  leader.term++;
  expect(leader.run(1_000)).toEqual(['n2', 30]);
});

test('losing the leadership to a member that no longer has its higher priority is a failure', () => {
  const leader = Object.assign(new Leader(), { priorities: { n2: 1, n3: 2 } });
  leader.run(0);
  Object.assign(leader, { priorities: { n2: 1 } }).run(10);
  for (const leaderId of ['n2', 'n3', 'n2', 'n3', 'n2', 'n3', 'n1']) leader.policy.onLeader(leaderId, leader.nowMs);
  leader.term++;
  expect(leader.run(1_000)).toEqual(['n2', 120]);
});

test('a member that fails every 20 s never takes over, and another that does so delays it by five minutes', () => {
  const leader = new Leader();
  leader.isAvailable = (nodeId) => nodeId !== 'n2' || leader.nowMs % 20_000 !== 0;
  expect(leader.run(1_000)).toBeUndefined();
  leader.term++;
  leader.isAvailable = (nodeId) => nodeId !== 'n3' || leader.nowMs % 20_000 !== 0;
  expect(leader.run(1_000)).toEqual(['n2', 300]);
});

test('a member that reaches too few voters for a moment keeps its place, but does not take over meanwhile', () => {
  const leader = new Leader();
  leader.countConnections = () => ([10_000, 30_000].includes(leader.nowMs) ? 1 : 2);
  expect(leader.run(100)).toEqual(['n2', 31]);
});

test('a priority that is no longer announced expires', () => {
  const leader = new Leader();
  leader.run(20);
  leader.priorities = {};
  expect(leader.run(1_000)).toBeUndefined();
});

test('what a leader has observed does not count in its next term', () => {
  const leader = new Leader();
  leader.run(25);
  leader.term++;
  expect(leader.run(100)).toEqual(['n2', 30]);
});

test('the cluster file gives each member its priority, and names an invalid one', () => {
  const parse = (priority: unknown): unknown =>
    parseClusterConfig({ members: [{ id: 'n1', address: 'a:1', priority }] }, 'file').priorityOf;
  expect(parse(1_000)).toEqual(new Map([['n1', 1_000]]));
  for (const priority of [-1, 0.5, 1_001]) {
    expect(() => parse(priority)).toThrow('file: members.0.priority must be a whole number from 0 to 1000');
  }
});
