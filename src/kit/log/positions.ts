// Finds the positions of events that were read from their streams. A position begins with the revision of the event's
// commit, which is normally the `createRevision` of its key. A restore, a mirror or an import renumbers that key, and
// the event's header is then searched by its time.

import type { Entry, Kvorum } from '../../client/index.js';
import { readPages } from '../common/pages.js';
import { extractStamp, stampAfterRevision, stampRevision } from '../common/stamps.js';
import { tryParseHeader, type LogKeys } from './layout.js';

const concurrentReadsMax = 32;
/** A step of the bisection takes the median time of this many events, so that one wrong clock does not mislead it. */
const sampleSize = 5;

/** Returns the positions by the keys of `events`, whose values are not needed. An event without a header has none. */
export async function findPositions(kv: Kvorum, keys: LogKeys, events: readonly Entry[]): Promise<Map<string, string>> {
  const missing = new Set(events.map(({ keyText }) => keyText));
  const positions = new Map<string, string>();
  const collect = (page: readonly Entry[]): void => {
    for (const entry of page) {
      const { stream, version = 0 } = tryParseHeader(entry) ?? {};
      const key = stream === undefined ? '' : keys.streamEventKey(stream, version);
      if (missing.delete(key)) positions.set(key, extractStamp(entry.keyText));
    }
  };
  const revisions = [...new Set(events.map(({ createRevision }) => createRevision))];
  while (revisions.length > 0) {
    const ranges = revisions.splice(0, concurrentReadsMax).map((at) => rangeOfRevisions(keys, at - 1, at));
    await Promise.all(ranges.map(async (range) => collect(await kv.range(range).all())));
  }
  for (const key of missing) {
    const { entry, revision } = await kv.getWithRevision(key);
    if (entry === undefined) continue;
    const middle = await bisectByTime(kv, keys, tryParseHeader(entry)?.timeMs ?? 0, revision);
    // The writers' clocks give only an estimate, so the search widens in both directions.
    const directions = [
      readPages(kv, keys.eventRangeAfter(stampAfterRevision(middle))),
      readPages(kv, { start: keys.eventsPrefix, end: keys.eventsPrefix + stampAfterRevision(middle), reverse: true }),
    ];
    while (missing.has(key)) {
      const pages = await Promise.all(directions.map((direction) => direction.next()));
      if (pages.every(({ done }) => done === true)) return positions;
      for (const page of pages) if (page.done !== true) collect(page.value);
    }
  }
  return positions;
}

function rangeOfRevisions({ eventsPrefix }: LogKeys, after: number, last: number): { start: string; end: string } {
  return { start: eventsPrefix + stampAfterRevision(after), end: eventsPrefix + stampAfterRevision(last) };
}

/** Returns a revision near which the events have the time `timeMs`. */
async function bisectByTime(kv: Kvorum, keys: LogKeys, timeMs: number, storeRevision: number): Promise<number> {
  let [low, high] = [0, storeRevision];
  while (low < high) {
    const middle = low + Math.floor((high - low) / 2);
    const sample = await kv.range({ ...rangeOfRevisions(keys, middle, high), limit: sampleSize }).all();
    const times = sample.map((entry) => tryParseHeader(entry)?.timeMs ?? 0).sort((a, b) => a - b);
    const [first] = sample;
    if (first === undefined || (times[times.length >> 1] ?? 0) >= timeMs) high = middle;
    else low = stampRevision(extractStamp(first.keyText));
  }
  return low;
}
