// Checks that revisions respect real time. If A returned before B was called, A's revision is at most B's,
// and lower if B is a write. Given that, ordering correct responses by revision linearizes the whole store,
// including transactions.

/** An operation whose response has a revision. */
export interface TimedOperation<T> {
  readonly operation: T;
  /** Any time unit, as long as all operations use the same one. */
  readonly callTime: number;
  readonly returnTime: number;
  readonly revision: number;
  /** The operation created the revision. */
  readonly isWrite: boolean;
  /** If false, the operation serves only as evidence and may itself be stale. */
  readonly mustBeFresh?: boolean;
}

/** Calls `onStale` for each operation that is stale relative to one that returned before it was called. */
export function checkRealTimeOrder<T>(
  timed: readonly TimedOperation<T>[],
  onStale: (stale: T, returnedBefore: T) => void,
): void {
  const byReturn = [...timed].sort((a, b) => a.returnTime - b.returnTime);
  const byCall = [...timed].sort((a, b) => a.callTime - b.callTime);
  let next = 0;
  let newest: TimedOperation<T> | undefined;
  for (const { operation, callTime, revision, isWrite, mustBeFresh = true } of byCall) {
    for (;;) {
      const candidate = byReturn[next];
      if (candidate === undefined || candidate.returnTime >= callTime) break;
      next++;
      if (newest === undefined || candidate.revision >= newest.revision) newest = candidate;
    }
    if (newest === undefined || !mustBeFresh) continue;
    const isStale = isWrite ? revision <= newest.revision : revision < newest.revision;
    if (isStale) onStale(operation, newest.operation);
  }
}
