// What a transaction is made of, as callers write it. Each object says by its first field what it is about.

import type { Revision } from '../../kv/commands.js';
import type { Entry } from '../entry.js';
import type { BytesLike, LeaseLike, RangeSelection } from '../options.js';

/** A value that must be equal, or one relation to it: `{ '!=': 'sold' }`, `{ '>': 3 }`. */
export type Wanted<T> =
  T | { readonly '=': T } | { readonly '!=': T } | { readonly '<': T } | { readonly '>': T };

/** What must hold. Of several fields, all must. */
export interface CompareFields {
  /** `false`: the key must not exist. */
  readonly exists?: boolean | undefined;
  /** Byte by byte. Holds of no key that does not exist, whatever is wanted. */
  readonly value?: Wanted<BytesLike> | undefined;
  /** 0 for a key that does not exist, as the three below. */
  readonly version?: Wanted<number> | undefined;
  readonly createRevision?: Wanted<Revision> | undefined;
  readonly modRevision?: Wanted<Revision> | undefined;
  readonly leaseId?: Wanted<number> | undefined;
}

/** Of one key, or of every key of a range; of a range without keys as of a key that does not exist. */
export interface CompareOptions extends CompareFields, RangeSelection {
  /** 1 .. 4,096 bytes. Not together with a range. */
  readonly key?: BytesLike | undefined;
}

/** What is written under a lease, or with a TTL. */
export interface LeasedStep {
  /**
   * The key is deleted when this lease ends. When it has ended already, the transaction fails with
   * LEASE_NOT_FOUND; with DENIED when somebody else was granted it. Default: none, also if the key had one.
   */
  readonly lease?: LeaseLike | undefined;
  /**
   * The key is deleted this long after the write, as with `put`. 1,000 .. 2,592,000,000 (30 days). Not together
   * with `lease`. Default: the key does not expire.
   */
  readonly ttlMs?: number | undefined;
}

export interface PutStep extends LeasedStep {
  readonly put: BytesLike;
  readonly value: BytesLike;
  /** Tell what the key was before. Default false. */
  readonly previous?: boolean | undefined;
}

export interface DeleteStep {
  /** A key, or a range of up to 10,000 keys. */
  readonly delete: BytesLike | RangeSelection;
  /** Tell what the key was before; for a single key. Default false. */
  readonly previous?: boolean | undefined;
}

/** Adds to a number that is kept as text, up to 18 digits. A key that does not exist counts as 0. */
export interface IncrementStep {
  readonly increment: BytesLike;
  /** An integer; below 0 to subtract. Default 1. */
  readonly by?: number | bigint | undefined;
  /** Tell what the key was before. Default false. */
  readonly previous?: boolean | undefined;
}

/** Keeps the smaller number; a key that does not exist gets it. */
export interface MinStep {
  readonly min: BytesLike;
  readonly value: number | bigint;
  /** Tell what the key was before. Default false. */
  readonly previous?: boolean | undefined;
}

/** As `MinStep`, with the larger number. */
export interface MaxStep {
  readonly max: BytesLike;
  readonly value: number | bigint;
  /** Tell what the key was before. Default false. */
  readonly previous?: boolean | undefined;
}

/** Adds bytes at the end of a value, which may have up to 1 MiB then. */
export interface AppendStep {
  readonly append: BytesLike;
  readonly value: BytesLike;
  /** Tell what the key was before. Default false. */
  readonly previous?: boolean | undefined;
}

/**
 * Writes a key that nobody else has: this prefix of up to 4,076 bytes, then 20 hexadecimal digits that say
 * when it was written. So such keys sort in the order in which they came.
 */
export interface PutStampedStep extends LeasedStep {
  readonly putStamped: BytesLike;
  readonly value: BytesLike;
}

export interface GetStep {
  readonly get: BytesLike;
}

export interface RangeStep {
  readonly range: RangeSelection & {
    /** 1 or more; default: all, which must not be more than a transaction may read. */
    readonly limit?: number | undefined;
    readonly reverse?: boolean | undefined;
    readonly keysOnly?: boolean | undefined;
  };
}

/** A transaction in another one: judged by the state before both, done in its place. */
export interface TransactionStep {
  readonly transaction: Transaction;
}

export type WriteStep =
  PutStep | DeleteStep | IncrementStep | MinStep | MaxStep | AppendStep | PutStampedStep;
export type Step = WriteStep | GetStep | RangeStep | TransactionStep;

export interface Transaction {
  /** All must hold of the state before the transaction. Default: nothing has to. */
  readonly compare?: readonly CompareOptions[] | undefined;
  /** Done when they do, in this order. */
  readonly success?: readonly Step[] | undefined;
  /** Done when they do not. */
  readonly failure?: readonly Step[] | undefined;
}

/** What a step gave; empty for a put. */
export interface StepResult {
  /**
   * Of a get; `undefined` when the key did not exist. Of a step that changed a value or made a key: as it is
   * then.
   */
  readonly entry?: Entry | undefined;
  /** Of a step with `previous`; `undefined`: the key did not exist. */
  readonly previous?: Entry | undefined;
  /** Of a range. */
  readonly entries?: readonly Entry[];
  /** Of a range: it has further entries than `limit`. */
  readonly more?: boolean;
  /** Of a delete: keys. */
  readonly deleted?: number;
  /** Of a transaction. */
  readonly transaction?: TransactionOutcome;
}

export interface TransactionOutcome {
  /** Whether all compares held. */
  readonly succeeded: boolean;
  /** Of each step of the branch that was taken, in order. */
  readonly results: readonly StepResult[];
}

export interface TransactionResult extends TransactionOutcome {
  /** The store's revision after the transaction: its own, if it changed anything. */
  readonly revision: Revision;
}

export interface IncrementResult {
  readonly revision: Revision;
  /** The number as it is now; exact up to 2^53, beyond that the text of `entry` is. */
  readonly value: number;
  readonly entry: Entry;
  /** With the option `previous`: the key before; `undefined`: it did not exist. */
  readonly previous?: Entry | undefined;
}

export interface BatchResult {
  readonly revision: Revision;
  /** Keys deleted, by all deletes together. */
  readonly deleted: number;
}

export interface TransactResult<T> {
  /** What the function returned in the attempt that committed. */
  readonly result: T;
  /**
   * The store's revision after the commit, which is the `modRevision` of every key that it put. If the function
   * only read, the revision that it read; 0 if it did neither.
   */
  readonly revision: Revision;
}

/** What the function of a transaction reads and writes with. All reads are of one revision. */
export interface TransactionScope {
  /**
   * As `get` of the client; with what the transaction itself has written, whose entry has the modRevision 0.
   * Fails as it does.
   */
  get(key: BytesLike): Promise<Entry | undefined>;
  /** The entries of a range of up to 10,000 keys, with what the transaction itself has written. */
  range(selection?: RangeStep['range']): Promise<Entry[]>;
  /** Written when the function is done, and all or nothing of it. */
  put(key: BytesLike, value: BytesLike, options?: LeasedStep): void;
  /** As `put`. */
  delete(key: BytesLike): void;
}

/** May be run many times for one transaction: it should do nothing but read and write through its scope. */
export type TransactionFunction<T> = (scope: TransactionScope) => Promise<T> | T;
