// The public types of leases.

import type { CallOptions, LeaseState, WriteOptions } from '../options.js';

/**
 * A lease that this client renews until it is revoked or the client is closed. Keys attached with `put(key,
 * value, { lease })` are deleted when the lease expires or is revoked.
 */
export interface Lease extends LeaseState, AsyncDisposable {
  /** Lists the keys attached to the lease, as text. Fails with LEASE_NOT_FOUND, and as `get` does. */
  keys(options?: CallOptions): Promise<readonly string[]>;
  /**
   * Revokes the lease and deletes its keys at one revision. Succeeds if the lease has already ended. Fails as
   * `put` does, and the lease then expires by itself. `await using` also revokes the lease, but never fails.
   *
   * With a `guard`, `signal` aborts only after the cluster has responded. After GUARD_FAILED, or any other
   * error with the outcome `none`, renewal continues. After the outcome `unknown`, renewal stops whether or
   * not the guard held.
   *
   * @example
   * ```ts
   * const lease = await kv.lease({ ttlMs: 15_000 });
   * await kv.put('workers/7', 'ready', { lease });
   * await lease.revoke(); // deletes workers/7
   * ```
   */
  revoke(options?: WriteOptions): Promise<void>;
}

/** A lease of any client, as `leases` lists it. */
export interface LeaseReport {
  readonly id: number;
  readonly ttlMs: number;
  /** The time until it expires unless it is renewed, according to the responding node. */
  readonly remainingMs: number;
  /** The number of attached keys. */
  readonly keys: number;
}

/**
 * Writes the keys that should exist while this process runs, attaching them to `lease`. It may run several
 * times.
 */
export type RegisterFunction = (lease: Lease) => Promise<unknown> | unknown;

/** A registration that `keepAlive` maintains. */
export interface Registration extends AsyncDisposable {
  /**
   * The current lease. `undefined` between losing one lease and getting the next, and permanently once the
   * `guard` has failed.
   */
  readonly lease: Lease | undefined;
  /** Ends the registration and deletes its keys. Never fails. */
  close(): Promise<void>;
}
