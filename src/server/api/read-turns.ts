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

interface UserShare<Read> {
  /** The cost of the user's reads so far. The user with the lowest goes next. */
  servedCost: number;
  /** The expected cost that has been started per caller. */
  virtualTime: number;
  /** Sorted by `dueTime`, so that the next turn is found without a look at each of a crowd's callers. */
  readonly queues: CallerQueue<Read>[];
  runningCount: number;
}

/** One caller's queued and running reads. */
export interface CallerQueue<Read> {
  readonly caller: Caller;
  readonly userName: string;
  readonly user: UserShare<Read>;
  waitingReads: Read[];
  runningCount: number;
  /** The user's virtual time at which the next read is due. The caller with the lowest goes next. */
  dueTime: number;
  expectedCost: number;
}

export class ReadTurns<Read> {
  runningCount = 0;
  readonly queuesByCaller = new Map<Caller, CallerQueue<Read>>();
  private readonly usersByName = new Map<string, UserShare<Read>>();
  /** The moving average of each caller's costs. It outlasts the queue, since many callers read one range at a time. */
  private readonly expectedCosts = new WeakMap<Caller, number>();
  /** The `servedCost` at which the last turn began. A user gains no credit for the time in which it took no turn. */
  private servedCostFloor = 0;

  getOrCreateQueue(caller: Caller): CallerQueue<Read> {
    const known = this.queuesByCaller.get(caller);
    if (known !== undefined) return known;
    const userName = caller.principal.name;
    const user: UserShare<Read> = this.usersByName.get(userName) ?? {
      servedCost: this.servedCostFloor,
      virtualTime: 0,
      queues: [],
      runningCount: 0,
    };
    this.usersByName.set(userName, user);
    const expectedCost = this.expectedCosts.get(caller) ?? cheapReadCost;
    const dueTime = user.virtualTime + expectedCost;
    const queue = { caller, userName, user, waitingReads: [], runningCount: 0, dueTime, expectedCost };
    insertByDueTime(queue);
    this.queuesByCaller.set(caller, queue);
    return queue;
  }

  dropIfEmpty(queue: CallerQueue<Read>): void {
    const { caller, userName, user, runningCount, waitingReads } = queue;
    if (runningCount > 0 || waitingReads.length > 0 || !this.queuesByCaller.delete(caller)) return;
    removeFromUser(queue);
    if (user.queues.length === 0) this.usersByName.delete(userName);
  }

  /** The queue whose first read may start now. */
  peek(): CallerQueue<Read> | undefined {
    if (this.runningCount >= runningReadsMax) return undefined;
    let next: CallerQueue<Read> | undefined;
    for (const user of this.usersByName.values()) {
      // Every read on a new connection looks cheap, so the last slot is only for a user that has none.
      if (this.runningCount >= runningReadsMax - 1 && user.runningCount > 0) continue;
      if (next === undefined || user.servedCost < next.user.servedCost)
        next = user.queues.find((queue) => this.mayStart(queue)) ?? next;
    }
    return next;
  }

  onStarted(queue: CallerQueue<Read>): void {
    const { user, expectedCost: cost } = queue;
    this.servedCostFloor = user.servedCost = Math.max(user.servedCost, this.servedCostFloor);
    user.virtualTime += cost / user.queues.length;
    removeFromUser(queue);
    queue.dueTime = user.virtualTime + cost;
    insertByDueTime(queue);
    this.addRunning(queue, 1);
  }

  /** Charges the start or a piece of a read to its user, and returns the cost. */
  charge({ user }: CallerQueue<Read>, bytes: number): number {
    const cost = 1 + bytes / bytesPerCost;
    user.servedCost += cost;
    return cost;
  }

  onEnded(queue: CallerQueue<Read>, cost: number): void {
    queue.expectedCost = (queue.expectedCost + cost) / 2;
    this.expectedCosts.set(queue.caller, queue.expectedCost);
    this.addRunning(queue, -1);
    this.dropIfEmpty(queue);
  }

  private mayStart({ caller, user, waitingReads, runningCount, expectedCost }: CallerQueue<Read>): boolean {
    if (waitingReads.length === 0 || runningCount >= runningReadsPerCallerMax) return false;
    const needsReserve = this.runningCount >= runningReadsMax - reservedSlots && user.runningCount > 0;
    if (needsReserve && (runningCount > 0 || expectedCost > cheapReadCost)) return false;
    return caller.writableBytes > 0;
  }

  private addRunning(queue: CallerQueue<Read>, count: 1 | -1): void {
    queue.runningCount += count;
    queue.user.runningCount += count;
    this.runningCount += count;
  }
}

function insertByDueTime<Read>(queue: CallerQueue<Read>): void {
  const { queues } = queue.user;
  queues.splice(queues.findLastIndex(({ dueTime }) => dueTime <= queue.dueTime) + 1, 0, queue);
}

function removeFromUser<Read>(queue: CallerQueue<Read>): void {
  queue.user.queues.splice(queue.user.queues.indexOf(queue), 1);
}
