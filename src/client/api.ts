// The public interface of the client, split into small interfaces so that application code and its test fakes
// can depend on only the methods they use. In the examples, `kv` is a connected client.

import type { Revision } from '../kv/commands.js';
import type { Backup } from './backups/types.js';
import type { ClientClock } from './runtime/clock-types.js';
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
  KeyTtl,
  LeaderOptions,
  LeadOptions,
  LeaseLike,
  LeaseOptions,
  LiveOptions,
  LockOptions,
  PutOptions,
  PutOrCreateOptions,
  PutResult,
  QueueOptions,
  RangeOptions,
  RangeSelection,
  ReadOptions,
  SetTtlOptions,
  TransactOptions,
  TryLockOptions,
  UndoOptions,
  UpdateOptions,
  WatchOptions,
  WatchPosition,
  WriteOptions,
} from './options.js';
import type { Lease, LeaseReport, RegisterFunction, Registration } from './leases/types.js';
import type { Access } from './access/types.js';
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
 * Computes a key's new value from its current entry, which is `undefined` if the key does not exist.
 * Returning `undefined` leaves the key unchanged. It may run several times for one update, so it should have
 * no side effects.
 */
export type UpdateFunction = (entry: Entry | undefined) => BytesLike | undefined;

/** Reading and writing keys. */
export interface Keys {
  /**
   * Writes a key. Strings are stored as UTF-8. A key has 1 to 4,096 bytes, a value at most 1 MiB.
   *
   * Fails with CONFLICT (a ConflictError) if `ifRevision` or `ifAbsent` does not hold; with INVALID_ARGUMENT
   * or TOO_LARGE before anything is sent; and with NO_SPACE, UNAVAILABLE, OVERLOADED, TIMEOUT, SESSION_LIMIT,
   * SESSION_EXPIRED, ABORTED or CLOSED. The error's `outcome` says whether the write may have taken effect;
   * `applied` means that it did and only `previous` could not be read.
   *
   * @example
   * ```ts
   * const { revision } = await kv.put('config/mode', 'fast');
   * await kv.put('config/mode', 'safe', { ifRevision: revision }); // compare-and-swap
   * ```
   */
  put(key: BytesLike, value: BytesLike, options?: PutOptions | PutOrCreateOptions): Promise<PutResult>;

  /**
   * Reads a key of 1 to 4,096 bytes. Returns `undefined` if it does not exist. Linearizable by default.
   *
   * Fails with INVALID_ARGUMENT or TOO_LARGE before anything is sent; with COMPACTED or FUTURE_REVISION if
   * `revision` is too old or does not exist yet; and with UNAVAILABLE, OVERLOADED, TIMEOUT, ABORTED or
   * CLOSED.
   *
   * @example
   * ```ts
   * const entry = await kv.get('config/mode');
   * console.log(entry?.text());
   * ```
   */
  get(key: BytesLike, options?: ReadOptions): Promise<Entry | undefined>;

  /**
   * Like `get`, but also returns the store's revision, even if the key does not exist. Pass that as
   * `revision` to read other keys from the same snapshot, or as `minRevision` to read nothing older.
   *
   * @example
   * ```ts
   * const { entry, revision } = await kv.getWithRevision('orders/7');
   * const invoice = await kv.get('invoices/7', { revision });
   * ```
   */
  getWithRevision(key: BytesLike, options?: ReadOptions): Promise<GetResult>;

  /**
   * Reads up to 10,000 keys at one revision, in one round trip. Returns their entries in the order of `keys`,
   * with `undefined` for each key that does not exist.
   *
   * Fails with TOO_LARGE if the keys and values exceed 2 MiB; with UNSUPPORTED below format level 2; and as
   * `get` does.
   *
   * @example
   * ```ts
   * const [from, to] = await kv.getMany(['accounts/ada', 'accounts/grace']);
   * ```
   */
  getMany(keys: readonly BytesLike[], options?: ReadOptions): Promise<(Entry | undefined)[]>;

