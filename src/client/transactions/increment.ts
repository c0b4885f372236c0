// Builds the transaction of `increment`, and its result.

import { KvorumError } from '../../base/errors.js';
import type { TransactionOperation } from '../../kv/commands.js';
import * as check from '../arguments.js';
import type { BytesLike, IncrementOptions } from '../options.js';
import { encodeInteger, parseBounds, toTransactionOperation } from './operations.js';
import type { IncrementResult } from './types.js';

/** The last step of either branch yields the counter. */
export function buildIncrement(
  key: BytesLike,
  by: number | bigint,
  previous: boolean,
  { ttlMs, min, max }: IncrementOptions,
): TransactionOperation {
  if (min !== undefined || max !== undefined) {
    const step = { increment: key, by, previous, ttlMs, ...parseBounds({ min, max }) };
    return toTransactionOperation({ success: [step] }, 'the increment');
  }
  const success = [{ increment: key, by, previous }];
  const plain = toTransactionOperation({ success }, 'the increment');
  if (ttlMs === undefined) return plain;
  // A put creates the counter, because an increment step can attach a lease only from format level 11 on.
  const failure = [{ put: key, value: encodeInteger(by, 'by'), ttlMs: check.checkKeyTtl(ttlMs) }, { get: key }];
  return toTransactionOperation({ compare: [{ key, exists: true }], success, failure }, 'the increment');
}

/** The increment has been applied, so a value that a number would round fails only the code that reads it. */
export function withCounterValue(result: Omit<IncrementResult, 'value'>): IncrementResult {
  const { revision, ...rest } = result;
  const text = result.entry.text();
  const value = Number(text);
  if (Number.isSafeInteger(value)) return { revision, value, ...rest };
  const get = (): never => {
    throw new KvorumError(
      'INVALID_VALUE',
      `the counter is now ${text}, which a number cannot hold exactly; use BigInt(result.entry.text())`,
    );
  };
  return Object.defineProperty(result, 'value', { get }) as IncrementResult;
}
