// Tracks writes from arrival to apply: queues them by caller, batches them into log entries, and
// matches results to callers. If another leader overwrites the entry, the write fails with `NOT_LEADER`. The
// client retries with the same session header, so the write is still applied once.

import { AscendingMap } from '../../base/ascending-map.js';
import { assert } from '../../base/assert.js';
import type { Clock, Millis } from '../../base/env.js';
import { ScheduledWrite, WriteScheduler } from '../../base/scheduling/write-scheduler.js';
import type { WindowSettings } from '../../base/scheduling/write-window.js';
import type { LogIndex, Term } from '../../raft/types.js';
import type { CommandResult, EntryTimes } from '../../kv/commands.js';
import { isLeaseOperation, mayShed, rangeCost, writeCost } from '../../wire/commands/cost.js';
import { loggedBytes, packEntries, withPrincipal, type EntryBatch, type PendingWrite } from './entry-batches.js';
import type { KeyWindow, SizedWrite } from './key-window.js';
import type { WriteWaits } from './write-waits.js';

export type { PendingWrite };

export interface ProposalBatch extends EntryBatch {
  /** The scheduler's record of each write. */
  readonly scheduled: readonly ScheduledWrite<PendingWrite>[];
}

interface InFlightBatch {
  readonly term: Term;
  readonly batch: ProposalBatch;
}

export interface ProposalLimits {
  readonly pendingCommandsMax: number;
  readonly pendingCommandBytesMax: number;
}

export interface ProposalsOptions {
  readonly limits: ProposalLimits;
  /** The Raft core rejects proposals beyond this. */
  readonly uncommittedBytesMax: number;
  /** The first format level at which commands carry their principal. */
  readonly principalFormatLevel: number;
  readonly clock: Pick<Clock, 'nowMs'>;
  readonly waits: WriteWaits;
  /** Holds back ranges and revocations while those in flight touch many keys. */
  readonly keyWindow?: KeyWindow;
  /** Holds back ordinary writes while background work is behind. Without it, only the window limits them. */
  readonly gate?: {
    readonly isLimited: boolean;
    admit(sizeBytes: number, cost: number, nowMs: Millis): boolean;
    admitQuiet(caller: object, sizeBytes: number, cost: number, mayPass: boolean): boolean;
  };
  /** Responds with `OVERLOADED` to a write that was not proposed. */
  refuse(write: PendingWrite, message: string): void;
  onCommitted?(index: LogIndex): void;
}

/** Bytes per proposal. Syncing and replicating it must take much less than an election timeout. */
const proposalBytesMax = 2 * 1_048_576;

/** It allows two round trips, because an entry may reach a follower that has just begun to sync the previous one. */
export const proposalWindow: WindowSettings = {
  costMin: 64 * 1_024,
  costMax: 32 * 1_048_576,
  roundTrips: 2,
  delayMs: 20,
};

const queueFullMessage = 'this node has reached its limit of pending writes; send fewer at a time';
const tooLateMessage =
  'the leader has a backlog of writes, and this one could no longer finish within its timeout; send fewer at a time';

export class Proposals {
  private readonly options: ProposalsOptions;
  private readonly scheduler: WriteScheduler<PendingWrite>;
  /** All queued and in-flight writes, in the order of their arrival. */
  private readonly pendingWrites = new AscendingMap<ScheduledWrite<PendingWrite>>();
  /** Keyed by log index. */
  private readonly inFlightByIndex = new AscendingMap<InFlightBatch>();
  /** Totals over all queued and in-flight writes, checked against the limits. */
  private commandBytes = 0;
  private growthBytes = 0;
  private readonly sizeByWrite = new Map<ScheduledWrite<PendingWrite>, SizedWrite>();
  /** The renewals that got their response before they were applied, with the number of leases that it reported as renewed. */
  private readonly promisedCountByWrite = new Map<ScheduledWrite<PendingWrite>, number>();
  private promisedBytes = 0;
  /** The last entry with a renewal that this node has proposed as the current leader, or 0. */
  lastRenewalIndex: LogIndex = 0;

  constructor(options: ProposalsOptions) {
    this.options = options;
    const costMax = Math.min(proposalWindow.costMax, options.uncommittedBytesMax / 2);
    this.scheduler = new WriteScheduler({ ...proposalWindow, costMax });
  }

  get pendingCommandCount(): number {
    return this.pendingWrites.size;
  }

  get pendingBytes(): number {
    return this.commandBytes;
  }

  get pendingGrowthBytes(): number {
    return this.growthBytes;
  }

  get hasQueuedWrites(): boolean {
    return this.scheduler.hasQueuedWrites;
  }

  /** Counts the pending writes that arrived after `afterMs`, and no later than `untilMs`. */
  countArrivals(afterMs: Millis, untilMs: Millis): number {
    if ((this.pendingWrites.first?.item.arrivedMs ?? Infinity) > untilMs) return 0;
    return this.pendingWrites.values().filter(({ item }) => item.arrivedMs > afterMs && item.arrivedMs <= untilMs)
      .length;
  }

