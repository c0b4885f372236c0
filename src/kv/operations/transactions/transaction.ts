// The transaction operation: evaluates compares and applies one branch in a single revision. It is fully
// planned before its first write. A large transaction writes over several ticks, invisibly to readers.

import { assert } from '../../../base/assert.js';
import type { TransactionOperation } from '../../commands.js';
import { existingOf } from '../keys/condition.js';
import type { OperationRule } from '../rule.js';
import { KeyCount } from './key-count.js';
import { Plan } from './plan.js';
import { allSteps, visitTransaction, writesValue } from './walk.js';

/** Each write takes a few microseconds. */
const turnWritesMax = 300;

export const transaction: OperationRule<TransactionOperation> = {
  growsStore: (operation) => {
    for (const step of allSteps(operation)) if (writesValue(step)) return true;
    return false;
  },
  endsSession: false,
  keepsOutcome: true,

  touches: visitTransaction,

  needs({ layers, change, tables, software }, run, operation) {
    const isDistinct = software.commandLevels.distinctKeys <= run.formatLevel;
    run.load ??= new Plan(layers, tables.leases, change, operation, run.principal, new KeyCount(isDistinct));
    return run.load.needs();
  },

  apply({ layers, change }, run) {
    const plan = run.load;
    assert(plan instanceof Plan, 'a transaction was not planned');
    if (plan.isTooLarge) return change.result('TOO_LARGE', plan.keys);
    const { refusal } = plan;
    if (refusal !== undefined) return change.result(refusal.code, refusal.step, plan.path);
    for (let turn = 0; turn < turnWritesMax; turn++) {
      const write = plan.nextWrite();
      if (write === undefined) return change.result('OK', change.count, plan.path);
      const { key, value, leaseId = 0 } = write;
      const previous = layers.head(key);
      const existing = existingOf(previous);
      if (value !== undefined) change.put(key, value, previous, leaseId);
      else if (existing !== undefined) change.delete(key, existing);
    }
    return undefined;
  },
};
