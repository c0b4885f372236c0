// Indexes the store-wide revisions reported in a history file. It shows which revisions belong to known
// writes, so that a write with an unknown revision cannot have used them, and how far the store had advanced
// at a given time.

import { countBelow } from '../../../base/collections.js';
import type { HistoryOperation } from '../../history/file.js';
import { didCreateRevision, reportedVersion } from './known-versions.js';

export class ReportedRevisionIndex {
  /** Ascending, without duplicates. */
  private readonly reportedRevisions: readonly number[];
  /** Ascending return times. `highest[i]` is the highest revision reported up to `returnTimes[i]`. */
  private readonly returnTimes: readonly number[];
  private readonly highestRevisionByReturn: readonly number[];
  /** Ascending call times. `lowest[i]` is the lowest store revision seen by calls from `callTimes[i]` on. */
  private readonly callTimes: readonly number[];
  private readonly lowestRevisionFromCall: readonly number[];

  constructor(operations: readonly HistoryOperation[]) {
    const taken = new Set<number>();
    const responses: { readonly ret: number; readonly revision: number }[] = [];
    const requests: { readonly call: number; readonly revision: number }[] = [];
    for (const operation of operations) {
      const { op, ret, out } = operation;
      if (op !== 'txn') {
        const named = reportedVersion(operation);
        if (named !== undefined) taken.add(named.revision);
      }
      if (ret === null || out.st === 'unknown') continue;
      // An absent key has no modRevision.
      const found = out.v === null ? 0 : (out.mod ?? 0);
      responses.push({ ret, revision: Math.max(out.rev ?? 0, found) });
      // Just before a write, the store was one revision lower.
      const before = didCreateRevision(operation) ? 1 : 0;
      if (out.rev !== undefined) requests.push({ call: operation.call, revision: out.rev - before });
    }
    this.reportedRevisions = [...taken].sort((a, b) => a - b);
    responses.sort((a, b) => a.ret - b.ret);
    this.returnTimes = responses.map(({ ret }) => ret);
    let highest = 0;
    this.highestRevisionByReturn = responses.map(({ revision }) => (highest = Math.max(highest, revision)));
    requests.sort((a, b) => b.call - a.call);
    let lowest = Infinity;
    this.lowestRevisionFromCall = requests.map(({ revision }) => (lowest = Math.min(lowest, revision))).reverse();
    this.callTimes = requests.map(({ call }) => call).reverse();
  }

  /** Counts the revisions strictly between `from` and `to` that no response reports. */
  countUnreportedBetween(from: number, to: number): number {
    if (to - from < 2) return 0;
    return to - from - 1 - (countBelow(this.reportedRevisions, to) - countBelow(this.reportedRevisions, from + 1));
  }

  /** The highest revision returned to any client before `time`; 0 if none. */
  highestRevisionBefore(time: number): number {
    return this.highestRevisionByReturn[countBelow(this.returnTimes, time) - 1] ?? 0;
  }

  /** An upper bound on the store's revision at `time`, derived from later calls. */
  revisionUpperBoundAt(time: number): number {
    return this.lowestRevisionFromCall[countBelow(this.callTimes, time + 1)] ?? Infinity;
  }
}
