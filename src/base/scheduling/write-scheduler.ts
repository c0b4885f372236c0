// Decides which write goes to the next stage, and when. The client engine, the relay and the leader each have one
// scheduler, and bound its size themselves. README.md describes the whole path.

import { assertDefined } from '../assert.js';
import type { Clock, Millis } from '../env.js';
import { Lane, type LaneEntry, type WriteShare } from './lane.js';
import { QuietCallers } from './quiet-callers.js';
import { WriteWindow, type WindowSample, type WindowSettings } from './write-window.js';

/** The cost of grants and renewals that may be in flight in addition to the window. */
export const leaseShareCost = 512 * 1_024;
/** The cost of grants and renewals that may be queued although the owner's limits are reached. */
export const leaseReserveCost = 4 * 1_048_576;
/** The grants and renewals that are accepted beyond a limit on the requests of one connection or session. */
export const leaseReserveRequests = 1_024;

/** The cost of quiet callers' writes that a sender may have in flight in addition to its window. */
const quietShareCost = 256 * 1_024;

/** A backlog counts as an overload for this long after it was last seen, plus the latency of a write. */
const overloadMemoryMs = 1_000;

/** The window of a stage that sends to the leader. It is wider than the leader's, so that the leader is never idle. */
export const senderWindow: WindowSettings = {
  costMin: 256 * 1_024,
  costMax: 32 * 1_048_576,
  roundTrips: 3,
  delayMs: 50,
  isSender: true,
};

/** A write and its state in a scheduler. */
export class ScheduledWrite<Item> implements WriteShare {
  readonly item: Item;
  readonly user: string;
  readonly caller: object | undefined;
  readonly cost: number;
  /** It takes the lane of the leases: it grants or renews some, or the leader's gate has let it pass. */
  readonly isLease: boolean;
  /** It is a renewal that may overtake grants. The owner sets this before `add`. */
  isUrgentRenewal = false;
  /** It passes a sender's full window, because its caller writes little. */
  isQuiet = false;
  arrivalNumber = 0;
  /** Set while the write is queued. */
  entry: LaneEntry<ScheduledWrite<Item>> | undefined = undefined;
  isInFlight = false;
  /** Set if the write is timed. The owner clears it for a retry, whose latency says nothing about the window. */
  sample: WindowSample | undefined = undefined;

  constructor(item: Item, user: string, caller: object | undefined, cost: number, isLease: boolean) {
    this.item = item;
    this.user = user;
    this.caller = caller;
    this.cost = cost;
    this.isLease = isLease;
  }
}

export class WriteScheduler<Item> {
  readonly window: WriteWindow;
  private readonly windowCostMin: number;
  private readonly isSender: boolean;
  private readonly renewalLane = new Lane<ScheduledWrite<Item>>();
  private readonly leaseLane = new Lane<ScheduledWrite<Item>>();
  private readonly quietLane = new Lane<ScheduledWrite<Item>>();
  private readonly quietCallers = new QuietCallers();
  private quietCostInFlight = 0;
  private readonly ordinaryLane = new Lane<ScheduledWrite<Item>>();
  private renewalCostInFlight = 0;
  private leaseCostInFlight = 0;
  private ordinaryCostInFlight = 0;
  private arrivalCount = 0;
  private lastStarted: ScheduledWrite<Item> | undefined;
  private hasBacklog = false;
  private overloadedUntilMs = -Infinity;

  constructor(settings: WindowSettings) {
    this.window = new WriteWindow(settings);
    this.isSender = settings.isSender === true;
    this.windowCostMin = Math.min(settings.costMin, settings.costMax);
  }

  get hasQueuedWrites(): boolean {
    return this.renewalLane.cost + this.leaseLane.cost + this.quietLane.cost + this.ordinaryLane.cost > 0;
  }

  /** Whether the ordinary lane has a write of this caller. */
  hasOrdinaryWriteOf(share: WriteShare): boolean {
    return this.ordinaryLane.oldestOf(share) !== undefined;
  }

