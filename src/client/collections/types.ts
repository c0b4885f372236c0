// What a collection can do. Its calls are those of the client with ids for keys and values for bytes: options
// and results are taken from there, so that what is added there is here as well.

import type { Revision } from '../../kv/commands.js';
import type { Entry } from '../entry.js';
import type {
  CountOptions,
  DeleteOptions,
  DeleteResult,
  LiveOptions,
  PutOptions,
  PutResult,
  RangeOptions,
  RangeSelection,
  ReadOptions,
  WatchOptions,
  WriteOptions,
} from '../options.js';
import type { LeasedStep, RangeStep, TransactionScope } from '../transactions/types.js';
import type { LiveChanges, LiveView, Watch, WatchBatch } from '../watch/types.js';
import type { CollectionEntry } from './entry.js';

/** Options with ids, or beginnings of ids, in place of keys. Without any: the whole collection. */
export type WithIds<Options> = {
  readonly [Name in keyof Options]: Name extends 'key' | 'prefix' | 'start' | 'end' | 'after'
    ? string | undefined
    : Name extends 'ranges'
      ? readonly WithIds<RangeSelection>[] | undefined
      : Options[Name];
};

/** The result of a write, with the entry that was there before. */
export type WithPrevious<Result, Value> = {
  readonly [Name in keyof Result]: Name extends 'previous'
    ? CollectionEntry<Value> | undefined
    : Result[Name];
};

/**
 * The keys that begin with a prefix, each as an id (the rest of the key) and a value that fits a schema.
 * Errors are those of the same calls of the client, and these: a value that the schema refuses, and an id
 * that is empty, are INVALID_ARGUMENT, before anything is sent; what is stored and does not fit is
 * INVALID_VALUE.
 */
export interface Collection<Value, Input = Value> {
  readonly prefix: string;
  /** Writes what the schema makes of `value`. */
  put(id: string, value: Input, options?: PutOptions): Promise<WithPrevious<PutResult, Value>>;
  /** Fails with INVALID_VALUE when what is stored does not fit. */
  get(id: string, options?: ReadOptions): Promise<CollectionEntry<Value> | undefined>;
  /**
   * `fn` may run many times, and gives the new value, or `undefined` to leave the old one. What it throws
   * ends the call: also the INVALID_VALUE of the `value` that it looks at.
   */
  update(
    id: string,
    fn: (entry: CollectionEntry<Value> | undefined) => Input | undefined,
    options?: WriteOptions,
  ): Promise<CollectionEntry<Value> | undefined>;
  /** One value, or those of a range; `{ start: '' }`: all of the collection. */
  delete(
    target: string | WithIds<RangeSelection>,
    options?: DeleteOptions,
  ): Promise<WithPrevious<DeleteResult, Value>>;
  range(options?: WithIds<RangeOptions>): CollectionRange<Value>;
  count(options?: WithIds<CountOptions>): Promise<number>;
  watch(options?: WithIds<WatchOptions>): CollectionWatch<Value>;
  live(options?: WithIds<LiveOptions>): Promise<CollectionView<Value>>;
  /** The collection in the function of `transact`, which is given its scope. */
  in(scope: TransactionScope): CollectionScope<Value, Input>;
  /**
   * An entry that came another way, such as `current` of a ConflictError or out of a history, as one of this
   * collection. Throws INVALID_ARGUMENT when its key is not.
   */
  entryOf(stored: Entry): CollectionEntry<Value>;
}

/** As `EntryRange`. What does not fit ends no loop: its entry has an `error`, which its `value` throws. */
export interface CollectionRange<Value> extends AsyncIterable<CollectionEntry<Value>> {
  all(): Promise<CollectionEntry<Value>[]>;
  readonly revision: Revision | undefined;
}

/** As `TransactionScope`. */
export interface CollectionScope<Value, Input = Value> {
  get(id: string): Promise<CollectionEntry<Value> | undefined>;
  range(selection?: WithIds<RangeStep['range']>): Promise<CollectionEntry<Value>[]>;
  put(id: string, value: Input, options?: LeasedStep): void;
  delete(id: string): void;
}

/** One change of one value. */
export type CollectionEvent<Value> = {
  readonly id: string;
  /** That wrote or deleted it; of an entry that was there before, as in a resync, its own `modRevision`. */
  readonly revision: Revision;
  /** With the option `previous`, and of views: as it was before; `undefined`: it did not exist. */
  readonly previous: CollectionEntry<Value> | undefined;
} & (
  | { readonly kind: 'put'; readonly entry: CollectionEntry<Value> }
  | { readonly kind: 'delete'; readonly entry: undefined }
);

/** What a watch gives, with typed events. */
export type WithEvents<Changes, Value> = {
  readonly [Name in keyof Changes]: Name extends 'events' ? readonly CollectionEvent<Value>[] : Changes[Name];
};

export type CollectionBatch<Value> = WithEvents<WatchBatch, Value>;

/** As `Watch`. */
export interface CollectionWatch<Value>
  extends
    AsyncIterableIterator<CollectionBatch<Value>>,
    AsyncDisposable,
    Pick<Watch, 'started' | 'status' | 'position' | 'close'> {}

export type CollectionChanges<Value> = WithEvents<LiveChanges, Value>;

/** As `LiveView`. Each value is decoded once, for all who read it: do not change it. */
export interface CollectionView<Value>
  extends
    Iterable<CollectionEntry<Value>>,
    AsyncDisposable,
    Pick<LiveView, 'size' | 'revision' | 'status' | 'reached' | 'close'> {
  get(id: string): CollectionEntry<Value> | undefined;
  has(id: string): boolean;
  changes(): AsyncIterableIterator<CollectionChanges<Value>>;
}
