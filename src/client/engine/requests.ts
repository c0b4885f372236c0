// The engine's request types, and two stateless tables that describe each kind of request and operation.
// Their types require an entry for every kind, so a new kind does not compile until it is described here.

import type { ByteString } from '../../base/bytes.js';
import { defined } from '../../base/assert.js';
import type { KvorumError } from '../../base/errors.js';
import type {
  ClientOperation,
  Condition,
  Guard,
  LeaseId,
  Revision,
  SessionHeader,
  TransactionOperation,
} from '../../kv/commands.js';
import { commandLevels, formatLevels, newestFeatureOf } from '../../kv/format-level.js';
import { changeAccessCodec } from '../../wire/commands/access.js';
import { encodeTransaction, transactionBytes } from '../../wire/commands/transactions.js';
import type { OutgoingFrame } from '../../wire/clients/request-codec.js';
import type {
  ChangeMemberRequest,
  ExplainAccessRequest,
  JoinRequest,
  ListAccessRequest,
  LoginRequest,
} from '../../wire/clients/requests.js';
import type { Consistency } from '../../wire/clients/consistency.js';
import type {
  AccessExplanation,
  AccessPage,
  ChangesResponse,
  CountResponse,
  FormatRaisedResponse,
  GetResponse,
  IdentityResponse,
  JoinResponse,
  LoginResponse,
  LeaseKeysResponse,
  LeasesResponse,
  MemberChangedResponse,
  MembersResponse,
  RangeResponse,
  RevisionAtResponse,
  StatusResponse,
  TransactionResponse,
  WriteResponse,
} from '../../wire/clients/responses.js';

/**
 * `leader`: the leader, unless it is busy or missing. `nearest`: the connected node with the lowest latency.
 * `leaderOnly`: only the leader. `leaderOrQuicker`: like `leader`, but linearizable reads go to a follower
 * that is measurably faster.
 */
export type ReadFrom = 'leader' | 'nearest' | 'leaderOnly' | 'leaderOrQuicker';

interface Read {
  readonly consistency: Consistency;
  readonly revision: Revision;
  readonly minRevision: Revision;
  readonly readFrom: ReadFrom;
}

export interface EngineWrite {
  readonly kind: 'write';
  /** The engine keeps the operation until the write completes, so its bytes must not change. */
  readonly operation: ClientOperation;
  readonly guard?: Guard;
  /**
   * Sent ahead of queued writes, and accepted above the limits on pending requests, so the caller must bound these
   * writes. For lease renewals on an engine that many callers share.
   */
  readonly isUrgent?: boolean;
}

/** A transaction, whose response has the results of its steps. */
export interface EngineTransaction {
  readonly kind: 'transaction';
  /** As `EngineWrite.operation`. */
  readonly operation: TransactionOperation;
  readonly guard?: Guard;
}

/** A transaction that writes nothing in either branch. */
export interface EngineReadTransaction extends Read {
  readonly kind: 'readTransaction';
  readonly operation: TransactionOperation;
}

export interface EngineGet extends Read {
  readonly kind: 'get';
  readonly key: ByteString;
}

/** One page of a range. */
export interface EngineRange extends Read {
  readonly kind: 'range';
  readonly start: ByteString;
  readonly end: ByteString | undefined;
  readonly limit: number;
  readonly reverse: boolean;
  readonly keysOnly: boolean;
}

export interface EngineCount extends Read {
  readonly kind: 'count';
  readonly start: ByteString;
  readonly end: ByteString | undefined;
}

/** One page of a key's history up to `revision`, newest change first. */
export interface EngineKeyHistory extends Read {
  readonly kind: 'history';
  readonly key: ByteString;
  readonly limit: number;
}

/** One page of the changes after a position and up to `revision`, in order. */
export interface EngineChanges extends Read {
  readonly kind: 'changes';
  readonly start: ByteString;
  readonly end: ByteString | undefined;
  readonly afterRevision: Revision;
  readonly afterSub: number;
  readonly limit: number;
}

export interface EngineRevisionAt extends Read {
  readonly kind: 'revisionAt';
  readonly wallTimeMs: number;
}

/** One page of leases after an id. */
export interface EngineLeases extends Read {
  readonly kind: 'leases';
  readonly after: LeaseId;
  readonly limit: number;
}

/** One page of a lease's keys after a key. */
export interface EngineLeaseKeys extends Read {
  readonly kind: 'leaseKeys';
  readonly leaseId: LeaseId;
  readonly after: ByteString;
  readonly limit: number;
}

/** The status of one node; without `endpoint`, of the leader or else any node. */
export interface EngineStatus {
  readonly kind: 'status';
  /** host:port of an endpoint or of a member. */
  readonly endpoint?: string;
  /** Has the node at `endpoint` fetch this member's status instead. */
  readonly nodeId?: string;
}

