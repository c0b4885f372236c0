// Brings back what trims have deleted from an event log, from the store's history. It only creates missing keys, so
// later events and the followers' cursors stay. The order keeps a running log consistent: a stream comes before the
// headers that point to it, and before the record that lets a trim delete it again.

import type { CompareOptions, Entry, Kvorum, Step, WatchEvent } from '../../client/index.js';
import {
  parseLogSettings,
  parseStreamVersion,
  tryParseFinishRecord,
  tryParseHeader,
  type LogKeys,
  type LogSettings,
} from './layout.js';
import { trim } from './retention.js';
import { sealValue } from './trim-streams.js';

const concurrentRestoresMax = 32;
const partEventsMax = 500;
/** A larger event gets a transaction of its own. */
const partBytesMax = 500_000;

export interface UntrimResult {
  /** The published events that were restored. */
  events: number;
  streams: number;
  /** The streams that were not restored, because their names are in use again. */
  reused: number;
}

export interface UntrimOptions {
  /** The deletions after this revision are taken back. */
  readonly from: number;
  readonly onReused: (stream: string) => Promise<void> | void;
}

/** It can be repeated. Fails with COMPACTED if the history after `from` is gone. */
export async function untrim(kv: Kvorum, keys: LogKeys, { from, onReused }: UntrimOptions): Promise<UntrimResult> {
  const before = await kv.get(keys.settingsKey, { revision: from });
  // The history must show a long stream as wholly deleted, and no trim may go on deleting what is restored.
  while ((await readSettings(kv, keys))?.about.deleting !== undefined) await trim(kv, keys);
  const { revision: to } = await kv.getWithRevision(keys.settingsKey);
  const result = { events: 0, streams: 0, reused: 0 };
  try {
    await forEachDeletion(kv, keys.streamsPrefix, from, to, async (last, revision) => {
      const stream = await findWholeStream(kv, keys, last, revision);
      if (stream === undefined || (await wasDeletedAgain(kv, last, revision, to))) return;
      const outcome = await restoreStream(kv, keys, stream, revision);
      if (outcome === 'restored') result.streams++;
      if (outcome !== 'reused') return;
      result.reused++;
      await onReused(stream);
    });
    await forEachDeletion(kv, keys.eventsPrefix, from, to, async (key, revision) => {
      const entry = await kv.get(key, { revision });
      if (entry === undefined) return;
      const { stream, version = 0 } = tryParseHeader(entry) ?? {};
      if (stream !== undefined) await putIfEventExists(kv, entry, keys.streamEventKey(stream, version), entry);
      else if (await putIfAbsent(kv, entry)) result.events++;
    });
    await forEachDeletion(kv, keys.finishedPrefix, from, to, async (key, revision) => {
      const entry = await kv.get(key, { revision });
      const record = entry && tryParseFinishRecord(entry);
      if (entry === undefined || record === undefined) return;
      const lastKey = keys.streamEventKey(record.stream, record.version);
      await putIfEventExists(kv, entry, lastKey, await kv.get(lastKey, { revision }));
    });
  } finally {
    // Readers and trims would otherwise start after what has been restored so far.
    await rewindSettings(kv, keys, before === undefined ? { floor: '' } : parseLogSettings(before));
  }
  return result;
}

/** Calls `restore` with each deleted key, and the last revision at which it existed. */
async function forEachDeletion(
  kv: Kvorum,
  prefix: string,
  from: number,
  to: number,
  restore: (key: string, revision: number) => Promise<void>,
): Promise<void> {
  const isWanted = ({ kind, revision }: WatchEvent): boolean => kind === 'delete' && revision <= to;
  for (let page = await kv.changesSince(from, { prefix }); ; page = await kv.changesSince(page.position, { prefix })) {
    const deletions = page.events.filter(isWanted);
    while (deletions.length > 0) {
      const some = deletions.splice(0, concurrentRestoresMax);
      // Every restore must have ended before the settings are rewound.
      const results = await Promise.allSettled(some.map(({ keyText, revision }) => restore(keyText, revision - 1)));
      for (const settled of results) if (settled.status === 'rejected') throw settled.reason;
    }
    if (!page.more || page.position.revision > to) return;
  }
}

