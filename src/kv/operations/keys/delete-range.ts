// Deletes all keys of a range in one revision, in byte order. Deletes nothing if the range exceeds the
// limits.

import { assert } from '../../../base/assert.js';
import type { DeleteRangeOperation } from '../../commands.js';
import type { OperationRule } from '../rule.js';
import { bulkLimitsAt, RangePrefetch } from './range-prefetch.js';

/** A bulk delete yields after this many keys. Each takes a few microseconds. */
const bulkKeysPerTickMax = 1_000;

export const deleteRange: OperationRule<DeleteRangeOperation> = {
  growsStore: () => false,
  endsSession: false,
  cachesResult: true,

  visitKeys({ start, end }, visitor) {
    visitor.range('write', start, end);
  },

  neededRange({ memtables, software }, context, operation) {
    const limits = operation.bulk === true ? bulkLimitsAt(context.formatLevel, software.commandLevels) : {};
    context.prefetch ??= new RangePrefetch(memtables, operation, limits);
    return context.prefetch.neededRange();
  },

  apply({ txn }, context, { bulk }) {
    assert(context.prefetch instanceof RangePrefetch, 'the keys of a delete range were not loaded');
    const { foundKeys, tooLarge } = context.prefetch;
    if (tooLarge) return txn.result('TOO_LARGE', foundKeys.length);
    const next = bulk === true ? foundKeys.slice(txn.writeCount, txn.writeCount + bulkKeysPerTickMax) : foundKeys;
    for (const { key, head } of next) txn.delete(key, head);
    return txn.writeCount < foundKeys.length ? undefined : txn.result('OK', txn.writeCount);
  },
};
