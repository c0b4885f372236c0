// Applies one migration of `migrate()`. Every commit is guarded by the migration lock, and compares the key
// that it writes (the record of the applied migration, or the progress of `each`). A commit whose response
// was lost therefore cannot be applied a second time.

import { toByteString, toHex } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { Entry, Kvorum, Lock, RangeSelection, TransactionScope, TransactOptions } from '../../client/index.js';
import {
  requireScopeControl,
  invalidArgumentError,
  parseRangeStep,
  remainingRange,
  toRangeSelection,
} from '../../client/internal.js';
import { checkFunction, checkOptions, takingAtMost } from '../common/arguments.js';
import { ForwardingScope } from '../common/forwarding-scope.js';
import { deriveIdsFrom } from '../common/ids.js';
import { kitLimits } from '../common/limits.js';
import { parseProgress, type AppliedMigration, type MigrationKeys, type Progress } from './layout.js';
import {
  canContinue,
  changedRangesError,
  hasOtherChecksum,
  hasSameFinishedCalls,
  identifyEachCall,
  type EachCallIdentity,
} from './progress.js';
import type { Migration, MigrationContext } from './types.js';

const pageEntriesMax = 128;
/** A migration has no deadline, so this ends one that keeps conflicting. */
const attemptsMax = 16;
const pageOperationsMax = 5_000;
const pageBytesMax = 1_024 * 1_024;

type EachFunction = Parameters<MigrationContext['each']>[1];

/** One call of `each`. */
interface EachCall extends EachCallIdentity {
  readonly fn: EachFunction;
}

const rangeFields = {
  prefix: 'visit keys with any prefix',
  start: 'begin at the first key',
  end: 'continue to the last key',
};

export class MigrationRun {
  readonly #kv: Kvorum;
  readonly #keys: MigrationKeys;
  readonly #migration: Migration;
  readonly #options: TransactOptions & { readonly guard: Lock; readonly signal: AbortSignal };
  #attemptCount = 0;
  /** The scope of the page that `each` is working on. */
  #pageScope: TransactionScope | undefined;
  #isInsideEachCall = false;
  /** The latest call of `each` in this run of `up`. */
  #lastEachCall: EachCallIdentity | undefined;
  /** The stored progress, if it made the latest call of `each` return without any work. */
  #skippedCallProgress: Progress | undefined;
  /** Whether the stored progress was found to belong to other code. */
  #hasCodeChanged = false;
  /** Whether `up` has returned, so that a later error is one of the final commit. */
  isCommitting = false;

  /** `signal` aborts when the lock is lost or the caller gives up. */
  constructor(kv: Kvorum, keys: MigrationKeys, migration: Migration, guard: Lock, signal: AbortSignal) {
    this.#kv = kv;
    this.#keys = keys;
    this.#migration = migration;
    this.#options = { guard, signal, timeoutMs: kitLimits.delayMsMax, attemptsMax };
  }

  /** Applies the migration as the one at `index`. */
  async apply(index: number): Promise<void> {
    try {
      await this.#applyOnce(index);
    } catch (error) {
      if (!this.#hasCodeChanged || this.#migration.ifChanged !== 'restart') throw error;
      const { guard, signal } = this.#options;
      await this.#kv.delete(this.#keys.progressKey, { guard, signal });
      this.#hasCodeChanged = false;
      await this.#applyOnce(index);
    }
  }

  async #applyOnce(index: number): Promise<void> {
    const { id, checksum } = this.#migration;
    const keys = this.#keys;
    const key = keys.appliedKey(index);
    await this.#kv.transact(async (own) => {
      // A read would fix the transaction's snapshot now. An expectation lets the first read in `up` fix it.
      own.expect({ key, exists: false });
      this.isCommitting = false;
      await this.#runUpFunction(own);
      this.isCommitting = true;
      const record: AppliedMigration = { id, checksum, timeMs: Math.floor(this.#kv.clock.wallMs()) };
      own.put(key, JSON.stringify(record));
      own.delete(keys.progressKey);
      own.delete(keys.failureKey);
    }, this.#options);
  }

  async #runUpFunction(own: TransactionScope): Promise<void> {
    const id = this.#keys.prefix + this.#migration.id;
    // Inside `each()`, the migration's `tx` forwards to the current page's transaction. A write buffered for
    // the final commit would be lost if the migration resumed after a crash.
    const tx = new ForwardingScope(() => this.#pageScope ?? own);
    deriveIdsFrom(tx, id);
    this.#lastEachCall = undefined;
    this.#skippedCallProgress = undefined;
    let failure: { readonly error: unknown } | undefined;
    const each: MigrationContext['each'] = async (range, fn) => {
      // The stored cursor is that of the call that failed, so no later call may run.
      if (failure !== undefined) throw failure.error;
      try {
        await this.#runEachCall(range, fn, tx);
      } catch (error) {
        failure ??= { error };
        throw error;
      }
    };
    await this.#migration.up({
      tx,
      id,
      attempt: ++this.#attemptCount,
      signal: this.#options.signal,
      each: takingAtMost('each', 2, each),
    });
    if (this.#isInsideEachCall)
      throw invalidArgumentError(
        `the migration ${this.#migration.id} returned while each() was still running; await the call to each()`,
      );
    // A migration with a half-done range is not applied, even if `up` caught the error.
    if (failure !== undefined) throw failure.error;
    this.#verifySkippedCalls();
  }

