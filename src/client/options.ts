// The options and results of the client's calls, as types, and the names of all options: an unknown name is
// refused, because a misspelt condition would be a write without one. Times end in Ms and are milliseconds;
// revisions are integers below 2^53. Optional fields also accept `undefined`, so that callers can pass
// through what they were not given. Names and bounds are checked in `arguments`.

import type { Revision } from '../kv/commands.js';
import type { NodeStatus } from '../wire/clients/status.js';
import type { Codec, CodecName } from './collections/codecs.js';
import type { ClientLimits } from './engine/limits.js';
import type { Entry } from './entry.js';

/**
 * A key, a value, or an end of a range: text, which is stored as UTF-8, or a view of bytes (Uint8Array,
 * Buffer, DataView and the like). What is given is taken as it is at the moment of the call.
 */
export type BytesLike = string | ArrayBufferView;

export interface CallOptions {
  /**
   * Gives up the call: it fails with ABORTED, and for a write that was sent with the outcome `unknown`.
   * Default: none.
   */
  readonly signal?: AbortSignal | undefined;
  /**
   * The call ends within this time, retries included. 1 .. 2^31-1; default 10,000 or what `connect` was
   * given.
   */
  readonly timeoutMs?: number | undefined;
}

/**
 * How a client proves itself over TLS, and whom it believes. `ca`, `cert` and `key` are PEM, as text or
 * bytes, or the path of a file of up to 1 MiB: text with `-----BEGIN` in it is PEM, all other text is a path.
 * They are read and checked as a whole before anything is dialed; what is wrong with them is CONFIG.
 *
 * With a certificate of a cluster, which has a URI such as `kvorum://shop/user/orders`, only nodes of that
 * cluster are believed, `kvorum://shop/node/…`, whatever their host names are. Otherwise a node's certificate
 * must be for the host that is dialed. One that is a user's is never believed.
 */
export interface TlsOptions {
  /** The authorities of the nodes' certificates, one after the other. Default: those that Node trusts. */
  readonly ca?: BytesLike | undefined;
  /**
   * The client's own certificate, with those between it and its authority behind it. That authority must be
   * in `ca`. With `key`, or neither. Default: none, for clusters that ask clients for no certificate.
   */
  readonly cert?: BytesLike | undefined;
  /** The private key of `cert`. */
  readonly key?: BytesLike | undefined;
  /** Of `key`, when it is encrypted. */
  readonly passphrase?: string | undefined;
  /**
   * The host that every node's certificate must be for, and that nodes are asked for (SNI): a name or an IP
   * address of at most 253 characters. Default: the host of each address.
   */
  readonly servername?: string | undefined;
}

export interface ConnectOptions {
  /**
   * Addresses of 1 .. 32 nodes with a port of 1 .. 65535: `host:port`, `wss://host:port` or `ws://host:port`.
   * The other members are found through them. One client dials all nodes in the same way: with TLS when `tls`
   * is given or an address begins with `wss://`, otherwise without. `ws://` next to either is refused.
   * Default: the comma-separated list in KVORUM_ENDPOINTS, with `tls` from the TLS variables unless it is given.
   */
  readonly endpoints?: readonly string[] | undefined;
  /**
   * Connect with TLS 1.2 or newer. A function is asked for the options at the start, and again before later
   * connections, so that certificates are renewed while the client runs; one that gives paths has the files
   * read anew. At most once a minute, and at most once a second after a handshake that failed. What cannot be
   * used then changes nothing and is a warning of the process (KvorumWarning). Default: no TLS, or, with
   * `wss://`, as `{}`.
   */
  readonly tls?: TlsOptions | (() => TlsOptions | Promise<TlsOptions>) | undefined;
  /** For reaching the leader, and the default of all calls. 1 .. 2^31-1; default 10,000. */
  readonly timeoutMs?: number | undefined;
  /** Gives up connecting. Without effect on the client once `connect` has resolved. Default: none. */
  readonly signal?: AbortSignal | undefined;
  /** Resolve at once and connect in the background; the first calls wait. Default false. */
  readonly lazy?: boolean | undefined;
  /**
   * Talk to `endpoints` only, and not to the addresses that the nodes give for each other: for clients that
   * reach the nodes through proxies or forwarded ports. List every node then. Default false.
   */
  readonly endpointsOnly?: boolean | undefined;
  /**
   * Let the process end although the client is not closed, whenever no call is under way. Default false: it
   * runs until `close`.
   */
  readonly allowExitOnIdle?: boolean | undefined;
  /** Single numbers of the client in place of its defaults. Default: those of `ClientLimits`. */
  readonly limits?: Partial<ClientLimits> | undefined;
}

