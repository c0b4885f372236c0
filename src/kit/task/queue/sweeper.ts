// Deletes the records of tasks and of `once` calls that ended more than `keepMs` ago.

import type { Entry, Kvorum } from '../../../client/index.js';
import { ClusterClock } from '../../common/cluster-clock.js';
import { parseTimedKey, timedKey, type TaskKeys } from '../stored/layout.js';
import { groupIndexKey } from '../stored/moves.js';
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

/**
 * The value in that index for a record of `once`. Any process that shares the prefix sweeps it, so the value says how
 * long the writer wants the record to be kept.
 */
export function encodeKeptIndexValue(keepMs: number): string {
  return `succeeded ${keepMs}`;
}

/** `keepMs` is 0 for a record that leaves its retention to the sweeper. `group` is the task's backlog. */
export function parseIndexValue(entry: Entry): { outcome: string; keepMs: number; group: string | undefined } {
  const [outcome = '', keepMs, ...words] = entry.text().split(' ');
  return { outcome, keepMs: Number(keepMs) || 0, group: words.length === 0 ? undefined : words.join(' ') };
}

export class Sweeper {
  readonly #kv: Kvorum;
  readonly #layout: TaskKeys;
  readonly #keepMs: () => number;
  /** The keys up to this one were deleted, or are kept for longer and wait for the next full scan. */
  #lastKey: string | undefined;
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
      [this.#lastKey, this.#nextFullRescanAtMs] = [undefined, clock.nowMs() + fullRescanIntervalMs];
    const time = ClusterClock.forClient(this.#kv);
    await time.sync();
    const nowMs = time.bounds().earlierMs;
    const expiredAtMs = nowMs - this.#keepMs();
    const expired: { readonly key: string; readonly otherKeys: readonly string[] }[] = [];
    let [nextMs, bytes, count, lastKey] = [Infinity, 0, 0, this.#lastKey];
    for await (const entry of this.#kv.range({ prefix: ended, after: lastKey, limit: batchSize })) {
      const key = entry.keyText;
      const { id, timeMs } = parseTimedKey(ended, key);
      // The transaction names each key several times, so their total size must stay well below its limit.
      const isIncluded = timeMs <= expiredAtMs && (bytes += Buffer.byteLength(key) + entry.value.length) < 500_000;
      if (isIncluded) lastKey = key;
      const { keepMs, group } = parseIndexValue(entry);
      const otherKeys = [recordPrefix + id, groupIndexKey(this.#layout, id, { group }) ?? []].flat();
      if (isIncluded && timeMs + keepMs <= nowMs) expired.push({ key, otherKeys });
      if (isIncluded && ++count < batchSize) continue;
      nextMs = timeMs;
      break;
    }
    if (expired.length > 0) {
      // The compare protects a new task that has taken the id since another sweeper deleted the old one.
      const { succeeded } = await this.#kv.txn({
        compare: expired.map(({ key }) => ({ key, exists: true })),
        success: expired.flatMap(({ key, otherKeys }) => [key, ...otherKeys].map((one) => ({ delete: one }))),
      });
      if (!succeeded) return waitMsMin;
    }
    this.#lastKey = lastKey;
    if (nextMs <= expiredAtMs) return 0;
    // Wait at most `keepMs`, because a record that is written from now on can expire that soon.
    return Math.min(Math.max(nextMs - expiredAtMs, waitMsMin), waitMsMax, this.#keepMs());
  }
}
