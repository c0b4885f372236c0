// Recovery from disk corruption: which members must report, which process of a peer is current, and when the
// member votes again.

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { RepairCatchUp } from '../../../src/server/replica/repair-gate.js';
import { firstRepairRequestId } from '../../../src/wire/peers/read-index-ids.js';
import type { LoopInput } from '../../../src/server/replica/loop.js';
import { Incarnations } from '../../../src/server/peers/incarnations.js';
import { RecoveryRule } from '../../../src/server/lifecycle/recovery-rule.js';

const three = ['n1', 'n2', 'n3'];
const five = ['n1', 'n2', 'n3', 'n4', 'n5'];

describe('a member that recovers', () => {
  test('waits for every other member, and starts in the highest reported term', () => {
    const recovering = new RecoveryRule({ nodeId: 'n2', voterSets: () => [three] });
    expect(recovering.missingMembers).toEqual(['n1', 'n3']);
    expect(recovering.recordReport({ nodeId: 'n1', currentTerm: 9 })).toEqual({ kind: 'wait', missing: ['n3'] });
    expect(recovering.recordReport({ nodeId: 'n3', currentTerm: 4 })).toEqual({ kind: 'rebuild', termFloor: 9 });
  });

  test('as a learner waits for a majority, of which one knows who was elected', () => {
    const recovering = new RecoveryRule({ nodeId: 'n4', voterSets: () => [three] });
    // It is meant to replace n2, which is lost.
    expect(recovering.recordReport({ nodeId: 'n1', currentTerm: 5 })).toEqual({
      kind: 'wait',
      missing: ['n2', 'n3'],
    });
    expect(recovering.recordReport({ nodeId: 'n3', currentTerm: 4 })).toEqual({ kind: 'rebuild', termFloor: 5 });
    const late = new RecoveryRule({ nodeId: 'n4', voterSets: () => [three] });
    late.recordReport({ nodeId: 'n1', currentTerm: 5 });
    expect(late.recordReport({ nodeId: 'n3', currentTerm: 4, catchingUp: true }).kind).toBe('wait');
    const joining = new RecoveryRule({ nodeId: 'n4', voterSets: () => [three, ['n1', 'n3', 'n4', 'n5']] });
    joining.recordReport({ nodeId: 'n1', currentTerm: 5 });
    expect(joining.recordReport({ nodeId: 'n3', currentTerm: 4 })).toEqual({ kind: 'wait', missing: ['n5'] });
    expect(joining.recordReport({ nodeId: 'n5', currentTerm: 6 })).toEqual({ kind: 'rebuild', termFloor: 6 });
  });

  test('counts no member twice, and ignores itself and non-members', () => {
    const recovering = new RecoveryRule({ nodeId: 'n1', voterSets: () => [five] });
    for (const nodeId of ['n2', 'n2', 'n1', 'stranger', 'n3', 'n4']) {
      expect(recovering.recordReport({ nodeId, currentTerm: 3 }).kind).toBe('wait');
    }
    expect(recovering.recordReport({ nodeId: 'n5', currentTerm: 3 }).kind).toBe('rebuild');
  });

  test('proceeds alongside other recovering members, as long as a majority knows its terms', () => {
    const recovering = new RecoveryRule({ nodeId: 'n1', voterSets: () => [five] });
    recovering.recordReport({ nodeId: 'n2', currentTerm: undefined });
    recovering.recordReport({ nodeId: 'n3', currentTerm: 5 });
    recovering.recordReport({ nodeId: 'n4', currentTerm: 6 });
    expect(recovering.recordReport({ nodeId: 'n5', currentTerm: 2 })).toEqual({ kind: 'rebuild', termFloor: 6 });
    expect(recovering.corruptMembers).toEqual(['n2']);
  });

  test('needs half of an even number of members, since one of two knows whom they elected', () => {
    const two = new RecoveryRule({ nodeId: 'n1', voterSets: () => [three, ['n1', 'n3']] });
    two.recordReport({ nodeId: 'n2', currentTerm: 7 });
    expect(two.recordReport({ nodeId: 'n3', currentTerm: 6 })).toEqual({ kind: 'rebuild', termFloor: 7 });
    const four = new RecoveryRule({ nodeId: 'n1', voterSets: () => [['n1', 'n2', 'n3', 'n4']] });
    four.recordReport({ nodeId: 'n2', currentTerm: undefined });
    four.recordReport({ nodeId: 'n3', currentTerm: undefined });
    expect(four.recordReport({ nodeId: 'n4', currentTerm: 6 })).toEqual({ kind: 'wait', missing: [] });
    expect(four.recordReport({ nodeId: 'n3', currentTerm: 3 })).toEqual({ kind: 'rebuild', termFloor: 6 });
  });

  test('waits until a majority knows its terms', () => {
    const recovering = new RecoveryRule({ nodeId: 'n1', voterSets: () => [three] });
    recovering.recordReport({ nodeId: 'n2', currentTerm: 7 });
    expect(recovering.recordReport({ nodeId: 'n3', currentTerm: undefined })).toEqual({
      kind: 'wait',
      missing: [],
    });
    expect(recovering.recordReport({ nodeId: 'n3', currentTerm: 6 })).toEqual({ kind: 'rebuild', termFloor: 7 });
  });

  test('never forgets a reported term, whatever the member reports later', () => {
    const recovering = new RecoveryRule({ nodeId: 'n1', voterSets: () => [three] });
    recovering.recordReport({ nodeId: 'n2', currentTerm: 8 });
    recovering.recordReport({ nodeId: 'n2', currentTerm: undefined });
    recovering.recordReport({ nodeId: 'n2', currentTerm: 3 });
    expect(recovering.recordReport({ nodeId: 'n3', currentTerm: 1 })).toEqual({ kind: 'rebuild', termFloor: 8 });
  });

  test('never starts below a term in which its vote may have elected a leader', async () => {
    // Members and their terms on disk. `voters` elected a leader in `term` with n1's vote.
    const world = fc.record({
      members: fc.constantFrom(2, 3, 4, 5, 6, 7),
      term: fc.integer({ min: 1, max: 20 }),
      terms: fc.array(fc.integer({ min: 1, max: 25 }), { minLength: 6, maxLength: 6 }),
      damaged: fc.array(fc.boolean(), { minLength: 6, maxLength: 6 }),
      order: fc.array(fc.nat(), { minLength: 6, maxLength: 6 }),
    });
    await fc.assert(
      fc.property(world, ({ members, term, terms, damaged, order }) => {
        const memberIds = Array.from({ length: members }, (_, i) => `n${i + 1}`);
        const others = memberIds.slice(1);
        const votersNeeded = Math.floor(members / 2);
        const byOrder = others.map((_, i) => i).sort((a, b) => (order[a] ?? 0) - (order[b] ?? 0));
        const voters = new Set(byOrder.slice(0, votersNeeded));
        const recovering = new RecoveryRule({ nodeId: 'n1', voterSets: () => [memberIds] });
        let floor: number | undefined;
        others.forEach((nodeId, i) => {
          // Each voter has that term or a later one on disk, unless it lost its data.
          const own = Math.max(terms[i] ?? 1, voters.has(i) ? term : 0);
          const step = recovering.recordReport({ nodeId, currentTerm: damaged[i] === true ? undefined : own });
          if (step.kind === 'rebuild') floor = step.termFloor;
        });
        if (floor !== undefined) expect(floor).toBeGreaterThanOrEqual(term);
      }),
      { numRuns: 500 },
    );
  });
});