  /**
   * Updates a key atomically: reads it, calls `fn`, and writes the result with a compare-and-swap, retrying
   * on conflict. Returns the entry that was written or, if `fn` returned `undefined`, the unchanged entry
   * (`undefined` if the key does not exist). The key keeps its TTL or lease, unless `ttlMs` sets a new TTL.
   *
   * One client's updates of the same key run in order. At most 10,000 updates may wait per client; more fail
   * with OVERLOADED. Competing clients back off so that each makes progress. `timeoutMs` covers the wait and
   * all attempts.
   *
   * An exception in `fn` fails the call and leaves the key unchanged. Otherwise it fails as `get` and `put`
   * do, but never with CONFLICT: constant conflicts end in TIMEOUT. If the outcome of a write is unknown,
   * `fn` is not run again and the error's `outcome` is `unknown`. A `guard` is checked with the write, so it
   * is not checked if `fn` returns `undefined`.
   *
   * @example
   * ```ts
   * await kv.update('tags', (entry) => JSON.stringify([...(entry?.json<string[]>() ?? []), 'new']));
   * ```
   */
  update(key: BytesLike, fn: UpdateFunction, options?: UpdateOptions): Promise<Entry | undefined>;

  /**
   * Reads how long a key has left, whichever user set its TTL or lease. Returns `undefined` if the key does not exist.
   * The time can be up to 5% more than the `ttlMs` that was set.
   *
   * Fails as `get` does.
   *
   * @example
   * ```ts
   * const ttl = await kv.getTtl('sessions/ada');
   * console.log(ttl?.remainingMs);
   * ```
   */
  getTtl(key: BytesLike, options?: CallOptions): Promise<KeyTtl | undefined>;

  /**
   * Gives a key a TTL of up to 400 days from now or, with `null`, makes it permanent. The key keeps its value and
   * leaves its lease, if it had one. This is a write: the key gets a new revision, and watches see a put. Returns
   * `undefined` if the key does not exist.
   *
   * Fails with UNSUPPORTED below format level 9, and as `put` does.
   *
   * @example
   * ```ts
   * const isSignedIn = (await kv.setTtl('sessions/ada', 1_800_000)) !== undefined;
   * await kv.setTtl('carts/ada', null);
   * ```
   */
  setTtl(key: BytesLike, ttlMs: number | null, options?: SetTtlOptions): Promise<PutResult | undefined>;

  /**
   * Deletes a key or a range. If nothing matches, `deleted` is 0. A range of more than 10,000 keys or 8 MiB
   * is deleted in several parts and is not atomic: after a failure midway, the error's `outcome` is `unknown`
   * and `details.deleted` counts the keys deleted so far. Without `timeoutMs`, each part has the client's timeout.
   *
   * Fails with CONFLICT (a ConflictError) if `ifRevision` does not hold; with INVALID_ARGUMENT or TOO_LARGE
   * before anything is sent; and with NO_SPACE, UNAVAILABLE, OVERLOADED, TIMEOUT, SESSION_LIMIT,
   * SESSION_EXPIRED, ABORTED or CLOSED. The error's `outcome` says whether keys may have been deleted;
   * `applied` means that the key was deleted and only `previous` could not be read.
   *
   * @example
   * ```ts
   * await kv.delete('users/ada');
   * const { deleted } = await kv.delete({ prefix: 'sessions/' });
   * ```
   */
  delete(target: BytesLike | RangeSelection, options?: DeleteOptions): Promise<DeleteResult>;

  /**
   * Reads a range in byte order of the keys, at one revision. Pages are fetched as you iterate, and
   * `timeoutMs` applies to each page.
   *
   * Throws INVALID_ARGUMENT or TOO_LARGE synchronously. Iteration fails with COMPACTED or FUTURE_REVISION if
   * the revision is too old or does not exist yet, and with UNAVAILABLE, OVERLOADED, TIMEOUT, PROTOCOL,
   * ABORTED or CLOSED.
   *
   * @example
   * ```ts
   * for await (const entry of kv.range({ prefix: 'users/' })) console.log(entry.keyText);
   * const lastTen = await kv.range({ prefix: 'orders/', reverse: true, limit: 10 }).all();
   * ```
   */
  range(options?: RangeOptions): EntryRange;