/** Upgrades the cluster to this format level. The node at `endpoint` must be the leader. */
export interface EngineRaiseFormat {
  readonly kind: 'raiseFormat';
  readonly level: number;
  readonly endpoint: string;
}

/** The member list, as the leader sees it. */
export interface EngineMembers {
  readonly kind: 'members';
}

export interface EngineChangeMember extends Omit<ChangeMemberRequest, 'kind' | 'requestId' | 'timeoutMs'> {
  readonly kind: 'changeMember';
}

export interface EngineJoin extends Omit<JoinRequest, 'kind' | 'requestId' | 'timeoutMs'> {
  readonly kind: 'join';
}

/** One page of users, roles or tokens. */
export interface EngineListAccess
  extends Read, Pick<ListAccessRequest, 'kind' | 'section' | 'after' | 'user'> {}

export interface EngineExplainAccess
  extends Read, Pick<ExplainAccessRequest, 'kind' | 'user' | 'right' | 'start' | 'end'> {}

export interface EngineWhoami extends Read {
  readonly kind: 'whoami';
}

export type EngineLogin = Pick<LoginRequest, 'kind' | 'user' | 'password'>;

export type EngineRequest =
  | EngineWrite
  | EngineTransaction
  | EngineReadTransaction
  | EngineGet
  | EngineRange
  | EngineCount
  | EngineStatus
  | EngineRaiseFormat
  | EngineKeyHistory
  | EngineChanges
  | EngineRevisionAt
  | EngineLeases
  | EngineLeaseKeys
  | EngineMembers
  | EngineChangeMember
  | EngineJoin
  | EngineListAccess
  | EngineExplainAccess
  | EngineWhoami
  | EngineLogin;

export type RequestKind = EngineRequest['kind'];

/** The response type of each request kind. A conflict is a result, not an error: `written` with that code. */
export interface EngineResponses extends Record<RequestKind, { readonly kind: string }> {
  readonly write: WriteResponse;
  readonly transaction: TransactionResponse;
  readonly readTransaction: TransactionResponse;
  readonly get: GetResponse;
  readonly range: RangeResponse;
  readonly count: CountResponse;
  readonly status: StatusResponse;
  readonly raiseFormat: FormatRaisedResponse;
  readonly history: ChangesResponse;
  readonly changes: ChangesResponse;
  readonly revisionAt: RevisionAtResponse;
  readonly leases: LeasesResponse;
  readonly leaseKeys: LeaseKeysResponse;
  readonly members: MembersResponse;
  readonly changeMember: MemberChangedResponse;
  readonly join: JoinResponse;
  readonly listAccess: AccessPage;
  readonly explainAccess: AccessExplanation;
  readonly whoami: IdentityResponse;
  readonly login: LoginResponse;
}

export type EngineResult = EngineResponses[RequestKind];

/** Called exactly once, never before `submit` has returned. */
export type EngineDone = (result: EngineResult | KvorumError) => void;

/**
 * The class of a request. `write`: carries a stamp (session and sequence number). `read`: any node that is
 * recent enough may serve it. `status`: concerns the node that receives it, leader or not.
 */
export type Lane = 'write' | 'read' | 'status';

export type RequestFrame = OutgoingFrame & { readonly requestId: number };

export interface RequestRule<Request extends EngineRequest> {
  readonly lane: Lane;
  /** Whether the request changes state, so that an attempt without a response may have taken effect. */
  readonly takesEffect: boolean;
  /** The frame kind of its response. */
  readonly responseKind: EngineResponses[Request['kind']]['kind'];
  /** An estimate of the frame's size without its fixed part. */
  bytes(request: Request): number;
  readFrom(request: Request): ReadFrom;
  /** The node must be up to date with the cluster. */
  readsNewest(request: Request): boolean;
  /** The node must have reached at least the revision that the client knows. */
  readsRecent(request: Request): boolean;
  /** The lowest format level at which a node can decode it. */
  level(request: Request): number;
  /** The address of the only node that can serve it, if there is one. */
  endpoint(request: Request): string | undefined;
  /** The frame of one attempt. All attempts of a write carry the same `stamp`. */
  frame(
    request: Request,
    requestId: number,
    timeoutMs: number,
    stamp: SessionHeader | undefined,
  ): RequestFrame;
}

const writing = {
  lane: 'write',
  takesEffect: true,
  bytes: ({ operation }: EngineWrite | EngineTransaction): number =>
    operationRule(operation).bytes(operation),
  readFrom: (): ReadFrom => 'leaderOnly',
  readsNewest: (): boolean => false,
  readsRecent: (): boolean => false,
  level: (request: EngineWrite | EngineTransaction): number => commandLevels[newestFeatureOf(request)],
  endpoint: (): undefined => undefined,
  frame: (
    { operation, guard }: EngineWrite | EngineTransaction,
    requestId: number,
    timeoutMs: number,
    stamp: SessionHeader | undefined,
  ): RequestFrame => {
    const session = defined(stamp, 'the session stamp of a write in flight');
    return { kind: 'write', requestId, timeoutMs, session, operation, guard };
  },
} as const;

