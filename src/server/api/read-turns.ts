// Decides whose heavy read starts next: users take turns by the work that their reads have taken, and within a user
// its callers do. This is not a `Lane`, because the cost of a read is known only afterwards, and a caller is skipped
// while it has too many running reads or its connection is full.

import type { Caller } from './caller.js';

/** Concurrent reads per node and per caller. Each may hold 2 MiB: a page and the records read to build it. */
export const runningReadsMax = 16;
const runningReadsPerCallerMax = 4;
/** The last slots are kept for users and for callers of cheap reads that have none, because a scan can take seconds. */
const reservedSlots = 3;
/** A read costs 1 for its start, 1 for each piece, and 1 for this many bytes. */
const bytesPerCost = 65_536;
/** The cost of a range of a few small keys. A caller's first read is expected to be one. */
const cheapReadCost = 4;

interface UserShare {
  /** The cost of the user's reads so far. The user with the lowest goes next. */
  servedCost: number;
  /** The expected cost that has been started per caller. */
  virtualTime: number;
  callerCount: number;
  runningCount: number;
}

/** One caller's queued and running reads. */
export interface CallerQueue<Read> {
  readonly caller: Caller;
  readonly userName: string;
  readonly user: UserShare;
  waitingReads: Read[];
  runningCount: number;
  /** The user's virtual time at which the next read is due. The caller with the lowest goes next. */
  dueTime: number;
}

export class ReadTurns<Read> {
  runningCount = 0;
  readonly queuesByCaller = new Map<Caller, CallerQueue<Read>>();
  private readonly usersByName = new Map<string, UserShare>();
  /** The moving average of each caller's costs. It outlasts the queue, since many callers read one range at a time. */
  private readonly expectedCosts = new WeakMap<Caller, number>();
  /** The `servedCost` at which the last turn began. A user gains no credit for the time in which it took no turn. */
  private servedCostFloor = 0;

  getOrCreateQueue(caller: Caller): CallerQueue<Read> {
    const known = this.queuesByCaller.get(caller);
    if (known !== undefined) return known;
    const userName = caller.principal.name;
    const user = this.usersByName.get(userName) ?? {
      servedCost: this.servedCostFloor,
      virtualTime: 0,
      callerCount: 0,
      runningCount: 0,
    };
    this.usersByName.set(userName, user);
    user.callerCount++;
    const dueTime = user.virtualTime + this.expectedCost(caller);
    const queue = { caller, userName, user, waitingReads: [], runningCount: 0, dueTime };
    this.queuesByCaller.set(caller, queue);
    return queue;
  }

  dropIfEmpty({ caller, userName, user, runningCount, waitingReads }: CallerQueue<Read>): void {
    if (runningCount > 0 || waitingReads.length > 0 || !this.queuesByCaller.delete(caller)) return;
    if (--user.callerCount === 0) this.usersByName.delete(userName);
  }

  /** The queue whose first read may start now. */
  peek(): CallerQueue<Read> | undefined {
    if (this.runningCount >= runningReadsMax) return undefined;
    let next: CallerQueue<Read> | undefined;
    for (const queue of this.queuesByCaller.values()) {
      if ((next === undefined || goesBefore(queue, next)) && this.mayStart(queue)) next = queue;
    }
    return next;
  }

  onStarted(queue: CallerQueue<Read>): void {
    const { user, caller } = queue;
    const cost = this.expectedCost(caller);
    this.servedCostFloor = user.servedCost = Math.max(user.servedCost, this.servedCostFloor);
    user.virtualTime += cost / user.callerCount;
    queue.dueTime = user.virtualTime + cost;
    this.addRunning(queue, 1);
  }

  /** Charges the start or a piece of a read to its user, and returns the cost. */
  charge({ user }: CallerQueue<Read>, bytes: number): number {
    const cost = 1 + bytes / bytesPerCost;
    user.servedCost += cost;
    return cost;
  }

  onEnded(queue: CallerQueue<Read>, cost: number): void {
    this.expectedCosts.set(queue.caller, (this.expectedCost(queue.caller) + cost) / 2);
    this.addRunning(queue, -1);
    this.dropIfEmpty(queue);
  }

  private mayStart({ caller, user, waitingReads, runningCount }: CallerQueue<Read>): boolean {
    if (waitingReads.length === 0 || runningCount >= runningReadsPerCallerMax) return false;
    // Every read on a new connection looks cheap, so the last slot is only for a user that has none.
    if (this.runningCount >= runningReadsMax - 1 && user.runningCount > 0) return false;
    const needsReserve = this.runningCount >= runningReadsMax - reservedSlots && user.runningCount > 0;
    if (needsReserve && (runningCount > 0 || this.expectedCost(caller) > cheapReadCost)) return false;
    return caller.writableBytes > 0;
  }

  private expectedCost(caller: Caller): number {
    return this.expectedCosts.get(caller) ?? cheapReadCost;
  }

  private addRunning(queue: CallerQueue<Read>, count: 1 | -1): void {
    queue.runningCount += count;
    queue.user.runningCount += count;
    this.runningCount += count;
  }
}

function goesBefore(one: CallerQueue<unknown>, other: CallerQueue<unknown>): boolean {
  return one.user === other.user ? one.dueTime < other.dueTime : one.user.servedCost < other.user.servedCost;
}
