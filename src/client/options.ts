// The option and result types of client calls, and the list of valid option names for each call. Unknown
// names are rejected, because a misspelled condition would make a write unconditional. Optional fields also
// accept `undefined`, so that callers can pass their own optional values through, except those whose absence widens a
// call: conditions, guards, bounds, prefixes and filters. `arguments.ts` validates names and bounds.

import type { Revision } from '../kv/commands.js';
import type { NodeStatus } from '../wire/clients/status.js';
import type { NodeWarning } from '../wire/clients/warnings.js';
import type { Codec, CodecName } from './collections/codecs.js';
import type { ClientLimits } from './engine/limits.js';
import type { Entry } from './entry.js';

/**
 * A key, value or range bound: a string, stored as UTF-8, or a byte view such as Uint8Array, Buffer or
 * DataView. Bytes are copied at the time of the call.
 */
export type BytesLike = string | ArrayBufferView;

/** The cancellation and timeout options that most calls accept. */
export interface CallOptions {
  /** Cancels the call with ABORTED. If a write was already sent, the error's `outcome` is `unknown`. */
  readonly signal?: AbortSignal | undefined;
  /**
   * The time limit of the call, including retries. 1 to 2^31-1; default: the `timeoutMs` of `connect`, or
   * 10,000.
   */
  readonly timeoutMs?: number | undefined;
}

/**
 * The client's TLS certificate and trusted CAs. `ca`, `cert` and `key` are PEM, as text or bytes, or the path
 * of a file of at most 1 MiB: a string is PEM if it contains `-----BEGIN`, and a path otherwise. They are
 * loaded and verified before connecting, and a problem with them is a CONFIG error.
 *
 * If the client's certificate has a cluster URI such as `kvorum://shop/user/orders`, the client trusts only
 * nodes of that cluster (`kvorum://shop/node/…`), whatever their host names. Otherwise a node's certificate
 * must match the host that the client connects to. A user certificate is never accepted from a node.
 */
export interface TlsOptions {
  /** The CA certificates for verifying nodes, concatenated. Default: Node's trusted CAs. */
  readonly ca?: BytesLike | undefined;
  /**
   * The client certificate, followed by any intermediates. Its CA must be in `ca`. Requires `key`. Default:
   * none, for clusters without client authentication.
   */
  readonly cert?: BytesLike | undefined;
  /** The private key of `cert`. */
  readonly key?: BytesLike | undefined;
  /** The passphrase of an encrypted `key`. */
  readonly passphrase?: string | undefined;
  /**
   * The host name or IP address that every node's certificate must match, also sent as SNI. At most 253
   * characters. A client certificate with a cluster URI replaces that check. Default: the host of each address.
   */
  readonly servername?: string | undefined;
}

/** Options of `connect`. */
export interface ConnectOptions {
  /**
   * The addresses of 1 to 32 nodes, as `host:port`, `wss://host:port` or `ws://host:port`. The client
   * discovers the other members through them. It uses TLS for all nodes if `tls` is set or any address starts
   * with `wss://`, and `ws://` is then an error. Default: the comma-separated list in KVORUM_ENDPOINTS, with
   * `tls` from the TLS variables unless it is set.
   */
  readonly endpoints?: readonly string[] | undefined;
  /**
   * Connect with TLS 1.2 or newer. Regular files are read again before later connections: at most once a minute,
   * or once a second after a failed handshake. They must still identify the same user and cluster. A function is
   * called at those times too, and may return any credentials. If a renewed result is unusable, the client keeps its
   * credentials and emits a KvorumWarning. Default: no TLS, or `{}` with `wss://`.
   */
  readonly tls?: TlsOptions | (() => TlsOptions | Promise<TlsOptions>) | undefined;
  /**
   * A token from `kv.access.createToken` or `kv.access.login`, or a JWT. It takes precedence over a client certificate.
   * A function is called for each new connection, so the client continues with a fresh token when one expires.
   * Without TLS the token travels in clear text. Default: KVORUM_TOKEN if `endpoints` is absent.
   */
  readonly token?: string | (() => string | Promise<string>) | undefined;
  /**
   * A file with the token, instead of `token`. It is read for each new connection, so sessions, leases, locks and
   * watches continue when the token expires and the file has a new one. If the new token is late, calls fail with
   * DENIED, watches wait up to a minute, and leases last for their TTL. Default: KVORUM_TOKEN_FILE if `endpoints` is
   * absent and there is no `token`.
   */
  readonly tokenFile?: string | undefined;
  /** The time limit for reaching the leader, and the default for all calls. 1 to 2^31-1; default 10,000. */
  readonly timeoutMs?: number | undefined;
  /** Cancels connecting. It has no effect once `connect` has resolved. */
  readonly signal?: AbortSignal | undefined;
  /** Resolve immediately and connect in the background. Calls wait for the connection. Default false. */
  readonly lazy?: boolean | undefined;
  /**
   * Connect only to `endpoints`, not to the addresses that members advertise. Use it with proxies or
   * forwarded ports. One endpoint is enough, because its node relays to the leader. Default false.
   */
  readonly endpointsOnly?: boolean | undefined;
  /**
   * Let the process exit while no call is in flight, even if the client is not closed. Default false: the
   * client keeps the process alive until `close`.
   */
  readonly allowExitOnIdle?: boolean | undefined;
  /** Overrides for individual limits and timings. See `ClientLimits` for the defaults. */
  readonly limits?: Partial<ClientLimits> | undefined;
}

