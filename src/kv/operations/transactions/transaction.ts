// The transaction operation: evaluates compares and applies one branch in a single revision. It is fully
// planned before its first write. A large transaction writes over several ticks, invisibly to readers.

import { assert } from '../../../base/assert.js';
import type { TransactionOperation } from '../../commands.js';
import { existingOf } from '../keys/condition.js';
import { attachmentsOf } from '../lease-access.js';
import type { OperationRule } from '../rule.js';
import { KeyCount } from './key-count.js';
import { Plan } from './plan.js';
import { allSteps, visitTransaction, writesValue } from './walk.js';

/** The most writes per event-loop tick. Each write takes a few microseconds. */
const writesPerTickMax = 300;

export const transaction: OperationRule<TransactionOperation> = {
  growsStore: (operation) => {
    for (const step of allSteps(operation)) if (writesValue(step)) return true;
    return false;
  },
  endsSession: false,
  cachesResult: true,

  touches: visitTransaction,

  needs({ memtables, change, tables, software }, context, operation) {
    const isDistinct = software.commandLevels.distinctKeys <= context.formatLevel;
    context.load ??= new Plan(
      memtables,
      attachmentsOf(tables),
      change,
      operation,
      context.principal,
      new KeyCount(isDistinct),
    );
    return context.load.needs();
  },

  apply({ memtables, change }, context) {
    const plan = context.load;
    assert(plan instanceof Plan, 'a transaction was executed before its branches were planned');
    if (plan.isTooLarge) return change.result('TOO_LARGE', plan.keys);
    const { rejection } = plan;
    if (rejection !== undefined) return change.result(rejection.code, rejection.step, plan.path);
    for (let i = 0; i < writesPerTickMax; i++) {
      const write = plan.nextWrite();
      if (write === undefined) return change.result('OK', change.count, plan.path);
      const { key, value, leaseId = 0 } = write;
      const previous = memtables.head(key);
      const existing = existingOf(previous);
      if (value !== undefined) change.put(key, value, previous, leaseId);
      else if (existing !== undefined) change.delete(key, existing);
    }
    return undefined;
  },
};
