// Shows each checker a hand-built violation and its valid counterpart. A checker that has never failed is not
// known to work.

import { describe, expect, it } from 'vitest';
import type { Message } from '../../src/raft/messages.js';
import { Violations } from '../../src/sim/checkers/violations.js';
import { checkRunLinearizability } from '../../src/sim/checkers/clients/black-box.js';
import type { StoredVersion } from '../../src/sim/checkers/clients/timeline.js';
import { checkHistory } from '../../src/sim/checkers/clients/replay.js';
import type { OperationCall, OperationRecord, OperationResult } from '../../src/sim/history/history.js';
import { CheckerFixture, type Fake } from './checkers-fixture.js';

describe('the Raft checkers', () => {
  it('accept a healthy history', () => {
    const bench = new CheckerFixture()
      .see('a', { term: 1, votedFor: 'a', terms: [1] })
      .see('a', { role: 'leader', term: 1, votedFor: 'a', terms: [1, 1], committed: 1 })
      .see('b', { term: 1, votedFor: 'a', terms: [1, 1], committed: 1 })
      .see('b', { term: 2, votedFor: 'b', terms: [1, 1], committed: 1 })
      .see('b', { role: 'leader', term: 2, votedFor: 'b', terms: [1, 1, 2], committed: 3, applied: 3 })
      .see('a', { term: 2, terms: [1, 1, 2], committed: 3 });
    expect(bench.ids).toEqual([]);
    expect(bench.checkers.electionChecker.electionCount).toBe(2);
  });

  it('report two leaders in one term, including the same node after a restart', () => {
    const leader: Fake = { role: 'leader', term: 3, votedFor: 'a' };
    expect(new CheckerFixture().see('a', leader).see('b', leader).ids).toContain('electionSafety');
    expect(new CheckerFixture().see('a', leader).see('a', leader, 2).ids).toContain('electionSafety');
    expect(new CheckerFixture().see('a', leader).see('b', { ...leader, term: 4 }).ids).toEqual([]);
  });

  it('report a leader that truncates its log', () => {
    const leader: Fake = { role: 'leader', term: 3, votedFor: 'a', terms: [1, 3, 3] };
    expect(new CheckerFixture().see('a', leader).see('a', { ...leader, terms: [1, 3] }).ids).toContain(
      'leaderAppendOnly',
    );
    const follower: Fake = { term: 3, terms: [1, 2, 2] };
    expect(new CheckerFixture().see('a', follower).see('a', { term: 3, terms: [1, 3] }).ids).toEqual([]);
  });

  it('report logs that differ at or below a shared entry', () => {
    const log: Fake = { term: 2, terms: [1, 1, 2] };
    expect(new CheckerFixture().see('a', log).see('b', { ...log, payloads: { 3: 9 } }).ids).toContain('logMatching');
    expect(new CheckerFixture().see('a', log).see('b', { ...log, payloads: { 1: 9 } }).ids).toContain('logMatching');
    expect(new CheckerFixture().see('a', log).see('b', { ...log, terms: [1, 1] }).ids).toEqual([]);
    expect(new CheckerFixture().see('a', { term: 2, terms: [2, 1] }).ids).toContain('logMatching');
  });

  it('report a new leader that lacks a committed entry', () => {
    const committed: Fake = { role: 'leader', term: 2, votedFor: 'a', terms: [2, 2], committed: 2 };
    const lacking: Fake = { role: 'leader', term: 3, votedFor: 'b', terms: [2] };
    expect(new CheckerFixture().see('a', committed).see('b', lacking).ids).toContain('leaderCompleteness');
    const holding = { ...lacking, terms: [2, 2] };
    expect(new CheckerFixture().see('a', committed).see('b', holding).ids).toEqual([]);
    // It learns late that it was elected, in a term before the one that committed the entries.
    const late: Fake = { role: 'leader', term: 1, votedFor: 'c', terms: [] };
    expect(new CheckerFixture().see('a', committed).see('c', late).ids).toEqual([]);
  });

  it('report different committed entries or states at one index', () => {
    const a: Fake = { term: 2, terms: [1], committed: 1, applied: 1, stateHashes: { 1: 'x' } };
    expect(new CheckerFixture().see('a', a).see('b', { ...a, terms: [2] }).ids).toContain('stateMachineSafety');
    expect(new CheckerFixture().see('a', a).see('b', { ...a, stateHashes: { 1: 'y' } }).ids).toContain(
      'stateMachineSafety',
    );
    expect(new CheckerFixture().see('a', a).see('a', { ...a, stateHashes: { 1: 'y' } }, 2).ids).toContain(
      'stateMachineSafety',
    );
    expect(new CheckerFixture().see('a', a).see('b', a).ids).toEqual([]);
  });

  it('report the removal of a committed entry', () => {
    const before: Fake = { term: 2, terms: [1, 1], committed: 2 };
    const ids = new CheckerFixture().see('a', before).see('a', { term: 3, terms: [1, 3], committed: 2 }).ids;
    expect(ids).toContain('stateMachineSafety');
  });

  it('report an entry of an earlier term that is committed by counting replicas', () => {
    const leader: Fake = { role: 'leader', term: 4, votedFor: 'a', terms: [1, 2, 4], committed: 1 };
    const follower: Fake = { term: 4, terms: [1, 2, 4] };
    const bench = (): CheckerFixture => new CheckerFixture().see('a', leader).see('b', follower);
    expect(bench().see('a', { ...leader, committed: 2 }).ids).toEqual(['commitRule']);
    expect(bench().see('a', { ...leader, committed: 3 }).ids).toEqual([]);
  });

  it('report a committed entry that is not durable on a majority', () => {
    const leader: Fake = { role: 'leader', term: 1, votedFor: 'a', terms: [1, 1], committed: 1 };
    const follower: Fake = { term: 1, terms: [1, 1] };
    const commit = (ownDurable: number, other: Fake, acknowledged = false): string[] => {
      const bench = new CheckerFixture().see('a', { ...leader, durable: ownDurable }).see('b', other);
      const stored = {
        kind: 'appendEntriesResult',
        from: 'b',
        to: 'a',
        term: 1,
        success: true,
        matchIndex: 2,
      };
      // It crashed in the very event that sent it.
      if (acknowledged) bench.checkers.onMessageSent(stored as Message, true);
      return bench.see('a', { ...leader, durable: ownDurable, committed: 2 }).ids;
    };
    expect(commit(2, follower)).toEqual([]);
    expect(commit(1, follower)).toEqual(['durableCommit']);
    expect(commit(2, { ...follower, durable: 1 })).toEqual(['durableCommit']);
    expect(commit(2, { ...follower, durable: 1 }, true)).toEqual([]);
    expect(commit(2, { ...follower, terms: [1] })).toEqual(['durableCommit']);
  });

  it('report decreasing terms and indexes, a changed vote, and indexes out of order', () => {
    const node: Fake = { term: 5, votedFor: 'a', terms: [1, 1, 1], committed: 2, applied: 1 };
    expect(new CheckerFixture().see('a', node).see('a', { ...node, term: 4 }).ids).toContain('monotonicState');
    expect(new CheckerFixture().see('a', node).see('a', { ...node, committed: 1 }).ids).toContain('monotonicState');
    expect(new CheckerFixture().see('a', node).see('a', { ...node, applied: 0 }).ids).toContain('monotonicState');
    expect(new CheckerFixture().see('a', node).see('a', { ...node, votedFor: 'b' }).ids).toContain('monotonicState');
    expect(new CheckerFixture().see('a', node).see('a', { ...node, votedFor: undefined }).ids).toContain(
      'monotonicState',
    );
    expect(new CheckerFixture().see('a', { ...node, applied: 3 }).ids).toContain('indexOrder');
    expect(new CheckerFixture().see('a', { ...node, committed: 4 }).ids).toContain('indexOrder');
    const behind = { ...node, committed: 1, applied: 0 };
    const unsaved = new CheckerFixture().see('a', { ...node, durablyApplied: 0 });
    expect(unsaved.see('a', behind, 2).ids).toEqual([]);
    expect(new CheckerFixture().see('a', node).see('a', behind, 2).ids).toEqual(['monotonicState']);
  });

  it('report terms, votes and acknowledgements lost in a crash', () => {
    const node: Fake = { term: 2, votedFor: 'b', terms: [1, 1] };
    const granted = {
      kind: 'requestVoteResult',
      from: 'a',
      to: 'b',
      term: 2,
      voteGranted: true,
      refusal: undefined,
    } as const;
    const promised = (): CheckerFixture => new CheckerFixture().see('a', node).send(granted);
    expect(promised().see('a', node, 2).ids).toEqual([]);
    expect(promised().see('a', { ...node, votedFor: undefined }, 2).ids).toContain('durableVote');
    expect(promised().see('a', { ...node, term: 1 }, 2).ids).toContain('durableVote');
    expect(promised().send({ ...granted, to: 'c' }).ids).toContain('durableVote');
    expect(promised().send({ kind: 'requestVote', from: 'a', to: 'c', term: 2 }).ids).toContain('durableVote');

    const stored = {
      kind: 'appendEntriesResult',
      from: 'a',
      to: 'b',
      term: 2,
      success: true,
      matchIndex: 2,
    } as const;
    const acknowledged = (): CheckerFixture => new CheckerFixture().see('a', node).send(stored);
    expect(acknowledged().see('a', node, 2).ids).toEqual([]);
    expect(acknowledged().see('a', { ...node, terms: [1] }, 2).ids).toContain('durableAcknowledgement');
    const other = { ...node, payloads: { 2: 5 } };
    expect(acknowledged().see('a', other, 2).ids).toContain('durableAcknowledgement');
    const replaced = acknowledged().see('a', { ...node, term: 3, terms: [1, 3] });
    expect(replaced.see('a', { ...node, term: 3, terms: [1] }, 2).ids).toEqual([]);
    const beyond = new CheckerFixture().see('a', node).send({ ...stored, matchIndex: 3 });
    expect(beyond.ids).toContain('durableAcknowledgement');
  });
});

