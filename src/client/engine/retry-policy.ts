// The retry policy: what the client does when a node rejects a request. A write's stamp is its session and
// sequence number, by which the state machine deduplicates it. Each transmission of the write is called a
// copy.
//
// A write may be retried with the same stamp whenever the error concerns the node and not the request. It may
// get a new stamp only if no copy with the old one can still take effect.

import { isErrorCode, KvorumError, type ErrorCode, type Outcome } from '../../base/errors.js';
import type { ErrorResponse } from '../../wire/clients/responses.js';

export type RetryAction =
  /** Retry on the leader or another node. */
  | 'retry'
  /** Like `retry`, but always after a back-off, because the node is overloaded. */
  | 'backOff'
  /** Retry in a new session. */
  | 'newSession'
  /** Return the error to the caller. */
  | 'fail';

/** `newSession` applies only to writes of which no copy can take effect; others fail. */
const retryActionByCode: Readonly<Record<ErrorCode, RetryAction>> = {
  NOT_LEADER: 'retry',
  UNAVAILABLE: 'retry',
  OVERLOADED: 'backOff',
  SESSION_EXPIRED: 'newSession',
  TIMEOUT: 'fail',
  ABORTED: 'fail',
  CLOSED: 'fail',
  CONFLICT: 'fail',
  INVALID_ARGUMENT: 'fail',
  INVALID_VALUE: 'fail',
  TOO_LARGE: 'fail',
  NO_SPACE: 'fail',
  STALE: 'fail',
  SESSION_LIMIT: 'fail',
  LEASE_NOT_FOUND: 'fail',
  LEASE_LIMIT: 'fail',
  GUARD_FAILED: 'fail',
  LOCK_LOST: 'fail',
  // Denied access to a lease. For a denied session see `isSessionRejection`.
  DENIED: 'fail',
  COMPACTED: 'fail',
  RESULT_GONE: 'fail',
  FUTURE_REVISION: 'fail',
  PROTOCOL: 'fail',
  // Every node returns this until an operator upgrades the format level.
  UNSUPPORTED: 'fail',
  // The node cannot re-read data that it read before, and the request was not evaluated.
  FORMAT: 'fail',
  IDENTITY: 'fail',
  CORRUPT: 'fail',
  DIVERGED: 'fail',
  DISK: 'fail',
  CONFIG: 'fail',
  INTERNAL: 'fail',
};

/**
 * Whether a write was rejected because of its session: the cluster does not know it, or the client's identity
 * has changed and no longer owns it. DENIED for a session has the outcome `unknown`, since the node cannot
 * report on earlier copies; DENIED for a lease is a definite result.
 */
export function isSessionRejection({ code, outcome }: Pick<ErrorResponse, 'code' | 'outcome'>): boolean {
  return code === 'SESSION_EXPIRED' || (code === 'DENIED' && outcome === 'unknown');
}

/** Errors that only the state machine produces, and that it stores in the session as the write's result. */
const sessionCachedErrorCodes: readonly string[] = [
  'CONFLICT',
  'GUARD_FAILED',
  'LEASE_NOT_FOUND',
  'LEASE_LIMIT',
  'FUTURE_REVISION',
];
/**
 * Errors that the state machine either stores like those above, or that reject the command's contents, in
 * which case every node returns them for every copy.
 */
const finalRejectionCodes: readonly string[] = ['TOO_LARGE', 'INVALID_ARGUMENT'];

/**
 * Whether this error proves that no copy of a write, earlier or later, takes effect. All copies share one
 * stamp and the state machine executes a stamp once: had an earlier copy succeeded, this response would repeat
 * that success, and a copy that arrives later gets this error again.
 *
 * Errors that depend on the node or the moment (NO_SPACE, SESSION_LIMIT, UNSUPPORTED) prove nothing about
 * other copies. Neither does DENIED, which may be about the session and then hides the stored result.
 */
export function provesNoEffect({ code, outcome }: Pick<ErrorResponse, 'code' | 'outcome'>): boolean {
  return outcome === 'none' && (sessionCachedErrorCodes.includes(code) || finalRejectionCodes.includes(code));
}

/**
 * Whether the state machine ran the write that failed with this error, so that its session is open. TOO_LARGE
 * counts because the client has already checked the limits that a node checks before proposing.
 */
export function wasExecuted({ code, outcome }: Pick<ErrorResponse, 'code' | 'outcome'>): boolean {
  return outcome === 'none' && (sessionCachedErrorCodes.includes(code) || code === 'TOO_LARGE');
}

/** Whether this error can come from the state machine, which has then opened the session, or from an earlier check. */
export function mayHaveBeenExecuted({ code, outcome }: Pick<ErrorResponse, 'code' | 'outcome'>): boolean {
  return outcome === 'none' && (code === 'INVALID_ARGUMENT' || code === 'DENIED' || code === 'COMPACTED');
}

/**
 * `mayHaveEffect`: whether any copy of the write may still have effect after this response. Unknown codes are
 * returned to the caller.
 */
export function retryActionFor(code: string, isWrite: boolean, mayHaveEffect: boolean): RetryAction {
  const action = isErrorCode(code) ? retryActionByCode[code] : 'fail';
  return action === 'newSession' && (!isWrite || mayHaveEffect) ? 'fail' : action;
}

/** The error for an error response. An unknown code is preserved. */
export function errorFromResponse(code: string, message: string, outcome: Outcome): KvorumError {
  if (isErrorCode(code)) return new KvorumError(code, message, { outcome });
  const error = new KvorumError('INTERNAL', message, { outcome, details: { code } });
  Object.defineProperty(error, 'code', { value: code, enumerable: true });
  return error;
}
