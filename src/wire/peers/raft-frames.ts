// Declares the frames for Raft messages. Those used by every write and read have hand-written codecs. The
// receiver must check that `from` is the link's authenticated peer.

import type { AppendEntries, Heartbeat, HeartbeatResult, Message } from '../../raft/messages.js';
import type { AppendEntriesResult, ReadIndexRequest, ReadIndexResult, VoteRejection } from '../../raft/messages.js';
import type { EntryKind, LogEntry } from '../../raft/types.js';
import { booleanAt, bytesAt, listAt, nodeIdAt, uintAt } from '../checks.js';
import { boolean, count, nodeId, optional, uint, enumField, type FieldCodec } from '../fields.js';
import { withCustomCodec, defineFrame, extendFrame, type FrameDefinition, type FrameTable } from '../frame.js';
import { entryLimits } from '../limits.js';
import type { WireValue } from '../values.js';

const envelopeFields = { from: nodeId, to: nodeId, term: count };
const lastLogFields = { lastLogIndex: count, lastLogTerm: count };

const voteResponseFields = {
  voteGranted: boolean,
  refusal: optional(enumField<VoteRejection>({ leaderAlive: 0, logBehind: 1, voted: 2, termOver: 3, catchingUp: 4 })),
};

const entriesMax = 10_000;
const prevLogIndexMax = Number.MAX_SAFE_INTEGER - entriesMax;
const entryKind = enumField<EntryKind>({ command: 0, noop: 1, configuration: 2 });
/** Positions per entry: term, kind and payload. */
const fieldsPerEntry = 3;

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

const appendEntries: FrameDefinition<AppendEntries> = withCustomCodec<AppendEntries>(
  defineFrame(14, 'appendEntries', {
    ...envelopeFields,
    prevLogTerm: count,
    leaderCommit: count,
    prevLogIndex: uint(prevLogIndexMax),
    entries: entriesField,
  }),
  (given) => {
    const { from, to, term, prevLogTerm, leaderCommit, prevLogIndex } = given;
    return [14, from, to, term, prevLogTerm, leaderCommit, prevLogIndex, entriesField.write(given.entries)];
  },
  (positions) => ({
    kind: 'appendEntries',
    from: nodeIdAt(positions, 1, 'from'),
    to: nodeIdAt(positions, 2, 'to'),
    term: uintAt(positions, 3, 'term'),
    prevLogTerm: uintAt(positions, 4, 'prevLogTerm'),
    leaderCommit: uintAt(positions, 5, 'leaderCommit'),
    prevLogIndex: uintAt(positions, 6, 'prevLogIndex', prevLogIndexMax),
    entries: entriesField.read(positions, 7, 'entries'),
  }),
);

const appendEntriesResult: FrameDefinition<AppendEntriesResult> = withCustomCodec<AppendEntriesResult>(
  defineFrame(15, 'appendEntriesResult', {
    ...envelopeFields,
    success: boolean,
    matchIndex: count,
    hintIndex: count,
    hintTerm: count,
  }),
  ({ from, to, term, success, matchIndex, hintIndex, hintTerm }) => {
    return [15, from, to, term, success, matchIndex, hintIndex, hintTerm];
  },
  (positions) => ({
    kind: 'appendEntriesResult',
    from: nodeIdAt(positions, 1, 'from'),
    to: nodeIdAt(positions, 2, 'to'),
    term: uintAt(positions, 3, 'term'),
    success: booleanAt(positions, 4, 'success'),
    matchIndex: uintAt(positions, 5, 'matchIndex'),
    hintIndex: uintAt(positions, 6, 'hintIndex'),
    hintTerm: uintAt(positions, 7, 'hintTerm'),
  }),
);

const heartbeat: FrameDefinition<Heartbeat> = withCustomCodec<Heartbeat>(
  defineFrame(16, 'heartbeat', { ...envelopeFields, leaderCommit: count, round: count }),
  ({ from, to, term, leaderCommit, round }) => [16, from, to, term, leaderCommit, round],
  (positions) => ({
    kind: 'heartbeat',
    from: nodeIdAt(positions, 1, 'from'),
    to: nodeIdAt(positions, 2, 'to'),
    term: uintAt(positions, 3, 'term'),
    leaderCommit: uintAt(positions, 4, 'leaderCommit'),
    round: uintAt(positions, 5, 'round'),
  }),
);

const baseHeartbeatResult = withCustomCodec<Omit<HeartbeatResult, 'promisedMs'>>(
  defineFrame(17, 'heartbeatResult', { ...envelopeFields, round: count, commitIndex: count, commitTerm: count }),
  ({ from, to, term, round, commitIndex, commitTerm }) => {
    return [17, from, to, term, round, commitIndex, commitTerm];
  },
  (positions) => ({
    kind: 'heartbeatResult',
    from: nodeIdAt(positions, 1, 'from'),
    to: nodeIdAt(positions, 2, 'to'),
    term: uintAt(positions, 3, 'term'),
    round: uintAt(positions, 4, 'round'),
    commitIndex: uintAt(positions, 5, 'commitIndex'),
    commitTerm: uintAt(positions, 6, 'commitTerm'),
  }),
);

/**
 * The extra field is sent only if leader leases are enabled. Versions that cannot decode the field do not
 * support leader leases either.
 */
const heartbeatResult: FrameDefinition<HeartbeatResult> = extendFrame(baseHeartbeatResult, { promisedMs: count });

const readIndex: FrameDefinition<ReadIndexRequest> = withCustomCodec<ReadIndexRequest>(
  defineFrame(18, 'readIndex', { ...envelopeFields, requestId: count }),
  ({ from, to, term, requestId }) => [18, from, to, term, requestId],
  (positions) => ({
    kind: 'readIndex',
    from: nodeIdAt(positions, 1, 'from'),
    to: nodeIdAt(positions, 2, 'to'),
    term: uintAt(positions, 3, 'term'),
    requestId: uintAt(positions, 4, 'requestId'),
  }),
);

const readIndexResult: FrameDefinition<ReadIndexResult> = withCustomCodec<ReadIndexResult>(
  defineFrame(19, 'readIndexResult', { ...envelopeFields, requestId: count, readIndex: count }),
  (given) => [19, given.from, given.to, given.term, given.requestId, given.readIndex],
  (positions) => ({
    kind: 'readIndexResult',
    from: nodeIdAt(positions, 1, 'from'),
    to: nodeIdAt(positions, 2, 'to'),
    term: uintAt(positions, 3, 'term'),
    requestId: uintAt(positions, 4, 'requestId'),
    readIndex: uintAt(positions, 5, 'readIndex'),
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
