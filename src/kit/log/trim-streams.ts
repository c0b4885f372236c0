// Deletes the streams of an event log that were finished longer ago than its retention. An event and its header are
// always deleted together. A stream that is too long for one transaction is sealed, and then deleted from its end.

import type { CompareOptions, Entry, Step } from '../../client/index.js';
import { extractStamp, stampAfterRevision, stampRevision } from '../common/stamps.js';
import {
  encodeEvent,
  parseStreamVersion,
  tryParseFinishRecord,
  type FinishRecord,
  type LogKeys,
  type StreamVersion,
} from './layout.js';
import { findPositions } from './positions.js';
import { clockSkewMsMax, commitTrim, readFollowerProgress, type TrimOutcome, type TrimRound } from './trim-round.js';

/** These two keep a transaction below its size limit even with the longest names. */
const batchStreamsMax = 50;
const batchEventsMax = 1_000;
/** How many of the streams that were finished after the slowest follower's position are examined in a round. */
const doubtfulStreamsMax = 8;

/** It has the form of an erased event, so that earlier releases can parse it. */
export const sealValue = encodeEvent({ id: '', type: '', timeMs: 0, erased: true });

interface FinishedStream extends FinishRecord {
  /** The key of the record. */
  readonly key: string;
  /** No event of the stream has a later position. */
  readonly positionMax: string;
}

interface Deletion {
  readonly compare: CompareOptions[];
  readonly success: Step[];
  /** What is left of a long stream. */
  deleting?: StreamVersion | undefined;
}

/** Deletes one batch, in the order in which the streams were finished. */
export async function trimFinishedStreams(round: TrimRound): Promise<TrimOutcome> {
  const { kv, keys, about, nowMs, oldMs } = round;
  if (about.deleting !== undefined) return resumeDeletion(round, about.deleting);
  const after = keys.finishedPrefix + (about.finishedFloor ?? '');
  const page = await kv.range({ prefix: keys.finishedPrefix, after, limit: batchStreamsMax }).all();
  if (page.length === 0) return 'empty';
  const finished = page.map(toFinishedStream);
  // After the leader's clock was corrected, these would hold up all later streams. A record that was written
  // after the round began is rightly newer than `nowMs`, because this process may have been paused since.
  const redated = finished
    .filter(({ positionMax }) => positionMax <= stampAfterRevision(round.revision))
    .filter(({ timeMs }) => timeMs > nowMs + clockSkewMsMax)
    .map(({ key, stream, version }) => ({ put: key, value: JSON.stringify({ stream, version, timeMs: nowMs }) }));
  if (redated.length > 0) return commitTrim(round, {}, { success: redated });
  const expired = finished.filter(({ timeMs }) => timeMs <= oldMs);
  if (expired.length === 0) return 'waiting';

  const { firstUnhandled, compare } = await readFollowerProgress(round);
  const batch = selectBatch(expired, firstUnhandled);
  const tails = await Promise.all(batch.map((stream) => readTail(round, stream)));
  const positions = await findPositions(kv, keys, tails.flat());
  const deletion: Deletion = { compare: [...compare], success: [] };
  let doneCount = 0;
  for (const [at, record] of batch.entries()) {
    const tail = tails[at] ?? [];
    const lastPosition = positions.get(tail[0]?.keyText ?? '') ?? '';
    // A repeated `finish` leaves a second record, which must not delete a later stream of the same name.
    if (lastPosition <= record.positionMax) {
      if (lastPosition >= firstUnhandled) continue;
      addTailDeletion(deletion, keys, record, tail, positions);
    }
    deletion.success.push({ delete: record.key });
    if (finished[doneCount] === record) doneCount++;
  }
  if (deletion.success.length === 0) return 'waiting';
  const lastDone = finished[doneCount - 1];
  const finishedFloor = lastDone === undefined ? about.finishedFloor : extractStamp(lastDone.key);
  return commitTrim(round, { finishedFloor, deleting: deletion.deleting }, deletion);
}

/** A corrupt record names no stream and has expired, so only the record is deleted. */
function toFinishedStream(entry: Entry): FinishedStream {
  const key = entry.keyText;
  const record = tryParseFinishRecord(entry) ?? { stream: '', version: 1, timeMs: -Infinity };
  return { ...record, key, positionMax: stampAfterRevision(stampRevision(extractStamp(key))) };
}

/** A long stream fills a batch by itself. */
function selectBatch(expired: readonly FinishedStream[], firstUnhandled: string): FinishedStream[] {
  let [eventCount, doubtfulCount] = [0, 0];
  return expired.filter(({ version, positionMax }) => {
    eventCount += Math.min(version, batchEventsMax);
    if (positionMax > firstUnhandled) doubtfulCount++;
    return eventCount <= batchEventsMax && doubtfulCount <= doubtfulStreamsMax;
  });
}

/** Returns the keys of the stream's last events, newest first; none if the stream is at another version. */
async function readTail({ kv, keys }: TrimRound, { stream, version }: StreamVersion): Promise<Entry[]> {
  const limit = Math.min(version, batchEventsMax);
  const tail = await kv.range({ prefix: keys.streamPrefix(stream), reverse: true, keysOnly: true, limit }).all();
  return tail[0]?.keyText === keys.streamEventKey(stream, version) ? tail : [];
}

function addTailDeletion(
  deletion: Deletion,
  keys: LogKeys,
  { stream, version }: StreamVersion,
  tail: readonly Entry[],
  positions: ReadonlyMap<string, string>,
): void {
  const [newest, oldest] = [tail[0], tail.at(-1)];
  if (newest === undefined || oldest === undefined) return;
  const nextKey = keys.streamEventKey(stream, version + 1);
  deletion.compare.push({ key: newest.key, createRevision: newest.createRevision }, { key: nextKey, exists: false });
  deletion.success.push({ delete: { start: oldest.key, end: nextKey } });
  for (const { keyText } of tail) {
    const position = positions.get(keyText);
    if (position !== undefined) deletion.success.push({ delete: keys.eventsPrefix + position });
  }
  if (version <= batchEventsMax || tail.length < batchEventsMax) return;
  deletion.deleting = { stream, version: parseStreamVersion(oldest.keyText) - 1 };
  deletion.success.push({ put: keys.streamSealKey(stream), value: sealValue });
}

/** An earlier release ignores the seal. If it has appended to the rest of the stream, that rest is kept. */
async function resumeDeletion(round: TrimRound, rest: StreamVersion): Promise<TrimOutcome> {
  const { kv, keys } = round;
  const tail = await readTail(round, rest);
  const deletion: Deletion = { compare: [], success: [] };
  addTailDeletion(deletion, keys, rest, tail, await findPositions(kv, keys, tail));
  if (deletion.deleting === undefined) deletion.success.push({ delete: keys.streamSealKey(rest.stream) });
  return commitTrim(round, { deleting: deletion.deleting }, deletion);
}
