// Validates etcd's writes, translates them into kvorum's operations, and reads what their responses need.

import { KvorumError } from '../../../base/errors.js';
import {
  kvLimits,
  type DeleteOperation,
  type DeleteRangeOperation,
  type KeySpan,
  type PutOperation,
  type Revision,
} from '../../../kv/commands.js';
import { backendTimeoutMs, type EtcdContext } from '../context.js';
import { etcdErrors } from '../errors.js';
import { isLeaseId, randomLeaseId } from '../lease/ids.js';
import type { Message } from '../proto/schema.js';
import type { EtcdCall } from '../service.js';
import { recordMemoryBytes, isOneKey, toKeyValue, type KeyValue } from './keys.js';
import { awaitApplied, type ReadView } from './view.js';

/**
 * The most revisions by which this node may lag and still accept a write whose response needs reads. With
 * more lag it could not build the response in time.
 */
const lagRevisionsMax = 5_000;
/** Deleting the largest range takes a few seconds of CPU time, and on a busy machine more than `backendTimeoutMs`. */
export const rangeDeleteTimeoutMs = 45_000;

export function toPutOperation(context: EtcdContext, request: Message<'PutRequest'>): PutOperation {
  const { key, value, lease, ignore_value, ignore_lease } = request;
  if (key === '') throw etcdErrors.emptyKey;
  if (ignore_value && value.length > 0) throw etcdErrors.valueProvided;
  if (ignore_lease && lease !== 0) throw etcdErrors.leaseProvided;
  if (key.length > kvLimits.keyBytesMax || value.length > kvLimits.largeValueBytesMax) throw etcdErrors.requestTooLarge;
  let put: PutOperation = { kind: 'put', key, value };
  // An impossible lease id must fail only if the put's branch is taken, so an unused id stands in for it.
  if (lease !== 0) put = { ...put, leaseId: isLeaseId(lease) ? lease : randomLeaseId(context.backend.env.entropy) };
  if (ignore_value) put = { ...put, keepValue: true };
  return ignore_lease ? { ...put, keepLease: true } : put;
}

export function toDeleteOperation(span: KeySpan): DeleteOperation | DeleteRangeOperation {
  return isOneKey(span) ? { kind: 'delete', key: span.start } : { kind: 'deleteRange', ...span, bulk: true };
}

/** The longest wait for a write that deletes these spans. */
export function writeTimeoutMs(deleted: readonly (KeySpan | undefined)[]): number {
  return deleted.some((span) => span !== undefined && !isOneKey(span)) ? rangeDeleteTimeoutMs : backendTimeoutMs;
}

/**
 * Maps INVALID_ARGUMENT to "key not found". Everything else was validated before, so the cluster returns that
 * code only for `ignore_value` or `ignore_lease` on a missing key.
 */
export function rethrowPutError(error: unknown): never {
  throw KvorumError.is(error, 'INVALID_ARGUMENT') && error.outcome === 'none' ? etcdErrors.keyNotFound : error;
}

/** Call this before sending a write whose response needs reads on this node. */
export function checkNotLagging(context: EtcdContext): void {
  if (context.reportedRevision - context.cluster().revision > lagRevisionsMax) throw etcdErrors.timedOut;
}

/**
 * Runs `read` once this node has applied a write. Any failure is reported as a timeout, because every other
 * error would tell the client that nothing was written. `read` runs again if it has to wait for its turn.
 */
export async function readAfterWrite<T>(
  context: EtcdContext,
  call: EtcdCall,
  revision: Revision,
  read: () => Promise<T>,
): Promise<T> {
  try {
    await awaitApplied(context, call, revision);
    return await context.buildInTurn(call, read);
  } catch {
    throw etcdErrors.timedOut;
  }
}

/** All key-values that the view has in the span. */
export async function readKeyValues(view: ReadView, span: KeySpan): Promise<KeyValue[]> {
  const found: KeyValue[] = [];
  for await (const page of view.scan(span, { reverse: false, keysOnly: false, limit: Infinity })) {
    for (const record of page) {
      view.context.reserveBytes(view.call, recordMemoryBytes(record));
      found.push(toKeyValue(record));
    }
  }
  return found;
}
