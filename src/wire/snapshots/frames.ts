// Declares the frames of a snapshot transfer between two nodes.

import type { StoreRecord } from '../../kv/store.js';
import {
  byteString,
  bytes,
  count,
  hex,
  rowListField,
  message,
  positiveUint,
  defineRow,
  uint,
  enumField,
} from '../fields.js';
import type { RowCodec } from '../fields.js';
import { defineFrame, extendFrame, type FrameValue, type FrameTable } from '../frame.js';
import { fieldLimits, subRevisionMax, wireLimits } from '../limits.js';

/**
 * Identifies a transfer, and is unique within the sender's process. Frames with another id are stale and are
 * ignored.
 */
const transferIdField = count;

/** Offers the state in the sender's store. The response is `snapshotCursor` or a rejection. */
const snapshotOffer = extendFrame(
  extendFrame(
    defineFrame(30, 'snapshotOffer', {
      sendingId: transferIdField,
      /**
       * The applied index of the sender's store when the transfer starts. The sender may switch to a later
       * state of its store, which the `end` chunk identifies.
       */
      appliedIndex: count,
      appliedTerm: count,
      revision: count,
      /**
       * The format level of the offered state. A receiver that does not support that level rejects the offer.
       */
      formatLevel: uint(fieldLimits.formatLevelMax, 1),
    }),
    {
      /** The progress of history garbage collection in the offered state; absent if nothing was removed. */
      removalBegun: count,
      removalDone: count,
    },
  ),
  {
    /**
     * Two offers of one sender have the same id if it has removed no history between them.
     */
    historyId: transferIdField,
  },
);
export type SnapshotOffer = FrameValue<typeof snapshotOffer>;

/** The receiver durably holds history through this position (0, 0 if none). The sender resumes after it. */
const snapshotCursor = extendFrame(
  defineFrame(31, 'snapshotCursor', {
    sendingId: transferIdField,
    revision: count,
    sub: uint(subRevisionMax),
  }),
  {
    /**
     * The receiver's memory for unacknowledged chunks (server/snapshots/receive-window.ts).
     */
    windowBytes: count,
  },
);
export type SnapshotCursor = FrameValue<typeof snapshotCursor>;

/**
 * A chunk's contents: `history` (versions of keys), `tables` (the store's other records), or `end` (the
 * record of the applied index and state, which ends the snapshot).
 */
export type SnapshotPart = 'history' | 'tables' | 'end';

const storeRecordRow: RowCodec<StoreRecord> = defineRow('records', {
  key: byteString(wireLimits.chunkKeyBytesMax, 1),
  value: bytes(wireLimits.chunkValueBytesMax),
});

const snapshotChunk = extendFrame(
  defineFrame(32, 'snapshotChunk', {
    sendingId: transferIdField,
    /** Starts at 1 and increases by one with each chunk. */
    sequence: positiveUint,
    part: enumField<SnapshotPart>({ history: 0, tables: 1, end: 2 }),
    /**
     * Raw records of the sender's store, ascending. About 200 KiB at most, unless a single record is larger.
     */
    records: rowListField(storeRecordRow, wireLimits.chunkRecordsMax),
    /** `hashChunk` of the fields above. */
    hash: hex(fieldLimits.hashDigits),
  }),
  {
    /** The estimated size of the whole snapshot, which grows with writes. Sent only where `historyId` is. */
    totalBytes: count,
  },
);
export type SnapshotChunk = FrameValue<typeof snapshotChunk>;

/**
 * `written`: the receiver is ready for more. `staged`: the whole snapshot is durable and verified. `refused`:
 * the receiver aborts the transfer, and `message` says why.
 */
const snapshotResult = defineFrame(33, 'snapshotResult', {
  sendingId: transferIdField,
  /** The chunk that this responds to; 0 for the offer. */
  sequence: count,
  state: enumField({ written: 0, staged: 1, refused: 2 }),
  /** Empty unless the state is `refused`. */
  message,
});
export type SnapshotResult = FrameValue<typeof snapshotResult>;

export type SnapshotFrame = SnapshotOffer | SnapshotCursor | SnapshotChunk | SnapshotResult;

export const snapshotFrames = {
  snapshotOffer,
  snapshotCursor,
  snapshotChunk,
  snapshotResult,
} as const satisfies FrameTable<SnapshotFrame>;
