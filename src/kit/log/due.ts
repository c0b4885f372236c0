// Counts what a retention would delete from an event log now, if every follower had passed it.

import type { Entry, Kvorum } from '../../client/index.js';
import { ClusterClock } from '../common/cluster-clock.js';
import { readPages } from '../common/pages.js';
import { trimmedPosition, tryParseFinishRecord, type LogKeys, type LogSettings } from './layout.js';
import { dateEvent } from './trim-events.js';

/** The most records of each kind that are read. */
const scannedMax = 100_000;

export interface DueCounts {
  readonly events: number;
  /** A stream counts once for each call of `finish`. */
  readonly streams: number;
  /** Whether the counts were cut short. */
  readonly more: boolean;
}

export async function countDue(kv: Kvorum, keys: LogKeys, about: LogSettings, retentionMs: number): Promise<DueCounts> {
  if (retentionMs === Infinity) return { events: 0, streams: 0, more: false };
  const clock = ClusterClock.forClient(kv);
  await clock.sync();
  const oldMs = clock.bounds().earlierMs - retentionMs;
  const events = await countExpired(kv, keys.eventRangeAfter(trimmedPosition(about)), oldMs, (entry) => {
    const { timeMs, isInStream } = dateEvent(entry, about);
    return { timeMs, isCounted: !isInStream };
  });
  const streams = await countExpired(kv, { prefix: keys.finishedPrefix }, oldMs, (entry) => ({
    timeMs: tryParseFinishRecord(entry)?.timeMs,
    isCounted: true,
  }));
  return { events: events.count, streams: streams.count, more: events.more || streams.more };
}

/** Stops at the first record that has not expired, as a trim does. */
async function countExpired(
  kv: Kvorum,
  range: Parameters<typeof readPages>[1],
  oldMs: number,
  examine: (entry: Entry) => { readonly timeMs: number | undefined; readonly isCounted: boolean },
): Promise<{ readonly count: number; readonly more: boolean }> {
  let [count, scanned] = [0, 0];
  for await (const page of readPages(kv, range)) {
    for (const { timeMs = -Infinity, isCounted } of page.map(examine)) {
      if (timeMs > oldMs || scanned === scannedMax) return { count, more: timeMs <= oldMs };
      scanned++;
      if (isCounted) count++;
    }
  }
  return { count, more: false };
}
