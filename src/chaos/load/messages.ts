// The IPC messages between a chaos run and its load processes. They are serialized as JSON.

import type { TlsOptions } from '../../client/index.js';
import type { HistoryOperation } from '../../sim/history/file.js';
import type { LockRecord } from '../lock-check.js';
import type { LeaseRecord } from '../lease-check.js';
import type { OrderRecord } from '../order-check.js';
import type { WatcherRecord } from '../watch-check.js';

export interface LoadSettings {
  /** The ID of this process. Its clients are named `<id>.1`, `<id>.2`, … */
  readonly id: string;
  /** The addresses of its proxies, one per node. */
  readonly endpoints: readonly string[];
  /** The paths of its TLS files. */
  readonly tls: TlsOptions | undefined;
  /** The access token for a cluster that was already running. */
  readonly token?: string | undefined;
  /** Use only long timeouts, for runs whose faults must not fail any request. Default false. */
  readonly hasLongTimeouts?: boolean;
  /** The number of logical clients, each with one operation in flight. At least 1. */
  readonly clients: number;
  readonly seed: number;
  /** `RunClock.serializedOrigin`. */
  readonly clockBase: string;
  /** The prefix of all keys. */
  readonly keyPrefix: string;
  /** The number of keys in use at one time. At least 1. */
  readonly keys: number;
  /** Keys are replaced after this time, so that each key's history stays short enough to check in full. */
  readonly keyTtlMs: number;
  /** Average pause of a logical client between two operations. */
  readonly pauseMs: number;
  /** Multiplies the pauses of the transaction, lock and lease workloads. */
  readonly pauseScale: number;
  /** Whether the load may compact history. True only if the run owns the cluster. */
  readonly compacts: boolean;
  /**
   * If set, a quarter of the clients use the HTTP API. With `idempotent` they also retry puts, with the same
   * `Idempotency-Key`.
   */
  readonly http?: 'plain' | 'idempotent' | undefined;
}

export type LoadCommand =
  | { readonly kind: 'start'; readonly settings: LoadSettings }
  /**
   * The node processes that are stopped with SIGSTOP. If the parent exits, they cannot notice it, so the load
   * process must then resume them.
   */
  | { readonly kind: 'paused'; readonly pids: readonly number[] }
  /** Start no new operation, report those in flight when they finish, and exit. `abort` aborts them. */
  | { readonly kind: 'stop'; readonly abort: boolean };

export type LoadReport =
  /** The process is ready for commands. */
  | { readonly kind: 'ready' }
  | { readonly kind: 'operations'; readonly operations: readonly HistoryOperation[] }
  | { readonly kind: 'orders'; readonly orders: readonly OrderRecord[] }
  | { readonly kind: 'watched'; readonly watcherRecords: readonly WatcherRecord[] }
  | { readonly kind: 'held'; readonly lockRecords: readonly LockRecord[] }
  | { readonly kind: 'leased'; readonly leaseRecords: readonly LeaseRecord[] }
  /** An error other than a `KvorumError`. It is a bug, and the run must not hide it. */
  | { readonly kind: 'failed'; readonly message: string };