/** Returns the stream's name if `key` was its last event, and its deletion had not begun. That holds for one key. */
async function findWholeStream(kv: Kvorum, keys: LogKeys, key: string, revision: number): Promise<string | undefined> {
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
async function wasDeletedAgain(kv: Kvorum, key: string, revision: number, to: number): Promise<boolean> {
  const changes = await kv.history(key, { revision: to });
  const deletedAt = changes.find(({ entry }) => entry === undefined)?.revision ?? 0;
  const old = changes.find((change) => change.revision <= revision)?.entry;
  return changes.some(
    ({ entry }) => isSameEvent(entry, old) && entry.createRevision > revision && entry.createRevision < deletedAt,
  );
}

/** Restores a stream from its start. Until its last part, it is sealed, so that it is neither read nor appended to. */
async function restoreStream(
  kv: Kvorum,
  keys: LogKeys,
  stream: string,
  revision: number,
): Promise<'restored' | 'present' | 'reused'> {
  const [prefix, sealKey] = [keys.streamPrefix(stream), keys.streamSealKey(stream)];
  const [newest] = await kv.range({ prefix, reverse: true, limit: 1, keysOnly: true }).all();
  if (newest !== undefined) {
    const firstKey = keys.streamEventKey(stream, 1);
    if (!isSameEvent(await kv.get(firstKey), await kv.get(firstKey, { revision }))) return 'reused';
  }
  let part: Entry[] = [];
  const commitPart = async (seal: Step): Promise<boolean> => {
    const compare = part.slice(0, 1).map(({ key }) => ({ key, exists: false }));
    const success = [...part.map(({ key, value }) => ({ put: key, value })), seal];
    return (await kv.txn({ compare, success })).succeeded;
  };
  let bytes = 0;
  for await (const entry of kv.range({ prefix, after: newest?.key, revision })) {
    const entryBytes = entry.key.length + entry.value.length;
    if (part.length === partEventsMax || (part.length > 0 && bytes + entryBytes > partBytesMax)) {
      if (!(await commitPart({ put: sealKey, value: sealValue }))) return 'reused';
      [part, bytes] = [[], 0];
    }
    part.push(entry);
    bytes += entryBytes;
  }
  if (part.length === 0) return 'present';
  return (await commitPart({ delete: sealKey })) ? 'restored' : 'reused';
}

/** Each argument is an event's record or its header. */
function isSameEvent(current: Entry | undefined, old: Entry | undefined): current is Entry {
  return current !== undefined && old !== undefined && tryParseHeader(current)?.id === tryParseHeader(old)?.id;
}

/** Restores `entry` only while `eventKey` holds the event `old`, which a running trim may delete again. */
async function putIfEventExists(kv: Kvorum, entry: Entry, eventKey: string, old: Entry | undefined): Promise<void> {
  const current = await kv.get(eventKey);
  if (isSameEvent(current, old))
    await putIfAbsent(kv, entry, { key: eventKey, createRevision: current.createRevision });
}

async function putIfAbsent(kv: Kvorum, { key, value }: Entry, ...conditions: CompareOptions[]): Promise<boolean> {
  return (await kv.txn({ compare: [{ key, exists: false }, ...conditions], success: [{ put: key, value }] })).succeeded;
}

async function readSettings(
  kv: Kvorum,
  keys: LogKeys,
): Promise<{ readonly about: LogSettings; readonly modRevision: number } | undefined> {
  const entry = await kv.get(keys.settingsKey);
  return entry && { about: parseLogSettings(entry), modRevision: entry.modRevision };
}

/** Moves the marks of how far trimming has come back to `old`. The write also fails every trim in progress. */
async function rewindSettings(kv: Kvorum, keys: LogKeys, old: LogSettings): Promise<void> {
  const key = keys.settingsKey;
  for (;;) {
    const current = await readSettings(kv, keys);
    if (current === undefined) return;
    const { about, modRevision } = current;
    const earlier = (name: 'floor' | 'scanned' | 'finishedFloor'): string | undefined =>
      (old[name] ?? '') < (about[name] ?? '') ? old[name] : about[name];
    const marks = { floor: earlier('floor'), scanned: earlier('scanned'), finishedFloor: earlier('finishedFloor') };
    const success = [{ put: key, value: JSON.stringify({ ...about, ...marks }) }];
    if ((await kv.txn({ compare: [{ key, modRevision }], success })).succeeded) return;
  }
}
