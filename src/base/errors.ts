// `KvorumError`, the only error type that users see, and its codes. Codes are a stable contract. Messages may
// change and are never parsed; each names the problem, the limit or location, and what to do.

/**
 * Every error code. `retryable` says whether the same request may succeed later. An unknown code from a newer
 * server is passed through unchanged and is not retried.
 */
export const errorCodes = {
  /**
   * The client found no reachable node, leader or quorum before the deadline. The message has the reason for
   * each address.
   */
  UNAVAILABLE: { retryable: true },
  /**
   * The call did not finish within `timeoutMs`. For a write, `outcome` says whether it may have been applied.
   */
  TIMEOUT: { retryable: true },
  /** The call was canceled through its `AbortSignal`. */
  ABORTED: { retryable: false },
  /** The client was closed before or during the call. */
  CLOSED: { retryable: false },
  /**
   * The client or a node reached a load limit. An earlier attempt may have been applied, which `outcome` shows,
   * so retry a write only if `retryable` is true. Wait first, or reduce concurrency.
   */
  OVERLOADED: { retryable: true },
  /** The node is not the leader. The client handles this by retrying on the leader. */
  NOT_LEADER: { retryable: true },
  /**
   * A condition failed, and nothing was changed. After `ifRevision` or `ifAbsent`, the error is a
   * `ConflictError` with the entry in `current`. After `transact` (every attempt conflicted) or `undo` (a key
   * was written since), `details.changed` lists the keys. If a call only lost races with other writers, `details.reason`
   * is `contention`, and the error is retryable. It is `duplicate` if a unique index refused the write.
   */
  CONFLICT: { retryable: false },
  /** An argument is invalid. The message names it and says why. */
  INVALID_ARGUMENT: { retryable: false },
  /**
   * A stored value cannot be decoded or does not match its collection's schema. `details.issues` lists the
   * fields.
   */
  INVALID_VALUE: { retryable: false },
  /** A key, value, command or range exceeds its size limit. The message names the limit. */
  TOO_LARGE: { retryable: false },
  /** The store or the log has reached its quota, or the disk is nearly full. Reads, deletes and replication still work. */
  NO_SPACE: { retryable: true },
  /**
   * The client's session is unknown or has expired, for example after a minute without a connection, so the
   * cluster cannot determine whether the write was already applied. Read the key to check.
   */
  SESSION_EXPIRED: { retryable: false },
  /**
   * The request is a late duplicate of a write that the client has already acknowledged. It is not executed.
   */
  STALE: { retryable: false },
  /**
   * The cluster has reached its limit of sessions, or the session its limit of outstanding requests. Share
   * one client among the calls of a process.
   */
  SESSION_LIMIT: { retryable: true },
  /**
   * The lease has expired, was revoked or was never granted. Any keys attached to it have been deleted.
   * `keepAlive` registers again automatically.
   */
  LEASE_NOT_FOUND: { retryable: false },
  /** The cluster has reached its limit of leases or of their total size, or the lease its limit of keys. */
  LEASE_LIMIT: { retryable: true },
  /**
   * The fencing check failed: the caller no longer holds the lock that guards the write. Nothing was changed.
   * Stop the work that the lock protected. `details.token` is the current holder's fencing token.
   */
  GUARD_FAILED: { retryable: false },
  /**
   * The function passed to `withLock` returned, but the lock was lost while it ran; `cause` says how. Check
   * the effects that were not guarded.
   */
  LOCK_LOST: { retryable: false },
  /**
   * The user lacks the right, its token or certificate is not accepted, or the session or lease belongs to another
   * user. `kvorum access explain` says which grants apply. This attempt changed nothing; check `outcome` for earlier ones.
   */
  DENIED: { retryable: false },
  /** The requested revision has been compacted. The message names the oldest revision still available. */
  COMPACTED: { retryable: false },
  /**
   * The transaction was applied, but its results are no longer available because history has since been
   * compacted.
   */
  RESULT_GONE: { retryable: false },
  /** The requested revision is newer than the current revision. */
  FUTURE_REVISION: { retryable: false },
  /** The other side sent a malformed message or uses an unsupported protocol version. */
  PROTOCOL: { retryable: false },
  /** The feature needs a higher cluster format level. The message names the upgrade command. */
  UNSUPPORTED: { retryable: false },
  /**
   * Stored data, a log entry or a snapshot has a newer format level than this version supports. It is not
   * corrupt and is not repaired: upgrade kvorum to read it.
   */
  FORMAT: { retryable: false },
  /**
   * The cluster, node or data directory is not the expected one. `connect` reports this as `UNAVAILABLE`,
   * with what it found at each address.
   */
  IDENTITY: { retryable: false },
  /** A kvorum file is corrupt or has a newer format. The message names the file and offset. */
  CORRUPT: { retryable: false },
  /** This node's state has diverged from that of the majority, so it no longer serves requests. */
  DIVERGED: { retryable: false },
  /** A file operation failed. The message names the file, offset and errno. */
  DISK: { retryable: false },
  /** The cluster file, a flag, an environment variable or a TLS file is invalid, or an index has not been built. The message says which. */
  CONFIG: { retryable: false },
  /** A bug in kvorum. Please report it. */
  INTERNAL: { retryable: false },
} as const satisfies Record<string, { retryable: boolean }>;

