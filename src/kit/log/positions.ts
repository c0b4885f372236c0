// Finds the positions of events that were read from their streams. A position begins with the revision of the event's
// commit, which is normally the `createRevision` of its key. A restore, a mirror or an import renumbers that key, and
// the event's header is then searched by its time.

import type { Entry, Kvorum } from '../../client/index.js';
import { readPages } from '../common/pages.js';
import { buildStamp, extractStamp, stampAfterRevision, stampIndex, stampRevision } from '../common/stamps.js';
import { parseStreamVersion, tryParseHeader, type LogKeys } from './layout.js';
import { groupBySize, pageEntriesMax, readRanges, unlessTooLarge, withReadSlot } from './trim-reads.js';

/** How many kinds of commit are tried by key, before the remaining revisions are read as ranges. */
const guessesMax = 4;
/** Revisions that are this close are read as one range, which costs less than two. */
const revisionGapMax = 8;
/** A step of the bisection takes the median time of this many events, so that one wrong clock does not mislead it. */
const sampleSize = 5;

/** Returns the positions by the keys of `events`, whose values are not needed. An event without a header has none. */
export async function findPositions(kv: Kvorum, keys: LogKeys, events: readonly Entry[]): Promise<Map<string, string>> {
  const missing = new Map(events.map(({ keyText, createRevision }) => [keyText, createRevision]));
  const positions = new Map<string, string>();
  const collect = (page: readonly (Entry | undefined)[], isRenumbered = false): void => {
    for (const entry of page) {
      const { stream, version = 0 } = (entry && tryParseHeader(entry)) ?? {};
      if (entry === undefined || stream === undefined) continue;
      const [key, position] = [keys.streamEventKey(stream, version), extractStamp(entry.keyText)];
      if (!isRenumbered && missing.get(key) !== stampRevision(position)) continue;
      if (missing.delete(key)) positions.set(key, position);
    }
  };
  // Other writes before an append in its transaction shift its headers. One event shows by how much.
  const indexes = expectedHeaderIndexes(missing);
  for (let [guesses, shift] = [0, 0]; guesses < guessesMax && missing.size > 0; guesses++) {
    const stamps = [...missing].map(([key, at]) => buildStamp(at, Math.max(0, shift + (indexes.get(key) ?? 0))));
    collect(await readAtPositions(kv, keys, stamps));
    const [sample] = missing;
    if (sample === undefined) break;
    const [key, revision] = sample;
    collect(await readRevisions(kv, keys, [revision]));
    const position = positions.get(key);
    if (position === undefined) break;
    shift = stampIndex(position) - (indexes.get(key) ?? 0);
  }
  collect(await readRevisions(kv, keys, missing.values()));
  for (const key of missing.keys()) {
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
      for (const page of pages) if (page.done !== true) collect(page.value, true);
    }
  }
  return positions;
}

/** An append writes each event and then its header, so the headers are every second write of its commit. */
function expectedHeaderIndexes(revisionsByKey: ReadonlyMap<string, number>): Map<string, number> {
  const indexes = new Map<string, number>();
  let previous = { revision: 0, version: 0, index: 0 };
  for (const [key, revision] of [...revisionsByKey].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const version = parseStreamVersion(key);
    const isSameAppend = revision === previous.revision && version === previous.version + 1;
    previous = { revision, version, index: isSameAppend ? previous.index + 2 : 1 };
    indexes.set(key, previous.index);
  }
  return indexes;
}

/** A wrong guess can name large published events. What does not fit into a response is left out. */
async function readAtPositions(
  kv: Kvorum,
  keys: LogKeys,
  positions: readonly string[],
): Promise<(Entry | undefined)[]> {
  const groups = groupBySize(
    positions.map((position) => keys.eventsPrefix + position),
    pageEntriesMax,
    () => 1,
  );
  const pages = await Promise.all(groups.map((group) => withReadSlot(kv, () => unlessTooLarge(kv.getMany(group)))));
  return pages.flatMap((page) => page ?? []);
}

async function readRevisions(kv: Kvorum, keys: LogKeys, revisions: Iterable<number>): Promise<Entry[]> {
  const spans: { readonly after: number; last: number }[] = [];
  for (const revision of [...revisions].sort((a, b) => a - b)) {
    const span = spans.at(-1);
    const isNear = span !== undefined && revision - span.last <= revisionGapMax;
    if (isNear && revision - span.after < pageEntriesMax) span.last = revision;
    else spans.push({ after: revision - 1, last: revision });
  }
  const ranges = spans.map(({ after, last }) => ({
    range: rangeOfRevisions(keys, after, last),
    expectedCount: last - after,
  }));
  return (await readRanges(kv, ranges)).flat();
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