/**
 * How fresh a read must be. At every level, a client never reads state older than what it has already written
 * or read.
 *
 * - `linearizable` (default): the latest committed state, confirmed by a majority.
 * - `leaderLease`: the same provided that clocks are accurate, and faster if the cluster enables leader
 *   leases.
 * - `{ maxStalenessMs }`: state no older than this, 0 to 2^31-1.
 * - `serializable`: any committed state, however old.
 */
export type ConsistencyLevel = 'linearizable' | 'leaderLease' | 'serializable' | { readonly maxStalenessMs: number };

/** Options of reads, such as `get`, `range` and `count`. */
export interface ReadOptions extends CallOptions {
  /** How fresh the result must be. Default `linearizable`. */
  readonly consistency?: ConsistencyLevel | undefined;
  /**
   * Read the store as of this revision. 0 is the empty store; default: the latest. A revision that does not exist yet
   * fails with FUTURE_REVISION.
   */
  readonly revision?: Revision | undefined;
  /**
   * Wait until the node has reached this revision, or fail with TIMEOUT or UNAVAILABLE. Default
   * for the weaker consistency levels: the latest revision that this client has written or read.
   */
  readonly minRevision?: Revision | undefined;
  /**
   * Which node serves the read: the leader, or the node with the lowest latency. Default: the leader, except
   * that linearizable reads go to a follower while it is measurably faster or the leader is busy.
   */
  readonly readFrom?: 'leader' | 'nearest' | undefined;
}

/**
 * A lock that a write is conditional on: a `Lock`, or its `key` and fencing `token` passed on from another
 * process. The write is applied only if `key` still exists and was created at the revision `token`.
 */
export interface Guard {
  readonly key: string;
  readonly token: Revision;
}

/** Options that all writes accept. */
export interface WriteOptions extends CallOptions {
  /**
   * Write only if this lock is still held; otherwise fail with GUARD_FAILED and change nothing. This fences
   * off a process that has lost the lock without noticing. Inside `withLock` and `lead`, a write also needs their locks,
   * unless this is `null`.
   */
  readonly guard?: Guard | null;
}

/**
 * The inclusive bounds of an increment's result, as integers of up to 18 digits. If the result would be outside them,
 * the whole call changes nothing, and fails with CONFLICT and `details.unmet` set. They need format level 14.
 */
export interface IncrementBounds {
  /** The lowest allowed result. Default: none. */
  readonly min?: number | bigint;
  /** The highest allowed result. Default: none. */
  readonly max?: number | bigint;
}

/** Options of `increment`. */
export interface IncrementOptions extends WriteOptions, IncrementBounds {
  /**
   * If this call creates the counter, it is deleted after this time, as with `put`. Later increments do not extend the
   * time, and an existing counter keeps its lease or lack of one. At most 400 days.
   */
  readonly ttlMs?: number | undefined;
  /** Also return the entry before the write. Default false. */
  readonly previous?: boolean | undefined;
}