const reading = {
  lane: 'read',
  takesEffect: false,
  readFrom: ({ readFrom, consistency }: Read): ReadFrom =>
    consistency.kind === 'leaderLease' ? 'leaderOnly' : readFrom,
  readsNewest: ({ consistency }: Read): boolean => consistency.kind === 'linearizable',
  readsRecent: ({ consistency, minRevision }: Read): boolean =>
    consistency.kind === 'linearizable' || minRevision > 0,
  level: (): number => formatLevels.min,
  endpoint: (): undefined => undefined,
} as const;

/**
 * Membership requests are retried on the next leader, which gives the same response to a repeated request.
 */
const ofMembers = {
  lane: 'read',
  takesEffect: false,
  bytes: (): number => 0,
  readFrom: (): ReadFrom => 'leaderOnly',
  readsNewest: (): boolean => false,
  readsRecent: (): boolean => false,
  level: (): number => formatLevels.min,
  endpoint: (): undefined => undefined,
} as const;

const ofAccess = {
  ...reading,
  bytes: (): number => 0,
  level: (): number => commandLevels.changeAccess,
  frame: (
    { readFrom: _readFrom, ...request }: EngineListAccess | EngineExplainAccess | EngineWhoami,
    requestId: number,
    timeoutMs: number,
  ): RequestFrame => ({ ...request, requestId, timeoutMs }),
} as const;

const requestRules = {
  write: { ...writing, responseKind: 'written' },
  transaction: { ...writing, responseKind: 'transacted' },
  readTransaction: {
    ...reading,
    responseKind: 'transacted',
    bytes: ({ operation }) => transactionBytes(operation),
    level: () => commandLevels.transaction,
    frame: ({ consistency, revision, minRevision, operation }, requestId, timeoutMs) => ({
      kind: 'readTransaction',
      requestId,
      timeoutMs,
      consistency,
      revision,
      minRevision,
      transaction: encodeTransaction(operation),
    }),
  },
  get: {
    ...reading,
    responseKind: 'got',
    bytes: ({ key }) => key.length,
    frame: ({ consistency, revision, minRevision, key }, requestId, timeoutMs) => ({
      kind: 'get',
      requestId,
      timeoutMs,
      consistency,
      revision,
      minRevision,
      key,
    }),
  },
  range: {
    ...reading,
    responseKind: 'page',
    bytes: rangeBytes,
    frame: (request, requestId, timeoutMs) => {
      const { consistency, revision, minRevision, start, end, limit, reverse, keysOnly } = request;
      const read = { requestId, timeoutMs, consistency, revision, minRevision };
      return { kind: 'range', ...read, start, end, limit, reverse, keysOnly };
    },
  },
  count: {
    ...reading,
    responseKind: 'counted',
    bytes: rangeBytes,
    frame: ({ consistency, revision, minRevision, start, end }, requestId, timeoutMs) => ({
      kind: 'count',
      requestId,
      timeoutMs,
      consistency,
      revision,
      minRevision,
      start,
      end,
    }),
  },
  history: {
    ...reading,
    responseKind: 'changed',
    bytes: ({ key }) => key.length,
    level: levelOfHistory,
    frame: ({ consistency, revision, minRevision, key, limit }, requestId, timeoutMs) => {
      const read = { requestId, timeoutMs, consistency, revision, minRevision };
      return { kind: 'history', ...read, key, limit };
    },
  },
  changes: {
    ...reading,
    responseKind: 'changed',
    bytes: rangeBytes,
    level: levelOfHistory,
    frame: (request, requestId, timeoutMs) => {
      const { consistency, revision, minRevision, start, end, afterRevision, afterSub, limit } = request;
      const read = { requestId, timeoutMs, consistency, revision, minRevision };
      return { kind: 'changes', ...read, start, end, afterRevision, afterSub, limit };
    },
  },
  revisionAt: {
    ...reading,
    responseKind: 'dated',
    bytes: () => 0,
    level: levelOfHistory,
    frame: ({ consistency, revision, minRevision, wallTimeMs }, requestId, timeoutMs) => {
      const read = { requestId, timeoutMs, consistency, revision, minRevision };
      return { kind: 'revisionAt', ...read, wallTimeMs };
    },
  },
  leases: {
    ...reading,
    responseKind: 'leases',
    bytes: () => 0,
    level: levelOfLeases,
    frame: ({ consistency, revision, minRevision, after, limit }, requestId, timeoutMs) => {
      const read = { requestId, timeoutMs, consistency, revision, minRevision };
      return { kind: 'leases', ...read, after, limit };
    },
  },
  leaseKeys: {
    ...reading,
    responseKind: 'leaseKeys',
    bytes: ({ after }) => after.length,
    level: levelOfLeases,
    frame: ({ consistency, revision, minRevision, leaseId, after, limit }, requestId, timeoutMs) => {
      const read = { requestId, timeoutMs, consistency, revision, minRevision };
      return { kind: 'leaseKeys', ...read, leaseId, after, limit };
    },
  },
  status: {
    lane: 'status',
    takesEffect: false,
    responseKind: 'status',
    bytes: () => 0,
    readFrom: () => 'leader',
    readsNewest: () => false,
    readsRecent: () => false,
    level: () => formatLevels.min,
    endpoint: ({ endpoint }) => endpoint,
    frame: ({ nodeId }, requestId, timeoutMs) => ({
      kind: 'status',
      requestId,
      timeoutMs,
      ...(nodeId === undefined ? {} : { nodeId }),
    }),
  },
  raiseFormat: {
    lane: 'status',
    takesEffect: true,
    responseKind: 'formatRaised',
    bytes: () => 0,
    readFrom: () => 'leader',
    readsNewest: () => false,
    readsRecent: () => false,
    level: () => formatLevels.min,
    endpoint: ({ endpoint }) => endpoint,
    frame: ({ level }, requestId, timeoutMs) => ({ kind: 'raiseFormat', requestId, timeoutMs, level }),
  },
  members: {
    ...ofMembers,
    responseKind: 'members',
    frame: (_request, requestId, timeoutMs) => ({ kind: 'members', requestId, timeoutMs }),
  },
  changeMember: {
    ...ofMembers,
    takesEffect: true,
    responseKind: 'memberChanged',
    frame: (request, requestId, timeoutMs) => ({ ...request, requestId, timeoutMs }),
  },
  join: {
    ...ofMembers,
    takesEffect: true,
    responseKind: 'joined',
    frame: (request, requestId, timeoutMs) => ({ ...request, requestId, timeoutMs }),
  },
  listAccess: { ...ofAccess, responseKind: 'accessPage' },
  explainAccess: { ...ofAccess, responseKind: 'accessExplained' },
  whoami: { ...ofAccess, responseKind: 'identity' },
  // Retrying a login may create an extra token. That is harmless: nobody receives the token, and it expires.
  login: {
    ...ofMembers,
    responseKind: 'loggedIn',
    level: () => commandLevels.login,
    frame: (request, requestId, timeoutMs) => ({ ...request, requestId, timeoutMs }),
  },
} satisfies { readonly [Kind in RequestKind]: RequestRule<Extract<EngineRequest, { kind: Kind }>> };

