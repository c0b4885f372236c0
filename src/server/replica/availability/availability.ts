// The one definition of an available member: it responds, may vote, and stores and applies entries. The status,
// the metrics, membership changes, the repair after a scrub and the choice of a successor all use it.

import type { Millis, NodeId } from '../../../base/env.js';
import { describeLink, type MissingLink } from '../../../base/failure-tolerance.js';
import type { PeerProgress } from '../../../raft/raft.js';
import type { LogIndex } from '../../../raft/types.js';
import type { NodeWarning } from '../../../wire/clients/warnings.js';
import type { MemberCondition, StoreProbeFrame } from '../../../wire/peers/frames.js';
import { toWarnings } from '../../warnings.js';
import { ConditionReports } from './condition-reports.js';
import type { AvailabilityContext } from './context.js';
import { FollowerChecks } from './follower-checks.js';
import { forgetFormerMembers } from './former-members.js';
import { indexSampleIntervalMs, LocalCondition } from './local-condition.js';
import { MissingLinks } from './missing-links.js';
import { StoreProbes } from './store-probes.js';
import { Succession, worseStallFactor } from './succession.js';

export interface MemberAvailability {
  /** The member is connected, responds, and is neither being repaired nor receiving a snapshot. */
  readonly isResponding: boolean;
  /** Why a responding member does not store or apply entries; `undefined` if it does. */
  readonly fault: string | undefined;
  /** It is responding and has no fault. */
  readonly isAvailable: boolean;
  /** The member still works, but may soon stop, and would reject writes as the leader. */
  readonly isShortOfSpace: boolean;
}

/** Volumes that fill together also regain a little space together, so a successor must have had space for this long. */
const lastingSpaceMs: Millis = 30_000;

const notResponding: MemberAvailability = {
  isResponding: false,
  fault: undefined,
  isAvailable: false,
  isShortOfSpace: false,
};

export class Availability {
  private readonly context: AvailabilityContext;
  private readonly local: LocalCondition;
  private readonly reports: ConditionReports;
  private readonly followerChecks: FollowerChecks;
  private readonly storeProbes: StoreProbes;
  private readonly succession: Succession;
  private readonly links = new MissingLinks();
  /** The voters that missed the deadline of a probe (members/voter-probe.ts), with the index that each must reach. */
  private readonly missedProbeIndexes = new Map<NodeId, LogIndex>();
  /** The followers that have a fault, and whether this leader has logged it. */
  private readonly faultsByPeer = new Map<NodeId, { readonly sinceMs: Millis; isLogged: boolean }>();
  private lastSampleMs = -Infinity;

  constructor(context: AvailabilityContext, isShortOfSpace: () => boolean, flushSoon: () => void) {
    this.context = context;
    this.local = new LocalCondition(context, isShortOfSpace);
    this.reports = new ConditionReports(context);
    this.followerChecks = new FollowerChecks(context, this.local.commitTimes);
    this.storeProbes = new StoreProbes(context, flushSoon);
    this.succession = new Succession(context, this.reports);
  }

  /** Returns a function that evaluates members as of now. The leader knows most; a follower relies on reports. */
  assess(nowMs: Millis = this.context.env.clock.nowMs()): (member: NodeId) => MemberAvailability {
    const { nodeId, raft } = this.context;
    const followers = raft.progress();
    return (member) => {
      const progress = followers.find(({ peer }) => peer === member);
      if (!this.isResponding(member, progress, nowMs)) return notResponding;
      const condition = member === nodeId ? this.local.assess(nowMs) : this.reports.conditionOf(member, nowMs);
      const fault = this.findFault(member, condition, progress, nowMs);
      return { isResponding: true, fault, isAvailable: fault === undefined, isShortOfSpace: condition.isShortOfSpace };
    };
  }

  /** The age of the oldest committed entry that this member has not applied. */
  get applyLagMs(): Millis {
    return this.local.applyLagMs(this.context.env.clock.nowMs());
  }