const fact = (
  revision: number,
  key: string,
  value: string | undefined,
  created = revision,
  version = 1,
): StoredVersion => ({
  revision,
  key,
  deleted: value === undefined,
  value: value ?? '',
  createRevision: value === undefined ? 0 : created,
  version: value === undefined ? 0 : version,
});

const operation = (
  calledUs: number,
  returnedUs: number,
  call: OperationCall,
  result: OperationResult,
): OperationRecord => ({
  client: 'c1',
  call,
  calledUs,
  timeoutMs: 1_000,
  returnedUs,
  result,
});
const put = (key: string, value: string, condition?: number): OperationCall => ({
  kind: 'put',
  key,
  value,
  condition,
});
const ok = (revision: number, count = 0): OperationResult => ({
  kind: 'written',
  code: 'OK',
  revision,
  count,
});
const conflict = (revision: number): OperationResult => ({
  kind: 'written',
  code: 'CONFLICT',
  revision,
  count: 0,
});
const failed = (outcome: 'none' | 'unknown'): OperationResult => ({
  kind: 'failed',
  code: 'TIMEOUT',
  outcome,
});
const read = (revision: number, ...records: [key: string, value: string, modRevision: number][]): OperationResult => ({
  kind: 'read',
  revision,
  records: records.map(([key, value, modRevision]) => ({
    key,
    value,
    modRevision,
    createRevision: modRevision,
    version: 1,
  })),
});
const get = (key: string): OperationCall => ({ kind: 'get', key });
const remove = (key: string, condition?: number): OperationCall => ({ kind: 'delete', key, condition });

