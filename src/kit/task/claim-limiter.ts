// Enforces the limits of a queue in one worker. A limited claim reads the key `gate`, then counts run/, and compares
// and rewrites `gate` in its commit. Claims are thus serialized, and run/ can only have shrunk since the count. Ending
// a task needs no decrement, so a crash leaks nothing. Overdue handlers count like tasks in run/ (`overdue.ts`).

import type { Entry } from '../../client/index.js';
import { clockErrorMsMax } from '../common/cluster-clock.js';
import { parseRecord } from '../common/json-record.js';
import { isLimited, isPaused, parseLimits, type StoredLimits } from './limits.js';
import type { TaskTransition } from './moves.js';
import { watchKeys } from './notifications.js';
import type { QueueContext } from './settings.js';
import { addStarts, clampStarts, countStarts, removeStart, trimStarts, type RecentTaskStarts } from './start-log.js';

/** The longest wait for the rate. It limits how late a claim is if the wall clock jumps forward. */
const recheckMsMax = 10_000;
const refundAttemptsMax = 10;

/** Allows one transaction to claim up to `count` tasks of a limited queue. */
export interface ClaimPermit {
  readonly taskCount: number;
  readonly claimGateKeyRevision: number;
  readonly recentTaskStarts: RecentTaskStarts;
}

export interface ClaimLimiterHost {
  readonly queue: QueueContext;
  /** Aborts when the worker's session ends. */
  readonly signal: AbortSignal;
  /** A claim that was refused may be allowed now. */
  readonly onCapacityAvailable: () => void;
  readonly fail: (error: unknown) => void;
}

export class ClaimLimiter {
  /** The limits must be read before the next claim. */
  areLimitsStale = true;
  readonly #host: ClaimLimiterHost;
  #limits: StoredLimits = {};
  #limitsRevision = 0;
  /** run/ was full, and no key has left it since. */
  #isAtRunningLimit = false;
  /** The monotonic time before which the rate allows no claim. */
  #rateLimitedUntilMs = 0;
  #runningTasksWatch: AbortController | undefined;
  /** Refunds are made one at a time, because each compares the gate. */
  #lastRefund: Promise<void> = Promise.resolve();