/** The local state of a lease that this client renews. */
export interface LeaseState {
  /** A random id, 1 to 2^53-1. */
  readonly id: number;
  readonly ttlMs: number;
  /**
   * Aborts when the lease is revoked, expires, or has not been renewed for 90% of its TTL, which is before
   * other clients can see its keys deleted. A paused or blocked process sees the abort late. Where that
   * matters, check `isAlive` and use a `guard` on writes.
   */
  readonly signal: AbortSignal;
  /**
   * Checks the clock, so it is false as soon as `signal` is due to abort, even if timers have not run yet.
   */
  readonly isAlive: boolean;
  /** The minimum time that the lease lasts without another renewal. 0 if it is not alive. */
  readonly remainingMs: number;
}

/** A lease object or a lease id. */
export type LeaseLike = number | Pick<LeaseState, 'id'>;

/** Options of `put`. */
export interface PutOptions extends WriteOptions {
  /**
   * Attach the key to this lease, so that it is deleted when the lease ends. Fails with LEASE_NOT_FOUND if
   * the lease has ended, and with DENIED if it belongs to another user. Default: no lease, which detaches the
   * key from any earlier one.
   */
  readonly lease?: LeaseLike | undefined;
  /**
   * Delete the key this long after the write. Deletion may be late by 5% plus a few seconds. With three or more voters,
   * the time of an outage counts too. Above 0 and at most 34,560,000,000 (400 days); it is rounded up to at least a second.
   * Cannot be combined with `lease`. Default: the key does not expire.
   */
  readonly ttlMs?: number | undefined;
  /**
   * Keep the key's TTL or lease, whichever user set it. Fails with INVALID_ARGUMENT if the key does not exist. Cannot
   * be combined with `lease` or `ttlMs`. Default false.
   */
  readonly keepLease?: boolean | undefined;
  /**
   * Compare-and-swap: write only if the key's `modRevision` equals this, or fail with CONFLICT. 0 means that
   * the key must not exist, like `ifAbsent`. Default: no condition. `undefined` is refused: for a key that may be missing,
   * write `entry?.modRevision ?? 0`.
   */
  readonly ifRevision?: Revision;
  /**
   * Write only if the key does not exist, or fail with CONFLICT. Cannot be combined with `ifRevision`.
   * Default false.
   */
  readonly ifAbsent?: boolean;
  /** Return the replaced entry as `previous`. Costs one read after the write. Default false. */
  readonly previous?: boolean | undefined;
}

/** Options of a `put` whose `ifRevision` is `undefined` for a missing key, and whose `ifAbsent` is then true. */
export interface PutOrCreateOptions extends Omit<PutOptions, 'ifRevision' | 'ifAbsent'> {
  /** As in `PutOptions`. It may be `undefined` only if `ifAbsent` is true. */
  readonly ifRevision: Revision | undefined;
  /** As in `PutOptions`. It may be `undefined` only if `ifRevision` is not. */
  readonly ifAbsent: boolean | undefined;
}

/** Options of `update`. */
export interface UpdateOptions extends WriteOptions {
  /** Give the key this TTL from the write on, as `put` does. Default: the key keeps its TTL or lease. */
  readonly ttlMs?: number | undefined;
}

/** Options of `setTtl`. */
export interface SetTtlOptions extends WriteOptions {
  /** Write only if the key's `modRevision` equals this, or fail with CONFLICT. At least 1; default: no condition. */
  readonly ifRevision?: Revision;
}

/** Options of `delete`. */
export interface DeleteOptions extends WriteOptions {
  /**
   * Delete only if the key's `modRevision` equals this, or fail with CONFLICT. For a single key only. At
   * least 1; default: no condition.
   */
  readonly ifRevision?: Revision;
  /**
   * Return the deleted entry as `previous`. Costs one read after the delete. For a single key only: read a
   * deleted range with `range({ …, revision: revision - 1 })`. Default false.
   */
  readonly previous?: boolean | undefined;
}

