// The public types of collections. Their methods mirror the client's, with ids for keys and typed values for
// bytes. Options and results are derived from the client's types, so that the two stay in sync.

import type { Revision } from '../../kv/commands.js';
import type { Entry } from '../entry.js';
import type {
  CallOptions,
  CountOptions,
  DeleteOptions,
  DeleteResult,
  KeyTtl,
  LiveOptions,
  PutOptions,
  PutOrCreateOptions,
  PutResult,
  RangeOptions,
  RangeSelection,
  ReadOptions,
  SetTtlOptions,
  UpdateOptions,
  WatchOptions,
} from '../options.js';
import type { PutExpiry, RangeStep, TransactionScope } from '../transactions/types.js';
import type { LiveChanges, LiveView, Watch, WatchBatch } from '../watch/types.js';
import type { CollectionEntry } from './entry.js';
import type {
  IndexCountOptions,
  IndexDefinitions,
  IndexKeyOf,
  IndexLookup,
  IndexPage,
  IndexPageOptions,
  IndexSelection,
  ReindexOptions,
  ReindexResult,
  UniqueIndexName,
} from './indexes/types.js';

/**
 * The client's options with ids and id prefixes in place of keys. With no selection they cover the whole
 * collection.
 */
export type WithIds<Options> = {
  readonly [Name in keyof Options]: Name extends 'key' | 'prefix' | 'start' | 'end'
    ? string
    : Name extends 'after'
      ? string | undefined
      : Name extends 'ranges'
        ? readonly WithIds<RangeSelection>[]
        : Options[Name];
};

/** The result of a write, with `previous` as a collection entry. */
export type WithPrevious<Result, Value> = {
  readonly [Name in keyof Result]: Name extends 'previous' ? CollectionEntry<Value> | undefined : Result[Name];
};

/**
 * Typed access to the keys under a prefix. Each entry has an id (the rest of the key) and a value that
 * matches a schema. In the examples, `users` is a collection of `{ name: string, age: number }`.
 *
 * Methods fail like the client's methods of the same name. In addition, an empty id or a value that the
 * schema rejects fails with INVALID_ARGUMENT before anything is sent, and a stored value that does not match
 * fails with INVALID_VALUE.
 */
