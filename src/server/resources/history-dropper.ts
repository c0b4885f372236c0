// Makes history give way to a full disk. Each member reports its shortage of space to the leader, and the leader
// chooses a compaction that ends the largest shortage of a voter (history-drop-rule.ts). Space returns only some
// time after a compaction, so the leader uses only what a member has measured after freeing all that it could.

import type { Millis, NodeId } from '../../base/env.js';
import { formatBytes } from '../../base/units.js';
import type { Revision } from '../../kv/commands.js';
import type { StateMachine } from '../../kv/state-machine.js';
import type { PeerProgress, Raft } from '../../raft/raft.js';
import type { SpaceReport } from '../../wire/peers/frames.js';
import type { NodeConfig } from '../config/node-config.js';
import type { NodeEventByKind, ServerEnv } from '../events.js';
import { decideHistoryDrop, type DroppableHistory, type SpaceNeed } from './history-drop-rule.js';
import type { StorageCalls } from './storage-calls.js';

export interface HistoryDropperContext {
  readonly env: Pick<ServerEnv, 'clock' | 'report'>;
  readonly nodeId: NodeId;
  readonly config: Pick<NodeConfig, 'dropHistoryOnLowDisk'>;
  readonly raft: Pick<Raft, 'role' | 'leaderId' | 'configuration' | 'progress'>;
  readonly stateMachine: DroppableHistory & Pick<StateMachine, 'writtenAtMs' | 'isCollectingHistory'>;
  readonly store: { isReclaimingSpace?(): boolean };
  readonly storageCalls: Pick<StorageCalls, 'oldest'>;
  readonly peers: { sendCondition(peer: NodeId, report: SpaceReport): void };
}

type HistoryDropped = NodeEventByKind<'historyDropped'>;
type HistoryKept = NodeEventByKind<'historyKept'>;

/** A member reports twice a second, so a report of this age is from a member that has stopped or is cut off. */
const reportTtlMs: Millis = 5_000;
/** How long `status` shows that history was dropped. */
const dropWarningMs: Millis = 3_600_000;

export class HistoryDropper {
  private readonly context: HistoryDropperContext;
  /** The latest report of each member that is short of space, including this one. */
  private readonly reportByMember = new Map<NodeId, SpaceReport & { readonly receivedMs: Millis }>();
  /** The compacted revision at the previous measurement, if no space was waiting to be freed then. */
  private idleAtRevision: Revision | undefined;
  private wasShort = false;
  /** The latest compaction that was proposed. It is reported once it has been applied. */
  private proposedDrop: HistoryDropped | undefined;
  /** The drops that `status` shows, as one period. */
  private recentDrops: (HistoryDropped & { readonly atMs: Millis }) | undefined;
  private refusal: HistoryKept | undefined;

  constructor(context: HistoryDropperContext) {
    this.context = context;
  }

  /** What `status` shows: the history that this node has dropped lately, and why it drops none now. */
  get warnings(): string[] {
    const { recentDrops, refusal } = this;
    return [
      ...(refusal === undefined ? [] : [describeKeptHistory(refusal)]),
      ...(recentDrops === undefined ? [] : [describeDroppedHistory(recentDrops)]),
    ];
  }

  /** Called after each measurement of this node's disk. `need` is `undefined` if it has enough space. */
  onSpaceMeasured(need: SpaceNeed | undefined): void {
    const { nodeId, raft, stateMachine, store, storageCalls, peers } = this.context;
    const { compactedRevision } = stateMachine;
    // After a snapshot, the store that it replaced takes space until it is closed and removed.
    const isRemovingStore = (storageCalls.oldest('closing of') ?? storageCalls.oldest('removal of')) !== undefined;
    const isIdle = !stateMachine.isCollectingHistory && store.isReclaimingSpace?.() !== true && !isRemovingStore;
    // A measurement takes time, so it counts only if the store was already idle at the previous one.
    const isSettled = isIdle && this.wasShort && this.idleAtRevision === compactedRevision;
    this.idleAtRevision = isIdle ? compactedRevision : undefined;
    if (need === undefined && !this.wasShort) return;
    this.wasShort = need !== undefined;
    const { neededBytes = 0, wantedBytes = 0 } = need ?? {};
    const report = { kind: 'spaceReport', neededBytes, wantedBytes, compactedRevision, isSettled } as const;
    if (raft.role === 'leader') this.receive(nodeId, report);
    else if (raft.leaderId !== undefined) peers.sendCondition(raft.leaderId, report);
  }

  /**
   * A shortage counts only if it was reported while the member followed the log. A member that receives a snapshot
   * holds two stores for a while, and the replica that starts afterwards does not withdraw the earlier reports.
   */
  receive(member: NodeId, report: SpaceReport): void {
    const isFollowingLog = (this.replicationModeOf(member) ?? 'replicate') === 'replicate';
    if (report.neededBytes === 0) this.reportByMember.delete(member);
    else if (isFollowingLog) this.reportByMember.set(member, { ...report, receivedMs: this.context.env.clock.nowMs() });
  }