/**
 * `linearizable`: the newest committed state, confirmed by a majority; the default. `leaderLease`: the same
 * as long as clocks are right, and faster where the cluster has that setting. `{ maxStalenessMs }`: no older
 * than this; 0 .. 2^31-1. `serializable`: any committed state, however old. At every level a client sees no
 * less than it has written or seen before.
 */
export type ConsistencyLevel =
  'linearizable' | 'leaderLease' | 'serializable' | { readonly maxStalenessMs: number };

export interface ReadOptions extends CallOptions {
  /** How new what is read must be. Default `linearizable`. */
  readonly consistency?: ConsistencyLevel | undefined;
  /**
   * Read the store as it was at this revision. 1 or more; default: the newest. Above the newest the read
   * fails with FUTURE_REVISION.
   */
  readonly revision?: Revision | undefined;
  /**
   * Wait until a node has this revision, and fail with TIMEOUT or UNAVAILABLE when it does not come. 1 or
   * more. Default: what this client has written or seen, for the weaker levels.
   */
  readonly minRevision?: Revision | undefined;
  /**
   * Which node is asked: the leader, or the one that answers fastest. Default: the leader, but for
   * linearizable reads a follower as long as the client measures it to be clearly quicker.
   */
  readonly readFrom?: 'leader' | 'nearest' | undefined;
}

/**
 * What a write can be guarded by: a lock, or what another process was told of one. The write is done only
 * while the lock is held as it was then: while its key is the one that was created at the revision `token`.
 */
export interface Guard {
  readonly key: string;
  readonly token: Revision;
}

export interface WriteOptions extends CallOptions {
  /**
   * Only while this lock is held; otherwise GUARD_FAILED, and nothing is changed. Whoever has lost a lock can
   * so write nothing, even where it does not know yet. Default: none.
   */
  readonly guard?: Guard | undefined;
}

export interface IncrementOptions extends WriteOptions {
  /** Tell what the key was before. Default false. */
  readonly previous?: boolean | undefined;
}

/** What a lease of this client tells of itself. */
export interface LeaseState {
  /** 1 .. 2^53-1, drawn at random. */
  readonly id: number;
  readonly ttlMs: number;
  /**
   * Aborts when the lease is revoked, has ended, or could not be kept for nine tenths of its time: before
   * anybody else can see what was written under it gone. A process that was suspended or held up learns of it
   * late: where that matters ask `isAlive`, and let the cluster judge by a guard.
   */
  readonly signal: AbortSignal;
  /** Looks at the clock: false from the moment on at which `signal` should have aborted. */
  readonly isAlive: boolean;
  /** How long it lives if it is never kept again, at least; 0 when it is not alive. */
  readonly remainingMs: number;
}

/** A lease, or the id of one that another client keeps. */
export type LeaseLike = number | Pick<LeaseState, 'id'>;

export interface PutOptions extends WriteOptions {
  /**
   * The key is deleted when this lease ends, unless it is written without it before. Otherwise
   * LEASE_NOT_FOUND when it has ended, DENIED when somebody else was granted it. Default: none, also if the
   * key had one.
   */
  readonly lease?: LeaseLike | undefined;
  /**
   * The key is deleted so long after it was written, and at most a twentieth and some seconds later. 1,000 ..
   * 2,592,000,000 (30 days). Not together with `lease`. Default: it stays.
   */
  readonly ttlMs?: number | undefined;
  /**
   * Only if the key's modRevision is this one, or, with 0, only if the key does not exist (as `ifAbsent`);
   * otherwise CONFLICT. 0 or more; default: whatever the key is.
   */
  readonly ifRevision?: Revision | undefined;
  /** Only if the key does not exist; otherwise CONFLICT. Not together with `ifRevision`. Default false. */
  readonly ifAbsent?: boolean | undefined;
  /**
   * Give the entry that was replaced as `previous`. Costs a read after the write. Default false.
   */
  readonly previous?: boolean | undefined;
}

