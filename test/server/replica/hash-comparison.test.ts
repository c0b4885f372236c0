// State hash comparison over a fake network: what members send, and which of them stop.

import { describe, expect, it } from 'vitest';
import { HashComparison, type HashComparisonHost } from '../../../src/server/replica/hash-comparison.js';
import type { HashDifference } from '../../../src/server/events.js';
import type { StateHashFrame } from '../../../src/wire/peers/frames.js';

interface Member {
  readonly comparison: HashComparison;
  applied: number;
  formatLevel: number;
  /** From this index on, its hash differs from the others'. */
  wrongFrom: number;
  wrongAs: string;
  /** From this index on, its entries have a different term. */
  ownTermFrom: number;
  isUp: boolean;
  readonly alarms: number[];
  readonly agreed: number[];
  stopped: HashDifference | undefined;
}

class Fixture {
  nowMs = 0;
  leaderId = 'n1';
  sent: { from: string; to: string; frame: StateHashFrame }[] = [];
  readonly members = new Map<string, Member>();

  constructor(count = 3) {
    const voters = Array.from({ length: count }, (_, i) => `n${i + 1}`);
    for (const nodeId of voters) this.members.set(nodeId, this.createMember(nodeId, voters));
  }

  member(nodeId: string): Member {
    const member = this.members.get(nodeId);
    if (member === undefined) throw new Error(`no member ${nodeId}`);
    return member;
  }

  /** Applies through `index` on the given members, opens a round, and delivers all messages. */
  round(index: number, appliedBy: readonly string[] = [...this.members.keys()]): void {
    for (const nodeId of appliedBy) this.apply(nodeId, index);
    this.nowMs += 1_000;
    for (const { comparison } of this.members.values()) comparison.tick();
    this.deliver();
  }

  apply(nodeId: string, index: number): void {
    this.member(nodeId).applied = index;
    this.member(nodeId).comparison.onIndexApplied(index);
  }

  deliver(): void {
    for (let message = this.sent.shift(); message !== undefined; message = this.sent.shift()) {
      const { from, to, frame } = message;
      if (this.member(to).isUp && this.member(from).isUp) this.member(to).comparison.receive(from, frame);
    }
  }

  get stopped(): string[] {
    return [...this.members].filter(([, { stopped }]) => stopped !== undefined).map(([nodeId]) => nodeId);
  }

  private createMember(nodeId: string, voters: string[]): Member {
    const host: HashComparisonHost = {
      nodeId,
      voterIds: () => voters,
      nowMs: () => this.nowMs,
      isLeader: () => this.leaderId === nodeId,
      appliedIndex: () => member.applied,
      formatLevel: () => member.formatLevel,
      stateHashAt: (index) => {
        if (index > member.applied || index <= member.applied - 1_024) return undefined;
        return index >= member.wrongFrom ? `${member.wrongAs}${index}` : `hash${index}`;
      },
      termAt: (index) => (index >= member.ownTermFrom ? 2 : 1),
      send: (to, frame) => this.sent.push({ from: nodeId, to, frame }),
      onDifference: ({ index }) => member.alarms.push(index),
      onAgreement: (index) => member.agreed.push(index),
      onDiverged: (difference) => {
        member.stopped = difference;
      },
    };
    const member: Member = {
      comparison: new HashComparison(host),
      applied: 0,
      formatLevel: 1,
      wrongFrom: Infinity,
      wrongAs: 'other',
      isUp: true,
      ownTermFrom: Infinity,
      alarms: [],
      agreed: [],
      stopped: undefined,
    };
    return member;
  }
}

