// Retries the writes of locks, elections and queues until their outcome is known, even if the caller has
// given up. A key that appeared after its client gave up, or remained after a release, would block all other
// waiters.

import { KvorumError } from '../../base/errors.js';
import { timeoutMsMax } from '../../wire/limits.js';
import type { Kvorum } from '../api.js';
import type { LeaseState, WriteOptions } from '../options.js';
import type { Transaction, TransactionResult } from '../transactions/types.js';

export const noTimeout = { timeoutMs: timeoutMsMax };

/**
 * Retries the transaction while its outcome is unknown, so it must detect its own earlier success. Stops when
 * the lease ends, because the lease's keys are then deleted.
 */
export async function retryTxn(
  kv: Pick<Kvorum, 'txn'>,
  transaction: Transaction,
  lease: LeaseState,
): Promise<TransactionResult> {
  for (;;) {
    try {
      return await kv.txn(transaction, noTimeout);
    } catch (error) {
      if (!isOutcomeUnknown(error, lease)) throw error;
    }
  }
}

/** Whether the outcome of a write under the lease is unknown and still matters. */
export function isOutcomeUnknown(error: unknown, lease: LeaseState): boolean {
  return KvorumError.is(error) && error.outcome !== 'none' && error.code !== 'CLOSED' && lease.isAlive;
}

/** Like `txn`, but returns no step results, and therefore treats RESULT_GONE as success. */
export async function commitWithoutResults(
  kv: Pick<Kvorum, 'txn'>,
  transaction: Transaction,
  options?: WriteOptions,
): Promise<Omit<TransactionResult, 'results'>> {
  try {
    return await kv.txn(transaction, options);
  } catch (error) {
    if (!KvorumError.is(error, 'RESULT_GONE')) throw error;
    return { revision: Number(error.details['revision']), succeeded: error.details['succeeded'] === true };
  }
}
