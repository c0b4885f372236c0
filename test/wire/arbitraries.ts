// Random frames and commands of every kind, and helpers that the tests of the wire share. Numbers favour the
// edges at which msgpack changes its encoding.

import { termMax } from '../../src/base/term-limit.js';
import * as fc from 'fast-check';
import { toByteString } from '../../src/base/bytes.js';
import { kvLimits, type ClientOperation, type Command, type KeyRecord } from '../../src/kv/commands.js';
import type { Message } from '../../src/raft/messages.js';
import { wireLimits } from '../../src/wire/limits.js';
import type { ClientFrame } from '../../src/wire/clients/requests.js';
import type { NodeStatus } from '../../src/wire/clients/status.js';
import type { PeerFrame, PeerRaftFrame } from '../../src/wire/peers/frames.js';
import type { ServerFrame } from '../../src/wire/clients/responses.js';
import type { WatchFrame } from '../../src/wire/clients/watches.js';
import type { SnapshotFrame } from '../../src/wire/snapshots/frames.js';

import type { WireValue } from '../../src/wire/values.js';
import { iterations } from '../iterations.js';
import { keepingPutOf, transactionOf } from '../kv/model-transactions.js';
import { memberResponses, memberRequests } from './member-frames.js';
import { tagOf } from './principals.js';

export const runs = { numRuns: iterations(300, 100) };

const edges = [0, 1, 31, 32, 63, 64, 127, 128, 255, 256, 65_535, 65_536, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 53 - 1];

export const uint = fc.oneof(fc.constantFrom(...edges), fc.maxSafeNat());
const positive = fc.oneof(fc.constantFrom(...edges.slice(1)), fc.integer({ min: 1, max: 2 ** 31 - 1 }));
const timeoutMs = fc.integer({ min: 1, max: 2 ** 31 - 1 });
const bytes = fc.oneof(
  fc.uint8Array({ maxLength: 40 }),
  fc.constantFrom(255, 256, 65_535, 65_536, 100_000).map((length) => new Uint8Array(length).fill(7)),
);
const shortKey = fc.uint8Array({ minLength: 1, maxLength: 30 }).map(toByteString);
export const key = fc.oneof(
  shortKey,
  fc.constantFrom(255, 256, kvLimits.keyBytesMax).map((length) => '\xc1'.repeat(length)),
);
const start = fc.oneof(fc.constant(''), key, fc.constant('\xff'.repeat(kvLimits.keyBytesMax) + '\x00'));
const end = fc.option(start, { nil: undefined });
const hex = (digits: number) =>
  fc.string({ unit: fc.constantFrom(...'0123456789abcdef'), minLength: digits, maxLength: digits });
const ascii = fc.string({ unit: fc.constantFrom(...' !aZ09~-_/:.'), minLength: 1, maxLength: 64 });
const nodeId = fc.oneof(fc.constantFrom('n1', 'n2', 'n3'), fc.stringMatching(/^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/));
const text = fc.string({ unit: 'grapheme', maxLength: 200 }).filter((value) => value.length <= 1_000);

export const record: fc.Arbitrary<KeyRecord> = fc.record({
  key,
  value: bytes,
  createRevision: uint,
  modRevision: uint,
  version: uint,
  leaseId: uint,
});

/** Ranges that meet ours and others: both arrive. */
const versionFields = {
  protocolMin: fc.constantFrom(0, 2, 3),
  protocolMax: fc.constantFrom(3, 4, 2 ** 53 - 1),
  formatLevelMax: positive,
};
const creditBytes = fc.integer({ min: 1, max: wireLimits.streamCreditBytesMax });

/** One for each kind of a union: a kind without any does not compile. */
type Arbitraries<T extends { readonly kind: string }> = {
  readonly [K in T['kind']]: fc.Arbitrary<Extract<T, { readonly kind: K }>>;
};

const envelope = { from: nodeId, to: nodeId, term: uint };
const lastLog = { lastLogIndex: uint, lastLogTerm: uint };

