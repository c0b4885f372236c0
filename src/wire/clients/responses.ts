// Declares the frames that a node sends to clients: responses, notifications and stream frames. A response
// starts with the `requestId` of its request.

import type { Outcome } from '../../base/errors.js';
import {
  arrayField,
  ascii,
  boolean,
  bytes,
  byteString,
  clusterId,
  clusterIdOrEmpty,
  count,
  key,
  rowListField,
  message,
  nestedRowField,
  nodeId,
  optional,
  positiveUint,
  defineRow,
  uint,
  enumField,
  type FieldValues,
} from '../fields.js';
import { kvLimits } from '../../kv/commands.js';
import { withFastPath, defineFrame, extendFrame, defineHelloFrame, type FrameValue } from '../frame.js';
import { memberRoleField } from '../commands/members.js';
import { entryLimits, fieldLimits, wireLimits } from '../limits.js';
import {
  accessNameField,
  callerRow,
  explainedGrantsMax,
  roleGrantRow,
  roleNamesField,
  listedCallersMax,
  roleRow,
  tokenIdField,
  tokenRow,
  userRow,
} from './access.js';
import { inspectionFrame } from './inspection.js';
import { changeRecordRow, fastKeyRecordRow, readRecord, writeRecord } from './key-record.js';
import { nodeHealthRow, nodePlacementRow, nodeStatusRow } from './status.js';
import { spaceShortageKindField, warningsField } from './warnings.js';

const requestId = count;

const memberFields = {
  nodeId,
  /** host:port that clients and peers use. */
  address: ascii(fieldLimits.addressLengthMax),
};
export type Member = FieldValues<typeof memberFields>;

const leadershipFields = {
  leaderId: optional(nodeId),
  term: count,
  /**
   * The sender's latest cluster time, the replicated clock that expires sessions and leases. A client uses it
   * as the creation time of a new session. Only the leader's value is current.
   */
  clusterTimeMs: count,
};

const serverHelloFrame = defineHelloFrame(
  1,
  {
    /** The cluster's format level, as applied on this node. */
    formatLevel: count,
    clusterId: clusterIdOrEmpty,
    nodeId,
    members: rowListField(defineRow('member', memberFields), fieldLimits.membersMax),
    ...leadershipFields,
  },
  {
    /** The clusters that this one was restored from. A client of one of them resets its state. */
    earlierIds: arrayField(clusterId, fieldLimits.earlierClustersMax),
    /**
     * The compacted revision on this node, sent together with `earlierIds`. A client uses it to determine
     * which of two restores of the same cluster is newer.
     */
    compactedRevision: optional(count),
    // A client of 0.9.0 uses a feature only if its flag is set. This version reads only the last one (versions.ts).
    /** The node can relay requests to the leader: see the `relay` frame. */
    relays: optional(boolean),
    /** The node accepts a `members` request with `probes`, and a `status` request with `wantsPlacement`. */
    probesVoters: optional(boolean),
    /** The node accepts `inspect` requests. */
    inspects: optional(boolean),
    /** The node accepts a `status` request with `wantsWarnings`. */
    listsWarnings: optional(boolean),
  },
);
export type ServerHello = FrameValue<typeof serverHelloFrame>;

/**
 * The leader known to this node, pushed on every change. `why` explains a missing leader and is otherwise
 * empty.
 */
const leaderNoticeFrame = defineFrame(2, 'leader', { ...leadershipFields, why: message });
export type LeaderNotice = FrameValue<typeof leaderNoticeFrame>;

/**
 * A busy leader names the follower that should get this client's linearizable reads. The route holds on this
 * connection until the next such frame, and a frame without a follower ends it.
 */
const readRouteFrame = defineFrame(26, 'readRoute', { followerId: optional(nodeId) });

/** A request that failed. */
const errorFrame = defineFrame(3, 'error', {
  requestId,
  /** May be a code that this version does not know. */
  code: ascii(fieldLimits.codeLengthMax),
  message,
  outcome: enumField<Outcome>({ none: 0, unknown: 1, applied: 2 }),
});
export type ErrorResponse = FrameValue<typeof errorFrame>;

const writeCodes = { OK: 0, CONFLICT: 1 } as const;
const writeCodeField = enumField(writeCodes);
const optionalRecordField = optional(nestedRowField(fastKeyRecordRow));

/**
 * The session's slot, a short id that later writes use instead of the session id. `epochIndex` and
 * `epochPosition` locate the command that opened the session in the log. It is added to a write's response if
 * the write named its session by id, the session has a slot, and the client's hello shows that it supports
 * slots.
 */