export interface DeleteOptions extends WriteOptions {
  /**
   * Only if the key's modRevision is this one; otherwise CONFLICT. For a single key. 1 or more; default:
   * whatever the key is.
   */
  readonly ifRevision?: Revision | undefined;
  /**
   * Give the entry that was deleted as `previous`. For a single key; what a range held is read with
   * `range({ …, revision: revision - 1 })`. Costs a read after the delete. Default false.
   */
  readonly previous?: boolean | undefined;
}

/**
 * Either a prefix, or a start (included) and an end (not included), each optional; nothing: the whole store.
 */
export interface RangeSelection {
  /**
   * Every key that begins with this. Up to 4,096 bytes; empty: every key, which `delete` refuses. Not
   * together with `start` and `end`.
   */
  readonly prefix?: BytesLike | undefined;
  /** Up to 4,096 bytes. Default: from the first key on. */
  readonly start?: BytesLike | undefined;
  /** Sorts after `start`, byte by byte. Up to 4,096 bytes. Default: up to the last key, included. */
  readonly end?: BytesLike | undefined;
}

export interface RangeOptions extends RangeSelection, ReadOptions {
  /**
   * Go on behind this key, which need not exist, in the order of reading: with `reverse`, what sorts before
   * it. The last key of one page gives the next page. 1 .. 4,096 bytes; default: from the beginning.
   */
  readonly after?: BytesLike | undefined;
  /** At most this many entries. 1 or more; default: all. */
  readonly limit?: number | undefined;
  /** From the last key downwards. Default false. */
  readonly reverse?: boolean | undefined;
  /** Leave the values out (empty). Default false. */
  readonly keysOnly?: boolean | undefined;
}

export interface CountOptions extends RangeSelection, ReadOptions {}

export interface TransactOptions extends WriteOptions {
  /** How often the function is run at most, until nobody else was faster. 1 .. 1,000; default 16. */
  readonly attemptsMax?: number | undefined;
}

export interface LeaseOptions extends WriteOptions {
  /**
   * The lease, with all that is written under it, ends when the cluster has not heard of this client for so
   * long. 1,000 .. 2,592,000,000 (30 days). Under 15,000 a disk that hangs, or a leader that is cut off, may
   * cost the lease.
   */
  readonly ttlMs: number;
}

export type TryLockOptions = Omit<LockOptions, 'waitMs'>;

export interface LockOptions {
  /**
   * Others wait for so long when this process dies or is cut off. 1,000 .. 2,592,000,000; default 15,000. Not
   * together with `lease`.
   */
  readonly ttlMs?: number | undefined;
  /** A lease of this client to hold it by: one write less to take and to release it. Default: its own. */
  readonly lease?: LeaseState | undefined;
  /** Give up after so long, with TIMEOUT; 0: unless it is free now. 0 .. 2^31-1; default: never. */
  readonly waitMs?: number | undefined;
  /** Hold it together with others who share it; whoever does not waits for all of them. Default false. */
  readonly shared?: boolean | undefined;
  /** So many may hold it at once: a semaphore. All must say the same. 1 .. 1,000; default 1. */
  readonly places?: number | undefined;
  /** Gives up waiting: ABORTED. Without effect on a lock that is held. Default: none. */
  readonly signal?: AbortSignal | undefined;
}

export interface BarrierOptions extends TakeOptions {
  /** How many must have come. 1 .. 1,000. */
  readonly parties: number;
  /** Who dies before does not count any more after so long. 1,000 .. 2,592,000,000; default 15,000. */
  readonly ttlMs?: number | undefined;
}

export interface QueueOptions {
  /**
   * What this client has taken is there for others so long after it has died. 1,000 .. 2,592,000,000; default
   * 15,000.
   */
  readonly ttlMs?: number | undefined;
}

export interface TakeOptions {
  /** Give up after so long, with TIMEOUT; 0: try once. 0 .. 2^31-1; default: never. */
  readonly waitMs?: number | undefined;
  /** Gives up waiting: ABORTED. Default: none. */
  readonly signal?: AbortSignal | undefined;
}