function verify(facts: readonly StoredVersion[], ...operations: OperationRecord[]): string[] {
  const violations = new Violations(() => 0);
  checkHistory(operations, facts, violations);
  return violations.list.map(({ id }) => id);
}

describe('the response checkers', () => {
  const facts = [fact(1, 'x', 'v1'), fact(2, 'y', 'v2'), fact(3, 'x', undefined)];

  it('accept a correct history', () => {
    const range: OperationCall = { kind: 'range', start: '', limit: 10 };
    const ids = verify(
      facts,
      operation(0, 10, put('x', 'v1', 0), ok(1)),
      operation(11, 20, put('y', 'v2'), ok(2)),
      operation(21, 30, range, read(2, ['x', 'v1', 1], ['y', 'v2', 2])),
      operation(31, 40, remove('x', 1), ok(3, 1)),
      operation(41, 50, remove('x'), ok(3, 0)),
      operation(51, 60, put('y', 'v3', 0), conflict(3)),
      operation(61, 70, put('y', 'v4'), failed('unknown')),
      operation(71, 80, get('x'), read(3)),
    );
    expect(ids).toEqual([]);
  });

  it('report an acknowledged write that is missing or at another revision', () => {
    expect(verify(facts, operation(0, 1, put('x', 'v9'), ok(1)))).toContain('acknowledgedWriteLost');
    expect(verify(facts, operation(0, 1, put('x', 'v1'), ok(2)))).toContain('acknowledgedWriteLost');
    expect(verify(facts, operation(0, 1, remove('y'), ok(3, 1)))).toContain('acknowledgedWriteLost');
  });

  it('report a write applied twice, whatever its response', () => {
    const twice = [fact(1, 'x', 'v1'), fact(2, 'x', 'v1', 1, 2)];
    expect(verify(twice, operation(0, 1, put('x', 'v1'), ok(1)))).toContain('appliedTwice');
    expect(verify(twice, operation(0, 1, put('x', 'v1'), failed('unknown')))).toContain('appliedTwice');
  });

  it('report a write that took effect despite a definite failure', () => {
    expect(verify(facts, operation(0, 1, put('x', 'v1'), failed('none')))).toContain('falseFailure');
    expect(verify(facts, operation(0, 1, put('x', 'v1', 7), conflict(1)))).toContain('falseFailure');
  });

  it('report revision gaps, wrong versions, and two writes with one revision', () => {
    expect(verify([fact(1, 'x', 'v1'), fact(3, 'x', 'v2', 1, 2)])).toContain('revisionSequence');
    expect(verify([fact(1, 'x', 'v1'), fact(2, 'x', 'v2', 2, 1)])).toContain('revisionSequence');
    const both = [operation(0, 9, remove('x'), ok(3, 1)), operation(0, 9, remove('x'), ok(3, 1))];
    expect(verify(facts, ...both)).toContain('revisionSequence');
  });

  it('report reads that do not match their revision', () => {
    expect(verify(facts, operation(0, 1, get('x'), read(3, ['x', 'v1', 1])))).toContain('readValue');
    expect(verify(facts, operation(0, 1, get('x'), read(2)))).toContain('readValue');
    const range: OperationCall = { kind: 'range', start: '', limit: 10 };
    expect(verify(facts, operation(0, 1, range, read(2, ['x', 'v1', 1])))).toContain('readValue');
    expect(verify(facts, operation(0, 1, remove('x'), ok(2, 0)))).toContain('readValue');
  });

  it('report conditions that wrongly passed or failed', () => {
    expect(verify(facts, operation(0, 1, put('y', 'v2', 5), ok(2)))).toContain('conditionJudged');
    expect(verify(facts, operation(0, 1, put('y', 'v9', 2), conflict(3)))).toContain('conditionJudged');
    expect(verify(facts, operation(0, 1, put('y', 'v9'), conflict(3)))).toContain('conditionJudged');
  });

  it('report late or missing responses, and unexpected errors', () => {
    const late = operation(0, 1_060_000, get('x'), read(3));
    expect(verify(facts, late)).toContain('deadline');
    expect(verify(facts, { ...late, returnedUs: undefined, result: undefined })).toContain('deadline');
    expect(verify(facts, operation(0, 1_040_000, get('x'), read(3)))).toEqual([]);
    const odd: OperationResult = { kind: 'failed', code: 'INTERNAL', outcome: 'unknown' };
    expect(verify(facts, operation(0, 1, get('x'), odd))).toContain('unexpectedError');
  });

  it('report responses that go back in time', () => {
    const write = operation(0, 10, put('y', 'v2'), ok(2));
    expect(verify(facts, write, operation(11, 20, get('x'), read(1, ['x', 'v1', 1])))).toContain('realTimeOrder');
    expect(verify(facts, write, operation(10, 20, get('x'), read(1, ['x', 'v1', 1])))).toEqual([]);
    const late = operation(11, 20, put('x', 'v1'), ok(1));
    expect(verify(facts, write, late)).toContain('realTimeOrder');
  });
});

