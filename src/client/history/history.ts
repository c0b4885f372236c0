// Implements `history`, `diff` and `undo` from pages of changes. An undo must never overwrite a later write.

import { toByteString, toUnpooledBytes, type ByteString } from '../../base/bytes.js';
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
import type { LeaseTimesRequest } from '../../wire/clients/requests.js';
import type { ChangesResponse, GetResponse, LeaseTime, TransactionResponse } from '../../wire/clients/responses.js';
import { subRevisionMax, wireLimits } from '../../wire/limits.js';
import { formatKey } from '../calls/call-errors.js';
import { storeLimits } from '../engine/limits.js';
import { Entry } from '../entry.js';
import { revisionReadSteps, conflictErrorKeysMax, revisionReadByStep } from '../transactions/changed-keys.js';
import type { Change, Difference, UndoResult } from './types.js';
import { indexedRecordsError, type IndexedPrefixes } from './indexed-prefixes.js';

/** The symbol that names a client's method for `HistoryCalls`, for the CLI. It is not part of the public API. */
export const historyCalls = Symbol('historyCalls');

/** The requests that these calls make. Each is limited to the call's remaining time. */
export interface HistoryCalls {
  keyHistory(key: ByteString, revision: Revision, limit: number): Promise<ChangesResponse>;
  /** A `revision` of 0 means up to the latest. */
  changes(span: KeySpan, after: ChangePosition, revision: Revision): Promise<ChangesResponse>;
  /** `revision` must be at least 1. */
  get(key: ByteString, revision: Revision): Promise<GetResponse>;
  /** Those of the leases that are TTL leases and have not ended. */
  ttlLeases(leases: LeaseTimesRequest['leases']): Promise<LeaseTime[]>;
  commit(operation: TransactionOperation): Promise<TransactionResponse>;
}

interface ChangePosition {
  readonly revision: Revision;
  readonly subRevision: number;
}

/** The maximum number of changed keys that `diff` and `undo` handle. */
const differencesMax = 10_000;
/** The number of concurrent reads. */
const concurrentReadsMax = 64;
/**
 * The maximum number of deleted keys for which `undo` uses one range compare each. The rest of a
 * transaction's range limit is reserved for the reads that name the changed keys in a CONFLICT error.
 */
const deletedKeyComparesMax = storeLimits.transactionRangesMax - conflictErrorKeysMax;

type WriteOperation = Extract<TransactionOperation['success'][number], { kind: 'put' | 'delete' }>;

export async function readKeyHistory(
  calls: HistoryCalls,
  key: ByteString,
  revision: Revision,
  limit: number,
): Promise<Change[]> {
  const found: Change[] = [];
  let from = revision;
  for (;;) {
    const { changes, more } = await calls.keyHistory(key, from, Math.min(limit - found.length, changesPageMax));
    for (const record of changes) {
      found.push({ revision: record.modRevision, entry: record.deleted ? undefined : new Entry(record) });
    }
    const oldest = changes.at(-1)?.modRevision ?? 1;
    if (!more || found.length >= limit || oldest === 1) return found;
    from = oldest - 1;
  }
}

/** Returns the differences in ascending key order. */
export async function diff(calls: HistoryCalls, span: KeySpan, from: Revision, to: Revision): Promise<Difference[]> {
  const last = await readLastChanges(calls, span, from, to);
  const keys = [...last.keys()].sort();
  const before = await readRecordsAt(calls, keys, from);
  return keys.flatMap((key, at) => {
    const [old, now] = [before[at], last.get(key)];
    const after = now?.deleted === true ? undefined : now;
    // The key may have been created and deleted in between.
    return old === undefined && after === undefined ? [] : [toDifference(key, old, after)];
  });
}

export interface UndoRules {
  readonly skipLeased: boolean;
  readonly invalidateIndexes: boolean;
  findIndexedPrefixes(keys: readonly ByteString[]): Promise<IndexedPrefixes>;
}

/** Restores the keys in `span` that a revision changed, provided that none of them has been written since. */
export async function undo(
  calls: HistoryCalls,
  revision: Revision,
  span: KeySpan,
  rules: UndoRules,
): Promise<UndoResult> {
  try {
    return await undoAtomically(calls, revision, span, rules);
  } catch (error) {
    if (!KvorumError.is(error, 'TOO_LARGE') && !KvorumError.is(error, 'CONFLICT')) throw error;
    const { code, message, details } = error;
    const advice = `to restore the keys in parts and keep later writes, use kvorum revert --prefix <prefix> --from ${revision - 1} --to ${revision}; a delete of more than 10,000 keys takes several revisions, so for such a delete give times before and after it instead`;
    throw new KvorumError(code, `${message}; ${advice}`, { details, cause: error });
  }
}