/**
 * A key range: either `prefix`, or `start` (inclusive) and `end` (exclusive). With none of them, the whole
 * store. A field that is present must not be `undefined`.
 */
export interface RangeSelection {
  /**
   * Selects the keys that start with this. At most 4,096 bytes. An empty prefix selects every key, and
   * `delete` rejects it. Cannot be combined with `start` or `end`.
   */
  readonly prefix?: BytesLike;
  /** The inclusive lower bound. At most 4,096 bytes. Default: no lower bound. */
  readonly start?: BytesLike;
  /**
   * The exclusive upper bound, which must sort after `start`. At most 4,096 bytes. Default: no upper bound.
   */
  readonly end?: BytesLike;
}

/** Options of `range`. */
export interface RangeOptions extends RangeSelection, ReadOptions {
  /**
   * Continue after this key in reading order; with `reverse`, that means smaller keys. The key need not
   * exist. Pass the last key of one page to get the next page. 1 to 4,096 bytes; default: start at the
   * beginning.
   */
  readonly after?: BytesLike | undefined;
  /** The maximum number of entries. At least 1; default: no limit. */
  readonly limit?: number | undefined;
  /** Read in descending key order. Default false. */
  readonly reverse?: boolean | undefined;
  /** Read no values: accessing one throws INVALID_ARGUMENT. Default false. */
  readonly keysOnly?: boolean | undefined;
}

/** Options of `count`. */
export interface CountOptions extends RangeSelection, ReadOptions {}

/** Options of `transact`. */
export interface TransactOptions extends WriteOptions {
  /**
   * The maximum number of times the function runs before the call fails with CONFLICT. 1 to 1,000. By default
   * it is retried until `timeoutMs` has passed.
   */
  readonly attemptsMax?: number | undefined;
}

/** Options of `lease`, `keepAlive` and `grantLease`. */
export interface LeaseOptions extends WriteOptions {
  /**
   * The lease expires, and its keys are deleted, after this long without a renewal. 1,000 to 2,592,000,000
   * (30 days). Below 15,000, a stalled disk or a partitioned leader can cause the lease to be lost.
   */
  readonly ttlMs: number;
}

/** Options of `tryLock`: those of `lock` without `waitMs`. */
export type TryLockOptions = Omit<LockOptions, 'waitMs'>;