describe('the current process of a peer', () => {
  const proved = (
    received: Incarnations,
    letter: string,
    challengedAt = received.nextLogicalTime(),
    isDialed = false,
  ) => received.onAuthenticated('n2', letter, challengedAt, isDialed);

  test('is the one that authenticated last, any number of times', () => {
    const received = new Incarnations();
    expect(proved(received, 'a')).toBe('newer');
    expect(proved(received, 'a')).toBe('known');
    expect(proved(received, 'b')).toBe('newer');
    expect(proved(received, 'b')).toBe('known');
    expect(received.onAuthenticated('n3', 'b', received.nextLogicalTime(), false)).toBe('newer');
  });

  test('is not one whose challenge predates the proof of another', () => {
    const received = new Incarnations();
    const early = received.nextLogicalTime();
    proved(received, 'a');
    proved(received, 'b');
    for (const isDialed of [false, true]) {
      expect(proved(received, 'a', early, isDialed)).toBe('late');
      expect(proved(received, 'never seen', early, isDialed)).toBe('late');
    }
    expect(proved(received, 'b', early)).toBe('known');
  });

  test('is not a superseded one, unless it listens at the address of the member', () => {
    const received = new Incarnations();
    proved(received, 'original');
    expect(proved(received, 'copy')).toBe('newer');
    expect(proved(received, 'original')).toBe('duplicate');
    expect(proved(received, 'copy')).toBe('known');
    expect(proved(received, 'original', received.nextLogicalTime(), true)).toBe('newer');
    expect(proved(received, 'original')).toBe('known');
    expect(proved(received, 'copy')).toBe('duplicate');
    expect(proved(received, 'restarted')).toBe('newer');
  });

  test('retracts lost acknowledgements once', () => {
    const received = new Incarnations();
    expect(received.shouldResetProgressOnce('n2', true)).toBe(false);
    proved(received, 'a');
    expect(received.shouldResetProgressOnce('n2', false)).toBe(false);
    proved(received, 'b');
    expect(received.shouldResetProgressOnce('n2', true)).toBe(true);
    expect(received.shouldResetProgressOnce('n2', true)).toBe(false);
    proved(received, 'c');
    expect(received.shouldResetProgressOnce('n2', true)).toBe(true);
  });
});

