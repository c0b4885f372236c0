// Runs the change of one indexed record as a transaction, unless a dry run has shown that it changes nothing.

import { fromByteString } from '../../../base/bytes.js';
import { KvorumError } from '../../../base/errors.js';
import type { Kvorum } from '../../api.js';
import type { WriteOptions } from '../../options.js';
import { isTransient } from '../../transactions/attempt.js';
import type { TransactionScope, TransactResult } from '../../transactions/types.js';
import { asErrorOfWrite } from './write-errors.js';
import type { DryRun } from './write-queue.js';
import type { QueuedWrite, WriteSteps, WriteTurn } from './write-queues.js';
import { omitUndefined } from '../../calls/undefined-fields.js';

export interface RecordChange<T> {
  run(scope: TransactionScope): Promise<T>;
  /** Whether `run` has left the record as it is. */
  wasSkipped(result: T): boolean;
}

/** `isOfCommit` is false for an error of `run`, such as a duplicate. */
type Outcome<T> = TransactResult<T> | { readonly error: unknown; readonly isOfCommit: boolean };

/** The store gives these refusals whether or not the compares of a commit hold. */
const commitRefusals: readonly string[] = ['DENIED', 'GUARD_FAILED', 'NO_SPACE'];
const wouldChange = new Error('the dry run would change the record');

export function planChange<T>(
  client: Kvorum,
  write: QueuedWrite,
  { queue, timeLeftMs, waitForTtlChanges }: WriteTurn,
  { signal, guard }: WriteOptions,
  change: RecordChange<T>,
): WriteSteps<TransactResult<T>> {
  const transact = (run: RecordChange<T>['run'], attemptsMax?: number): Promise<Outcome<T>> =>
    settle(run, (fn) =>
      client.transactWithRevision(fn, omitUndefined({ timeoutMs: timeLeftMs(), signal, guard, attemptsMax })),
    );
  const isUnchanged = (outcome: Outcome<T>): boolean =>
    'error' in outcome ? isRefusal(outcome) : change.wasSkipped(outcome.result);
  const dryRun: DryRun<Outcome<T>> = {
    async start(sendsCommit) {
      const outcome = await transact(async (scope) => {
        const result = await change.run(scope);
        if (change.wasSkipped(result)) return result;
        if (!sendsCommit) throw wouldChange;
        // No value is below the empty one. The leader does not evaluate values, so it applies the quota to the writes.
        scope.expect({ key: fromByteString(write.key), value: { '<': '' } });
        return result;
      }, 1);
      return isUnchanged(outcome) ? outcome : undefined;
    },
  };
  const send = async (): Promise<TransactResult<T>> => {
    const dryOutcome = queue.findDryOutcome(dryRun);
    let outcome = dryOutcome && (await dryOutcome);
    if (outcome === undefined) {
      if (queue.isBlockedByTtlChanges()) await waitForTtlChanges();
      outcome = await transact(change.run);
    }
    if (isUnchanged(outcome)) queue.onUnchanged('error' in outcome && outcome.isOfCommit);
    else queue.onChanged();
    if ('error' in outcome) throw asErrorOfWrite(outcome.error, write);
    return outcome;
  };
  return { send, dryRun };
}

async function settle<T>(
  run: RecordChange<T>['run'],
  transact: (run: RecordChange<T>['run']) => Promise<TransactResult<T>>,
): Promise<Outcome<T>> {
  let thrown: { readonly error: unknown } | undefined;
  try {
    return await transact((scope) =>
      run(scope).catch((error: unknown) => {
        thrown = { error };
        throw error;
      }),
    );
  } catch (error) {
    return { error, isOfCommit: thrown === undefined || thrown.error !== error };
  }
}

/** Whether the write was refused, and a repetition would be too. */
function isRefusal({ error, isOfCommit }: { readonly error: unknown; readonly isOfCommit: boolean }): boolean {
  if (isOfCommit) return KvorumError.is(error) && error.outcome === 'none' && commitRefusals.includes(error.code);
  return error !== wouldChange && !isTransient(error) && !KvorumError.is(error, 'COMPACTED');
}
