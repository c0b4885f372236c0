// What a client of a cluster can do, as interfaces in parts: code that uses a few calls asks for the part
// that has them, and a fake in its tests has no more than that. What holds for all calls stands here once: a
// missing key is `undefined` and no error, every error is a KvorumError, and whatever is wrong with the
// arguments is said before anything is sent.

import type { Revision } from '../kv/commands.js';
import type { Backup } from './backups/types.js';
import type { SchemaInput, SchemaValue, StandardSchema } from './collections/schema.js';
import type { Collection } from './collections/types.js';
import type { ClientEvents } from './engine/env.js';
import type { Entry } from './entry.js';
import type {
  BackupOptions,
  BarrierOptions,
  BytesLike,
  CallOptions,
  ChangesSinceOptions,
  ClusterStatus,
  CollectionOptions,
  CountOptions,
  CountResult,
  DeleteOptions,
  DeleteResult,
  DiffOptions,
  GetResult,
  HistoryOptions,
  IncrementOptions,
  LeaderOptions,
  LeadOptions,
  LeaseLike,
  LeaseOptions,
  LiveOptions,
  LockOptions,
  PutOptions,
  PutResult,
  QueueOptions,
  RangeOptions,
  RangeSelection,
  ReadOptions,
  TransactOptions,
  TryLockOptions,
  WatchOptions,
  WatchPosition,
  WriteOptions,
} from './options.js';
import type { Lease, LeaseReport, RegisterFunction, Registration } from './leases/types.js';
import type { Members } from './members/types.js';
import type { Leader, LeadFunction, Lock, LockedFunction, Queue } from './recipes/types.js';
import type { Change, Difference, UndoResult } from './history/types.js';
import type {
  BatchResult,
  IncrementResult,
  Transaction,
  TransactionFunction,
  TransactionResult,
  TransactResult,
  WriteStep,
} from './transactions/types.js';
import type { ChangesPage, LiveView, Watch } from './watch/types.js';

/**
 * Gives the new value for what a key holds, `undefined` when it does not exist; or `undefined` to leave the
 * key as it is. May be called many times for one update, with newer entries: it should do nothing else.
 */
export type UpdateFunction = (entry: Entry | undefined) => BytesLike | undefined;

/** Reading and writing keys. */
export interface Keys {
  /**
   * Writes a key. Strings are stored as UTF-8. Keys have 1 .. 4,096 bytes, values up to 1 MiB.
   *
   * Fails with CONFLICT, as a ConflictError, when `ifRevision` or `ifAbsent` did not hold; with
   * INVALID_ARGUMENT or TOO_LARGE, both before anything is sent; and with NO_SPACE, UNAVAILABLE, OVERLOADED,
   * TIMEOUT, SESSION_LIMIT, SESSION_EXPIRED, ABORTED or CLOSED. The error's outcome says whether the write
   * may have taken effect; `applied`: it has, and only `previous` could not be read.
   */
  put(key: BytesLike, value: BytesLike, options?: PutOptions): Promise<PutResult>;

  /**
   * Reads a key of 1 .. 4,096 bytes; `undefined` when it does not exist, which is no error.
   *
   * Fails with INVALID_ARGUMENT or TOO_LARGE, both before anything is sent; with FUTURE_REVISION when
   * `revision` is above the newest; and with UNAVAILABLE, OVERLOADED, TIMEOUT, ABORTED or CLOSED.
   */
  get(key: BytesLike, options?: ReadOptions): Promise<Entry | undefined>;

  /**
   * As `get`, with the revision of the store that was read: also of a key that does not exist, and to read
   * further keys as they were at the same moment (`revision`) or no earlier (`minRevision`).
   */
  getWithRevision(key: BytesLike, options?: ReadOptions): Promise<GetResult>;

  /**
   * Reads up to 10,000 keys at one revision, in one round trip. Returns their entries in the order of `keys`,
   * with `undefined` for each key that does not exist.
   *
   * Fails with TOO_LARGE when the keys and values exceed 2 MiB; with UNSUPPORTED below format level 2; and as
   * `get` does.
   *
   * @example
   * const [from, to] = await kv.getMany(['accounts/ada', 'accounts/grace']);
   */
  getMany(keys: readonly BytesLike[], options?: ReadOptions): Promise<(Entry | undefined)[]>;

