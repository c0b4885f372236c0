// Deletes all keys of a range in one revision, in byte order. Deletes nothing if the range exceeds the
// limits.

import { assert } from '../../../base/assert.js';
import type { DeleteRangeOperation } from '../../commands.js';
import type { OperationRule } from '../rule.js';
import { RangeLoad } from './range-load.js';

export const deleteRange: OperationRule<DeleteRangeOperation> = {
  growsStore: () => false,
  endsSession: false,
  keepsOutcome: true,

  touches({ start, end }, visitor) {
    visitor.range('write', start, end);
  },

  needs({ layers }, run, operation) {
    run.load ??= new RangeLoad(layers, operation);
    return run.load.needs();
  },

  apply({ change }, run) {
    assert(run.load instanceof RangeLoad, 'the keys of a delete range were not loaded');
    const { found, tooLarge } = run.load;
    if (tooLarge) return change.result('TOO_LARGE', found.length);
    for (const { key, head } of found) change.delete(key, head);
    return change.result('OK', change.count);
  },
};
