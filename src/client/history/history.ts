// Implements `history` and `diff` from pages of changes.

import { toUnpooledBytes, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { ChangeRecord, KeyRecord, KeySpan, LeaseId, Revision, TransactionOperation } from '../../kv/commands.js';
import type { LeaseTimesRequest } from '../../wire/clients/requests.js';
import type { ChangesResponse, GetResponse, LeaseTime, TransactionResponse } from '../../wire/clients/responses.js';
import { subRevisionMax, wireLimits } from '../../wire/limits.js';
import { Entry } from '../entry.js';
import type { Change, Difference } from './types.js';

/** The symbol that names a client's method for `HistoryCalls`, for the CLI. It is not part of the public API. */
export const historyCalls = Symbol('historyCalls');

/** The requests that these calls make. Each is limited to the call's remaining time. */
export interface HistoryCalls {
  keyHistory(key: ByteString, revision: Revision, limit: number): Promise<ChangesResponse>;
  /** A `revision` of 0 means up to the latest. */
  changes(span: KeySpan, after: ChangePosition, revision: Revision): Promise<ChangesResponse>;
  /** `revision` must be at least 1. */
  get(key: ByteString, revision: Revision): Promise<GetResponse>;
  /** The first records of a span, without values. `revision` must be at least 1. */
  listKeys(span: KeySpan, revision: Revision, page: { limit: number; reverse: boolean }): Promise<readonly KeyRecord[]>;
  /** Fails with LEASE_NOT_FOUND if the lease has ended, and with DENIED if it is another user's. */
  checkLease(leaseId: LeaseId): Promise<void>;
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

/** Reads the keys at a revision. The results are in the order of `keys`. */
export async function readRecordsAt(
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
export async function readLastChanges(
  calls: HistoryCalls,
  span: KeySpan,
  from: Revision,
  to: Revision,
): Promise<Map<ByteString, ChangeRecord>> {
  const last = new Map<ByteString, ChangeRecord>();
  for await (const change of listChanges(() => calls, span, from, to)) {
    if (last.set(change.key, change).size <= differencesMax) continue;
    throw new KvorumError(
      'TOO_LARGE',
      `more than ${differencesMax} keys were changed; select a smaller key range or revisions that are closer together`,
    );
  }
  return last;
}

/**
 * Yields the changes after `from`, up to and including `to`, oldest first. A `to` of 0 means up to the latest.
 * `callsForPage` lets each page have a deadline of its own.
 */
export async function* listChanges(
  callsForPage: () => HistoryCalls,
  span: KeySpan,
  from: Revision,
  to: Revision,
): AsyncGenerator<ChangeRecord, void> {
  let after: ChangePosition = { revision: from, subRevision: subRevisionMax };
  for (let through = to; ;) {
    const { changes, more, revision } = await callsForPage().changes(span, after, through);
    // The first page fixes the upper revision for the later ones.
    through = revision;
    yield* changes;
    const newest = changes.at(-1);
    if (!more || newest === undefined) return;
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
