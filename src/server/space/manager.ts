// Connects the space core to its replica: takes the samples, and carries out the plans. It decides nothing.

import type { Millis, NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { formatBytes } from '../../base/units.js';
import type { ClientCommand, Revision } from '../../kv/commands.js';
import { operationRules } from '../../kv/operations/index.js';
import type { LogIndex } from '../../raft/types.js';
import type { SpaceReport } from '../../wire/peers/frames.js';
import { ApplyPauses } from './apply-pauses.js';
import type { SpaceContext, SpaceHost } from './context.js';
import type { DebtCause } from './core/debt-trend.js';
import type { DiskSample, GcObstacle, LogSample, SpacePlan, SpaceSample } from './core/io.js';
import { isNearQuota } from './core/log-retention.js';
import { Space } from './core/space.js';
import { createDiskProbe } from './disk-probe.js';
import { adviseOnFullDisk, describeDroppedHistory, describeKeptHistory, explanationByDebtCause } from './messages.js';
import { WriteGate, type HoldCause } from './write-gate.js';

/** What the metrics report. */
export interface PacingStats {
  readonly debtBytes: number;
  /** `undefined` unless the debt keeps growing. */
  readonly debtCause: DebtCause | undefined;
  readonly unappliedBytes: number;
  readonly heldMsByCause: Readonly<Record<HoldCause, Millis>>;
  readonly applyPausedMs: Millis;
}

type Occasion = Partial<Pick<SpaceSample, 'isHeartbeat' | 'compactsAtMs' | 'disk'>>;

const measurementIntervalMs: Millis = 500;
const logFullEventIntervalMs: Millis = 600_000;
/** A refused backup counts as waiting for this long, which covers the pause before a client's retry. */
const backupRetryMsMax: Millis = 5_000;

export class SpaceManager {
  readonly gate: WriteGate;
  readonly pauses: ApplyPauses;
  /** The last plan; `undefined` before the first step. */
  plan: SpacePlan | undefined;
  private readonly context: SpaceContext;
  private readonly host: SpaceHost;
  private readonly core: Space;
  private readonly measureDisk: () => void;
  private writtenBytesAfterEntry: number;
  private lastLogFullEventMs: Millis = -Infinity;
  private lastBackupDelayMs: Millis = -Infinity;
  private isHalted = false;

  constructor(context: SpaceContext, host: SpaceHost) {
    const { env, config, nodeId, stateMachine } = context;
    this.context = context;
    this.host = host;
    this.gate = new WriteGate(context);
    this.pauses = new ApplyPauses(env, () => host.resumeApplying());
    stateMachine.gc.sliceRecordsMax = config.gcScale?.sliceRecords ?? stateMachine.gc.sliceRecordsMax;
    this.core = new Space(nodeId, config, this.sample({}, undefined, { pinsHistory: false, pinnedIndex: undefined }));
    this.measureDisk = createDiskProbe(env, measurementIntervalMs, (bytes) =>
      this.step({ disk: this.sampleDisk(bytes) }),
    );
    this.writtenBytesAfterEntry = this.writtenBytes;
  }

  /** Free disk space at the last measurement, including spare log segments; `Infinity` before the first. */
  get freeBytes(): number {
    return this.core.disk.freeBytes;
  }

  /** Why writes that add data are refused while this node leads; `undefined` when they are not. */
  get shortageMessage(): string | undefined {
    if (this.core.disk.isLow) return 'the disk is nearly full';
    return this.context.wal.isOverQuota ? 'the log is at wal.quotaBytes or low on disk space' : undefined;
  }

  get stats(): PacingStats {
    const { gc, trend, backlog } = this.core;
    const unappliedBytes = backlog.measure(this.sampleLog(undefined));
    const { heldMsByCause } = this.gate;
    return {
      debtBytes: gc.debtBytes,
      debtCause: trend.cause,
      unappliedBytes,
      heldMsByCause,
      applyPausedMs: this.pauses.pausedMs,
    };
  }

  /** For the status. That writers are slowed down is no warning. */
  get backlogWarnings(): string[] {
    const { gc, trend } = this.core;
    if (trend.cause === undefined) return [];
    return [
      `compacted history keeps growing, to ${formatBytes(gc.debtBytes)}, because ${explanationByDebtCause[trend.cause]}`,
    ];
  }

  /** For the status: why this node drops no history now, and what it has dropped lately. */
  get historyWarnings(): string[] {
    const { refusal, recentDrops } = this.core.dropper;
    return [refusal && describeKeptHistory(refusal), recentDrops && describeDroppedHistory(recentDrops)].filter(
      (text) => text !== undefined,
    );
  }

  /** Whether the log can still take writes that add no data to the store. */
  hasLogSpaceForDeletes(): boolean {
    return this.core.disk.hasSpaceForDeletes(this.context.wal.logBytes);
  }

  /** Whether a backup that wants to start now must wait for the collector. */
  delayBackup(): boolean {
    if (this.plan?.delaysBackups !== true) return false;
    this.lastBackupDelayMs = this.context.env.clock.nowMs();
    return true;
  }

  /** Returns `NO_SPACE` if the write must be rejected. */
  checkWrite({ operation }: ClientCommand): KvorumError | undefined {
    const { disk, storeBytes } = this.core;
    if (!disk.isLow && !this.context.wal.isOverQuota) return undefined;
    if (!operationRules[operation.kind].growsStore(operation) && this.hasLogSpaceForDeletes()) return undefined;
    const message = disk.isLow
      ? `the disk of the leader is nearly full: ${adviseOnFullDisk(disk.need?.neededBytes ?? 0, storeBytes)}`
      : 'the log of the leader is at wal.quotaBytes or low on disk space: free disk space, or raise that quota';
    return new KvorumError('NO_SPACE', message);
  }

  /** Whether this member must ignore an AppendEntries, because its log is full of entries that it has not applied. */
  refusesEntries(leaderCommit: LogIndex): boolean {
    const { raft, env } = this.context;
    const [log, nowMs] = [this.sampleLog(undefined), env.clock.nowMs()];
    if (raft.role === 'leader' || !this.core.backlog.checkFull(log, leaderCommit, nowMs)) return false;
    if (nowMs - this.lastLogFullEventMs >= logFullEventIntervalMs) {
      this.lastLogFullEventMs = nowMs;
      env.report({ kind: 'applyBacklogFull', unappliedBytes: this.core.backlog.measure(log) });
    }
    return true;
  }

  receiveReport(member: NodeId, report: SpaceReport): void {
    const { raft, env } = this.context;
    this.core.dropper.receive(member, report, { followers: raft.progress(), nowMs: env.clock.nowMs() });
  }

  onEntryApplied(): void {
    const { stateMachine, env } = this.context;
    const event = this.core.retention.onEntryApplied(stateMachine, stateMachine.clusterTimeMs);
    if (event !== undefined) env.report(event);
    const { writtenBytes } = this;
    this.pauses.onEntryApplied(writtenBytes - this.writtenBytesAfterEntry);
    this.writtenBytesAfterEntry = writtenBytes;
  }

  onSliceApplied(): void {
    if (isNearQuota(this.context.wal.logBytes, this.context.config)) this.step();
  }

  /** Called once per heartbeat. */
  tick(): void {
    this.measureDisk();
    this.step({ isHeartbeat: true });
  }

  /** The revision that the leader should compact to now, or `undefined`. The caller must propose it. */
  takeRevisionToCompact(clusterTimeMs: Millis): Revision | undefined {
    return this.step({ compactsAtMs: clusterTimeMs })?.compactToRevision;
  }

  /** Also called after each batch of the store, and when this member has begun to lead. */
  step(occasion: Occasion = {}): SpacePlan | undefined {
    if (this.isHalted) return undefined;
    const { host } = this;
    const { env, raft, peers, wal, store, loop } = this.context;
    const plan = (this.plan = this.core.step(this.sample(occasion, host.gcObstacle(), host.snapshots())));
    for (const event of plan.events) env.report(event);
    for (const frame of plan.toLeader) if (raft.leaderId !== undefined) peers.sendSpaceFrame(raft.leaderId, frame);
    this.pauses.setRate(plan.applyBytesPerSecond);
    this.gate.update(plan.writeBytesPerSecond, (voter) => host.isResponding(voter));
    if (plan.dropsSpareSegments !== undefined) wal.setSpaceLow(plan.dropsSpareSegments);
    if (plan.reclaimWithBytes !== undefined) store.reclaimSpace?.(plan.reclaimWithBytes);
    if (plan.truncateThroughIndex !== undefined) loop.truncatePrefix(plan.truncateThroughIndex);
    if (plan.transfersLeadership) {
      env.report({ kind: 'handsOverForRoom' });
      host.transferLeadership(host.findVoterWithSpace());
    }
    return plan;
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

  private sample(
    { isHeartbeat = false, compactsAtMs, disk }: Occasion,
    obstacle: GcObstacle | undefined,
    { pinsHistory, pinnedIndex }: ReturnType<SpaceHost['snapshots']>,
  ): SpaceSample {
    const { env, raft, stateMachine, status } = this.context;
    const { compactedBytes, collectedBytes, appliedTerm } = stateMachine;
    const { deletedRecordCount, hasGarbage } = stateMachine.gc;
    const { voters, outgoingVoters = [] } = raft.configuration;
    const nowMs = env.clock.nowMs();
    return {
      nowMs,
      isHeartbeat,
      compactsAtMs,
      role: raft.role !== 'leader' ? 'follower' : appliedTerm < raft.currentTerm ? 'newLeader' : 'leader',
      voters: [...voters, ...outgoingVoters],
      followers: raft.progress(),
      log: this.sampleLog(pinnedIndex),
      history: stateMachine,
      gc: { writtenBytes: this.writtenBytes, compactedBytes, collectedBytes, deletedRecordCount, hasGarbage, obstacle },
      isSendingSnapshot: pinsHistory,
      isBackupWaiting: nowMs - this.lastBackupDelayMs < backupRetryMsMax,
      disk,
      storeBytes: () => status().dbBytes,
      hasVoterWithSpace: () => this.host.findVoterWithSpace() !== undefined,
    };
  }

  private sampleLog(pinnedIndex: LogIndex | undefined): LogSample {
    const { raft, wal, stateMachine } = this.context;
    const { baseIndex, lastIndex, commitIndex, appliedIndex } = raft;
    const { durableAppliedIndex } = stateMachine;
    return {
      baseIndex,
      lastIndex,
      commitIndex,
      appliedIndex,
      durableAppliedIndex,
      pinnedIndex,
      bytes: wal.logBytes,
      sizes: wal,
    };
  }

  private sampleDisk(freeBytes: number): DiskSample {
    const { stateMachine, store, storageCalls, wal } = this.context;
    // After a snapshot, the store that it replaced takes space until it is closed and removed.
    const isRemovingStore = (storageCalls.oldest('closing of') ?? storageCalls.oldest('removal of')) !== undefined;
    const isStoreIdle = !stateMachine.isCollectingHistory && store.isReclaimingSpace?.() !== true && !isRemovingStore;
    return { freeBytes, spareBytes: wal.spareBytes, isStoreIdle };
  }
}
