// Keeps writes from outrunning the work that follows them on this member: applying entries, and deleting compacted
// history. It wires together the parts of this directory, which README.md describes.

import type { Millis, NodeId } from '../../../base/env.js';
import { formatBytes } from '../../../base/units.js';
import type { LogIndex } from '../../../raft/types.js';
import type { ReplicaContext } from '../context.js';
import type { GcObstacle } from '../store-writer.js';
import { ApplyBacklog } from './apply-backlog.js';
import { ApplyPauses } from './apply-pauses.js';
import { DebtTrend, trendPeriodMs } from './debt-trend.js';
import { GcPacer, type GcSample } from './gc-pacer.js';
import { WriteGate, type HoldCause } from './write-gate.js';

/** What the pacing needs of its replica. */
export interface PacingHost {
  gcObstacle(): GcObstacle | undefined;
  /** Whether a running or interrupted snapshot keeps compacted history. */
  isSendingSnapshot(): boolean;
  isResponding(voter: NodeId): boolean;
  resumeApplying(): void;
}

/** Why the debt keeps growing: a backup or a snapshot blocks the collector, or the store hardly deletes. */
export type DebtCause = 'backup' | 'snapshot' | 'store';

/** What the metrics report. */
export interface PacingStats {
  readonly debtBytes: number;
  /** `undefined` unless the debt keeps growing. */
  readonly debtCause: DebtCause | undefined;
  readonly unappliedBytes: number;
  readonly heldMsByCause: Readonly<Record<HoldCause, Millis>>;
  readonly applyPausedMs: Millis;
}

export const explanationByDebtCause: Readonly<Record<DebtCause, string>> = {
  backup: 'backups block its deletion',
  snapshot: 'a snapshot transfer blocks its deletion',
  store: 'the store deletes it too slowly',
};

/** A follower's own pauses allow this multiple of the excess, so that it first asks the leader to slow down. */
const pauseAllowanceFactor = 2;
const logFullEventIntervalMs: Millis = 600_000;

export class Pacing {
  readonly gate: WriteGate;
  private readonly context: ReplicaContext;
  private readonly host: PacingHost;
  private readonly gcPacer: GcPacer;
  private readonly backlog: ApplyBacklog;
  private readonly pauses: ApplyPauses;
  private readonly trend: DebtTrend;
  private writtenBytesAfterEntry: number;
  private lastView: { readonly cause: DebtCause; readonly atMs: Millis } | undefined;
  private debtCause: DebtCause | undefined;
  private hasReportedLimit = false;
  private lastLogFullEventMs: Millis = -Infinity;
  private isHalted = false;

  constructor(context: ReplicaContext, host: PacingHost) {
    const nowMs = context.env.clock.nowMs();
    this.context = context;
    this.host = host;
    this.gate = new WriteGate(context);
    const { sliceRecords, allowanceBytes } = context.config.gcScale ?? {};
    if (sliceRecords !== undefined) context.stateMachine.gc.sliceRecordsMax = sliceRecords;
    this.gcPacer = new GcPacer(this.sampleGc(undefined), nowMs, allowanceBytes);
    this.backlog = new ApplyBacklog(context, nowMs);
    this.pauses = new ApplyPauses(context.env, () => host.resumeApplying());
    this.trend = new DebtTrend(nowMs);
    this.writtenBytesAfterEntry = this.writtenBytes;
  }

  get isGcUrgent(): boolean {
    return this.gcPacer.isUrgent;
  }

  get mustPauseApplying(): boolean {
    return this.pauses.isPaused;
  }

  get debtBytes(): number {
    return this.gcPacer.debtBytes;
  }

  get stats(): PacingStats {
    const { debtBytes, debtCause, backlog, gate, pauses } = this;
    const { heldMsByCause } = gate;
    return { debtBytes, debtCause, unappliedBytes: backlog.bytes, heldMsByCause, applyPausedMs: pauses.pausedMs };
  }

  /** For the status. That writers are slowed down is no warning. */
  get warnings(): string[] {
    if (this.debtCause === undefined) return [];
    const size = formatBytes(this.debtBytes);
    return [`compacted history keeps growing, to ${size}, because ${explanationByDebtCause[this.debtCause]}`];
  }

