// What is to be done when a node refuses a request: the table of the client's retries. Pure. A write may be
// sent again with the same stamp whenever the refusal is about the node and not about the request, because
// the state machine recognises the stamp; it may get a new stamp only when no copy with the old one can still
// take effect.

import { isErrorCode, KvorumError, type ErrorCode, type Outcome } from '../../base/errors.js';
import type { ErrorAnswer } from '../../wire/clients/answers.js';

export type Verdict =
  /** Send again: to the leader, or to another node. */
  | 'retry'
  /** As `retry`, but the node has more than it can do: always after a back-off. */
  | 'backOff'
  /** Send again in a new session. */
  | 'newSession'
  /** To the caller. */
  | 'fail';

/** `newSession` holds for writes of which no copy may take effect; others fail. */
const verdicts: Readonly<Record<ErrorCode, Verdict>> = {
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
  // Of a lease; what is refused for its session: see `losesSession`.
  DENIED: 'fail',
  COMPACTED: 'fail',
  RESULT_GONE: 'fail',
  FUTURE_REVISION: 'fail',
  PROTOCOL: 'fail',
  // Every node says so until the level is raised, and that is a person's decision.
  UNSUPPORTED: 'fail',
  // What the node has read it cannot read again, and nobody has judged the request.
  FORMAT: 'fail',
  IDENTITY: 'fail',
  CORRUPT: 'fail',
  DIVERGED: 'fail',
  DISK: 'fail',
  CONFIG: 'fail',
  INTERNAL: 'fail',
};

/**
 * Whether a write was refused because its session is not this client's: the cluster does not know it, or it
 * is somebody else's since this client is known by another name. A node that denies a write for its session
 * cannot say what became of earlier copies; one that denies it for a lease has judged it.
 */
export function losesSession({ code, outcome }: Pick<ErrorAnswer, 'code' | 'outcome'>): boolean {
  return code === 'SESSION_EXPIRED' || (code === 'DENIED' && outcome === 'unknown');
}

/** Errors that only the state machine produces, and that it stores in the session as the write's result. */
const storedResults: readonly string[] = [
  'GUARD_FAILED',
  'LEASE_NOT_FOUND',
  'LEASE_LIMIT',
  'FUTURE_REVISION',
];
/** The same, or rejections of the command's bytes, which every node repeats for every copy. */
const finalRejections: readonly string[] = ['TOO_LARGE', 'INVALID_ARGUMENT'];

/**
 * Whether this error proves that no copy of a write, earlier or later, takes effect. All copies share one
 * stamp and the state machine executes a stamp once: had an earlier copy succeeded, this response would repeat
 * that success, and a copy that arrives later gets this error again.
 *
 * Errors that depend on the node or the moment (NO_SPACE, SESSION_LIMIT, UNSUPPORTED) prove nothing about
 * other copies. Neither does DENIED, which may be about the session and then hides the stored result.
 */
export function rejectsEveryCopy({ code, outcome }: Pick<ErrorAnswer, 'code' | 'outcome'>): boolean {
  return outcome === 'none' && (storedResults.includes(code) || finalRejections.includes(code));
}

/**
 * Whether the state machine ran the write that failed with this error, so that its session is open. TOO_LARGE
 * counts because the client has already checked the limits that a node checks before proposing.
 */
export function wasExecuted({ code, outcome }: Pick<ErrorAnswer, 'code' | 'outcome'>): boolean {
  return outcome === 'none' && (storedResults.includes(code) || code === 'TOO_LARGE');
}

/**
 * `mayHaveEffect`: some copy of the write, after this answer. A code that this version does not know is for
 * the caller.
 */
export function judge(code: string, isWrite: boolean, mayHaveEffect: boolean): Verdict {
  const verdict = isErrorCode(code) ? verdicts[code] : 'fail';
  return verdict === 'newSession' && (!isWrite || mayHaveEffect) ? 'fail' : verdict;
}

/** The error for an answer; a code that this version does not know is kept as it came. */
export function errorOf(code: string, message: string, outcome: Outcome): KvorumError {
  if (isErrorCode(code)) return new KvorumError(code, message, { outcome });
  const error = new KvorumError('INTERNAL', message, { outcome, details: { code } });
  Object.defineProperty(error, 'code', { value: code, enumerable: true });
  return error;
}