  /**
   * Changes a key by what it holds: reads it, writes what `fn` makes of it unless somebody else was faster,
   * and begins again with the newer entry if so. Gives the entry as it is then: the one that was written, or
   * the one that `fn` left alone, `undefined` when there is none.
   *
   * Updates of one key by one client wait in line, at most 10,000 of a client in all; more fail with
   * OVERLOADED. Those of several clients take turns. `timeoutMs` is for all of it.
   *
   * What `fn` throws ends the call, and the key is unchanged. Otherwise it fails as `get` and `put` do, but
   * never with CONFLICT; with TIMEOUT also when others were always faster. A write of which it is not known
   * whether it took effect is not repeated: the error's outcome is `unknown`. A `guard` is judged with the
   * write, so not where `fn` leaves the key alone.
   */
  update(key: BytesLike, fn: UpdateFunction, options?: WriteOptions): Promise<Entry | undefined>;

  /**
   * Deletes a key, or all keys of a range. A range of more than 10,000 keys or 8 MiB is deleted in several
   * parts, each at once but not all together; when that fails in between, the error's outcome is `unknown`
   * and its details say how many keys are `deleted`. What does not exist is not an error: `deleted` is 0.
   *
   * Fails with CONFLICT, as a ConflictError, when `ifRevision` did not hold; with INVALID_ARGUMENT or
   * TOO_LARGE, both before anything is sent; and with NO_SPACE, UNAVAILABLE, OVERLOADED, TIMEOUT,
   * SESSION_LIMIT, SESSION_EXPIRED, ABORTED or CLOSED. The error's outcome says whether keys may be deleted;
   * `applied`: the key is, and only `previous` could not be read.
   */
  delete(target: BytesLike | RangeSelection, options?: DeleteOptions): Promise<DeleteResult>;

  /**
   * The entries of a range in byte order of the keys, at one revision. Read while it is iterated over;
   * `timeoutMs` is for each page.
   *
   * Throws INVALID_ARGUMENT or TOO_LARGE at once. Reading fails with FUTURE_REVISION when `revision` is above
   * the newest, and with UNAVAILABLE, OVERLOADED, TIMEOUT, PROTOCOL, ABORTED or CLOSED.
   */
  range(options?: RangeOptions): EntryRange;

  /**
   * How many keys a range has.
   *
   * Fails with INVALID_ARGUMENT or TOO_LARGE, both before anything is sent; with FUTURE_REVISION when
   * `revision` is above the newest; and with UNAVAILABLE, OVERLOADED, TIMEOUT, ABORTED or CLOSED.
   */
  count(options?: CountOptions): Promise<number>;

  /** As `count`, with the revision of the store that was read. */
  countWithRevision(options?: CountOptions): Promise<CountResult>;
}

/** Several keys that change together, or not at all. */
export interface Transactions {
  /**
   * Runs `fn` and writes at once all that it has written, if nothing that it read has changed meanwhile; else
   * it is run again, with what is newest then. Gives what `fn` gave. So transactions happen as if one came
   * after the other.
   *
   * What `fn` throws ends the call, and nothing is changed. Fails with CONFLICT when others were faster
   * `attemptsMax` times, with the keys and their revisions in `details`; else as `get` and `txn` do. When it
   * is not known whether it took effect it is not run again: the error's outcome is `unknown`.
   *
   * Fails with INVALID_ARGUMENT, without committing, if `fn` returns while one of its reads is pending.
   * `timeoutMs` and `signal` cover all attempts and the time spent in `fn`: once either has ended the call,
   * nothing more is sent.
   */
  transact<T>(fn: TransactionFunction<T>, options?: TransactOptions): Promise<T>;

  /**
   * As `transact`, and also returns the revision of the commit.
   *
   * @example
   * const { revision } = await kv.transactWithRevision((scope) => scope.put('orders/7', 'placed'));
   */
  transactWithRevision<T>(fn: TransactionFunction<T>, options?: TransactOptions): Promise<TransactResult<T>>;

  /**
   * If all compares hold the steps of `success` are done, else those of `failure`: at one revision, exactly
   * once, and seen by nobody before the last one. A transaction that only reads is a linearizable read.
   *
   * At most 12,000 compares and steps and 2 MiB; it may touch 10,000 keys and read 2 MiB. Fails with
   * TOO_LARGE beyond that; with INVALID_ARGUMENT, also when a key would be written twice; with UNSUPPORTED
   * until the cluster is raised to format level 2; and as `put` does.
   */
  txn(transaction: Transaction, options?: WriteOptions): Promise<TransactionResult>;

