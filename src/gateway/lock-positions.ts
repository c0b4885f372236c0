// Computes the positions of several contenders in one pass over the keys of a lock's wait queue. It keeps two records
// for each contender, however many keys there are.

import type { KeyRecord, KeySpan, Revision } from '../kv/commands.js';

export interface LockQueue {
  readonly span: KeySpan;
  /** `native`: only keys that end in their lease's id count, and values are read. `etcd`: all keys count. */
  readonly rules: 'native' | 'etcd';
}

/** What a contender needs to know of its queue at one revision. */
export interface LockPosition {
  readonly revision: Revision;
  /** `undefined` if the contender is not in the queue. */
  readonly own: KeyRecord | undefined;
  /** The newest of the older contenders. */
  readonly predecessor: KeyRecord | undefined;
  /** The oldest contender; `undefined` if the lock is free. */
  readonly holder: KeyRecord | undefined;
}

export type Arrival = Pick<KeyRecord, 'key' | 'createRevision'>;

/** Oldest first. One transaction may have created several keys. */
export function compareArrivals(one: Arrival, other: Arrival): number {
  if (one.createRevision !== other.createRevision) return one.createRevision < other.createRevision ? -1 : 1;
  return one.key === other.key ? 0 : one.key < other.key ? -1 : 1;
}

export class PositionFinder {
  /** The oldest contender so far. */
  holder: KeyRecord | undefined;
  private readonly queue: LockQueue;
  private readonly arrivals: readonly Arrival[];
  /** By the index of an arrival: its own record, and the newest record between the previous arrival and it. */
  private readonly ownRecords = new Map<number, KeyRecord>();
  private readonly predecessors = new Map<number, KeyRecord | undefined>();

  /** `arrivals` must be sorted, and may repeat. */
  constructor(queue: LockQueue, arrivals: readonly Arrival[]) {
    this.queue = queue;
    this.arrivals = arrivals;
  }

  add(records: readonly KeyRecord[]): this {
    const { rules, span } = this.queue;
    for (const record of records) {
      const { key, leaseId } = record;
      if (rules === 'native' && (leaseId === 0 || key !== span.start + leaseId.toString(16))) continue;
      if (this.holder === undefined || compareArrivals(record, this.holder) < 0) this.holder = record;
      const next = this.findNextArrival(record);
      const known = this.predecessors.get(next);
      if (known === undefined || compareArrivals(known, record) < 0) this.predecessors.set(next, record);
      for (let at = next - 1; at >= 0 && this.compareAt(at, record) === 0; at--) this.ownRecords.set(at, record);
    }
    return this;
  }

  /** Returns a function from the index of an arrival to its position. */
  finish(revision: Revision): (index: number) => LockPosition {
    const { ownRecords, predecessors, holder } = this;
    for (let at = 1; at < this.arrivals.length; at++)
      if (!predecessors.has(at)) predecessors.set(at, predecessors.get(at - 1));
    return (index) => ({ revision, own: ownRecords.get(index), predecessor: predecessors.get(index), holder });
  }

  /** The index of the first arrival after the record. */
  private findNextArrival(record: KeyRecord): number {
    let [low, high] = [0, this.arrivals.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.compareAt(middle, record) > 0) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  private compareAt(index: number, record: KeyRecord): number {
    return compareArrivals(this.arrivals[index] as Arrival, record);
  }
}