export interface LeadOptions {
  /** Others wait for so long when the leader dies. 1,000 .. 2,592,000,000; default 15,000. */
  readonly ttlMs?: number | undefined;
  /** What `leader` tells of this candidate while it leads, such as its address. Default: nothing. */
  readonly value?: BytesLike | undefined;
  /** Ends the candidacy with ABORTED; while it leads, once the function has returned. Default: none. */
  readonly signal?: AbortSignal | undefined;
}

export interface LeaderOptions {
  /** Ends the loop with ABORTED. Default: none. */
  readonly signal?: AbortSignal | undefined;
}

export interface HistoryOptions extends CallOptions {
  /** At most this many changes. 1 .. 10,000; default 100. */
  readonly limit?: number | undefined;
  /** Begin with what the key was at this revision. 1 or more; default: the newest. */
  readonly revision?: Revision | undefined;
}

export interface DiffOptions extends CallOptions, RangeSelection {}

/** A place in history: behind everything that a revision wrote, or behind one change of it. Plain JSON. */
export interface WatchPosition {
  readonly revision: Revision;
  /** Of the last change that counts, its place in the revision, from 0; `undefined`: all of it counts. */
  readonly sub?: number | undefined;
}

/** What is watched: a key, a range, or several ranges; nothing: the whole store. */
export interface WatchSelection extends RangeSelection {
  /** This key alone. 1 .. 4,096 bytes. */
  readonly key?: BytesLike | undefined;
  /** Several ranges in one watch, at most 64. Not together with `key`, `prefix`, `start` or `end`. */
  readonly ranges?: readonly RangeSelection[] | undefined;
}

export interface BackupOptions extends CallOptions {
  /** Leave history out: each key as it is now. Default false. */
  readonly currentOnly?: boolean | undefined;
  /** The id of the node that gives it. Default: a follower, where one is connected. */
  readonly from?: string | undefined;
}

export interface WatchOptions extends WatchSelection {
  /**
   * The first revision that is told; one that does not exist yet is waited for. 1 or more. Default: what
   * was written before the call is not told, and what is written once `started` has resolved is.
   */
  readonly startRevision?: Revision | undefined;
  /**
   * Go on behind the position of a batch, or behind a revision. Not together with `startRevision` or
   * `current`.
   */
  readonly startAfter?: WatchPosition | Revision | undefined;
  /** First what there is, as a batch of the kind `resync`, then what changes. Default false. */
  readonly current?: boolean | undefined;
  /** Give with each change the entry as it was before. Default false. */
  readonly previous?: boolean | undefined;
  /** Leave the values out (empty). Default false. */
  readonly keysOnly?: boolean | undefined;
  /** Only what was written, or only what was deleted. Default: both. */
  readonly filter?: 'puts' | 'deletes' | undefined;
  /**
   * False: a watch that history has left behind fails with COMPACTED, and does not begin anew with what there
   * is. Default true.
   */
  readonly resync?: boolean | undefined;
  /**
   * Who tells: the nearest node, but rather a follower, as the leader has enough to do; or the leader where
   * it can, which knows of a change up to 10 ms before the others. Default `nearest`.
   */
  readonly readFrom?: 'leader' | 'nearest' | undefined;
  /** Ends the watch with ABORTED. */
  readonly signal?: AbortSignal | undefined;
}

export interface LiveOptions extends CallOptions, WatchSelection {}

export interface ChangesSinceOptions extends CallOptions, Omit<WatchSelection, 'ranges'> {
  /** At most this many changes. 1 .. 10,000; default 1,000. */
  readonly limit?: number | undefined;
}

/** `Value`: what readers get; `Input`: what the schema takes. */
export interface CollectionOptions<Value, Input = Value> {
  /** How values become bytes: by one of these names, or by two functions of one's own. Default `json`. */
  readonly codec?: CodecName | Codec<Value> | undefined;
  /**
   * Of the form that the schema describes: one more whenever old values need `upgrade`. 1 .. 127; default 1.
   */
  readonly version?: number | undefined;
  /**
   * Makes a value of the newest form out of one that an earlier `version` has written, whenever such a one is
   * read. It stays as it is stored until it is written again. Needed from version 2 on.
   */
  readonly upgrade?: ((old: unknown, version: number) => Input) | undefined;
}

/** The names that an object of options may have. */
export type FieldNames = readonly string[];

