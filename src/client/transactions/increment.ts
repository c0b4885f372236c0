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
  // An increment keeps the key's lease but cannot attach one, so a put creates the counter.
  const failure = [{ put: key, value: encodeInteger(by, 'by'), ttlMs: check.checkTtl(ttlMs) }, { get: key }];
  return toTransactionOperation({ compare: [{ key, exists: true }], success, failure }, 'the increment');
}