const sessionSlotFields = {
  sessionSlot: nestedRowField(
    defineRow('sessionSlot', {
      slot: uint(kvLimits.sessionsMax - 1),
      epochIndex: count,
      epochPosition: uint(entryLimits.commandsMax - 1),
    }),
  ),
};

const renewalFields = {
  /** `denied`: the lease belongs to another principal. */
  state: enumField({ alive: 0, missing: 1, denied: 2 }),
  /** The remaining TTL by the leader's clock, at the time of the response. 0 unless the lease is alive. */
  remainingMs: count,
};
export type Renewal = FieldValues<typeof renewalFields>;

/** The response to a write with the code OK or CONFLICT. Other codes are sent in an `error` frame. */
const writeResponse = withFastPath(
  extendFrame(
    extendFrame(
      defineFrame(4, 'written', {
        requestId,
        code: writeCodeField,
        revision: count,
        /** Keys deleted. */
        count,
        /** For a CONFLICT: the key's record when the condition was evaluated. */
        current: optionalRecordField,
      }),
      sessionSlotFields,
    ),
    {
      /** For `keepLeases`: the state of each lease, in the order of the request. */
      leases: rowListField(defineRow('lease', renewalFields), kvLimits.keptLeasesMax),
    },
  ),
  (into, given) => {
    into.writeUint(given.requestId);
    into.writeUint(writeCodes[given.code]);
    into.writeUint(given.revision);
    into.writeUint(given.count);
    writeRecord(into, given.current);
  },
  (from) => ({
    kind: 'written' as const,
    requestId: from.readUint(),
    code: from.readUint(writeCodes.CONFLICT) === writeCodes.OK ? ('OK' as const) : ('CONFLICT' as const),
    revision: from.readUint(),
    count: from.readUint(),
    current: readRecord(from),
  }),
  ({ sessionSlot, leases }) => sessionSlot === undefined && leases === undefined,
);
export type WriteResponse = FrameValue<typeof writeResponse>;

const getResponse = withFastPath(
  defineFrame(5, 'getResponse', {
    requestId,
    /** The store's revision that was read. */
    revision: count,
    record: optionalRecordField,
  }),
  (into, { requestId: id, revision, record }) => {
    into.writeUint(id);
    into.writeUint(revision);
    writeRecord(into, record);
  },
  (from) => ({
    kind: 'getResponse' as const,
    requestId: from.readUint(),
    revision: from.readUint(),
    record: readRecord(from),
  }),
);
export type GetResponse = FrameValue<typeof getResponse>;

const rangeResponse = defineFrame(6, 'page', {
  requestId,
  revision: count,
  records: rowListField(fastKeyRecordRow, wireLimits.pageRecordsMax),
  /** The range has more records. Continue after the last key, at the same revision. */
  more: boolean,
});
export type RangeResponse = FrameValue<typeof rangeResponse>;

const countResponse = defineFrame(7, 'counted', { requestId, revision: count, count });
export type CountResponse = FrameValue<typeof countResponse>;

const statusWithHealth = extendFrame(defineFrame(8, 'status', { requestId, status: nestedRowField(nodeStatusRow) }), {
  health: nestedRowField(nodeHealthRow),
});

const statusWithPlacement = extendFrame(statusWithHealth, {
  /** Sent only if the request has `wantsPlacement`. */
  placement: nestedRowField(nodePlacementRow),
});

const statusFrame = extendFrame(statusWithPlacement, {
  /** The parts of `status.trouble` with their kinds. Like the next field, sent only if the request has `wantsWarnings`. */
  warnings: warningsField,
  /** The kind of `health.spaceShortage`, if there is one. */
  spaceShortageKind: spaceShortageKindField,
});
export type StatusResponse = FrameValue<typeof statusFrame>;

const pongFrame = extendFrame(defineFrame(9, 'pong', { requestId }), {
  /** The leader's cluster time, if the ping requested it and the leader could be reached. */
  clusterTimeMs: count,
});
export type PongResponse = FrameValue<typeof pongFrame>;