  /**
   * Counts the keys in a range. Fails as `get` does.
   *
   * @example
   * ```ts
   * const userCount = await kv.count({ prefix: 'users/' });
   * ```
   */
  count(options?: CountOptions): Promise<number>;

  /**
   * Like `count`, but also returns the revision that was read.
   *
   * @example
   * ```ts
   * const { count, revision } = await kv.countWithRevision({ prefix: 'users/' });
   * ```
   */
  countWithRevision(options?: CountOptions): Promise<CountResult>;
}

/** Atomic operations on several keys. */
export interface Transactions {
  /**
   * Runs `fn` as an optimistic, serializable transaction and returns its result. Its writes are committed
   * atomically if nothing that it read has changed; otherwise `fn` runs again on the latest data. One client's
   * transactions that conflict on a key retry one at a time.
   *
   * An exception in `fn` fails the call and changes nothing. Fails with CONFLICT if conflicts use up
   * `timeoutMs` or `attemptsMax`, with the keys and their revisions in `details.changed`; with INVALID_ARGUMENT,
   * without committing, if
   * `fn` returns while one of its reads is pending; and as `get` and `txn` do. If the outcome of the commit
   * is unknown, `fn` is not run again and the error's `outcome` is `unknown`.
   *
   * `timeoutMs` and `signal` cover all attempts and the time spent in `fn`. Once either has ended the call,
   * nothing more is sent.
   *
   * @example
   * ```ts
   * await kv.transact(async (scope) => {
   *   const draft = await scope.get('drafts/7');
   *   if (draft === undefined) return;
   *   scope.put('posts/7', draft.value);
   *   scope.delete('drafts/7');
   * });
   * ```
   */
  transact<T>(fn: TransactionFunction<T>, options?: TransactOptions): Promise<T>;

  /**
   * Like `transact`, but also returns the revision of the commit.
   *
   * @example
   * ```ts
   * const { revision } = await kv.transactWithRevision((scope) => scope.put('orders/7', 'placed'));
   * ```
   */
  transactWithRevision<T>(fn: TransactionFunction<T>, options?: TransactOptions): Promise<TransactResult<T>>;

  /**
   * Runs the `success` steps if all compares hold, and the `failure` steps otherwise: atomically, at one
   * revision and exactly once. A read-only transaction is a linearizable read.
   *
   * A transaction may have 12,000 compares and steps and 2 MiB, touch 10,000 keys and read 2 MiB. Fails with
   * TOO_LARGE beyond that; with INVALID_ARGUMENT, also if a key would be written twice; with UNSUPPORTED
   * below format level 2; and as `put` does.
   *
   * @example
   * ```ts
   * const { succeeded, results } = await kv.txn({
   *   compare: [{ key: 'seats/12', exists: false }],
   *   success: [{ put: 'seats/12', value: 'ada' }],
   *   failure: [{ get: 'seats/12' }],
   * });
   * ```
   */
  txn(transaction: Transaction, options?: WriteOptions): Promise<TransactionResult>;

  /**
   * Adds the integer `by` (default 1) to a counter stored as decimal text, exactly once. A missing key counts
   * as 0. The server does the addition, so concurrent increments never conflict.
   *
   * Fails with CONFLICT if the result would be outside `min` and `max`, with INVALID_ARGUMENT if the current value or
   * the result is not an integer of at most 18 digits, and as `txn` does.
   *
   * @example
   * ```ts
   * const { value } = await kv.increment('visits');
   * const { value: thisMinute } = await kv.increment('requests/ada', 1, { ttlMs: 60_000 });
   * const { value: seat } = await kv.increment('seats/taken', 1, { max: 120 });
   * ```
   */
  increment(key: BytesLike, by?: number | bigint, options?: IncrementOptions): Promise<IncrementResult>;

