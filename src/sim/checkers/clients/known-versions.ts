// Collects what a history file reveals about each key: its known versions by revision, and the writes whose
// revision is unknown. Contradictory responses are recorded for the checkers to report. Keys used by
// transactions are skipped.

import { appendTo, partitionPoint } from '../../../base/collections.js';
import type { HistoryOperation } from '../../history/file.js';

/** A version or deletion reported by a response. */
export interface KnownVersion {
  readonly revision: number;
  /** null: a deletion. */
  readonly value: string | null;
  /** The version number; `undefined` if no response reported it. */
  readonly version: number | undefined;
  /** The operation that reported `version`. */
  readonly versionReportedBy: HistoryOperation;
  /** The operation that reported this revision. */
  readonly revisionReportedBy: HistoryOperation;
  /** True if `revisionReportedBy` wrote this version, false if it only read it. */
  readonly isWrittenByReporter: boolean;
}

export interface KeyEvidence {
  readonly key: string;
  readonly operations: readonly HistoryOperation[];
  /** One per revision, ascending. The writer's report takes precedence over a reader's. */
  readonly versions: readonly KnownVersion[];
  /** Pairs of conflicting reports of the same revision. */
  readonly contradictions: readonly (readonly [KnownVersion, KnownVersion])[];
  /** Writes with an unknown revision or an unknown outcome. */
  readonly unorderedWrites: readonly HistoryOperation[];
  /** The earliest call time among those writes, by written value (null for a deletion). */
  readonly firstUnorderedCallNsByValue: ReadonlyMap<string | null, number>;
}

export function collectEvidencePerKey(operations: readonly HistoryOperation[]): KeyEvidence[] {
  const byKey = new Map<string, HistoryOperation[]>();
  const inTransactions = new Set<string>();
  for (const operation of operations) {
    const keys = operation.keys ?? [operation.k];
    if (operation.op === 'txn') {
      for (const key of keys) inTransactions.add(key);
      continue;
    }
    for (const key of keys) appendTo(byKey, key, operation);
  }
  const keys = [...byKey].filter(([key]) => !inTransactions.has(key));
  return keys.map(([key, ofKey]) => collectEvidence(key, ofKey));
}

function collectEvidence(key: string, operations: readonly HistoryOperation[]): KeyEvidence {
  const versions = new Map<number, KnownVersion>();
  const contradictions: [KnownVersion, KnownVersion][] = [];
  const unorderedWrites: HistoryOperation[] = [];
  for (const operation of operations) {
    const reported = reportedVersion(operation);
    if (reported === undefined) {
      if (mayHaveWritten(operation)) unorderedWrites.push(operation);
      continue;
    }
    const known = versions.get(reported.revision);
    if (known !== undefined && areConflicting(known, reported)) contradictions.push([reported, known]);
    versions.set(reported.revision, known === undefined ? reported : mergeVersionReports(known, reported));
  }
  const firstUnorderedCallNsByValue = new Map<string | null, number>();
  for (const write of unorderedWrites) {
    const value = valueWritten(write);
    firstUnorderedCallNsByValue.set(value, Math.min(firstUnorderedCallNsByValue.get(value) ?? Infinity, write.call));
  }
  const ascending = [...versions.values()].sort((a, b) => a.revision - b.revision);
  return { key, operations, versions: ascending, contradictions, unorderedWrites, firstUnorderedCallNsByValue };
}

/**
 * Merges two reports of one version. The writer is preferred as the source, but often only a reader knows the
 * version number. A second writer has already been recorded as a contradiction.
 */
function mergeVersionReports(known: KnownVersion, reported: KnownVersion): KnownVersion {
  const { version, versionReportedBy } = known.version === undefined ? reported : known;
  return {
    ...(reported.isWrittenByReporter && !known.isWrittenByReporter ? reported : known),
    version,
    versionReportedBy,
  };
}

/** The version that the operation wrote or read, if its response reports one. */
export function reportedVersion(revisionReportedBy: HistoryOperation): KnownVersion | undefined {
  const { op, out } = revisionReportedBy;
  const { rev, mod, ver } = out;
  if (didCreateRevision(revisionReportedBy) && rev !== undefined) {
    const value = op === 'delete' ? null : (revisionReportedBy.v ?? null);
    return {
      revision: rev,
      value,
      version: value === null ? undefined : ver,
      versionReportedBy: revisionReportedBy,
      revisionReportedBy,
      isWrittenByReporter: true,
    };
  }
  const found = valueRead(revisionReportedBy);
  if (found === undefined || found === null || mod === undefined) return undefined;
  return {
    revision: mod,
    value: found,
    version: ver,
    versionReportedBy: revisionReportedBy,
    revisionReportedBy,
    isWrittenByReporter: false,
  };
}

/** The value that the operation read: null if the key was absent, `undefined` if not reported. */
export function valueRead({ op, out }: HistoryOperation): string | null | undefined {
  if (op === 'delete') return out.st === 'ok' && out.n === 0 ? null : undefined;
  return out.st === 'unknown' || (op !== 'get' && op !== 'cas') ? undefined : out.v;
}

/** Whether an acknowledged write certainly created revision `rev`. A delete may have found nothing. */
export function didCreateRevision({ op, v, exp, out }: HistoryOperation): boolean {
  if (out.st !== 'ok') return false;
  if (op === 'delete') return (out.n ?? 0) > 0;
  // A cas that deletes an absent key changes nothing.
  return op === 'put' || (op === 'cas' && !(v === null && exp === null));
}

/** Whether an operation without a known revision may have written. */
function mayHaveWritten({ op, out }: HistoryOperation): boolean {
  if (op === 'get' || out.st === 'fail') return false;
  return !(op === 'delete' && out.n === 0);
}

/** The value after the write; null for a deletion. */
export function valueWritten({ op, v }: HistoryOperation): string | null {
  return op === 'delete' ? null : (v ?? null);
}

/** The newest known version at or below a revision. */
export function newestVersionAt(evidence: KeyEvidence, revision: number): KnownVersion | undefined {
  return evidence.versions[countVersions(evidence, revision) - 1];
}

/** Counts the known versions at or below a revision. */
export function countVersions({ versions }: KeyEvidence, revision: number): number {
  return partitionPoint(versions, (known) => known.revision <= revision);
}

function areConflicting(a: KnownVersion, b: KnownVersion): boolean {
  const sameVersion = a.version === undefined || b.version === undefined || a.version === b.version;
  return a.value !== b.value || !sameVersion || (a.isWrittenByReporter && b.isWrittenByReporter);
}
