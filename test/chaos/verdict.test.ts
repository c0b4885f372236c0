// The verdict of a chaos run: a valid run passes, and each kind of violation is found by its check.

import { describe, expect, test } from 'vitest';
import type { FaultRecord } from '../../src/chaos/faults/injector.js';
import type { ChaosEvidence } from '../../src/chaos/run.js';
import { evaluateRun, type Verdict } from '../../src/chaos/verdict.js';
import {
  busyEvidence,
  evidence,
  fault,
  key,
  loadFromNs,
  operation,
  validOperations,
  staleOperations,
} from './evidence.js';

/** The names of the checks with that result. */
function named(verdict: Verdict, result: string): string[] {
  return verdict.checks.filter((check) => check.result === result).map(({ name }) => name);
}

function verdictOf(part: Partial<ChaosEvidence>): Verdict {
  return evaluateRun(evidence(part));
}

describe('a verdict', () => {
  test('a valid run passes', () => {
    const verdict = evaluateRun(evidence());
    expect(verdict.result).toBe('holds');
    expect(named(verdict, 'holds')).toHaveLength(verdict.checks.length);
    expect(verdict.summary).toBe('No violation was found, but coverage is low: 9 operations through 2 faults.');
    expect(evaluateRun(busyEvidence()).summary).toMatch(/^Every guarantee held: 129 operations through 2 faults/);
  });

  test('a run in which nothing succeeded is undecided', () => {
    const none = { operations: [], orders: [], lockRecords: [], leaseRecords: [], finalRevision: 0 };
    expect(verdictOf(none).result).toBe('undecided');
    expect(verdictOf(none).summary).toMatch(/no operation succeeded \(0 operations through/);
    expect(verdictOf({ ...none, isInterrupted: true }).result).toBe('interrupted');
    const ofHistory = [
      'linearizable',
      'revisions',
      'exactly once',
      'durable',
      'transactions',
      'watches',
      'locks',
      'leases',
    ];
    expect(named(verdictOf(none), 'skipped')).toEqual(ofHistory);
    expect(named(verdictOf({ leadershipPeriods: [] }), 'skipped')).toEqual(['replicas agree']);
  });

  test('counts use the right plural and digit grouping', () => {
    const message = (part: Partial<ChaosEvidence>, name: string): string | undefined =>
      verdictOf(part).checks.find((check) => check.name === name)?.words;
    const one = evidence().leadershipPeriods.slice(0, 1);
    expect(one).toHaveLength(1);
    expect(message({ leadershipPeriods: one }, 'replicas agree')).toMatch(/; one leader, in one term$/);
    expect(message({ leadershipPeriods: [...one, ...one] }, 'replicas agree')).toMatch(
      /; one leader in each of 2 terms$/,
    );
    expect(message({ finalRevision: 12_345 }, 'exactly once')).toMatch(/the final revision implies 12,345 writes/);
    expect(message({ leadershipPeriods: [] }, 'replicas agree')).toBe('no leader was seen');
    expect(message({ unreadableKeys: [key] }, 'recovers')).toMatch(/^1 key could not/);
    const stale = message({ operations: staleOperations() }, 'revisions');
    expect(stale).toMatch(
      /stale read: this operation had returned a newer version before the read started: c1\.1: put/,
    );
  });

  test('a stale read is found, with the few operations that prove it', () => {
    const verdict = verdictOf({ operations: staleOperations() });
    expect(verdict.result).toBe('violated');
    expect(named(verdict, 'violated')).toContain('linearizable');
    const proof = verdict.checks.find(({ name }) => name === 'linearizable')?.proof ?? [];
    expect(proof.length).toBeGreaterThan(0);
    expect(proof.length).toBeLessThan(5);
    expect(proof).toContainEqual(staleOperations().at(-2));
  });

  test('a lost write is found', () => {
    const operations = validOperations();
    operations[operations.length - 1] = operation('final', { op: 'get', k: key }, 9_000, 5, {
      st: 'ok',
      v: null,
      ver: 0,
    });
    const verdict = verdictOf({ operations });
    expect(named(verdict, 'violated')).toContain('durable');
    expect(named(verdict, 'violated')).toContain('linearizable');
  });

  test('a mirror with different keys is found', () => {
    const mirrorResult = { keyCount: 20, differingKeys: [], fullCopyCount: 0 };
    expect(named(verdictOf({ mirrorResult }), 'holds')).toContain('mirrored');
    const verdict = verdictOf({ mirrorResult: { ...mirrorResult, differingKeys: ['a', 'b'] } });
    expect(named(verdict, 'violated')).toEqual(['mirrored']);
    const late = verdictOf({ mirrorResult: { ...mirrorResult, failure: 'it did not end in time' } });
    expect(late.checks.find(({ name }) => name === 'mirrored')).toMatchObject({
      about: 'liveness',
      result: 'violated',
    });
  });

  test('two simultaneous lock holders are found', () => {
    const [first] = evidence().lockRecords;
    if (first?.kind !== 'held') throw new Error('the evidence has no lock holder');
    const lockRecords = [
      first,
      { ...first, clientId: 'c2.holder', token: first.token + 2, fromNs: first.untilNs - 1e6 },
    ];
    const verdict = verdictOf({ lockRecords, finalRevision: 10 });
    expect(named(verdict, 'violated')).toEqual(['locks']);
    expect(verdict.checks.find(({ name }) => name === 'locks')?.words).toMatch(/c2\.holder acquired the lock/);
  });

  test('a lease that ended early or never ended is found', () => {
    const leaseRecords = evidence().leaseRecords.map((record) => ({ ...record, reads: [{ found: 0, isAlive: true }] }));
    expect(named(verdictOf({ leaseRecords }), 'violated')).toEqual(['leases']);
    expect(named(verdictOf({ unexpiredLeaseKeys: ['c1.leaseholder/1/0'] }), 'violated')).toEqual(['leases']);
    const unread = verdictOf({ unexpiredLeaseKeys: undefined }).checks.find(({ name }) => name === 'leases');
    expect(unread?.words).toMatch(/^1 lease with attached keys; .* the final read failed$/);
  });

  test('a write applied twice is found by key versions and by the revision count', () => {
    const operations = validOperations();
    operations[operations.length - 1] = operation('final', { op: 'get', k: key }, 9_000, 5, {
      st: 'ok',
      v: 'e',
      mod: 5,
      ver: 2,
    });
    expect(named(verdictOf({ operations, finalRevision: 9 }), 'violated')).toContain('exactly once');
    // The acknowledged writes and the one with an unknown outcome bound the final revision on both sides.
    expect(verdictOf({ finalRevision: 9 }).result).toBe('holds');
    for (const finalRevision of [7, 10]) {
      expect(named(verdictOf({ finalRevision }), 'violated')).toEqual(['exactly once']);
    }
  });

  test('diverging replicas, failure to converge and an unexpected exit are found', () => {
    expect(named(verdictOf({ observerProblems: ['n1 and n2 both lead in term 3'] }), 'violated')).toEqual([
      'replicas agree',
    ]);
    const apart = verdictOf({ convergence: { kind: 'not', reason: 'no leader' }, finalRevision: undefined });
    expect(named(apart, 'violated')).toEqual(['recovers']);
    // The keys that could be read are still compared.
    expect(named(apart, 'skipped')).toEqual([]);
    const unread = { convergence: { kind: 'not', reason: 'no leader' }, unreadableKeys: [key] } as const;
    const operations = validOperations().slice(0, -1);
    expect(named(verdictOf({ ...unread, operations, finalRevision: undefined }), 'skipped')).toEqual(['durable']);
    expect(named(verdictOf({ unreadableKeys: [key] }), 'violated')).toEqual(['recovers']);
    const exit = { nodeId: 'n1', exitDescription: 'code 1', lastLogLine: 'INTERNAL: a bug' };
    expect(named(verdictOf({ unexpectedExits: [exit] }), 'violated')).toEqual(['nodes stay up']);
    const failed = (code: string, isOutOfSpace: boolean, faults: readonly FaultRecord[] = []): unknown =>
      verdictOf({ unexpectedExits: [{ ...exit, failure: { code, isOutOfSpace } }], faults }).result;
    expect(failed('INTERNAL', false)).toBe('violated');
    expect(failed('DISK', true)).toBe('holds');
    // Log text is only for display and does not affect the verdict.
    const message = { ...exit, lastLogLine: 'cannot create x: ENOSPC' };
    expect(named(verdictOf({ unexpectedExits: [message] }), 'violated')).toEqual(['nodes stay up']);
    expect(failed('CORRUPT', false)).toBe('violated');
    expect(failed('CORRUPT', false, [fault({ kind: 'rot', nodes: ['n1'] })])).toBe('holds');
    expect(failed('CORRUPT', false, [fault({ kind: 'rot', nodes: ['n2'] })])).toBe('violated');
  });

  test('undetected corruption is found', () => {
    const corruption = fault({ kind: 'damage', words: 'bit 3 of byte 9 flipped' });
    const noticed = (atNs: number): ChaosEvidence['detectedCorruptions'] => [{ nodeId: 'n1', atNs }];
    expect(named(verdictOf({ faults: [corruption] }), 'violated')).toEqual(['damage is noticed']);
    expect(
      named(verdictOf({ faults: [corruption], detectedCorruptions: noticed(loadFromNs) }), 'violated'),
    ).toHaveLength(1);
    expect(verdictOf({ faults: [corruption], detectedCorruptions: noticed(corruption.toNs + 1) }).result).toBe('holds');
    const again = { ...corruption, id: 2, fromNs: corruption.toNs + 5, toNs: corruption.toNs + 9 };
    const both = verdictOf({ faults: [corruption, again], detectedCorruptions: noticed(corruption.toNs + 1) });
    expect(named(both, 'violated')).toHaveLength(1);
  });

  test('a violation that missing operations could explain is undecided', () => {
    const part = { isInterrupted: true, convergence: { kind: 'skipped' }, finalRevision: undefined } as const;
    const loadFailure = 'load process c3 ended with SIGTERM';
    expect(verdictOf({ ...part, loadFailure }).result).toBe('interrupted');
    const verdict = verdictOf({ ...part, loadFailure, operations: staleOperations() });
    expect(verdict.result).toBe('undecided');
    const found = verdict.checks.find(({ name }) => name === 'linearizable');
    expect(found?.words).toMatch(/^load process c3 ended with SIGTERM, so its last operations are missing/);
    // Violations in the nodes' own status do not depend on the history.
    expect(verdictOf({ ...part, loadFailure, observerProblems: ['n1 and n2 both lead'] }).result).toBe('violated');
  });

  test('an interrupted run does not pass', () => {
    const part = { isInterrupted: true, convergence: { kind: 'skipped' }, finalRevision: undefined } as const;
    expect(verdictOf(part).result).toBe('interrupted');
    expect(verdictOf({ ...part, operations: staleOperations() }).result).toBe('violated');
  });
});
