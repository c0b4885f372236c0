// Announces this member's priority and, on the leader, hands over to the voter that priority-policy.ts chooses. A
// priority is a setting of one node, not replicated state, and the Raft core knows nothing of it.

import type { Millis, NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { PriorityFrame } from '../../wire/peers/frames.js';
import type { ReplicaHandle } from '../replica/services.js';
import { isLastChangeApplied, isLeading } from './context.js';
import type { LeadershipTransfers } from './leadership-transfers.js';
import { PriorityPolicy } from './priority-policy.js';
import type { VoterProbe } from './voter-probe.js';

export interface PreferredLeaderOptions {
  readonly priority: number;
  /** True while the node has a reason not to lead that its availability does not show, such as a pending repair. */
  avoidsLeading(): boolean;
  readonly probe: Pick<VoterProbe, 'run'>;
  readonly transfers: Pick<LeadershipTransfers, 'submit'>;
}

export class PreferredLeader {
  private readonly replica: Pick<ReplicaHandle, 'context' | 'availability'>;
  private readonly options: PreferredLeaderOptions;
  private readonly policy: PriorityPolicy;
  private lastAnnouncedMs = -Infinity;
  private isHandingOver = false;
  private isHalted = false;

  constructor(replica: Pick<ReplicaHandle, 'context' | 'availability'>, options: PreferredLeaderOptions) {
    this.replica = replica;
    this.options = options;
    this.policy = new PriorityPolicy(replica.context.config.raft.electionTimeoutMsMax);
  }

  receive(peer: NodeId, frame: PriorityFrame): void {
    if (frame.priority > 0) this.policy.onAnnouncement(peer, frame, this.nowMs);
    if (frame.isManualTransfer) this.policy.onManualTransfer(this.nowMs);
  }

  /** Called before this leader starts a transfer that an operator has requested. */
  onManualTransfer(): void {
    this.policy.onManualTransfer(this.nowMs);
    this.announce(true);
  }

  /** Called once per heartbeat. */
  tick(): void {
    const { raft, view, config } = this.replica.context;
    const { policy, nowMs } = this;
    const isDue = this.options.priority > 0 && nowMs - this.lastAnnouncedMs >= config.raft.electionTimeoutMsMin;
    if (isDue) this.announce(false);
    if (raft.leaderId !== undefined) policy.onLeader(raft.leaderId, nowMs);
    if (!policy.hasAnnouncements) return;
    policy.retainOnly(view.currentMembership.members.map(({ nodeId }) => nodeId));
    const successor = this.chooseSuccessor();
    if (successor !== undefined && !this.isHandingOver) this.probeAndHandOver(successor);
  }

  /** The state may be wrong, so this member must not attract the leadership any more. */
  halt(): void {
    this.isHalted = true;
  }

  private get nowMs(): Millis {
    return this.replica.context.env.clock.nowMs();
  }

  private get otherVoters(): NodeId[] {
    const { raft, nodeId } = this.replica.context;
    return raft.configuration.voters.filter((voter) => voter !== nodeId);
  }

  private announce(isManualTransfer: boolean): void {
    const { nodeId, view, peers } = this.replica.context;
    const priority = this.isHalted || this.options.avoidsLeading() ? 0 : this.options.priority;
    if (priority === 0 && !isManualTransfer) return;
    const connectedVoterCount = this.otherVoters.filter((voter) => peers.isUp(voter)).length;
    const frame: PriorityFrame = { kind: 'priority', priority, connectedVoterCount, isManualTransfer };
    this.lastAnnouncedMs = this.nowMs;
    this.receive(nodeId, frame);
    for (const member of view.otherMembers) peers.sendCondition(member.nodeId, frame);
  }

  private chooseSuccessor(): NodeId | undefined {
    const { context, availability } = this.replica;
    const { raft } = context;
    if (raft.role !== 'leader') return undefined;
    const { nowMs } = this;
    const availabilityOf = availability.assess(nowMs);
    const voters = this.otherVoters.map((nodeId) => ({
      nodeId,
      ...availabilityOf(nodeId),
      isSlower: availability.isSlower(nodeId, nowMs),
    }));
    this.policy.observe(raft.currentTerm, voters, nowMs);
    // A new leader would have to start a snapshot again, and the caller of a membership change would get an error.
    const isBusy = !isLastChangeApplied(context) || raft.progress().some(({ mode }) => mode === 'snapshot');
    return isBusy || !isLeading(context) ? undefined : this.policy.chooseSuccessor(this.options.priority, nowMs);
  }

  /** A disk that is still hung or slow looks healthy while nothing is written, so the voters are tested first. */
  private probeAndHandOver(successor: NodeId): void {
    this.isHandingOver = true;
    try {
      this.options.probe.run(Infinity, () => {
        if (this.chooseSuccessor() === successor) this.handOver(successor);
        else this.isHandingOver = false;
      });
    } catch (error) {
      // Callers have filled the queue of probes. The next tick tries again.
      if (!KvorumError.is(error, 'OVERLOADED')) throw error;
      this.isHandingOver = false;
    }
  }

  private handOver(successor: NodeId): void {
    let isWithdrawn = false;
    this.options.transfers.submit({
      targetId: successor,
      timeoutMs: Infinity,
      isAbandoned: () => (isWithdrawn ||= this.chooseSuccessor() !== successor),
      onStart: () => this.replica.context.env.report({ kind: 'handsOverForPriority', peer: successor }),
      onEnd: (error) => {
        this.isHandingOver = false;
        if (error?.code === 'TIMEOUT' && !isWithdrawn) this.policy.onFailure(successor, this.nowMs);
      },
    });
  }
}