  /**
   * Applies several writes atomically at one revision. Limits and errors are those of `txn`.
   *
   * @example
   * ```ts
   * await kv.batch([{ put: 'users/ada', value: 'Ada' }, { delete: 'invites/ada' }]);
   * ```
   */
  batch(steps: readonly WriteStep[], options?: WriteOptions): Promise<BatchResult>;
}

/** Access to past revisions. By default the cluster retains 75 minutes of history. */
export interface History {
  /**
   * Returns all changes of a key that are still in history, newest first. Earlier ones were compacted unless the
   * oldest is a delete or has `version` 1.
   *
   * Fails with COMPACTED or FUTURE_REVISION if `revision` is too old or does not exist yet, and as `get`
   * does.
   *
   * @example
   * ```ts
   * for (const { revision, entry } of await kv.history('config/mode', { limit: 10 })) {
   *   console.log(revision, entry?.text() ?? 'deleted');
   * }
   * ```
   */
  history(key: BytesLike, options?: HistoryOptions): Promise<readonly Change[]>;

  /**
   * Returns the keys that differ between the revisions `from` and `to` (default: the latest), in byte order.
   *
   * Fails with TOO_LARGE if more than 10,000 keys changed in between; with COMPACTED if `from` has been
   * compacted; and as `get` does.
   *
   * @example
   * ```ts
   * const hourAgo = await kv.revisionAt(Date.now() - 3_600_000);
   * for (const { keyText, before, after } of await kv.diff(hourAgo)) {
   *   console.log(keyText, before?.text(), after?.text());
   * }
   * ```
   */
  diff(from: Revision, to?: Revision, options?: DiffOptions): Promise<readonly Difference[]>;

  /**
   * Restores the keys that a revision changed to their earlier values, atomically and exactly once. A
   * `prefix`, or `start` and `end`, limits it to those keys; with access control it needs read on that range.
   *
   * A key whose TTL is still running gets its time left, and an overwritten key returns to its lease. A deleted key that
   * had a lease, or a TTL that has ended, stays absent and is listed in `skipped`.
   *
   * It restores all or nothing. Fails with CONFLICT if one of the keys has been written since (`details` lists them), or
   * if the lease or TTL of an overwritten key has ended; with TOO_LARGE if the revision is one part of a large `delete`;
   * with COMPACTED if the earlier values have been compacted; and as `txn` does.
   *
   * @example
   * ```ts
   * const { revision } = await kv.delete({ prefix: 'users/' });
   * await kv.undo(revision);
   * ```
   */
  undo(revision: Revision, options?: UndoOptions): Promise<UndoResult>;

  /**
   * Returns the store's revision at a given time, or 0 if nothing had been written yet. It is accurate to a
   * second, by the clocks of the cluster's leaders.
   *
   * Fails with COMPACTED if that time has been compacted; with INVALID_ARGUMENT if it is more than ten seconds ahead of
   * the cluster's clock; and as `get` does.
   *
   * @example
   * ```ts
   * const revision = await kv.revisionAt(Date.now() - 600_000);
   * const tenMinutesAgo = await kv.get('config/mode', { revision });
   * ```
   */
  revisionAt(date: Date | number, options?: CallOptions): Promise<Revision>;

  /**
   * Permanently discards the history before a revision and frees its space. Current values are unaffected.
   * The cluster also compacts automatically.
   *
   * Fails with FUTURE_REVISION if the revision does not exist yet; with UNSUPPORTED below format level 2; and
   * as `put` does.
   *
   * @example
   * ```ts
   * const { revision } = await kv.delete('secrets/old');
   * await kv.compact(revision);
   * ```
   */
  compact(revision: Revision, options?: WriteOptions): Promise<void>;
}

