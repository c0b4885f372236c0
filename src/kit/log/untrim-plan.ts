// Reads from the store's history everything that an untrim restores, so that its writes need no history. The order keeps a
// running log consistent: a stream comes before the headers that point to it, and before the record that lets a trim
// delete it again.

import type { Entry, Kvorum, WatchEvent } from '../../client/index.js';
import { parseStreamVersion, tryParseFinishRecord, tryParseHeader, type LogKeys } from './layout.js';

export const concurrentRestoresMax = 32;
const partEventsMax = 500;
/** A larger event gets a transaction of its own. */
const partBytesMax = 500_000;

export interface StoredRecord {
  readonly key: string;
  readonly value: Uint8Array;
}

/** Consecutive events of a stream. Its parts are planned in order, but may lie between those of other streams. */
export interface StreamPart {
  readonly kind: 'part';
  readonly stream: string;
  /** The revision at which the stream last existed. It tells the streams of one name apart. */
  readonly revision: number;
  /** The ID of the stream's first event. */
  readonly firstId: string | undefined;
  readonly events: readonly StoredRecord[];
  readonly isLast: boolean;
}

/** A published event, the header of an appended one, or the record that a stream was finished. */
export interface LogRecord extends StoredRecord {
  readonly kind: 'event' | 'finish';
  /** The appended event that it refers to. */
  readonly target?: { readonly stream: string; readonly version: number; readonly id: string | undefined };
}

export type UntrimStep = StreamPart | LogRecord;

/** Yields the steps that take back the deletions after `from`, up to and including `to`. Fails with COMPACTED. */
export async function* planUntrim(
  kv: Kvorum,
  keys: LogKeys,
  from: number,
  to: number,
): AsyncGenerator<UntrimStep[], void> {
  for await (const deletions of listDeletions(kv, keys.streamsPrefix, from, to)) {
    let streams = deletions.map((deletion) => readParts(kv, keys, deletion, to));
    while (streams.length > 0) {
      const parts = await Promise.all(streams.map(async (stream) => (await stream.next()).value));
      streams = streams.filter((_, at) => parts[at]?.isLast === false);
      yield parts.filter((part) => part !== undefined);
    }
  }
  for await (const deletions of listDeletions(kv, keys.eventsPrefix, from, to))
    yield (await Promise.all(deletions.map((deletion) => readEvent(kv, deletion)))).flat();
  for await (const deletions of listDeletions(kv, keys.finishedPrefix, from, to))
    yield (await Promise.all(deletions.map((deletion) => readFinishRecord(kv, keys, deletion)))).flat();
}

/** A deleted key, and the last revision at which it existed. */
interface Deletion {
  readonly key: string;
  readonly revision: number;
}

async function* listDeletions(kv: Kvorum, prefix: string, from: number, to: number): AsyncGenerator<Deletion[], void> {
  const isWanted = ({ kind, revision }: WatchEvent): boolean => kind === 'delete' && revision <= to;
  for (let page = await kv.changesSince(from, { prefix }); ; page = await kv.changesSince(page.position, { prefix })) {
    const deletions = page.events
      .filter(isWanted)
      .map(({ keyText, revision }) => ({ key: keyText, revision: revision - 1 }));
    while (deletions.length > 0) yield deletions.splice(0, concurrentRestoresMax);
    if (!page.more || page.position.revision > to) return;
  }
}

/** Yields nothing unless `last` ends a whole stream. */
async function* readParts(
  kv: Kvorum,
  keys: LogKeys,
  last: Deletion,
  to: number,
): AsyncGenerator<StreamPart, undefined> {
  const stream = await findWholeStream(kv, keys, last);
  if (stream === undefined || (await wasDeletedAgain(kv, last, to))) return undefined;
  const { revision } = last;
  const firstId = eventIdOf(await kv.get(keys.streamEventKey(stream, 1), { revision }));
  let [events, bytes]: [StoredRecord[], number] = [[], 0];
  for await (const { keyText: key, value } of kv.range({ prefix: keys.streamPrefix(stream), revision })) {
    const eventBytes = Buffer.byteLength(key) + value.length;
    if (events.length === partEventsMax || (events.length > 0 && bytes + eventBytes > partBytesMax)) {
      yield { kind: 'part', stream, revision, firstId, events, isLast: false };
      [events, bytes] = [[], 0];
    }
    events.push({ key, value });
    bytes += eventBytes;
  }
  yield { kind: 'part', stream, revision, firstId, events, isLast: true };
  return undefined;
}

/** Returns the stream's name if `key` was its last event, and its deletion had not begun. That holds for one key. */
async function findWholeStream(kv: Kvorum, keys: LogKeys, { key, revision }: Deletion): Promise<string | undefined> {
  const stream = key.slice(keys.streamsPrefix.length, key.lastIndexOf('\0'));
  const version = parseStreamVersion(key);
  if (key !== keys.streamEventKey(stream, version)) return undefined;
  const others = [keys.streamSealKey(stream), keys.streamEventKey(stream, version + 1)];
  return (await kv.getMany(others, { revision })).every((entry) => entry === undefined) ? stream : undefined;
}

/**
 * Whether the event that `key` held at `revision` was restored and then deleted again, up to `to`. Only its stream's
 * last deletion is taken back, because the stream may have been erased or appended to in between.
 */
async function wasDeletedAgain(kv: Kvorum, { key, revision }: Deletion, to: number): Promise<boolean> {
  const changes = await kv.history(key, { revision: to });
  const deletedAt = changes.find(({ entry }) => entry === undefined)?.revision ?? 0;
  const old = changes.find((change) => change.revision <= revision)?.entry;
  return changes.some(
    ({ entry }) =>
      entry !== undefined &&
      old !== undefined &&
      eventIdOf(entry) === eventIdOf(old) &&
      entry.createRevision > revision &&
      entry.createRevision < deletedAt,
  );
}

async function readEvent(kv: Kvorum, { key, revision }: Deletion): Promise<LogRecord[]> {
  const entry = await kv.get(key, { revision });
  if (entry === undefined) return [];
  const { stream, version = 0, id } = tryParseHeader(entry) ?? {};
  return [
    { kind: 'event', key, value: entry.value, ...(stream === undefined ? {} : { target: { stream, version, id } }) },
  ];
}

async function readFinishRecord(kv: Kvorum, keys: LogKeys, { key, revision }: Deletion): Promise<LogRecord[]> {
  const entry = await kv.get(key, { revision });
  const record = entry && tryParseFinishRecord(entry);
  if (entry === undefined || record === undefined) return [];
  const { stream, version } = record;
  const last = await kv.get(keys.streamEventKey(stream, version), { revision });
  if (last === undefined) return [];
  return [{ kind: 'finish', key, value: entry.value, target: { stream, version, id: eventIdOf(last) } }];
}

/** `entry` is an event's record or its header. A missing or corrupt one has no ID. */
export function eventIdOf(entry: Entry | undefined): string | undefined {
  return entry && tryParseHeader(entry)?.id;
}
