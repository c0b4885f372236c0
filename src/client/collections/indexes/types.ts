// The public types with which indexes are declared and queried.

import type { Revision } from '../../../kv/commands.js';
import type { CallOptions } from '../../options.js';
import type { CollectionEntry } from '../entry.js';

/** One part of an index key. Strings sort by code point, numbers and dates by value, and `false` before `true`. */
export type IndexPart = string | number | boolean | Date;

/** The key of a record in an index. Keys sort by their first part, then by their second, and so on. */
export type IndexKey = readonly [IndexPart, ...IndexPart[]];

/** The declaration of one index. */
export interface IndexDefinition<Value> {
  /**
   * Returns a record's key, or `undefined` to leave the record out. The result must depend only on the value. If you
   * change the function, give the index a new name.
   */
  readonly key: (value: Value) => IndexKey | undefined;
  /** Refuses a write that would give two records the same key. Default false. */
  readonly unique?: boolean | undefined;
}

/** The declaration of an index in which a record can have several keys. */
export interface MultiKeyIndexDefinition<Value> {
  /**
   * Returns up to 64 distinct keys of a record, such as its tags. A key of one part needs no array of its own. As with
   * `key`, the result must depend only on the value.
   */
  readonly keys: (value: Value) => readonly (IndexKey | IndexPart)[] | undefined;
  /** Refuses a write that would give two records a common key. Default false. */
  readonly unique?: boolean | undefined;
}

/** The indexes of a collection, at most 16. A name has 1 to 64 letters, digits, `_` or `-`. */
export type IndexDefinitions<Value> = Readonly<Record<string, IndexDefinition<Value> | MultiKeyIndexDefinition<Value>>>;

/** The type of an index's keys. */
export type IndexKeyOf<Index> = Index extends { readonly key: (value: never) => infer Key }
  ? Readonly<NonNullable<Key>>
  : Index extends { readonly keys: (value: never) => readonly (infer Key)[] | undefined }
    ? [Key] extends [IndexPart]
      ? readonly [Key]
      : Readonly<Key>
    : never;

/** The names of the unique indexes. */
export type UniqueIndexName<Indexes> = {
  [Name in keyof Indexes & string]: Indexes[Name] extends { readonly unique: true } ? Name : never;
}[keyof Indexes & string];

/** A whole index key. A key of one part needs no array. */
export type IndexLookup<Key> = Key | (Key extends readonly [infer Part] ? Part : never);

/**
 * Selects index keys. `equals` gives their leading parts. `start` (inclusive) and `end` (exclusive) bound the next part,
 * or `prefix` gives the text with which it begins. Without any of them, the whole index is selected.
 */
export type IndexSelection<Key, Leading extends readonly unknown[] = []> = Key extends readonly [
  infer Next,
  ...infer Rest,
]
  ? | ((Leading extends [] ? { readonly equals?: readonly [] } : { readonly equals: Readonly<Leading> }) & {
        readonly start?: Next;
        readonly end?: Next;
        readonly prefix?: Next extends string ? string : never;
      })
    | IndexSelection<Rest, [...Leading, Next]>
  : { readonly equals: Readonly<Leading>; readonly start?: never; readonly end?: never; readonly prefix?: never };

/** The order and the extent of an index query. Records with equal keys are ordered by id. */
export interface IndexPageOptions {
  /** Reads in descending order. Default false. */
  readonly reverse?: boolean | undefined;
  /** The most records to return. For `page`, 1 to 10,000 and by default 100. `rangeBy` has no limit by default. */
  readonly limit?: number | undefined;
  /**
   * Continues from the `next` of an earlier page of the same query. Outside a transaction, the query reads that page's
   * revision, and fails with COMPACTED once that is older than the retained history.
   */
  readonly after?: string | undefined;
}

/** The options of `countBy`, beside its selection. */
export interface IndexCountOptions {
  /**
   * Lets the cluster count the index's entries, which takes three requests however many there are. The result then
   * includes stale entries, as of expired records, and a record counts once for each key that matches. Default false.
   */
  readonly approximate?: boolean | undefined;
}

/** The result of `page`. */
export interface IndexPage<Value> {
  /** The matching records. There are fewer than `limit` only on the last page. */
  readonly entries: CollectionEntry<Value>[];
  /** The cursor for `after`, which is safe in a URL, or `undefined` on the last page. */
  readonly next: string | undefined;
  /** Up to 100 records that the index lists, but whose value is invalid and could not be checked. Each has an `error`. */
  readonly unreadable: CollectionEntry<Value>[];
  /** The revision that was read. */
  readonly revision: Revision;
}

/** Records that share a key of a unique index. */
export interface IndexDuplicate {
  readonly index: string;
  readonly key: IndexKey;
  /** Up to 1,000 of the records. */
  readonly ids: readonly string[];
}

/** The options of `reindex`. */
export interface ReindexOptions extends CallOptions {
  /**
   * Writes nothing, and needs only the right to read. `added` and `removed` then count the missing and the stale entries,
   * and `duplicates` covers only records that have an entry. Default false.
   */
  readonly checkOnly?: boolean | undefined;
}

/** The result of `reindex`. Each list ends after 1,000 items. */
export interface ReindexResult {
  /** The number of missing entries that were written. */
  readonly added: number;
  /** The number of stale entries that were deleted. */
  readonly removed: number;
  /** A new unique index cannot be queried until its duplicates are corrected, and `reindex` has run again. */
  readonly duplicates: readonly IndexDuplicate[];
  /** The records that could not be indexed, because their value or their index key is invalid, or that key changes between reads. */
  readonly skipped: readonly { readonly id: string; readonly reason: string }[];
  /** Only with `checkOnly`: the names of the indexes that cannot be queried, because they have not been built. */
  readonly notBuilt?: readonly string[];
}
