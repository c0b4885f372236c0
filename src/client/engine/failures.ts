// Builds the errors for requests that the client itself abandons. A write gets the outcome `none` only if
// none of its attempts can still take effect. Messages name the last cause, because the code alone does not
// distinguish a stopped cluster from a wrong address.

import { KvorumError, type ErrorCode, type KvorumErrorOptions, type Outcome } from '../../base/errors.js';
import type { ClientLimits } from './limits.js';
import type { PendingRequest } from './pending-request.js';
import { isProtocolMismatch } from '../../wire/versions.js';

/** The state of every address. */
export interface ConnectionDiagnostics {
  readonly isOverloaded?: boolean;
  /** For error messages. */
  describe(): string;
  /** The states keyed by address, for an error's `details`. */
  stateByAddress(): Record<string, string>;
}

/** The error for an abandoned call. */
export function abandonedError(
  request: PendingRequest,
  code: Extract<ErrorCode, 'ABORTED' | 'CLOSED' | 'UNAVAILABLE'>,
  message: string,
  cause: unknown,
): KvorumError {
  const { outcome } = request;
  const options = cause === undefined ? { outcome } : { outcome, cause };
  return new KvorumError(code, message + outcomeSuffix(outcome), options);
}

/**
 * The error for a call past its deadline: OVERLOADED if nodes rejected it for load, UNAVAILABLE if no node
 * was reachable or able to serve it, TIMEOUT if the response was late.
 */
export function deadlineError(
  request: Pick<PendingRequest, 'state' | 'cause' | 'outcome' | 'timeoutMs'>,
  leaderKnown: boolean,
  connections: ConnectionDiagnostics,
): KvorumError {
  const { cause, outcome, timeoutMs } = request;
  const endpoints = connections.stateByAddress();
  const details = { timeoutMs, endpoints, ...(cause === undefined ? {} : { cause: cause.code }) };
  const last = cause === undefined ? '' : `; last cause: ${cause.code}: ${cause.message}`;
  const tail = last + outcomeSuffix(outcome);
  if (request.state !== 'sent') {
    if (cause?.code === 'OVERLOADED') {
      const message = `the cluster was overloaded for ${timeoutMs} ms${tail}`;
      return refusalError(message, { outcome, details });
    }
    if (connections.isOverloaded === true) {
      const message = `no node accepted a connection within ${timeoutMs} ms (${connections.describe()})${tail}`;
      return refusalError(message, { outcome, details });
    }
    if (!leaderKnown || cause?.code === 'UNAVAILABLE' || cause?.code === 'NOT_LEADER') {
      const message = leaderKnown
        ? `no node could serve the request within ${timeoutMs} ms (${connections.describe()})${tail}`
        : `no leader could be reached within ${timeoutMs} ms (${connections.describe()})${tail}`;
      return new KvorumError('UNAVAILABLE', message, { outcome, details });
    }
  }
  return new KvorumError('TIMEOUT', `no response within ${timeoutMs} ms${tail}`, { outcome, details });
}

/** The error for a write that has waited for earlier writes until it could no longer finish in time. */
export function backlogError({ timeoutMs, outcome }: Pick<PendingRequest, 'timeoutMs' | 'outcome'>): KvorumError {
  const message = `writes arrive faster than the cluster applies them, and this one could no longer finish within ${timeoutMs} ms; send fewer at a time, or allow more time`;
  return refusalError(message, { outcome, details: { timeoutMs } });
}

/** The error for a request beyond `requestsMax` or `requestBytesMax`. No copy of it can take effect. */
export function pendingLimitError(
  { requestsMax, requestBytesMax }: ClientLimits,
  count: number,
  bytes: number,
): KvorumError {
  if (count >= requestsMax) {
    const message = `this client has reached its limit of ${requestsMax} pending requests; wait for some to complete`;
    return refusalError(message, { details: { requestsMax } });
  }
  const message = `the pending requests of this client hold ${bytes} bytes and the limit is ${requestBytesMax}; wait for some to complete`;
  return refusalError(message, { details: { requestBytesMax } });
}

/**
 * An `OVERLOADED` error without stack frames. An overloaded client refuses most of its writes, and capturing a stack
 * costs more than sending a write. The public call adds the caller's stack (calls/call-errors.ts).
 */
export function refusalError(message: string, options: KvorumErrorOptions): KvorumError {
  const { stackTraceLimit } = Error;
  // Unlike an assignment, `Reflect.set` does not throw under --frozen-intrinsics.
  Reflect.set(Error, 'stackTraceLimit', 0);
  try {
    return new KvorumError('OVERLOADED', message, options);
  } finally {
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  }
}

/** The message suffix for an outcome. */
export function outcomeSuffix(outcome: Outcome): string {
  return outcome === 'unknown' ? '; it may have taken effect' : '';
}

/** Whether the error means that the node does not accept this client's identity or protocol version. */
export function isFinalRejection(error: KvorumError | undefined): boolean {
  return error !== undefined && (error.code === 'DENIED' || isProtocolMismatch(error));
}
