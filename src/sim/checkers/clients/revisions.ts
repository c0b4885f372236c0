// Checks responses against revisions: revisions have no gaps and respect real time, each response matches the
// state at its revision, and conditions were evaluated on the state just before the write.
//
// A simulation knows the state at every revision. A history file reveals only part of it, because a write
// with an unknown revision may lie between two known versions. A response is accepted if any such write could
// explain it.

import {
  describeOperation,
  mayBeStale,
  type OperationRecord,
  type ObservedRecord,
  tookEffect,
} from '../../history/history.js';
import type { HistoryOperation } from '../../history/file.js';
import { type Finding, Findings } from '../findings.js';
import {
  countVersions,
  collectEvidencePerKey,
  valueRead,
  didCreateRevision,
  type KeyEvidence,
  reportedVersion,
  newestVersionAt,
  valueWritten,
} from './known-versions.js';
import { checkRealTimeOrder, type TimedOperation } from './real-time.js';
import { ReportedRevisionIndex } from './revision-space.js';
import type { StoreTimeline, StoredVersion } from './timeline.js';
import type { Violations } from '../violations.js';

/**
 * Checks that each mutating entry adds exactly 1 to the revision, and that `createRevision` and `version`
 * follow from earlier writes.
 */
export function checkRevisionSequence(timeline: StoreTimeline, violations: Violations): void {
  // `beginRevisions` leaves revision 1 empty.
  let previous = timeline.versions[0]?.revision === 2 ? 1 : 0;
  for (const fact of timeline.versions) {
    if (fact.revision !== previous && fact.revision !== previous + 1) {
      violations.add(
        'revisionSequence',
        'history',
        `revisions are not consecutive: ${fact.revision} follows ${previous}`,
      );
    }
    previous = fact.revision;
    if (fact.deleted) continue;
    const before = timeline.versionAt(fact.key, fact.revision - 1);
    const version = (before?.version ?? 0) + 1;
    const createRevision = before?.createRevision ?? fact.revision;
    if (fact.version !== version || fact.createRevision !== createRevision) {
      const message = `${fact.key} at revision ${fact.revision} is version ${fact.version}, created at ${fact.createRevision}; its history implies version ${version}, created at ${createRevision}`;
      violations.add('revisionSequence', 'history', message);
    }
  }
}

/** Checks the records returned by a read, or the result of a write's condition. */
export function checkResponses(operation: OperationRecord, timeline: StoreTimeline, violations: Violations): void {
  const { call, result, client } = operation;
  if (result?.kind === 'read') {
    checkRead(operation, timeline, violations);
  } else if (result?.kind === 'written' && (call.kind === 'put' || call.kind === 'delete')) {
    checkCondition(operation, timeline, violations);
    checkTransactionReads(operation, timeline, violations);
    const foundNothing = call.kind === 'delete' && result.code === 'OK' && result.count === 0;
    if (!foundNothing || timeline.versionAt(call.key, result.revision) === undefined) return;
    violations.add(
      'readValue',
      client,
      `${describeOperation(operation)}; the store's history shows that the key existed`,
    );
  }
}

/** Checks that a transaction's steps read the state before its revision, plus its own writes. */
function checkTransactionReads(operation: OperationRecord, timeline: StoreTimeline, violations: Violations): void {
  const { call, result, client } = operation;
  if (call.kind !== 'put' || call.twin === undefined || result?.kind !== 'written') return;
  const { code, revision, found } = result;
  // The response has no step results if history was compacted before it was built.
  if (found === undefined) return;
  const expected =
    code === 'OK'
      ? [timeline.versionAt(call.key, revision - 1), timeline.versionAt(call.twin, revision)]
      : [timeline.versionAt(call.key, revision)];
  const isSame =
    found.length === expected.length &&
    expected.every((fact, i) => (fact === undefined ? found[i] === null : isSameRecord(fact, found[i] ?? undefined)));
  if (isSame) return;
  const expectedReads = expected.map((fact) => (fact === undefined ? 'nothing' : `${fact.value}@${fact.revision}`));
  violations.add(
    'readValue',
    client,
    `${describeOperation(operation)}; according to the store's history, its steps should have read [${expectedReads.join(', ')}]`,
  );
}

function checkCondition(operation: OperationRecord, timeline: StoreTimeline, violations: Violations): void {
  const { call, result, client } = operation;
  if (result?.kind !== 'written' || (call.kind !== 'put' && call.kind !== 'delete')) return;
  if (call.condition === undefined) {
    if (result.code === 'CONFLICT') {
      violations.add(
        'conditionJudged',
        client,
        `${describeOperation(operation)}; it reported a conflict although it had no condition`,
      );
    }
    return;
  }
  // A successful write was evaluated just before its own revision. A rejected write, or a delete that found
  // nothing, creates no revision and was evaluated at the one it reports.
  const evaluatedAt = tookEffect(operation) ? result.revision - 1 : result.revision;
  const actual = timeline.versionAt(call.key, evaluatedAt)?.revision ?? 0;
  if ((actual === call.condition) !== (result.code === 'OK')) {
    violations.add(
      'conditionJudged',
      client,
      `${describeOperation(operation)}; the store's history shows the key at revision ${actual}`,
    );
  }
}