export interface Collection<Value, Input = Value> {
  readonly prefix: string;
  /**
   * Validates `value` and stores the schema's output.
   *
   * @example
   * ```ts
   * await users.put('ada', { name: 'Ada', age: 36 }, { ifAbsent: true });
   * ```
   */
  put(id: string, value: Input, options?: PutOptions | PutOrCreateOptions): Promise<WithPrevious<PutResult, Value>>;
  /**
   * Reads an entry, or `undefined` if it does not exist. Fails with INVALID_VALUE if the stored value is
   * invalid.
   *
   * @example
   * ```ts
   * const ada = await users.get('ada');
   * console.log(ada?.value.name);
   * ```
   */
  get(id: string, options?: ReadOptions): Promise<CollectionEntry<Value> | undefined>;
  /**
   * Reads up to 10,000 entries and 2 MiB in one request, at one revision. Returns them in the order of `ids`, with
   * `undefined` for each that does not exist. As in a range, an invalid value fails only the code that reads it.
   *
   * @example
   * ```ts
   * const [ada, grace] = await users.getMany(['ada', 'grace']);
   * ```
   */
  getMany(ids: readonly string[], options?: ReadOptions): Promise<(CollectionEntry<Value> | undefined)[]>;
  /**
   * Updates a value atomically. `fn` may run several times and returns the new value, or `undefined` to leave
   * it unchanged. An exception in `fn` fails the call, including INVALID_VALUE from reading `entry.value`.
   * Stored fields that the schema ignores are kept. The call fails with INVALID_ARGUMENT if it is unclear which element
   * of a changed array should keep them.
   *
   * @example
   * ```ts
   * await users.update('ada', (entry) => entry && { ...entry.value, age: entry.value.age + 1 });
   * ```
   */
  update(
    id: string,
    fn: (entry: CollectionEntry<Value> | undefined) => Input | undefined,
    options?: UpdateOptions,
  ): Promise<CollectionEntry<Value> | undefined>;
  /**
   * Reads how long an entry has left, or `undefined` if it does not exist.
   *
   * @example
   * ```ts
   * console.log((await users.getTtl('guest'))?.remainingMs);
   * ```
   */
  getTtl(id: string, options?: CallOptions): Promise<KeyTtl | undefined>;
  /**
   * Sets an entry's TTL, or removes it with `null`, and keeps the value. Returns `undefined` if the entry does not exist.
   *
   * @example
   * ```ts
   * await users.setTtl('guest', 3_600_000);
   * ```
   */
  setTtl(id: string, ttlMs: number | null, options?: SetTtlOptions): Promise<PutResult | undefined>;
  /**
   * Deletes one entry or a range of ids. `{ start: '' }` deletes the whole collection.
   *
   * @example
   * ```ts
   * await users.delete('ada');
   * ```
   */
  delete(target: string | WithIds<RangeSelection>, options?: DeleteOptions): Promise<WithPrevious<DeleteResult, Value>>;
  /**
   * Reads the entries in byte order of their ids, at one revision.
   *
   * @example
   * ```ts
   * for await (const { id, value } of users.range({ limit: 10 })) console.log(id, value.name);
   * ```
   */
  range(options?: WithIds<RangeOptions>): CollectionRange<Value>;
  /**
   * Counts the entries. It lists their keys, in order to exclude lock keys.
   *
   * @example
   * ```ts
   * const total = await users.count();
   * ```
   */
  count(options?: WithIds<CountOptions>): Promise<number>;
  /**
   * Streams the changes to the collection.
   *
   * @example
   * ```ts
   * for await (const { events } of users.watch()) {
   *   for (const { kind, id, entry } of events) console.log(kind, id, entry?.value);
   * }
   * ```
   */
  watch(options?: WithIds<WatchOptions>): CollectionWatch<Value>;
  /**
   * Returns an in-memory copy of the collection that a watch keeps up to date.
   *
   * @example
   * ```ts
   * await using view = await users.live();
   * console.log(view.get('ada')?.value.name);
   * ```
   */
  live(options?: WithIds<LiveOptions>): Promise<CollectionView<Value>>;
  /**
   * Binds the collection to the scope of a `transact` function.
   *
   * @example
   * ```ts
   * await kv.transact(async (scope) => {
   *   const ada = await users.in(scope).get('ada');
   *   if (ada !== undefined) users.in(scope).put('ada-copy', ada.value);
   * });
   * ```
   */
  in(scope: TransactionScope): CollectionScope<Value, Input>;
  /**
   * Converts a raw entry, such as `current` of a ConflictError or one from `history`, to an entry of this
   * collection. Throws INVALID_ARGUMENT if its key is outside the prefix.
   *
   * @example
   * ```ts
   * for (const { entry } of await kv.history('users/ada')) {
   *   if (entry !== undefined) console.log(users.entryOf(entry).value);
   * }
   * ```
   */
  entryOf(stored: Entry): CollectionEntry<Value>;
  /**
   * Returns this collection with indexes, whose entries are stored under `prefix`. That prefix must not overlap the
   * collection's. Only writes through the result maintain the indexes. Throws INVALID_ARGUMENT.
   *
   * @example
   * ```ts
   * const indexed = users.indexed('users-by/', { name: { key: (user) => [user.name], unique: true } });
   * await indexed.put('ada', { name: 'Ada', age: 36 });
   * ```
   */
  indexed<Indexes extends IndexDefinitions<Value>>(
    prefix: string,
    indexes: Indexes,
  ): IndexedCollection<Value, Input, Indexes>;
}

/**
 * A collection whose records can be found by their fields. Each write is a transaction that also changes the index entries.
 * One client's writes of an id run in the order of their calls, and `timeoutMs` includes that wait.
 * A duplicate in a unique index fails with CONFLICT, whose `details` have `reason: 'duplicate'`,
 * the index and the holder. A query of an index that has not been built fails with CONFIG, unless the collection is empty.
 * In queries, `reindex` and `dropIndex`, `timeoutMs` applies to each request.
 */
export interface IndexedCollection<Value, Input, Indexes> extends Omit<
  Collection<Value, Input>,
  'delete' | 'in' | 'indexed'
