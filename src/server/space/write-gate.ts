// Holds back the leader's ordinary writes to the rates that its own store and a majority of the voters can sustain.
// The writes stay in the write scheduler meanwhile, so renewals pass them and callers take turns.

import type { Millis, NodeEnv, NodeId, TimerHandle } from '../../base/env.js';
import { QuietCallers } from '../../base/scheduling/quiet-callers.js';
import { Throttle } from '../../base/scheduling/throttle.js';
import { versionOverheadBytes } from '../../kv/write-txn.js';
import { quorumValue } from '../../raft/quorum.js';
import type { Raft } from '../../raft/raft.js';
import { operationCost } from '../../wire/commands/cost.js';
import type { WriteLimitFrame } from '../../wire/peers/frames.js';
import type { NodeConfig } from '../config/node-config.js';
import type { ServerEnv } from '../events.js';

export interface WriteGateContext {
  readonly env: Pick<NodeEnv, 'clock' | 'timers'> & Pick<ServerEnv, 'report'>;
  readonly config: { readonly raft: Pick<NodeConfig['raft'], 'electionTimeoutMsMax'> };
  readonly raft: Pick<Raft, 'configuration'>;
  scheduleFlush(): void;
}

/** `gc`: the deletion of compacted history is behind. `apply`: a majority of the voters applies entries too slowly. */
export type HoldCause = 'gc' | 'apply';

/** Shorter waits would only make the entries smaller. */
const waitMsMin: Millis = 4;
/** Quiet callers together may use this share of the limit without waiting. */
const quietShare = 0.5;
const eventIntervalMs: Millis = 600_000;

export class WriteGate {
  /** The total time for which a write was waiting at the gate. */
  readonly heldMsByCause: Record<HoldCause, Millis> = { gc: 0, apply: 0 };
  private readonly context: WriteGateContext;
  private readonly throttles: Readonly<Record<HoldCause, Throttle>> = { gc: new Throttle(), apply: new Throttle() };
  private readonly quietThrottle = new Throttle();
  private readonly quietCallers = new QuietCallers();
  private readonly reportByPeer = new Map<NodeId, WriteLimitFrame & { readonly atMs: Millis }>();
  private hold: { readonly cause: HoldCause; readonly sinceMs: Millis; readonly timer: TimerHandle } | undefined;
  private lastEventMs: Millis = -Infinity;

  constructor(context: WriteGateContext) {
    this.context = context;
  }

  get isLimited(): boolean {
    return this.throttles.gc.isLimited || this.throttles.apply.isLimited;
  }

  receive(peer: NodeId, frame: WriteLimitFrame): void {
    this.reportByPeer.set(peer, { ...frame, atMs: this.context.env.clock.nowMs() });
  }

  /** Sets the rates. A voter that does not respond cannot help to commit, so a slower one takes its place. */
  update(ownHistoryBytesPerSecond: number, isResponding: (voter: NodeId) => boolean): void {
    const nowMs = this.context.env.clock.nowMs();
    // A follower repeats its limits once per heartbeat.
    const reportTtlMs = this.context.config.raft.electionTimeoutMsMax;
    for (const [peer, { atMs }] of this.reportByPeer) if (nowMs - atMs > reportTtlMs) this.reportByPeer.delete(peer);
    const historyLimit = Math.min(ownHistoryBytesPerSecond, this.majorityLimit('historyBytesPerSecond', isResponding));
    const logLimit = this.majorityLimit('logBytesPerSecond', isResponding);
    this.throttles.gc.setRate(historyLimit, nowMs);
    this.throttles.apply.setRate(logLimit, nowMs);
    this.quietThrottle.setRate(quietShare * Math.min(historyLimit, logLimit), nowMs);
    // The timer was set for the earlier rates.
    if (this.hold !== undefined) this.retry();
  }

  /**
   * Charges a write with this size and scheduler cost, and returns true. If it must wait, returns false, and a flush
   * follows when that wait is over.
   */
  admit(sizeBytes: number, cost: number, nowMs: Millis): boolean {
    if (!this.isLimited) return true;
    const { gc, apply } = this.throttles;
    const [gcWaitMs, applyWaitMs] = [gc.waitMs(nowMs), apply.waitMs(nowMs)];
    if (gcWaitMs > 0 || applyWaitMs > 0) {
      this.beginHold(gcWaitMs >= applyWaitMs ? 'gc' : 'apply', Math.max(gcWaitMs, applyWaitMs), nowMs);
      return false;
    }
    this.charge(sizeBytes, cost);
    return true;
  }

  /**
   * Called for each write that arrives during a limit. If its caller is quiet and `mayPass`, charges the write and
   * returns true. It then need not wait until the rate has covered another caller's large write.
   */
  admitQuiet(caller: object, sizeBytes: number, cost: number, mayPass: boolean): boolean {
    const nowMs = this.context.env.clock.nowMs();
    const bytes = estimateVersionBytes(sizeBytes, cost);
    if (!this.quietCallers.record(caller, bytes, nowMs) || !mayPass || this.quietThrottle.waitMs(nowMs) > 0)
      return false;
    this.quietThrottle.charge(bytes);
    this.charge(sizeBytes, cost);
    return true;
  }

  halt(): void {
    this.endHold();
  }

  private charge(sizeBytes: number, cost: number): void {
    this.throttles.gc.charge(estimateVersionBytes(sizeBytes, cost));
    this.throttles.apply.charge(sizeBytes);
  }

  private majorityLimit(
    field: Exclude<keyof WriteLimitFrame, 'kind'>,
    isResponding: (voter: NodeId) => boolean,
  ): number {
    if (this.reportByPeer.size === 0) return Infinity;
    const limit = quorumValue(this.context.raft.configuration, (voter) =>
      isResponding(voter) ? (this.reportByPeer.get(voter)?.[field] ?? Infinity) : 0,
    );
    return limit === 0 ? Infinity : limit;
  }

  private beginHold(cause: HoldCause, waitMs: Millis, nowMs: Millis): void {
    const { timers, report } = this.context.env;
    this.hold ??= { cause, sinceMs: nowMs, timer: timers.set(Math.max(waitMsMin, waitMs), () => this.retry()) };
    if (nowMs - this.lastEventMs < eventIntervalMs) return;
    this.lastEventMs = nowMs;
    report({ kind: 'writesHeldBack', cause });
  }

  private retry(): void {
    this.endHold();
    this.context.scheduleFlush();
  }

  private endHold(): void {
    if (this.hold === undefined) return;
    const { clock, timers } = this.context.env;
    timers.clear(this.hold.timer);
    this.heldMsByCause[this.hold.cause] += clock.nowMs() - this.hold.sinceMs;
    this.hold = undefined;
  }
}

/** The versions that a write makes are known only when it is applied. The pacer corrects this estimate. */
function estimateVersionBytes(sizeBytes: number, cost: number): number {
  return sizeBytes + (versionOverheadBytes * (cost - sizeBytes)) / operationCost;
}