const streamDataFrame = withFastPath(
  defineFrame(10, 'streamData', {
    requestId,
    /** Starts at 1 and increases by one with each frame of the stream. */
    sequence: positiveUint,
    /** Never empty, because an empty frame would bypass flow control. */
    payload: bytes(wireLimits.streamPayloadBytesMax, 1),
  }),
  (into, { requestId: streamId, sequence, payload }) => {
    into.writeUint(streamId);
    into.writeUint(sequence);
    into.writeBinary(payload);
  },
  (from) => ({
    kind: 'streamData' as const,
    requestId: from.readUint(),
    sequence: from.readUint(Number.MAX_SAFE_INTEGER, 1),
    payload: from.readBinary(wireLimits.streamPayloadBytesMax, 1),
  }),
);
export type StreamData = FrameValue<typeof streamDataFrame>;

/** The last frame of a stream, also of one that could not be opened. Needs no credit. */
const streamEndFrame = defineFrame(11, 'streamEnd', {
  requestId,
  /** `OK` or an error code, possibly one that this version does not know. */
  code: ascii(fieldLimits.codeLengthMax),
  message,
});
export type StreamEnd = FrameValue<typeof streamEndFrame>;

/** The format upgrade has been applied on the responding node. */
const formatUpgradedFrame = defineFrame(12, 'formatRaised', { requestId, formatLevel: count });

const stepResultFields = {
  /** The number of keys deleted. */
  count,
  /** The range has further keys. */
  more: boolean,
  records: rowListField(fastKeyRecordRow, kvLimits.commandKeysMax),
};

/** The response to a transaction, whether it writes or only reads. */
const transactionResponse = withFastPath(
  extendFrame(
    defineFrame(13, 'transacted', {
      requestId,
      revision: count,
      /**
       * One byte for each transaction evaluated, including nested ones: 1 if all its compares held, else 0.
       */
      path: byteString(kvLimits.transactionsMax, 1),
      /** The results of the executed steps other than puts, in order. */
      results: rowListField(defineRow('result', stepResultFields), kvLimits.transactionOperationsMax),
    }),
    sessionSlotFields,
  ),
  (into, { requestId: id, revision, path }) => {
    into.writeUint(id);
    into.writeUint(revision);
    into.writeByteString(path);
    into.writeArrayHeader(0);
  },
  (from) => {
    const found = {
      kind: 'transacted' as const,
      requestId: from.readUint(),
      revision: from.readUint(),
      path: from.readByteString(kvLimits.transactionsMax, 1),
      results: [],
    };
    if (from.readArrayHeader() !== 0) from.requestFallback();
    return found;
  },
  // The fast path covers only transactions without step results.
  ({ results, sessionSlot }) => results.length === 0 && sessionSlot === undefined,
);
export type TransactionResponse = FrameValue<typeof transactionResponse>;

/** One page of changes, of one key or of many. */
const changesResponse = defineFrame(14, 'changesResponse', {
  requestId,
  /** If `more` is false, all changes through this revision have been returned. */
  revision: count,
  changes: rowListField(changeRecordRow, wireLimits.pageRecordsMax),
  more: boolean,
});
export type ChangesResponse = FrameValue<typeof changesResponse>;

/** The revision that was current at the requested time. */
const revisionAtResponse = defineFrame(15, 'revisionAtResponse', { requestId, revision: count });

const leaseFields = {
  leaseId: positiveUint,
  ttlMs: count,
  /** The remaining TTL unless the lease is renewed, as applied on the responding node. */
  remainingMs: count,
  /** The number of keys attached to the lease. */
  keyCount: count,
};
export type LeaseSummary = FieldValues<typeof leaseFields>;

/** One page of leases. */
const leasesFrame = defineFrame(16, 'leases', {
  requestId,
  leases: rowListField(defineRow('lease', leaseFields), wireLimits.pageRecordsMax),
  more: boolean,
});
export type LeasesResponse = FrameValue<typeof leasesFrame>;

/** One page of the keys of a lease. */
const leaseKeysFrame = defineFrame(17, 'leaseKeys', {
  requestId,
  ...leaseFields,
  keys: rowListField(defineRow('key', { key }), wireLimits.pageRecordsMax),
  more: boolean,
});
export type LeaseKeysResponse = FrameValue<typeof leaseKeysFrame>;

const leaseTimeFields = { leaseId: positiveUint, remainingMs: count, holdsTtlKeys: boolean };
export type LeaseTime = FieldValues<typeof leaseTimeFields>;

const leaseTimesFrame = defineFrame(25, 'leaseTimes', {
  requestId,
  /** The cluster's format level, from which a client learns whether it can grant TTL leases. */
  formatLevel: count,
  /** It omits a lease that has ended, and an ordinary lease that no longer holds the given key. */
  leases: rowListField(defineRow('lease', leaseTimeFields), wireLimits.leaseTimesMax),
});
export type LeaseTimesResponse = FrameValue<typeof leaseTimesFrame>;