  /** Reports a drop that has been applied, and forgets what is outdated. Called once per heartbeat. */
  tick(): void {
    const { env, raft, stateMachine } = this.context;
    const nowMs = env.clock.nowMs();
    for (const [member, { receivedMs }] of this.reportByMember) {
      const isOutdated = nowMs - receivedMs > reportTtlMs || this.replicationModeOf(member) === 'snapshot';
      if (raft.role !== 'leader' || isOutdated) this.reportByMember.delete(member);
    }
    if (this.refusal !== undefined && !this.reportByMember.has(this.refusal.member)) this.refusal = undefined;
    if (this.recentDrops !== undefined && nowMs - this.recentDrops.atMs > dropWarningMs) this.recentDrops = undefined;
    const drop = this.proposedDrop;
    if (drop === undefined || stateMachine.compactedRevision < drop.revision) return;
    this.proposedDrop = undefined;
    // The proposal was lost with the leadership, and another compaction went further.
    if (stateMachine.compactedRevision > drop.revision && raft.role !== 'leader') return;
    env.report(drop);
    const { fromRevision, fromMs } = this.recentDrops ?? drop;
    const freedBytes = drop.freedBytes + (this.recentDrops?.freedBytes ?? 0);
    this.recentDrops = { ...drop, fromRevision, fromMs, freedBytes, atMs: nowMs };
  }

  /** The revision that the leader should compact to now, or `undefined`. The caller must propose it. */
  takeRevisionToCompact(clusterTimeMs: Millis): Revision | undefined {
    const { config, stateMachine } = this.context;
    let chosen: HistoryDropped | undefined;
    let refusal: HistoryKept | undefined;
    const reports = this.settledVoterReports();
    if (reports.length === 0) return undefined;
    for (const [member, need] of reports) {
      const decision = decideHistoryDrop(stateMachine, need, clusterTimeMs);
      if (decision.kind !== 'drop' || !config.dropHistoryOnLowDisk) {
        const reason = decision.kind === 'notTheCause' || config.dropHistoryOnLowDisk ? decision.kind : 'turnedOff';
        if (reason !== 'drop') refusal ??= { kind: 'historyKept', member, reason, neededBytes: need.neededBytes };
      } else if (decision.revision > (chosen?.revision ?? 0)) {
        const { revision, freedBytes, throughMs } = decision;
        const fromRevision = stateMachine.compactedRevision;
        const fromMs = Math.min(stateMachine.writtenAtMs(fromRevision + 1) ?? throughMs, throughMs);
        chosen = { kind: 'historyDropped', member, fromRevision, revision, fromMs, throughMs, freedBytes };
      }
    }
    this.setRefusal(refusal);
    if (chosen !== undefined) this.proposedDrop = chosen;
    return chosen?.revision;
  }

  private settledVoterReports(): [NodeId, SpaceReport][] {
    if (this.reportByMember.size === 0) return [];
    const { raft, stateMachine } = this.context;
    const { voters, outgoingVoters = [] } = raft.configuration;
    return [...this.reportByMember].filter(
      ([member, { isSettled, compactedRevision }]) =>
        isSettled &&
        compactedRevision === stateMachine.compactedRevision &&
        (voters.includes(member) || outgoingVoters.includes(member)),
    );
  }

  /** `undefined` for this node itself. */
  private replicationModeOf(member: NodeId): PeerProgress['mode'] | undefined {
    return this.context.raft.progress().find(({ peer }) => peer === member)?.mode;
  }

  private setRefusal(refusal: HistoryKept | undefined): void {
    const before = this.refusal;
    this.refusal = refusal;
    if (refusal === undefined || (refusal.member === before?.member && refusal.reason === before.reason)) return;
    this.context.env.report(refusal);
  }
}

function describeDroppedHistory(drop: HistoryDropped): string {
  const { member, fromRevision, revision, fromMs, throughMs, freedBytes } = drop;
  const period = `from ${formatTime(fromMs)} to ${formatTime(throughMs)} (revisions ${fromRevision} to ${revision - 1})`;
  return `the history ${period} was dropped to free ${formatBytes(freedBytes)}, because node ${member} was short of disk space`;
}

export const explanationByReason: Readonly<Record<HistoryKept['reason'], string>> = {
  notTheCause:
    'dropping history would not free that much: free or enlarge its volume, or delete keys and run kvorum compact',
  tooRecent: 'the remaining history will be dropped once it is a minute old',
  turnedOff: 'dropHistoryOnLowDisk is off: run kvorum compact, or enlarge its volume',
};

function describeKeptHistory({ member, reason, neededBytes }: HistoryKept): string {
  return `node ${member} needs ${formatBytes(neededBytes)} more disk space, and ${explanationByReason[reason]}`;
}

export function formatTime(wallMs: Millis): string {
  return new Date(wallMs).toISOString().replace(/\.\d+Z$/, 'Z');
}
