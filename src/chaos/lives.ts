// The two lives of a cluster that loses everything in the middle of a run and begins again with a backup,
// while its clients go on. What the first one promised is judged as ever. In the second one the backup's
// revision counts: every write up to it is there once, every later one is gone, and whoever goes on finds
// one history of the two. Pure.

import { revisionsRaisedByMin, secondRevisions } from '../kv/saved/writer.js';
import type { HistoryOperation } from '../sim/history/file.js';
import type { Loss } from './faults/loss.js';
import type { OrderRecord } from './orders.js';
import { isEffectiveWrite } from './report/figures.js';

export interface Lives {
  /** What the lost cluster was asked and has answered. */
  readonly first: readonly HistoryOperation[];
  /** What the restored one knows: the first part of that, with revisions as they are now, and all since. */
  readonly second: readonly HistoryOperation[];
  /** Acknowledged writes of the first life that the second one must have, and those that it cannot. */
  readonly kept: number;
  readonly gone: number;
  /** What was answered by then is in the backup, also where the answer named no revision. */
  readonly horizonNs: number;
}

export function livesOf(operations: readonly HistoryOperation[], loss: Loss): Lives {
  const horizonNs = horizonOf(operations, loss.revision);
  const raisedBy = raiseOf(operations, loss.revision);
  const first: HistoryOperation[] = [];
  const second: HistoryOperation[] = [];
  let [kept, gone] = [0, 0];
  for (const operation of operations) {
    const { call, ret, out } = operation;
    const isOfFirst = call < loss.lostNs;
    // Nothing was learned: it may have been done in time for the backup.
    if (out.st === 'unknown' || (out.st === 'fail' && out.v === undefined)) {
      if (isOfFirst) first.push(operation);
      second.push(operation);
      continue;
    }
    const revision = out.rev ?? out.mod;
    if (revision === undefined) {
      if (!isOfFirst) second.push(operation);
      // Asked of the one and answered by the other: nobody can say by which.
      if (ret === null || ret > loss.lostNs) continue;
      first.push(operation);
      if (ret < horizonNs) second.push(operation);
    } else if (revision > revisionsRaisedByMin) {
      if (!expectsTheLost(operation)) second.push(operation);
    } else {
      first.push(operation);
      const isKept = revision <= loss.revision;
      if (isKept) second.push(raised(operation, raisedBy));
      if (!isEffectiveWrite(operation)) continue;
      if (isKept) kept++;
      else gone++;
    }
  }
  return { first, second, kept, gone, horizonNs };
}

/** As the restored cluster knows them: whether those of the last moments were done is open. */
export function ordersAfter(
  orders: readonly OrderRecord[],
  { lostNs }: Loss,
  horizonNs: number,
): OrderRecord[] {
  return orders.map((order) => {
    const isOpen = order.call < lostNs && order.ret >= horizonNs;
    return isOpen && order.op !== 'look' && order.out === 'done' ? { ...order, out: 'unknown' } : order;
  });
}

/** Whoever was answered before a write was called has seen no later state than that write. */
function horizonOf(operations: readonly HistoryOperation[], revision: number): number {
  let horizonNs = 0;
  for (const operation of operations) {
    const isIn = isEffectiveWrite(operation) && (operation.out.rev ?? Infinity) <= revision;
    if (isIn) horizonNs = Math.max(horizonNs, operation.call);
  }
  return horizonNs;
}

/** By the first answer of the restored cluster, which is about something near the backup's revision. */
function raiseOf(operations: readonly HistoryOperation[], savedRevision: number): number {
  for (const { out } of operations) {
    const revision = out.rev ?? out.mod ?? 0;
    if (revision <= revisionsRaisedByMin) continue;
    return Math.round((revision - savedRevision) / secondRevisions) * secondRevisions;
  }
  return revisionsRaisedByMin;
}

function raised(operation: HistoryOperation, raisedBy: number): HistoryOperation {
  const { rev, mod, ...out } = operation.out;
  return {
    ...operation,
    out: {
      ...out,
      ...(rev === undefined ? {} : { rev: rev + raisedBy }),
      ...(mod === undefined ? {} : { mod: mod + raisedBy }),
    },
  };
}

/** It names a value, and has failed for its revision, which is of the lost cluster. */
function expectsTheLost({ op, exp, out }: HistoryOperation): boolean {
  return op === 'cas' && out.st === 'fail' && exp !== null && out.v === exp;
}
