// Splits the history of a chaos run at the point where the cluster was lost and restored from a backup. The
// part before the loss gets the usual checks. For the part after the restore, three rules apply: every write
// up to the backup's revision exists once, every later write is gone, and new operations continue from that
// state. This file performs no I/O.

import { revisionBumpMin, revisionBumpStep } from '../kv/backup/writer.js';
import type { HistoryOperation } from '../sim/history/file.js';
import type { ClusterLoss } from './faults/cluster-loss.js';
import type { OrderRecord } from './order-check.js';
import { isEffectiveWrite } from './report/stats.js';

export interface SplitHistory {
  /** The history of the lost cluster. */
  readonly beforeRestore: readonly HistoryOperation[];
  /**
   * The history of the restored cluster: the operations in the backup, with shifted revisions, and all later
   * ones.
   */
  readonly afterRestore: readonly HistoryOperation[];
  /**
   * The numbers of acknowledged writes that the restored cluster must have (`keptWriteCount`) and must not have
   * (`lostWriteCount`).
   */
  readonly keptWriteCount: number;
  readonly lostWriteCount: number;
  /**
   * An operation that returned before this time is covered by the backup, even if its response has no
   * revision.
   */
  readonly backedUpBeforeNs: number;
}

export function splitAtRestore(operations: readonly HistoryOperation[], loss: ClusterLoss): SplitHistory {
  const backedUpBeforeNs = lastBackedUpCallNs(operations, loss.backupRevision);
  const shift = findRevisionShift(operations, loss.backupRevision);
  const beforeRestore: HistoryOperation[] = [];
  const afterRestore: HistoryOperation[] = [];
  let [keptWriteCount, lostWriteCount] = [0, 0];
  for (const operation of operations) {
    const { call, ret, out } = operation;
    const isOfFirst = call < loss.lostAtNs;
    // The response reveals nothing, and the operation may have been applied before the backup was taken, so
    // the restored cluster's history includes it too.
    if (out.st === 'unknown' || (out.st === 'fail' && out.v === undefined)) {
      if (isOfFirst) beforeRestore.push(operation);
      afterRestore.push(operation);
      continue;
    }
    const revision = out.rev ?? out.mod;
    if (revision === undefined) {
      if (!isOfFirst) afterRestore.push(operation);
      // The operation spans the loss, so either cluster may have responded.
      if (ret === null || ret > loss.lostAtNs) continue;
      beforeRestore.push(operation);
      if (ret < backedUpBeforeNs) afterRestore.push(operation);
    } else if (revision > revisionBumpMin) {
      if (!isCasOnLostRevision(operation)) afterRestore.push(operation);
    } else {
      beforeRestore.push(operation);
      const isKept = revision <= loss.backupRevision;
      if (isKept) afterRestore.push(shiftRevisions(operation, shift));
      if (!isEffectiveWrite(operation)) continue;
      if (isKept) keptWriteCount++;
      else lostWriteCount++;
    }
  }
  return { beforeRestore, afterRestore, keptWriteCount, lostWriteCount, backedUpBeforeNs };
}

/** Marks the orders from just before the loss as unknown, because the backup may not contain them. */
export function markUncertainOrders(
  orders: readonly OrderRecord[],
  { lostAtNs }: ClusterLoss,
  backedUpBeforeNs: number,
): OrderRecord[] {
  return orders.map((order) => {
    const isOpen = order.call < lostAtNs && order.ret >= backedUpBeforeNs;
    return isOpen && order.op !== 'look' && order.out === 'done' ? { ...order, out: 'unknown' } : order;
  });
}

/**
 * The call time of the last write in the backup. An operation that returned earlier cannot have seen a later
 * state.
 */
function lastBackedUpCallNs(operations: readonly HistoryOperation[], revision: number): number {
  let backedUpBeforeNs = 0;
  for (const operation of operations) {
    const isIn = isEffectiveWrite(operation) && (operation.out.rev ?? Infinity) <= revision;
    if (isIn) backedUpBeforeNs = Math.max(backedUpBeforeNs, operation.call);
  }
  return backedUpBeforeNs;
}

/**
 * The amount by which the restore shifted revisions, derived from the restored cluster's first response,
 * whose revision is close to the backup's.
 */
function findRevisionShift(operations: readonly HistoryOperation[], savedRevision: number): number {
  for (const { out } of operations) {
    const revision = out.rev ?? out.mod ?? 0;
    if (revision <= revisionBumpMin) continue;
    return Math.round((revision - savedRevision) / revisionBumpStep) * revisionBumpStep;
  }
  return revisionBumpMin;
}

function shiftRevisions(operation: HistoryOperation, shift: number): HistoryOperation {
  const { rev, mod, ...out } = operation.out;
  return {
    ...operation,
    out: {
      ...out,
      ...(rev === undefined ? {} : { rev: rev + shift }),
      ...(mod === undefined ? {} : { mod: mod + shift }),
    },
  };
}

/**
 * Whether a compare-and-swap found the expected value but failed because its revision came from the lost
 * cluster.
 */
function isCasOnLostRevision({ op, exp, out }: HistoryOperation): boolean {
  return op === 'cas' && out.st === 'fail' && exp !== null && out.v === exp;
}