describe('members with the same state', () => {
  it('send their hash once per index, and nothing while idle', () => {
    const fixture = new Fixture();
    fixture.round(10);
    fixture.nowMs += 1_000;
    for (const { comparison } of fixture.members.values()) comparison.tick();
    expect(fixture.sent).toEqual([]);
    fixture.round(11);
    for (const { alarms, agreed } of fixture.members.values()) expect([alarms, agreed]).toEqual([[], []]);
  });

  it('respond once they have applied the index, and never with the hash of another index', () => {
    const fixture = new Fixture();
    fixture.round(10, ['n1', 'n2']);
    fixture.apply('n3', 9);
    expect(fixture.sent).toEqual([]);
    fixture.apply('n3', 12);
    expect(fixture.sent.map(({ to, frame: { index, hash } }) => [to, index, hash])).toEqual([
      ['n1', 10, 'hash10'],
      ['n2', 10, 'hash10'],
    ]);
    fixture.deliver();
    for (const { alarms } of fixture.members.values()) expect(alarms).toEqual([]);
  });

  it('send nothing for a hash that is no longer kept, and respond at the next index', () => {
    const fixture = new Fixture();
    fixture.round(10, ['n1', 'n2']);
    fixture.apply('n3', 5_000);
    expect(fixture.sent).toEqual([]);
    fixture.round(5_000);
    expect(fixture.stopped).toEqual([]);
  });
});

describe('a member that differs from a majority', () => {
  it.each(['n2', 'n1'])('%s stops, all raise the alarm, and the others continue', (wrong) => {
    const fixture = new Fixture();
    fixture.member(wrong).wrongFrom = 20;
    fixture.round(10);
    expect(fixture.stopped).toEqual([]);
    fixture.round(25);
    expect(fixture.stopped).toEqual([wrong]);
    expect(fixture.member(wrong).stopped?.index).toBe(25);
    for (const { alarms } of fixture.members.values()) expect(alarms).toEqual([25]);
  });

  it('clears the alarm once it agrees with the others at a later index', () => {
    const fixture = new Fixture();
    fixture.member('n3').wrongFrom = 20;
    fixture.round(25);
    fixture.member('n3').isUp = false;
    fixture.round(30, ['n1', 'n2']);
    expect(fixture.member('n1').comparison.difference?.index).toBe(25);
    for (const nodeId of ['n1', 'n2']) {
      fixture.member(nodeId).comparison.onPeerUp('n3');
      // Its next process, with the same state as the others.
      const report = { index: 30, term: 1, formatLevel: 1, hash: 'hash30' };
      fixture.member(nodeId).comparison.receive('n3', { kind: 'stateHash', ...report, asks: false });
      expect(fixture.member(nodeId).agreed).toEqual([30]);
      expect(fixture.member(nodeId).comparison.difference).toBeUndefined();
    }
  });

  it('is checked when it reconnects, even if nothing was applied since', () => {
    const fixture = new Fixture();
    fixture.round(10);
    fixture.member('n3').wrongFrom = 5;
    fixture.member('n1').comparison.onPeerUp('n3');
    fixture.round(10);
    expect(fixture.sent).toEqual([]);
    expect(fixture.member('n1').alarms).toEqual([]);
  });
});

describe('without a majority', () => {
  it('two against two raises the alarm everywhere, and no member stops', () => {
    const fixture = new Fixture(4);
    fixture.member('n3').wrongFrom = 5;
    fixture.member('n4').wrongFrom = 5;
    fixture.round(10);
    fixture.round(11);
    expect(fixture.stopped).toEqual([]);
    for (const { alarms } of fixture.members.values()) expect(alarms).toEqual([10, 11]);
  });

  it('one against one of three raises the alarm until the third decides', () => {
    const fixture = new Fixture();
    fixture.member('n1').wrongFrom = 5;
    fixture.member('n3').isUp = false;
    fixture.round(10);
    expect(fixture.stopped).toEqual([]);
    expect(fixture.member('n2').alarms).toEqual([10]);
    fixture.member('n3').isUp = true;
    fixture.round(10);
    expect(fixture.stopped).toEqual(['n1']);
  });
});

it('hashes of another format level are not compared', () => {
  const fixture = new Fixture();
  fixture.member('n2').formatLevel = 2;
  fixture.member('n2').wrongFrom = 5;
  fixture.round(10);
  for (const { alarms } of fixture.members.values()) expect(alarms).toEqual([]);
});

it('a state after a different entry is a different history, not a wrong state', () => {
  const fixture = new Fixture();
  fixture.member('n3').wrongFrom = 5;
  fixture.member('n3').ownTermFrom = 5;
  fixture.round(10);
  expect(fixture.stopped).toEqual([]);
  for (const { alarms, agreed } of fixture.members.values()) expect([alarms, agreed]).toEqual([[], []]);
});
