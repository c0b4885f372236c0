// Checks that acknowledged writes are never lost. In a simulation, each must be in the store's history at the
// revision returned to the client. For a history file, a final read of the store must show each acknowledged
// write, or a write that could have followed it.

import { describeOperation, type OperationRecord } from '../../history/history.js';
import type { HistoryOperation } from '../../history/file.js';
import { type Finding, Findings } from '../findings.js';
import { collectEvidencePerKey, didCreateRevision, type KeyEvidence, valueWritten } from '../clients/known-versions.js';
import type { StoreTimeline } from '../clients/timeline.js';
import type { Violations } from '../violations.js';

/** Checks one acknowledged write against the store's history. */
export function checkAcknowledged(operation: OperationRecord, timeline: StoreTimeline, violations: Violations): void {
  const { call, result, client } = operation;
  if (call.kind !== 'put' && call.kind !== 'delete') return;
  if (result?.kind !== 'written' || result.code !== 'OK') return;
  if (call.kind === 'delete' && result.count === 0) return;
  const isThere = timeline
    .versionsWrittenAt(result.revision)
    .some((fact) => fact.key === call.key && (call.kind === 'put' ? fact.value === call.value : fact.deleted));
  if (isThere) return;
  violations.add(
    'acknowledgedWriteLost',
    client,
    `${describeOperation(operation)}; the acknowledged write is missing from the store's history`,
  );
}

/** The state of a key after all operations have ended. */
export interface FinalState {
  /** null if the key is absent. */
  readonly value: string | null;
  /** The key's version; 0 if absent or unknown. */
  readonly version: number;
  /** The key's modRevision; 0 if absent or unknown. */
  readonly rev: number;
}

/**
 * Checks that every acknowledged write is in `final` or could have been overwritten. Read `final` after all
 * operations have ended; a missing key counts as absent. Writes without a revision are ordered by time alone.
 * Keys used by transactions are skipped.
 *
 * @example
 * ```ts
 * import { readFileSync } from 'node:fs';
 * import { checkDurability, parseHistory } from 'kvorum/testing';
 *
 * const history = parseHistory(readFileSync('history.jsonl', 'utf8'));
 * const findings = checkDurability(history, new Map([['a', { value: '1', version: 1, rev: 7 }]]));
 * ```
 */
export function checkDurability(
  operations: readonly HistoryOperation[],
  final: ReadonlyMap<string, FinalState>,
): Finding[] {
  const findings = new Findings();
  for (const evidence of collectEvidencePerKey(operations)) {
    const found = final.get(evidence.key) ?? { value: null, version: 0, rev: 0 };
    checkFinalState(evidence, found, findings);
  }
  return findings.list;
}

function checkFinalState({ operations }: KeyEvidence, final: FinalState, findings: Findings): void {
  const writes = operations.filter(mayHaveChanged);
  const finalWrites = writes.filter((write) => valueWritten(write) === final.value);
  for (const write of writes) {
    if (write.out.st !== 'ok') continue;
    const reason = describeLoss(write, finalWrites, final);
    if (reason !== undefined) findings.add('acknowledgedWriteLost', reason, write);
  }
}

/**
 * A delete or cas that found nothing to delete is not a write: it cannot be lost, and it does not explain the
 * key's absence.
 */
function mayHaveChanged({ op, v, exp, out }: HistoryOperation): boolean {
  if (op === 'get' || out.st === 'fail') return false;
  if (op === 'cas') return !(v === null && exp === null);
  // A delete with an unknown outcome may have deleted something, whatever `n` says.
  return !(op === 'delete' && out.st === 'ok' && out.n === 0);
}

/**
 * Describes how the write was lost; `undefined` if it is in the final state or could have been overwritten.
 */
function describeLoss(
  write: HistoryOperation,
  finalWrites: readonly HistoryOperation[],
  final: FinalState,
): string | undefined {
  const own = didCreateRevision(write) ? write.out.rev : undefined;
  const found = final.value === null ? 'the key is absent' : `the key is ${final.value} at revision ${final.rev}`;
  if (own !== undefined && final.rev > 0) {
    if (final.rev < own) return `in the final read ${found}`;
    const { ver } = write.out;
    const isOther = final.value !== valueWritten(write) || (ver !== undefined && ver !== final.version);
    if (final.rev === own && isOther) return `in the end ${found}, version ${final.version}`;
  }
  if (final.value === valueWritten(write)) return undefined;
  const isExplained = finalWrites.some((other) => mayTakeEffectAfter(other, write));
  return isExplained ? undefined : `in the end ${found}, and no later write explains that`;
}

/** Whether `other` can have taken effect after `write`. */
function mayTakeEffectAfter(other: HistoryOperation, write: HistoryOperation): boolean {
  const [later, earlier] = [other.out.rev, write.out.rev];
  const bothNamed = didCreateRevision(other) && didCreateRevision(write);
  if (bothNamed && later !== undefined && earlier !== undefined) return later > earlier;
  return other.out.st === 'unknown' || (other.ret ?? Infinity) >= write.call;
}
