// Builds the transaction of `increment`.

import type { TransactionOperation } from '../../kv/commands.js';
import * as check from '../arguments.js';
import type { BytesLike } from '../options.js';
import { encodeInteger, toTransactionOperation } from './operations.js';

/** The last step of either branch yields the counter. */
export function buildIncrement(
  key: BytesLike,
  by: number | bigint,
  previous: boolean,
  ttlMs: number | undefined,
): TransactionOperation {
  const success = [{ increment: key, by, previous }];
  const plain = toTransactionOperation({ success }, 'the increment');
  if (ttlMs === undefined) return plain;
  // A put creates the counter, because an increment step can attach a lease only from format level 11 on.
  const failure = [{ put: key, value: encodeInteger(by, 'by'), ttlMs: check.checkKeyTtl(ttlMs) }, { get: key }];
  return toTransactionOperation({ compare: [{ key, exists: true }], success, failure }, 'the increment');
}
