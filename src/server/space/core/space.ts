// The one place that decides on a member's disk space. A step takes a sample and returns a plan. It reads no clock and performs
// no I/O, so `test/server/space/scenarios.test.ts` drives it from text. ../README.md explains the control laws.

import type { NodeId } from '../../../base/env.js';
import type { Revision } from '../../../kv/commands.js';
import type { NodeEvent } from '../../events.js';
import { ApplyBacklog } from './apply-backlog.js';
import { DebtTrend } from './debt-trend.js';
import { DiskLevel } from './disk.js';
import { GcPacer } from './gc-pacer.js';
import { HistoryDropper } from './history-dropper.js';
import { HistoryRetention } from './history-retention.js';
import type { DiskSample, SpaceConfig, SpaceFrame, SpacePlan, SpaceSample } from './io.js';
import { decideTruncation, isNearQuota } from './log-retention.js';

/** A follower's own pauses allow this multiple of the excess, so that it first asks the leader to slow down. */
const pauseAllowanceFactor = 2;

export class Space {
  readonly disk: DiskLevel;
  readonly gc: GcPacer;
  readonly trend: DebtTrend;
  readonly backlog: ApplyBacklog;
  readonly retention: HistoryRetention;
  readonly dropper: HistoryDropper;
  /** The size of the store at the last measurement of a nearly full disk. */
  storeBytes = 0;
  private readonly nodeId: NodeId;
  private readonly config: SpaceConfig;
  private hasReportedLimit = false;

  constructor(nodeId: NodeId, config: SpaceConfig, { gc, log, history, nowMs }: SpaceSample) {
    this.nodeId = nodeId;
    this.config = config;
    this.disk = new DiskLevel(config);
    this.gc = new GcPacer(gc, nowMs, config.gcScale?.allowanceBytes);
    this.trend = new DebtTrend(nowMs);
    this.backlog = new ApplyBacklog(config, log.appliedIndex, nowMs);
    this.retention = new HistoryRetention(config.history, history);
    this.dropper = new HistoryDropper(config.dropHistoryOnLowDisk);
  }

  step(sample: SpaceSample): SpacePlan {
    const { disk, gc, config } = this;
    const { nowMs, isHeartbeat, role, log, disk: measured } = sample;
    const events: NodeEvent[] = [];
    const toLeader: SpaceFrame[] = [];
    gc.update(sample.gc, nowMs, sample.isBackupWaiting);
    if (role === 'newLeader') gc.forgiveBacklog();
    if (measured !== undefined) this.recordDisk(sample, measured, toLeader, events);
    if (isHeartbeat) {
      this.dropper.update(sample, events);
      this.backlog.sample(log, nowMs);
      this.checkTrend(sample, events);
      if (role === 'follower') this.reportLimits(sample, toLeader);
    }
    const isShort = disk.need !== undefined;
    const level = disk.isLow ? 'low' : isShort ? 'short' : disk.isScarce() ? 'scarce' : 'ample';
    // A snapshot gives way before the leader rejects writes, once it holds as much space as is left until then.
    const snapshotBytes = sample.isSendingSnapshot && disk.isScarce() ? gc.debtBytes : 0;
    const mayTransfer =
      isHeartbeat && disk.isLow && role !== 'follower' && sample.voters.some((id) => id !== this.nodeId);
    return {
      gcLag: gc.lag,
      writeBytesPerSecond: gc.limitBytesPerSecond(),
      // Renewals and linearizable reads wait for the leader's applying, so it holds back proposals instead.
      applyBytesPerSecond: role === 'follower' ? gc.limitBytesPerSecond(pauseAllowanceFactor) : Infinity,
      releasesViews: disk.isLow || snapshotBytes > disk.freeBytes - disk.thresholdBytes,
      // While a snapshot blocks the collector anyway, a backup adds nothing to its debt.
      delaysBackups: gc.owesForViews && !sample.isSendingSnapshot,
      compactToRevision: this.takeRevisionToCompact(sample, events),
      truncateThroughIndex:
        isHeartbeat || isNearQuota(log.bytes, config) ? decideTruncation(sample, config, level) : undefined,
      dropsSpareSegments: measured && disk.isScarce(measured.spareBytes),
      // A rewrite of the whole store delays writes, so it is offered space only once they are rejected anyway.
      reclaimWithBytes: measured !== undefined && isShort ? (disk.isLow ? measured.freeBytes : 0) : undefined,
      transfersLeadership: mayTransfer && disk.takeTransfer(sample.hasVoterWithSpace(), log.bytes, nowMs),
      toLeader,
      events,
    };
  }

  private recordDisk(sample: SpaceSample, measured: DiskSample, toLeader: SpaceFrame[], events: NodeEvent[]): void {
    const { disk, dropper } = this;
    const wasLow = disk.isLow;
    disk.record(measured);
    if (disk.isLow) this.storeBytes = sample.storeBytes();
    if (disk.isLow !== wasLow)
      events.push({ kind: disk.isLow ? 'diskNearlyFull' : 'diskHasRoom', freeBytes: disk.freeBytes });
    const report = dropper.buildReport(disk.need, measured.isStoreIdle, sample.history.compactedRevision);
    if (report === undefined) return;
    if (sample.role === 'follower') toLeader.push(report);
    else dropper.receive(this.nodeId, report, sample);
  }

  private takeRevisionToCompact(sample: SpaceSample, events: NodeEvent[]): Revision | undefined {
    const timeMs = sample.compactsAtMs;
    if (timeMs === undefined) return undefined;
    return (
      this.retention.takeRevisionToCompact(sample, timeMs) ?? this.dropper.takeRevisionToCompact(sample, timeMs, events)
    );
  }

  private checkTrend({ gc, history, isSendingSnapshot, nowMs }: SpaceSample, events: NodeEvent[]): void {
    const { debtBytes } = this.gc;
    const before = this.trend.cause;
    const blocker = gc.obstacle !== 'view' ? undefined : isSendingSnapshot ? 'snapshot' : 'backup';
    this.trend.sample(debtBytes, debtBytes + history.supersededBytes - gc.compactedBytes, nowMs, blocker);
    const { cause } = this.trend;
    if (cause !== undefined && cause !== before) events.push({ kind: 'gcDebtGrowing', cause, debtBytes });
  }

  /** A follower that keeps up sends nothing. */
  private reportLimits({ log, nowMs }: SpaceSample, toLeader: SpaceFrame[]): void {
    const limits = [this.gc.limitBytesPerSecond(), this.backlog.limitBytesPerSecond(log, nowMs)];
    const [historyBytesPerSecond, logBytesPerSecond] = limits.map((limit) =>
      limit < Infinity ? Math.ceil(limit) : undefined,
    );
    const hasLimit = limits.some((limit) => limit < Infinity);
    if (hasLimit || this.hasReportedLimit)
      toLeader.push({ kind: 'writeLimit', historyBytesPerSecond, logBytesPerSecond });
    this.hasReportedLimit = hasLimit;
  }
}
