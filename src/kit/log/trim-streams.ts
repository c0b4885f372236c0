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
import { readTails, shortStreamEventsMax, tailEventsMax, type Tail } from './stream-tails.js';
import { pageEntriesMax, withReadSlot } from './trim-reads.js';
import {
  batchKeyBytesMax,
  batchKeysMax,
  clockSkewMsMax,
  commitTrim,
  readFollowerProgress,
  type TrimOutcome,
  type TrimRound,
} from './trim-round.js';

/** A round reads more records than these only if the last has expired. This many also fit into a transaction that redates them. */
const firstRecordsMax = 50;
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
  const finished = await readFinishedStreams(round);
  if (finished.length === 0) return 'empty';
  // After the leader's clock was corrected, these would hold up all later streams. A record that was written
  // after the round began is rightly newer than `nowMs`, because this process may have been paused since.
  const redated = finished
    .filter(({ positionMax }) => positionMax <= stampAfterRevision(round.revision))
    .filter(({ timeMs }) => timeMs > nowMs + clockSkewMsMax)
    .slice(0, firstRecordsMax)
    .map(({ key, stream, version }) => ({ put: key, value: JSON.stringify({ stream, version, timeMs: nowMs }) }));
  if (redated.length > 0) return commitTrim(round, {}, { success: redated });
  const expired = finished.filter(({ timeMs }) => timeMs <= oldMs);
  if (expired.length === 0) return 'waiting';

  const { firstUnhandled, compare } = await readFollowerProgress(round);
  const batch = selectBatch(keys, expired, firstUnhandled);
  const tails = await readTails(kv, keys, batch);
  const positions = await findPositions(
    kv,
    keys,
    tails.flatMap(({ events }) => events),
  );
  const deletion: Deletion = { compare: [...compare], success: [] };
  let doneCount = 0;
  for (const [at, record] of batch.entries()) {
    const tail = tails[at];
    if (tail === undefined) break;
    const lastPosition = positions.get(tail.events[0]?.keyText ?? '') ?? '';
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

async function readFinishedStreams({ kv, keys, about, oldMs }: TrimRound): Promise<FinishedStream[]> {
  const prefix = keys.finishedPrefix;
  const read = async (after: string, limit: number): Promise<FinishedStream[]> =>
    (await withReadSlot(kv, () => kv.range({ prefix, after, limit }).all())).map(toFinishedStream);
  const first = await read(prefix + (about.finishedFloor ?? ''), firstRecordsMax);
  const last = first[firstRecordsMax - 1];
  return last === undefined || last.timeMs > oldMs ? first : [...first, ...(await read(last.key, pageEntriesMax))];
}

/** A corrupt record names no stream and has expired, so only the record is deleted. */
function toFinishedStream(entry: Entry): FinishedStream {
  const key = entry.keyText;
  const record = tryParseFinishRecord(entry) ?? { stream: '', version: 1, timeMs: -Infinity };
  return { ...record, key, positionMax: stampAfterRevision(stampRevision(extractStamp(key))) };
}

/** Returns the first streams, as many as fit into a transaction. Only the last may be too long to be deleted at once. */
function selectBatch(keys: LogKeys, expired: readonly FinishedStream[], firstUnhandled: string): FinishedStream[] {
  const batch: FinishedStream[] = [];
  let [keyCount, keyBytes, doubtfulCount] = [0, 0, 0];
  for (const record of expired) {
    const { key, stream, version, positionMax } = record;
    const eventCount = Math.max(1, Math.min(version, tailEventsMax));
    // Besides its events and their headers, a stream takes two compares, its record, and the ends of a range or a seal.
    const streamKeyCount = 5 + (version <= shortStreamEventsMax ? eventCount : 0);
    keyCount += 2 * eventCount + 3;
    keyBytes += streamKeyCount * Buffer.byteLength(keys.streamEventKey(stream, version));
    keyBytes += (eventCount + 1) * Buffer.byteLength(key);
    if (positionMax > firstUnhandled) doubtfulCount++;
    const isFull = keyCount > batchKeysMax || keyBytes > batchKeyBytesMax || doubtfulCount > doubtfulStreamsMax;
    if (isFull && batch.length > 0) break;
    batch.push(record);
    if (version > tailEventsMax) break;
  }
  return batch;
}

function addTailDeletion(
  deletion: Deletion,
  keys: LogKeys,
  { stream, version }: StreamVersion,
  { events, isRange }: Tail,
  positions: ReadonlyMap<string, string>,
): void {
  const [newest, oldest] = [events[0], events.at(-1)];
  if (newest === undefined || oldest === undefined) return;
  const nextKey = keys.streamEventKey(stream, version + 1);
  deletion.compare.push({ key: newest.key, createRevision: newest.createRevision }, { key: nextKey, exists: false });
  if (isRange) deletion.success.push({ delete: { start: oldest.key, end: nextKey } });
  for (const { key, keyText } of events) {
    if (!isRange) deletion.success.push({ delete: key });
    const position = positions.get(keyText);
    if (position !== undefined) deletion.success.push({ delete: keys.eventsPrefix + position });
  }
  if (version <= tailEventsMax || events.length < tailEventsMax) return;
  deletion.deleting = { stream, version: parseStreamVersion(oldest.keyText) - 1 };
  deletion.success.push({ put: keys.streamSealKey(stream), value: sealValue });
}

/** Early releases ignored the seal. If one has appended to the rest of the stream, that rest is kept. */
async function resumeDeletion(round: TrimRound, rest: StreamVersion): Promise<TrimOutcome> {
  const { kv, keys } = round;
  const [tail = { events: [], isRange: false }] = await readTails(kv, keys, [rest]);
  const deletion: Deletion = { compare: [], success: [] };
  addTailDeletion(deletion, keys, rest, tail, await findPositions(kv, keys, tail.events));
  if (deletion.deleting === undefined) deletion.success.push({ delete: keys.streamSealKey(rest.stream) });
  return commitTrim(round, { deleting: deletion.deleting }, deletion);
}
