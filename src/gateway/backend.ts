// The interface between a node and the protocol adapters that it serves (the HTTP and etcd APIs). An adapter
// translates its protocol into commands, queries and watches. It does not deal with leaders, sessions,
// retries or the wire encoding.

import type { ClientKind, Clock, Entropy, Timers, RemoteOrigin } from '../base/env.js';
import type { KvorumError } from '../base/errors.js';
import type { KvorumClient, Transaction, TransactionResult } from '../client/index.js';
import type { EngineRequest, EngineResponses } from '../client/internal.js';
import type { UserPermissions } from '../kv/access/permissions.js';
import type { LeaseId, Revision } from '../kv/commands.js';
import type { Requester } from '../server/access/authorizer.js';
import type { Rights } from '../server/access/rights.js';
import type { Principal as NodePrincipal } from '../server/api/caller.js';
import type { ScanLimits } from '../server/api/scans.js';
import type { Consistency } from '../wire/clients/consistency.js';
import type { ReadFrame } from '../wire/clients/requests.js';
import type { Member } from '../wire/clients/responses.js';
import type { NodeHealth, NodeStatus } from '../wire/clients/status.js';
import type { WatchFrame, WatchRequest } from '../wire/clients/watches.js';
import type { LocalCalls } from './local-calls.js';

export type { Requester, Rights, WatchRequest };

export interface Principal extends NodePrincipal {
  /** The client's address, for the audit log and per-address limits. Absent or empty for this machine. */
  readonly address?: string | undefined;
  /** One object for each client connection. The requests of different connections take turns. */
  readonly connection?: RemoteOrigin | undefined;
}

