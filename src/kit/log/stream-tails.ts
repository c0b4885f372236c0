// Reads the last events of the streams that a trim is about to delete. Ranges are slow on a busy node, so short streams
// are read by their keys, many in one request.

import type { Entry, Kvorum } from '../../client/index.js';
import type { LogKeys, StreamVersion } from './layout.js';
import { groupBySize, readRanges, unlessTooLarge, withReadSlot } from './trim-reads.js';
import { isCheapToDeleteByKey } from './trim-round.js';

/** The most events of one stream that a transaction deletes. */
export const tailEventsMax = 1_000;
export const shortStreamEventsMax = 250;
/** A request may read 2 MiB, so this many keys fit if their events have up to 4 KiB on average. */
const keysPerRequestMax = 500;
/** A transaction may have 256 ranges, and the followers take up to 101. */
const rangeTailsMax = 150;

export interface Tail {
  /** Newest first, possibly without their values. Empty if the stream is at another version. */
  readonly events: readonly Entry[];
  /** Whether the events are to be deleted as a range, and not by their keys. */
  readonly isRange: boolean;
}

/** Returns the tails of as many of the first streams as one transaction has ranges for. */
export async function readTails(kv: Kvorum, keys: LogKeys, streams: readonly StreamVersion[]): Promise<Tail[]> {
  const byKey = await readShortStreams(kv, keys, streams);
  let rangeCount = 0;
  const included = streams.filter((stream) => (rangeCount += byKey.has(stream) ? 0 : 1) <= rangeTailsMax);
  const ranges = included
    .filter((stream) => !byKey.has(stream))
    .map(({ stream, version }) => {
      const limit = Math.max(1, Math.min(version, tailEventsMax));
      const range = { prefix: keys.streamPrefix(stream), reverse: true, keysOnly: true, limit };
      return { range, expectedCount: limit };
    });
  const byRange = await readRanges(kv, ranges);
  return included.map((stream) => {
    const events = byKey.get(stream) ?? byRange.shift() ?? [];
    const isAtVersion = events[0]?.keyText === keys.streamEventKey(stream.stream, stream.version);
    return { events: isAtVersion ? events : [], isRange: !byKey.has(stream) };
  });
}

/** Returns the events of each stream, newest first, and the one after its version. It leaves out those with large events. */
async function readShortStreams(
  kv: Kvorum,
  keys: LogKeys,
  streams: readonly StreamVersion[],
): Promise<Map<StreamVersion, Entry[]>> {
  const eventsByStream = new Map<StreamVersion, Entry[]>();
  let examinedCount = 0;
  const readGroup = async (group: readonly StreamVersion[]): Promise<void> => {
    // The batch ends before these streams, because the earlier ones take all its ranges.
    if (examinedCount - eventsByStream.size > rangeTailsMax) return;
    const wanted = group.flatMap(({ stream, version }) =>
      Array.from({ length: version + 1 }, (_, at) => keys.streamEventKey(stream, version + 1 - at)),
    );
    const entries = await unlessTooLarge(kv.getMany(wanted));
    examinedCount += group.length;
    if (entries === undefined) return;
    for (const stream of group) {
      const events = entries.splice(0, stream.version + 1).filter((entry) => entry !== undefined);
      if (events.every(isCheapToDeleteByKey)) eventsByStream.set(stream, events);
    }
  };
  const short = streams.filter(({ version }) => version >= 1 && version <= shortStreamEventsMax);
  const groups = groupBySize(short, keysPerRequestMax, ({ version }) => version + 1);
  await Promise.all(groups.map((group) => withReadSlot(kv, () => readGroup(group))));
  return eventsByStream;
}