/** The entries of a range, fetched page by page during iteration. Each iteration is a new read. */
export interface EntryRange extends AsyncIterable<Entry> {
  /** Reads all entries into one array. Iterate instead if the range may be large. */
  all(): Promise<Entry[]>;
  /**
   * The revision of the iteration whose first page arrived most recently. `undefined` until a page has
   * arrived.
   */
  readonly revision: Revision | undefined;
}

/** Following changes as they happen. */
export interface Watches {
  /**
   * Streams every change to the selected keys, in order and exactly once, in one batch per revision. The
   * watch survives lost connections, failovers and node restarts; use `startAfter` to resume it in a new
   * process. If its position has been compacted, it delivers the current state as a `resync` batch. A slow
   * reader does not delay writers or other watchers.
   *
   * Throws INVALID_ARGUMENT or TOO_LARGE synchronously. Iteration fails with COMPACTED if `resync` is false;
   * and with ABORTED. It ends when the watch or the client is
   * closed.
   *
   * @example
   * ```ts
   * for await (const { events } of kv.watch({ prefix: 'config/' })) {
   *   for (const { kind, keyText, entry } of events) console.log(kind, keyText, entry?.text());
   * }
   * ```
   */
  watch(options?: WatchOptions): Watch;

  /**
   * Returns an in-memory copy of a range that a watch keeps up to date, for data that is read often and
   * written rarely. Resolves once all entries are loaded. Fails as `get` does.
   *
   * @example
   * ```ts
   * await using flags = await kv.live({ prefix: 'flags/' });
   * const isDark = flags.get('flags/dark-mode')?.text() === 'on';
   * ```
   */
  live(options?: LiveOptions): Promise<LiveView>;

  /**
   * Returns one page of the changes after a position, for polling instead of watching. `position` is a
   * revision, or the `position` of an earlier page or watch batch.
   *
   * Fails with COMPACTED if the position has been compacted or is of another cluster (read the current state instead), and as `get`
   * does.
   *
   * @example
   * ```ts
   * const { revision } = await kv.countWithRevision({ prefix: 'orders/' });
   * const { events, position, more } = await kv.changesSince(revision, { prefix: 'orders/' });
   * ```
   */
  changesSince(position: WatchPosition | Revision, options?: ChangesSinceOptions): Promise<ChangesPage>;
}

/** Leases, which delete their keys when they are no longer renewed. */
export interface Leases {
  /**
   * Grants a lease that this client renews until it is revoked. Keys attached to it are deleted if the
   * process dies or is disconnected for longer than `ttlMs`.
   *
   * Fails with LEASE_LIMIT if the cluster already has 100,000 leases; with UNSUPPORTED below format level 3;
   * and as `put` does.
   *
   * @example
   * ```ts
   * await using lease = await kv.lease({ ttlMs: 15_000 });
   * await kv.put('workers/7', 'ready', { lease });
   * ```
   */
  lease(options: LeaseOptions): Promise<Lease>;

  /**
   * Keeps keys registered for as long as this process runs. Calls `register` with a new lease, and again with
   * another lease whenever the lease is lost, retrying until it succeeds. Resolves after the first
   * registration; an exception in that first run fails the call.
   *
   * A `guard` is checked each time a lease is granted, and once it has failed nothing is registered again.
   * Fails as `lease` does.
   *
   * @example
   * ```ts
   * await using registration = await kv.keepAlive(
   *   (lease) => kv.put('services/api/1', '10.0.0.5:8080', { lease }),
   *   { ttlMs: 15_000 },
   * );
   * ```
   */
  keepAlive(register: RegisterFunction, options: LeaseOptions): Promise<Registration>;

  /**
   * Grants a lease that is not renewed automatically, and returns its id. It expires `ttlMs` after it was
   * granted or last renewed with `keepLeaseAlive`, which suits short-lived processes. Fails as `lease` does.
   *
   * @example
   * ```ts
   * const lease = await kv.grantLease({ ttlMs: 60_000 });
   * await kv.put('jobs/7/owner', 'cron', { lease });
   * ```
   */
  grantLease(options: LeaseOptions): Promise<number>;

