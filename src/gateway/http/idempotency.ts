// Applies a write at most once per `Idempotency-Key`, even if its retries reach different nodes. The write
// runs inside a transaction that also stores a record of the key, and only if no such record exists.
//
// Records are grouped under one prefix per hour, so that old ones can be deleted by prefix
// (request-sweeper.ts). A request also checks the previous and the next hour. A record is therefore honored
// for at least an hour, even if the nodes' clocks differ.

import { createHash } from 'node:crypto';
import { assertDefined } from '../../base/assert.js';
import { fromByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { Entry, Step, Transaction, TransactionResult } from '../../client/index.js';
import { formatKey } from '../../client/internal.js';
import type { Guard, Revision } from '../../kv/commands.js';
import { displayName } from './authenticate.js';
import { disconnectSignal } from './parse-queue.js';
import { HttpError } from './problem.js';
import type { Json, Reply } from './reply.js';
import type { RouteContext } from './route.js';

export const idempotencyKeyPrefix = 'kvorum/requests/';

export function epochHour(wallMs: number): number {
  return Math.floor(wallMs / 3_600_000);
}

export interface IdempotentWrite {
  readonly idempotencyKey: string;
  /** With the body and the guard, this identifies the request. It is compared as JSON. */
  readonly fingerprintParts: readonly unknown[];
  readonly transaction: Transaction;
  readonly guard: Guard | undefined;
  /** The key of a delete. The record then says whether it existed. */
  readonly deletedKey?: Uint8Array;
  /** Kept in the record for `findEarlierResponse`. With it, a transaction whose compares fail leaves no record. */
  readonly response?: Json;
}

type RequestIdentity = Pick<IdempotentWrite, 'idempotencyKey' | 'fingerprintParts' | 'guard'>;

export interface IdempotentResult {
  readonly revision: Revision;
  readonly succeeded: boolean;
  readonly deleted?: number | undefined;
  /** `undefined` if an earlier request was applied instead of this one. */
  readonly results: TransactionResult['results'] | undefined;
}

/** The value of a record. Its revision is that of the write. */
interface IdempotencyRecord {
  readonly request: string;
  readonly succeeded: boolean;
  readonly deleted?: number;
  readonly response?: Json;
}

export async function writeOnce(context: RouteContext, write: IdempotentWrite): Promise<IdempotentResult> {
  const { backend, callOptions, bodyBytes } = context;
  const { guard } = write;
  const { request, keys, currentKey } = locateRecord(context, write);
  // The guard is a compare, because a repeated request must get its result even if the lock is lost by then.
  const isHeld = guard && { key: fromByteString(guard.key), createRevision: guard.createRevision };
  const wrapped: Transaction = {
    compare: [...keys.map((key) => ({ key, exists: false })), ...(isHeld === undefined ? [] : [isHeld])],
    success: [{ transaction: withIdempotencyRecordPut(write, currentKey, request) }],
    failure: keys.map((key) => ({ get: key })),
  };
  const options = { timeoutMs: callOptions.timeoutMs, signal: disconnectSignal(context.request, bodyBytes) };
  const { succeeded, results, revision } = await backend
    .withClient(callOptions.principal, (client) => client.txn(wrapped, options))
    .catch(rethrowIfResultGone);
  if (succeeded) {
    const outcome = assertDefined(results[0]?.transaction, 'the outcome of an idempotent write');
    const own = outcome.succeeded || write.response === undefined ? outcome.results.slice(0, -1) : outcome.results;
    return { revision, succeeded: outcome.succeeded, deleted: own[0]?.deleted, results: own };
  }
  const earlier = results.find(({ entry }) => entry !== undefined)?.entry;
  if (earlier !== undefined) return replayResult(earlier, request);
  const { key, createRevision } = assertDefined(guard, 'the guard that failed');
  const message = `the lock ${formatKey(key)} is not held under fencing token ${createRevision}; nothing was changed`;
  throw new KvorumError('GUARD_FAILED', message);
}

/** The `response` of an earlier request with this key. Throws if that was a different request. */
export async function findEarlierResponse(context: RouteContext, write: RequestIdentity): Promise<Json | undefined> {
  const { backend, callOptions } = context;
  const { request, keys } = locateRecord(context, write);
  const earlier = (await backend.withClient(callOptions.principal, (client) => client.getMany(keys))).find(Boolean);
  return earlier && (checkRecord(earlier, request).response ?? {});
}

/** The hash of the request, the keys that can hold its record, and the one that gets a new record. */
function locateRecord(
  { backend, callOptions, bodyBytes }: RouteContext,
  { idempotencyKey, fingerprintParts, guard }: RequestIdentity,
): { request: string; keys: string[]; currentKey: string } {
  const request = sha256(JSON.stringify([fingerprintParts, guard]), bodyBytes);
  const hour = epochHour(backend.env.clock.wallMs());
  const [directory, name] = [`${idempotencyKeyPrefix}${displayName(callOptions.principal)}`, sha256(idempotencyKey)];
  const keyAt = (at: number): string => `${directory}/${at}/${name}`;
  return { request, keys: [hour - 1, hour, hour + 1].map(keyAt), currentKey: keyAt(hour) };
}

/** Marks the response to a repeated request. */
export function markIfReplayed(reply: Reply, { results }: IdempotentResult): Reply {
  if (results === undefined) reply.headers['idempotent-replayed'] = 'true';
  return reply;
}

/** The transaction with one more step in each branch, which stores the record. */
function withIdempotencyRecordPut(
  { transaction, deletedKey, response }: IdempotentWrite,
  key: string,
  request: string,
): Transaction {
  const store = (outcome: Omit<IdempotencyRecord, 'request'>): Step => ({
    put: key,
    value: JSON.stringify({ request, ...outcome, response }),
  });
  const storeDeletion = (deleted: Uint8Array): Step => ({
    // A compare sees the state before the whole transaction.
    transaction: {
      compare: [{ key: deleted, exists: true }],
      success: [store({ succeeded: true, deleted: 1 })],
      failure: [store({ succeeded: true, deleted: 0 })],
    },
  });
  const { compare = [], success = [], failure = [] } = transaction;
  return {
    compare,
    success: [...success, deletedKey === undefined ? store({ succeeded: true }) : storeDeletion(deletedKey)],
    failure: response === undefined ? [...failure, store({ succeeded: false })] : failure,
  };
}

function checkRecord(entry: Entry, request: string): IdempotencyRecord {
  const record = parseRecord(entry);
  if (record?.request !== request) {
    const message = 'this Idempotency-Key was already used for a different request; use a new key for each request';
    throw new HttpError(422, 'IDEMPOTENCY_MISMATCH', message);
  }
  return record;
}

function replayResult(entry: Entry, request: string): IdempotentResult {
  const record = checkRecord(entry, request);
  return {
    revision: entry.modRevision,
    succeeded: record.succeeded,
    deleted: record.deleted,
    results: undefined,
  };
}

/** A record is an ordinary key, so its user may have overwritten it with anything. */
function parseRecord(entry: Entry): IdempotencyRecord | null {
  try {
    return entry.json<IdempotencyRecord | null>();
  } catch {
    return null;
  }
}

/** The write was applied, but which branch it took is lost. A retry reads that from the record. */
function rethrowIfResultGone(error: unknown): never {
  if (!KvorumError.is(error, 'RESULT_GONE')) throw error;
  const message = 'the result is no longer available; repeat the request with the same Idempotency-Key';
  throw new KvorumError('RESULT_GONE', message, { outcome: 'unknown', cause: error });
}

function sha256(...parts: readonly (string | Uint8Array)[]): string {
  const hash = createHash('sha256');
  for (const part of parts) hash.update(part);
  return hash.digest('hex');
}
