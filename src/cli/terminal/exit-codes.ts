// What a command's exit code says. A stable contract for scripts, listed in the README; never renumbered.

import { KvorumError, type ErrorCode } from '../../client/index.js';

export const exitCodes = {
  ok: 0,
  /** Anything that has no number of its own, a bug included. */
  failure: 1,
  /** The command line, an environment variable, the cluster file or an argument is wrong, or too large. */
  usage: 2,
  keyNotFound: 3,
  /** A condition (`--if-revision`, `--if-absent`) did not hold. */
  conflict: 4,
  /** No leader, no quorum, or a node at its limits: the same command can succeed later. */
  unavailable: 5,
  timeout: 6,
  /** The nodes let this user in no more, or the lease is somebody else's. */
  denied: 7,
  /** `lock`: others may have had it while the command still ran. */
  lockLost: 8,
  /** `sim`, `chaos`: a promise was broken; `status`: members differ; `scrub`: a node is corrupt. */
  safety: 10,
  /** `sim`, `chaos`: the cluster did not come to rest although everything worked. */
  liveness: 11,
  /** `sim`: two runs of one plan differed. */
  determinism: 12,
  /** `sim`, `chaos`: something threw, or a node stopped without a reason. */
  exception: 13,
  /** Ended by Ctrl-C (128 + SIGINT). */
  interrupted: 130,
} as const;

export type ExitKind = keyof typeof exitCodes;

/** What each code means: for the page of the command line, and for errors that have no words of their own. */
export const exitCodeWords: Readonly<Record<ExitKind, string>> = {
  ok: 'success',
  failure: 'failure; see the error message',
  usage:
    'invalid command line, environment variable, cluster file or argument; a key or value over its limit',
  keyNotFound: 'key not found',
  conflict: 'conflict: the condition did not hold',
  unavailable: 'unavailable: no quorum, no leader, or a limit reached; try again',
  timeout: 'timed out',
  denied: 'denied: the resource belongs to another user, or the nodes no longer accept this user',
  lockLost: '`lock`: the lock was lost, and the command stopped',
  safety:
    '`sim`, `chaos`: a safety guarantee was violated; `status`: the members have diverged; `scrub`: a node is corrupt',
  liveness:
    '`sim`, `chaos`: the cluster did not recover after the faults, or a leader did not step down without a quorum',
  determinism: '`sim`: two runs of one plan differed',
  exception: '`sim`, `chaos`: an exception was thrown, or a node exited unexpectedly',
  interrupted: 'interrupted by Ctrl-C',
};

/** A wrong command line; the message names the option. Exit code 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
}

/**
 * A command did its work and has printed what it found, and that has an exit code of its own: a key that does
 * not exist, a cluster that does not serve.
 */
export class Finding extends Error {
  override readonly name = 'Finding';
  readonly kind: ExitKind;

  constructor(kind: ExitKind, message: string) {
    super(message);
    this.kind = kind;
  }
}

/** The command that was run for the user has ended: its exit code is passed on, and all else it has said. */
export class CommandEnd extends Error {
  override readonly name = 'CommandEnd';
  readonly exitCode: number;

  constructor(exitCode: number) {
    super(`the command ended with exit code ${exitCode}`);
    this.exitCode = exitCode;
  }
}

const exitCodeByError = {
  UNAVAILABLE: exitCodes.unavailable,
  TIMEOUT: exitCodes.timeout,
  ABORTED: exitCodes.interrupted,
  CLOSED: exitCodes.failure,
  OVERLOADED: exitCodes.unavailable,
  NOT_LEADER: exitCodes.unavailable,
  CONFLICT: exitCodes.conflict,
  INVALID_ARGUMENT: exitCodes.usage,
  INVALID_VALUE: exitCodes.failure,
  TOO_LARGE: exitCodes.usage,
  NO_SPACE: exitCodes.unavailable,
  SESSION_EXPIRED: exitCodes.failure,
  STALE: exitCodes.failure,
  SESSION_LIMIT: exitCodes.unavailable,
  LEASE_NOT_FOUND: exitCodes.failure,
  LEASE_LIMIT: exitCodes.unavailable,
  GUARD_FAILED: exitCodes.conflict,
  LOCK_LOST: exitCodes.lockLost,
  DENIED: exitCodes.denied,
  COMPACTED: exitCodes.failure,
  FUTURE_REVISION: exitCodes.failure,
  RESULT_GONE: exitCodes.failure,
  PROTOCOL: exitCodes.failure,
  UNSUPPORTED: exitCodes.failure,
  FORMAT: exitCodes.failure,
  IDENTITY: exitCodes.failure,
  CORRUPT: exitCodes.failure,
  DIVERGED: exitCodes.failure,
  DISK: exitCodes.failure,
  CONFIG: exitCodes.usage,
  INTERNAL: exitCodes.failure,
} as const satisfies Record<ErrorCode, number>;

/** The exit code for what a command threw. */
export function exitCodeOf(error: unknown): number {
  if (error instanceof UsageError) return exitCodes.usage;
  if (error instanceof Finding) return exitCodes[error.kind];
  if (error instanceof CommandEnd) return error.exitCode;
  if (!KvorumError.is(error)) return exitCodes.failure;
  // A code of a newer server is not in the table.
  return Object.hasOwn(exitCodeByError, error.code) ? exitCodeByError[error.code] : exitCodes.failure;
}
