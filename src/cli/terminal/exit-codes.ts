// The CLI's exit codes, and the errors that map to them. Scripts rely on the numbers, so they never change.

import { KvorumError, type ErrorCode } from '../../client/index.js';

export const exitCodes = {
  ok: 0,
  /** Any failure without a more specific code, including a bug. */
  failure: 1,
  /** The command line, an environment variable, the cluster file or an argument is invalid or too large. */
  usage: 2,
  keyNotFound: 3,
  /** A condition (`--if-revision`, `--if-absent`) did not hold. */
  conflict: 4,
  /** No leader, no quorum, or a node at its limits: the same command can succeed later. */
  unavailable: 5,
  timeout: 6,
  /** The user lacks the right or is no longer accepted, or the lease belongs to another user. */
  denied: 7,
  /** `lock`: another client may have held the lock while the command was running. */
  lockLost: 8,
  /** `start`: the node was removed from the cluster, so a supervisor should not restart it. */
  removed: 9,
  /**
   * `sim`, `chaos`: a safety guarantee was violated. `status`: members have diverged. `scrub`: a node is
   * corrupt. `backup`: a salvaged backup is incomplete.
   */
  safety: 10,
  /** `sim`, `chaos`: the cluster did not recover after the faults were healed. */
  liveness: 11,
  /** `sim`: two runs of one plan differed. */
  determinism: 12,
  /** `sim`, `chaos`: an exception was thrown, or a node stopped unexpectedly. */
  exception: 13,
  /** `doctor`: there are warnings, but no critical findings. */
  warning: 14,
  /** `doctor`: there is a critical finding. */
  critical: 15,
  /** `chaos`: the user's command, service or check failed or never connected, and no guarantee of kvorum was violated. */
  programFailed: 16,
  /** `start`: a restored cluster has replaced this one. Unlike after `removed`, the data may still be needed. */
  superseded: 17,
  /** `revert`, `undo`, `log untrim`: the command completed, but left some keys as they are. */
  keysKept: 18,
  /** Interrupted by Ctrl-C (128 + SIGINT). */
  interrupted: 130,
} as const;

export type ExitKind = keyof typeof exitCodes;

/** The description of each code, for docs/command-line.md and for errors without a message. */
export const exitCodeDescriptions: Readonly<Record<ExitKind, string>> = {
  ok: 'success',
  failure: 'failure; see the error message',
  usage: 'invalid command line, environment variable, cluster file or argument; a key or value over its limit',
  keyNotFound: 'key not found',
  conflict: 'conflict: the condition did not hold',
  unavailable: 'unavailable: no quorum, no leader, or a limit reached; retry unless the outcome is unknown',
  timeout: 'timed out',
  denied: 'denied: the user lacks the right or is no longer accepted, or the resource belongs to another user',
  lockLost: '`lock`: the lock was lost, and the command stopped',
  removed: '`start`: the node was removed from the cluster; do not restart it',
  safety:
    '`sim`, `chaos`: a safety guarantee was violated; `status`: the members have diverged, or have two cluster ids; `scrub`: a node is corrupt; `backup`: a salvaged backup is incomplete',
  liveness:
    '`sim`, `chaos`: the cluster did not recover after the faults, or a leader did not step down without a quorum',
  determinism: '`sim`: two runs of one plan differed',
  exception: '`sim`, `chaos`: an exception was thrown, or a node exited unexpectedly',
  warning: '`doctor`: there are warnings, but no critical findings',
  critical: '`doctor`: there is a critical finding',
  programFailed:
    '`chaos`: your command, service or check failed or hung, or neither the command nor any service connected; no guarantee of kvorum was violated',
  superseded:
    '`start`: a cluster restored from this one runs at a member address, or another one at a `--join` address; keep the data, and do not restart the node',
  keysKept:
    '`revert`, `undo`, `log untrim`: it completed, but left the listed keys or streams as they are, because they changed later, are in use or had a lease',
  interrupted: 'interrupted by Ctrl-C',
};

/** An invalid command line. The message names the option. Exit code 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
}

/**
 * A command ran correctly, but its result has a non-zero exit code, such as a missing key or an unavailable
 * cluster.
 */
export class NonZeroResultError extends Error {
  override readonly name = 'Finding';
  readonly kind: ExitKind;

  constructor(kind: ExitKind, message: string) {
    super(message);
    this.kind = kind;
  }
}

/** The user's child command failed. Its exit code is passed on, and no message is printed. */
export class ChildExitError extends Error {
  override readonly name = 'ChildExitError';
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
export function exitCodeForError(error: unknown): number {
  if (error instanceof UsageError) return exitCodes.usage;
  if (error instanceof NonZeroResultError) return exitCodes[error.kind];
  if (error instanceof ChildExitError) return error.exitCode;
  if (!KvorumError.is(error)) return exitCodes.failure;
  if (error.code === 'IDENTITY' && error.details['isRemoved'] === true) return exitCodes.removed;
  if (error.code === 'IDENTITY' && error.details['isSuperseded'] === true) return exitCodes.superseded;
  // A newer server may send a code that is not in the table.
  return Object.hasOwn(exitCodeByError, error.code) ? exitCodeByError[error.code] : exitCodes.failure;
}
