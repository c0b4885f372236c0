// Leases as callers see them.

import type { CallOptions, LeaseState, WriteOptions } from '../options.js';

/**
 * A lease of this client, which keeps it alive until it is revoked or the client is closed. What is written
 * under it, `put(key, value, { lease })`, is deleted when it ends, however that comes about.
 */
export interface Lease extends LeaseState, AsyncDisposable {
  /** The keys that were written under it, as text. Fails with LEASE_NOT_FOUND, and as `get` does. */
  keys(options?: CallOptions): Promise<readonly string[]>;
  /**
   * Ends the lease, and deletes its keys at one revision. One that has ended already is no error. Fails as
   * `put` does; then it ends by itself. `await using` does the same and never fails.
   *
   * With a `guard` the cluster is asked first and `signal` aborts afterwards: after GUARD_FAILED, and any
   * other error with the outcome `none`, the lease is kept as before. After `unknown` it is given up,
   * whatever the guard would have said.
   */
  revoke(options?: WriteOptions): Promise<void>;
}

/** A lease of whichever client, as the cluster sees it. */
export interface LeaseReport {
  readonly id: number;
  readonly ttlMs: number;
  /** Until it ends if it is not kept, as far as the node that was asked knows. */
  readonly remainingMs: number;
  /** How many keys it has. */
  readonly keys: number;
}

/** Writes, under the lease, what is to be there as long as this process is. May be run many times. */
export type RegisterFunction = (lease: Lease) => Promise<unknown> | unknown;

/** What `keep` holds up. */
export interface Registration extends AsyncDisposable {
  /**
   * The lease that it is under now; `undefined` between a loss and the next one, and for good when the
   * `guard` has refused that.
   */
  readonly lease: Lease | undefined;
  /** Ends it, and deletes what was registered. Never fails. */
  close(): Promise<void>;
}
