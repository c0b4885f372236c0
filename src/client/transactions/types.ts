// The public types of transactions. The first field of a step names its operation and holds its key.

import type { Revision } from '../../kv/commands.js';
import type { Entry } from '../entry.js';
import type { BytesLike, IncrementBounds, LeaseLike, RangeSelection } from '../options.js';

/** A comparison: a plain value for equality, or one operator, as in `{ '!=': 'sold' }` or `{ '>': 3 }`. */
export type Wanted<T> = T | { readonly '=': T } | { readonly '!=': T } | { readonly '<': T } | { readonly '>': T };

/** The conditions of a compare. All that are set must hold. */
export interface CompareFields {
  /** Whether the key must exist (true) or must not exist (false). */
  readonly exists?: boolean;
  /** Compared byte by byte. Always false for a missing key, whatever the operator. */
  readonly value?: Wanted<BytesLike>;
  /** This field and the next three are 0 for a missing key. */
  readonly version?: Wanted<number>;
  readonly createRevision?: Wanted<Revision>;
  readonly modRevision?: Wanted<Revision>;
  readonly leaseId?: Wanted<number>;
}

/** A condition on one key or on every key in a range. An empty range is treated like a missing key. */
export interface CompareOptions extends CompareFields, RangeSelection {
  /** 1 to 4,096 bytes. Cannot be combined with a range. */
  readonly key?: BytesLike;
}

/** The lease or TTL of a put within a transaction. */
export interface LeasedStep {
  /**
   * Attach the key to this lease. The transaction fails with LEASE_NOT_FOUND if the lease has ended, and with
   * DENIED if it belongs to another user. Default: no lease, which detaches the key from any earlier one.
   */
  readonly lease?: LeaseLike | undefined;
  /**
   * Delete the key this long after the write, as with `put`. At most 34,560,000,000 (400 days). Cannot be
   * combined with `lease`. Default: the key does not expire.
   */
  readonly ttlMs?: number | undefined;
}

/** When the key of a put expires. Give at most one field; without any, the key becomes permanent. */
export interface PutExpiry extends LeasedStep {
  /** Keep the key's TTL or lease. The transaction fails with INVALID_ARGUMENT if the key does not exist. */
  readonly keepLease?: boolean | undefined;
}

/** Writes `value` to the key `put`. */
export interface PutStep extends PutExpiry {
  readonly put: BytesLike;
  readonly value: BytesLike;
  /** Also return the entry before the write. Default false. */
  readonly previous?: boolean | undefined;
}

/** Deletes a key or a range. */
export interface DeleteStep {
  /** A key, or a range of up to 10,000 keys. */
  readonly delete: BytesLike | RangeSelection;
  /** Also return the deleted entry. For a single key only. Default false. */
  readonly previous?: boolean | undefined;
}

/** Adds to an integer of up to 18 digits, stored as decimal text. A missing key counts as 0. */
export interface IncrementStep extends IncrementBounds {
  readonly increment: BytesLike;
  /** An integer, negative to subtract. Default 1. */
  readonly by?: number | bigint | undefined;
  /** The TTL of the counter if this step creates it. An existing counter keeps its own. Needs format level 11. */
  readonly ttlMs?: number | undefined;
  /** Also return the entry before the write. Default false. */
  readonly previous?: boolean | undefined;
}

/** Stores the smaller of `value` and the key's current integer. A missing key is set to `value`. */
export interface MinStep {
  readonly min: BytesLike;
  readonly value: number | bigint;
  /** Also return the entry before the write. Default false. */
  readonly previous?: boolean | undefined;
}

/** Stores the larger of `value` and the key's current integer. A missing key is set to `value`. */
export interface MaxStep {
  readonly max: BytesLike;
  readonly value: number | bigint;
  /** Also return the entry before the write. Default false. */
  readonly previous?: boolean | undefined;
}

/** Appends bytes to a value. The result may be at most 1 MiB. */
export interface AppendStep {
  readonly append: BytesLike;
  readonly value: BytesLike;
  /** Also return the entry before the write. Default false. */
  readonly previous?: boolean | undefined;
}

/**
 * Writes a new, unique key: the given prefix (at most 4,076 bytes) followed by 20 hexadecimal digits that
 * encode its position in history. Such keys sort in the order in which they were written.
 */
export interface PutStampedStep extends LeasedStep {
  readonly putStamped: BytesLike;
  readonly value: BytesLike;
}

/** Reads a key. */
export interface GetStep {
  readonly get: BytesLike;
}

/** Reads a range. */
export interface RangeStep {
  readonly range: RangeSelection & {
    /** At least 1. Default: the whole range, which must fit the transaction's read limit. */
    readonly limit?: number | undefined;
    readonly reverse?: boolean | undefined;
    readonly keysOnly?: boolean | undefined;
  };
}

/**
 * A nested transaction. Its compares see the state before the outer transaction, and its steps run at this
 * position.
 */
