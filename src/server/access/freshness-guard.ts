// Tracks whether this node's access table (users, roles and tokens) is up to date. A successful ReadIndex
// round confirms the table. A request is denied only after such a round, because the missing right or token
// may have just been created. Stale reads and open streams stay authorized only while such rounds keep
// succeeding, because a partitioned node would never learn of a revocation.
//
// The guard does not use the replica's freshness clock. That clock also advances on reads under the leader lease,
// and access control must not depend on the assumptions that a lease makes about clocks.

import type { Clock, Millis, NodeTimers } from '../../base/env.js';
import type { ReadBarrier } from '../replica/read-barrier.js';

export interface FreshnessGuardOptions {
  readonly clock: Clock;
  readonly timers: NodeTimers;
  readonly readBarrier: Pick<ReadBarrier, 'await'>;
  readonly electionTimeoutMs: Millis;
  /** Called after each round, before anything is served from the confirmed table. It may halt the replica. */
  readonly onTableConfirmed?: (() => void) | undefined;
}

/** `isConfirmed`: the table includes every change that was committed before the wait began. */
export type FreshnessCallback = (isConfirmed: boolean) => void;

interface Waiter {
  readonly deadlineMs: Millis;
  readonly bytes: number;
  readonly done: FreshnessCallback;
  cancel(): void;
}

/** Limits on the requests that wait for a round. */
const waitersMax = 16_384;
const waitingBytesMax = 32 * 1_048_576;

export class FreshnessGuard {
  /** How long a confirmation lasts, and the longest wait for one. */
  readonly windowMs: Millis;
  private readonly options: FreshnessGuardOptions;
  private readonly waiters = new Set<Waiter>();
  private waitingBytes = 0;
  /** The start of the newest round that is confirmed and applied. */
  private confirmedAsOfMs = -Infinity;
  private isRenewing = false;
  private isHalted = false;

  constructor(options: FreshnessGuardOptions) {
    this.options = options;
    this.windowMs = 2 * options.electionTimeoutMs;
  }

  get isFresh(): boolean {
    return this.ageMs <= this.windowMs;
  }

  /**
   * Calls `done` exactly once, and never synchronously. `done` gets true after a ReadIndex round. It gets
   * false after `timeoutMs`, when too many requests wait, or when the replica halts. `bytes` is the memory
   * that `done` holds.
   */
  awaitFresh(timeoutMs: Millis, bytes: number, done: FreshnessCallback): void {
    const { clock, timers, readBarrier } = this.options;
    if (this.isHalted || this.waiters.size >= waitersMax || this.waitingBytes + bytes > waitingBytesMax) {
      timers.atTickEnd(() => done(false));
      return;
    }
    const deadlineMs = clock.nowMs() + Math.min(timeoutMs, this.windowMs);
    const waiter: Waiter = { deadlineMs, bytes, done, cancel: () => undefined };
    this.waiters.add(waiter);
    this.waitingBytes += bytes;
    waiter.cancel = readBarrier.await((beganMs) => {
      this.confirm(beganMs);
      this.finish(waiter, true);
    });
  }

  /** Called once per heartbeat interval. With `keepsFresh`, starts a round well before the last one is too old. */
  tick(keepsFresh: boolean): void {
    const nowMs = this.options.clock.nowMs();
    for (const waiter of this.waiters) if (waiter.deadlineMs <= nowMs) this.finish(waiter, false);
    if (!keepsFresh || this.isRenewing || this.ageMs < this.windowMs / 8) return;
    this.isRenewing = true;
    this.options.readBarrier.await((beganMs) => {
      this.isRenewing = false;
      this.confirm(beganMs);
    });
  }

  halt(): void {
    this.isHalted = true;
    for (const waiter of this.waiters) this.finish(waiter, false);
  }

  private get ageMs(): Millis {
    return this.options.clock.nowMs() - this.confirmedAsOfMs;
  }

  private confirm(beganMs: Millis): void {
    this.options.onTableConfirmed?.();
    if (!this.isHalted) this.confirmedAsOfMs = Math.max(this.confirmedAsOfMs, beganMs);
  }

  private finish(waiter: Waiter, isConfirmed: boolean): void {
    if (!this.waiters.delete(waiter)) return;
    this.waitingBytes -= waiter.bytes;
    waiter.cancel();
    // A round is confirmed during a step of the Raft core, and `done` may need to step the core again, so the
    // call is deferred.
    this.options.timers.atTickEnd(() => waiter.done(isConfirmed && !this.isHalted));
  }
}

export const staleAccessTableMessage =
  'this node cannot confirm with a majority that its access rules are current; try another node';