  /** Returns whether the write was queued. At a limit, the newest writes of the largest caller are refused. */
  add(write: PendingWrite): boolean {
    const {
      caller,
      encodedCommand,
      command: { operation },
    } = write;
    const size = this.options.keyWindow?.track(operation);
    // Callers take turns by cost, so a revocation of many keys must cost as much as a range.
    const cost = Math.max(writeCost(operation, encodedCommand.length), size === undefined ? 0 : rangeCost);
    const goesFirst = isLeaseOperation(operation.kind) || this.passesGate(write, cost);
    const scheduled = new ScheduledWrite(write, caller.principal.name, caller, cost, goesFirst);
    scheduled.isUrgentRenewal = operation.kind === 'keepLeases';
    const hasRoom = (): boolean => this.hasRoomFor(encodedCommand.length);
    if (!hasRoom() && !this.scheduler.makeRoom(scheduled, hasRoom, (excess) => this.refuse(excess, queueFullMessage))) {
      if (size !== undefined) this.options.keyWindow?.release(size);
      this.options.refuse(write, queueFullMessage);
      return false;
    }
    this.scheduler.add(scheduled);
    if (size !== undefined) this.sizeByWrite.set(scheduled, size);
    this.pendingWrites.set(scheduled.arrivalNumber, scheduled);
    this.commandBytes += encodedCommand.length;
    this.growthBytes += write.growthBytes ?? 0;
    return true;
  }

  /** Packs the writes that the windows and the gate admit into entries for `formatLevel`. The rest stays queued. */
  takeBatches(formatLevel: number, stamp: () => EntryTimes): ProposalBatch[] {
    const { scheduler } = this;
    const { clock, principalFormatLevel, waits, gate, keyWindow } = this.options;
    const nowMs = clock.nowMs();
    const isOverloaded = scheduler.isOverloaded(nowMs);
    const started: ScheduledWrite<PendingWrite>[] = [];
    const taken: PendingWrite[] = [];
    // Writers that are slowed down on purpose are not reported as an overload.
    const isReported = isOverloaded && gate?.isLimited !== true;
    let bytes = 0;
    let isHeldBack = false;
    for (let next = scheduler.peek(); next !== undefined; next = scheduler.peek()) {
      if (isOverloaded && this.shouldShed(next.item, nowMs)) {
        this.refuse(next, tooLateMessage);
        continue;
      }
      const write = formatLevel >= principalFormatLevel ? withPrincipal(next.item) : next.item;
      bytes += loggedBytes(write);
      if (taken.length > 0 && bytes > proposalBytesMax) break;
      const size = this.findSize(next);
      if (size !== undefined && keyWindow?.hasSpaceFor(size) === false) {
        isHeldBack = size.stage === 'measured';
        break;
      }
      isHeldBack = !next.isLease && gate?.admit(write.encodedCommand.length, next.cost, nowMs) === false;
      if (isHeldBack) break;
      if (size !== undefined) keyWindow?.admit(size);
      scheduler.start(next);
      started.push(next);
      taken.push(write);
      if (isReported) waits.recordInOverload(nowMs - write.arrivedMs, next.cost, next.user, write.caller, nowMs);
      else waits.record(nowMs - write.arrivedMs);
    }
    scheduler.endBatch(nowMs, isHeldBack);
    return packEntries(taken, formatLevel, stamp).map(({ payload, times, writes }) => ({
      payload,
      times,
      writes,
      scheduled: started.splice(0, writes.length),
    }));
  }

  /** Records that the Raft core appended the batches as consecutive entries from `firstIndex`. */
  onAppended(batches: readonly ProposalBatch[], term: Term, firstIndex: LogIndex): void {
    batches.forEach((batch, offset) => {
      this.inFlightByIndex.set(firstIndex + offset, { term, batch });
      const hasRenewal = batch.writes.some(({ command }) => command.operation.kind === 'keepLeases');
      if (hasRenewal) this.lastRenewalIndex = firstIndex + offset;
    });
  }

  /**
   * Returns a renewal to which the caller will respond that it renews `count` leases, or `undefined` if it has its response or
   * must wait for it. It leaves the window, so that further renewals can follow, but is held until it is applied. Such renewals
   * may take half of the limits.
   */
  takeForEarlyResponse(batch: ProposalBatch, position: number, count: number): PendingWrite | undefined {
    const scheduled = batch.scheduled[position];
    if (scheduled === undefined || this.promisedCountByWrite.has(scheduled)) return undefined;
    const { pendingCommandsMax, pendingCommandBytesMax } = this.options.limits;
    if (this.promisedCountByWrite.size >= pendingCommandsMax / 2 || this.promisedBytes >= pendingCommandBytesMax / 2)
      return undefined;
    this.promisedCountByWrite.set(scheduled, count);
    this.promisedBytes += scheduled.item.encodedCommand.length;
    this.scheduler.remove(scheduled);
    return scheduled.item;
  }

  /** The entries through `index` are committed, and wait to be applied. */
  onCommitted(index: LogIndex): void {
    this.options.onCommitted?.(index);
  }