const appendEntries = fc
  .record({
    ...envelope,
    kind: fc.constant('appendEntries' as const),
    prevLogIndex: fc.oneof(
      fc.constantFrom(0, 2 ** 32),
      fc.maxSafeNat().map((index) => Math.floor(index / 2)),
    ),
    prevLogTerm: uint,
    leaderCommit: uint,
    bodies: fc.array(
      fc.record({
        term: positive,
        kind: fc.constantFrom('command' as const, 'noop' as const, 'configuration' as const),
        payload: bytes,
      }),
      { maxLength: 8 },
    ),
  })
  .map(({ bodies, ...message }) => ({
    ...message,
    entries: bodies.map((body, offset) => ({ ...body, index: message.prevLogIndex + 1 + offset })),
  }));

export const raftMessageOf = {
  appendEntries,
  preVote: fc.record({ ...envelope, kind: fc.constant('preVote' as const), ...lastLog }),
  preVoteResult: fc.record({
    ...envelope,
    kind: fc.constant('preVoteResult' as const),
    voteGranted: fc.boolean(),
    refusal: fc.option(fc.constantFrom('leaderAlive', 'logBehind', 'voted', 'termOver', 'catchingUp'), {
      nil: undefined,
    }),
  }),
  requestVote: fc.record({
    ...envelope,
    kind: fc.constant('requestVote' as const),
    ...lastLog,
    leadershipTransfer: fc.boolean(),
  }),
  requestVoteResult: fc.record({
    ...envelope,
    kind: fc.constant('requestVoteResult' as const),
    voteGranted: fc.boolean(),
    refusal: fc.option(fc.constantFrom('leaderAlive', 'logBehind', 'voted', 'termOver', 'catchingUp'), {
      nil: undefined,
    }),
  }),
  appendEntriesResult: fc.record({
    ...envelope,
    kind: fc.constant('appendEntriesResult' as const),
    success: fc.boolean(),
    matchIndex: uint,
    hintIndex: uint,
    hintTerm: uint,
  }),
  heartbeat: fc.record({
    ...envelope,
    kind: fc.constant('heartbeat' as const),
    leaderCommit: uint,
    round: uint,
  }),
  heartbeatResult: fc.record({
    ...envelope,
    kind: fc.constant('heartbeatResult' as const),
    round: uint,
    commitIndex: uint,
    commitTerm: uint,
  }),
  historyDiffers: fc.record({
    ...envelope,
    kind: fc.constant('historyDiffers' as const),
    index: uint,
    leaderTerm: uint,
  }),
  readIndex: fc.record({ ...envelope, kind: fc.constant('readIndex' as const), requestId: uint }),
  readIndexResult: fc.record({
    ...envelope,
    kind: fc.constant('readIndexResult' as const),
    requestId: uint,
    readIndex: uint,
  }),
  timeoutNow: fc.record({ ...envelope, kind: fc.constant('timeoutNow' as const) }),
} satisfies Arbitraries<Message>;
export const raftMessage: fc.Arbitrary<Message> = fc.oneof(...Object.values(raftMessageOf));

const snapshotFrameOf = {
  snapshotOffer: fc.record({
    kind: fc.constant('snapshotOffer' as const),
    sendingId: uint,
    appliedIndex: uint,
    appliedTerm: uint,
    revision: uint,
    formatLevel: fc.integer({ min: 1, max: 255 }),
  }),
  snapshotCursor: fc.record({
    kind: fc.constant('snapshotCursor' as const),
    sendingId: uint,
    revision: uint,
    sub: fc.constantFrom(0, 1, 9_999, 2 ** 32 - 1),
  }),
  snapshotChunk: fc.record({
    kind: fc.constant('snapshotChunk' as const),
    sendingId: uint,
    sequence: positive,
    part: fc.constantFrom('history' as const, 'tables' as const, 'end' as const),
    records: fc.array(
      fc.record({
        key: fc.uint8Array({ minLength: 1, maxLength: wireLimits.chunkKeyBytesMax }).map(toByteString),
        value: bytes,
      }),
      { minLength: 1, maxLength: 5 },
    ),
    hash: hex(16),
  }),
  snapshotResult: fc.record({
    kind: fc.constant('snapshotResult' as const),
    sendingId: uint,
    sequence: uint,
    state: fc.constantFrom('written' as const, 'staged' as const, 'refused' as const),
    message: text,
  }),
} satisfies Arbitraries<SnapshotFrame>;

