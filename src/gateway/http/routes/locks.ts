// Fenced locks in the wait queue of the client library (client/recipes/wait-queue.ts), so HTTP callers and native
// clients exclude each other. All state is in the store: a caller's position lasts as long as its lease, and it
// can continue to wait on any node.

import { z } from 'zod';
import { KvorumError } from '../../../base/errors.js';
import { checkMode, formatKey, checkLockName, nextKey } from '../../../client/internal.js';
import type { KeyRecord, KeySpan, Revision } from '../../../kv/commands.js';
import { runCleanup } from '../../clean-up.js';
import type { LockPosition } from '../../lock-positions.js';
import { allowFloatNotation } from '../json-body.js';
import { leaveLockQueue, readLockPosition } from '../lock-contender.js';
import { callParameters, integerSchema, keySchema as keyParameter, leaseIdSchema, waitMsMax } from '../parameters.js';
import { HttpError, invalidArgumentError, toProblem } from '../problem.js';
import { jsonReply, decodeUtf8, type Reply } from '../reply.js';
import { defineRoute, type RouteContext, type Route } from '../route.js';
import { countSchema, openApiComponent, writeResultSchema } from '../schemas.js';
import { awaitChanges, watchRequestAfter } from '../watch-queue.js';
import { deleteKey } from './keys.js';
import { idempotencyErrors } from './writes.js';

const defaultWaitMs = 30_000;
const lockMode = 'exclusive';
const modeDecoder = new TextDecoder();
/** How often a call without a wait tries again while other keys appear under the lock's name. */
const attemptsMax = 8;

const lockRequestSchema = openApiComponent(
  'LockRequest',
  z.strictObject({
    name: z.string(),
    lease: allowFloatNotation(leaseIdSchema).describe('The holder. The lock is released when this lease ends.'),
    waitMs: allowFloatNotation(integerSchema(0, waitMsMax))
      .optional()
      .describe('Default 30,000. With 0, the caller never joins a queue.'),
  }),
);

type LockContext = RouteContext<unknown, z.output<typeof lockRequestSchema>>;

export const lockRoutes: readonly Route[] = [
  defineRoute({
    method: 'POST',
    path: '/v1/locks',
    operationId: 'acquireLock',
    summary: 'Acquire a lock, or wait for it',
    description: 'Repeating the request with the same lease is safe, and keeps the position in the queue.',
    parameters: callParameters,
    body: { bytesMax: 1_048_576, schema: lockRequestSchema },
    responses: {
      200: {
        description: 'The lock is held.',
        schema: openApiComponent('Lock', z.object({ key: z.string(), token: countSchema })),
      },
      202: {
        description: 'The caller is queued. Repeat the request to keep waiting, or revoke the lease to leave.',
        schema: openApiComponent('QueuedLock', z.object({ key: z.string() })),
      },
      404: { description: 'The lease does not exist.' },
      409: { description: 'waitMs is 0 and the lock is not free.' },
    },
    handle: acquire,
  }),
  defineRoute({
    method: 'DELETE',
    path: '/v1/locks',
    operationId: 'releaseLock',
    summary: 'Release a lock',
    parameters: {
      key: keyParameter.describe("The lock's key."),
      token: integerSchema(1).describe("The lock's token."),
      ...callParameters,
    },
    headers: ['Idempotency-Key'],
    responses: {
      200: { description: 'The lock was released.', schema: writeResultSchema },
      409: { description: 'The lock is not held under this token.' },
      ...idempotencyErrors,
    },
    handle(context) {
      const { key, token } = context.parameters;
      if (decodeUtf8(key) === undefined)
        throw invalidArgumentError(`key must be the key of a lock, not "${formatKey(key)}"`);
      return deleteKey(context, key, { key, createRevision: token });
    },
  }),
];

async function acquire(context: LockContext): Promise<Reply> {
  const { name, lease, waitMs = defaultWaitMs } = context.jsonBody;
  const key = `${checkLockName(name)}/${lease.toString(16)}`;
  const untilMs = context.backend.env.clock.nowMs() + waitMs;
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const position = await readPosition(context, key);
    // This throws if the name is that of a semaphore.
    if (position.holder !== undefined) checkMode(name, lockMode, modeOf(position.holder));
    if (position.own !== undefined) {
      // Check the lease's owner explicitly, because this path makes no write that would reject another user's
      // lease.
      await checkLease(context);
      return awaitLock(context, key, untilMs, position);
    }
    const isFree = position.holder === undefined;
    if (!isFree && waitMs === 0) break;
    const mustBeFirst = isFree && (waitMs === 0 || attempt === 0);
    const token = await enqueueContender(context, key, mustBeFirst ? position.revision : undefined);
    if (token === undefined) continue;
    return mustBeFirst ? jsonReply({ key, token }, token) : awaitLockOrDequeue(context, key, token, untilMs);
  }
  throw new HttpError(409, 'CONFLICT', `the lock ${JSON.stringify(name)} is not free; retry, or give waitMs to queue`);
}