/** Who makes a call, and for how long. */
export interface BackendCallOptions {
  /** From the connection's certificate (`toPrincipal`) or a verified token, never from a plain header. */
  readonly principal: Principal;
  /** 1 .. 2^31-1. Default 10,000. */
  readonly timeoutMs?: number | undefined;
  /** Fails the call with `ABORTED`. A command that was already sent then has the outcome `unknown`. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * A change to the cluster. `write` takes any operation but a transaction: put, delete, deleteRange, compact,
 * grantLease, keepLeases and revokeLease. The adapter validates keys, values and limits first, and must not
 * change the bytes until the call has settled.
 */
export type Command = Extract<EngineRequest, { kind: 'write' | 'transaction' | 'changeMember' }>;

/** The state that a query reads. */
export interface ReadConsistencyOptions {
  /** Default: linearizable. */
  readonly consistency?: Consistency | undefined;
  /** A past revision. Default 0: the latest. */
  readonly revision?: Revision | undefined;
  /** Waits until the node has applied this revision. Default 0. */
  readonly minRevision?: Revision | undefined;
  /** Has the leader serve the query. `members` and `leaderLease` queries always go to the leader. */
  readonly onLeader?: boolean | undefined;
}

type QueryKind = ReadFrame['kind'] | 'members';

/** A read. Those that return a list return one page of at most `limit` items and about 1 MiB. */
export type Query = {
  [Kind in QueryKind]: Omit<Extract<EngineRequest, { kind: Kind }>, keyof ReadConsistencyOptions | 'readFrom'> &
    ReadConsistencyOptions & { readonly scanLimits?: ScanLimits | undefined };
}[QueryKind];

export type { ScanLimits };

/** The result of a command or query. A failed condition is a result, with the code `CONFLICT`. */
export type RequestResult<Request extends Command | Query> = Omit<
  EngineResponses[Request['kind']],
  'requestId' | 'sessionSlot'
>;

/** `begun`, `changes`, `mark` (progress), `resync` or `entries`. */
export type WatchEvent = WatchFrame;

/** The connection or call that several watches send to. */
export interface WatchTransport {
  /** While it is false, its watches get no events, whatever their credit. */
  readonly isWritable: boolean;
  /**
   * If true, its watches get no periodic `mark` unless the node is stalled, and they may get no `begun`. A watch that is
   * not accepted at once still gets a call when it is, possibly without events. Default false.
   */
  readonly ignoresProgress?: boolean;
  /** Resolves when it is writable, or its watches have been closed. */
  waitForDrain(): Promise<void>;
}

/** Receives a watch. It is called outside the node and never before `watch` returns, so it may call the backend. */
export interface WatchListener {
  /** The watches of one transport must have the same principal. */
  readonly transport?: WatchTransport | undefined;
  /** While it is true, new events are not held to be batched with later ones. */
  readonly isUrgent?: boolean;
  /**
   * The next events, in order. Readers of the same events usually get the same array, by which its encoding can
   * be shared. It must not be changed. Pass `bytes` to `returnCredit` once they have left the process. `hasMore`
   * means that another call follows immediately, so the reader can send the events of both together.
   */
  onEvents(events: readonly WatchEvent[], bytes: number, hasMore: boolean): void;
  /**
   * Called once, last, unless the watch was closed. The backend does not resume a watch: after `UNAVAILABLE`
   * (a snapshot install, or the node stops) the caller may resume from its position on any node.
   */
  onEnd(error: KvorumError): void;
}

/** The methods do nothing once the watch has ended. */
export interface WatchHandle {
  /** Whether the node has already accepted the watch. If not, the reader's first call shows the outcome. */
  isAccepted(): boolean;
  /** Events that are held to be batched with later ones are delivered in the next ticks. */
  releaseHeldEvents(): void;
  /** Returns credit. A watch without credit gets no events, and catches up from history later. */
  returnCredit(bytes: number): void;
  /**
   * The revision through which the reader has received every change, if the watch is up to date with this node
   * at this moment. `undefined` while it is catching up, events are on their way, or the node is stalled.
   */
  syncedRevision(): Revision | undefined;
  close(): void;
}

/** What this node knows of its cluster now. It may be out of date. */
export interface ClusterInfo {
  readonly clusterId: string;
  readonly nodeId: string;
  readonly leaderId: string | undefined;
  /** How long this node has known no leader; 0 while it knows one. */
  readonly leaderlessMs: number;
  readonly term: number;
  /** The latest revision that this node has applied. */
  readonly revision: Revision;
  /** The oldest readable revision; 0 if nothing is compacted. */
  readonly compactedRevision: Revision;
  /** The oldest revision at which a watch can start on this node. */
  readonly oldestWatchRevision: Revision;
  readonly formatLevel: number;
}

export interface LoginResult {
  readonly token: string;
  /** Unix milliseconds. */
  readonly expiresMs: number;
}

export interface LoginOptions {
  /** Extends the login while it is used, as etcd does, if the cluster's format level allows it. */
  readonly isSliding?: boolean | undefined;
  /** How long the login may wait behind others. Default 10,000. */
  readonly timeoutMs?: number | undefined;
}

/** Adapters take time and randomness from here, so that the simulator can run them. */
export interface BackendEnv {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly entropy: Entropy;
}

export type TransactionRunner = (transaction: Transaction) => Promise<TransactionResult>;

/**
 * One node's service to its adapters. Every promise rejects with a `KvorumError`, whose `outcome` says whether
 * a command may have taken effect.
 */
export interface Backend {
  /** Each API reports its calls here, so that the usage has those that send no request. */
  readonly localCalls: Pick<LocalCalls, 'mark' | 'onEnded'>;

  readonly env: BackendEnv;

  /**
   * Applies a command at most once, whichever node leads, and retries it across a failover until its timeout.
   * After the outcome `unknown` the adapter must not submit it again. The result may arrive before this node
   * has applied it: see `waitForRevision`. Rejects with `OVERLOADED` while the user has 64 MiB of
   * pending writes.
   */
  execute<Request extends Command>(command: Request, call: BackendCallOptions): Promise<RequestResult<Request>>;

  /** Reads on this node. A query that the node cannot serve at the moment is retried until its timeout. */
  query<Request extends Query>(query: Request, call: BackendCallOptions): Promise<RequestResult<Request>>;

  /** ReadIndex: resolves with this node's revision once it has applied all writes completed before the call. */
  readIndex(call: BackendCallOptions): Promise<Revision>;

  /**
   * Waits like `readIndex`, but without a read, so it needs no principal, and any number of calls can wait for an
   * election at no cost. Rejects with `TIMEOUT`, or with `UNAVAILABLE` if the node stops or replaces its data.
   */
  awaitReadBarrier(timeoutMs: number): Promise<void>;

