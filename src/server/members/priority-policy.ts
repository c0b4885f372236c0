// Decides when a leader hands over to a voter of higher priority. It is pure: every input carries its time.
//
// A transfer pauses writes, so it must be rare and must last. The successor has to be fit for a while first, and for
// twice as long after each time that it lost the leadership or failed to take it. Every member counts these failures,
// because the member that fails may restart and forget them, and because any member may be the next leader.

import { exponentialBackoffMs } from '../../base/backoff.js';
import type { Millis, NodeId } from '../../base/env.js';

/** How long a successor must have been fit, and the other voters unchanged, in units of `electionTimeoutMsMax`. */
const settleTimeouts = 15;
// The following durations are multiples of that settling time, which is 30 s by default.
/** A voter that keeps coming and going delays a transfer to another voter for at most this long. */
const unrestFactorMax = 10;
/** Priorities have no effect for this long after a manual transfer. */
const manualPauseFactor = 20;
/** The longest wait for a member that keeps failing. */
const backOffFactorMax = 120;
/** A member's failures are forgotten this long after the last one. It must exceed the longest wait. */
const failureMemoryFactor = 240;
/** An announcement that is not repeated expires after this many times `electionTimeoutMsMax`. */
const announcementLifetimeTimeouts = 3;

export interface PriorityAnnouncement {
  readonly priority: number;
  /** How many other voters the sender is connected to. */
  readonly connectedVoterCount: number;
}

/** What the leader knows of another voter. */
export interface VoterState {
  readonly nodeId: NodeId;
  readonly isAvailable: boolean;
  readonly isShortOfSpace: boolean;
  /** Its storage is known to be clearly slower than the leader's. Default false. */
  readonly isSlower?: boolean;
}

interface VoterHistory {
  readonly isAvailable: boolean;
  /** When the voter was last known to reach as many voters as this leader. */
  readonly wellConnectedAtMs: Millis;
  /** Since when the voter could have taken over without interruption; `undefined` if it cannot now. */
  readonly fitSinceMs: Millis | undefined;
}

export class PriorityPolicy {
  private readonly settleMs: Millis;
  private readonly announcementLifetimeMs: Millis;
  /** `retainOnly` bounds these two tables. */
  private readonly announcementByMember = new Map<NodeId, PriorityAnnouncement & { readonly atMs: Millis }>();
  private readonly failuresByMember = new Map<NodeId, { readonly count: number; readonly lastAtMs: Millis }>();
  private leaderId: NodeId | undefined;
  private pausedUntilMs = -Infinity;
  /** The term in which this member has observed `historyByVoter` as the leader. */
  private observedTerm = 0;
  private historyByVoter = new Map<NodeId, VoterHistory>();
  /** When a voter last came, went, or became available or unavailable. */
  private lastUnrestMs = -Infinity;

  constructor(electionTimeoutMsMax: Millis) {
    this.settleMs = settleTimeouts * electionTimeoutMsMax;
    this.announcementLifetimeMs = announcementLifetimeTimeouts * electionTimeoutMsMax;
  }

  /** Whether any member has announced a priority. Without one, the policy needs no other input. */
  get hasAnnouncements(): boolean {
    return this.announcementByMember.size > 0;
  }

  /** Records what a member, possibly this one, has announced. */
  onAnnouncement(member: NodeId, { priority, connectedVoterCount }: PriorityAnnouncement, nowMs: Millis): void {
    this.announcementByMember.set(member, { priority, connectedVoterCount, atMs: nowMs });
  }

  onManualTransfer(nowMs: Millis): void {
    this.pausedUntilMs = nowMs + manualPauseFactor * this.settleMs;
  }

  /** Records the current leader. Giving way to a higher priority is not a failure of the previous one. */
  onLeader(leaderId: NodeId, nowMs: Millis): void {
    const previousId = this.leaderId;
    this.leaderId = leaderId;
    if (previousId === undefined || previousId === leaderId) return;
    // The previous leader may have been silent for a while. The new one is alive, so its silence means priority 0.
    const previousPriority = this.announcementByMember.get(previousId)?.priority ?? 0;
    const priority = this.announcementOf(leaderId, nowMs)?.priority ?? 0;
    if (previousPriority > 0 && previousPriority >= priority) this.onFailure(previousId, nowMs);
  }