async function undoAtomically(
  calls: HistoryCalls,
  revision: Revision,
  span: KeySpan,
  rules: UndoRules,
): Promise<UndoResult> {
  const last = await readLastChanges(calls, span, revision - 1, revision);
  const { skipLeased } = rules;
  const { keys, success: restoring, leasedKeys } = await planUndo(calls, revision, last, skipLeased);
  const success = [...restoring, ...(await planInvalidation(restoring, rules))];
  const compare = unchangedSinceCompares(revision, keys, last);
  const operationsLeft = storeLimits.transactionOperationsMax - success.length - compare.length;
  const named = keys.slice(0, Math.max(0, Math.min(conflictErrorKeysMax, operationsLeft)));
  const failure = revisionReadSteps(named);
  const response = await calls.commit({ kind: 'transaction', compare, success, failure });
  if (response.path.charCodeAt(0) === 1) {
    const [madePermanent, skipped] = skipLeased ? [[], leasedKeys] : [leasedKeys, []];
    return { revision: response.revision, keys: restoring.length, madePermanent, skipped };
  }
  const written = named.flatMap((key, at) => {
    const now = revisionReadByStep(response, at);
    return now === (last.get(key)?.deleted === true ? 0 : revision) ? [] : [{ key: formatKey(key), revision: now }];
  });
  const names = written.map(({ key, revision: now }) => `${key} (now at ${now})`);
  const how = names.length > 0 ? `: ${names.join(', ')}` : ', or there were too many later writes to check';
  throw new KvorumError(
    'CONFLICT',
    `undo: keys of revision ${revision} have been overwritten${how}; nothing was changed`,
    {
      details: { operation: 'undo', revision, changed: written },
    },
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
  /** The keys that must be unchanged since the revision, in ascending order. */
  readonly keys: ByteString[];
  readonly success: WriteOperation[];
  /** The keys whose earlier version had a lease that is not a running TTL, as text. */
  readonly leasedKeys: string[];
}

async function planUndo(
  calls: HistoryCalls,
  revision: Revision,
  last: ReadonlyMap<ByteString, ChangeRecord>,
  skipLeased: boolean,
): Promise<UndoPlan> {
  const changedKeys = [...last.keys()].sort();
  const before = await readRecordsAt(calls, changedKeys, revision - 1);
  const expiries = await readExpiries(calls, before, skipLeased);
  const plan: UndoPlan = { keys: [], success: [], leasedKeys: [] };
  for (const [at, key] of changedKeys.entries()) {
    const record = before[at];
    if (isIndexStatus(key, () => (record === undefined ? '' : toByteString(record.value)))) continue;
    const losesLease = record !== undefined && record.leaseId !== 0 && !expiries.has(record.leaseId);
    if (losesLease) plan.leasedKeys.push(Buffer.from(key, 'latin1').toString('utf8'));
    const isSkipped = losesLease && skipLeased;
    const wasDeleted = last.get(key)?.deleted === true;
    // Such a key is not written, so it is no conflict if its holder has created it again.
    if (isSkipped && wasDeleted) continue;
    plan.keys.push(key);
    if (record !== undefined && !isSkipped)
      plan.success.push({ kind: 'put', key, value: record.value, ...expiries.get(record.leaseId) });
    else if (!wasDeleted) plan.success.push({ kind: 'delete', key });
  }
  return plan;
}

/** The time left of the records' TTLs. The keys get new leases, because the old ones may belong to another user. */
async function readExpiries(
  calls: HistoryCalls,
  records: readonly (KeyRecord | undefined)[],
  skipsOverdue: boolean,
): Promise<Map<LeaseId, { readonly ttlMs: number }>> {
  const keyByLease = new Map<LeaseId, ByteString>();
  for (const record of records)
    if (record !== undefined && record.leaseId !== 0) keyByLease.set(record.leaseId, record.key);
  const leases = await calls.ttlLeases([...keyByLease].map(([leaseId, key]) => ({ leaseId, key })));
  const { leaseTtlMsMin, leaseTtlMsMax } = kvLimits;
  return new Map(
    leases
      .filter(({ remainingMs }) => remainingMs > 0 || !skipsOverdue)
      .map(({ leaseId, remainingMs }) => [
        leaseId,
        { ttlMs: Math.max(leaseTtlMsMin, Math.min(leaseTtlMsMax, remainingMs)) },
      ]),
  );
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

/** Reads the keys at a revision. The results are in the order of `keys`. */
async function readRecordsAt(
  calls: HistoryCalls,
  keys: readonly ByteString[],
  revision: Revision,
): Promise<(KeyRecord | undefined)[]> {
  const records: (KeyRecord | undefined)[] = [];
  // Nothing existed at revision 0, and a read at revision 0 would return the latest state.
  if (revision === 0) return records;
  for (let at = 0; at < keys.length; at += concurrentReadsMax) {
    const some = keys.slice(at, at + concurrentReadsMax).map((key) => calls.get(key, revision));
    for (const { record } of await Promise.all(some)) records.push(record);
  }
  return records;
}

/** The last change of each key in the revisions after `from`, up to and including `to`. */
async function readLastChanges(
  calls: HistoryCalls,
  span: KeySpan,
  from: Revision,
  to: Revision,
): Promise<Map<ByteString, ChangeRecord>> {
  const last = new Map<ByteString, ChangeRecord>();
  let after: ChangePosition = { revision: from, subRevision: subRevisionMax };
  let through = to;
  for (;;) {
    const { changes, more, revision } = await calls.changes(span, after, through);
    // The first page fixes the upper revision for the later ones.
    through = revision;
    for (const change of changes) last.set(change.key, change);
    if (last.size > differencesMax) {
      throw new KvorumError(
        'TOO_LARGE',
        `more than ${differencesMax} keys were changed; select a smaller key range or revisions that are closer together`,
      );
    }
    const newest = changes.at(-1);
    if (!more || newest === undefined) return last;
    after = { revision: newest.modRevision, subRevision: newest.sub };
  }
}

function toDifference(key: ByteString, before: KeyRecord | undefined, after: KeyRecord | undefined): Difference {
  const [old, now] = [before, after].map((record) => (record === undefined ? undefined : new Entry(record)));
  const bytes = toUnpooledBytes(key);
  return { key: bytes, keyText: Buffer.from(bytes).toString('utf8'), before: old, after: now };
}

/** The maximum number of records in a page of changes. */
export const changesPageMax = wireLimits.pageRecordsMax;
