// The limits of a transaction that do not depend on the stored data, checked before it is sent. A node closes
// the connection on a command that is too large, which would fail every other request on it.

import { KvorumError } from '../../base/errors.js';
import { kvLimits, type Guard, type TransactionOperation } from '../../kv/commands.js';
import { clientCommandBytes } from '../../wire/commands/command-codec.js';
import { commandBytesMax } from '../../wire/limits.js';

/** Totals over both branches and all nested transactions. */
interface TransactionCounts {
  operations: number;
  ranges: number;
  transactions: number;
  depth: number;
}

/** TOO_LARGE naming the first limit that the transaction exceeds, or `undefined`. */
export function findTransactionLimitError(operation: TransactionOperation, guard?: Guard): KvorumError | undefined {
  const { operations, ranges, transactions, depth } = countTransactionParts(operation);
  return (
    findCountLimitError('compares and steps', operations, kvLimits.transactionOperationsMax) ??
    findCountLimitError('ranges', ranges, kvLimits.transactionRangesMax) ??
    findCountLimitError('transactions', transactions, kvLimits.transactionsMax) ??
    findDepthLimitError(depth) ??
    findSizeLimitError(clientCommandBytes({ operation, guard }))
  );
}

export function findDepthLimitError(depth: number): KvorumError | undefined {
  return findCountLimitError('levels of nested transactions', depth, kvLimits.transactionDepthMax);
}

function countTransactionParts(
  { compare, success, failure }: TransactionOperation,
  depth = 1,
  counts: TransactionCounts = { operations: 0, ranges: 0, transactions: 0, depth: 0 },
): TransactionCounts {
  counts.transactions++;
  counts.depth = Math.max(counts.depth, depth);
  counts.operations += compare.length + success.length + failure.length;
  for (const { of } of compare) if (typeof of !== 'string') counts.ranges++;
  for (const steps of [success, failure]) {
    for (const step of steps) {
      if (step.kind === 'range' || step.kind === 'deleteRange') counts.ranges++;
      else if (step.kind === 'transaction') countTransactionParts(step, depth + 1, counts);
    }
  }
  return counts;
}

function findCountLimitError(what: string, count: number, max: number): KvorumError | undefined {
  if (count <= max) return undefined;
  const message = `the transaction has ${count} ${what}, over the limit of ${max}; split it into smaller transactions`;
  return new KvorumError('TOO_LARGE', message, { details: { count, max } });
}

function findSizeLimitError(bytes: number): KvorumError | undefined {
  if (bytes <= commandBytesMax) return undefined;
  const message = `the transaction has ${bytes} bytes, over the limit of ${commandBytesMax} (2 MiB, and 1 KiB for overhead); split it into smaller transactions`;
  return new KvorumError('TOO_LARGE', message, { details: { bytes, bytesMax: commandBytesMax } });
}