  /** Resolves once this node has applied `revision`, which must be committed, as that of a command's result is. */
  waitForRevision(revision: Revision, call: BackendCallOptions): Promise<void>;

  /** Opens a watch on this node, with a window of `creditBytes` (1 .. 16 MiB) of unconsumed events. */
  watch(request: WatchRequest, principal: Principal, creditBytes: number, reader: WatchListener): WatchHandle;

  /**
   * Streams a backup file from this node, with every write that completed before the call. The timeout applies to
   * the wait for each chunk. The backup starts with the first read, and is released when the loop ends.
   */
  backup(call: BackendCallOptions): AsyncIterable<Uint8Array>;

  /**
   * Lends the principal's client, for what the client library builds on commands: TTL keys, transaction
   * documents, locks and cluster status. It shares its session and limits with `execute`. `use` must not close
   * the client or open streams on it, and must leave nothing running on it when its promise settles. If
   * `runTransaction` is given, the client's `txn` calls it instead of sending the transaction.
   */
  withClient<T>(
    principal: Principal,
    use: (client: KvorumClient) => Promise<T>,
    runTransaction?: TransactionRunner,
  ): Promise<T>;

  /**
   * The principal of a bearer token. Rejects with `DENIED` for an unknown, revoked or expired token, which must
   * never fall back to another identity. `address` is the client's, and empty for this machine.
   */
  authenticate(token: string, address: string): Promise<Principal>;

  /**
   * Exchanges a password for a token of one hour, through the leader. Rejects with the same `DENIED` for an
   * unknown user and a wrong password, and with `OVERLOADED` after repeated failures from `address`.
   */
  login(user: string, password: string, address: string, options?: LoginOptions): Promise<LoginResult>;

  /**
   * Counts the principal's token as in use by an open stream, until the returned function is called. `onEnded` is
   * called, outside the node, if the token is revoked or expires before that.
   */
  trackToken(principal: Principal, onEnded: () => void): () => void;

  /**
   * Rejects with `DENIED` unless the requester has the rights; `details.reason` is `token`, `user` or `right`.
   * Commands, queries and watches are authorized by the node. Call this before serving anything else, such as
   * `cluster` or `status`, which need the privilege `user`.
   */
  authorize(requester: Requester, rights: Rights): Promise<void>;

  /**
   * Counts a request in progress as a connection of its user, until the returned function is called. Throws
   * `OVERLOADED` if the user is at a connection or rate limit now. Without this call, the commands and
   * queries of a user at a rate limit are delayed instead.
   */
  admitRequest(principal: Principal, isWrite: boolean): () => void;

  /** Like `admitRequest`, but checks only the limit on connections. */
  registerConnection(principal: Principal): () => void;

  /** Whether the principal is a user with valid credentials, as this node knows it now. */
  classifyClient(principal: Principal): ClientKind;

  /** Whether access control is on, as this node knows it. It may be `undefined` while the node is not a running member. */
  isAccessEnabled(): boolean | undefined;

  /** What the principal's roles allow, as this node knows it; `undefined` if it is not a user. */
  getPermissions(principal: Principal): UserPermissions | undefined;

  /** Cheap enough for every request. `undefined` while the node is not a running member. */
  cluster(): ClusterInfo | undefined;

  /** The members that are advertised to clients; empty while `cluster` returns `undefined`. */
  members(): readonly Member[];

  /** The approximate wall-clock time of a revision that this node has applied; `undefined` if it is not known. */
  writtenAtMs(revision: Revision): number | undefined;

  /** The TTL with which a lease was granted, if this node has applied the grant. It checks no rights. */
  findLeaseTtlMs(id: LeaseId): number | undefined;

  /** Notes the principal's address as that of the lease's last renewal, which must have succeeded. */
  recordRenewal(id: LeaseId, principal: Principal): void;

  /** Whether this node knows the lease as a TTL lease. It checks no rights. */
  isTtlLease(id: LeaseId): boolean;

  /** This node's own status. `health` is `undefined` while the node is not a running member. */
  status(): { readonly status: NodeStatus; readonly health: NodeHealth | undefined };

  /** Resolves with `undefined` if the node can serve a linearizable read now, otherwise with the reason. */
  findUnreadyReason(): Promise<string | undefined>;
}
