// Keeps the leases of one client alive: each is kept after a third of its time, all that are due together by
// one write. Must never take a lease for alive longer than the cluster does: its time counts from the moment
// at which the last write that kept it was sent, and a tenth of it is left for what clocks differ.

import { KvorumError } from '../../base/errors.js';
import type { LeaseId } from '../../kv/commands.js';
import type { ClientEngine } from '../engine/engine.js';
import type { Moment } from '../engine/liveness.js';
import { storeLimits } from '../engine/limits.js';

/** What is kept. */
export interface KeptLease {
  readonly id: LeaseId;
  readonly ttlMs: number;
  /** What is left of its time at this moment, the present; 0: it is over, or was ended. */
  remainingAt(now: Moment): number;
  /** The cluster has kept it, by a write that was sent then. */
  kept(sent: Moment): void;
  /** It could not be kept, and may yet be. */
  notKept(): void;
  /** The cluster does not know it any more. */
  gone(): void;
}

export class LeaseKeeper {
  readonly #engine: ClientEngine;
  readonly #flush;
  #due: KeptLease[] = [];

  constructor(engine: ClientEngine) {
    this.#engine = engine;
    this.#flush = engine.alarm(() => {
      const due = this.#due;
      this.#due = [];
      for (let at = 0; at < due.length; at += storeLimits.keptLeasesMax) {
        this.#send(due.slice(at, at + storeLimits.keptLeasesMax));
      }
    });
  }

  /** Its turn has come. Goes with all others whose alarms go off in this turn. */
  keep(lease: KeptLease): void {
    this.#due.push(lease);
    if (!this.#flush.isSet) this.#flush.set(this.#engine.nowMs());
  }

  #send(leases: readonly KeptLease[]): void {
    const sent = this.#engine.moment();
    const alive: KeptLease[] = [];
    let timeoutMs = Infinity;
    for (const lease of leases) {
      const leftMs = lease.remainingAt(sent);
      if (leftMs === 0) continue;
      alive.push(lease);
      timeoutMs = Math.min(timeoutMs, Math.ceil(leftMs));
    }
    if (alive.length === 0) return;
    const operation = { kind: 'keepLeases', leaseIds: alive.map(({ id }) => id) } as const;
    this.#engine.submit({ kind: 'write', operation }, timeoutMs, (answer) => {
      if (answer instanceof KvorumError || answer.kind !== 'written') {
        for (const lease of alive) lease.notKept();
      } else if (answer.count === alive.length) {
        for (const lease of alive) lease.kept(sent);
      } else if (alive.length === 1) {
        alive[0]?.gone();
      } else {
        // Some are gone: the halves tell which.
        const half = alive.length >>> 1;
        this.#send(alive.slice(0, half));
        this.#send(alive.slice(half));
      }
    });
  }
}