  /** Whether the next stage responds, but takes writes more slowly than they arrive. An outage is not an overload. */
  isOverloaded(nowMs: Millis): boolean {
    return nowMs < this.overloadedUntilMs;
  }

  /**
   * The time that a write must have left to be worth sending. At the front of a long queue, every write is close to its
   * deadline, so without a margin most of the capacity would go to writes that finish just too late.
   */
  timeNeededMs(timeoutMs: Millis): Millis {
    const { usualLatencyMs, highLatencyMs } = this.window;
    return Math.max(usualLatencyMs, Math.min(highLatencyMs, timeoutMs / 2));
  }

  /** Whether a backlog has left a write too little of its time. */
  isTooLate(deadlineMs: Millis, timeoutMs: Millis, nowMs: Millis): boolean {
    return (this.hasBacklog || this.isOverloaded(nowMs)) && deadlineMs - nowMs < this.timeNeededMs(timeoutMs);
  }

  /**
   * Decides about an arrival at the owner's limits, and returns whether it may be added. It passes the newest writes of
   * larger callers to `refuse`, which must remove them, until there is room.
   */
  makeRoom(
    arrival: ScheduledWrite<Item>,
    hasRoom: () => boolean,
    refuse: (write: ScheduledWrite<Item>) => void,
  ): boolean {
    const { renewalLane, ordinaryLane } = this;
    const largerLeaseLane = renewalLane.cost > this.leaseLane.cost ? renewalLane : this.leaseLane;
    const leaseLane = arrival.isLease ? this.laneOf(arrival) : largerLeaseLane;
    const areLeasesInExcess = arrival.isLease || leaseLane.cost > Math.max(leaseReserveCost, ordinaryLane.cost);
    while (!hasRoom()) {
      if (arrival.isLease && leaseLane.cost + arrival.cost <= leaseReserveCost) return true;
      const excess = (areLeasesInExcess ? leaseLane : ordinaryLane).findExcess(arrival);
      if (excess === undefined) return false;
      refuse(excess);
    }
    return true;
  }

  /** A sender passes `arrivedMs`. The leader decides who goes first, so a quiet caller's write must not wait before it. */
  add(write: ScheduledWrite<Item>, arrivedMs?: Millis): void {
    write.isQuiet = arrivedMs !== undefined && this.passesWindow(write, arrivedMs);
    write.arrivalNumber = ++this.arrivalCount;
    write.entry = this.laneOf(write).add(write);
  }

  /** The write that may be sent now. The owner passes it to `start` or `remove`, or leaves it queued. */
  peek(): ScheduledWrite<Item> | undefined {
    const write = this.nextLane()?.peek();
    if (write === undefined || write.isLease) return write;
    // A client may send a put right after the grant of its lease. The grant then takes the put's turn.
    const lease = this.leaseLane.oldestOf(write);
    return lease !== undefined && lease.arrivalNumber < write.arrivalNumber ? lease : write;
  }

  /** Records that the write which `peek` has just returned is sent. */
  start(write: ScheduledWrite<Item>): void {
    assertDefined(this.nextLane(), 'the lane whose turn it is').endTurn(write.cost);
    this.remove(write);
    write.isInFlight = true;
    this.addInFlight(write, write.cost);
    // A write that the leader lets pass says nothing about the time that the others take.
    if (!write.isQuiet) this.lastStarted = write;
  }

  /**
   * Called when the owner has sent all that it can. The last write of each batch is timed. `isHeldBack` means that the
   * owner has left writes queued although the window has space, which counts as a backlog too.
   */
  endBatch(nowMs: Millis, isHeldBack = false): void {
    const { lastStarted, windowCost, windowCostMin } = this;
    this.hasBacklog = this.hasQueuedWrites && (isHeldBack || windowCost >= windowCostMin);
    if (isHeldBack) this.noteResponse(nowMs);
    if (lastStarted === undefined) return;
    this.lastStarted = undefined;
    const cost = this.renewalCostInFlight + this.leaseCostInFlight + this.ordinaryCostInFlight;
    lastStarted.sample = {
      sentAtMs: nowMs,
      cost,
      lightCost: windowCostMin + lastStarted.cost,
      isCautious: this.isSender && lastStarted.caller !== undefined,
      isLight: windowCost - lastStarted.cost < windowCostMin,
    };
  }