function readPosition({ backend, callOptions, jsonBody }: LockContext, key: string): Promise<LockPosition> {
  const { principal, timeoutMs } = callOptions;
  return readLockPosition(backend, { name: jsonBody.name, key }, { principal, timeoutMs });
}

/** The keys of etcd's locks have no value. */
function modeOf({ value }: KeyRecord): string {
  return modeDecoder.decode(value) || lockMode;
}

/**
 * Writes the caller's key and returns its token, unless the key exists. With `emptyAt`, a revision at which the
 * queue was empty, it does so only if no key has appeared under the name since.
 */
async function enqueueContender(
  context: LockContext,
  key: string,
  emptyAt: Revision | undefined,
): Promise<Revision | undefined> {
  const { backend, callOptions, jsonBody } = context;
  const isAlone = emptyAt === undefined ? [] : [{ prefix: `${jsonBody.name}/`, createRevision: { '<': emptyAt + 1 } }];
  const transaction = {
    compare: [{ key, exists: false }, ...isAlone],
    success: [{ put: key, value: lockMode, lease: jsonBody.lease }],
  };
  try {
    const { succeeded, revision } = await backend.withClient(callOptions.principal, (client) =>
      client.txn(transaction, { timeoutMs: callOptions.timeoutMs }),
    );
    return succeeded ? revision : undefined;
  } catch (error) {
    // There are more keys under the name than a transaction may compare. The next attempt queues instead.
    if (KvorumError.is(error, 'TOO_LARGE') && emptyAt !== undefined && jsonBody.waitMs !== 0) return undefined;
    throw error;
  }
}

/** Waits with a key that this request has written. */
async function awaitLockOrDequeue(context: LockContext, key: string, token: Revision, untilMs: number): Promise<Reply> {
  const { backend, callOptions, jsonBody } = context;
  try {
    return await awaitLock(context, key, untilMs, undefined);
  } catch (error) {
    if (!KvorumError.is(error, 'DENIED')) throw error;
    await runCleanup(callOptions.principal, (principal) =>
      leaveLockQueue(backend, { name: jsonBody.name, key }, token, principal),
    );
    throw error;
  }
}

/** The caller holds the lock when one linearizable read shows its key and no earlier contender. */
async function awaitLock(
  context: LockContext,
  key: string,
  untilMs: number,
  known: LockPosition | undefined,
): Promise<Reply> {
  try {
    for (let position = known ?? (await readPosition(context, key)); ; position = await readPosition(context, key)) {
      const { own, predecessor: blocker, revision } = position;
      if (own === undefined) return await throwLockKeyLost(context, key);
      if (modeOf(own) === 'shared')
        throw new HttpError(409, 'CONFLICT', `the lease already has a shared lock at ${key}; use another lease`);
      if (blocker === undefined) return jsonReply({ key, token: own.createRevision }, revision);
      const watch = watchRequestAfter([singleKeySpan(own), singleKeySpan(blocker)], revision);
      const deletes = { ...watch, only: 'deletes', keysOnly: true } as const;
      if ((await awaitChanges(context, deletes, untilMs)).changes.length === 0) break;
    }
  } catch (error) {
    // The caller is queued, so an error with the outcome `none` would be wrong. Its next request tries again.
    if (!KvorumError.is(error) || !(toProblem(error).retryable || error.code === 'COMPACTED')) throw error;
  }
  // The fencing token is withheld until the lock is held. A guarded write checks only that the key exists, so
  // a waiter could otherwise pass the guard.
  return jsonReply({ key }, undefined, 202);
}

function singleKeySpan({ key: start }: KeyRecord): KeySpan {
  return { start, end: nextKey(start) };
}

/** Throws `LEASE_NOT_FOUND` if the lease has ended, and `DENIED` if it is another user's. */
async function checkLease({ backend, callOptions, jsonBody }: LockContext): Promise<void> {
  await backend.query({ kind: 'leaseKeys', leaseId: jsonBody.lease, after: '', limit: 1 }, callOptions);
}

/** Throws `LEASE_NOT_FOUND` if the lease has ended, and otherwise `GUARD_FAILED`. */
async function throwLockKeyLost(context: LockContext, key: string): Promise<never> {
  await checkLease(context);
  throw new KvorumError('GUARD_FAILED', `the key ${JSON.stringify(key)} was deleted during the wait for the lock`);
}
