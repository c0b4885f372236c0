// Builds the requests of calls that read history. Such a call makes several requests, which share one
// deadline.

import { KvorumError } from '../../base/errors.js';
import type { DeleteOperation, PutOperation, Revision, TransactionOperation } from '../../kv/commands.js';
import { afterAllKeys, type LeaseTimesRequest } from '../../wire/clients/requests.js';
import type { LeaseTime, TransactionResponse, WriteResponse } from '../../wire/clients/responses.js';
import * as check from '../arguments.js';
import { responseOrThrow, previousEntryReadError } from '../calls/call-errors.js';
import type { EngineResponses, EngineRequest, RequestKind } from '../engine/requests.js';
import { Entry } from '../entry.js';
import type { CallOptions, WriteOptions } from '../options.js';
import { buildGetAtRevision, readFieldsAtRevision, buildReadFields } from '../keys/read-requests.js';
import { changesPageMax, type HistoryCalls } from './history.js';
import { commandGuardOf } from '../calls/fences.js';

/** The client's functions for sending requests. */
export interface Requester {
  /** The default timeout of a call. */
  readonly timeoutMs: number;
  nowMs(): number;
  /** Never rejects: a failure resolves with the error. */
  call<Kind extends RequestKind>(
    request: EngineRequest & { readonly kind: Kind },
    options: CallOptions,
  ): Promise<EngineResponses[Kind] | KvorumError>;
  write(operation: PutOperation | DeleteOperation, options: WriteOptions): Promise<WriteResponse>;
  readTtlLeases(leases: LeaseTimesRequest['leases'], options: CallOptions): Promise<LeaseTime[]>;
  commit(operation: TransactionOperation, options: WriteOptions): Promise<TransactionResponse>;
}

export function createHistoryCalls(requester: Requester, options: WriteOptions): HistoryCalls {
  const within = startDeadline(requester, options);
  commandGuardOf(options);
  const send = async <Kind extends RequestKind>(
    request: EngineRequest & { readonly kind: Kind },
  ): Promise<EngineResponses[Kind]> => responseOrThrow(await requester.call<Kind>(request, within()), request);
  // Read linearizably, so that a request for a future revision is rejected immediately. With a weaker read,
  // the node would assume that it lags and wait for that revision.
  const newest = readFieldsAtRevision(0);
  return {
    keyHistory: (key, revision, limit) => send<'history'>({ kind: 'history', key, limit, ...newest, revision }),
    changes: (span, after, revision) => {
      const position = { afterRevision: after.revision, afterSub: after.subRevision, limit: changesPageMax };
      return send<'changes'>({ kind: 'changes', ...span, ...position, ...newest, revision });
    },
    get: (key, revision) => send<'get'>(buildGetAtRevision(key, revision)),
    listKeys: async (span, revision, page) => {
      const request = { kind: 'range', ...span, ...page, keysOnly: true, ...readFieldsAtRevision(revision) } as const;
      return (await send<'range'>(request)).records;
    },
    checkLease: async (leaseId) => {
      await send<'leaseKeys'>({ kind: 'leaseKeys', leaseId, after: afterAllKeys, limit: 1, ...newest });
    },
    ttlLeases: (leases) => requester.readTtlLeases(leases, within()),
    commit: (operation) => requester.commit(operation, { ...options, ...within() }),
  };
}

/**
 * Writes a key, then reads it at the preceding revision to get the previous entry. The result is the same
 * however often the write was retried, and the cluster stores nothing extra for it.
 */
export async function writeAndReadPrevious(
  requester: Requester,
  operation: PutOperation | DeleteOperation,
  options: WriteOptions,
): Promise<{ readonly count: number; readonly revision: Revision; readonly previous: Entry | undefined }> {
  const within = startDeadline(requester, options);
  const { count, revision } = await requester.write(operation, options);
  const before = revision - 1;
  const wasAbsent = before === 0 || operation.condition?.revision === 0 || (operation.kind === 'delete' && count === 0);
  if (wasAbsent) return { count, revision, previous: undefined };
  const read = { ...buildReadFields({ consistency: 'serializable' }), revision: before, minRevision: before };
  const response = await requester.call<'get'>({ kind: 'get', key: operation.key, ...read }, within());
  if (response instanceof KvorumError) throw previousEntryReadError(response, operation, revision);
  return {
    count,
    revision,
    previous: response.record === undefined ? undefined : new Entry(response.record),
  };
}

/**
 * Starts a call's deadline. The returned function gives the options for each request, with the remaining
 * time.
 */
function startDeadline(requester: Requester, options: CallOptions): () => CallOptions {
  const deadlineMs = requester.nowMs() + check.checkTimeout(options.timeoutMs, requester.timeoutMs);
  const signal = check.checkSignal(options.signal);
  return () => ({ timeoutMs: Math.max(1, deadlineMs - requester.nowMs()), signal });
}