const proofField = fc.uint8Array({ minLength: 32, maxLength: 32 });

export const peerFrameOf = {
  ...snapshotFrameOf,
  hello: fc.record({
    kind: fc.constant('hello' as const),
    ...versionFields,
    nodeId,
    to: nodeId,
    nonce: proofField,
    instanceId: fc.option(hex(32), { nil: undefined }),
    memberIds: fc.array(nodeId, { maxLength: 7 }),
    proof: fc.option(proofField, { nil: undefined }),
  }),
  refusal: fc.record({
    kind: fc.constant('refusal' as const),
    code: fc.constantFrom('PROTOCOL' as const, 'IDENTITY' as const, 'otherData' as const),
    message: text,
  }),
  proof: fc.record({
    kind: fc.constant('proof' as const),
    incarnation: hex(32),
    formatLevel: fc.integer({ min: 1, max: 255 }),
    currentTerm: fc.option(fc.integer({ min: 0, max: termMax }), { nil: undefined }),
    catchingUp: fc.boolean(),
    proof: proofField,
  }),
  bootstrap: fc.record({
    kind: fc.constant('bootstrap' as const),
    bootstrap: fc.uint8Array({ maxLength: 500 }),
    secret: proofField,
    formatLevel: fc.integer({ min: 1, max: 255 }),
    echoes: fc.array(proofField, { maxLength: 16 }),
  }),
  relayRequests: fc.record({
    kind: fc.constant('relayRequests' as const),
    callerId: uint,
    principal: ascii,
    tokenId: fc.option(hex(16), { nil: undefined }),
    address: fc.option(ascii, { nil: undefined }),
    supportsSlots: fc.boolean(),
    supportsHealth: fc.boolean(),
    message: fc.uint8Array({ minLength: 1, maxLength: 100 }),
  }),
  relayResponses: fc.record({
    kind: fc.constant('relayResponses' as const),
    message: fc.uint8Array({ minLength: 1, maxLength: 100 }),
  }),
  condition: fc.record({
    kind: fc.constant('condition' as const),
    fault: fc.constantFrom('', 'a write to its log has taken 5.1 s'),
    stallMs: uint,
    isShortOfSpace: fc.boolean(),
  }),
  ping: fc.record({ kind: fc.constant('ping' as const), pingId: uint, isResponse: fc.boolean() }),
  priority: fc.record({
    kind: fc.constant('priority' as const),
    priority: uint,
    connectedVoterCount: uint,
    isManualTransfer: fc.boolean(),
  }),
  storeProbe: fc.record({ kind: fc.constant('storeProbe' as const), index: uint, isResponse: fc.boolean() }),
  etcdEndpoint: fc.record({
    kind: fc.constant('etcdEndpoint' as const),
    isEnabled: fc.boolean(),
    address: fc.constantFrom(undefined, ':2379', 'etcd-1.example:2379'),
  }),
  writeLimit: fc.record({
    kind: fc.constant('writeLimit' as const),
    historyBytesPerSecond: fc.option(uint, { nil: undefined }),
    logBytesPerSecond: fc.option(uint, { nil: undefined }),
  }),
  outage: fc.record({
    kind: fc.constant('outage' as const),
    clusterTimeMs: uint,
    ageMs: uint,
    throughMs: uint,
    appliedIndex: uint,
  }),
  spaceReport: fc.record({
    kind: fc.constant('spaceReport' as const),
    neededBytes: uint,
    wantedBytes: uint,
    compactedRevision: uint,
    isSettled: fc.boolean(),
  }),
  stateHash: fc.record({
    kind: fc.constant('stateHash' as const),
    index: uint,
    term: fc.integer({ min: 0, max: termMax }),
    formatLevel: fc.integer({ min: 1, max: 255 }),
    hash: hex(16),
    asks: fc.boolean(),
  }),
} satisfies Arbitraries<Exclude<PeerFrame, PeerRaftFrame>>;