describe('catching up', () => {
  interface View {
    leaderId: string | undefined;
    appliedIndex: number;
    durableIndex: number;
  }

  function bench(): { view: View; requested: number[]; catchUp: RepairCatchUp; isOver: () => boolean } {
    const view: View = { leaderId: undefined, appliedIndex: 0, durableIndex: 0 };
    const requested: number[] = [];
    let over = 0;
    let reported = 0;
    const step = (input: LoopInput): undefined => {
      if (input.kind === 'readIndex') requested.push(input.requestId);
      // The core may be notified only after the fact is durable.
      else if (input.kind === 'caughtUp' && over === 1) reported++;
      else expect.unreachable(input.kind);
    };
    const catchUp = new RepairCatchUp({ raft: view, loop: { step } }, 100, () => over++);
    return { view, requested, catchUp, isOver: () => over === 1 && reported === 1 };
  }

  test('ends when the commit index of a leader is applied and durable locally', () => {
    const { view, requested, catchUp, isOver } = bench();
    catchUp.tick();
    expect(requested).toEqual([]);
    view.leaderId = 'n1';
    catchUp.tick();
    catchUp.tick();
    expect(requested).toEqual([firstRepairRequestId + 101]);
    catchUp.confirmReads([{ requestId: firstRepairRequestId + 101, readIndex: 50 }]);
    catchUp.tick();
    expect(isOver()).toBe(false);
    view.appliedIndex = 50;
    view.durableIndex = 49;
    catchUp.tick();
    expect(isOver()).toBe(false);
    view.durableIndex = 50;
    catchUp.tick();
    catchUp.tick();
    expect(isOver()).toBe(true);
  });

  test('retries a failed request, and ignores responses to earlier ones', () => {
    const { view, requested, catchUp, isOver } = bench();
    view.leaderId = 'n1';
    catchUp.tick();
    catchUp.failReads([7]);
    catchUp.tick();
    expect(requested).toHaveLength(1);
    catchUp.failReads(requested);
    catchUp.tick();
    expect(requested).toHaveLength(2);
    catchUp.confirmReads([{ requestId: requested[0] ?? 0, readIndex: 0 }]);
    catchUp.tick();
    expect(isOver()).toBe(false);
    catchUp.confirmReads([{ requestId: requested[1] ?? 0, readIndex: 0 }]);
    catchUp.tick();
    expect(isOver()).toBe(true);
  });
});