export interface TransactionStep {
  readonly transaction: Transaction;
}

/** A step that writes. `batch` accepts only these. */
export type WriteStep = PutStep | DeleteStep | IncrementStep | MinStep | MaxStep | AppendStep | PutStampedStep;
/** Any step of a transaction: a write, a read or a nested transaction. */
export type Step = WriteStep | GetStep | RangeStep | TransactionStep;

/** The argument of `txn`: compares, and the steps to run if they hold or fail. */
export interface Transaction {
  /** The conditions, all evaluated against the state before the transaction. Default: none. */
  readonly compare?: readonly CompareOptions[];
  /** The steps to run, in order, if all compares hold. */
  readonly success?: readonly Step[] | undefined;
  /** The steps to run otherwise. */
  readonly failure?: readonly Step[] | undefined;
}

/** The result of one step. Empty for a plain put. */
export interface StepResult {
  /**
   * For a get: the entry, or `undefined` if the key does not exist. For a step that computes a value or key:
   * the resulting entry.
   */
  readonly entry?: Entry | undefined;
  /** For a step with `previous`: the earlier entry, or `undefined` if the key did not exist. */
  readonly previous?: Entry | undefined;
  /** For a range: its entries. */
  readonly entries?: readonly Entry[];
  /** For a range: whether it has more entries than `limit`. */
  readonly more?: boolean;
  /** For a delete: the number of keys deleted. */
  readonly deleted?: number;
  /** For a nested transaction: its outcome. */
  readonly transaction?: TransactionOutcome;
}

/** Which branch of a transaction ran, and the results of its steps. */
export interface TransactionOutcome {
  /** Whether all compares held. */
  readonly succeeded: boolean;
  /** One result per step of the branch that ran, in order. */
  readonly results: readonly StepResult[];
}

/** The result of `txn`. */
export interface TransactionResult extends TransactionOutcome {
  /**
   * The store's revision after the transaction. It is a new revision only if the transaction changed
   * something.
   */
  readonly revision: Revision;
}

/** The result of `increment`. */
export interface IncrementResult {
  readonly revision: Revision;
  /** The new value. Beyond 2^53, reading it throws INVALID_VALUE; use `BigInt(entry.text())` there. */
  readonly value: number;
  readonly entry: Entry;
  /** With the option `previous`: the earlier entry, or `undefined` if the key did not exist. */
  readonly previous?: Entry | undefined;
}

/** The result of `batch`. */
export interface BatchResult {
  readonly revision: Revision;
  /** The total number of keys deleted. */
  readonly deleted: number;
}

/** The result of `transactWithRevision`. */
export interface TransactResult<T> {
  /** What the function returned in the attempt that committed. */
  readonly result: T;
  /**
   * The store's revision after the commit, which is the `modRevision` of every key that it put. If the function
   * only read, the revision that it read; 0 if it did neither.
   */
  readonly revision: Revision;
}

/** The reads and writes available to a `transact` function. All reads see one revision. */
export interface TransactionScope {
  /**
   * Reads a key, including the transaction's own writes, which have `modRevision` 0. Fails as the client's
   * `get` does.
   */
  get(key: BytesLike): Promise<Entry | undefined>;
  /** Reads a range of up to 10,000 keys, including the transaction's own writes. */
  range(selection?: RangeStep['range']): Promise<Entry[]>;
  /** Buffers a put. All buffered writes are committed atomically after the function returns. */
  put(key: BytesLike, value: BytesLike, options?: PutExpiry): void;
  /** Buffers a delete. */
  delete(key: BytesLike): void;
  /**
   * Buffers a put to a new key: `prefix` followed by 20 hexadecimal digits, which are assigned at the commit
   * and sort in commit order. Reads in this transaction do not see it, and the transaction must not put or
   * delete other keys with that prefix.
   */
  putStamped(prefix: BytesLike, value: BytesLike, options?: LeasedStep): void;
  /**
   * Buffers an addition of the integer `by` (default 1) to a counter. It does not read the key, so concurrent
   * increments do not conflict. The commit fails with INVALID_ARGUMENT if the value is not an integer. If the
   * result is outside `min` and `max`, `transact` fails as for an unmet `expect`.
   */
  increment(key: BytesLike, by?: number | bigint, options?: Pick<IncrementStep, 'ttlMs' | 'min' | 'max'>): void;
  /**
   * Makes the commit depend on a compare, without a read. The compare is evaluated at the commit and does not
   * see this transaction's writes. If it does not hold, `transact` changes nothing, does not run the function
   * again, and fails with CONFLICT and `details.unmet` set.
   */
  expect(compare: CompareOptions): void;
}

/**
 * The function that `transact` runs. It may run several times, so it should have no side effects outside
 * `scope`.
 */
export type TransactionFunction<T> = (scope: TransactionScope) => Promise<T> | T;