  /**
   * Adds to a number that is kept as text, exactly once and without reading it first: a counter that many may
   * count at once. `by`: an integer, default 1; a key that does not exist counts as 0.
   *
   * Fails with INVALID_ARGUMENT when the key holds no integer of up to 18 digits, or would not any more; and
   * as `txn` does.
   */
  increment(key: BytesLike, by?: number | bigint, options?: IncrementOptions): Promise<IncrementResult>;

  /** Writes and deletes at one revision. Limits and errors as of `txn`. */
  batch(steps: readonly WriteStep[], options?: WriteOptions): Promise<BatchResult>;
}

/** What was before, as far as history is kept: for an hour, unless the cluster is told otherwise. */
export interface History {
  /**
   * What became of a key, the newest change first. Ends where history does, without a word.
   *
   * Fails with INVALID_ARGUMENT or TOO_LARGE, both before anything is sent; with COMPACTED or
   * FUTURE_REVISION when `revision` is not one that can be read; and as `get` does.
   */
  history(key: BytesLike, options?: HistoryOptions): Promise<readonly Change[]>;

  /**
   * The keys that are not at revision `to` what they were at revision `from`, in byte order; `to` defaults to
   * the newest. At most 10,000 keys may have changed in between.
   *
   * Fails with TOO_LARGE beyond that; with COMPACTED when history does not reach back to `from`; and as
   * `get`.
   */
  diff(from: Revision, to?: Revision, options?: DiffOptions): Promise<readonly Difference[]>;

  /**
   * Writes what the keys of a revision were before it, at once and exactly once.
   *
   * Fails with CONFLICT when one of them was written since, which `details` name, and changes nothing then;
   * with COMPACTED when what was before is gone; and as `txn` does.
   */
  undo(revision: Revision, options?: WriteOptions): Promise<UndoResult>;

  /**
   * The newest revision of a date, to the second: give it to reads to see the store as it was. 0: nothing had
   * been written. By the clocks of the cluster's leaders.
   *
   * Fails with COMPACTED when history does not reach back so far, and as `get` does.
   */
  revisionAt(date: Date | number, options?: CallOptions): Promise<Revision>;

  /**
   * Forgets history before a revision: nothing older can be read any more, and its space comes back. What
   * exists stays as it is. There is no way back. History is also compacted without being asked.
   *
   * Fails with FUTURE_REVISION when the revision is above the newest; with UNSUPPORTED until the cluster is
   * raised to format level 2; and as `put` does.
   */
  compact(revision: Revision, options?: WriteOptions): Promise<void>;
}

/** Entries, read while they are iterated over. Each iteration begins anew, with what is newest then. */
export interface EntryRange extends AsyncIterable<Entry> {
  /** All entries in one array. Mind the memory: iterate over what may be large. */
  all(): Promise<Entry[]>;
  /**
   * Of the store that the entries are of, in the iteration that began to arrive last. `undefined` until the
   * first entries, or the end, have arrived.
   */
  readonly revision: Revision | undefined;
}

/** What changes, as it happens. */
export interface Watches {
  /**
   * Every change of some keys, in order and exactly once: in batches, each all that one revision did to them.
   * Goes on over lost connections, failovers and restarts of nodes; with `startAfter` over a restart of the
   * process too. Where history is gone it says so with a batch of the kind `resync`, and gives what there is.
   *
   * Throws INVALID_ARGUMENT or TOO_LARGE at once. The loop fails with COMPACTED when `resync` is false; with
   * UNSUPPORTED when no node knows of watches; with ABORTED. It ends when the watch or the client is closed.
   * Whoever does not read holds up nobody.
   */
  watch(options?: WatchOptions): Watch;

  /**
   * The entries of a range in memory, kept up to date: for what is read often and written rarely. Resolves
   * when all of them are there; fails as `get` does.
   */
  live(options?: LiveOptions): Promise<LiveView>;

  /**
   * What a watch would have given since a position, for those who look now and then: a revision, or the
   * `position` of a page or a batch.
   *
   * Fails with COMPACTED when history does not reach back so far: then read what there is; and as `get`.
   */
  changesSince(position: WatchPosition | Revision, options?: ChangesSinceOptions): Promise<ChangesPage>;
}