describe('the black-box checker', () => {
  const range: OperationCall = { kind: 'range', start: '', limit: 10 };
  const opinion = (...operations: OperationRecord[]): string[] => {
    const violations = new Violations(() => 0);
    checkRunLinearizability(operations, [fact(1, 'x', 'v1'), fact(2, 'y', 'v2'), fact(3, 'x', undefined)], violations);
    return violations.list.map(({ id, message }) => `${id} ${message}`);
  };
  const writes = [
    operation(0, 10, put('x', 'v1', 0), ok(1)),
    operation(11, 20, put('y', 'v2'), ok(2)),
    operation(31, 40, remove('x', 1), ok(3, 1)),
  ];

  it('accepts a correct history', () => {
    const seen = read(2, ['x', 'v1', 1], ['y', 'v2', 2]);
    expect(
      opinion(
        ...writes,
        operation(21, 30, range, seen),
        operation(21, 30, { ...range, limit: 1 }, read(2, ['x', 'v1', 1])),
        operation(41, 50, put('y', 'v4', 1), conflict(3)),
        operation(41, 50, put('y', 'v5', 2), failed('unknown')),
        operation(41, 50, put('y', 'v6'), failed('none')),
        operation(51, 60, { ...range, limit: 1 }, read(3, ['y', 'v5', 4])),
        operation(51, 60, get('x'), read(3)),
      ),
    ).toEqual([]);
  });

  it('reports stale reads, a write missing from a range, and false conditions', () => {
    expect(opinion(...writes, operation(51, 60, get('x'), read(3, ['x', 'v1', 1])))).toEqual([
      expect.stringContaining('linearizability key x: get by c1 returned "v1"'),
    ]);
    expect(opinion(...writes, operation(51, 60, range, read(3)))).toHaveLength(1);
    expect(opinion(...writes, operation(51, 60, { ...range, start: 'z' }, read(3)))).toEqual([]);
    expect(opinion(...writes, operation(51, 60, put('x', 'v9', 1), ok(4)))).toHaveLength(1);
    expect(opinion(...writes, operation(51, 60, get('y'), read(3, ['y', 'v8', 1])))).toHaveLength(1);
  });
});