export const peerFrame: fc.Arbitrary<PeerFrame> = fc.oneof(
  { weight: 6, arbitrary: raftMessage.map((message) => ({ kind: 'raft' as const, message })) },
  ...Object.values(peerFrameOf).map((arbitrary) => ({ weight: 1, arbitrary })),
);

const consistency = fc.oneof(
  fc.constantFrom(
    { kind: 'linearizable' as const },
    { kind: 'leaderLease' as const },
    { kind: 'serializable' as const },
  ),
  fc.record({ kind: fc.constant('bounded' as const), maxStalenessMs: uint }),
);
const timed = { requestId: uint, timeoutMs };
const read = { ...timed, consistency, revision: uint, minRevision: uint };

const accessName = fc.constantFrom('a', 'ada', 'u'.repeat(64));
const optionalName = fc.option(accessName, { nil: undefined });
const accessNames = fc.array(accessName, { maxLength: 3 });
const tokenId = fc.constantFrom('0123456789abcdef');
const grant = {
  form: fc.constantFrom('key' as const, 'prefix' as const, 'range' as const),
  start,
  end,
  read: fc.boolean(),
  write: fc.boolean(),
};
const few = <T>(item: fc.Arbitrary<T>): fc.Arbitrary<T[]> => fc.array(item, { maxLength: 2 });

export const clientFrameOf = {
  hello: fc.record({
    kind: fc.constant('hello' as const),
    ...versionFields,
    clusterId: fc.option(ascii, { nil: undefined }),
  }),
  write: fc.record({ kind: fc.constant('write' as const), ...timed, command: bytes }),
  get: fc.record({ kind: fc.constant('get' as const), ...read, key }),
  range: fc.record({
    kind: fc.constant('range' as const),
    ...read,
    start,
    end,
    limit: positive,
    reverse: fc.boolean(),
    keysOnly: fc.boolean(),
  }),
  count: fc.record({ kind: fc.constant('count' as const), ...read, start, end }),
  status: fc.record({ kind: fc.constant('status' as const), ...timed }),
  cancel: fc.record({ kind: fc.constant('cancel' as const), requestId: uint }),
  ping: fc.record({ kind: fc.constant('ping' as const), requestId: uint }),
  relay: fc.record({ kind: fc.constant('relay' as const), requestId: uint }),
  closeStream: fc.record({ kind: fc.constant('closeStream' as const), requestId: uint }),
  openStream: fc.record({
    kind: fc.constant('openStream' as const),
    requestId: uint,
    topic: ascii,
    argument: fc.uint8Array({ maxLength: 100 }),
    creditBytes,
  }),
  streamCredit: fc.record({
    kind: fc.constant('streamCredit' as const),
    requestId: uint,
    bytes: creditBytes,
  }),
  raiseFormat: fc.record({
    kind: fc.constant('raiseFormat' as const),
    requestId: uint,
    timeoutMs: fc.integer({ min: 1, max: 2 ** 31 - 1 }),
    level: fc.integer({ min: 1, max: 255 }),
  }),
  readTransaction: fc.record({ kind: fc.constant('readTransaction' as const), ...read, transaction: bytes }),
  history: fc.record({ kind: fc.constant('history' as const), ...read, key, limit: positive }),
  changes: fc.record({
    kind: fc.constant('changes' as const),
    ...read,
    start,
    end,
    afterRevision: uint,
    afterSub: fc.nat(0xffff_ffff),
    limit: positive,
  }),
  revisionAt: fc.record({ kind: fc.constant('revisionAt' as const), ...read, wallTimeMs: uint }),
  listAccess: fc.record({
    kind: fc.constant('listAccess' as const),
    ...read,
    section: fc.constantFrom('users' as const, 'roles' as const, 'tokens' as const, 'callers' as const),
    after: optionalName,
    user: optionalName,
  }),
  explainAccess: fc.record({
    kind: fc.constant('explainAccess' as const),
    ...read,
    user: optionalName,
    right: fc.constantFrom('read' as const, 'write' as const, 'backup' as const, 'operate' as const),
    start,
    end,
  }),
  whoami: fc.record({ kind: fc.constant('whoami' as const), ...read }),
  login: fc.record({
    kind: fc.constant('login' as const),
    ...timed,
    user: accessName,
    password: bytes.filter(({ length }) => length >= 1 && length <= 1_024),
  }),
  leases: fc.record({ kind: fc.constant('leases' as const), ...read, after: uint, limit: positive }),
  leaseKeys: fc.record({
    kind: fc.constant('leaseKeys' as const),
    ...read,
    leaseId: positive,
    after: start,
    limit: positive,
  }),
  leaseTimes: fc.record({
    kind: fc.constant('leaseTimes' as const),
    ...read,
    leases: fc.array(fc.record({ leaseId: positive, key }), { maxLength: 3 }),
  }),
  inspect: fc.record({
    kind: fc.constant('inspect' as const),
    requestId: uint,
    timeoutMs,
    nodeId,
    subject: fc.constantFrom('usage', 'leaseOwners', 'revisionTimes'),
    windowMs: fc.nat(60_000),
    ids: fc.array(uint, { maxLength: 3 }),
  }),
  ...memberRequests({ uint, timeoutMs, nodeId, ascii }),
} satisfies Arbitraries<ClientFrame>;

