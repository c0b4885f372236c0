// Upgrades the cluster's format level, on the leader. An upgrade is irreversible, so it is proposed only if
// every member is connected now and reports support for the level. An absent member could return with any
// version, and a lost member must be removed first. One upgrade runs at a time, and its response is sent once
// it is applied on this node.

import { KvorumError } from '../../base/errors.js';
import type { LogIndex, Term } from '../../raft/types.js';
import type { UpgradeFormatRequest } from '../../wire/clients/requests.js';
import { encodeCommand } from '../../wire/commands/command-codec.js';
import { encodeEntryPayload } from '../../wire/commands/entry-codec.js';
import { errorResponse, type Caller } from './caller.js';
import type { ClusterClock } from '../replica/cluster-clock.js';
import type { ReplicaContext } from '../replica/context.js';

export interface FormatUpgradeContext extends Pick<ReplicaContext, 'nodeId' | 'formatSupport' | 'formatLevel'> {
  readonly env: Pick<ReplicaContext['env'], 'report'>;
  readonly raft: Pick<ReplicaContext['raft'], 'role' | 'isTransferring' | 'leaderId'>;
  readonly loop: Pick<ReplicaContext['loop'], 'step'>;
  readonly peers: Pick<ReplicaContext['peers'], 'peerFormatLevelMax'>;
  readonly view: Pick<ReplicaContext['view'], 'members'>;
}

interface PendingUpgrade {
  readonly caller: Caller;
  readonly requestId: number;
  readonly index: LogIndex;
  readonly term: Term;
}

export class FormatUpgrade {
  private readonly context: FormatUpgradeContext;
  private readonly clusterClock: Pick<ClusterClock, 'nextEntryTimes'>;
  private pending: PendingUpgrade | undefined;
  /** The format level after the last applied entry. */
  private appliedLevel: number;

  constructor(context: FormatUpgradeContext, clusterClock: Pick<ClusterClock, 'nextEntryTimes'>) {
    this.context = context;
    this.clusterClock = clusterClock;
    this.appliedLevel = context.formatLevel;
  }

  /** Proposes the upgrade, or responds with the reason for rejecting it. */
  handleRequest(caller: Caller, { requestId, level }: UpgradeFormatRequest): void {
    try {
      this.checkCanUpgrade(level);
      // Already at that level: this is a retry after a lost response, or another client upgraded first.
      if (level === this.context.formatLevel) return this.respondUpgraded(caller, requestId);
      this.pending = { caller, requestId, ...this.propose(level) };
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      const { code, message, outcome } = error;
      this.context.env.report({ kind: 'formatRaiseRefused', level, code, reason: message });
      caller.respond(errorResponse(requestId, code, message, outcome));
    }
  }

  /** Called on every member for every applied entry, so it must be cheap when no upgrade is pending. */
  onEntryApplied(index: LogIndex, term: Term): void {
    const { formatLevel } = this.context;
    if (formatLevel !== this.appliedLevel) {
      this.context.env.report({ kind: 'formatRaised', from: this.appliedLevel, to: formatLevel, index });
      this.appliedLevel = formatLevel;
    }
    if (this.pending === undefined || index < this.pending.index) return;
    const { caller, requestId, index: expected, term: proposedIn } = this.pending;
    this.pending = undefined;
    if (index === expected && term === proposedIn) {
      this.respondUpgraded(caller, requestId);
    } else {
      caller.respond(
        errorResponse(requestId, 'NOT_LEADER', 'the upgrade was not applied because the leader changed; retry'),
      );
    }
  }

  /** Fails the pending request with an unknown outcome, since its entry may still be committed. */
  onLeadershipEnded(): void {
    if (this.pending === undefined) return;
    const { caller, requestId } = this.pending;
    this.pending = undefined;
    const message =
      'this node lost leadership before the upgrade was committed; check the format level with kvorum status';
    caller.respond(errorResponse(requestId, 'NOT_LEADER', message, 'unknown'));
  }

  private respondUpgraded(caller: Caller, requestId: number): void {
    caller.respond({ kind: 'formatRaised', requestId, formatLevel: this.context.formatLevel });
  }

  private checkCanUpgrade(level: number): void {
    const { nodeId, formatSupport, formatLevel, raft } = this.context;
    if (raft.role !== 'leader' || raft.isTransferring) {
      const leaderHint = raft.leaderId === undefined ? 'no leader is known' : `the leader is node ${raft.leaderId}`;
      throw new KvorumError('NOT_LEADER', `node ${nodeId} is not the leader; ${leaderHint}`);
    }
    if (level === formatLevel) return;
    if (level < formatLevel) {
      throw new KvorumError('UNSUPPORTED', `cannot downgrade the cluster from format level ${formatLevel} to ${level}`);
    }
    if (level > formatSupport.formatLevelMax) {
      throw new KvorumError(
        'UNSUPPORTED',
        `cannot upgrade to format level ${level}: the leader, node ${nodeId}, supports levels up to ${formatSupport.formatLevelMax}; upgrade its software first`,
      );
    }
    if (this.pending !== undefined) {
      throw new KvorumError('UNAVAILABLE', 'another format upgrade is in progress; wait for it to finish');
    }
    this.checkMembersSupport(level);
  }

  /** Checks all other members, including learners. */
  private checkMembersSupport(level: number): void {
    const { nodeId, view, peers } = this.context;
    const missing: string[] = [];
    const tooOld: string[] = [];
    for (const { nodeId: peer } of view.members) {
      if (peer === nodeId) continue;
      const known = peers.peerFormatLevelMax(peer);
      if (known === undefined) missing.push(peer);
      else if (known < level) tooOld.push(`${peer} (up to ${known})`);
    }
    if (tooOld.length > 0) {
      throw new KvorumError(
        'UNSUPPORTED',
        `format level ${level} is not supported by ${tooOld.join(', ')}: upgrade the software of every member first`,
      );
    }
    if (missing.length > 0) {
      throw new KvorumError(
        'UNAVAILABLE',
        `not connected to ${missing.join(', ')}: cannot check which format levels they support; start them`,
      );
    }
  }

  private propose(level: number): { index: LogIndex; term: Term } {
    const command = encodeCommand({ kind: 'raiseFormat', level });
    const payload = encodeEntryPayload(this.clusterClock.nextEntryTimes(), level, [command]);
    const proposals = [{ kind: 'command' as const, payload }];
    const result = this.context.loop.step({ kind: 'propose', proposals })?.proposalResult;
    if (result?.accepted !== true) {
      throw new KvorumError('OVERLOADED', "the leader's log is not accepting entries now; retry");
    }
    return { index: result.firstIndex, term: result.term };
  }
}
