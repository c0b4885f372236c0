// Deletes the records of tasks and of `once` calls that ended more than `keepMs` ago.

import type { Kvorum } from '../../../client/index.js';
import { ClusterClock } from '../../common/cluster-clock.js';
import { prefixRangeEnd, parseTimedKey, timedKey, type TaskKeys } from '../stored/layout.js';
import type { TaskRecord } from '../stored/records.js';

/** One page of a range. */
const batchSize = 999;
/** Records that expire within this time of each other are deleted together. */
const waitMsMin = 1_000;
const waitMsMax = 60_000;
/** How often a sweep starts from the beginning, to find what a process with a slow clock has written. */
const fullRescanIntervalMs = 3_600_000;

/** Returns the task's key in the index of ended tasks if its retention has passed, or else `undefined`. */
export function expiredIndexKey(
  layout: TaskKeys,
  id: string,
  { outcome, endedMs }: TaskRecord,
  expiredAtMs: number,
): string | undefined {
  if (endedMs === undefined || outcome === 'dead' || endedMs > expiredAtMs) return undefined;
  return timedKey(layout.ended, endedMs, id);
}

export class Sweeper {
  readonly #kv: Kvorum;
  readonly #layout: TaskKeys;
  readonly #keepMs: () => number;
  #scanFromMs = 0;
  #nextFullRescanAtMs = 0;

  constructor(kv: Kvorum, layout: TaskKeys, keepMs: () => number) {
    this.#kv = kv;
    this.#layout = layout;
    this.#keepMs = keepMs;
  }

  /** Deletes one batch. Returns how long to wait before the next call. */
  async sweep(): Promise<number> {
    const { ended, recordPrefix } = this.#layout;
    const { clock } = this.#kv;
    if (clock.nowMs() >= this.#nextFullRescanAtMs)
      [this.#scanFromMs, this.#nextFullRescanAtMs] = [0, clock.nowMs() + fullRescanIntervalMs];
    const time = ClusterClock.forClient(this.#kv);
    await time.sync();
    const expiredAtMs = time.bounds().earlierMs - this.#keepMs();
    const page = {
      start: timedKey(ended, this.#scanFromMs),
      end: prefixRangeEnd(ended),
      limit: batchSize,
      keysOnly: true,
    };
    const expired: { readonly key: string; readonly id: string; readonly timeMs: number }[] = [];
    let [nextMs, bytes] = [Infinity, 0];
    for await (const { keyText: key } of this.#kv.range(page)) {
      const { id, timeMs } = parseTimedKey(ended, key);
      // The transaction names each key several times, so their total size must stay well below its limit.
      const isIncluded = timeMs <= expiredAtMs && (bytes += Buffer.byteLength(key)) < 500_000;
      if (isIncluded) expired.push({ key, id, timeMs });
      if (isIncluded && expired.length < batchSize) continue;
      nextMs = timeMs;
      break;
    }
    if (expired.length > 0) {
      // The compare protects a new task that has taken the id since another sweeper deleted the old one.
      const { succeeded } = await this.#kv.txn({
        compare: expired.map(({ key }) => ({ key, exists: true })),
        success: expired.flatMap(({ key, id }) => [{ delete: key }, { delete: recordPrefix + id }]),
      });
      if (!succeeded) return waitMsMin;
      this.#scanFromMs = expired.at(-1)?.timeMs ?? 0;
    }
    if (nextMs <= expiredAtMs) return 0;
    // Wait at most `keepMs`, because a record that is written from now on can expire that soon.
    return Math.min(Math.max(nextMs - expiredAtMs, waitMsMin), waitMsMax, this.#keepMs());
  }
}