  /** A call that does work verifies the calls before it. This covers a run that ends with skipped calls. */
  #verifySkippedCalls(): void {
    const [progress, call] = [this.#skippedCallProgress, this.#lastEachCall];
    if (progress === undefined || call === undefined) return;
    if (progress.calls !== call.index + 1 || !hasSameFinishedCalls(progress, call.cumulativeRangesHash))
      this.#throwChangedRangesError();
  }

  #throwChangedRangesError(): never {
    this.#hasCodeChanged = true;
    throw changedRangesError(this.#migration.id);
  }

  async #runEachCall(range: RangeSelection, fn: EachFunction, outer: TransactionScope): Promise<void> {
    const call: EachCall = {
      ...identifyEachCall(checkOptions(range, 'each', ['prefix', 'start', 'end'], rangeFields), this.#lastEachCall),
      fn: checkFunction(fn, 'the second argument of each'),
    };
    if (this.#isInsideEachCall)
      throw invalidArgumentError('each() was called while another each() was running; await one before the next');
    this.#isInsideEachCall = true;
    this.#lastEachCall = call;
    try {
      for (let limit = pageEntriesMax, isDone = false; !isDone;) {
        try {
          const options = { ...this.#options, ...(limit > 1 ? { attemptsMax: 1 } : {}) };
          isDone = await this.#kv.transact((tx) => this.#processPage(call, limit, tx, outer), options);
          limit = Math.min(limit * 2, pageEntriesMax);
        } catch (error) {
          const isTooMuch = KvorumError.is(error) && ['TOO_LARGE', 'CONFLICT', 'COMPACTED'].includes(error.code);
          if (!isTooMuch || this.#hasCodeChanged || limit === 1) throw error;
          limit = Math.floor(limit / 2);
        }
      }
    } finally {
      this.#isInsideEachCall = false;
      deriveIdsFrom(outer, `${this.#keys.prefix}${this.#migration.id}/${call.index}`);
    }
  }

  /** Returns true once the call has nothing left to do. */
  async #processPage(call: EachCall, limit: number, tx: TransactionScope, outer: TransactionScope): Promise<boolean> {
    const keys = this.#keys;
    const { id, checksum, ifChanged } = this.#migration;
    const stored = await tx.get(keys.progressKey);
    const progress: Progress = stored === undefined ? { id, calls: 0, entries: 0 } : parseProgress(stored);
    if (ifChanged === 'restart' && hasOtherChecksum(progress, this.#migration)) this.#throwChangedRangesError();
    this.#skippedCallProgress = progress.calls > call.index ? progress : undefined;
    if (progress.calls > call.index) return true;
    if (!canContinue(progress, call)) this.#throwChangedRangesError();
    const rest = rangeAfter(call.range, progress.after);
    const page = rest === undefined ? [] : await tx.range({ ...rest, limit });
    let { entries } = progress;
    let last: Entry | undefined;
    this.#pageScope = tx;
    try {
      for (last of page) {
        if (last.keyText.startsWith(keys.prefix)) continue;
        const entryId = `${keys.prefix}${id}/${call.index}/${toHex(last.key)}`;
        deriveIdsFrom(outer, entryId);
        await call.fn(last, { tx: outer, id: entryId, attempt: this.#attemptCount, signal: this.#options.signal });
        entries++;
        const { operationCount, bytes, expectationCount } = requireScopeControl(tx).size();
        if (operationCount >= pageOperationsMax || bytes >= pageBytesMax || expectationCount > 0) break;
      }
    } finally {
      this.#pageScope = undefined;
    }
    const isDone = page.length < limit && last === page.at(-1);
    const next: Progress =
      isDone || last === undefined
        ? { id, calls: call.index + 1, entries, finished: call.cumulativeRangesHash }
        : {
            id,
            calls: call.index,
            after: toHex(last.key),
            entries,
            finished: call.earlierRangesHash,
            begun: call.cumulativeRangesHash,
          };
    // A migration that deletes keys must get past pages that it leaves alone, even on a full store. The compare of a
    // key that it does not write admits the commit to the quota's reserve.
    const { operationCount, readCount } = requireScopeControl(tx).size();
    if (operationCount === readCount) await tx.get(this.#options.guard.key);
    tx.put(keys.progressKey, JSON.stringify({ ...next, checksum }));
    return isDone;
  }
}

/** The part of a range after the key `after`, which is in hexadecimal; `undefined` if nothing is left. */
function rangeAfter(range: RangeSelection, after: string | undefined): RangeSelection | undefined {
  if (after === undefined) return range;
  const rest = remainingRange(
    parseRangeStep(range, 'the range of each'),
    toByteString(Buffer.from(after, 'hex')),
    false,
  );
  return rest && toRangeSelection(rest);
}