const memberSummaryFields = {
  nodeId,
  address: ascii(fieldLimits.addressLengthMax),
  role: memberRoleField,
  isLeader: boolean,
  /** The member's replication lag in entries. */
  entriesBehind: count,
  /** A warning about the member, or what it is waiting for; empty if it is healthy. */
  trouble: message,
};
export type MemberSummary = FieldValues<typeof memberSummaryFields>;

const membersFrame = defineFrame(18, 'members', {
  requestId,
  members: rowListField(defineRow('member', memberSummaryFields), fieldLimits.membersMax),
});

/** The membership change is committed, and applied on the responding node. */
const memberChangedFrame = defineFrame(19, 'memberChanged', { requestId });

/** The joining node has been added as a member. */
const joinResponse = defineFrame(20, 'joined', {
  requestId,
  publicKey: bytes(32, 32),
  /** Encrypted with a key that only the joining node and the leader can derive. */
  sealed: bytes(4 * entryLimits.bootstrapBytesMax, 28),
});
export type JoinResponse = FrameValue<typeof joinResponse>;

/** One page of the access table. Only the requested section has items. */
const accessPageFrame = defineFrame(21, 'accessPage', {
  requestId,
  version: count,
  isEnabled: boolean,
  users: rowListField(userRow, wireLimits.pageRecordsMax),
  roles: rowListField(roleRow, wireLimits.pageRecordsMax),
  tokens: rowListField(tokenRow, wireLimits.pageRecordsMax),
  /** The responding node's recent callers that match no user. They always fit in one page. */
  callers: rowListField(callerRow, listedCallersMax),
  more: boolean,
});
export type AccessPage = FrameValue<typeof accessPageFrame>;

const accessExplanationFrame = defineFrame(22, 'accessExplained', {
  requestId,
  isAllowed: boolean,
  reason: message,
  /** The roles and grants that give the right. */
  roles: roleNamesField,
  grants: rowListField(roleGrantRow, explainedGrantsMax),
});
export type AccessExplanation = FrameValue<typeof accessExplanationFrame>;

/** The response to `whoami`. */
const identityFrame = defineFrame(23, 'identity', {
  requestId,
  isEnabled: boolean,
  principal: ascii(kvLimits.principalBytesMax),
  user: optional(accessNameField),
  exists: boolean,
  roles: roleNamesField,
  tokenId: optional(tokenIdField),
  /** 0 without a token, or if it never expires. */
  expiresMs: count,
  /** The node's wall clock, by which it checks whether tokens have expired. */
  wallTimeMs: count,
});
export type IdentityResponse = FrameValue<typeof identityFrame>;

const loginResponse = defineFrame(24, 'loggedIn', { requestId, token: ascii(255), expiresMs: count });

export const serverFrames = {
  hello: serverHelloFrame,
  leader: leaderNoticeFrame,
  readRoute: readRouteFrame,
  error: errorFrame,
  written: writeResponse,
  getResponse,
  page: rangeResponse,
  counted: countResponse,
  status: statusFrame,
  pong: pongFrame,
  streamData: streamDataFrame,
  streamEnd: streamEndFrame,
  formatRaised: formatUpgradedFrame,
  transacted: transactionResponse,
  changesResponse,
  revisionAtResponse,
  leases: leasesFrame,
  leaseKeys: leaseKeysFrame,
  leaseTimes: leaseTimesFrame,
  members: membersFrame,
  memberChanged: memberChangedFrame,
  joined: joinResponse,
  accessPage: accessPageFrame,
  accessExplained: accessExplanationFrame,
  identity: identityFrame,
  loggedIn: loginResponse,
  inspection: inspectionFrame,
} as const;

export type ServerFrame = FrameValue<(typeof serverFrames)[keyof typeof serverFrames]>;

/** The frames that belong to a connection or a stream. */
const nonResponseKinds = ['hello', 'leader', 'readRoute', 'pong', 'streamData', 'streamEnd'] as const;
const nonResponseKindSet: ReadonlySet<string> = new Set(nonResponseKinds);

/** The single response to a request. */
export type ResponseFrame = Exclude<ServerFrame, { kind: (typeof nonResponseKinds)[number] }>;

export function isResponseFrame(given: ServerFrame): given is ResponseFrame {
  return !nonResponseKindSet.has(given.kind);
}
