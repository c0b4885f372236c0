// Deletes all keys of a range in one revision, in byte order. Deletes nothing if the range exceeds the
// limits.

import { assert } from '../../../base/assert.js';
import type { DeleteRangeOperation } from '../../commands.js';
import type { OperationRule } from '../rule.js';
import { bulkLimits, RangePrefetch } from './range-prefetch.js';

/** A bulk delete yields after this many keys. Each takes a few microseconds. */
const bulkKeysPerTickMax = 1_000;

export const deleteRange: OperationRule<DeleteRangeOperation> = {
  growsStore: () => false,
  endsSession: false,
  cachesResult: true,

  touches({ start, end }, visitor) {
    visitor.range('write', start, end);
  },

  needs({ memtables }, context, operation) {
    context.load ??= new RangePrefetch(memtables, operation, operation.bulk === true ? bulkLimits : {});
    return context.load.needs();
  },

  apply({ change }, context, { bulk }) {
    assert(context.load instanceof RangePrefetch, 'the keys of a delete range were not loaded');
    const { found, tooLarge } = context.load;
    if (tooLarge) return change.result('TOO_LARGE', found.length);
    const next = bulk === true ? found.slice(change.count, change.count + bulkKeysPerTickMax) : found;
    for (const { key, head } of next) change.delete(key, head);
    return change.count < found.length ? undefined : change.result('OK', change.count);
  },
};