  /**
   * Renews a lease once, restarting its TTL. The lease may have been granted through another client. Fails
   * with LEASE_NOT_FOUND if it has ended or belongs to another user, and as `put` does.
   *
   * @example
   * ```ts
   * const lease = await kv.grantLease({ ttlMs: 60_000 });
   * await kv.keepLeaseAlive(lease);
   * ```
   */
  keepLeaseAlive(lease: LeaseLike, options?: WriteOptions): Promise<void>;

  /**
   * Lists the leases that this client may use, ordered by id: all leases of its user, and those granted to
   * clients without a certificate. Fails as `get` does.
   *
   * @example
   * ```ts
   * for (const { id, remainingMs } of await kv.leases()) console.log(id, remainingMs);
   * ```
   */
  leases(options?: CallOptions): Promise<readonly LeaseReport[]>;

  /**
   * Lists the keys attached to a lease, as text. Fails with LEASE_NOT_FOUND; with DENIED if the lease belongs
   * to another user; and as `get` does.
   *
   * @example
   * ```ts
   * for (const lease of await kv.leases()) console.log(await kv.leaseKeys(lease));
   * ```
   */
  leaseKeys(lease: LeaseLike, options?: CallOptions): Promise<readonly string[]>;

  /**
   * Revokes a lease, deletes its keys and returns their number. The lease may have been granted through
   * another client. Fails with LEASE_NOT_FOUND; with DENIED if the lease belongs to another user; and as
   * `put` does.
   *
   * @example
   * ```ts
   * const lease = await kv.grantLease({ ttlMs: 60_000 });
   * const deleted = await kv.revokeLease(lease);
   * ```
   */
  revokeLease(lease: LeaseLike, options?: WriteOptions): Promise<number>;
}

/** Coordination between processes: locks, semaphores, elections, barriers and work queues. */
export interface Locks {
  /**
   * Acquires a lock. Waiters are served in arrival order. The lock is held until it is released or its lease
   * goes unrenewed for `ttlMs`. Names are text, and one name may be a prefix of another.
   *
   * A paused process can lose a lock without noticing. Pass `{ guard: lock }` to writes, so that the cluster
   * rejects them once the lock is lost.
   *
   * Fails with TIMEOUT after `waitMs`, with the holder's `token` in `details` if it is known; with
   * LEASE_NOT_FOUND if the given `lease` has ended; with ABORTED; and as `lease` does.
   *
   * @example
   * ```ts
   * await using lock = await kv.lock('locks/report', { waitMs: 5_000 });
   * await kv.put('report', 'done', { guard: lock });
   * ```
   */
  lock(name: string, options?: LockOptions): Promise<Lock>;

  /**
   * Like `lock`, but returns `undefined` instead of waiting if there is another holder or an earlier waiter,
   * including another task that uses the same `lease`.
   *
   * An unreachable cluster never yields `undefined`: the call then fails as `lease` does. It also fails with
   * LEASE_NOT_FOUND if the given `lease` has ended, and with ABORTED.
   *
   * @example
   * ```ts
   * await using lock = await kv.tryLock('locks/cleanup');
   * if (lock !== undefined) await kv.delete({ prefix: 'tmp/' }, { guard: lock });
   * ```
   */
  tryLock(name: string, options?: TryLockOptions): Promise<Lock | undefined>;

  /**
   * Acquires a lock, runs `fn` and releases the lock. The writes that `fn` makes through this client fail with
   * GUARD_FAILED once the lock is lost, unless they have `guard: null`, and the release waits for those in flight.
   * The lock is not reentrant: waiting for it again inside `fn` without `waitMs` fails with INVALID_ARGUMENT.
   *
   * Fails with the exception from `fn`; with LOCK_LOST if the lock was lost before `fn` returned; and as
   * `lock` does.
   *
   * @example
   * ```ts
   * await kv.withLock('locks/report', () => kv.put('report', 'done'));
   * ```
   */
  withLock<T>(name: string, fn: LockedFunction<T>, options?: LockOptions): Promise<T>;

