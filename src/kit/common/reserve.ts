// Lets the writes that lead to a deletion succeed on a store that has reached its quota. This file has no Node imports.

import { KvorumError } from '../../base/errors.js';
import type { Transaction } from '../../client/index.js';

/**
 * The leader admits a transaction to the whole reserve above the quota if it deletes a range
 * (`server/resources/quota-reserve.ts`). This adds the deletion of an unused range next to `key`.
 */
export function withReserveAccess(transaction: Transaction, key: string): Transaction {
  const unused = { start: `${key}\0`, end: `${key}\0\0` };
  return { ...transaction, success: [...(transaction.success ?? []), { delete: unused }] };
}

/** Sends a transaction that adds little data. If the store is full, it retries with `withReserveAccess`. */
export async function sendUsingReserve<Response>(
  transaction: Transaction,
  key: string,
  send: (transaction: Transaction) => Promise<Response>,
): Promise<Response> {
  try {
    return await send(transaction);
  } catch (error) {
    if (!isRefusedForSpace(error)) throw error;
    return send(withReserveAccess(transaction, key));
  }
}

export function isRefusedForSpace(error: unknown): boolean {
  return KvorumError.is(error, 'NO_SPACE') && error.outcome === 'none';
}
