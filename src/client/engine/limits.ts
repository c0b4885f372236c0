// The client's limits, with units and defaults, including the bound of every queue. The store's limits are
// repeated here because the client does not import the state machine; a test checks them against `kvLimits`.

import { KvorumError } from '../../base/errors.js';
import { timeoutMsMax } from '../../wire/limits.js';

/** The store's limits that the client checks before it sends anything. */
export const storeLimits = {
  keyBytesMax: 4_096,
  valueBytesMax: 1_048_576,
  /** Keys that a transaction may read through ranges. */
  transactionSinceMax: 10_000,
  /** Compares and steps in one transaction, and how many of them may be ranges. */
  transactionOperationsMax: 12_000,
  transactionRangesMax: 256,
  leaseTtlMsMin: 1_000,
  leaseTtlMsMax: 30 * 24 * 3_600_000,
  longLeaseTtlMsMax: 9_000_000_000_000,
  keyTtlMsMax: 400 * 24 * 3_600_000,
  leaseKeysMax: 10_000,
  /** Leases that one write may renew. */
  keptLeasesMax: 1_000,
} as const;

/** The default `timeoutMs`: long enough for an election on a busy machine. */
export const defaultCallTimeoutMs = 10_000;

/**
 * How far a session's sequence numbers may run ahead of the last one that the client has acknowledged. This
 * is half the server's window, so a command still fits that window if it carries an older acknowledgement
 * than the command before it.
 */
export const sessionSequenceWindow = 2_048;

/** The maximum number of addresses that the client dials, counting both endpoints and members. */
export const addressesMax = 64;

/** Streams open on one connection. More are rejected with OVERLOADED. */
export const streamsMax = 4_000;

/**
 * The maximum number of a client's updates that may wait for earlier updates of the same key. More are
 * rejected with OVERLOADED.
 */
export const queuedUpdateCallsMax = 10_000;

/**
 * The maximum number of idle keys for which a client keeps its update queue, which records recent contention.
 */
export const idleUpdateQueuesMax = 1_000;

/** The maximum number of sessions that a client keeps beside its current one. Renewals may add a few. */
export const retiredSessionsMax = 8;

/** Times end in Ms and are milliseconds. Every field is an integer 1 .. 2^31-1. */
export interface ClientLimits {
  /** Queued or in-flight requests. More are rejected with OVERLOADED. Default 100,000. */
  readonly requestsMax: number;
  /** Bytes of keys and values in those requests. More are rejected with OVERLOADED. Default 268,435,456. */
  readonly requestBytesMax: number;
  /**
   * From the start of a dial to the node's hello. Default 3,000. It grows to 10,000 for a node that accepts connections
   * but responds slowly. A value that you set does not grow.
   */
  readonly dialTimeoutMs: number;
  /** A connection with outstanding requests is pinged after this much silence. Default 2,000. */
  readonly pingAfterMs: number;
  /**
   * A connection that stays silent this long after a ping is closed, and its requests are retried. Default
   * 2,000.
   */
  readonly pongTimeoutMs: number;
  /** An idle connection is pinged this often. Default 15,000. */
  readonly idlePingMs: number;
  /** Shortest back-off before a node is dialed again; it grows with each failure. Default 20. */
  readonly reconnectMsMin: number;
  /**
   * Longest such back-off, full jitter between the two. At least `reconnectMsMin`. Default 1,000. It grows to 15,000
   * while the leader and another node are connected. A value that you set does not grow.
   */
  readonly reconnectMsMax: number;
  /** Shortest back-off before a rejected request is retried; it grows with each rejection. Default 5. */
  readonly retryMsMin: number;
  /** Longest such back-off, full jitter between the two. At least `retryMsMin`. Default 500. */
  readonly retryMsMax: number;
  /**
   * A session without a write response for this long is replaced. Keep it well below the 60 s after which it
   * expires. Default 45,000.
   */
  readonly sessionIdleMs: number;
  /** A cluster time learned longer ago than this is not used for a new session. Default 20,000. */
  readonly sessionTimeAgeMs: number;
  /**
   * Linearizable reads outstanding on the preferred node (the leader or a faster follower) before further
   * ones are spread over all nodes. Default 64.
   */
  readonly leaderReadsMax: number;
  /** Requests outstanding on one connection; more wait in the client. Default 4,096. */
  readonly connectionRequestsMax: number;
  /** Bytes in the socket's buffer of one connection; more wait in the client. Default 8,388,608. */
  readonly connectionBufferBytesMax: number;
  /**
   * A node that returned NOT_LEADER is not treated as leader for this long, unless it announces that it
   * leads. Default 200.
   */
  readonly leaderDenialMs: number;
  /** A lagging or leaderless node is the last choice for up-to-date reads for this long. Default 5,000. */
  readonly readDenialMs: number;
  /**
   * Without a leader of the highest known term for this long, one of a lower term is tried. Default 1,000.
   */
  readonly leaderlessMs: number;
  /** How long `close` waits for the session to be closed. Default 500. */
  readonly closeTimeoutMs: number;
}

export const defaultClientLimits: ClientLimits = {
  requestsMax: 100_000,
  requestBytesMax: 256 * 1_048_576,
  dialTimeoutMs: 3_000,
  pingAfterMs: 2_000,
  pongTimeoutMs: 2_000,
  idlePingMs: 15_000,
  reconnectMsMin: 20,
  reconnectMsMax: 1_000,
  retryMsMin: 5,
  retryMsMax: 500,
  sessionIdleMs: 45_000,
  sessionTimeAgeMs: 20_000,
  leaderReadsMax: 64,
  connectionRequestsMax: 4_096,
  connectionBufferBytesMax: 8 * 1_048_576,
  leaderDenialMs: 200,
  readDenialMs: 5_000,
  leaderlessMs: 1_000,
  closeTimeoutMs: 500,
};

/**
 * Applies `overrides` to the defaults, ignoring `undefined` values. Throws INVALID_ARGUMENT naming the
 * invalid field.
 */
export function resolveLimits(overrides: Partial<ClientLimits> = {}): ClientLimits {
  if (overrides === null || typeof overrides !== 'object' || Array.isArray(overrides)) {
    const given = Array.isArray(overrides) ? 'an array' : String(overrides).slice(0, 80);
    throw new KvorumError('INVALID_ARGUMENT', `limits must be an object, not ${given}`);
  }
  const limits: Record<keyof ClientLimits, number> = { ...defaultClientLimits };
  for (const [name, value] of Object.entries(overrides)) {
    if (!isLimit(name)) {
      const names = Object.keys(defaultClientLimits).join(', ');
      throw new KvorumError('INVALID_ARGUMENT', `limits.${name} is not a limit of the client; its limits are ${names}`);
    }
    if (value === undefined) continue;
    if (!Number.isSafeInteger(value) || value < 1 || value > timeoutMsMax) {
      const message = `limits.${name} must be an integer 1 .. ${timeoutMsMax}, not ${String(value)}`;
      throw new KvorumError('INVALID_ARGUMENT', message);
    }
    limits[name] = value;
  }
  if (limits.reconnectMsMax < limits.reconnectMsMin) {
    throw new KvorumError('INVALID_ARGUMENT', 'limits.reconnectMsMax must not be below limits.reconnectMsMin');
  }
  if (limits.retryMsMax < limits.retryMsMin) {
    throw new KvorumError('INVALID_ARGUMENT', 'limits.retryMsMax must not be below limits.retryMsMin');
  }
  return limits;
}

function isLimit(name: string): name is keyof ClientLimits {
  return Object.hasOwn(defaultClientLimits, name);
}
