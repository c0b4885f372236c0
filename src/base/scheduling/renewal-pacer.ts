// Lets frequent lease renewals wait for each other, so that they share a log entry and its syncs. The owner keeps the
// renewals; this class decides when they go.

import type { Clock, Millis, TimerHandle, Timers } from '../env.js';

/** The longest wait of a renewal over its whole path, and the largest fraction of its lease's remaining time. */
const waitMsMax = 100;
const timeLeftFractionMax = 0.02;
/** A renewal through the gateway may wait there and on the leader, so each gets this share. */
export const gatewayWaitShare = 0.5;

/** Renewals are frequent if this many have arrived within that time. */
const frequentCount = 8;
const frequentWithinMs = 400;
/** This many renewals are worth an entry of their own. */
const batchRenewalsMax = 256;
/**
 * A wait is useless if nothing arrives in its second half. Callers that renew in a loop cause only such waits, because
 * they are all waiting. After a few in a row, there is therefore only one wait for each `uselessWaitIntervalMs`.
 */
const uselessWaitsMax = 4;
const uselessWaitIntervalMs = 2_000;

interface Wait {
  readonly startMs: Millis;
  endMs: Millis;
  count: number;
  timer: TimerHandle | undefined;
}

export class RenewalPacer {
  private readonly env: { readonly clock: Pick<Clock, 'nowMs'>; readonly timers: Pick<Timers, 'set' | 'clear'> };
  private readonly onDue: () => void;
  private readonly arrivalsMs: Millis[] = [];
  private wait: Wait | undefined;
  private uselessWaitCount = 0;
  private nextWaitAtMs: Millis = -Infinity;

  /** `onDue` is called when a wait ends by its timer. */
  constructor(env: RenewalPacer['env'], onDue: () => void) {
    this.env = env;
    this.onDue = onDue;
  }

  get isWaiting(): boolean {
    return this.wait !== undefined;
  }

  /**
   * Records a renewal whose lease ends in `timeLeftMs`, and which may use `share` of the longest wait. Unless `isWaiting`
   * holds afterwards, the owner must send all of its renewals now.
   */
  add(timeLeftMs: Millis, share: number): void {
    const { clock, timers } = this.env;
    const nowMs = clock.nowMs();
    const earlierMs = this.arrivalsMs.push(nowMs) > frequentCount ? this.arrivalsMs.shift() : undefined;
    const mayBegin = nowMs - (earlierMs ?? -Infinity) <= frequentWithinMs && nowMs >= this.nextWaitAtMs;
    if (this.wait === undefined && !mayBegin) return;
    const wait = (this.wait ??= { startMs: nowMs, endMs: Infinity, count: 0, timer: undefined });
    const waitMs = Math.floor(share * Math.min(waitMsMax, timeLeftFractionMax * timeLeftMs));
    if (waitMs < 1 || ++wait.count >= batchRenewalsMax) return this.cancel();
    if (nowMs + waitMs >= wait.endMs) return;
    wait.endMs = nowMs + waitMs;
    if (wait.timer !== undefined) timers.clear(wait.timer);
    wait.timer = timers.set(waitMs, () => this.onWaitEnded(wait));
  }

  /** Ends the wait without calling `onDue`. */
  cancel(): void {
    if (this.wait?.timer !== undefined) this.env.timers.clear(this.wait.timer);
    this.wait = undefined;
  }

  private onWaitEnded({ startMs, endMs }: Wait): void {
    this.wait = undefined;
    const wasUseful = (this.arrivalsMs.at(-1) ?? startMs) >= (startMs + endMs) / 2;
    this.uselessWaitCount = wasUseful ? 0 : this.uselessWaitCount + 1;
    if (this.uselessWaitCount >= uselessWaitsMax) this.nextWaitAtMs = endMs + uselessWaitIntervalMs;
    this.onDue();
  }
}
