// Applies `Idempotency-Key` to an operation of the kit. The operation runs unchanged, over a client that adds the
// request's record to the first transaction that it commits. The record also holds the response, so a repeated
// request gets the same generated id, whatever has become of the task meanwhile.

import { KvorumError } from '../../base/errors.js';
import type { KvorumClient, Transaction, TransactionResult } from '../../client/index.js';
import { parseIdempotencyKey } from './headers.js';
import { findEarlierResponse, writeOnce } from './idempotency.js';
import { HttpError } from './problem.js';
import type { Json } from './reply.js';
import type { RouteContext } from './route.js';

export interface KitResponse {
  readonly body: Json;
  /** An earlier request was applied instead of this one. */
  readonly isReplayed: boolean;
}

/** It calls `respondWith` before it commits, and again if the response then differs. */
type KitOperation = (kv: KvorumClient, respondWith: (body: Json) => void) => Promise<void>;

export async function commitOnce(
  context: RouteContext,
  client: KvorumClient,
  fingerprintParts: readonly string[],
  operation: KitOperation,
): Promise<KitResponse> {
  const idempotencyKey = parseIdempotencyKey(context.request.headers);
  let response: Json = {};
  const respondWith = (body: Json): void => void (response = body);
  if (idempotencyKey === undefined) {
    await operation(client, respondWith);
    return { body: response, isReplayed: false };
  }
  const request = { idempotencyKey, fingerprintParts, guard: undefined };
  let isRecorded = false;
  const txn = async (transaction: Transaction): Promise<TransactionResult> => {
    if (isRecorded || transaction.success?.every((step) => 'get' in step || 'range' in step))
      return client.txn(transaction);
    const { results, succeeded, revision } = await writeOnce(context, { ...request, transaction, response });
    if (results === undefined) throw new HttpError(409, 'CONFLICT', 'a request with this Idempotency-Key was applied');
    isRecorded = succeeded;
    return { results, succeeded, revision };
  };
  let failure: { readonly error: unknown } | undefined;
  try {
    await context.backend.withClient(context.callOptions.principal, (kv) => operation(kv, respondWith), txn);
  } catch (error) {
    if (
      isRecorded ||
      !(error instanceof HttpError || KvorumError.is(error, 'CONFLICT') || KvorumError.is(error, 'TOO_LARGE'))
    )
      throw error;
    failure = { error };
  }
  // The operation changed nothing. An earlier copy of this request may be the reason.
  const earlier = isRecorded ? undefined : await findEarlierResponse(context, request);
  if (earlier !== undefined) return { body: earlier, isReplayed: true };
  if (failure !== undefined) throw failure.error;
  return { body: response, isReplayed: false };
}
