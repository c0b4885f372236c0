// Deletes the published events of a log that have expired and that every follower has passed. It passes over the
// headers of appended events, which are deleted with their streams.

import type { Entry, Step } from '../../client/index.js';
import { readPages } from '../common/pages.js';
import { extractStamp, stampAfterRevision } from '../common/stamps.js';
import { trimmedPosition, tryParseHeader, type LogSettings } from './layout.js';
import { clockSkewMsMax, commitTrim, readFollowerProgress, type TrimOutcome, type TrimRound } from './trim-round.js';

/** The most events that one transaction deletes. */
const trimEventsMax = 5_000;
const trimKeyBytesMax = 1_000_000;

interface DatedEvent {
  readonly key: string;
  /** A corrupt record has no time. It must not stop retention, so it is deleted with the next event. */
  readonly timeMs: number | undefined;
  readonly isInStream: boolean;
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
  const deletes = expired.filter(({ isInStream }) => !isInStream).map(({ key }): Step => ({ delete: key }));
  // Readers start after the floor, so it must stay below the first header of a stream.
  if (hasPassedStreams || deletes.length < expired.length)
    return commitTrim(round, { scanned: extractStamp(lastKey) }, { compare, success: deletes });
  // The quota credits only the deletion of a single key, which pays for the growth of the settings.
  const success = [{ delete: lastKey }, { delete: { start: range.start, end: lastKey } }];
  return commitTrim(round, { floor: extractStamp(lastKey) }, { compare, success });
}

async function readExpiredEvents(
  { kv, about, oldMs }: TrimRound,
  range: { readonly start: string; readonly end: string },
): Promise<DatedEvent[]> {
  const expired: DatedEvent[] = [];
  for await (const page of readPages(kv, range)) {
    for (const entry of page) {
      const event = dateEvent(entry, about);
      const isFull = expired.length >= Math.min(trimEventsMax, trimKeyBytesMax / entry.key.length);
      if (isFull || (event.timeMs ?? -Infinity) > oldMs) return expired;
      expired.push(event);
    }
  }
  return expired;
}

export function dateEvent(entry: Entry, { seen }: LogSettings): DatedEvent {
  const key = entry.keyText;
  const latestMs = seen !== undefined && extractStamp(key) <= seen.position ? seen.timeMs : Infinity;
  const header = tryParseHeader(entry);
  return { key, timeMs: header && Math.min(header.timeMs, latestMs), isInStream: header?.stream !== undefined };
}
