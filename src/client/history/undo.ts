// Implements `undo`. It restores a whole revision in one transaction or changes nothing, never overwrites a later
// write, and never restores a key without the lease or TTL that it had.

import { shellCommand } from '../../base/printed-command.js';
import { toByteString, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { isIndexStatus } from '../../base/index-registration.js';
import {
  kvLimits,
  type ChangeRecord,
  type Compare,
  type KeyRecord,
  type KeySpan,
  type LeaseId,
  type Revision,
  type TransactionOperation,
} from '../../kv/commands.js';
import { formatKey } from '../calls/call-errors.js';
import { storeLimits } from '../engine/limits.js';
import { revisionReadSteps, conflictErrorKeysMax, revisionReadByStep } from '../transactions/changed-keys.js';
import { hasOtherParts } from './delete-parts.js';
import { readLastChanges, readRecordsAt, type HistoryCalls } from './history.js';
import { indexedRecordsError, type IndexedPrefixes } from './indexed-prefixes.js';
import type { UndoResult } from './types.js';

/**
 * The maximum number of deleted keys for which `undo` uses one range compare each. The rest of a
 * transaction's range limit is reserved for the reads that name the changed keys in a CONFLICT error.
 */
const deletedKeyComparesMax = storeLimits.transactionRangesMax - conflictErrorKeysMax;
const allKeys: KeySpan = { start: '', end: undefined };

type WriteOperation = Extract<TransactionOperation['success'][number], { kind: 'put' | 'delete' }>;

export interface UndoRules {
  readonly invalidateIndexes: boolean;
  findIndexedPrefixes(keys: readonly ByteString[]): Promise<IndexedPrefixes>;
  mayReadAllKeys(): Promise<boolean>;
}

/** Restores the keys in `span` that a revision changed, provided that none of them has been written since. */
export async function undo(
  calls: HistoryCalls,
  revision: Revision,
  span: KeySpan,
  rules: UndoRules,
): Promise<UndoResult> {
  const adviseRevert = (error: unknown): never => {
    if (!KvorumError.is(error, 'TOO_LARGE') && !KvorumError.is(error, 'CONFLICT')) throw error;
    const { code, message, details } = error;
    const advice = `to restore the keys that can be restored, use ${shellCommand`kvorum revert --prefix <prefix> --from ${revision - 1} --to ${revision}`}`;
    throw new KvorumError(code, `${message}; ${advice}`, { details, cause: error });
  };
  const last = await readLastChanges(calls, span, revision - 1, revision).catch(adviseRevert);
  const isRange = span.start !== '' || span.end !== undefined;
  const readable = isRange && (await rules.mayReadAllKeys()) ? allKeys : span;
  if (await hasOtherParts(calls, revision, last.values(), { wanted: span, readable })) {
    throw new KvorumError(
      'TOO_LARGE',
      `undo: revision ${revision} is only one part of a delete that was too large for one revision; nothing was changed; to restore all parts, use kvorum revert --prefix <prefix> --from <time before the delete> --to <time after it>`,
      { details: { operation: 'undo', revision } },
    );
  }
  return restore(calls, revision, last, rules).catch(adviseRevert);
}

async function restore(
  calls: HistoryCalls,
  revision: Revision,
  last: ReadonlyMap<ByteString, ChangeRecord>,
  rules: UndoRules,
): Promise<UndoResult> {
  const { writes, skipped } = await planUndo(calls, revision, last);
  const keys = writes.map(({ key }) => key);
  const success = [...writes, ...(await planInvalidation(writes, rules))];
  const compare = unchangedSinceCompares(revision, keys, last);
  const operationsLeft = storeLimits.transactionOperationsMax - success.length - compare.length;
  const named = keys.slice(0, Math.max(0, Math.min(conflictErrorKeysMax, operationsLeft)));
  const failure = revisionReadSteps(named);
  const response = await calls.commit({ kind: 'transaction', compare, success, failure }).catch((error: unknown) => {
    const leased = writes.filter((write) => write.kind === 'put' && write.leaseId !== undefined).map(({ key }) => key);
    throw KvorumError.is(error, 'LEASE_NOT_FOUND') && leased.length > 0 ? endedLeaseError(revision, leased) : error;
  });
  if (response.path.charCodeAt(0) === 1) return { revision: response.revision, keys: writes.length, skipped };
  const written = named.flatMap((key, at) => {
    const now = revisionReadByStep(response, at);
    return now === (last.get(key)?.deleted === true ? 0 : revision) ? [] : [{ key: formatKey(key), revision: now }];
  });
  const names = written.map(({ key, revision: now }) => `${key} (now at ${now})`);
  const how = names.length > 0 ? `: ${names.join(', ')}` : ', or there were too many later writes to check';
  throw new KvorumError(
    'CONFLICT',
    `undo: keys of revision ${revision} have been overwritten${how}; nothing was changed`,
    { details: { operation: 'undo', revision, changed: written } },
  );
}

function endedLeaseError(revision: Revision, keys: readonly ByteString[]): KvorumError {
  const names = keys.slice(0, conflictErrorKeysMax).map((key) => formatKey(key));
  return new KvorumError(
    'CONFLICT',
    `undo: revision ${revision} overwrote a key whose lease or TTL has ended since, among ${names.join(', ')}; nothing was changed`,
    { details: { operation: 'undo', revision } },
  );
}

/** An undo cannot compute index entries, and those that it restores may belong to an earlier build. */
async function planInvalidation(writes: readonly WriteOperation[], rules: UndoRules): Promise<WriteOperation[]> {
  const indexed = await rules.findIndexedPrefixes(writes.flatMap((write) => (write.kind === 'put' ? [write.key] : [])));
  if (indexed.size > 0 && !rules.invalidateIndexes)
    throw indexedRecordsError('undo', [...indexed.keys()], 'pass invalidateIndexes: true (--invalidate-indexes)');
  return [...indexed.values()].flat().map((key) => ({ kind: 'delete', key: toByteString(Buffer.from(key)) }));
}

interface UndoPlan {
  /** In ascending key order. */
  readonly writes: WriteOperation[];
  /** The deleted keys that stay absent, as text. */
  readonly skipped: string[];
}

async function planUndo(
  calls: HistoryCalls,
  revision: Revision,
  last: ReadonlyMap<ByteString, ChangeRecord>,
): Promise<UndoPlan> {
  const changedKeys = [...last.keys()].sort();
  const before = await readRecordsAt(calls, changedKeys, revision - 1);
  const remainingMsByLease = await readTimesLeft(calls, before);
  const plan: UndoPlan = { writes: [], skipped: [] };
  for (const [at, key] of changedKeys.entries()) {
    const [old, change] = [before[at], last.get(key)];
    if (isIndexStatus(key, () => (old === undefined ? '' : toByteString(old.value)))) continue;
    if (old === undefined) {
      if (change?.deleted !== true) plan.writes.push({ kind: 'delete', key });
      continue;
    }
    const put = { kind: 'put', key, value: old.value } as const;
    const remainingMs = remainingMsByLease.get(old.leaseId);
    if (old.leaseId === 0) plan.writes.push(put);
    else if (remainingMs !== undefined && remainingMs > 0) plan.writes.push({ ...put, ...expiryOf(remainingMs) });
    // Its holder has given a deleted lock or claim up, and would never release a restored one.
    else if (change?.deleted === true) plan.skipped.push(Buffer.from(key, 'latin1').toString('utf8'));
    else if (change?.leaseId === old.leaseId) plan.writes.push({ ...put, keepLease: true });
    else if (remainingMs === undefined) plan.writes.push({ ...put, leaseId: old.leaseId });
    else throw endedLeaseError(revision, [key]);
  }
  return plan;
}

/** A restored key gets a new lease with this TTL, because the old one may belong to another user. */
export function expiryOf(remainingMs: number): { readonly ttlMs: number } {
  return { ttlMs: Math.max(kvLimits.leaseTtlMsMin, remainingMs) };
}

/** The time left of the records' TTL leases. Ordinary and ended leases are left out. */
async function readTimesLeft(
  calls: HistoryCalls,
  records: readonly (KeyRecord | undefined)[],
): Promise<Map<LeaseId, number>> {
  const keyByLease = new Map<LeaseId, ByteString>();
  for (const record of records)
    if (record !== undefined && record.leaseId !== 0) keyByLease.set(record.leaseId, record.key);
  const leases = await calls.ttlLeases([...keyByLease].map(([leaseId, key]) => ({ leaseId, key })));
  return new Map(leases.map(({ leaseId, remainingMs }) => [leaseId, remainingMs]));
}

/**
 * Compares that hold if none of the keys has been written since `revision`. A deleted key needs a range
 * compare, and a transaction has a limited number of those, so many deleted keys share one range, which also
 * covers the keys between them. If one compare and one step per key would exceed the transaction limit, all
 * keys share one range.
 */
function unchangedSinceCompares(
  revision: Revision,
  keys: readonly ByteString[],
  last: ReadonlyMap<ByteString, ChangeRecord>,
): Compare[] {
  const unchanged = (some: readonly ByteString[]): Compare => {
    return { kind: 'unchanged', of: { start: some[0] ?? '', end: `${some.at(-1)}\x00` }, since: revision };
  };
  const deleted = keys.filter((key) => last.get(key)?.deleted === true);
  const compares = [
    ...keys.flatMap((of): Compare[] =>
      last.get(of)?.deleted === true ? [] : [{ kind: 'modRevision', of, relation: '=', number: revision }],
    ),
    ...(deleted.length <= deletedKeyComparesMax ? deleted.map((key) => unchanged([key])) : [unchanged(deleted)]),
  ];
  return compares.length + keys.length <= storeLimits.transactionOperationsMax ? compares : [unchanged(keys)];
}
