// The engine's request types, and two stateless tables that describe each kind of request and operation.
// Their types require an entry for every kind, so a new kind does not compile until it is described here.

import type { ByteString } from '../../base/bytes.js';
import { assertDefined } from '../../base/assert.js';
import type { KvorumError } from '../../base/errors.js';
import type { ClientOperation, Condition, Guard, SessionHeader, TransactionOperation } from '../../kv/commands.js';
import { commandLevels, formatLevels, findNewestFeature } from '../../kv/format-level.js';
import { changeAccessCodec } from '../../wire/commands/access.js';
import { encodeTransaction, transactionBytes } from '../../wire/commands/transactions.js';
import type { OutgoingFrame } from '../../wire/clients/request-codec.js';
import { onlyCopiedLeasesLevel, type ClientFrame, type ReadFrame } from '../../wire/clients/requests.js';
import type { ResponseFrame } from '../../wire/clients/responses.js';

/**
 * `leader`: the leader, unless it is busy or missing. `nearest`: the connected node with the lowest latency.
 * `leaderOnly`: only the leader. `leaderOrFaster`: like `leader`, but linearizable reads go to a follower
 * that is measurably faster, or that a busy leader has assigned.
 */
export type ReadFrom = 'leader' | 'nearest' | 'leaderOnly' | 'leaderOrFaster';

/** A request that has the fields of its frame, except those that each attempt sets. */
type RequestFromFrame<Kind extends ClientFrame['kind']> = Kind extends unknown
  ? Omit<Extract<ClientFrame, { kind: Kind }>, 'requestId' | 'timeoutMs'>
  : never;

interface ReadRequestBase extends Pick<ReadFrame, 'consistency' | 'revision' | 'minRevision'> {
  readonly readFrom: ReadFrom;
}

type NonTransactionReadKind = Exclude<ReadFrame['kind'], 'readTransaction'>;

/** A read, as wire/clients/requests.ts declares it. One that returns a list returns one page. */
export type EngineRead<Kind extends NonTransactionReadKind = NonTransactionReadKind> = RequestFromFrame<Kind> &
  ReadRequestBase;

export type EngineGet = EngineRead<'get'>;
export type EngineRange = EngineRead<'range'>;
export type EngineChangeMember = RequestFromFrame<'changeMember'>;
export type EngineJoin = RequestFromFrame<'join'>;

export interface EngineWrite {
  readonly kind: 'write';
  /** The engine keeps the operation until the write completes, so its bytes must not change. */
  readonly operation: ClientOperation;
  readonly guard?: Guard;
}

/** A transaction, whose response has the results of its steps. */
export interface EngineTransaction {
  readonly kind: 'transaction';
  /** As `EngineWrite.operation`. */
  readonly operation: TransactionOperation;
  readonly guard?: Guard;
}

/** A transaction that writes nothing in either branch. */
export interface EngineReadTransaction extends ReadRequestBase {
  readonly kind: 'readTransaction';
  readonly operation: TransactionOperation;
}

/** The status of one node; without `endpoint`, of the leader or else any node. */
export interface EngineStatus {
  readonly kind: 'status';
  /** host:port of an endpoint or of a member. */
  readonly endpoint?: string;
  /** Has the node at `endpoint` fetch this member's status instead. */
  readonly nodeId?: string;
}

/** Inspects the member `nodeId` through the node at `endpoint`. */
export type EngineInspect = RequestFromFrame<'inspect'> & { readonly endpoint: string };

/** Upgrades the cluster to this format level. The node at `endpoint` must be the leader. */
export interface EngineUpgradeFormat {
  readonly kind: 'raiseFormat';
  readonly level: number;
  readonly endpoint: string;
}

export type EngineRequest =
  | EngineWrite
  | EngineTransaction
  | EngineReadTransaction
  | EngineRead
  | EngineStatus
  | EngineInspect
  | EngineUpgradeFormat
  | RequestFromFrame<'members' | 'changeMember' | 'join' | 'login'>;

export type RequestKind = EngineRequest['kind'];

/** The response type of each request kind. A conflict is a result, not an error: `written` with that code. */
export type EngineResponses = {
  readonly [Kind in RequestKind]: Extract<ResponseFrame, { kind: (typeof traitsByRequestKind)[Kind]['responseKind'] }>;
};

export type EngineResult = EngineResponses[RequestKind];

/** Called exactly once, never before `submit` has returned. */
export type EngineCallback = (result: EngineResult | KvorumError) => void;

/**
 * The class of a request. `write`: carries a stamp (session and sequence number). `read`: any node that is
 * recent enough may serve it. `status`: concerns the node that receives it, leader or not.
 */
export type RequestCategory = 'write' | 'read' | 'status';

export type RequestFrame = OutgoingFrame & { readonly requestId: number };