  /** The links that are down between voters that respond to this member. */
  get missingLinks(): readonly MissingLink[] {
    return this.links.current;
  }

  /** Whether another member reports that it has no link to the peer. */
  isReportedDisconnected(peer: NodeId): boolean {
    const { env, view } = this.context;
    const nowMs = env.clock.nowMs();
    return view.otherMembers.some(({ nodeId }) =>
      this.reports.conditionOf(nodeId, nowMs).disconnectedPeers?.includes(peer),
    );
  }

  /** Whether the peer reports storage that is slow, and clearly slower than this member's. */
  isSlower(peer: NodeId, nowMs: Millis): boolean {
    const { stallMs, slowSyncMs = 0 } = this.reports.conditionOf(peer, nowMs);
    const ownMs = Math.max(this.local.assess(nowMs).stallMs, this.local.slowestSyncMs(nowMs));
    return Math.max(stallMs, slowSyncMs) > worseStallFactor * ownMs;
  }

  /** The most up-to-date available voter that can take over from a leader whose disk is nearly full. */
  findVoterWithSpace(): NodeId | undefined {
    const { env, raft } = this.context;
    const nowMs = env.clock.nowMs();
    const availabilityOf = this.assess(nowMs);
    const isFit = ({ peer }: PeerProgress): boolean =>
      raft.configuration.voters.includes(peer) &&
      availabilityOf(peer).isAvailable &&
      this.reports.msSinceShortage(peer, nowMs) >= lastingSpaceMs;
    const fit = raft.progress().filter(isFit);
    return fit.sort((a, b) => b.appliedIndex - a.appliedIndex || b.matchIndex - a.matchIndex)[0]?.peer;
  }

  /** For the status: this member's fault and, on the leader, those of its followers and their missing links. */
  get warnings(): NodeWarning[] {
    const { nodeId, raft } = this.context;
    const availabilityOf = this.assess();
    const faults = [nodeId, ...raft.progress().map(({ peer }) => peer)].flatMap((member) => {
      const { fault } = availabilityOf(member);
      return fault === undefined ? [] : [`node ${member} is unavailable: ${fault}`];
    });
    const links = raft.role === 'leader' ? this.missingLinks : [];
    return [
      ...toWarnings('unavailableMember', ...faults),
      ...toWarnings('linkDown', ...links.map((link) => `${describeLink(link)} is down`)),
    ];
  }

  /**
   * Whether the leader knows that the member has logged the entry and, if it is committed, has applied it and
   * written it to its store.
   */
  hasReached(member: NodeId, index: LogIndex): boolean {
    const { nodeId, raft } = this.context;
    // A leader can ask only about an index that it has applied itself.
    const askedIndex = Math.min(index, raft.appliedIndex);
    if (!this.storeProbes.holds(member, askedIndex)) return false;
    if (member === nodeId) return raft.durableIndex >= index && raft.appliedIndex >= Math.min(index, raft.commitIndex);
    const { matchIndex = 0, appliedIndex = 0 } = raft.progress().find(({ peer }) => peer === member) ?? {};
    return matchIndex >= index && appliedIndex >= askedIndex;
  }

  /** Asks the member to write its store through `index`, as far as the leader has applied the log. */
  probeStore(member: NodeId, index: LogIndex): void {
    this.storeProbes.request(member, Math.min(index, this.context.raft.appliedIndex));
  }

  receiveStoreProbe(peer: NodeId, frame: StoreProbeFrame): void {
    this.storeProbes.receive(peer, frame);
  }

  /** Called after entries are applied or written to the store, so it must be cheap when no probe is pending. */
  onStoreProgress(): void {
    this.storeProbes.advance();
  }

  /** The member is unavailable until it has reached `index`. */
  onProbeMissed(member: NodeId, index: LogIndex): void {
    this.missedProbeIndexes.set(member, index);
  }

  receive(peer: NodeId, condition: MemberCondition): void {
    this.reports.receive(peer, condition);
  }

  onPeerUp(peer: NodeId): void {
    this.followerChecks.onPeerUp(peer);
  }

