// Declares the frames for Raft messages. Those used by every write and read have a fast path. The
// receiver must check that `from` is the link's authenticated peer.

import { namesByCode } from '../../base/enum-codes.js';
import type { AppendEntries, Heartbeat, HeartbeatResult, Message } from '../../raft/messages.js';
import type { AppendEntriesResult, ReadIndexRequest, ReadIndexResult, VoteRejection } from '../../raft/messages.js';
import type { EntryKind, LogEntry } from '../../raft/types.js';
import { bytesAt, listAt, uintAt } from '../checks.js';
import { boolean, count, nodeId, optional, uint, enumField, type FieldCodec } from '../fields.js';
import { defineFrame, extendFrame, withFastPath, type FrameTable } from '../frame.js';
import { entryLimits } from '../limits.js';
import type { MessageReader } from '../message-reader.js';
import type { MessageWriter } from '../message-writer.js';
import type { WireValue } from '../values.js';

const envelopeFields = { from: nodeId, to: nodeId, term: count };
const lastLogFields = { lastLogIndex: count, lastLogTerm: count };

const voteResponseFields = {
  voteGranted: boolean,
  refusal: optional(enumField<VoteRejection>({ leaderAlive: 0, logBehind: 1, voted: 2, termOver: 3, catchingUp: 4 })),
};

const entriesMax = 10_000;
const prevLogIndexMax = Number.MAX_SAFE_INTEGER - entriesMax;
const entryKindCodes: Readonly<Record<EntryKind, number>> = { command: 0, noop: 1, configuration: 2 };
const entryKindsByCode = namesByCode(entryKindCodes);
const entryKind = enumField(entryKindCodes);
/** Positions per entry: term, kind and payload. */
const fieldsPerEntry = 3;
/** More entries would exceed the values that a fast-path frame may have. Only a follower that catches up gets more. */
const fastEntriesMax = 2;

/**
 * The entries, flattened into one array. Their indexes are derived from prevLogIndex, which is the preceding
 * field.
 */
const entriesField: FieldCodec<readonly LogEntry[]> = {
  write: (list) => {
    const positions: WireValue[] = [];
    for (const { term, kind, payload } of list) positions.push(term, entryKind.write(kind), payload);
    return positions;
  },
  read: (positions, position, name) => {
    const prevLogIndex = uintAt(positions, position - 1, 'prevLogIndex', prevLogIndexMax);
    const list = listAt(positions, position, name, fieldsPerEntry, entriesMax);
    const items: LogEntry[] = [];
    for (let i = 0; i < list.length; i += fieldsPerEntry) {
      items.push({
        index: prevLogIndex + items.length + 1,
        term: uintAt(list, i, 'entries, term', Number.MAX_SAFE_INTEGER, 1),
        kind: entryKind.read(list, i + 1, 'entries, kind'),
        payload: bytesAt(list, i + 2, 'entries, payload', entryLimits.payloadBytesMax),
      });
    }
    return items;
  },
};

function writeEnvelope(into: MessageWriter, message: Message): void {
  into.writeAscii(message.from);
  into.writeAscii(message.to);
  into.writeUint(message.term);
}

function writeAppendEntries(into: MessageWriter, message: AppendEntries): void {
  writeEnvelope(into, message);
  into.writeUint(message.prevLogTerm);
  into.writeUint(message.leaderCommit);
  into.writeUint(message.prevLogIndex);
  into.writeArrayHeader(fieldsPerEntry * message.entries.length);
  for (const { term, kind, payload } of message.entries) {
    into.writeUint(term);
    into.writeUint(entryKindCodes[kind]);
    into.writeBinary(payload);
  }
}

function readAppendEntries(reader: MessageReader): AppendEntries {
  const from = reader.readNodeId();
  const to = reader.readNodeId();
  const term = reader.readUint();
  const prevLogTerm = reader.readUint();
  const leaderCommit = reader.readUint();
  const prevLogIndex = reader.readUint(prevLogIndexMax);
  const entryCount = reader.readArrayHeader() / fieldsPerEntry;
  if (!Number.isInteger(entryCount) || entryCount > entriesMax) reader.requestFallback();
  const entries: LogEntry[] = [];
  while (entries.length < entryCount && !reader.needsFallback) {
    entries.push({
      index: prevLogIndex + entries.length + 1,
      term: reader.readUint(Number.MAX_SAFE_INTEGER, 1),
      kind: entryKindsByCode[reader.readUint(entryKindsByCode.length - 1)] as EntryKind,
      payload: reader.readBinary(entryLimits.payloadBytesMax),
    });
  }
  return { kind: 'appendEntries', from, to, term, prevLogTerm, leaderCommit, prevLogIndex, entries };
}

