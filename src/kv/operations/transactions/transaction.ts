// The transaction operation: evaluates compares and applies one branch in a single revision. It is fully
// planned before its first write. A large transaction writes over several ticks, invisibly to readers.

import { assert } from '../../../base/assert.js';
import { writesValue, type TransactionOperation } from '../../commands.js';
import { latestMetaIfLive } from '../keys/condition.js';
import { bulkLimitsForLevel } from '../keys/range-prefetch.js';
import { createAttachCheck } from '../lease-access.js';
import type { OperationRule } from '../rule.js';
import { TransactionKeyCounter } from './key-count.js';
import { TransactionPlan, writesPerTickMax } from './plan.js';
import { allSteps, visitTransaction, visitValueReads } from './walk.js';

export const transaction: OperationRule<TransactionOperation> = {
  growsStore: (operation) => {
    for (const step of allSteps(operation)) if (writesValue(step)) return true;
    return false;
  },
  endsSession: false,
  cachesResult: true,

  visitKeys: visitTransaction,
  visitValueReads,

  nextFetch({ memtables, txn, tables, formatSupport }, context, operation) {
    const isDistinct = formatSupport.commandLevels.distinctKeys <= context.formatLevel;
    context.prefetch ??= new TransactionPlan(
      memtables,
      createAttachCheck(tables),
      txn,
      operation,
      context.principal,
      new TransactionKeyCounter(isDistinct),
      bulkLimitsForLevel(context.formatLevel, formatSupport.commandLevels),
      formatSupport.commandLevels.shortCompares <= context.formatLevel,
    );
    return context.prefetch.nextFetch();
  },

  apply({ memtables, txn }, context) {
    const plan = context.prefetch;
    assert(plan instanceof TransactionPlan, 'a transaction was executed before its branches were planned');
    if (plan.isTooLarge) return txn.buildResult('TOO_LARGE', plan.examinedKeyCount);
    const { rejection } = plan;
    if (rejection !== undefined) return txn.buildResult(rejection.code, rejection.stepIndex, plan.path);
    for (let i = 0; i < writesPerTickMax && !memtables.reader.hasBlocked; i++) {
      const write = plan.nextWrite();
      if (write === undefined) return txn.buildResult('OK', txn.writeCount, plan.path);
      const { key, value, leaseId = 0 } = write;
      const previous = memtables.latestMeta(key);
      const existing = latestMetaIfLive(previous);
      if (value !== undefined) txn.put(key, value, previous, leaseId);
      else if (existing !== undefined) txn.delete(key, existing);
    }
    return undefined;
  },
};