function checkRead(operation: OperationRecord, timeline: StoreTimeline, violations: Violations): void {
  const { call, result, client } = operation;
  if (result?.kind !== 'read' || (call.kind !== 'get' && call.kind !== 'range')) return;
  const expected =
    call.kind === 'range'
      ? timeline.range(call.start, call.limit, result.revision)
      : [timeline.versionAt(call.key, result.revision)].filter((fact) => fact !== undefined);
  const isSame =
    expected.length === result.records.length && expected.every((fact, i) => isSameRecord(fact, result.records[i]));
  if (isSame) return;
  const description = expected.map(({ key, value, revision }) => `${key}=${value}@${revision}`).join(', ');
  violations.add('readValue', client, `${describeOperation(operation)}; the store's history has [${description}]`);
}

function isSameRecord(fact: StoredVersion, seen: ObservedRecord | undefined): boolean {
  return (
    seen !== undefined &&
    fact.key === seen.key &&
    fact.value === seen.value &&
    fact.revision === seen.modRevision &&
    fact.createRevision === seen.createRevision &&
    fact.version === seen.version
  );
}

/** Checks the real-time order of a whole run; see real-time.ts. */
export function checkRevisionsRealTime(operations: readonly OperationRecord[], violations: Violations): void {
  const timed: TimedOperation<OperationRecord>[] = [];
  for (const operation of operations) {
    const { result, calledUs, returnedUs } = operation;
    if (result === undefined || result.kind === 'failed') continue;
    const { revision } = result;
    const isWrite = tookEffect(operation);
    const times = { callTime: calledUs, returnTime: returnedUs ?? 0 };
    timed.push({ operation, ...times, revision, isWrite, mustBeFresh: !mayBeStale(operation) });
  }
  checkRealTimeOrder(timed, (stale, returnedBefore) => {
    const returned = `${describeOperation(returnedBefore)} returned`;
    const both = `${describeOperation(stale)} was called after ${returned}`;
    violations.add('realTimeOrder', stale.client, both);
  });
}

/**
 * Checks a history by replaying it in revision order. Responses without a revision and keys used by
 * transactions are skipped. For a complete check, also call `checkExactlyOnce`.
 *
 * @example
 * ```ts
 * import { readFileSync } from 'node:fs';
 * import { checkByRevisions, parseHistory } from 'kvorum/testing';
 *
 * const history = parseHistory(readFileSync('history.jsonl', 'utf8'));
 * for (const { message } of checkByRevisions(history)) console.log(message);
 * ```
 */
export function checkByRevisions(operations: readonly HistoryOperation[]): Finding[] {
  const findings = new Findings();
  const evidence = collectEvidencePerKey(operations);
  const space = new ReportedRevisionIndex(operations);
  for (const ofKey of evidence) {
    for (const [one, other] of ofKey.contradictions) {
      const reason = `another response disagrees about revision ${one.revision}`;
      findings.add('readValue', reason, one.revisionReportedBy, other.revisionReportedBy);
    }
    for (const operation of ofKey.operations) {
      checkCountersStartAtOne(operation, findings);
      checkValueRead(operation, ofKey, findings);
      checkAbsentDuringCall(operation, ofKey, space, findings);
    }
    checkVersionWriters(ofKey, findings);
    checkKeyRealTime(ofKey, findings);
  }
  checkStoreRealTime(evidence, findings);
  return findings.list;
}

/** Revisions and versions start at 1. Only an absent key has version 0. */
function checkCountersStartAtOne(operation: HistoryOperation, findings: Findings): void {
  const { rev, mod, ver } = operation.out;
  const isWrite = didCreateRevision(operation);
  if (isWrite && rev === 0) {
    findings.add('revisionSequence', 'a write must have a revision of at least 1', operation);
  }
  const there = isWrite ? valueWritten(operation) : valueRead(operation);
  if (there === undefined) return;
  const isWrong = there === null ? (ver ?? 0) > 0 : ver === 0 || mod === 0;
  const reason =
    there === null
      ? 'an absent key must have version 0'
      : 'an existing key must have a version and modRevision of at least 1';
  if (isWrong) findings.add('revisionSequence', reason, operation);
}

