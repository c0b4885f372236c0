// Makes the error of an indexed write name the call and its record, as that of a plain write does.

import { KvorumError } from '../../../base/errors.js';
import { withKeyContext } from '../../calls/call-errors.js';
import type { QueuedWrite } from './write-queues.js';

const transactionOperations: readonly unknown[] = ['transact', 'transaction', 'readTransaction'];

/** Other errors, such as those of the caller's own functions, are returned unchanged. */
export function asErrorOfWrite(error: unknown, write: QueuedWrite): unknown {
  if (!KvorumError.is(error)) return error;
  const { operation, ...details } = error.details;
  if (!transactionOperations.includes(operation)) return error;
  const { code, outcome, cause } = error;
  const message = error.message.replace(`${String(operation)}: `, '');
  return withKeyContext(write.operation, write.key, new KvorumError(code, message, { outcome, details, cause }));
}