/** What lives as long as a process does. */
export interface Leases {
  /**
   * A lease, which this client keeps alive until it is revoked: what is written under it is deleted when the
   * process dies, or is cut off for longer than `ttlMs`.
   *
   * Fails with LEASE_LIMIT when the cluster holds 100,000; with UNSUPPORTED until the cluster is raised to
   * format level 3; and as `put` does.
   */
  lease(options: LeaseOptions): Promise<Lease>;

  /**
   * Keeps up what `register` writes under the lease that it is given. When the lease is lost it is called
   * again with another one, until that has worked. Resolves when it has for the first time; what it throws
   * then ends the call. A `guard` is judged with each lease: once it has failed nothing is registered again.
   * Fails as `lease` does.
   */
  keep(register: RegisterFunction, options: LeaseOptions): Promise<Registration>;

  /**
   * A lease that no client keeps, for processes that come and go: gives its id. It ends `ttlMs` after it was
   * granted, or was kept by `keepLease`. Fails as `lease` does.
   */
  grantLease(options: LeaseOptions): Promise<number>;

  /**
   * Begins the time of a lease of whichever client anew. Fails with LEASE_NOT_FOUND, also for one that
   * somebody else was granted, and as `put` does.
   */
  keepLease(lease: LeaseLike, options?: WriteOptions): Promise<void>;

  /**
   * All leases that this client may use, by their ids: those of its user, of whichever client, and those that
   * were granted to clients without a certificate. Fails as `get` does.
   */
  leases(options?: CallOptions): Promise<readonly LeaseReport[]>;

  /**
   * The keys of a lease, as text. Fails with LEASE_NOT_FOUND, with DENIED when it belongs to somebody else,
   * and as `get` does.
   */
  leaseKeys(lease: LeaseLike, options?: CallOptions): Promise<readonly string[]>;

  /**
   * Ends a lease of whichever client, and deletes its keys: how many. Fails with LEASE_NOT_FOUND, with DENIED
   * for one that somebody else was granted, and as `put` does.
   */
  revokeLease(lease: LeaseLike, options?: WriteOptions): Promise<number>;
}

/** Who may do what only some may do at once. */
export interface Locks {
  /**
   * Waits in line for a lock, and holds it until it is released, or the process has not been heard of for
   * `ttlMs`. Whoever came first has it first. Names are text, and may be parts of each other.
   *
   * No lock can keep a process that was suspended from going on as if it still had it: guard what you write
   * with it, `{ guard: lock }`, and the cluster refuses what comes too late.
   *
   * Fails with TIMEOUT after `waitMs`, with the `token` of who holds it in its details where that is known;
   * with LEASE_NOT_FOUND when the `lease` that was given has ended; with ABORTED; and as `lease` does.
   */
  lock(name: string, options?: LockOptions): Promise<Lock>;

  /**
   * As `lock`, without waiting in line: `undefined` when somebody else holds it or is in line before, also
   * another task with the same `lease`. That nobody answers is never taken for this: it fails as `lease` does
   * then; with LEASE_NOT_FOUND when the `lease` that was given has ended; and with ABORTED.
   */
  tryLock(name: string, options?: TryLockOptions): Promise<Lock | undefined>;

  /**
   * Runs `fn` while the lock is held, and releases it. Fails with what `fn` throws, with LOCK_LOST if the lock
   * was lost before `fn` returned, and as `lock` does. It is not reentrant: waiting for the same lock inside
   * `fn` emits a warning.
   */
  withLock<T>(name: string, fn: LockedFunction<T>, options?: LockOptions): Promise<T>;

  /**
   * Stands for election until this client leads, and runs `fn` as long as it does. Ends with what `fn` gives
   * or throws within its term. When the term is over before, `term.signal` aborts, and once `fn` has ended
   * the client stands again. It never steps down before `fn` has returned. Fails with ABORTED, and as `lock`
   * does.
   */
  lead<T>(name: string, fn: LeadFunction<T>, options?: LeadOptions): Promise<T>;

  /**
   * Who leads: each leader from the one of now on, and `undefined` when there is none. The loop fails as that
   * of a watch does.
   */
  leader(name: string, options?: LeaderOptions): AsyncIterable<Leader | undefined>;

  /**
   * Resolves when so many have come to the barrier, this one included. For one use: the next time it has
   * another name. Fails with TIMEOUT after `waitMs`, with ABORTED, and as `lease` does.
   */
  barrier(name: string, options: BarrierOptions): Promise<void>;

