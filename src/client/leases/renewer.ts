// Renews a client's leases after a third of their TTL, batching all that are due into one write. The client
// must never consider a lease alive longer than the cluster does, so the TTL counts from when the last
// renewal was sent, less a tenth for clock drift.

import { KvorumError } from '../../base/errors.js';
import type { LeaseId } from '../../kv/commands.js';
import type { ClientEngine, RequestSubmitter } from '../engine/engine.js';
import type { ClockReading } from '../engine/liveness.js';
import { storeLimits } from '../engine/limits.js';

/** A lease that is renewed automatically. */
export interface RenewableLease {
  readonly id: LeaseId;
  readonly ttlMs: number;
  /** The time left at `now`; 0 if the lease has expired or was closed. */
  remainingAt(now: ClockReading): number;
  /** A renewal that was sent at `sent` succeeded. */
  onRenewed(sent: ClockReading): void;
  /** A renewal failed, but a retry may succeed. */
  onRenewalFailed(): void;
  /** The cluster reported that the lease no longer exists. */
  onNotFound(): void;
}

export class LeaseRenewer {
  readonly #engine: ClientEngine;
  readonly #submitter: RequestSubmitter;
  readonly #flushTimer;
  #dueLeases: RenewableLease[] = [];

  constructor(engine: ClientEngine, submitter: RequestSubmitter) {
    this.#engine = engine;
    this.#submitter = submitter;
    this.#flushTimer = engine.createTimer(() => {
      const due = this.#dueLeases;
      this.#dueLeases = [];
      for (let at = 0; at < due.length; at += storeLimits.keptLeasesMax) {
        this.#send(due.slice(at, at + storeLimits.keptLeasesMax));
      }
    });
  }

  /** Schedules a renewal, batched with all others that are due in this tick. */
  scheduleRenewal(lease: RenewableLease): void {
    this.#dueLeases.push(lease);
    if (!this.#flushTimer.isSet) this.#flushTimer.set(this.#engine.nowMs());
  }

  #send(leases: readonly RenewableLease[]): void {
    const sent = this.#engine.readClocks();
    const alive: RenewableLease[] = [];
    let timeoutMs = Infinity;
    for (const lease of leases) {
      const remainingMs = lease.remainingAt(sent);
      if (remainingMs === 0) continue;
      alive.push(lease);
      timeoutMs = Math.min(timeoutMs, Math.ceil(remainingMs));
    }
    if (alive.length === 0) return;
    const operation = { kind: 'keepLeases', leaseIds: alive.map(({ id }) => id) } as const;
    this.#submitter.submitCancellable({ kind: 'write', operation }, timeoutMs, (response) => {
      if (response instanceof KvorumError || response.kind !== 'written') {
        for (const lease of alive) lease.onRenewalFailed();
      } else if (response.count === alive.length) {
        for (const lease of alive) lease.onRenewed(sent);
      } else if (alive.length === 1) {
        alive[0]?.onNotFound();
      } else {
        // Some leases are gone: bisect to find which.
        const half = alive.length >>> 1;
        this.#send(alive.slice(0, half));
        this.#send(alive.slice(half));
      }
    });
  }
}