export interface RequestTraits<Request extends EngineRequest> {
  readonly category: RequestCategory;
  /** Whether the request changes state, so that an attempt without a response may have taken effect. */
  readonly isMutation: boolean;
  /** The frame kind of its response. */
  readonly responseKind: ResponseFrame['kind'];
  /** An estimate of the frame's size without its fixed part. */
  sizeBytes(request: Request): number;
  readFrom(request: Request): ReadFrom;
  /** The node must be up to date with the cluster. */
  needsLatestState(request: Request): boolean;
  /** The node must have reached at least the revision that the client knows. */
  needsSeenRevision(request: Request): boolean;
  /** The lowest format level at which a node can decode it. */
  requiredFormatLevel(request: Request): number;
  /** The address of the only node that can serve it, if there is one. */
  endpoint(request: Request): string | undefined;
  /** The frame of one attempt. All attempts of a write carry the same `stamp`. */
  buildFrame(request: Request, requestId: number, timeoutMs: number, stamp: SessionHeader | undefined): RequestFrame;
}

const writeTraits = {
  category: 'write',
  isMutation: true,
  sizeBytes: ({ operation }: EngineWrite | EngineTransaction): number =>
    operationTraits(operation).sizeBytes(operation),
  readFrom: (): ReadFrom => 'leaderOnly',
  needsLatestState: (): boolean => false,
  needsSeenRevision: (): boolean => false,
  requiredFormatLevel: (request: EngineWrite | EngineTransaction): number => commandLevels[findNewestFeature(request)],
  endpoint: (): undefined => undefined,
  buildFrame: (
    { operation, guard }: EngineWrite | EngineTransaction,
    requestId: number,
    timeoutMs: number,
    stamp: SessionHeader | undefined,
  ): RequestFrame => {
    const session = assertDefined(stamp, 'the session stamp of a write in flight');
    return { kind: 'write', requestId, timeoutMs, session, operation, guard };
  },
} as const;

const readTraits = {
  category: 'read',
  isMutation: false,
  readFrom: ({ readFrom, consistency }: ReadRequestBase): ReadFrom =>
    consistency.kind === 'leaderLease' ? 'leaderOnly' : readFrom,
  needsLatestState: ({ consistency }: ReadRequestBase): boolean => consistency.kind === 'linearizable',
  needsSeenRevision: ({ consistency, minRevision }: ReadRequestBase): boolean =>
    consistency.kind === 'linearizable' || minRevision > 0,
  endpoint: (): undefined => undefined,
} as const;

/** The rule of a read that needs format level `level`. `bytes` is the size of its keys. */
function baseReadTraits<Response extends ResponseFrame['kind'], Request = unknown>(
  responseKind: Response,
  level: number,
  sizeBytes: (request: Request) => number = () => 0,
) {
  return {
    ...readTraits,
    responseKind,
    sizeBytes,
    requiredFormatLevel: () => level,
    buildFrame: (
      { readFrom: _readFrom, ...request }: EngineRead,
      requestId: number,
      timeoutMs: number,
    ): RequestFrame => ({
      ...request,
      requestId,
      timeoutMs,
    }),
  };
}

/**
 * Membership requests are retried on the next leader, which gives the same response to a repeated request.
 */
const memberRequestTraits = {
  category: 'read',
  isMutation: false,
  sizeBytes: (): number => 0,
  readFrom: (): ReadFrom => 'leaderOnly',
  needsLatestState: (): boolean => false,
  needsSeenRevision: (): boolean => false,
  requiredFormatLevel: (): number => formatLevels.min,
  endpoint: (): undefined => undefined,
} as const;

/** Requests that may name the node that they are sent to. */
const statusTraits = {
  ...memberRequestTraits,
  category: 'status',
  readFrom: (): ReadFrom => 'leader',
  endpoint: ({ endpoint }: Extract<EngineRequest, { kind: 'status' | 'inspect' | 'raiseFormat' }>) => endpoint,
} as const;