  /** Whether this member must ignore an AppendEntries, because its log is full of entries that it has not applied. */
  refusesEntries(leaderCommit: LogIndex): boolean {
    const { raft, env } = this.context;
    const nowMs = env.clock.nowMs();
    if (raft.role === 'leader' || !this.backlog.checkFull(leaderCommit, nowMs)) return false;
    if (nowMs - this.lastLogFullEventMs >= logFullEventIntervalMs) {
      this.lastLogFullEventMs = nowMs;
      env.report({ kind: 'applyBacklogFull', unappliedBytes: this.backlog.bytes });
    }
    return true;
  }

  onEntryApplied(): void {
    const { writtenBytes } = this;
    this.pauses.onEntryApplied(writtenBytes - this.writtenBytesAfterEntry);
    this.writtenBytesAfterEntry = writtenBytes;
  }

  /** Called after each batch of the store, and when this member begins to lead. */
  update(): void {
    if (this.isHalted) return;
    const { env, raft, stateMachine } = this.context;
    const { gcPacer, host } = this;
    gcPacer.update(this.sampleGc(host.gcObstacle()), env.clock.nowMs());
    const isLeader = raft.role === 'leader';
    if (isLeader && stateMachine.appliedTerm < raft.currentTerm) gcPacer.forgiveBacklog();
    // Renewals and linearizable reads wait for the leader's applying, so it holds back proposals instead.
    this.pauses.setRate(isLeader ? Infinity : gcPacer.limitBytesPerSecond(pauseAllowanceFactor));
    this.gate.update(gcPacer.limitBytesPerSecond(), (voter) => host.isResponding(voter));
  }

  /** Called once per heartbeat. */
  tick(): void {
    const nowMs = this.context.env.clock.nowMs();
    this.update();
    this.backlog.sample(nowMs);
    this.reportLimit(nowMs);
    this.checkTrend(nowMs);
  }

  halt(): void {
    this.isHalted = true;
    this.gate.halt();
    this.pauses.halt();
  }

  private get writtenBytes(): number {
    const { supersededBytes, sizeEstimate } = this.context.stateMachine;
    return supersededBytes + sizeEstimate.growthBytes;
  }

  private sampleGc(obstacle: GcObstacle | undefined): GcSample {
    const { compactedBytes, collectedBytes, gc } = this.context.stateMachine;
    const { deletedRecordCount, hasGarbage } = gc;
    return {
      writtenBytes: this.writtenBytes,
      compactedBytes,
      collectedBytes,
      deletedRecordCount,
      hasGarbage,
      obstacle,
    };
  }

  /** A follower that keeps up sends nothing. */
  private reportLimit(nowMs: Millis): void {
    const { raft, peers } = this.context;
    if (raft.role === 'leader' || raft.leaderId === undefined) return;
    const historyBytesPerSecond = toWireLimit(this.gcPacer.limitBytesPerSecond());
    const logBytesPerSecond = toWireLimit(this.backlog.limitBytesPerSecond(nowMs));
    const hasLimit = historyBytesPerSecond !== undefined || logBytesPerSecond !== undefined;
    if (hasLimit || this.hasReportedLimit)
      peers.sendWriteLimit(raft.leaderId, { kind: 'writeLimit', historyBytesPerSecond, logBytesPerSecond });
    this.hasReportedLimit = hasLimit;
  }

  private checkTrend(nowMs: Millis): void {
    const { env, stateMachine } = this.context;
    const { host, debtBytes } = this;
    if (host.gcObstacle() === 'view')
      this.lastView = { cause: host.isSendingSnapshot() ? 'snapshot' : 'backup', atMs: nowMs };
    this.trend.sample(debtBytes, debtBytes + stateMachine.supersededBytes - stateMachine.compactedBytes, nowMs);
    const before = this.debtCause;
    const { cause = 'store', atMs = -Infinity } = this.lastView ?? {};
    // The trend describes the last complete period, which ends at most one period before now.
    const likelyCause = nowMs - atMs <= 2 * trendPeriodMs ? cause : 'store';
    this.debtCause = this.trend.growthBytes > 0 ? likelyCause : undefined;
    if (this.debtCause !== undefined && this.debtCause !== before)
      env.report({ kind: 'gcDebtGrowing', cause: this.debtCause, debtBytes });
  }
}

function toWireLimit(bytesPerSecond: number): number | undefined {
  return bytesPerSecond === Infinity ? undefined : Math.ceil(bytesPerSecond);
}