/** Options of `lock` and `withLock`. */
export interface LockOptions {
  /**
   * The TTL of the lock's lease: how long others wait if this process dies or is disconnected. 1,000 to
   * 2,592,000,000; default 15,000. Cannot be combined with `lease`.
   */
  readonly ttlMs?: number | undefined;
  /**
   * An existing lease of this client to hold the lock with, which saves one write each on acquire and
   * release. Default: a new lease.
   */
  readonly lease?: LeaseState | undefined;
  /**
   * Fail with TIMEOUT after this long. With 0, acquire the lock only if it is free. 0 to 2^31-1; default: no
   * limit.
   */
  readonly waitMs?: number | undefined;
  /** Acquire a shared (read) lock. An exclusive request waits for all shared holders. Default false. */
  readonly shared?: boolean | undefined;
  /**
   * Makes the lock a semaphore with this many concurrent holders. All users of the name must pass the same
   * number. 1 to 1,000; default 1. Above 1 it cannot be combined with `shared`.
   */
  readonly permits?: number | undefined;
  /** Cancels waiting with ABORTED. It has no effect once the lock is held. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of `barrier`. */
export interface BarrierOptions extends TakeOptions {
  /** The number of participants to wait for. 1 to 1,000. */
  readonly parties: number;
  /**
   * A participant that dies while waiting stops counting after this long. 1,000 to 2,592,000,000; default
   * 15,000.
   */
  readonly ttlMs?: number | undefined;
}

/** Options of `queue`. */
export interface QueueOptions {
  /**
   * If this client dies, its jobs become available to others after this long. 1,000 to 2,592,000,000; default
   * 15,000.
   */
  readonly ttlMs?: number | undefined;
}

/** Options of a queue's `take`. */
export interface TakeOptions {
  /** Fail with TIMEOUT after this long. With 0, try once. 0 to 2^31-1; default: no limit. */
  readonly waitMs?: number | undefined;
  /** Cancels waiting with ABORTED. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of `lead`. */
export interface LeadOptions {
  /** How long other candidates wait if the leader dies. 1,000 to 2,592,000,000; default 15,000. */
  readonly ttlMs?: number | undefined;
  /** The value that `leader` reports while this candidate leads, such as its address. Default: empty. */
  readonly value?: BytesLike | undefined;
  /** Cancels the campaign with ABORTED. While leading, the call ends once the function has returned. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of `leader`. */
export interface LeaderOptions {
  /** Ends the iteration with ABORTED. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of `history`. */
export interface HistoryOptions extends CallOptions {
  /** The maximum number of changes. At least 1; default: all. */
  readonly limit?: number | undefined;
  /** Start from the key's state at this revision and go backwards. Default: the latest. */
  readonly revision?: Revision | undefined;
}

/** Options of `diff`. */
export interface DiffOptions extends CallOptions, RangeSelection {}

/** Options of `undo`. Without a range, it undoes the whole revision. */
export interface UndoOptions extends WriteOptions, RangeSelection {
  /**
   * Restore records of a collection that has a built index, and mark its indexes as not built, so that their queries fail
   * until `reindex`. Default false: such an undo fails with INVALID_ARGUMENT.
   */
  readonly invalidateIndexes?: boolean | undefined;
}

/** A position in history: after a whole revision, or after one change within it. It can be stored as JSON. */
export interface WatchPosition {
  readonly revision: Revision;
  /**
   * The zero-based index, within the revision, of the last change covered. `undefined` covers the whole
   * revision.
   */
  readonly sub?: number | undefined;
  /** The cluster that issued the position. On another one, a watch resyncs and `changesSince` fails with COMPACTED. */
  readonly clusterId?: string | undefined;
}

/** The keys to watch: one key, one range or several ranges. With none of them, the whole store. */
export interface WatchSelection extends RangeSelection {
  /** A single key of 1 to 4,096 bytes. */
  readonly key?: BytesLike;
  /** Up to 64 ranges. Cannot be combined with `key`, `prefix`, `start` or `end`. */
  readonly ranges?: readonly RangeSelection[];
}

/** Options of `backup`. */
export interface BackupOptions extends CallOptions {
  /** Omit history and back up only the current version of each key. Default false. */
  readonly currentOnly?: boolean | undefined;
  /** The id of the node to back up from. Default: a follower, or any other node if that one sends nothing. */
  readonly from?: string | undefined;
  /**
   * Verify while reading that the backup can be restored. Beyond about 400,000 versions, this uses 49 bytes per
   * version in the system's temporary directory. Default true.
   */
  readonly verify?: boolean | undefined;
}

/** Options of `watch`. */
export interface WatchOptions extends WatchSelection {
  /**
   * The first revision to deliver, at least 1. The watch waits if it does not exist yet. By default, writes
   * that completed before the call are not delivered, and all writes made after `started` resolves are.
   */
  readonly startRevision?: Revision | undefined;
  /**
   * Resume after a batch's `position` or after a revision. One of another cluster, or one that does not exist yet,
   * is treated as compacted. Cannot be combined with `startRevision` or `current`.
   */
  readonly startAfter?: WatchPosition | Revision | undefined;
  /** Deliver the current state as a `resync` batch first, then the changes. Default false. */
  readonly current?: boolean | undefined;
  /** Include the previous entry in each event. Default false. */
  readonly previous?: boolean | undefined;
  /** Deliver no values: accessing one throws INVALID_ARGUMENT. Default false. */
  readonly keysOnly?: boolean | undefined;
  /** Deliver only puts or only deletes. Default: both. */
  readonly filter?: 'puts' | 'deletes';
  /**
   * If the watch's position has been compacted, deliver the current state and continue. With false, fail with
   * COMPACTED instead. Default true.
   */
  readonly resync?: boolean | undefined;
  /**
   * Which node serves the watch. `nearest` (default) prefers a nearby follower, to reduce the load on the
   * leader. `leader` uses the leader if possible, which sees changes up to 10 ms earlier.
   */
  readonly readFrom?: 'leader' | 'nearest' | undefined;
  /** Ends the watch with ABORTED. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of `live`. */
export interface LiveOptions extends CallOptions, WatchSelection {}

/** Options of `changesSince`. */
export interface ChangesSinceOptions extends CallOptions, Omit<WatchSelection, 'ranges'> {
  /** The maximum number of changes. 1 to 10,000; default 1,000. */
  readonly limit?: number | undefined;
}

/**
 * Options of `collection`. `Value` is the type that reads return, and `Input` the type that writes accept.
 */
export interface CollectionOptions<Value, Input = Value> {
  /** How values are encoded: the name of a built-in codec, or a custom `Codec`. Default `json`. */
  readonly codec?: CodecName | Codec<Value> | undefined;
  /**
   * The schema version. Increase it whenever stored values need `upgrade`. 1 to 127; default 1. From 2, a stored value
   * has a four-byte header, so it is not plain JSON.
   */
  readonly version?: number | undefined;
  /**
   * Converts a value written by an earlier `version` to the current one, each time it is read. The stored
   * value is unchanged until it is next written. Required from version 2.
   */
  readonly upgrade?: ((old: unknown, version: number) => Input) | undefined;
  /**
   * Converts a value to the preceding version, without modifying it. The collection then reads `version`, but still writes
   * the preceding one. A write fails with INVALID_ARGUMENT if `upgrade` would not restore its value.
   */
  readonly downgrade?: ((value: Value) => unknown) | undefined;
}

/** The valid field names of an options object. */
export type FieldNames = readonly string[];

/** Lists the field names of `Fields`. The compiler checks that `names` has exactly those fields. */
export function fieldNames<Fields>(names: Readonly<Record<keyof Fields, true>>): FieldNames {
  return Object.keys(names);
}

const callOptionNames: Record<keyof CallOptions, true> = { timeoutMs: true, signal: true };
const readOptionNames: Record<keyof ReadOptions, true> = {
  consistency: true,
  revision: true,
  minRevision: true,
  readFrom: true,
  ...callOptionNames,
};
const writeOptionNames: Record<keyof WriteOptions, true> = { guard: true, ...callOptionNames };
const rangeSelectionNames: Record<keyof RangeSelection, true> = { prefix: true, start: true, end: true };

const watchSelectionNames: Record<keyof WatchSelection, true> = { key: true, ranges: true, ...rangeSelectionNames };

export const selectionNames = fieldNames<RangeSelection>(rangeSelectionNames);

export const tlsNames = fieldNames<TlsOptions>({
  ca: true,
  cert: true,
  key: true,
  passphrase: true,
  servername: true,
});

/** The valid option names of each call, in the order in which error messages list them. */
export const optionNames = {
  connect: fieldNames<ConnectOptions>({
    endpoints: true,
    tls: true,
    token: true,
    tokenFile: true,
    timeoutMs: true,
    signal: true,
    lazy: true,
    endpointsOnly: true,
    allowExitOnIdle: true,
    limits: true,
  }),
  put: fieldNames<PutOptions>({
    ifRevision: true,
    ifAbsent: true,
    previous: true,
    lease: true,
    ttlMs: true,
    keepLease: true,
    ...writeOptionNames,
  }),
  get: fieldNames<ReadOptions>(readOptionNames),
  getWithRevision: fieldNames<ReadOptions>(readOptionNames),
  getMany: fieldNames<ReadOptions>(readOptionNames),
  update: fieldNames<UpdateOptions>({ ttlMs: true, ...writeOptionNames }),
  getTtl: fieldNames<CallOptions>(callOptionNames),
  setTtl: fieldNames<SetTtlOptions>({ ifRevision: true, ...writeOptionNames }),
  delete: fieldNames<DeleteOptions>({ ifRevision: true, previous: true, ...writeOptionNames }),
  range: fieldNames<RangeOptions>({
    ...rangeSelectionNames,
    after: true,
    limit: true,
    reverse: true,
    keysOnly: true,
    ...readOptionNames,
  }),
  count: fieldNames<CountOptions>({ ...rangeSelectionNames, ...readOptionNames }),
  countWithRevision: fieldNames<CountOptions>({ ...rangeSelectionNames, ...readOptionNames }),
  txn: fieldNames<WriteOptions>(writeOptionNames),
  batch: fieldNames<WriteOptions>(writeOptionNames),
  increment: fieldNames<IncrementOptions>({ previous: true, ttlMs: true, min: true, max: true, ...writeOptionNames }),
  transact: fieldNames<TransactOptions>({ attemptsMax: true, ...writeOptionNames }),
  transactWithRevision: fieldNames<TransactOptions>({ attemptsMax: true, ...writeOptionNames }),
  scopeIncrement: fieldNames<Pick<IncrementOptions, 'ttlMs' | 'min' | 'max'>>({ ttlMs: true, min: true, max: true }),
  scopePut: fieldNames<Pick<PutOptions, 'lease' | 'ttlMs' | 'keepLease'>>({
    lease: true,
    ttlMs: true,
    keepLease: true,
  }),
  scopePutStamped: fieldNames<Pick<PutOptions, 'lease' | 'ttlMs'>>({ lease: true, ttlMs: true }),
  lease: fieldNames<LeaseOptions>({ ttlMs: true, ...writeOptionNames }),
  keepAlive: fieldNames<LeaseOptions>({ ttlMs: true, ...writeOptionNames }),
  grantLease: fieldNames<LeaseOptions>({ ttlMs: true, ...writeOptionNames }),
  keepLeaseAlive: fieldNames<WriteOptions>(writeOptionNames),
  leases: fieldNames<CallOptions>(callOptionNames),
  leaseKeys: fieldNames<CallOptions>(callOptionNames),
  revokeLease: fieldNames<WriteOptions>(writeOptionNames),
  lock: fieldNames<LockOptions>({
    ttlMs: true,
    lease: true,
    waitMs: true,
    shared: true,
    permits: true,
    signal: true,
  }),
  tryLock: fieldNames<TryLockOptions>({
    ttlMs: true,
    lease: true,
    shared: true,
    permits: true,
    signal: true,
  }),
  release: fieldNames<CallOptions>(callOptionNames),
  lead: fieldNames<LeadOptions>({ ttlMs: true, value: true, signal: true }),
  leader: fieldNames<LeaderOptions>({ signal: true }),
  barrier: fieldNames<BarrierOptions>({ parties: true, ttlMs: true, waitMs: true, signal: true }),
  queue: fieldNames<QueueOptions>({ ttlMs: true }),
  take: fieldNames<TakeOptions>({ waitMs: true, signal: true }),
  history: fieldNames<HistoryOptions>({ limit: true, revision: true, ...callOptionNames }),
  diff: fieldNames<DiffOptions>({ ...rangeSelectionNames, ...callOptionNames }),
  undo: fieldNames<UndoOptions>({
    ...rangeSelectionNames,
    ...writeOptionNames,
    invalidateIndexes: true,
  }),
  watch: fieldNames<WatchOptions>({
    ...watchSelectionNames,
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
  backup: fieldNames<BackupOptions>({ currentOnly: true, from: true, verify: true, ...callOptionNames }),
  fetch: fieldNames<CallOptions>(callOptionNames),
  reached: fieldNames<CallOptions>(callOptionNames),
  live: fieldNames<LiveOptions>({ ...watchSelectionNames, ...callOptionNames }),
  changesSince: fieldNames<ChangesSinceOptions>({ key: true, limit: true, ...rangeSelectionNames, ...callOptionNames }),
  collection: fieldNames<CollectionOptions<unknown>>({ codec: true, version: true, upgrade: true, downgrade: true }),
  revisionAt: fieldNames<CallOptions>(callOptionNames),
  compact: fieldNames<WriteOptions>(writeOptionNames),
  raiseRevision: fieldNames<WriteOptions>(writeOptionNames),
  status: fieldNames<CallOptions>(callOptionNames),
  raiseFormat: fieldNames<CallOptions>(callOptionNames),
  members: fieldNames<CallOptions>(callOptionNames),
};

/** The result of `put`. */
export interface PutResult {
  /** The store's revision after the write, which is also the key's `modRevision`. */
  readonly revision: Revision;
  /** With the option `previous`: the entry before the write, or `undefined` if the key did not exist. */
  readonly previous?: Entry | undefined;
}

/** The result of `getTtl`. */
export interface KeyTtl {
  /**
   * The time until the key's TTL or lease ends, unless that is renewed; `null` if the key does not expire. A TTL is
   * rounded up by as much as 5%, so this can exceed the key's `ttlMs`.
   */
  readonly remainingMs: number | null;
  /** The revision of the key's last write, for `ifRevision`. */
  readonly modRevision: Revision;
  /** The lease that holds the key, or 0. */
  readonly leaseId: number;
}

/** The result of `delete`. */
export interface DeleteResult {
  /** The number of keys deleted. */
  readonly deleted: number;
  /** The store's revision after the delete. */
  readonly revision: Revision;
  /** With the option `previous`: the deleted entry, or `undefined` if the key did not exist. */
  readonly previous?: Entry | undefined;
}

/** The result of `getWithRevision`. */
export interface GetResult {
  /** The entry, or `undefined` if the key does not exist. */
  readonly entry: Entry | undefined;
  /** The revision that was read. The result reflects every write up to it and none after it. */
  readonly revision: Revision;
}

/** The result of `countWithRevision`. */
export interface CountResult {
  /** The number of keys in the range. */
  readonly count: number;
  /** The revision that was read. The result reflects every write up to it and none after it. */
  readonly revision: Revision;
}

/** The status of one node. An unreachable node has only `id`, `address`, `reachable` and `reason`. */
export interface NodeReport extends Partial<Omit<NodeStatus, 'clusterId' | 'nodeId' | 'leaderId' | 'stateHashes'>> {
  /** The node's id, or its address if the id is not known yet. */
  readonly id: string;
  /** The `host:port` that clients connect to. */
  readonly address: string;
  readonly reachable: boolean;
  /** Why it is not reachable. */
  readonly reason?: string;
  /** The warnings that `trouble` joins, each with its kind. */
  readonly warnings?: readonly NodeWarning[];
  /** Free space on its disk. */
  readonly diskFreeBytes?: number;
  /** Why it would reject writes that add data when it is the leader. Absent if it has enough space. */
  readonly spaceShortage?: string;
  /** Writes that it rejected with `NO_SPACE` or `OVERLOADED` since it started or installed a snapshot. */
  readonly refusedWrites?: number;
  /**
   * The size of its live keys and values, its store quota, and the size from which it warns. Absent without a
   * quota.
   */
  readonly quota?: { readonly dataBytes: number; readonly quotaBytes: number; readonly warningBytes: number };
  /** Its priority for leadership, 0 if it has none. */
  readonly priority?: number;
  /** The round trips that it has measured to the members that it is connected to, by their ids. */
  readonly roundTrips?: readonly { readonly to: string; readonly durationMs: number }[];
  /** The kind of `spaceShortage`: `disk` if the disk or the log is nearly full, and otherwise `quota`. */
  readonly spaceShortageKind?: 'disk' | 'quota';
}

/** The result of `status`: the leader, the quorum and each node's report. */
export interface ClusterStatus {
  /** `undefined` while no node of the cluster has been reached. */
  readonly clusterId: string | undefined;
  /** The id of the node that reports itself as leader in the highest term seen, if any. */
  readonly leader: string | undefined;
  /** The highest Raft term of any node, or 0 if no node was reached. */
  readonly term: number;
  /**
   * This client's identity: the URI in its latest certificate, such as `kvorum://shop/user/orders`, or
   * `anonymous` without a certificate. Absent without TLS, or if the certificate has no such URI.
   */
  readonly principal?: string;
  /** One report per member, or per endpoint while the members are unknown. */
  readonly nodes: readonly NodeReport[];
  /** The members that vote. Like all fields below, absent when no node responds. */
  readonly voters?: readonly string[];
  /** The members that do not vote: learners, and newcomers that await promotion. */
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