  /** A queue of jobs, each done by one at a time, the oldest first. Nothing is asked of the cluster. */
  queue(name: string, options?: QueueOptions): Queue;
}

/** Values with types. */
export interface Collections {
  /**
   * The keys that begin with `prefix`, with values that fit `schema`, which may be of zod, valibot, arktype
   * or another library of Standard Schema. Values are checked when they are written and when they are read.
   * Nothing is asked of the cluster, and collections may be made anew wherever they are needed.
   *
   * `prefix` ends in a separator, such as `users/`. Every key below it is of the collection: also those of a
   * collection `users/admins/`, as ids that begin with `admins/`. Throws INVALID_ARGUMENT or TOO_LARGE.
   */
  collection<Schema extends StandardSchema>(
    prefix: string,
    schema: Schema,
    options?: CollectionOptions<SchemaValue<Schema>, SchemaInput<Schema>>,
  ): Collection<SchemaValue<Schema>, SchemaInput<Schema>>;
}

/** The cluster itself. */
export interface Cluster {
  /** Who its members are, and how that is changed. */
  readonly members: Members;

  /**
   * Every member as it sees itself, asked all at once; those that cannot be reached are listed too. Fails
   * with INVALID_ARGUMENT, ABORTED or CLOSED only.
   */
  status(options?: CallOptions): Promise<ClusterStatus>;

  /**
   * The bytes of a backup file: everything there is at one revision, which is no older than the newest write
   * that was acknowledged before the call, with its history. By default from a follower, which serves others
   * all the while. Resolves when it begins; `timeoutMs` is for that, and for each wait for more.
   *
   * Fails with UNSUPPORTED when no node knows of backups; with OVERLOADED or UNAVAILABLE, also on its way,
   * when the node cannot go on: then it is to be begun again; with INVALID_ARGUMENT, TIMEOUT, ABORTED or
   * CLOSED.
   */
  backup(options?: BackupOptions): Promise<Backup>;

  /**
   * What `kvorum upgrade` does: brings the cluster to a format level, and gives the level that it is at then.
   * There is no way down. All members must be running and connected to the leader, and know the level.
   *
   * Fails with INVALID_ARGUMENT; with UNSUPPORTED when the level is below the cluster's, or a member does
   * not know it; with UNAVAILABLE, TIMEOUT, ABORTED or CLOSED.
   */
  raiseFormat(level: number, options?: CallOptions): Promise<number>;

  /**
   * Moves the store's revision forward to at least `revision`, rounded up to a multiple of 2^20, and returns
   * the store's revision. Does nothing if the store is already there. No key changes and history stays
   * readable. Use it when this cluster takes over from another one, so that revisions, stamped keys and fencing
   * tokens keep rising. It cannot be undone.
   *
   * Fails with INVALID_ARGUMENT above 3 × 2^51; with UNSUPPORTED until the cluster is upgraded to format level
   * 7; and as `put` does.
   *
   * @example
   * await kv.raiseRevision(5_000_000);
   * const { revision } = await kv.put('a', '1'); // above 5,000,000
   */
  raiseRevision(revision: Revision, options?: WriteOptions): Promise<Revision>;
}

/** The client's connections, and its end. */
export interface Connection extends AsyncDisposable {
  /**
   * Calls `listener` at each event of this name, in the order in which they happen; what was before is not
   * told again, and nothing after `close`. A listener that is added again is called once. What it throws, or
   * rejects with, becomes a warning of the process and disturbs nothing. At most 100 of a name; then it
   * throws OVERLOADED.
   */
  on<Name extends keyof ClientEvents>(name: Name, listener: (event: ClientEvents[Name]) => void): this;

  /** `listener` is not called any more; one that was never added is fine. */
  off<Name extends keyof ClientEvents>(name: Name, listener: (event: ClientEvents[Name]) => void): this;

  /**
   * Fails what waits with CLOSED, ends the session at the cluster as far as it can be reached, and closes all
   * connections. Nothing of the client keeps the process alive afterwards. May be called again. It first
   * revokes the client's leases, and waits up to 4 s for running functions of `withLock` and `lead`.
   */
  close(): Promise<void>;
}

/** The client that `connect` gives. One is enough for a process. */
export interface Kvorum
  extends Keys, Transactions, History, Watches, Leases, Locks, Collections, Cluster, Connection {}