/** `names` holds exactly the fields of `Fields`; the compiler sees to it. */
export function namesOf<Fields>(names: Readonly<Record<keyof Fields, true>>): FieldNames {
  return Object.keys(names);
}

const ofCall: Record<keyof CallOptions, true> = { timeoutMs: true, signal: true };
const ofRead: Record<keyof ReadOptions, true> = {
  consistency: true,
  revision: true,
  minRevision: true,
  readFrom: true,
  ...ofCall,
};
const ofWrite: Record<keyof WriteOptions, true> = { guard: true, ...ofCall };
const ofSelection: Record<keyof RangeSelection, true> = { prefix: true, start: true, end: true };

const ofWatched: Record<keyof WatchSelection, true> = { key: true, ranges: true, ...ofSelection };

export const selectionNames = namesOf<RangeSelection>(ofSelection);

export const tlsNames = namesOf<TlsOptions>({
  ca: true,
  cert: true,
  key: true,
  passphrase: true,
  servername: true,
});

/** The names of the options of each call, in the order in which messages list them. */
export const optionNames = {
  connect: namesOf<ConnectOptions>({
    endpoints: true,
    tls: true,
    timeoutMs: true,
    signal: true,
    lazy: true,
    endpointsOnly: true,
    allowExitOnIdle: true,
    limits: true,
  }),
  put: namesOf<PutOptions>({
    ifRevision: true,
    ifAbsent: true,
    previous: true,
    lease: true,
    ttlMs: true,
    ...ofWrite,
  }),
  get: namesOf<ReadOptions>(ofRead),
  getWithRevision: namesOf<ReadOptions>(ofRead),
  getMany: namesOf<ReadOptions>(ofRead),
  update: namesOf<WriteOptions>(ofWrite),
  delete: namesOf<DeleteOptions>({ ifRevision: true, previous: true, ...ofWrite }),
  range: namesOf<RangeOptions>({
    ...ofSelection,
    after: true,
    limit: true,
    reverse: true,
    keysOnly: true,
    ...ofRead,
  }),
  count: namesOf<CountOptions>({ ...ofSelection, ...ofRead }),
  countWithRevision: namesOf<CountOptions>({ ...ofSelection, ...ofRead }),
  txn: namesOf<WriteOptions>(ofWrite),
  batch: namesOf<WriteOptions>(ofWrite),
  increment: namesOf<IncrementOptions>({ previous: true, ...ofWrite }),
  transact: namesOf<TransactOptions>({ attemptsMax: true, ...ofWrite }),
  transactWithRevision: namesOf<TransactOptions>({ attemptsMax: true, ...ofWrite }),
  scopePut: namesOf<Pick<PutOptions, 'lease' | 'ttlMs'>>({ lease: true, ttlMs: true }),
  lease: namesOf<LeaseOptions>({ ttlMs: true, ...ofWrite }),
  keep: namesOf<LeaseOptions>({ ttlMs: true, ...ofWrite }),
  grantLease: namesOf<LeaseOptions>({ ttlMs: true, ...ofWrite }),
  keepLease: namesOf<WriteOptions>(ofWrite),
  leases: namesOf<CallOptions>(ofCall),
  leaseKeys: namesOf<CallOptions>(ofCall),
  revokeLease: namesOf<WriteOptions>(ofWrite),
  lock: namesOf<LockOptions>({
    ttlMs: true,
    lease: true,
    waitMs: true,
    shared: true,
    places: true,
    signal: true,
  }),
  tryLock: namesOf<TryLockOptions>({ ttlMs: true, lease: true, shared: true, places: true, signal: true }),
  release: namesOf<CallOptions>(ofCall),
  lead: namesOf<LeadOptions>({ ttlMs: true, value: true, signal: true }),
  leader: namesOf<LeaderOptions>({ signal: true }),
  barrier: namesOf<BarrierOptions>({ parties: true, ttlMs: true, waitMs: true, signal: true }),
  queue: namesOf<QueueOptions>({ ttlMs: true }),
  take: namesOf<TakeOptions>({ waitMs: true, signal: true }),
  history: namesOf<HistoryOptions>({ limit: true, revision: true, ...ofCall }),
  diff: namesOf<DiffOptions>({ ...ofSelection, ...ofCall }),
  undo: namesOf<WriteOptions>(ofWrite),
  watch: namesOf<WatchOptions>({
    ...ofWatched,
    startRevision: true,
    startAfter: true,
    current: true,
    previous: true,
    keysOnly: true,
    filter: true,
    resync: true,
    readFrom: true,
    signal: true,
  }),
  backup: namesOf<BackupOptions>({ currentOnly: true, from: true, ...ofCall }),
  reached: namesOf<CallOptions>(ofCall),
  live: namesOf<LiveOptions>({ ...ofWatched, ...ofCall }),
  changesSince: namesOf<ChangesSinceOptions>({ key: true, limit: true, ...ofSelection, ...ofCall }),
  collection: namesOf<CollectionOptions<unknown>>({ codec: true, version: true, upgrade: true }),
  revisionAt: namesOf<CallOptions>(ofCall),
  compact: namesOf<WriteOptions>(ofWrite),
  raiseRevision: namesOf<WriteOptions>(ofWrite),
  status: namesOf<CallOptions>(ofCall),
  raiseFormat: namesOf<CallOptions>(ofCall),
  members: namesOf<CallOptions>(ofCall),
};