export const clientFrame: fc.Arbitrary<ClientFrame> = fc.oneof(...Object.values(clientFrameOf));

const status: fc.Arbitrary<NodeStatus> = fc.record({
  clusterId: fc.oneof(fc.constant(''), ascii),
  nodeId,
  trouble: fc.string({ maxLength: 100 }),
  role: fc.constantFrom('leader', 'follower', 'candidate', 'precandidate', 'recovering', 'forming'),
  state: fc.constantFrom('forming', 'recovering', 'catchingUp', 'running'),
  leaderId: fc.option(nodeId, { nil: undefined }),
  term: uint,
  commitIndex: uint,
  appliedIndex: uint,
  revision: uint,
  stateHash: hex(16),
  stateHashIndex: uint,
  stateHashes: fc.array(fc.tuple(uint, hex(16)), { maxLength: 64 }),
  version: ascii,
  pid: uint,
  dbBytes: uint,
  logBytes: uint,
  formatLevel: uint,
  formatLevelMax: uint,
  protocolMax: uint,
  difference: fc.option(text, { nil: undefined }),
});
const optionalNode = fc.option(nodeId, { nil: undefined });

const leaseSummary = { leaseId: positive, ttlMs: uint, remainingMs: uint, keyCount: uint };

const usageCounts = { user: ascii, address: ascii, reads: uint, writes: uint, failedCompares: uint };
const callerUsages = fc.array(
  fc.record({ ...usageCounts, bytes: uint, refusals: uint, connections: uint, watches: uint, leases: uint }),
  { maxLength: 2 },
);
const nodeUsage = fc.record({
  elapsedMs: uint,
  isAccessEnabled: fc.boolean(),
  users: callerUsages,
  addresses: callerUsages,
  keys: fc.array(fc.record({ ...usageCounts, key: start, isRange: fc.boolean(), end, callerCount: uint }), {
    maxLength: 2,
  }),
  isTruncated: fc.boolean(),
});

