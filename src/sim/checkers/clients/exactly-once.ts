// Checks exactly-once semantics: a write is applied at most once regardless of retries, a write that
// definitely failed is never applied, and each write has its own revision.
//
// In a simulation values are unique, so the store's history shows how often each was written. In a history
// file only responses are available: a duplicate shows as one value at two revisions, or as a version that
// grew by more than the possible writes.

import { describeOperation, type OperationRecord, tookEffect } from '../../history/history.js';
import type { HistoryOperation } from '../../history/file.js';
import { type Finding, Findings } from '../findings.js';
import {
  collectEvidencePerKey,
  type KeyEvidence,
  type KnownVersion,
  reportedVersion,
  valueWritten,
} from './known-versions.js';
import { ReportedRevisionIndex } from './revision-space.js';
import type { StoreTimeline } from './timeline.js';
import { checkVersionCount } from './version-count.js';
import type { Violations } from '../violations.js';

/** Checks one simulated write against the store's history. */
export function checkWrittenOnce(operation: OperationRecord, timeline: StoreTimeline, violations: Violations): void {
  const { call, result, client } = operation;
  if (call.kind !== 'put') return;
  const all = timeline.versionsWithValue(call.value);
  const written = all.filter(({ key }) => key === call.key);
  const revisionsOf = (facts: typeof all): string => facts.map(({ revision }) => revision).join(', ');
  const ofTwin = revisionsOf(all.filter(({ key }) => key === call.twin));
  if (call.twin !== undefined && ofTwin !== revisionsOf(written)) {
    const where = `two keys that one transaction writes together have different revisions: [${revisionsOf(written)}] and [${ofTwin}]`;
    violations.add('tornTransaction', client, `${describeOperation(operation)}; ${where}`);
  }
  if (written.length > 1) {
    const message = `${describeOperation(operation)}; the store's history has this write at revisions ${revisionsOf(written)}`;
    violations.add('appliedTwice', client, message);
  }
  const hadNoEffect = result?.kind === 'failed' && result.outcome === 'none';
  const isConflict = result?.kind === 'written' && result.code === 'CONFLICT';
  if ((hadNoEffect || isConflict) && written.length > 0) {
    violations.add(
      'falseFailure',
      client,
      `${describeOperation(operation)}; the write was reported as not applied, but it is in the store's history`,
    );
  }
}

/** Checks that no two acknowledged writes of a run share a revision. */
export class UniqueRevisionChecker {
  private readonly violations: Violations;
  private readonly writesByRevision = new Map<number, OperationRecord>();

  constructor(violations: Violations) {
    this.violations = violations;
  }

  check(operation: OperationRecord): void {
    const { result, client } = operation;
    if (result === undefined || result.kind === 'failed' || !tookEffect(operation)) return;
    const other = this.writesByRevision.get(result.revision);
    if (other !== undefined) {
      const both = `${describeOperation(operation)} and ${describeOperation(other)}`;
      this.violations.add('revisionSequence', client, `two writes share a revision: ${both}`);
    }
    this.writesByRevision.set(result.revision, operation);
  }
}

/**
 * Checks that each write in a history with revisions was applied at most once. A missing revision counts as
 * unknown. Keys used by transactions are skipped.
 *
 * @example
 * ```ts
 * import { readFileSync } from 'node:fs';
 * import { checkExactlyOnce, parseHistory } from 'kvorum/testing';
 *
 * const history = parseHistory(readFileSync('history.jsonl', 'utf8'));
 * for (const { message } of checkExactlyOnce(history)) console.log(message);
 * ```
 */
export function checkExactlyOnce(operations: readonly HistoryOperation[]): Finding[] {
  const findings = new Findings();
  const space = new ReportedRevisionIndex(operations);
  const perKey = collectEvidencePerKey(operations);
  checkUniqueRevisions(perKey, findings);
  for (const evidence of perKey) {
    checkValuesWrittenOnce(evidence, findings);
    checkVersionCount(evidence, space, findings);
  }
  return findings.list;
}

/** Each revision belongs to one write. It spans several keys only for a multi-key delete. */
function checkUniqueRevisions(perKey: readonly KeyEvidence[], findings: Findings): void {
  const owners = new Map<number, KnownVersion>();
  for (const operation of perKey.flatMap(({ operations }) => operations)) {
    const reported = reportedVersion(operation);
    if (reported === undefined) continue;
    const other = owners.get(reported.revision);
    if (other === undefined || reported.isWrittenByReporter) owners.set(reported.revision, reported);
    if (other === undefined || other.revisionReportedBy === operation) continue;
    if ((reported.isWrittenByReporter && other.isWrittenByReporter) || operation.k !== other.revisionReportedBy.k) {
      findings.add(
        'revisionSequence',
        'this write has the same revision as another write',
        operation,
        other.revisionReportedBy,
      );
    }
  }
}

/** A value with a single possible writer appears at one revision, or at none if that write failed. */
function checkValuesWrittenOnce({ operations }: KeyEvidence, findings: Findings): void {
  const writers = new Map<string, HistoryOperation | 'many'>();
  for (const operation of operations) {
    const value = operation.op === 'get' ? null : valueWritten(operation);
    if (value !== null) writers.set(value, writers.has(value) ? 'many' : operation);
  }
  const versionByValue = new Map<string, KnownVersion>();
  for (const operation of operations) {
    const reported = reportedVersion(operation);
    if (reported === undefined || reported.value === null) continue;
    const writer = writers.get(reported.value);
    if (writer === undefined || writer === 'many') continue;
    if (writer.out.st === 'fail') {
      findings.add('falseFailure', 'this write was reported as failed, but its value was read', writer, operation);
    }
    const other = versionByValue.get(reported.value);
    if (other === undefined) versionByValue.set(reported.value, reported);
    else if (other.revision !== reported.revision) {
      const reason = `this write was applied twice: its value appears at revisions ${other.revision} and ${reported.revision}`;
      const evidence = [other.revisionReportedBy, operation].filter((source) => source !== writer);
      findings.add('appliedTwice', reason, writer, ...evidence);
    }
  }
}