export interface PutResult {
  /** The store's revision after the write, which is the key's modRevision. */
  readonly revision: Revision;
  /** With the option `previous`: the key before the write; `undefined`: it did not exist. */
  readonly previous?: Entry | undefined;
}

export interface DeleteResult {
  /** Keys deleted. */
  readonly deleted: number;
  /** The store's revision after the delete. */
  readonly revision: Revision;
  /** With the option `previous`: the key before the delete; `undefined`: it did not exist. */
  readonly previous?: Entry | undefined;
}

export interface GetResult {
  /** `undefined`: the key did not exist. */
  readonly entry: Entry | undefined;
  /** Of the store that was read: every write up to it was seen, and none after it. */
  readonly revision: Revision;
}

export interface CountResult {
  /** How many keys there were. */
  readonly count: number;
  /** Of the store that was read: every write up to it was seen, and none after it. */
  readonly revision: Revision;
}

/** One node; without an answer only the first three fields and the reason are known. */
export interface NodeReport extends Partial<
  Omit<NodeStatus, 'clusterId' | 'nodeId' | 'leaderId' | 'stateHashes'>
> {
  /** The node's id; its address while the id is not known. */
  readonly id: string;
  /** host:port, as clients reach it. */
  readonly address: string;
  readonly reachable: boolean;
  /** Why it is not reachable. */
  readonly reason?: string;
  /** Free space on its disk. Like the next two fields, absent for a node of an older version. */
  readonly diskFreeBytes?: number;
  /** Why it refuses writes that add data while it leads; absent when it has space. */
  readonly spaceShortage?: string;
  /** Writes that it refused with `NO_SPACE` or `OVERLOADED` since it started or installed a snapshot. */
  readonly refusedWrites?: number;
}

export interface ClusterStatus {
  /** `undefined` while no node of the cluster has been reached. */
  readonly clusterId: string | undefined;
  /** Who says of itself that it leads, in the highest term heard of. */
  readonly leader: string | undefined;
  /** The highest that any node is in; 0 while none has been reached. */
  readonly term: number;
  /**
   * As whom this client connects: the URI in its newest certificate, such as `kvorum://shop/user/orders`, or
   * `anonymous` when it shows none. Missing without TLS, and for a certificate without such a URI.
   */
  readonly principal?: string;
  /** Every member; while those are not known, each endpoint. */
  readonly nodes: readonly NodeReport[];
  /** The members that vote. Like all fields below, absent when only nodes of older versions respond. */
  readonly voters?: readonly string[];
  /** The members that do not vote: learners, and newcomers that wait for their vote. */
  readonly learners?: readonly string[];
  /** The members that could not acknowledge a write or vote now: down, cut off, or being repaired. */
  readonly unavailable?: readonly string[];
  /** Nodes in the cluster file of a restore that have not joined. */
  readonly notJoined?: readonly string[];
  /** Whether a majority of the voters is available and has a leader, reachable by this client or not. */
  readonly hasQuorum?: boolean;
  /** How many more voters may fail before the cluster stops serving. */
  readonly failuresTolerated?: number;
}