export function requestRule(request: EngineRequest): RequestRule<EngineRequest> {
  return requestRules[request.kind] as RequestRule<EngineRequest>;
}

export interface OperationRule<Operation extends ClientOperation> {
  /** Bytes of keys and values. */
  bytes(operation: Operation): number;
  /** The operation's precondition; it fails with CONFLICT if that does not hold. */
  condition(operation: Operation): Condition | undefined;
}

const operationRules = {
  put: {
    bytes: ({ key, value }) => key.length + value.length,
    condition: ({ condition }) => condition,
  },
  delete: {
    bytes: ({ key }) => key.length,
    condition: ({ condition }) => condition,
  },
  deleteRange: { bytes: rangeBytes, condition: () => undefined },
  closeSession: { bytes: () => 0, condition: () => undefined },
  transaction: { bytes: transactionBytes, condition: () => undefined },
  compact: { bytes: () => 0, condition: () => undefined },
  raiseRevision: { bytes: () => 0, condition: () => undefined },
  beginRevisions: { bytes: () => 0, condition: () => undefined },
  grantLease: { bytes: () => 0, condition: () => undefined },
  keepLeases: { bytes: ({ leaseIds }) => 8 * leaseIds.length, condition: () => undefined },
  revokeLease: { bytes: () => 0, condition: () => undefined },
  changeAccess: { bytes: (operation) => changeAccessCodec.size(operation), condition: () => undefined },
} satisfies {
  readonly [Kind in ClientOperation['kind']]: OperationRule<Extract<ClientOperation, { kind: Kind }>>;
};

export function operationRule(operation: ClientOperation): OperationRule<ClientOperation> {
  return operationRules[operation.kind] as OperationRule<ClientOperation>;
}

/** History requests need the format level that introduced compaction. */
function levelOfHistory(): number {
  return commandLevels.compact;
}

function levelOfLeases(): number {
  return commandLevels.grantLease;
}

function rangeBytes({ start, end }: { start: ByteString; end: ByteString | undefined }): number {
  return start.length + (end?.length ?? 0);
}