  /**
   * Campaigns in an election and runs `fn` once this client is the leader. If `fn` returns or throws during
   * its term, that is the result of the call. If leadership is lost first, `term.signal` aborts, and the
   * client campaigns again after `fn` has finished. It never resigns while `fn` is running. The term guards the
   * writes of `fn`, as the lock does in `withLock`.
   *
   * Fails with ABORTED, and as `lock` does.
   *
   * @example
   * ```ts
   * import { setTimeout } from 'node:timers/promises';
   *
   * await kv.lead('elections/scheduler', async (term) => {
   *   while (term.isHeld) {
   *     await kv.increment('ticks');
   *     await setTimeout(1_000);
   *   }
   * });
   * ```
   */
  lead<T>(name: string, fn: LeadFunction<T>, options?: LeadOptions): Promise<T>;

  /**
   * Observes an election. Yields the current leader and then each new one, or `undefined` while there is
   * none. Iteration fails as a watch does.
   *
   * @example
   * ```ts
   * for await (const leader of kv.leader('elections/scheduler')) console.log(leader?.entry.text());
   * ```
   */
  leader(name: string, options?: LeaderOptions): AsyncIterable<Leader | undefined>;

  /**
   * Waits until `parties` participants, including this one, have reached the barrier. Use each name only
   * once.
   *
   * Fails with TIMEOUT after `waitMs`, with ABORTED, and as `lease` does.
   *
   * @example
   * ```ts
   * await kv.barrier('barriers/import-7', { parties: 3, waitMs: 60_000 });
   * ```
   */
  barrier(name: string, options: BarrierOptions): Promise<void>;

  /**
   * Returns a handle to a FIFO work queue, in which each job is claimed by one worker at a time. Sends no
   * request.
   *
   * @example
   * ```ts
   * await using emails = kv.queue('queues/emails');
   * await emails.push('ada@example.com');
   * ```
   */
  queue(name: string, options?: QueueOptions): Queue;
}

/** Typed, validated values under a key prefix. */
export interface Collections {
  /**
   * Returns a collection: the keys that start with `prefix`, with values validated by `schema` on every write
   * and read. The schema may come from zod, valibot, arktype or any other Standard Schema library. This call
   * sends no request, so create collections wherever you need them.
   *
   * `prefix` must end in a separator, as in `users/`. The collection contains every key under it: keys of a
   * collection `users/admins/` appear with ids that start with `admins/`. Throws INVALID_ARGUMENT or
   * TOO_LARGE.
   *
   * @example
   * ```ts
   * import { z } from 'zod';
   *
   * const users = kv.collection('users/', z.object({ name: z.string(), age: z.number() }));
   * await users.put('ada', { name: 'Ada', age: 36 });
   * ```
   */
  collection<Schema extends StandardSchema>(
    prefix: string,
    schema: Schema,
    options?: CollectionOptions<SchemaValue<Schema>, SchemaInput<Schema>>,
  ): Collection<SchemaValue<Schema>, SchemaInput<Schema>>;
}

/** Cluster administration. */
export interface Cluster {
  /** Lists and changes the cluster's members. */
  readonly members: Members;

  /** Manages access control: users, roles and tokens. */
  readonly access: Access;

  /**
   * Queries all members in parallel for their status. Unreachable members are listed too. Fails only with
   * INVALID_ARGUMENT, ABORTED or CLOSED, or with DENIED if no node responds and this client is denied access.
   * A silent member gets about 2 s, or the whole timeout while too few nodes have responded to show a quorum.
   *
   * @example
   * ```ts
   * const { leader, nodes } = await kv.status();
   * console.log(leader, nodes.filter((node) => !node.reachable));
   * ```
   */
  status(options?: CallOptions): Promise<ClusterStatus>;