  /** Called before `remove` for a write that the cluster has applied. */
  recordCompletion({ sample }: ScheduledWrite<Item>, clock: Pick<Clock, 'nowMs'>): void {
    if (sample === undefined) return;
    const nowMs = clock.nowMs();
    this.window.onCompleted(sample, nowMs);
    if (this.hasBacklog) this.window.onBacklog(nowMs);
    this.noteResponse(nowMs);
  }

  /** Called before `remove` for a write whose caller's time is over. */
  recordTimeout({ sample }: ScheduledWrite<Item>, nowMs: Millis): void {
    if (sample !== undefined && this.hasBacklog) this.window.onTimeout(sample, nowMs);
  }

  /** Records that the next stage has applied a write, or refused it for its load. */
  noteResponse(nowMs: Millis): void {
    if (this.hasBacklog) this.overloadedUntilMs = nowMs + overloadMemoryMs + this.window.usualLatencyMs;
  }

  /** Removes a write that is queued or in flight, and ignores any other. */
  remove(write: ScheduledWrite<Item>): void {
    if (write.entry !== undefined) this.laneOf(write).remove(write.entry);
    else if (write.isInFlight) this.addInFlight(write, -write.cost);
    write.entry = write.sample = undefined;
    write.isInFlight = false;
  }

  /** The cost in flight that counts against the window. */
  private get windowCost(): number {
    return (
      this.ordinaryCostInFlight + costBeyondShare(this.leaseCostInFlight) + costBeyondShare(this.renewalCostInFlight)
    );
  }

  /** Beyond their own share, grants and renewals use only the part of the window that no other write needs. */
  private nextLane(): Lane<ScheduledWrite<Item>> | undefined {
    if (this.renewalLane.cost > 0 && this.renewalCostInFlight < leaseShareCost) return this.renewalLane;
    if (this.leaseLane.cost > 0 && this.leaseCostInFlight < leaseShareCost) return this.leaseLane;
    if (this.quietLane.cost > 0) return this.quietLane;
    if (this.windowCost >= this.window.limit) return undefined;
    if (this.ordinaryLane.cost > 0) return this.ordinaryLane;
    return this.renewalLane.cost > 0 ? this.renewalLane : this.leaseLane;
  }

  private passesWindow(write: ScheduledWrite<Item>, nowMs: Millis): boolean {
    const { caller, cost, isLease } = write;
    const isWindowFull = this.windowCost + this.ordinaryLane.cost >= this.window.limit;
    if (!isWindowFull || isLease || caller === undefined || !this.quietCallers.record(caller, cost, nowMs))
      return false;
    return this.quietCostInFlight + this.quietLane.cost + cost <= quietShareCost && !this.hasOrdinaryWriteOf(write);
  }

  private laneOf({ isLease, isUrgentRenewal, isQuiet }: ScheduledWrite<Item>): Lane<ScheduledWrite<Item>> {
    if (!isLease) return isQuiet ? this.quietLane : this.ordinaryLane;
    return isUrgentRenewal ? this.renewalLane : this.leaseLane;
  }

  private addInFlight({ isLease, isUrgentRenewal, isQuiet }: ScheduledWrite<Item>, cost: number): void {
    if (isQuiet) this.quietCostInFlight += cost;
    else if (!isLease) this.ordinaryCostInFlight += cost;
    else if (isUrgentRenewal) this.renewalCostInFlight += cost;
    else this.leaseCostInFlight += cost;
  }
}

function costBeyondShare(costInFlight: number): number {
  return Math.max(0, costInFlight - leaseShareCost);
}
