// The limits of the wire protocol. They are the same on every node and client, and are not configurable.

import { kvLimits } from '../kv/commands.js';

/** The largest encoded command: the largest transaction plus its headers. */
export const commandBytesMax: number = kvLimits.transactionBytesMax + 1_024;

/** The longest `timeoutMs` of a request, which is also the longest delay that `setTimeout` accepts. */
export const timeoutMsMax: number = 2 ** 31 - 1;

/** Bounds of single fields; part of the protocol. Lengths of text are in characters. */
export const fieldLimits = {
  nodeIdLengthMax: 64,
  clusterIdLengthMax: 64,
  addressLengthMax: 255,
  codeLengthMax: 64,
  /** The sender truncates longer error messages. */
  messageLengthMax: 1_024,
  versionLengthMax: 64,
  topicLengthMax: 64,
  membersMax: 64,
  /** How many of its most recent source clusters a restored cluster remembers. */
  earlierClustersMax: 16,
  /** How many removed member ids and used join tokens are remembered. */
  removedMembersMax: 256,
  usedTokensMax: 256,
  /** Digits of a hash of 64 bits. */
  hashDigits: 16,
  /** Pairs of index and state hash in a status. */
  stateHashesMax: 64,
  /** The highest possible format level in any version, because an entry stores it in one byte. */
  formatLevelMax: 255,
  /** A range may start just after a key of the greatest length, which takes one byte more. */
  rangeBoundBytesMax: kvLimits.keyBytesMax + 1,
} as const;

/**
 * The largest `sub`, the index of a write within its revision. As a position in history, this value means
 * "after all of the revision's writes".
 */
export const subRevisionMax = 0xffff_ffff;

/** Limits on message sizes and counts, which bound the input before it is unpacked. */
export const wireLimits = {
  /** One WebSocket message. */
  messageBytesMax: 4 * 1_048_576,
  /**
   * The size that senders aim for, so that heartbeats do not wait for large messages. A single entry or value
   * may exceed it.
   */
  messageBytesTarget: 256 * 1024,
  depthMax: 16,
  elementsMax: 100_000,
  /** Bytes of keys and values in one page of a range. */
  pageBytesMax: 1_048_576,
  pageRecordsMax: 10_000,
  /** The leases in one request for their time left. With the longest keys, the request has a mebibyte. */
  leaseTimesMax: 256,
  /** Credit that a client may give a stream at once. */
  streamCreditBytesMax: 16 * 1_048_576,
  /** The argument that opens a stream. */
  streamArgumentBytesMax: 64 * 1024,
  /** The payload of one stream frame, sized so that the frame alone fits into a message. */
  streamPayloadBytesMax: 4 * 1_048_576 - 64,
  /** Key ranges per watch. */
  watchRangesMax: 64,
  /** Records per snapshot chunk. */
  chunkRecordsMax: 4_096,
  /** The key of a snapshot record. */
  chunkKeyBytesMax: kvLimits.keyBytesMax + 64,
  /** The value of a snapshot record, which for a key version holds the key, its value and metadata. */
  chunkValueBytesMax: kvLimits.keyBytesMax + kvLimits.largeValueBytesMax + 1_024,
} as const;

/** An entry's header: format level, two times and the command count. */
export const entryHeaderBytes = 21;
/** The header of each command in an entry: its length and the length of its principal tag. */
export const commandHeaderBytes = 5;
/**
 * The largest principal tag (the record of a command's sender) without an authorization: a kind byte and a
 * principal name.
 */
export const principalTagBytesMax: number = 1 + kvLimits.principalBytesMax;

/** The bytes that an authorization adds to a principal tag: its flags and the access revision. */
export const authorizationBytes = 9;

/** The limits of one entry. A batch is closed before the next command would exceed one. */
export const entryLimits = {
  /** Commands in one entry. */
  commandsMax: 1_024,
  /** The total size of its commands and their principal tags. A single command may exceed it. */
  bytesMax: 256 * 1_024,
  /** The largest payload: one command of maximum size with its principal tag. */
  payloadBytesMax: entryHeaderBytes + commandHeaderBytes + principalTagBytesMax + authorizationBytes + commandBytesMax,
  bootstrapBytesMax: 64 * 1_024,
  /** The part of a bootstrap record that users, roles and tokens may take. The rest is for its members. */
  initialAccessBytesMax: 56 * 1_024,
} as const;
