// Counts calls in fixed windows. An id has two keys: `<id>/end` holds the end of its window by the leader's clock, and
// `<id>/count` what the window has allowed. One transaction either begins a window or adds to the count, within the limit.

import { KvorumError } from '../../base/errors.js';
import { rateWindowLingerMs } from '../../base/rate-window.js';
import type { CallOptions, Entry, Kvorum } from '../../client/index.js';
import { checkSignal, checkTimeout, WaitScope } from '../../client/internal.js';
import { ClusterClock } from '../common/cluster-clock.js';
import type { RateDecision } from './types.js';

interface Demand {
  readonly id: string;
  readonly cost: number;
  readonly limit: number;
}

const exhaustedIdsMax = 10_000;

export class RateWindows {
  readonly #kv: Kvorum;
  readonly #prefix: string;
  readonly #windowMs: number;
  readonly #clock: ClusterClock;
  /** The end of each window in which a call was refused. Further calls read first, so a flood writes nothing to the log. */
  readonly #endMsByExhaustedId = new Map<string, number>();
  #hasClusterTime = false;

  constructor(kv: Kvorum, prefix: string, windowMs: number) {
    this.#kv = kv;
    this.#prefix = prefix;
    this.#windowMs = windowMs;
    this.#clock = ClusterClock.forClient(kv);
  }

  async take(demand: Demand, options: CallOptions): Promise<RateDecision> {
    if (this.#hasClusterTime) this.#clock.sync().catch(() => undefined);
    else await this.#waitForClusterTime(options);
    // It repeats only if the window has ended, or was reset, between a refusal and the read.
    for (;;) {
      const isExhausted = (this.#endMsByExhaustedId.get(demand.id) ?? 0) > this.#clock.leaderMs();
      const decision =
        (isExhausted ? undefined : await this.#count(demand, options)) ?? (await this.#readRefusal(demand, options));
      if (decision !== undefined) return decision;
    }
  }

  async reset(id: string, options: CallOptions): Promise<void> {
    const { endKey, countKey } = this.#keysOf(id);
    await this.#kv.batch([{ delete: endKey }, { delete: countKey }], options);
  }

  /** Returns `undefined` if the cluster refuses the call. */
  async #count({ id, cost, limit }: Demand, options: CallOptions): Promise<RateDecision | undefined> {
    const { endKey, countKey } = this.#keysOf(id);
    const nowMs = this.#clock.leaderMs();
    const ttlMs = this.#windowMs + rateWindowLingerMs;
    try {
      const { succeeded, results } = await this.#kv.txn(
        {
          compare: [{ key: endKey, value: { '>': encodeTime(nowMs) } }],
          success: [{ increment: countKey, by: cost, max: limit, ttlMs }],
          failure: [
            { put: endKey, value: encodeTime(nowMs + this.#windowMs), ttlMs },
            { put: countKey, value: String(cost), ttlMs },
          ],
        },
        options,
      );
      return { allowed: true, remaining: limit - (succeeded ? countOf(results[0]?.entry) : cost), retryAfterMs: 0 };
    } catch (error) {
      if (KvorumError.is(error, 'CONFLICT') && error.outcome === 'none') return undefined;
      throw error;
    }
  }

  /** Returns `undefined` if the call fits. */
  async #readRefusal({ id, cost, limit }: Demand, options: CallOptions): Promise<RateDecision | undefined> {
    const { endKey, countKey } = this.#keysOf(id);
    const [end, count] = await this.#kv.getMany([endKey, countKey], options);
    const nowMs = this.#clock.leaderMs();
    const left = limit - countOf(count);
    this.#endMsByExhaustedId.delete(id);
    if (end === undefined || end.text() <= encodeTime(nowMs) || left >= cost) return undefined;
    const endMs = Number(end.text());
    if (this.#endMsByExhaustedId.size >= exhaustedIdsMax) this.#endMsByExhaustedId.clear();
    this.#endMsByExhaustedId.set(id, endMs);
    // The end is further away than a window if the clock was set back.
    const retryAfterMs = endMs - nowMs < this.#windowMs ? endMs - nowMs : this.#windowMs;
    return { allowed: false, remaining: Math.max(0, left), retryAfterMs };
  }

  /** All callers share one measurement, so each applies its own timeout and signal to the wait. */
  async #waitForClusterTime(options: CallOptions): Promise<void> {
    const [scope, settled] = [new WaitScope(), new AbortController()];
    const abortedError = (cause: unknown): KvorumError => new KvorumError('ABORTED', 'take was aborted', { cause });
    const timeoutMs = options.timeoutMs === undefined ? undefined : checkTimeout(options.timeoutMs, 0);
    scope.endOnAbort(checkSignal(options.signal), abortedError);
    if (timeoutMs !== undefined) {
      const message = `take: no leader responded within ${timeoutMs} ms; check that a majority of the nodes is running`;
      this.#kv.clock.sleep(timeoutMs, { signal: settled.signal }).then(
        () => scope.stop(new KvorumError('UNAVAILABLE', message)),
        () => undefined,
      );
    }
    try {
      await scope.race(this.#clock.sync());
      this.#hasClusterTime = true;
    } finally {
      settled.abort();
      scope.close();
    }
  }

  #keysOf(id: string): { readonly endKey: string; readonly countKey: string } {
    return { endKey: `${this.#prefix}${id}/end`, countKey: `${this.#prefix}${id}/count` };
  }
}

/** Values are compared as bytes, so all times have the same width. */
function encodeTime(timeMs: number): string {
  return String(timeMs).padStart(16, '0');
}

function countOf(entry: Entry | undefined): number {
  return Number(entry?.text() ?? 0);
}