> {
  /**
   * Finds the record with a key of a unique index. Fails with INVALID_VALUE if that record is invalid.
   *
   * @example
   * ```ts
   * const indexed = users.indexed('users-by/', { name: { key: (user) => [user.name], unique: true } });
   * console.log((await indexed.getBy('name', 'Ada'))?.id);
   * ```
   */
  getBy<Name extends UniqueIndexName<Indexes>>(
    name: Name,
    key: IndexLookup<IndexKeyOf<Indexes[Name]>>,
    options?: ReadOptions,
  ): Promise<CollectionEntry<Value> | undefined>;
  /**
   * Reads one page of records in the order of an index, at one revision.
   *
   * @example
   * ```ts
   * const indexed = users.indexed('users-by/', { age: { key: (user) => [user.age] } });
   * const { entries, next } = await indexed.page('age', { start: 18, limit: 20 });
   * ```
   */
  page<Name extends keyof Indexes & string>(
    name: Name,
    options?: IndexSelection<IndexKeyOf<Indexes[Name]>> & IndexPageOptions & ReadOptions,
  ): Promise<IndexPage<Value>>;
  /**
   * Iterates over the records in the order of an index, at one revision. Fails with INVALID_VALUE at an invalid record.
   *
   * @example
   * ```ts
   * const indexed = users.indexed('users-by/', { age: { key: (user) => [user.age] } });
   * for await (const { id } of indexed.rangeBy('age', { reverse: true })) console.log(id);
   * ```
   */
  rangeBy<Name extends keyof Indexes & string>(
    name: Name,
    options?: IndexSelection<IndexKeyOf<Indexes[Name]>> & IndexPageOptions & ReadOptions,
  ): CollectionRange<Value>;
  /**
   * Counts the records that a query selects, at one revision. It lists their entries, with two requests for every 998,
   * and reads records only among entries that may be stale.
   *
   * @example
   * ```ts
   * const indexed = users.indexed('users-by/', { age: { key: (user) => [user.age] } });
   * const adults = await indexed.countBy('age', { start: 18 });
   * ```
   */
  countBy<Name extends keyof Indexes & string>(
    name: Name,
    options?: IndexSelection<IndexKeyOf<Indexes[Name]>> & IndexCountOptions & ReadOptions,
  ): Promise<number>;
  /**
   * Deletes one record and its index entries.
   *
   * @example
   * ```ts
   * const indexed = users.indexed('users-by/', { age: { key: (user) => [user.age] } });
   * await indexed.delete('ada');
   * ```
   */
  delete(id: string, options?: DeleteOptions): Promise<WithPrevious<DeleteResult, Value>>;
  /**
   * Binds the collection to the scope of a `transact` function. Its writes read first, so they must be awaited.
   * A refused write fails the transaction, unless its error is caught.
   *
   * @example
   * ```ts
   * const indexed = users.indexed('users-by/', { age: { key: (user) => [user.age] } });
   * await kv.transact(async (tx) => await indexed.in(tx).put('ada', { name: 'Ada', age: 36 }));
   * ```
   */
  in(scope: TransactionScope): IndexedCollectionScope<Value, Input, Indexes>;
  /**
   * Builds or repairs all declared indexes, beside running writers. It reads every record and entry, and writes only what
   * is missing or stale, so a call after a crash keeps the earlier work. Fails with CONFLICT if an index is dropped meanwhile.
   * With `checkOnly`, it writes nothing and reports what it would do.
   *
   * @example
   * ```ts
   * const indexed = users.indexed('users-by/', { name: { key: (user) => [user.name], unique: true } });
   * const { duplicates } = await indexed.reindex();
   * ```
   */
  reindex(options?: ReindexOptions): Promise<ReindexResult>;
  /**
   * Deletes an index, which need not be declared. Remove it from all writers first, or they add entries again.
   * Repeat the call if it was interrupted.
   *
   * @example
   * ```ts
   * await users.indexed('users-by/', {}).dropIndex('age');
   * ```
   */
  dropIndex(name: string, options?: CallOptions): Promise<void>;
}

