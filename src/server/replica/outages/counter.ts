// Makes TTL leases count an outage. Each voter reports what its meter has measured, and the leader logs the time that a
// majority confirms. With three or more voters, one wrong clock therefore expires nothing early.
//
// No time may be counted twice. A voter discards its measurement once it has applied an entry that aged the leases, and
// the leader accepts a report only from a voter that has applied every entry that may have done so.

import type { Millis, NodeId } from '../../../base/env.js';
import type { AgeTtlLeasesCommand, CountOutageCommand } from '../../../kv/commands.js';
import { quorumValue } from '../../../raft/quorum.js';
import type { LogIndex } from '../../../raft/types.js';
import type { OutageFrame } from '../../../wire/peers/frames.js';
import type { ClusterClock } from '../cluster-clock.js';
import type { ReplicaContext } from '../context.js';
import type { ExpiryProposer } from '../expiry.js';
import { outageMsMin, type OutageMeter } from './meter.js';

export interface OutageContext extends Pick<ReplicaContext, 'nodeId' | 'formatSupport'> {
  readonly env: Pick<ReplicaContext['env'], 'clock' | 'report'>;
  readonly stateMachine: Pick<
    ReplicaContext['stateMachine'],
    'appliedIndex' | 'clusterTimeMs' | 'formatLevel' | 'leaseCount' | 'ttlLeasesAgedAtIndex'
  >;
  readonly raft: Pick<ReplicaContext['raft'], 'role' | 'leaderId' | 'configuration' | 'lastIndex'>;
  readonly peers: Pick<ReplicaContext['peers'], 'sendOutage'>;
}

const voterCountMin = 3;
/** How long a voter reports an outage that no majority confirms. */
const reportingMsMax = 60_000;
/** How long the leader waits for the other voters once a majority has reported. One of that majority may be wrong or stale. */
const stragglerWaitMs = 1_000;

interface Report extends Omit<CountOutageCommand, 'kind'> {
  readonly receivedMs: Millis;
}

export class OutageCounter {
  private readonly context: OutageContext;
  private readonly meter: OutageMeter;
  private readonly clusterClock: Pick<ClusterClock, 'advance' | 'timeMs'>;
  private readonly proposer: Pick<ExpiryProposer, 'proposeTtlAging'>;
  /** The outage that this node is reporting, named by the entry before it. */
  private reporting: { readonly index: LogIndex; readonly sinceMs: Millis } | undefined;
  private readonly reportByVoter = new Map<NodeId, Report>();
  private majoritySinceMs: Millis | undefined;
  /** On a leader, no entry after this one ages the leases. */
  private agedThroughIndex: LogIndex = 0;

  constructor(
    context: OutageContext,
    meter: OutageMeter,
    clusterClock: Pick<ClusterClock, 'advance' | 'timeMs'>,
    proposer: Pick<ExpiryProposer, 'proposeTtlAging'>,
  ) {
    this.context = context;
    this.meter = meter;
    this.clusterClock = clusterClock;
    this.proposer = proposer;
  }

  startLeading(): void {
    this.forgetReportsBefore(this.context.raft.lastIndex);
  }

  /** Call it once per heartbeat. */
  tick(): void {
    this.reportOwnOutage();
    if (this.context.raft.role === 'leader' && this.reportByVoter.size > 0) this.countConfirmedOutage();
  }

  receive(voter: NodeId, { clusterTimeMs, ageMs, throughMs, appliedIndex }: OutageFrame): void {
    if (this.context.raft.role !== 'leader' || appliedIndex < this.agedThroughIndex) return;
    this.clusterClock.advance();
    const byMs = ageMs - (this.clusterClock.timeMs - clusterTimeMs);
    if (byMs < outageMsMin) return;
    this.reportByVoter.set(voter, { byMs, throughMs, receivedMs: this.context.env.clock.nowMs() });
  }

  /** Returns the index of the entry, or `undefined` if this node cannot propose it now. */
  proposeTtlAging(command: AgeTtlLeasesCommand | CountOutageCommand): LogIndex | undefined {
    const index = this.proposer.proposeTtlAging(command);
    if (index !== undefined) this.forgetReportsBefore(index);
    return index;
  }

  private reportOwnOutage(): void {
    const { stateMachine, raft, peers, nodeId, env } = this.context;
    const { outage } = this.meter;
    // Until a later timestamp is applied, entries may still arrive that lower `throughMs`.
    if (outage === undefined || raft.leaderId === undefined || stateMachine.clusterTimeMs <= outage.clusterTimeMs)
      return;
    const { index, clusterTimeMs, ageMs, throughMs } = outage;
    const nowMs = env.clock.nowMs();
    if (this.reporting?.index !== index) this.reporting = { index, sinceMs: nowMs };
    const isCounted = stateMachine.ttlLeasesAgedAtIndex > index;
    const isOverdue = nowMs - this.reporting.sinceMs > reportingMsMax;
    if (isCounted || isOverdue || throughMs < 0 || !this.countsOutages) return this.meter.discardOutage();
    const frame = { kind: 'outage', clusterTimeMs, ageMs, throughMs, appliedIndex: stateMachine.appliedIndex } as const;
    if (raft.leaderId === nodeId) this.receive(nodeId, frame);
    else peers.sendOutage(raft.leaderId, frame);
  }

  private get countsOutages(): boolean {
    const { stateMachine, formatSupport, raft } = this.context;
    return (
      formatSupport.commandLevels.countOutage <= stateMachine.formatLevel &&
      raft.configuration.voters.length >= voterCountMin &&
      stateMachine.leaseCount('ttl') > 0
    );
  }

  private countConfirmedOutage(): void {
    const { raft, env } = this.context;
    const nowMs = env.clock.nowMs();
    // Otherwise the errors of two clocks could form a majority, although they were days apart.
    for (const [voter, { receivedMs }] of this.reportByVoter) {
      if (nowMs - receivedMs > stragglerWaitMs) this.reportByVoter.delete(voter);
    }
    const command = this.findConfirmedOutage();
    if (command === undefined) {
      this.majoritySinceMs = undefined;
      return;
    }
    this.majoritySinceMs ??= nowMs;
    const haveAllReported = raft.configuration.voters.every((voter) => this.reportByVoter.has(voter));
    if (!haveAllReported && nowMs - this.majoritySinceMs < stragglerWaitMs) return;
    if (this.proposeTtlAging(command) !== undefined) env.report({ kind: 'outageCounted', outageMs: command.byMs });
  }

  /** Covers the newest leases that a majority knew before the outage, by the longest time that a majority gives them. */
  private findConfirmedOutage(): CountOutageCommand | undefined {
    const { configuration } = this.context.raft;
    const throughMs = quorumValue(configuration, (voter) => this.reportByVoter.get(voter)?.throughMs ?? -1);
    if (throughMs < 0 || !this.countsOutages) return undefined;
    const byMs = quorumValue(configuration, (voter) => {
      const report = this.reportByVoter.get(voter);
      return report !== undefined && report.throughMs >= throughMs ? report.byMs : 0;
    });
    return { kind: 'countOutage', byMs, throughMs };
  }

  private forgetReportsBefore(index: LogIndex): void {
    this.agedThroughIndex = index;
    this.reportByVoter.clear();
    this.majoritySinceMs = undefined;
  }
}