  constructor(host: ClaimLimiterHost) {
    this.#host = host;
    host.signal.addEventListener('abort', () => this.#runningTasksWatch?.abort());
  }

  get isLimited(): boolean {
    return isLimited(this.#limits);
  }

  get isRunningLimited(): boolean {
    return this.#limits.running !== undefined;
  }

  async refreshLimits(): Promise<void> {
    const { kv, layout } = this.#host.queue;
    // Reset it before the await, so that a change during the read is not missed.
    this.areLimitsStale = false;
    try {
      const entry = await kv.get(layout.limitsKey);
      [this.#limits, this.#limitsRevision] = [parseLimits(entry), entry?.modRevision ?? 0];
    } catch (error) {
      this.areLimitsStale = true;
      throw error;
    }
    [this.#isAtRunningLimit, this.#rateLimitedUntilMs] = [false, 0];
    this.#setRunningTasksWatch(this.#limits.running !== undefined && !this.#host.signal.aborted);
  }

  /** Returns a permit, or how long to wait for one; `undefined` waits for `onCapacityAvailable` or for new limits. */
  async requestPermit(): Promise<ClaimPermit | number | undefined> {
    const { kv, layout, clusterClock } = this.#host.queue;
    const { running, starts: startsMax = Infinity, perMs = 0 } = this.#limits;
    if (isPaused(this.#limits) || this.#isAtRunningLimit) return undefined;
    if (this.#rateLimitedUntilMs > kv.clock.nowMs()) return this.#rateLimitedUntilMs - kv.clock.nowMs();
    const [gate] = await Promise.all([kv.get(layout.claimGateKey), clusterClock.sync()]);
    const nowMs = clusterClock.wallMs();
    const recentTaskStarts = perMs === 0 ? [] : trimStarts(parseRecentTaskStarts(gate), perMs, nowMs);
    if ((recentTaskStarts.at(-1)?.[0] ?? 0) > nowMs + clockErrorMsMax)
      return this.#repairFutureStarts(gate).then(() => 0);
    const startsLeft = startsMax - countStarts(recentTaskStarts);
    if (startsLeft <= 0) {
      const waitMs = Math.min((recentTaskStarts[0]?.[0] ?? nowMs) + perMs - nowMs, recheckMsMax);
      this.#rateLimitedUntilMs = kv.clock.nowMs() + waitMs;
      return waitMs;
    }
    const taskCount = Math.min(
      startsLeft,
      running === undefined ? Infinity : await this.#countFreeRunningSlots(running),
    );
    return taskCount > 0 ? { taskCount, claimGateKeyRevision: gate?.modRevision ?? 0, recentTaskStarts } : undefined;
  }

  /** What the transaction that claims `count` tasks must add. Every claim compares the limits that it has followed. */
  buildClaimTransition(
    permit: ClaimPermit | undefined,
    count: number,
  ): TaskTransition & { readonly countedAtMs?: number | undefined } {
    const { layout, clusterClock } = this.#host.queue;
    const limits = { key: layout.limitsKey, modRevision: this.#limitsRevision };
    if (permit === undefined) return { compare: [limits], success: [] };
    const { perMs } = this.#limits;
    const starts = perMs === undefined ? [] : addStarts(permit.recentTaskStarts, count, perMs, clusterClock.wallMs());
    return {
      countedAtMs: starts.at(-1)?.[0],
      compare: [limits, { key: layout.claimGateKey, modRevision: permit.claimGateKeyRevision }],
      success: [{ put: layout.claimGateKey, value: JSON.stringify({ starts }) }],
    };
  }

  /**
   * Corrects the rate after the commit at `revision` has claimed only `count` of its tasks. If that fails, the queue
   * only runs below its rate for one window.
   */
  async refundUnusedStarts(permit: ClaimPermit, count: number, revision: number): Promise<void> {
    if (this.#limits.perMs === undefined) return;
    const { compare, success } = this.buildClaimTransition({ ...permit, claimGateKeyRevision: revision }, count);
    await this.#host.queue.kv.txn({ compare, success }).catch(() => undefined);
  }

  /** Takes back the start of a claim that did no work. If that fails, the queue runs below its rate for one window. */
  refundStart(countedAtMs: number): void {
    this.#lastRefund = this.#lastRefund.then(() => this.#refundStart(countedAtMs)).catch(() => undefined);
  }

  async #refundStart(countedAtMs: number): Promise<void> {
    const { kv, layout, clusterClock } = this.#host.queue;
    for (let attempt = 0; attempt < refundAttemptsMax; attempt++) {
      const gate = await kv.get(layout.claimGateKey);
      // Once the claim has left the window, its entry may be gone, and the refund would take another claim's.
      if (gate === undefined || countedAtMs <= clusterClock.wallMs() - (this.#limits.perMs ?? 0)) return;
      if (!(await this.#replaceStarts(gate, removeStart(parseRecentTaskStarts(gate), countedAtMs)))) continue;
      this.#rateLimitedUntilMs = 0;
      return this.#host.onCapacityAvailable();
    }
  }

  /** The gate has claims in the future, so either this worker's view of the leader's clock is wrong, or theirs was. */
  async #repairFutureStarts(gate: Entry | undefined): Promise<void> {
    const { clusterClock } = this.#host.queue;
    await clusterClock.sync(0);
    if (gate !== undefined)
      await this.#replaceStarts(gate, clampStarts(parseRecentTaskStarts(gate), clusterClock.wallMs()));
  }

  async #replaceStarts({ keyText: key, modRevision }: Entry, starts: RecentTaskStarts): Promise<boolean> {
    const success = [{ put: key, value: JSON.stringify({ starts }) }];
    return (await this.#host.queue.kv.txn({ compare: [{ key, modRevision }], success })).succeeded;
  }

  async #countFreeRunningSlots(runningMax: number): Promise<number> {
    const { kv, layout } = this.#host.queue;
    // Set before the count, so that a task that leaves meanwhile resets it.
    this.#isAtRunningLimit = true;
    let freeCount = 1;
    try {
      // A handler moves from run/ to overdue/, so in this order it may be counted twice but is never missed.
      const claimedCount = await kv.count({ prefix: layout.running });
      const overdueCount = claimedCount < runningMax ? await kv.count({ prefix: layout.overduePrefix }) : 0;
      return (freeCount = runningMax - claimedCount - overdueCount);
    } finally {
      if (freeCount > 0) this.#isAtRunningLimit = false;
    }
  }

  #setRunningTasksWatch(isWanted: boolean): void {
    if (!isWanted) {
      this.#runningTasksWatch?.abort();
      this.#runningTasksWatch = undefined;
    }
    if (!isWanted || this.#runningTasksWatch !== undefined) return;
    const { queue, onCapacityAvailable, fail } = this.#host;
    const onEvent = (): void => {
      this.#isAtRunningLimit = false;
      onCapacityAvailable();
    };
    const prefixes = [queue.layout.running, queue.layout.overduePrefix];
    const wanted = { prefixes, filter: 'deletes', onStart: onEvent, onEvent } as const;
    this.#runningTasksWatch = new AbortController();
    watchKeys(queue.kv, wanted, this.#runningTasksWatch.signal).catch(fail);
  }
}

function parseRecentTaskStarts(entry: Entry | undefined): RecentTaskStarts {
  return entry === undefined
    ? []
    : parseRecord<{ starts: RecentTaskStarts }>(entry, 'the recent claims of a queue', { starts: 'object' }).starts;
}
