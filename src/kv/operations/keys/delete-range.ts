// Deletes all keys of a range in one revision, in byte order. Deletes nothing if the range exceeds the
// limits.

import { assert } from '../../../base/assert.js';
import type { DeleteRangeOperation } from '../../commands.js';
import type { OperationRule } from '../rule.js';
import { bulkLimitsForLevel, RangePrefetch } from './range-prefetch.js';

/** A bulk delete yields after this many keys. Each takes a few microseconds. */
const bulkKeysPerTickMax = 1_000;

export const deleteRange: OperationRule<DeleteRangeOperation> = {
  growsStore: () => false,
  endsSession: false,
  cachesResult: true,

  visitKeys({ start, end }, visitor) {
    visitor.visitRange('write', start, end);
  },

  nextFetch({ memtables, formatSupport }, context, operation) {
    const limits = operation.bulk === true ? bulkLimitsForLevel(context.formatLevel, formatSupport.commandLevels) : {};
    context.prefetch ??= new RangePrefetch(memtables, operation, limits);
    return context.prefetch.nextFetch();
  },

  apply({ txn }, context, { bulk }) {
    assert(context.prefetch instanceof RangePrefetch, 'the keys of a delete range were not loaded');
    const { foundKeys, isTooLarge } = context.prefetch;
    if (isTooLarge) return txn.buildResult('TOO_LARGE', foundKeys.length);
    const next = bulk === true ? foundKeys.slice(txn.writeCount, txn.writeCount + bulkKeysPerTickMax) : foundKeys;
    for (const { key, latestMeta } of next) txn.delete(key, latestMeta);
    return txn.writeCount < foundKeys.length ? undefined : txn.buildResult('OK', txn.writeCount);
  },
};