/** An `IndexedCollection` inside a transaction. Its queries see the transaction's own writes. */
export interface IndexedCollectionScope<Value, Input, Indexes> extends Pick<
  CollectionScope<Value, Input>,
  'get' | 'range' | 'update'
> {
  getBy<Name extends UniqueIndexName<Indexes>>(
    name: Name,
    key: IndexLookup<IndexKeyOf<Indexes[Name]>>,
  ): Promise<CollectionEntry<Value> | undefined>;
  page<Name extends keyof Indexes & string>(
    name: Name,
    options?: IndexSelection<IndexKeyOf<Indexes[Name]>> & IndexPageOptions,
  ): Promise<Omit<IndexPage<Value>, 'revision'>>;
  put(id: string, value: Input, options?: PutExpiry): Promise<void>;
  delete(id: string): Promise<void>;
}

/**
 * An `EntryRange` of collection entries. An invalid value does not end the loop: its entry has an `error`,
 * and reading its `value` throws that error.
 */
export interface CollectionRange<Value> extends AsyncIterable<CollectionEntry<Value>> {
  all(): Promise<CollectionEntry<Value>[]>;
  readonly revision: Revision | undefined;
}

/** A `TransactionScope` with ids and typed values. */
export interface CollectionScope<Value, Input = Value> {
  get(id: string): Promise<CollectionEntry<Value> | undefined>;
  range(selection?: WithIds<RangeStep['range']>): Promise<CollectionEntry<Value>[]>;
  put(id: string, value: Input, options?: PutExpiry): void;
  /**
   * Reads a record and writes what `fn` returns, unless that is `undefined`. The record keeps its lease or TTL, unless
   * `ttlMs` is given. It must be awaited, and returns the record as the transaction now sees it.
   *
   * @example
   * ```ts
   * await kv.transact((tx) => users.in(tx).update('ada', (entry) => entry && { ...entry.value, age: 37 }));
   * ```
   */
  update(
    id: string,
    fn: (entry: CollectionEntry<Value> | undefined) => Input | undefined,
    options?: Pick<UpdateOptions, 'ttlMs'>,
  ): Promise<CollectionEntry<Value> | undefined>;
  delete(id: string): void;
}

/** A put or delete of one entry of a collection. */
export type CollectionEvent<Value> = {
  readonly id: string;
  /** The revision of the change. In a resync, the entry's `modRevision`. */
  readonly revision: Revision;
  /**
   * The entry before the change, or `undefined` if it did not exist. Set in live views and with the option
   * `previous`.
   */
  readonly previous: CollectionEntry<Value> | undefined;
} & (
  | { readonly kind: 'put'; readonly entry: CollectionEntry<Value> }
  | { readonly kind: 'delete'; readonly entry: undefined }
);

/** A batch of changes with collection events in place of raw ones. */
export type WithCollectionEvents<Changes, Value> = {
  readonly [Name in keyof Changes]: Name extends 'events' ? readonly CollectionEvent<Value>[] : Changes[Name];
};

/** A `WatchBatch` with collection events. */
export type CollectionBatch<Value> = WithCollectionEvents<WatchBatch, Value>;

/** A `Watch` whose events have ids and typed values. */
export interface CollectionWatch<Value>
  extends
    AsyncIterableIterator<CollectionBatch<Value>>,
    AsyncDisposable,
    Pick<Watch, 'started' | 'status' | 'position' | 'close'> {}

/** `LiveChanges` with collection events. */
export type CollectionChanges<Value> = WithCollectionEvents<LiveChanges, Value>;

/**
 * A `LiveView` with ids and typed values. Each value is decoded once and shared by all readers, so do not
 * modify it.
 */
export interface CollectionView<Value>
  extends
    Iterable<CollectionEntry<Value>>,
    AsyncDisposable,
    Pick<LiveView, 'size' | 'revision' | 'status' | 'reached' | 'close'> {
  get(id: string): CollectionEntry<Value> | undefined;
  has(id: string): boolean;
  /** Like `get`, but asks the cluster if the view lacks the id, as `LiveView.fetch` does. */
  fetch(id: string, options?: CallOptions): Promise<CollectionEntry<Value> | undefined>;
  changes(): AsyncIterableIterator<CollectionChanges<Value>>;
}
