// Deletes the published events of a log that have expired and that every follower has passed. It passes over the
// headers of appended events, which are deleted with their streams.

import type { Entry, Step } from '../../client/index.js';
import { readPages } from '../common/pages.js';
import { extractStamp, stampAfterRevision, stampRevision } from '../common/stamps.js';
import { trimmedPosition, tryParseHeader, type LogSettings } from './layout.js';
import { concurrentReadsMax, pageEntriesMax, withReadSlot } from './trim-reads.js';
import {
  batchKeyBytesMax,
  batchKeysMax,
  clockSkewMsMax,
  commitTrim,
  readFollowerProgress,
  type TrimOutcome,
  type TrimRound,
} from './trim-round.js';

/** A transaction may have 256 ranges, and the followers take up to 101. */
const rangesMax = 150;
/** A range and its last key name three keys. */
const rangeEventsMin = 4;

interface KeyRange {
  readonly start: string;
  readonly end: string;
}

interface DatedEvent {
  readonly key: string;
  /** A corrupt record has no time. It must not stop retention, so it is deleted with the next event. */
  readonly timeMs: number | undefined;
  readonly isInStream: boolean;
}

interface ExpiredPart {
  readonly events: DatedEvent[];
  /** Whether these are all events of the part's range. */
  readonly isWhole: boolean;
}

/** Deletes one batch. */
export async function trimPublishedEvents(round: TrimRound): Promise<TrimOutcome> {
  const { kv, keys, about, nowMs, oldMs } = round;
  const range = keys.eventRangeAfter(trimmedPosition(about));
  const hasPassedStreams = trimmedPosition(about) > about.floor;
  const [oldest] = await kv.range({ ...range, limit: 1 }).all();
  // Another process may finish one of the streams that remain, and then exit.
  if (oldest === undefined) return hasPassedStreams ? 'waiting' : 'empty';
  const oldestMs = dateEvent(oldest, about).timeMs ?? -Infinity;
  if (oldestMs > nowMs + clockSkewMsMax)
    await commitTrim(round, { seen: { position: stampAfterRevision(round.revision), timeMs: nowMs } });
  if (oldestMs > oldMs) return 'waiting';
  const { firstUnhandled, compare } = await readFollowerProgress(round);
  if (firstUnhandled <= extractStamp(oldest.keyText)) return 'waiting';
  const expired = await readExpiredEvents(round, { start: range.start, end: keys.eventsPrefix + firstUnhandled });
  while (expired.length > 0 && expired.at(-1)?.timeMs === undefined) expired.pop();
  const lastKey = expired.at(-1)?.key;
  if (lastKey === undefined) return 'waiting';
  const success = planDeletes(expired);
  // Readers start after the floor, so it must stay below the first header of a stream.
  const mark = hasPassedStreams || expired.some(({ isInStream }) => isInStream) ? 'scanned' : 'floor';
  return commitTrim(round, { [mark]: extractStamp(lastKey) }, { compare, success }, expired.length);
}

/**
 * Deletes the longest runs of published events as ranges, because every key that a request names counts against its
 * user's limit on written bytes.
 */
function planDeletes(expired: readonly DatedEvent[]): Step[] {
  const runs: string[][] = [[]];
  for (const { key, isInStream } of expired) {
    if (isInStream) runs.push([]);
    else runs.at(-1)?.push(key);
  }
  runs.sort((a, b) => b.length - a.length);
  return runs.flatMap((run, at): Step[] => {
    const [start = '', end = ''] = [run[0], run.at(-1)];
    if (run.length < rangeEventsMin || at >= rangesMax) return run.map((key) => ({ delete: key }));
    // The quota credits only the deletion of a single key, which pays for the growth of the settings.
    return [{ delete: end }, { delete: { start, end } }];
  });
}

/**
 * Returns the expired events at the start of the range, without a gap. Reading one page after another is slower than
 * busy publishers, so the first page shows how many revisions a batch spans, and the rest is read in parallel parts.
 */
async function readExpiredEvents(round: TrimRound, range: KeyRange): Promise<DatedEvent[]> {
  const { eventsPrefix } = round.keys;
  const keyBytes = Buffer.byteLength(eventsPrefix + stampAfterRevision(0));
  const countMax = Math.min(batchKeysMax, Math.floor(batchKeyBytesMax / keyBytes));
  const { events: expired } = await readExpiredPart(round, range, pageEntriesMax);
  const [first, last] = [expired[0], expired[pageEntriesMax - 1]];
  if (first === undefined || last === undefined) return expired;
  const partCount = Math.ceil((countMax - expired.length) / concurrentReadsMax);
  const lastRevision = stampRevision(extractStamp(last.key));
  const revisionsPerEvent = (lastRevision - stampRevision(extractStamp(first.key)) + 1) / expired.length;
  const parts: Promise<ExpiredPart>[] = [];
  for (let start = `${last.key}\0`; start !== range.end;) {
    const number = parts.length + 1;
    const endRevision = lastRevision + number * Math.ceil(partCount * revisionsPerEvent);
    const cut = eventsPrefix + stampAfterRevision(endRevision);
    const isLast = number === concurrentReadsMax || cut >= range.end;
    const end = isLast ? range.end : cut;
    parts.push(readExpiredPart(round, { start, end }, isLast ? partCount : countMax - expired.length));
    start = end;
  }
  for (const { events, isWhole } of await Promise.all(parts)) {
    expired.push(...events);
    if (!isWhole) break;
  }
  return expired.slice(0, countMax);
}

function readExpiredPart({ kv, about, oldMs }: TrimRound, range: KeyRange, countMax: number): Promise<ExpiredPart> {
  return withReadSlot(kv, async () => {
    const events: DatedEvent[] = [];
    for await (const page of readPages(kv, { ...range, limit: pageEntriesMax })) {
      for (const entry of page) {
        const event = dateEvent(entry, about);
        if ((event.timeMs ?? -Infinity) > oldMs) return { events, isWhole: false };
        if (events.push(event) === countMax) return { events, isWhole: false };
      }
    }
    return { events, isWhole: true };
  });
}

export function dateEvent(entry: Entry, { seen }: LogSettings): DatedEvent {
  const key = entry.keyText;
  const latestMs = seen !== undefined && extractStamp(key) <= seen.position ? seen.timeMs : Infinity;
  const header = tryParseHeader(entry);
  return {
    key,
    timeMs: header && Math.min(header.timeMs, latestMs),
    isInStream: header?.stream !== undefined,
  };
}