  /**
   * Streams a backup file: the whole store with its history, at a revision that includes every write
   * acknowledged before the call. By default a follower produces it while it continues to serve requests.
   * Resolves when the first bytes arrive. `timeoutMs` applies to that wait and to each later wait for data.
   *
   * Fails with OVERLOADED or UNAVAILABLE, possibly midway, if
   * the node cannot continue (start a new backup); with CORRUPT, before the last bytes, if the backup could not
   * be restored; with DISK if verifying it needs more temporary space; and with INVALID_ARGUMENT, TIMEOUT,
   * ABORTED or CLOSED.
   *
   * @example
   * ```ts
   * import { writeFile } from 'node:fs/promises';
   *
   * // The backup holds all data and password hashes, so only its owner may read the new file.
   * await writeFile('shop.backup', await kv.backup(), { mode: 0o600, flag: 'wx', flush: true });
   * ```
   */
  backup(options?: BackupOptions): Promise<Backup>;

  /**
   * Upgrades the cluster to a format level, as `kvorum upgrade` does, and returns the resulting level. It
   * cannot be undone. Every member must be running, be connected to the leader and support the level.
   *
   * Fails with UNSUPPORTED if the level is below the current one or a member does not support it, and with
   * INVALID_ARGUMENT, UNAVAILABLE, TIMEOUT, ABORTED or CLOSED.
   *
   * @example
   * ```ts
   * const level = await kv.raiseFormat(7);
   * ```
   */
  raiseFormat(level: number, options?: CallOptions): Promise<number>;

  /**
   * Moves the store's revision forward to at least `revision`, rounded up to a multiple of 2^20, and returns
   * the store's revision. Does nothing if the store is already there. No key changes and history stays
   * readable. Use it when this cluster takes over from another one, so that revisions, stamped keys and
   * fencing tokens keep rising. It cannot be undone.
   *
   * Fails with INVALID_ARGUMENT above 3 × 2^51; with UNSUPPORTED below format level 7; and as `put` does.
   *
   * @example
   * ```ts
   * await kv.raiseRevision(5_000_000);
   * const { revision } = await kv.put('a', '1'); // above 5,000,000
   * ```
   */
  raiseRevision(revision: Revision, options?: WriteOptions): Promise<Revision>;
}

/** Connection events and shutdown. */
export interface Connection extends AsyncDisposable {
  /**
   * The client's time, timers and randomness, which are virtual and seeded in `kvorum/testing`.
   *
   * @example
   * ```ts
   * await kv.clock.sleep(100 * kv.clock.random());
   * ```
   */
  readonly clock: ClientClock;

  /**
   * Adds a listener for an event. Events are delivered in order; earlier events are not replayed, and none
   * follow `close`. Adding the same listener twice has no effect. A listener's exception or rejection becomes
   * a process warning. Throws OVERLOADED above 100 listeners per event.
   *
   * @example
   * ```ts
   * kv.on('leader', (event) => console.log('leader changed', event));
   * ```
   */
  on<Name extends keyof ClientEvents>(name: Name, listener: (event: ClientEvents[Name]) => void): this;

  /**
   * Removes a listener. Does nothing if it was not added.
   *
   * @example
   * ```ts
   * const log = (event: unknown): void => console.log(event);
   * kv.on('disconnected', log);
   * kv.off('disconnected', log);
   * ```
   */
  off<Name extends keyof ClientEvents>(name: Name, listener: (event: ClientEvents[Name]) => void): this;

  /**
   * Closes the client. It first revokes the client's leases, waiting up to 4 s for running `withLock` and
   * `lead` functions. It then fails pending calls with CLOSED, ends the session if the cluster is reachable,
   * and closes all connections. Afterwards the client does not keep the process alive. Idempotent; `await
   * using` calls it too.
   *
   * @example
   * ```ts
   * await kv.close();
   * ```
   */
  close(): Promise<void>;
}

/**
 * The client that `connect` returns. One per process is enough. Every error is a KvorumError, arguments are
 * validated before anything is sent, and a missing key is `undefined` rather than an error.
 */
export interface Kvorum extends Keys, Transactions, History, Watches, Leases, Locks, Collections, Cluster, Connection {}
