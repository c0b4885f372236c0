// Decides whether a client uses the follower to which a busy leader has routed its reads. The leader knows which
// followers keep up with it, but not how well this client reaches them.

import { isRoutedKind } from '../../wire/clients/read-routes.js';
import type { PendingRequest } from './pending-request.js';
import { isEligibleForRead, isSlower, type ReadCandidate } from './read-stats.js';

/** By how much the follower's ping time may exceed the leader's. */
const extraDistanceMsMax = 5;
/** Load can only lengthen a ping, so the best of this many counts. */
const pingsMax = 3;
/** One slow get may be a garbage collection, so it takes this many in a row to leave the follower. */
const slowGetsMax = 3;
/** The pause before the next attempt doubles between these limits, until an attempt lasts for `stableAttemptMs`. */
const pauseMsMin = 250;
const pauseMsMax = 60_000;
const stableAttemptMs = 30_000;
/** Only gets reveal a slightly slower link, so a client that sends none compares the ping times again after this long. */
const uncheckedMsMax = 60_000;

interface Attempt<Node> {
  readonly node: Node;
  readonly startedAtMs: number;
  /** The follower has responded to a ping, and is near. */
  isAccepted: boolean;
  pingCount: number;
  slowGetCount: number;
  checkedAtMs: number;
}

export class AssignedFollower<Node extends ReadCandidate> {
  private followerId: string | undefined;
  private attempt: Attempt<Node> | undefined;
  private pauseMs = 0;
  private pausedUntilMs = -Infinity;

  /** Returns the follower if this read should go to it. */
  nodeFor(request: PendingRequest, leader: Node, nodes: ReadonlyMap<string, Node>, nowMs: number): Node | undefined {
    if (leader.assignedFollowerId !== this.followerId) {
      this.followerId = leader.assignedFollowerId;
      this.attempt = undefined;
      this.pauseMs = 0;
      this.pausedUntilMs = -Infinity;
    }
    if (this.followerId === undefined || nowMs < this.pausedUntilMs || !isRoutedKind(request.request.kind))
      return undefined;
    const attempt = (this.attempt ??= this.beginAttempt(nodes, nowMs));
    if (attempt === undefined) return undefined;
    const { node } = attempt;
    if (!isEligibleForRead(node, request, nowMs) || isSlow(attempt, leader, nowMs)) return this.pause(attempt, nowMs);
    if (!attempt.isAccepted) {
      if (attempt.pingCount > 0 && (node.isAwaitingPong || leader.isAwaitingPong)) return undefined;
      if (attempt.pingCount === 0 || node.latencyMs > leader.latencyMs + extraDistanceMsMax) {
        if (attempt.pingCount++ === pingsMax) return this.pause(attempt, nowMs);
        node.measureLatency(nowMs);
        if (attempt.pingCount === 1) leader.measureLatency(nowMs);
        return undefined;
      }
      attempt.isAccepted = true;
      attempt.checkedAtMs = nowMs;
    } else if (nowMs - attempt.checkedAtMs >= uncheckedMsMax) {
      this.pauseMs = 0;
      this.attempt = undefined;
      return undefined;
    }
    return request.traits.requiredFormatLevel(request.request) <= node.formatLevelMax ? node : undefined;
  }

  private beginAttempt(nodes: ReadonlyMap<string, Node>, nowMs: number): Attempt<Node> | undefined {
    for (const node of nodes.values()) {
      if (node.nodeId !== this.followerId || node.state !== 'ready') continue;
      node.readStats.scanLatencyMs = 0;
      return { node, startedAtMs: nowMs, isAccepted: false, pingCount: 0, slowGetCount: 0, checkedAtMs: nowMs };
    }
    return undefined;
  }

  private pause({ startedAtMs }: Attempt<Node>, nowMs: number): undefined {
    if (nowMs - startedAtMs >= stableAttemptMs) this.pauseMs = 0;
    this.pauseMs = Math.min(pauseMsMax, Math.max(pauseMsMin, 2 * this.pauseMs));
    this.pausedUntilMs = nowMs + this.pauseMs;
    this.attempt = undefined;
    return undefined;
  }
}

/**
 * Counts the follower's latest get. It is compared with the leader's gets from before the move, so the relief that
 * the move brings the leader does not draw the client back.
 */
function isSlow(attempt: Attempt<ReadCandidate>, leader: ReadCandidate, nowMs: number): boolean {
  const { sampledAtMs, lastSampleMs } = attempt.node.readStats;
  if (sampledAtMs > attempt.checkedAtMs) {
    attempt.checkedAtMs = sampledAtMs;
    attempt.slowGetCount = isSlower(lastSampleMs, leader.readStats.readLatencyMs) ? attempt.slowGetCount + 1 : 0;
  }
  return attempt.slowGetCount >= slowGetsMax || attempt.node.readStats.hasSlowerScansThan(leader.readStats, nowMs);
}