export const serverFrameOf = {
  hello: fc.record({
    kind: fc.constant('hello' as const),
    ...versionFields,
    formatLevel: uint,
    clusterId: fc.oneof(fc.constant(''), ascii),
    nodeId,
    members: fc.array(fc.record({ nodeId, address: ascii }), { maxLength: 7 }),
    leaderId: optionalNode,
    term: uint,
    clusterTimeMs: uint,
  }),
  leader: fc.record({
    kind: fc.constant('leader' as const),
    why: fc.string({ maxLength: 100 }),
    leaderId: optionalNode,
    term: uint,
    clusterTimeMs: uint,
  }),
  error: fc.record({
    kind: fc.constant('error' as const),
    requestId: uint,
    code: ascii,
    message: text,
    outcome: fc.constantFrom('none' as const, 'unknown' as const),
  }),
  written: fc.record({
    kind: fc.constant('written' as const),
    requestId: uint,
    code: fc.constantFrom('OK' as const, 'CONFLICT' as const),
    revision: uint,
    count: uint,
    current: fc.option(record, { nil: undefined }),
  }),
  getResponse: fc.record({
    kind: fc.constant('getResponse' as const),
    requestId: uint,
    revision: uint,
    record: fc.option(record, { nil: undefined }),
  }),
  page: fc.record({
    kind: fc.constant('page' as const),
    requestId: uint,
    revision: uint,
    records: fc.array(record, { maxLength: 5 }),
    more: fc.boolean(),
  }),
  counted: fc.record({ kind: fc.constant('counted' as const), requestId: uint, revision: uint, count: uint }),
  status: fc.record({ kind: fc.constant('status' as const), requestId: uint, status }),
  readRoute: fc.record({ kind: fc.constant('readRoute' as const), followerId: fc.constantFrom(undefined, 'n2') }),
  pong: fc.record({ kind: fc.constant('pong' as const), requestId: uint }),
  streamData: fc.record({
    kind: fc.constant('streamData' as const),
    requestId: uint,
    sequence: positive,
    payload: bytes.filter(({ length }) => length > 0),
  }),
  streamEnd: fc.record({
    kind: fc.constant('streamEnd' as const),
    requestId: uint,
    code: ascii,
    message: text,
  }),
  formatRaised: fc.record({
    kind: fc.constant('formatRaised' as const),
    requestId: uint,
    formatLevel: uint,
  }),
  changesResponse: fc.record({
    kind: fc.constant('changesResponse' as const),
    requestId: uint,
    revision: uint,
    changes: fc.array(
      fc
        .record({ record, deleted: fc.boolean(), sub: uint })
        .map(({ record: of, deleted, sub }) => ({ ...of, deleted, sub })),
      { maxLength: 3 },
    ),
    more: fc.boolean(),
  }),
  accessPage: fc.record({
    kind: fc.constant('accessPage' as const),
    callers: few(fc.record({ principal: accessName, idleMs: uint })),
    requestId: uint,
    version: uint,
    isEnabled: fc.boolean(),
    users: few(
      fc.record({
        name: accessName,
        roles: accessNames,
        hasPassword: fc.boolean(),
        limits: fc.constantFrom({}, { leases: 7 }),
      }),
    ),
    roles: few(
      fc.record({
        name: accessName,
        grants: few(fc.record(grant)),
        verbs: fc.subarray(['backup' as const, 'operate' as const]),
      }),
    ),
    tokens: few(
      fc.record({
        id: tokenId,
        user: accessName,
        createdMs: uint,
        expiresMs: uint,
        note: ascii,
        isLogin: fc.boolean(),
      }),
    ),
    more: fc.boolean(),
  }),
  accessExplained: fc.record({
    kind: fc.constant('accessExplained' as const),
    requestId: uint,
    isAllowed: fc.boolean(),
    reason: text,
    roles: accessNames,
    grants: few(fc.record({ role: accessName, ...grant })),
  }),
  identity: fc.record({
    kind: fc.constant('identity' as const),
    requestId: uint,
    isEnabled: fc.boolean(),
    principal: ascii,
    user: optionalName,
    exists: fc.boolean(),
    wallTimeMs: uint,
    roles: accessNames,
    tokenId: fc.option(tokenId, { nil: undefined }),
    expiresMs: uint,
  }),
  loggedIn: fc.record({
    kind: fc.constant('loggedIn' as const),
    requestId: uint,
    token: ascii,
    expiresMs: uint,
  }),
  leases: fc.record({
    kind: fc.constant('leases' as const),
    requestId: uint,
    leases: fc.array(fc.record(leaseSummary), { maxLength: 3 }),
    more: fc.boolean(),
  }),
  leaseKeys: fc.record({
    kind: fc.constant('leaseKeys' as const),
    requestId: uint,
    ...leaseSummary,
    keys: fc.array(fc.record({ key }), { maxLength: 3 }),
    more: fc.boolean(),
  }),
  leaseTimes: fc.record({
    kind: fc.constant('leaseTimes' as const),
    requestId: uint,
    formatLevel: uint,
    leases: fc.array(fc.record({ leaseId: positive, remainingMs: uint, holdsTtlKeys: fc.boolean() }), { maxLength: 3 }),
  }),
  inspection: fc.record({
    kind: fc.constant('inspection' as const),
    requestId: uint,
    usage: fc.option(nodeUsage, { nil: undefined }),
    leaseOwners: fc.array(
      fc.record({
        leaseId: uint,
        user: ascii,
        address: fc.option(ascii, { nil: undefined }),
        renewedAgoMs: fc.option(uint, { nil: undefined }),
      }),
      { maxLength: 3 },
    ),
    revisionTimes: fc.array(fc.record({ revision: uint, wallTimeMs: uint }), { maxLength: 3 }),
  }),
  revisionAtResponse: fc.record({ kind: fc.constant('revisionAtResponse' as const), requestId: uint, revision: uint }),
  transacted: fc.record({
    kind: fc.constant('transacted' as const),
    requestId: uint,
    revision: uint,
    path: fc.constantFrom('\x00', '\x01', '\x01\x00\x01'),
    results: fc.array(fc.record({ count: uint, more: fc.boolean(), records: fc.array(record, { maxLength: 3 }) }), {
      maxLength: 4,
    }),
  }),
  ...memberResponses({ uint, nodeId, ascii }),
} satisfies Arbitraries<ServerFrame>;