/** Compares what an operation read with the newest known version at its revision. */
function checkValueRead(operation: HistoryOperation, evidence: KeyEvidence, findings: Findings): void {
  const { op, exp, out } = operation;
  const isSwap = op === 'cas' && out.st === 'ok';
  const found = isSwap ? exp : valueRead(operation);
  if (found === undefined || out.rev === undefined) return;
  // The replaced value was current just before the write's revision.
  const at = isSwap && didCreateRevision(operation) ? out.rev - 1 : out.rev;
  const newest = newestVersionAt(evidence, at);
  const id = isSwap ? 'conditionJudged' : 'readValue';
  const named = isSwap ? undefined : reportedVersion(operation);
  if (named !== undefined && named.revision > at) {
    findings.add(id, `the value read is newer than revision ${at}`, operation);
  } else if (newest === undefined) {
    if (found === null || named !== undefined || mayComeFromUnknownWrite(found, operation, evidence)) return;
    findings.add(id, `no write had produced that value by revision ${at}`, operation);
  } else {
    const isSame = named === undefined ? newest.value === found : newest.revision <= named.revision;
    if (isSame || (named === undefined && mayComeFromUnknownWrite(found, operation, evidence))) return;
    findings.add(
      id,
      `at revision ${at} the key had a different value, as this operation shows:`,
      operation,
      newest.revisionReportedBy,
    );
  }
}

/**
 * If a response reports an absent key without a revision, the key must have been absent at some revision that
 * the store could have had between call and return.
 */
function checkAbsentDuringCall(
  operation: HistoryOperation,
  evidence: KeyEvidence,
  space: ReportedRevisionIndex,
  findings: Findings,
): void {
  const { call, ret, out } = operation;
  if (valueRead(operation) !== null || out.rev !== undefined || ret === null) return;
  const [from, to] = [space.highestRevisionBefore(call), space.revisionUpperBoundAt(ret)];
  const before = countVersions(evidence, from);
  if (before === 0 || mayComeFromUnknownWrite(null, operation, evidence)) return;
  const within = evidence.versions.slice(before - 1, countVersions(evidence, to));
  if (within.some(({ value }) => value === null)) return;
  const reason = `the key was read as absent, but it existed at every revision during the call (${from} to ${to})`;
  findings.add('realTimeOrder', reason, operation);
}

/** A version that was only read must come from a write with an unknown revision. */
function checkVersionWriters(evidence: KeyEvidence, findings: Findings): void {
  for (const { value, isWrittenByReporter, revisionReportedBy, revision } of evidence.versions) {
    if (isWrittenByReporter || mayComeFromUnknownWrite(value, revisionReportedBy, evidence)) continue;
    const written = evidence.versions.find((other) => other.isWrittenByReporter && other.value === value);
    const reason = `no write produced that value at revision ${revision}`;
    // If a known write has this value at another revision, exactly-once.ts reports the problem.
    if (written === undefined) findings.add('readValue', reason, revisionReportedBy);
  }
}

function mayComeFromUnknownWrite(
  value: string | null,
  finder: HistoryOperation,
  { firstUnorderedCallNsByValue }: KeyEvidence,
): boolean {
  return (firstUnorderedCallNsByValue.get(value) ?? Infinity) <= (finder.ret ?? 0);
}

/** Checks that one key's versions respect real time, including reads that report only a modRevision. */
function checkKeyRealTime({ operations }: KeyEvidence, findings: Findings): void {
  const timed: TimedOperation<HistoryOperation>[] = [];
  for (const operation of operations) {
    const named = reportedVersion(operation);
    if (named === undefined || operation.ret === null) continue;
    const { call: callTime, ret: returnTime } = operation;
    timed.push({ operation, callTime, returnTime, revision: named.revision, isWrite: named.isWrittenByReporter });
  }
  checkRealTimeOrder(timed, (stale, returnedBefore) => {
    findings.add(
      'realTimeOrder',
      'stale read: this operation had returned a newer version before the read started:',
      stale,
      returnedBefore,
    );
  });
}

/** Checks that store-wide revisions respect real time. */
function checkStoreRealTime(evidence: readonly KeyEvidence[], findings: Findings): void {
  const timed: TimedOperation<HistoryOperation>[] = [];
  for (const operation of evidence.flatMap(({ operations }) => operations)) {
    const { call: callTime, ret: returnTime, out } = operation;
    if (out.rev === undefined || returnTime === null || out.st === 'unknown') continue;
    timed.push({ operation, callTime, returnTime, revision: out.rev, isWrite: didCreateRevision(operation) });
  }
  checkRealTimeOrder(timed, (stale, returnedBefore) => {
    findings.add(
      'realTimeOrder',
      'stale revision: this operation had returned a later revision before the call started:',
      stale,
      returnedBefore,
    );
  });
}
