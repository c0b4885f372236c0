// Converts a simulated run to a history of values and times, and runs the black-box linearizability checker
// on it. This check shares no logic with the checker that replays operations in revision order, so a bug in
// one cannot hide a bug in the other. Omitting what the history format cannot express only weakens the check:
// for example, a range read becomes one read per key.

import { assertNever } from '../../../base/assert.js';
import { mayBeStale, type OperationCall, type OperationRecord } from '../../history/history.js';
import type { HistoryOperation } from '../../history/file.js';
import { checkLinearizability } from './linearizability.js';
import type { StoredVersion } from './timeline.js';
import type { Violations } from '../violations.js';

/** The step limit of the search. Simulated runs are small, so exceeding it suggests a bug in the checker. */
const stepsMax = 50_000_000;
const nsPerUs = 1_000;

/** `facts` is the store's history, used to translate revision conditions into expected values. */
export function checkRunLinearizability(
  operations: readonly OperationRecord[],
  facts: readonly StoredVersion[],
  violations: Violations,
): void {
  const found = checkLinearizability(toHistory(operations, facts), { stepsMax });
  if (found.result === 'linearizable') return;
  const reason = found.result === 'violation' ? found.explanation : found.reason;
  violations.add('linearizability', 'history', `key ${found.key}: ${reason}`);
}

/** Produces one operation per key touched. A client's operations may overlap. */
function toHistory(operations: readonly OperationRecord[], facts: readonly StoredVersion[]): HistoryOperation[] {
  const keys = new Set(facts.map(({ key }) => key));
  const values = new Map(facts.map(({ key, revision, value }) => [`${revision} ${key}`, value]));
  return operations.flatMap((operation) => {
    const { call } = operation;
    if (mayBeStale(operation)) return [];
    switch (call.kind) {
      case 'put':
        return [...toHistoryWrite(operation, call, values), ...toSecondKeyWrite(operation, call)];
      case 'delete':
        return toHistoryWrite(operation, call, values);
      case 'get':
        return toHistoryReads(operation, [call.key]);
      case 'range':
        return toHistoryRange(operation, call, keys);
      case 'transaction':
        // The keys of these transactions are written by no other operation, and have their own checkers.
        return [];
      default:
        return assertNever(call);
    }
  });
}

type WriteCall = Extract<OperationCall, { kind: 'put' | 'delete' }>;
type RangeCall = Extract<OperationCall, { kind: 'range' }>;

function toHistoryWrite(
  operation: OperationRecord,
  call: WriteCall,
  values: ReadonlyMap<string, string>,
): HistoryOperation[] {
  const { result } = operation;
  const hadNoEffect = result?.kind === 'failed' ? result.outcome === 'none' : false;
  // A conflict does not report the value that was found.
  if (hadNoEffect || (result?.kind === 'written' && result.code === 'CONFLICT')) return [];
  const times = commonHistoryFields(operation, call.key);
  const out = { st: result?.kind === 'written' ? 'ok' : 'unknown' } as const;
  const v = call.kind === 'put' ? call.value : null;
  if (call.condition === undefined) {
    if (v !== null) return [{ ...times, op: 'put', v, out }];
    const deleted = result?.kind === 'written' ? { n: result.count } : {};
    return [{ ...times, op: 'delete', out: { ...out, ...deleted } }];
  }
  const exp = call.condition === 0 ? null : values.get(`${call.condition} ${call.key}`);
  // No version has that revision, so the write cannot have succeeded. If it did, the replay reports it.
  return exp === undefined ? [] : [{ ...times, op: 'cas', exp, v, out }];
}

/**
 * A put may write a second key, its twin, in the same transaction. The twin is checked as a separate
 * register.
 */
function toSecondKeyWrite(
  operation: OperationRecord,
  call: Extract<OperationCall, { kind: 'put' }>,
): HistoryOperation[] {
  if (call.twin === undefined) return [];
  const { twin, value } = call;
  return toHistoryWrite(operation, { kind: 'put', key: twin, value, condition: undefined }, new Map());
}

/** A requested key without a record was absent. */
function toHistoryReads(operation: OperationRecord, keys: readonly string[]): HistoryOperation[] {
  const { result } = operation;
  if (result?.kind !== 'read') return [];
  const found = new Map(result.records.map(({ key, value }) => [key, value]));
  return keys.map((key) => ({
    ...commonHistoryFields(operation, key),
    op: 'get',
    out: { st: 'ok', v: found.get(key) ?? null },
  }));
}

function toHistoryRange(operation: OperationRecord, call: RangeCall, known: ReadonlySet<string>): HistoryOperation[] {
  const { result } = operation;
  if (result?.kind !== 'read') return [];
  const found = result.records.map(({ key }) => key);
  // A full page reveals nothing about the keys after it.
  const end = found.length < call.limit ? undefined : found.at(-1);
  const requested = [...new Set([...known, ...found])].filter(
    (key) => key >= call.start && (end === undefined || key <= end),
  );
  return toHistoryReads(operation, requested);
}

function commonHistoryFields(
  operation: OperationRecord,
  key: string,
): Pick<HistoryOperation, 'c' | 'k' | 'call' | 'ret'> {
  const { client, calledUs, returnedUs } = operation;
  const ret = returnedUs === undefined ? null : Math.round(returnedUs * nsPerUs);
  return { c: client, k: key, call: Math.round(calledUs * nsPerUs), ret };
}