  onLeadershipChanged(isLeader: boolean): void {
    this.missedProbeIndexes.clear();
    this.faultsByPeer.clear();
    this.succession.reset();
    if (isLeader) this.followerChecks.onLeadershipStarted();
  }

  /** Called once per heartbeat. */
  tick(): void {
    const { env, raft } = this.context;
    const nowMs = env.clock.nowMs();
    if (nowMs - this.lastSampleMs >= indexSampleIntervalMs) {
      this.lastSampleMs = nowMs;
      this.local.commitTimes.sample(nowMs, raft.commitIndex);
      this.followerChecks.sample(nowMs);
      this.retainMembers();
    }
    const condition = this.local.assess(nowMs);
    this.reports.publish(Object.assign(condition, this.local.details(nowMs)), nowMs);
    this.observeLinks(nowMs);
    if (raft.role !== 'leader') return;
    for (const [member, index] of this.missedProbeIndexes) {
      if (this.hasReached(member, index)) this.missedProbeIndexes.delete(member);
      else this.probeStore(member, index);
    }
    const availabilityOf = this.assess(nowMs);
    for (const { peer } of raft.progress()) this.logChange(peer, availabilityOf(peer), nowMs);
    this.succession.tick(condition.stallMs, availabilityOf, nowMs);
  }

  private observeLinks(nowMs: Millis): void {
    const { voters, outgoingVoters = [] } = this.context.raft.configuration;
    const connected = [...new Set([...voters, ...outgoingVoters])].filter((voter) =>
      this.isResponding(voter, undefined, nowMs),
    );
    this.links.observe(connected, (voter) => this.reports.conditionOf(voter, nowMs).disconnectedPeers, nowMs);
  }

  private retainMembers(): void {
    const { nodeId, view } = this.context;
    const memberIds = [nodeId, ...view.otherMembers.map((member) => member.nodeId)];
    for (const part of [this.reports, this.followerChecks, this.storeProbes]) part.retainOnly(memberIds);
    forgetFormerMembers(this.missedProbeIndexes, memberIds);
    forgetFormerMembers(this.faultsByPeer, memberIds);
  }

  private isResponding(member: NodeId, progress: PeerProgress | undefined, nowMs: Millis): boolean {
    const { nodeId, raft, peers, config } = this.context;
    if (member === nodeId) return !raft.isCatchingUp;
    if (!peers.isUp(member) || peers.isCatchingUp(member)) return false;
    if (progress === undefined) return true;
    return progress.mode !== 'snapshot' && nowMs - progress.lastContactMs <= config.raft.electionTimeoutMsMin;
  }

  private findFault(
    member: NodeId,
    { fault }: MemberCondition,
    progress: PeerProgress | undefined,
    nowMs: Millis,
  ): string | undefined {
    if (fault !== '') return fault;
    const observed = progress && this.followerChecks.findFault(progress, nowMs);
    const probeIndex = this.missedProbeIndexes.get(member);
    if (observed !== undefined || probeIndex === undefined || this.hasReached(member, probeIndex)) return observed;
    return `it did not store and apply the test entry ${probeIndex} in time`;
  }

  /** A member that has just returned is behind for a moment, so only a fault that lasts is logged. */
  private logChange(peer: NodeId, { fault, isAvailable }: MemberAvailability, nowMs: Millis): void {
    const { env, config } = this.context;
    const known = this.faultsByPeer.get(peer);
    if (fault === undefined) {
      if (known?.isLogged === true && isAvailable) env.report({ kind: 'memberAvailable', peer });
      if (known?.isLogged === false || isAvailable) this.faultsByPeer.delete(peer);
    } else if (known === undefined) {
      this.faultsByPeer.set(peer, { sinceMs: nowMs, isLogged: false });
    } else if (!known.isLogged && nowMs - known.sinceMs >= config.raft.electionTimeoutMsMin) {
      known.isLogged = true;
      env.report({ kind: 'memberUnavailable', peer, reason: fault });
    }
  }
}