/** The `code` of a KvorumError. Branch on it rather than on the message. docs/reference/errors.md lists the codes. */
export type ErrorCode = keyof typeof errorCodes;

/**
 * The effect of a failed request. `none`: it had no effect. `unknown`: it may have been applied. `applied`:
 * it was applied, but its result is unavailable.
 */
export type Outcome = 'none' | 'unknown' | 'applied';

/** The optional fields of a new KvorumError: its `outcome` (default `none`), `details` and `cause`. */
export interface KvorumErrorOptions {
  readonly outcome?: Outcome;
  readonly details?: Readonly<Record<string, unknown>>;
  readonly cause?: unknown;
}

const errorBrandSymbol = Symbol.for('kvorum.error');

/**
 * The error thrown by every public call. Check for it with `KvorumError.is`, which also works across copies
 * of the package.
 */
export class KvorumError extends Error {
  override readonly name: string = 'KvorumError';
  readonly code: ErrorCode;
  /**
   * Whether a retry may succeed and is safe. True only with outcome `none`: a retry is a new request, so if
   * the first one was applied, it could overwrite later writes by other clients.
   */
  readonly retryable: boolean;
  /**
   * `none`: the request had no effect. `unknown`: it may have been applied. `applied`: it was applied. Always
   * `none` for reads.
   */
  readonly outcome: Outcome;
  /** Machine-readable details, such as limits, offsets or a field's path. */
  readonly details: Readonly<Record<string, unknown>>;

  constructor(code: ErrorCode, message: string, options: KvorumErrorOptions = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.code = code;
    this.outcome = options.outcome ?? 'none';
    this.details = options.details ?? {};
    const isContention = code === 'CONFLICT' && this.details['reason'] === 'contention';
    this.retryable = (errorCodes[code].retryable || isContention) && this.outcome === 'none';
    Object.defineProperty(this, errorBrandSymbol, { value: true });
    // An enumerable message survives `{ ...error }`.
    Object.defineProperty(this, 'message', { enumerable: true });
  }

  /** The error's fields as a plain object, for `JSON.stringify`. */
  toJSON(): Record<string, unknown> {
    const { name, code, message, outcome, retryable, details, cause } = this;
    const reason = cause instanceof Error ? cause.message : cause;
    return {
      name,
      code,
      message,
      outcome,
      retryable,
      details,
      ...(reason === undefined ? {} : { cause: reason }),
    };
  }

  /** Whether `error` is a KvorumError, with the given code if one is given. */
  static is(error: unknown, code?: ErrorCode): error is KvorumError {
    if (!(error instanceof Error) || !(errorBrandSymbol in error)) return false;
    return code === undefined || (error as unknown as KvorumError).code === code;
  }
}

/** Whether `code` is a key of `errorCodes`. */
export function isErrorCode(code: unknown): code is ErrorCode {
  return typeof code === 'string' && Object.hasOwn(errorCodes, code);
}
