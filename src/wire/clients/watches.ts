// Declares the watch protocol: the request that opens a watch stream, and the frames in its payloads. A
// watcher receives every change to its keys after a history position, in order. If that history was
// compacted, it receives the current state instead (resync). The underlying stream provides ordering and flow
// control.

import { copyToPooled } from '../../base/bytes.js';
import type { KeyRecord, KeySpan } from '../../kv/commands.js';
import { kvLimits } from '../../kv/commands.js';
import { unpackArray } from '../codec.js';
import {
  boolean,
  count,
  key,
  rowListField,
  nestedRowField,
  optional,
  positiveUint,
  rangeBound,
  defineRow,
  uint,
  value,
  enumField,
  type FieldValues,
} from '../fields.js';
import { withFastPath, defineFrame, frameCodec, type FrameValue, type FrameTable } from '../frame.js';
import type { MessageReader } from '../message-reader.js';
import type { MessageWriter } from '../message-writer.js';
import { decodeMessage, encodeLoneFrame, encodeMessage, readLoneFrame } from '../messages.js';
import { fieldLimits, subRevisionMax, wireLimits } from '../limits.js';
import { fastKeyRecordRow, readRecord, writeRecord } from './key-record.js';

export const watchTopic = 'watch';

const spanRow = defineRow('range', { start: rangeBound, end: optional(rangeBound) });

const startCodes = { now: 0, place: 1, current: 2 } as const;
const filterCodes = { all: 0, puts: 1, deletes: 2 } as const;
const startNames = Object.keys(startCodes) as (keyof typeof startCodes)[];
const filterNames = Object.keys(filterCodes) as (keyof typeof filterCodes)[];

const declaredRequestFrame = defineFrame(1, 'watch', {
  ranges: rowListField<KeySpan>(spanRow, wireLimits.watchRangesMax),
  /**
   * Where the watch starts. `now`: after all writes that precede the request. `place`: after the position
   * given by `revision` and `sub`. `current`: like `now`, but the current state is sent first.
   */
  from: enumField(startCodes),
  revision: count,
  sub: uint(subRevisionMax),
  /** Which changes to deliver. */
  only: enumField(filterCodes),
  /** Send empty values. */
  keysOnly: boolean,
  /** Include the key's previous record with each change. */
  previous: boolean,
  /** If the history was compacted, send the current state rather than end with `COMPACTED`. */
  resync: boolean,
});
type WatchRequestFrame = FrameValue<typeof declaredRequestFrame>;
export type WatchRequest = Omit<WatchRequestFrame, 'kind'>;

export const watchRequestFrame = withFastPath(declaredRequestFrame, writeRequest, readRequest, isWellTyped);
const requestCodec = frameCodec<WatchRequestFrame>({ watch: watchRequestFrame });

/** A stream accepts an argument of at most `wireLimits.streamArgumentBytesMax`. */
export function encodeWatchRequest(request: WatchRequest): Uint8Array {
  const { ranges, from, revision, sub, only, keysOnly, previous, resync } = request;
  return encodeLoneFrame(
    { kind: 'watch', ranges, from, revision, sub, only, keysOnly, previous, resync },
    requestCodec,
  );
}

/** Throws `PROTOCOL` if the request is malformed. */
export function decodeWatchRequest(bytes: Uint8Array): WatchRequest {
  // A stream keeps its argument, which V8 stores in its heap until something takes a view of it. A copy is cheaper.
  return readLoneFrame(copyToPooled(bytes), requestCodec) ?? watchRequestFrame.decode(unpackArray(bytes));
}

/** The fast path would turn a value of another type into a valid one, which no decoder could reject. */
function isWellTyped({ from, revision, sub, only, keysOnly, previous, resync }: WatchRequest): boolean {
  const hasCounts = Number.isSafeInteger(revision) && revision >= 0 && Number.isSafeInteger(sub) && sub >= 0;
  const hasBooleans = typeof keysOnly === 'boolean' && typeof previous === 'boolean' && typeof resync === 'boolean';
  return hasCounts && hasBooleans && startNames.includes(from) && filterNames.includes(only);
}

function writeRequest(into: MessageWriter, request: WatchRequest): void {
  into.writeArrayHeader(request.ranges.length * spanRow.fieldCount);
  for (const { start, end } of request.ranges) {
    into.writeByteString(start);
    if (end === undefined) into.writeNil();
    else into.writeByteString(end);
  }
  into.writeUint(startCodes[request.from]);
  into.writeUint(request.revision);
  into.writeUint(request.sub);
  into.writeUint(filterCodes[request.only]);
  into.writeBoolean(request.keysOnly);
  into.writeBoolean(request.previous);
  into.writeBoolean(request.resync);
}

function readRequest(reader: MessageReader): WatchRequestFrame {
  return {
    kind: 'watch',
    ranges: readRanges(reader),
    from: startNames[reader.readUint(startNames.length - 1)] as WatchRequest['from'],
    revision: reader.readUint(),
    sub: reader.readUint(subRevisionMax),
    only: filterNames[reader.readUint(filterNames.length - 1)] as WatchRequest['only'],
    keysOnly: reader.readBoolean(),
    previous: reader.readBoolean(),
    resync: reader.readBoolean(),
  };
}