const watchedChange = fc
  .record({ record, sub: fc.nat(), previous: fc.option(record, { nil: undefined }) })
  .map(({ record: { modRevision: _, ...of }, ...rest }) => ({ ...of, ...rest }));

export const watchRequest = fc.record({
  kind: fc.constant('watch' as const),
  ranges: fc.oneof(
    fc.array(fc.record({ start, end }), { maxLength: 3 }),
    fc.array(fc.record({ start: shortKey, end: shortKey }), { maxLength: wireLimits.watchRangesMax, size: 'max' }),
  ),
  from: fc.constantFrom('now' as const, 'place' as const, 'current' as const),
  revision: uint,
  sub: uint.filter((sub) => sub < 2 ** 32),
  only: fc.constantFrom('all' as const, 'puts' as const, 'deletes' as const),
  keysOnly: fc.boolean(),
  previous: fc.boolean(),
  resync: fc.boolean(),
});

export const watchFrameOf = {
  begun: fc.record({ kind: fc.constant('begun' as const), revision: uint }),
  changes: fc.record({
    kind: fc.constant('changes' as const),
    revision: positive,
    more: fc.boolean(),
    changes: fc.array(watchedChange, { maxLength: 4 }),
  }),
  mark: fc.record({
    kind: fc.constant('mark' as const),
    revision: uint,
    state: fc.constantFrom('live' as const, 'catchingUp' as const, 'stalled' as const),
  }),
  resync: fc.record({
    kind: fc.constant('resync' as const),
    revision: uint,
    reason: fc.constantFrom('current' as const, 'compacted' as const),
  }),
  entries: fc.record({
    kind: fc.constant('entries' as const),
    records: fc.array(record, { maxLength: 4 }),
    more: fc.boolean(),
  }),
} satisfies { readonly [K in WatchFrame['kind']]: fc.Arbitrary<Extract<WatchFrame, { kind: K }>> };

