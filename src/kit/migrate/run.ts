// Applies one migration of `migrate()`. Every commit is guarded by the migration lock, and compares the key
// that it writes (the record of the applied migration, or the progress of `each`). A commit whose response
// was lost therefore cannot be applied a second time.

import { fromByteString, toByteString, toHex } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type {
  Entry,
  Kvorum,
  Lock,
  RangeSelection,
  TransactionScope,
  TransactOptions,
} from '../../client/index.js';
import { controlOf, invalid, rangeStepOf, restAfter } from '../../client/internal.js';
import { checkFunction, checkOptions } from '../common/arguments.js';
import { ForwardingScope } from '../common/forwarding-scope.js';
import { deriveIdsFrom } from '../common/ids.js';
import { kitLimits } from '../common/limits.js';
import { parseProgress, type AppliedMigration, type MigrationKeys, type Progress } from './layout.js';
import type { Migration, MigrationContext } from './types.js';

const pageEntriesMax = 128;
const pageOperationsMax = 5_000;
const pageBytesMax = 1_024 * 1_024;

type EachFunction = Parameters<MigrationContext['each']>[1];

/** One call of `each`. `index` counts the calls of the migration. */
interface EachCall {
  readonly index: number;
  readonly range: RangeSelection;
  readonly fn: EachFunction;
}

export class MigrationRun {
  readonly #kv: Kvorum;
  readonly #keys: MigrationKeys;
  readonly #migration: Migration;
  readonly #options: TransactOptions & { readonly signal: AbortSignal };
  #attempt = 0;
  /** The scope of the page that `each` is working on. */
  #page: TransactionScope | undefined;
  #isInEach = false;
  /** Whether `up` has returned, so that a later error is one of the final commit. */
  isCommitting = false;

  /** `signal` aborts when the lock is lost or the caller gives up. */
  constructor(kv: Kvorum, keys: MigrationKeys, migration: Migration, guard: Lock, signal: AbortSignal) {
    this.#kv = kv;
    this.#keys = keys;
    this.#migration = migration;
    this.#options = { guard, signal, timeoutMs: kitLimits.delayMsMax };
  }

  /** Applies the migration as the one at `index`. */
  async apply(index: number): Promise<void> {
    const { id, checksum } = this.#migration;
    const keys = this.#keys;
    const key = keys.appliedAt(index);
    await this.#kv.transact(async (own) => {
      // A read would fix the transaction's snapshot now. An expectation lets the first read in `up` fix it.
      own.expect({ key, exists: false });
      this.isCommitting = false;
      await this.#up(own);
      this.isCommitting = true;
      const record: AppliedMigration = { id, checksum, timeMs: Math.floor(this.#kv.clock.wallMs()) };
      own.put(key, JSON.stringify(record));
      own.delete(keys.progress);
      own.delete(keys.failure);
    }, this.#options);
  }

  async #up(own: TransactionScope): Promise<void> {
    const id = this.#keys.prefix + this.#migration.id;
    // Inside `each()`, the migration's `tx` forwards to the current page's transaction. A write buffered for
    // the final commit would be lost if the migration resumed after a crash.
    const tx = new ForwardingScope(() => this.#page ?? own);
    deriveIdsFrom(tx, id);
    let calls = 0;
    let failure: { readonly error: unknown } | undefined;
    const each: MigrationContext['each'] = async (range, fn) => {
      try {
        await this.#each({ index: calls++, range, fn }, tx);
      } catch (error) {
        failure ??= { error };
        throw error;
      }
    };
    await this.#migration.up({ tx, id, attempt: ++this.#attempt, signal: this.#options.signal, each });
    if (this.#isInEach)
      throw invalid(
        `the migration ${this.#migration.id} returned while each() was still running; await the call to each()`,
      );
    // A migration with a half-done range is not applied, even if `up` caught the error.
    if (failure !== undefined) throw failure.error;
  }

  async #each(call: EachCall, outer: TransactionScope): Promise<void> {
    rangeStepOf(checkOptions(call.range, 'each', ['prefix', 'start', 'end']), 'the range of each');
    checkFunction(call.fn, 'the second argument of each');
    if (this.#isInEach)
      throw invalid('each() was called while another each() was running; await one before the next');
    this.#isInEach = true;
    try {
      for (let limit = pageEntriesMax, isDone = false; !isDone;) {
        try {
          const options = { ...this.#options, ...(limit > 1 ? { attemptsMax: 1 } : {}) };
          isDone = await this.#kv.transact((tx) => this.#doPage(call, limit, tx, outer), options);
          limit = Math.min(limit * 2, pageEntriesMax);
        } catch (error) {
          const isTooMuch =
            KvorumError.is(error) && ['TOO_LARGE', 'CONFLICT', 'COMPACTED'].includes(error.code);
          if (!isTooMuch || limit === 1) throw error;
          limit = Math.floor(limit / 2);
        }
      }
    } finally {
      this.#isInEach = false;
      deriveIdsFrom(outer, `${this.#keys.prefix}${this.#migration.id}/${call.index}`);
    }
  }

  /** Returns true once the call has nothing left to do. */
  async #doPage(
    call: EachCall,
    limit: number,
    tx: TransactionScope,
    outer: TransactionScope,
  ): Promise<boolean> {
    const keys = this.#keys;
    const { id } = this.#migration;
    const stored = await tx.get(keys.progress);
    const progress = stored === undefined ? { id, calls: 0, entries: 0 } : parseProgress(stored);
    if (progress.calls > call.index) return true;
    const rest = remainderOf(call.range, progress.after);
    const page = rest === undefined ? [] : await tx.range({ ...rest, limit });
    let { entries } = progress;
    let last: Entry | undefined;
    this.#page = tx;
    try {
      for (last of page) {
        if (last.keyText.startsWith(keys.prefix)) continue;
        const entryId = `${keys.prefix}${id}/${call.index}/${toHex(last.key)}`;
        deriveIdsFrom(outer, entryId);
        await call.fn(last, { tx: outer, id: entryId, attempt: this.#attempt, signal: this.#options.signal });
        entries++;
        const { operations, bytes, expectations } = controlOf(tx).size();
        if (operations >= pageOperationsMax || bytes >= pageBytesMax || expectations > 0) break;
      }
    } finally {
      this.#page = undefined;
    }
    const isDone = page.length < limit && last === page.at(-1);
    const next: Progress =
      isDone || last === undefined
        ? { id, calls: call.index + 1, entries }
        : { id, calls: call.index, after: toHex(last.key), entries };
    tx.put(keys.progress, JSON.stringify(next));
    return isDone;
  }
}

/** The part of a range after the key `after`, which is in hexadecimal; `undefined` if nothing is left. */
function remainderOf(range: RangeSelection, after: string | undefined): RangeSelection | undefined {
  if (after === undefined) return range;
  const rest = restAfter(
    rangeStepOf(range, 'the range of each'),
    toByteString(Buffer.from(after, 'hex')),
    false,
  );
  return (
    rest && {
      start: fromByteString(rest.start),
      end: rest.end === undefined ? undefined : fromByteString(rest.end),
    }
  );
}