  /** Whether writes wait for the entry at this index. */
  isInFlight(index: LogIndex): boolean {
    return this.inFlightByIndex.get(index) !== undefined;
  }

  /** The batch of an entry that this node proposed, which saves decoding the entry. */
  findBatch(index: LogIndex, term: Term): ProposalBatch | undefined {
    const found = this.inFlightByIndex.get(index);
    return found?.term === term ? found.batch : undefined;
  }

  /**
   * Passes each write of an applied entry its result. The result is `undefined` if another leader's entry
   * replaced it. `hasResponse` is true for a renewal that got its response early.
   */
  onEntryApplied(
    index: LogIndex,
    term: Term,
    results: readonly CommandResult[],
    respond: (write: PendingWrite, result: CommandResult | undefined, hasResponse: boolean) => void,
  ): void {
    const found = this.inFlightByIndex.get(index);
    if (found === undefined) return;
    this.inFlightByIndex.delete(index);
    for (const scheduled of found.batch.scheduled) {
      this.scheduler.recordCompletion(scheduled, this.options.clock);
      this.release(scheduled);
    }
    found.batch.writes.forEach((write, position) => {
      const result = found.term === term ? results[position] : undefined;
      const scheduled = found.batch.scheduled[position];
      respond(write, result, this.promisedCountByWrite.size > 0 && this.verifyPromise(scheduled, result, index));
    });
  }

  /** Releases writes that were rejected, or whose outcome this node will not learn. */
  drop(batches: readonly ProposalBatch[], respond: (write: PendingWrite) => void): void {
    for (const batch of batches) {
      for (const scheduled of batch.scheduled) this.release(scheduled);
      for (const write of batch.writes) respond(write);
    }
  }

  /** Releases all writes after leadership is lost. `sent` means that the write is already in the log. */
  dropAll(respond: (write: PendingWrite, sent: boolean) => void): void {
    this.inFlightByIndex.clear();
    this.lastRenewalIndex = this.promisedBytes = 0;
    for (const scheduled of this.pendingWrites.values()) {
      const { item, isInFlight } = scheduled;
      this.release(scheduled);
      if (!this.promisedCountByWrite.delete(scheduled)) respond(item, isInFlight);
    }
  }

  /** Returns whether the write got its response early. */
  private verifyPromise(
    scheduled: ScheduledWrite<PendingWrite> | undefined,
    result: CommandResult | undefined,
    index: LogIndex,
  ): boolean {
    const count = scheduled && this.promisedCountByWrite.get(scheduled);
    if (scheduled === undefined || count === undefined) return false;
    assert(
      result?.code === 'OK' && result.count === count,
      () =>
        `a renewal in entry ${index} was reported to renew ${count} leases, but its result is ${result?.code} for ${result?.count}`,
    );
    this.promisedBytes -= scheduled.item.encodedCommand.length;
    return this.promisedCountByWrite.delete(scheduled);
  }

  /** A quiet caller's write takes the lane of the leases, unless it would overtake an earlier write of that caller. */
  private passesGate({ caller, encodedCommand }: PendingWrite, cost: number): boolean {
    const { gate } = this.options;
    if (gate?.isLimited !== true) return false;
    const isFirst = !this.scheduler.hasOrdinaryWriteOf({ user: caller.principal.name, caller, cost });
    return gate.admitQuiet(caller, encodedCommand.length, cost, isFirst);
  }

  private findSize(scheduled: ScheduledWrite<PendingWrite>): SizedWrite | undefined {
    return this.sizeByWrite.size === 0 ? undefined : this.sizeByWrite.get(scheduled);
  }

  private hasRoomFor(bytes: number): boolean {
    const { pendingCommandsMax, pendingCommandBytesMax } = this.options.limits;
    const { size } = this.pendingWrites;
    return size === 0 || (size < pendingCommandsMax && this.commandBytes + bytes <= pendingCommandBytesMax);
  }

  private shouldShed({ caller, requestId, command, arrivedMs, timeoutMs }: PendingWrite, nowMs: Millis): boolean {
    if (!mayShed(command.operation.kind, command.session.sequence)) return false;
    return caller.isCancelled(requestId) || this.scheduler.isTooLate(arrivedMs + timeoutMs, timeoutMs, nowMs);
  }

  private refuse(scheduled: ScheduledWrite<PendingWrite>, message: string): void {
    this.release(scheduled);
    this.options.refuse(scheduled.item, message);
  }

  private release(scheduled: ScheduledWrite<PendingWrite>): void {
    assert(this.pendingWrites.delete(scheduled.arrivalNumber), 'a pending write was released twice');
    this.scheduler.remove(scheduled);
    const size = this.findSize(scheduled);
    if (size !== undefined && this.sizeByWrite.delete(scheduled)) this.options.keyWindow?.release(size);
    this.commandBytes -= scheduled.item.encodedCommand.length;
    this.growthBytes -= scheduled.item.growthBytes ?? 0;
    assert(this.pendingWrites.size > 0 || this.commandBytes === 0, 'bytes are counted although no write is pending');
  }
}