export const serverFrame: fc.Arbitrary<ServerFrame> = fc.oneof(...Object.values(serverFrameOf));

const condition = fc.record({ kind: fc.constant('modRevision' as const), revision: uint });
const operation: fc.Arbitrary<ClientOperation> = fc.oneof(
  fc.record({ kind: fc.constant('put' as const), key, value: bytes }),
  fc.record({ kind: fc.constant('put' as const), key, value: bytes, condition }),
  fc.record({ kind: fc.constant('delete' as const), key }),
  fc.record({ kind: fc.constant('delete' as const), key, condition }),
  fc.record({ kind: fc.constant('deleteRange' as const), start, end }),
  fc.record({ kind: fc.constant('closeSession' as const) }),
  fc.record({ kind: fc.constant('compact' as const), revision: positive }),
  fc.record({
    kind: fc.constant('raiseRevision' as const),
    revision: fc.constantFrom(1, 2 ** 32, kvLimits.raisedRevisionMax),
  }),
  fc.record({ kind: fc.constant('put' as const), key, value: bytes, leaseId: positive }),
  fc.record({
    kind: fc.constant('grantLease' as const),
    leaseId: positive,
    ttlMs: fc.constantFrom(kvLimits.leaseTtlMsMin, 10_000, kvLimits.leaseTtlMsMax),
  }),
  fc.record({ kind: fc.constant('keepLeases' as const), leaseIds: fc.array(positive, { maxLength: 5 }) }),
  fc.record({ kind: fc.constant('revokeLease' as const), leaseId: positive }),
  transactionOf(key, fc.record({ start, end }), uint),
  fc.oneof(
    keepingPutOf(key, bytes, positive),
    fc.record({ start, end }).map((span): ClientOperation => ({ kind: 'deleteRange', ...span, bulk: true })),
    positive.map((revision): ClientOperation => ({ kind: 'compact', revision, keepsChanges: true })),
    positive.map((leaseId): ClientOperation => ({
      kind: 'grantLease',
      leaseId,
      ttlMs: kvLimits.longLeaseTtlMsMax,
      shared: true,
    })),
    fc.constant<ClientOperation>({ kind: 'beginRevisions' }),
    positive.map((leaseId): ClientOperation => ({ kind: 'grantLease', leaseId, ttlMs: 1_000, holdsTtlKeys: true })),
  ),
);

const writing = {
  kind: fc.constant('client' as const),
  session: tagOf(uint, positive),
  operation,
};

export const clientCommand: fc.Arbitrary<Command> = fc.oneof(
  { weight: 5, arbitrary: fc.record(writing) },
  { weight: 1, arbitrary: fc.record({ ...writing, guard: fc.record({ key, createRevision: positive }) }) },
);

export const command: fc.Arbitrary<Command> = fc.oneof(
  { weight: 8, arbitrary: clientCommand },
  { weight: 1, arbitrary: fc.constant({ kind: 'expireTables' as const }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('ageTtlLeases' as const), byMs: uint }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('countOutage' as const), byMs: uint, throughMs: uint }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('compactHistory' as const), revision: uint }) },
  { weight: 1, arbitrary: fc.constant({ kind: 'expireLeases' as const }) },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('raiseFormat' as const),
      level: fc.integer({ min: 1, max: 255 }),
    }),
  },
);

/** The value with all bytes as text, so that views, Buffers and arrays of equal content are equal. */
export function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return `bytes ${Buffer.from(value).toString('hex')}`;
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, plain(field)]));
}

/** What may be at a position where it does not belong. */
export const oddValues: WireValue[] = [
  null,
  true,
  -1,
  0.5,
  2 ** 53,
  NaN,
  Infinity,
  -(2 ** 53),
  '',
  'x',
  'ü',
  'a\nb',
  'z'.repeat(5_000),
  new Uint8Array(0),
  new Uint8Array(5_000),
  [],
  [[]],
  [1, 2, 3],
  ['n1'],
];