  /** The member has lost the leadership, or did not take it over. Its wait starts again. */
  onFailure(member: NodeId, nowMs: Millis): void {
    this.failuresByMember.set(member, { count: this.countFailures(member, nowMs) + 1, lastAtMs: nowMs });
    const history = this.historyByVoter.get(member);
    if (history !== undefined) this.historyByVoter.set(member, { ...history, fitSinceMs: undefined });
  }

  /** Records the state of the other voters. The leader calls it once per heartbeat. */
  observe(term: number, voters: readonly VoterState[], nowMs: Millis): void {
    const before = term === this.observedTerm ? this.historyByVoter : new Map<NodeId, VoterHistory>();
    const availableCount = voters.filter(({ isAvailable }) => isAvailable).length;
    const hasChanged = ({ nodeId, isAvailable }: VoterState): boolean =>
      before.get(nodeId)?.isAvailable !== isAvailable;
    if (voters.length !== before.size || voters.some(hasChanged)) this.lastUnrestMs = nowMs;
    this.observedTerm = term;
    this.historyByVoter = new Map(
      voters.map(({ nodeId, isAvailable, isShortOfSpace, isSlower = false }) => {
        // A leader with fewer connections would tolerate fewer failures, or have no majority at all.
        const isWellConnected = (this.announcementOf(nodeId, nowMs)?.connectedVoterCount ?? 0) >= availableCount;
        const { fitSinceMs = nowMs, wellConnectedAtMs: earlierMs = -Infinity } = before.get(nodeId) ?? {};
        const wellConnectedAtMs = isWellConnected ? nowMs : earlierMs;
        // The leader sees a third voter return before the next announcement counts it, which must not restart the wait.
        const isFit = isAvailable && !isShortOfSpace && nowMs - wellConnectedAtMs <= this.announcementLifetimeMs;
        return [nodeId, { isAvailable, wellConnectedAtMs, fitSinceMs: isFit && !isSlower ? fitSinceMs : undefined }];
      }),
    );
  }

  /** The voter that should lead in place of this leader, according to a call of `observe` at the same time. */
  chooseSuccessor(ownPriority: number, nowMs: Millis): NodeId | undefined {
    if (nowMs < this.pausedUntilMs) return undefined;
    // A rollout restarts one member after another. The leadership moves once, after the last of them.
    const isCalm = nowMs - this.lastUnrestMs >= this.settleMs;
    let best: { readonly nodeId?: NodeId; readonly priority: number } = { priority: ownPriority };
    let imminentPriority = 0;
    for (const [nodeId, { wellConnectedAtMs, fitSinceMs = Infinity }] of this.historyByVoter) {
      if (wellConnectedAtMs < nowMs) continue;
      const priority = this.announcementOf(nodeId, nowMs)?.priority ?? 0;
      const repeatedFailures = Math.max(0, this.countFailures(nodeId, nowMs) - 1);
      const backOffMs = exponentialBackoffMs(repeatedFailures, this.settleMs, backOffFactorMax * this.settleMs);
      const waitMs = Math.max(backOffMs, this.settleMs * (isCalm ? 1 : unrestFactorMax));
      const remainingMs = fitSinceMs + waitMs - nowMs;
      if (priority > best.priority && remainingMs <= 0) best = { nodeId, priority };
      if (remainingMs <= this.announcementLifetimeMs) imminentPriority = Math.max(imminentPriority, priority);
    }
    // The voter that returned last is fit only from its first announcement, a moment after the others were calm.
    return imminentPriority > best.priority ? undefined : best.nodeId;
  }

  /** Forgets the nodes that are no longer members. */
  retainOnly(memberIds: readonly NodeId[]): void {
    for (const table of [this.announcementByMember, this.failuresByMember]) {
      for (const member of table.keys()) if (!memberIds.includes(member)) table.delete(member);
    }
  }

  private announcementOf(member: NodeId, nowMs: Millis): PriorityAnnouncement | undefined {
    const announcement = this.announcementByMember.get(member);
    const isCurrent = announcement !== undefined && nowMs - announcement.atMs <= this.announcementLifetimeMs;
    return isCurrent ? announcement : undefined;
  }

  private countFailures(member: NodeId, nowMs: Millis): number {
    const { count = 0, lastAtMs = -Infinity } = this.failuresByMember.get(member) ?? {};
    return nowMs - lastAtMs > failureMemoryFactor * this.settleMs ? 0 : count;
  }
}
