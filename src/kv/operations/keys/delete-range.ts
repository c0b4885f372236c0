// Deletes all keys of a range in one revision, in byte order. Deletes nothing if the range exceeds the
// limits.

import { assert } from '../../../base/assert.js';
import type { DeleteRangeOperation } from '../../commands.js';
import type { OperationRule } from '../rule.js';
import { RangePrefetch } from './range-prefetch.js';

export const deleteRange: OperationRule<DeleteRangeOperation> = {
  growsStore: () => false,
  endsSession: false,
  cachesResult: true,

  touches({ start, end }, visitor) {
    visitor.range('write', start, end);
  },

  needs({ memtables }, context, operation) {
    context.load ??= new RangePrefetch(memtables, operation);
    return context.load.needs();
  },

  apply({ change }, context) {
    assert(context.load instanceof RangePrefetch, 'the keys of a delete range were not loaded');
    const { found, tooLarge } = context.load;
    if (tooLarge) return change.result('TOO_LARGE', found.length);
    for (const { key, head } of found) change.delete(key, head);
    return change.result('OK', change.count);
  },
};