const appendEntries = withFastPath<AppendEntries>(
  defineFrame(14, 'appendEntries', {
    ...envelopeFields,
    prevLogTerm: count,
    leaderCommit: count,
    prevLogIndex: uint(prevLogIndexMax),
    entries: entriesField,
  }),
  writeAppendEntries,
  readAppendEntries,
  ({ entries }) => entries.length <= fastEntriesMax,
);

const appendEntriesResult = withFastPath<AppendEntriesResult>(
  defineFrame(15, 'appendEntriesResult', {
    ...envelopeFields,
    success: boolean,
    matchIndex: count,
    hintIndex: count,
    hintTerm: count,
  }),
  (into, message) => {
    writeEnvelope(into, message);
    into.writeBoolean(message.success);
    into.writeUint(message.matchIndex);
    into.writeUint(message.hintIndex);
    into.writeUint(message.hintTerm);
  },
  (from) => ({
    kind: 'appendEntriesResult',
    from: from.readNodeId(),
    to: from.readNodeId(),
    term: from.readUint(),
    success: from.readBoolean(),
    matchIndex: from.readUint(),
    hintIndex: from.readUint(),
    hintTerm: from.readUint(),
  }),
);

const heartbeat = withFastPath<Heartbeat>(
  defineFrame(16, 'heartbeat', { ...envelopeFields, leaderCommit: count, round: count }),
  (into, message) => {
    writeEnvelope(into, message);
    into.writeUint(message.leaderCommit);
    into.writeUint(message.round);
  },
  (from) => ({
    kind: 'heartbeat',
    from: from.readNodeId(),
    to: from.readNodeId(),
    term: from.readUint(),
    leaderCommit: from.readUint(),
    round: from.readUint(),
  }),
);

/**
 * `promisedMs` is sent only if leader leases are enabled. Versions that cannot decode the field do not
 * support leader leases either.
 */
const heartbeatResult = withFastPath<HeartbeatResult>(
  extendFrame(
    defineFrame(17, 'heartbeatResult', { ...envelopeFields, round: count, commitIndex: count, commitTerm: count }),
    { promisedMs: count },
  ),
  (into, message) => {
    writeEnvelope(into, message);
    into.writeUint(message.round);
    into.writeUint(message.commitIndex);
    into.writeUint(message.commitTerm);
  },
  (from) => ({
    kind: 'heartbeatResult',
    from: from.readNodeId(),
    to: from.readNodeId(),
    term: from.readUint(),
    round: from.readUint(),
    commitIndex: from.readUint(),
    commitTerm: from.readUint(),
  }),
  ({ promisedMs }) => promisedMs === undefined,
);

const readIndex = withFastPath<ReadIndexRequest>(
  defineFrame(18, 'readIndex', { ...envelopeFields, requestId: count }),
  (into, message) => {
    writeEnvelope(into, message);
    into.writeUint(message.requestId);
  },
  (from) => ({
    kind: 'readIndex',
    from: from.readNodeId(),
    to: from.readNodeId(),
    term: from.readUint(),
    requestId: from.readUint(),
  }),
);

const readIndexResult = withFastPath<ReadIndexResult>(
  defineFrame(19, 'readIndexResult', { ...envelopeFields, requestId: count, readIndex: count }),
  (into, message) => {
    writeEnvelope(into, message);
    into.writeUint(message.requestId);
    into.writeUint(message.readIndex);
  },
  (from) => ({
    kind: 'readIndexResult',
    from: from.readNodeId(),
    to: from.readNodeId(),
    term: from.readUint(),
    requestId: from.readUint(),
    readIndex: from.readUint(),
  }),
);

export const raftFrames = {
  preVote: defineFrame(10, 'preVote', { ...envelopeFields, ...lastLogFields }),
  preVoteResult: defineFrame(11, 'preVoteResult', { ...envelopeFields, ...voteResponseFields }),
  requestVote: defineFrame(12, 'requestVote', { ...envelopeFields, ...lastLogFields, leadershipTransfer: boolean }),
  requestVoteResult: defineFrame(13, 'requestVoteResult', { ...envelopeFields, ...voteResponseFields }),
  appendEntries,
  appendEntriesResult,
  heartbeat,
  heartbeatResult,
  readIndex,
  readIndexResult,
  timeoutNow: defineFrame(20, 'timeoutNow', envelopeFields),
  historyDiffers: defineFrame(21, 'historyDiffers', { ...envelopeFields, index: count, leaderTerm: count }),
} as const satisfies FrameTable<Message>;