const traitsByRequestKind = {
  write: { ...writeTraits, responseKind: 'written' },
  transaction: { ...writeTraits, responseKind: 'transacted' },
  readTransaction: {
    ...readTraits,
    responseKind: 'transacted',
    sizeBytes: ({ operation }) => transactionBytes(operation),
    requiredFormatLevel: (request) => commandLevels[findNewestFeature(request)],
    buildFrame: ({ consistency, revision, minRevision, operation }, requestId, timeoutMs) => ({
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
    ...baseReadTraits('getResponse', formatLevels.min, keyBytes),
    // Written out, because copying with a spread is slower.
    buildFrame: ({ consistency, revision, minRevision, key }, requestId, timeoutMs) => ({
      kind: 'get',
      requestId,
      timeoutMs,
      consistency,
      revision,
      minRevision,
      key,
    }),
  },
  range: baseReadTraits('page', formatLevels.min, rangeBytes),
  count: baseReadTraits('counted', formatLevels.min, rangeBytes),
  // History came with the format level of compaction.
  history: baseReadTraits('changesResponse', commandLevels.compact, keyBytes),
  changes: baseReadTraits('changesResponse', commandLevels.compact, rangeBytes),
  revisionAt: baseReadTraits('revisionAtResponse', commandLevels.compact),
  leases: baseReadTraits('leases', commandLevels.grantLease),
  leaseKeys: baseReadTraits(
    'leaseKeys',
    commandLevels.grantLease,
    ({ after }: EngineRead<'leaseKeys'>) => after.length,
  ),
  leaseTimes: {
    ...baseReadTraits('leaseTimes', commandLevels.ttlLease, ({ leases }: EngineRead<'leaseTimes'>) =>
      leases.reduce((bytes, { key }) => bytes + key.length + 16, 0),
    ),
    requiredFormatLevel: ({ onlyCopied }) =>
      onlyCopied === undefined ? commandLevels.ttlLease : onlyCopiedLeasesLevel,
  },
  listAccess: baseReadTraits('accessPage', commandLevels.changeAccess),
  explainAccess: baseReadTraits('accessExplained', commandLevels.changeAccess),
  whoami: baseReadTraits('identity', commandLevels.changeAccess),
  status: {
    ...statusTraits,
    responseKind: 'status',
    buildFrame: ({ nodeId }, requestId, timeoutMs) => ({
      kind: 'status',
      requestId,
      timeoutMs,
      wantsPlacement: true,
      wantsWarnings: true,
      ...(nodeId === undefined ? {} : { nodeId }),
    }),
  },
  inspect: {
    ...statusTraits,
    responseKind: 'inspection',
    buildFrame: ({ endpoint: _endpoint, ...request }, requestId, timeoutMs) => ({ ...request, requestId, timeoutMs }),
  },
  raiseFormat: {
    ...statusTraits,
    isMutation: true,
    responseKind: 'formatRaised',
    buildFrame: ({ level }, requestId, timeoutMs) => ({ kind: 'raiseFormat', requestId, timeoutMs, level }),
  },
  members: {
    ...memberRequestTraits,
    responseKind: 'members',
    buildFrame: (request, requestId, timeoutMs) => ({ ...request, requestId, timeoutMs }),
  },
  changeMember: {
    ...memberRequestTraits,
    isMutation: true,
    responseKind: 'memberChanged',
    buildFrame: (request, requestId, timeoutMs) => ({ ...request, requestId, timeoutMs }),
  },
  join: {
    ...memberRequestTraits,
    isMutation: true,
    responseKind: 'joined',
    buildFrame: (request, requestId, timeoutMs) => ({ ...request, requestId, timeoutMs }),
  },
  // Retrying a login may create an extra token. That is harmless: nobody receives the token, and it expires.
  login: {
    ...memberRequestTraits,
    responseKind: 'loggedIn',
    requiredFormatLevel: () => commandLevels.login,
    buildFrame: (request, requestId, timeoutMs) => ({ ...request, requestId, timeoutMs }),
  },
} satisfies { readonly [Kind in RequestKind]: RequestTraits<Extract<EngineRequest, { kind: Kind }>> };

export function requestTraits(request: EngineRequest): RequestTraits<EngineRequest> {
  return traitsByRequestKind[request.kind] as RequestTraits<EngineRequest>;
}

export interface OperationTraits<Operation extends ClientOperation> {
  /** Bytes of keys and values. */
  sizeBytes(operation: Operation): number;
  /** The operation's precondition; it fails with CONFLICT if that does not hold. */
  condition(operation: Operation): Condition | undefined;
}

const traitsByOperationKind = {
  put: {
    sizeBytes: ({ key, value }) => key.length + value.length,
    condition: ({ condition }) => condition,
  },
  delete: {
    sizeBytes: keyBytes,
    condition: ({ condition }) => condition,
  },
  deleteRange: { sizeBytes: rangeBytes, condition: () => undefined },
  closeSession: { sizeBytes: () => 0, condition: () => undefined },
  transaction: { sizeBytes: transactionBytes, condition: () => undefined },
  compact: { sizeBytes: () => 0, condition: () => undefined },
  raiseRevision: { sizeBytes: () => 0, condition: () => undefined },
  beginRevisions: { sizeBytes: () => 0, condition: () => undefined },
  grantLease: { sizeBytes: () => 0, condition: () => undefined },
  keepLeases: { sizeBytes: ({ leaseIds }) => 8 * leaseIds.length, condition: () => undefined },
  revokeLease: { sizeBytes: () => 0, condition: () => undefined },
  changeAccess: { sizeBytes: (operation) => changeAccessCodec.sizeBytes(operation), condition: () => undefined },
} satisfies {
  readonly [Kind in ClientOperation['kind']]: OperationTraits<Extract<ClientOperation, { kind: Kind }>>;
};

export function operationTraits(operation: ClientOperation): OperationTraits<ClientOperation> {
  return traitsByOperationKind[operation.kind] as OperationTraits<ClientOperation>;
}

function keyBytes({ key }: { key: ByteString }): number {
  return key.length;
}

function rangeBytes({ start, end }: { start: ByteString; end: ByteString | undefined }): number {
  return start.length + (end?.length ?? 0);
}
