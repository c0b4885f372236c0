// Implements `once`, which runs a function at most once per idempotency key. It stores each result in the
// same record format as a finished task, but uses no queue.

import { KvorumError } from '../../base/errors.js';
import type { Kvorum, TransactionFunction, TransactionScope, TransactOptions } from '../../client/index.js';
import { checkArgumentCount, keepFences, withoutFences } from '../../client/internal.js';
import {
  checkFunction,
  checkKeepMs,
  checkName,
  checkOptions,
  checkPrefix,
  checkClient,
  takingAtMost,
} from '../common/arguments.js';
import { ClusterClock } from '../common/cluster-clock.js';
import { retryUntilResponse } from '../common/commit.js';
import { fingerprint } from '../common/ids.js';
import { kitLimits } from '../common/limits.js';
import { readPages } from '../common/pages.js';
import { encodeRequiredResult, schemalessSerializer } from '../common/values.js';
import { TaskKeys, timedKey } from './stored/layout.js';
import { buildMoveToEnd } from './stored/moves.js';
import { parseTaskRecord } from './stored/records.js';
import { encodeKeptIndexValue, expiredIndexKey, Sweeper } from './queue/sweeper.js';

/** The options of `once`. */
export interface OnceOptions {
  /** How long an id and its result are remembered, even if another process gives a shorter time. At least 600,000; default one day. */
  readonly keepMs?: number | undefined;
}

/**
 * Runs `fn` as a transaction and records its result under `id`, or returns the result that is recorded. A
 * result is any value of up to 512 KiB that JSON or MessagePack can hold.
 *
 * Fails as `transact` does, and with CONFLICT if `id` was used with other `input`. `details.reason` of a CONFLICT is
 * then `reusedId`; if it is `contention`, the call may be retried. If `fn` throws, nothing is recorded. After the
 * outcome `unknown`, call it again with the same id.
 */
export interface Once {
  <Result>(id: string, input: unknown, fn: TransactionFunction<Result>, options?: TransactOptions): Promise<Result>;
  /**
   * Deletes the records whose ids begin with `idPrefix`, and returns their number. Those ids can then be used again. The
   * prefix must end in a separator, such as `acme/`. It is safe to repeat after an error.
   */
  purge(idPrefix: string): Promise<number>;
}

/**
 * Returns a function that applies a transaction once per id. Its records are stored under `prefix`, and later
 * calls delete the expired ones. Prefix an id that a caller supplies with that caller's identity, or one caller
 * could read another's result. Effects outside the store need a task.
 *
 * Sends no request. Throws INVALID_ARGUMENT or TOO_LARGE.
 *
 * @example
 * ```ts
 * import { once } from 'kvorum/kit';
 *
 * const deposit = once(kv, 'requests/');
 * await deposit('ada/request-7', { amount: 50 }, (tx) => tx.increment('balances/ada', 50));
 * ```
 */
export function once(kv: Kvorum, prefix: string, options: OnceOptions = {}): Once {
  // eslint-disable-next-line prefer-rest-params
  checkArgumentCount('once', 3, arguments, true);
  checkClient(kv, 'once');
  const layout = new TaskKeys(checkPrefix(prefix));
  const keepMs = checkKeepMs(checkOptions(options, 'once', ['keepMs']).keepMs ?? kitLimits.keepMsDefault);
  const time = ClusterClock.forClient(kv);
  const sweepIfDue = createBackgroundSweeper(kv, new Sweeper(kv, layout, () => keepMs));

  async function apply(
    tx: TransactionScope,
    id: string,
    hash: string,
    fn: TransactionFunction<unknown>,
  ): Promise<Uint8Array> {
    // The deadline and signal of the transaction end this wait too.
    const [entry] = await Promise.all([tx.get(layout.recordPrefix + id), time.sync()]);
    if (entry !== undefined) {
      const { header, payload } = parseTaskRecord(entry);
      const expiredKey = expiredIndexKey(
        layout,
        id,
        header,
        time.bounds().earlierMs - Math.max(keepMs, header.keepMs ?? 0),
      );
      if (expiredKey !== undefined) tx.delete(expiredKey);
      else if (header.hash === hash) return payload;
      else {
        const message = `once: the id ${layout.prefix}${id} was used with other input; use a new id for a new request`;
        throw new KvorumError('CONFLICT', message, { details: { id, reason: 'reusedId' } });
      }
    }
    const payload = encodeRequiredResult('the result of once', layout.prefix + id, await fn(tx));
    const nowMs = time.wallMs();
    const record = { header: { hash, createdMs: nowMs, keepMs }, payload };
    for (const { put, value } of buildMoveToEnd(layout, { id }, record, 'succeeded', nowMs))
      tx.put(put, put === layout.recordPrefix + id ? value : encodeKeptIndexValue(keepMs));
    return payload;
  }

  const run = takingAtMost(
    'the function of once',
    4,
    async <Result>(id: string, input: unknown, fn: TransactionFunction<Result>, given?: TransactOptions) => {
      checkName(id, 'id');
      checkFunction(fn, 'the third argument of once');
      const hash = fingerprint(input);
      // A repeat reads the record again, and its commit compares it.
      const send = (): Promise<Uint8Array> => kv.transact((tx) => apply(tx, id, hash, fn), given);
      // A failed call sweeps too, because expired records may be what fills the store.
      const { response } = await keepFences(kv, () => retryUntilResponse(kv, send, given?.signal)).finally(sweepIfDue);
      return schemalessSerializer.decode(layout.recordPrefix + id, response) as Result;
    },
  );
  const purge = takingAtMost('purge', 1, async (idPrefix: string) =>
    keepFences(kv, () => purgeRecords(kv, layout, checkPrefix(idPrefix))),
  );
  return Object.assign(run, { purge });
}

async function purgeRecords(kv: Kvorum, layout: TaskKeys, idPrefix: string): Promise<number> {
  let deletedCount = 0;
  for (let isComplete = false; !isComplete;) {
    isComplete = true;
    for await (const page of readPages(kv, { prefix: layout.recordPrefix + idPrefix })) {
      const compare = page.map(({ keyText, modRevision }) => ({ key: keyText, modRevision }));
      const success = page.flatMap((entry) => {
        const { endedMs = 0 } = parseTaskRecord(entry).header;
        const id = entry.keyText.slice(layout.recordPrefix.length);
        return [{ delete: entry.keyText }, { delete: timedKey(layout.ended, endedMs, id) }];
      });
      const { response } = await retryUntilResponse(kv, () => kv.txn({ compare, success }));
      // Otherwise a sweep or a new call has changed one of the records.
      if (response.succeeded) deletedCount += page.length;
      else isComplete = false;
    }
  }
  return deletedCount;
}

/** Returns a function that sweeps in the background, unless a sweep is running or not yet due. */
function createBackgroundSweeper(kv: Kvorum, sweeper: Sweeper): () => void {
  let dueMs = 0;
  const sweep = async (): Promise<void> => {
    let waitMs = 0;
    // A failed sweep loses nothing: a later call repeats it.
    while (waitMs === 0) waitMs = await sweeper.sweep().catch(() => 10_000);
    dueMs = kv.clock.nowMs() + waitMs;
  };
  return () => {
    if (kv.clock.nowMs() < dueMs) return;
    dueMs = Infinity;
    void withoutFences(sweep);
  };
}
