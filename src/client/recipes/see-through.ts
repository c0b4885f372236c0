// What a recipe has sent is followed up for as long as it takes, whoever still waits: a key that came into
// being after its client had given up, or stayed after it had left, would hold up everybody.

import { KvorumError } from '../../base/errors.js';
import { timeoutMsMax } from '../../wire/limits.js';
import type { Kvorum } from '../kvorum.js';
import type { LeaseState, WriteOptions } from '../options.js';
import type { Transaction, TransactionResult } from '../transactions/types.js';

export const seenThrough = { timeoutMs: timeoutMsMax };

/**
 * Sends the transaction again where even that leaves open what became of it, so it must tell by itself
 * whether it has taken effect before. Ends with the lease: the keys that it is about go with that.
 */
export async function seeThrough(
  kv: Pick<Kvorum, 'txn'>,
  transaction: Transaction,
  lease: LeaseState,
): Promise<TransactionResult> {
  for (;;) {
    try {
      return await kv.txn(transaction, seenThrough);
    } catch (error) {
      if (!isUncertain(error, lease)) throw error;
    }
  }
}

/** Whether it is open what became of a write under the lease, and still matters. */
export function isUncertain(error: unknown, lease: LeaseState): boolean {
  return KvorumError.is(error) && error.outcome !== 'none' && error.code !== 'CLOSED' && lease.isAlive;
}

/** As `txn`, for a caller that needs no results of the steps and so has no reason to fail with RESULT_GONE. */
export async function commit(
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
