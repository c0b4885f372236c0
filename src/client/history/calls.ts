// Builds the requests of calls that read history. Such a call makes several requests, which share one
// deadline.

import { KvorumError } from '../../base/errors.js';
import type { DeleteOperation, PutOperation, Revision, TransactionOperation } from '../../kv/commands.js';
import type { TransactionAnswer, WriteAnswer } from '../../wire/clients/answers.js';
import * as check from '../arguments.js';
import { answered, previousError } from '../call-errors.js';
import type { EngineAnswers, EngineRequest, RequestKind } from '../engine/requests.js';
import { Entry } from '../entry.js';
import type { CallOptions, WriteOptions } from '../options.js';
import { getAt, readAt, readOf } from '../read-requests.js';
import { changesPageMax, type HistoryCalls } from './history.js';

/** The client's functions for sending requests. */
export interface Asking {
  /** The default timeout of a call. */
  readonly timeoutMs: number;
  nowMs(): number;
  /** Never rejects: a failure resolves with the error. */
  call<Kind extends RequestKind>(
    request: EngineRequest & { readonly kind: Kind },
    options: CallOptions,
  ): Promise<EngineAnswers[Kind] | KvorumError>;
  write(operation: PutOperation | DeleteOperation, options: WriteOptions): Promise<WriteAnswer>;
  commit(operation: TransactionOperation, options: WriteOptions): Promise<TransactionAnswer>;
}

export function historyCalls(asking: Asking, options: WriteOptions): HistoryCalls {
  const within = timeLeftOf(asking, options);
  check.guardOf(options.guard);
  const ask = async <Kind extends RequestKind>(
    request: EngineRequest & { readonly kind: Kind },
  ): Promise<EngineAnswers[Kind]> => answered(await asking.call<Kind>(request, within()), request);
  // Linearizable, so that a future revision is rejected immediately. A lagging node would wait for it.
  const newest = readAt(0);
  return {
    keyHistory: (key, revision, limit) =>
      ask<'history'>({ kind: 'history', key, limit, ...newest, revision }),
    changes: (span, after, revision) => {
      const place = { afterRevision: after.revision, afterSub: after.sub, limit: changesPageMax };
      return ask<'changes'>({ kind: 'changes', ...span, ...place, ...newest, revision });
    },
    get: (key, revision) => ask<'get'>(getAt(key, revision)),
    commit: (operation) => asking.commit(operation, { ...within(), guard: options.guard }),
  };
}

/**
 * Writes a key, then reads it at the preceding revision to get the previous entry. The result is the same
 * however often the write was retried, and the cluster stores nothing extra for it.
 */
export async function writeAndLookBack(
  asking: Asking,
  operation: PutOperation | DeleteOperation,
  options: WriteOptions,
): Promise<{ readonly count: number; readonly revision: Revision; readonly previous: Entry | undefined }> {
  const within = timeLeftOf(asking, options);
  const { count, revision } = await asking.write(operation, options);
  const before = revision - 1;
  const wasAbsent =
    before === 0 || operation.condition?.revision === 0 || (operation.kind === 'delete' && count === 0);
  if (wasAbsent) return { count, revision, previous: undefined };
  const read = { ...readOf({ consistency: 'serializable' }), revision: before, minRevision: before };
  const answer = await asking.call<'get'>({ kind: 'get', key: operation.key, ...read }, within());
  if (answer instanceof KvorumError) throw previousError(answer, operation, revision);
  return { count, revision, previous: answer.record === undefined ? undefined : new Entry(answer.record) };
}

/**
 * Starts a call's deadline. The returned function gives the options for each request, with the remaining
 * time.
 */
function timeLeftOf(asking: Asking, options: CallOptions): () => CallOptions {
  const deadlineMs = asking.nowMs() + check.timeoutOf(options.timeoutMs, asking.timeoutMs);
  const signal = check.signalOf(options.signal);
  return () => ({ timeoutMs: Math.max(1, deadlineMs - asking.nowMs()), signal });
}