/** The array has no spare capacity, because a watch keeps it. */
function readRanges(reader: MessageReader): KeySpan[] {
  const length = reader.readArrayHeader() / spanRow.fieldCount;
  const isValid = Number.isInteger(length) && length <= wireLimits.watchRangesMax;
  const ranges = new Array<KeySpan>(isValid ? length : reader.requestFallback());
  for (let at = 0; at < ranges.length; at++) {
    const start = reader.readByteString(fieldLimits.rangeBoundBytesMax);
    ranges[at] = {
      start,
      end: reader.consumeNil() ? undefined : reader.readByteString(fieldLimits.rangeBoundBytesMax),
    };
  }
  return ranges;
}

/** The watch has started, and all changes after this revision follow. */
const watchStartedFrame = defineFrame(1, 'begun', { revision: count });

const watchedChangeFields = {
  key,
  /** Empty for a deletion. */
  value,
  createRevision: count,
  /** 0: the key was deleted. */
  version: count,
  leaseId: count,
  /** The position among the revision's writes, from 0. */
  sub: uint(subRevisionMax),
  /** The key's previous record, if it was requested and the key existed. */
  previous: optional(nestedRowField<KeyRecord>(fastKeyRecordRow)),
};
export type WatchedChange = FieldValues<typeof watchedChangeFields>;
const changeRow = defineRow('change', watchedChangeFields);

/** The changes that one revision made to the watched keys. */
const changesFrame = withFastPath(
  defineFrame(2, 'changes', {
    revision: positiveUint,
    /** The next frame has further changes of this revision. */
    more: boolean,
    changes: rowListField<WatchedChange>(changeRow, kvLimits.commandKeysMax),
  }),
  (into, given) => {
    into.writeUint(given.revision);
    into.writeBoolean(given.more);
    into.writeArrayHeader(given.changes.length * changeRow.fieldCount);
    for (const change of given.changes) writeChange(into, change);
  },
  (from) => ({
    kind: 'changes' as const,
    revision: from.readUint(Number.MAX_SAFE_INTEGER, 1),
    more: from.readBoolean(),
    changes: readChanges(from),
  }),
);

function writeChange(into: MessageWriter, change: WatchedChange): void {
  into.writeByteString(change.key);
  into.writeBinary(change.value);
  into.writeUint(change.createRevision);
  into.writeUint(change.version);
  into.writeUint(change.leaseId);
  into.writeUint(change.sub);
  writeRecord(into, change.previous);
}

function readChanges(from: MessageReader): WatchedChange[] {
  const positions = from.readArrayHeader();
  const found: WatchedChange[] = [];
  if (positions % changeRow.fieldCount !== 0 || positions > kvLimits.commandKeysMax * changeRow.fieldCount)
    from.requestFallback();
  for (let left = positions; left > 0 && !from.needsFallback; left -= changeRow.fieldCount) {
    found.push({
      key: from.readByteString(kvLimits.keyBytesMax, 1),
      value: from.readBinary(kvLimits.largeValueBytesMax),
      createRevision: from.readUint(),
      version: from.readUint(),
      leaseId: from.readUint(),
      sub: from.readUint(subRevisionMax),
      previous: readRecord(from),
    });
  }
  return found;
}

/**
 * A progress notification: all changes through `revision` have been delivered, even if it touched no watched
 * key. It is sent periodically, so silence indicates a failure.
 */
const progressFrame = defineFrame(3, 'mark', {
  revision: count,
  /**
   * `live`: the watch is up to date with this node. `catchingUp`: more changes follow. `stalled`: the node
   * cannot determine the latest revision.
   */
  state: enumField({ live: 0, catchingUp: 1, stalled: 2 }),
});

/**
 * Starts a resync. The records of the watched ranges at `revision` follow in order, and later changes build
 * on them rather than on earlier events. Records from an unfinished earlier resync must be discarded.
 */
const resyncFrame = defineFrame(4, 'resync', {
  revision: count,
  /** `current`: the watcher requested it. `compacted`: undelivered changes were compacted. */
  reason: enumField({ current: 0, compacted: 1 }),
});

const entriesFrame = defineFrame(5, 'entries', {
  records: rowListField<KeyRecord>(fastKeyRecordRow, wireLimits.pageRecordsMax),
  /** False on the last page, which completes the resync. */
  more: boolean,
});

export type WatchFrame =
  | FrameValue<typeof watchStartedFrame>
  | FrameValue<typeof changesFrame>
  | FrameValue<typeof progressFrame>
  | FrameValue<typeof resyncFrame>
  | FrameValue<typeof entriesFrame>;

export const watchFrames = {
  begun: watchStartedFrame,
  changes: changesFrame,
  mark: progressFrame,
  resync: resyncFrame,
  entries: entriesFrame,
} as const satisfies FrameTable<WatchFrame>;

const codec = frameCodec<WatchFrame>(watchFrames);

/** Encodes all frames as one payload. Throws `TOO_LARGE` if it exceeds the message limits. */
export function encodeWatchFrames(frames: readonly WatchFrame[]): Uint8Array {
  return encodeMessage(frames, codec);
}

/** The frames of a payload; values are views into it. Throws `PROTOCOL` for anything malformed. */
export function decodeWatchFrames(payload: Uint8Array): WatchFrame[] {
  return decodeMessage(payload, 'watch', codec);
}
