// Picks the node for a linearizable read that may go to any node.

import { AssignedFollower } from './assigned-follower.js';
import type { PendingRequest } from './pending-request.js';
import { isEligibleForRead, isLatencySample, isSlower, type ReadCandidate } from './read-stats.js';

/**
 * The minimum gets and time between trials, so that trial reads are too rare to affect the 99th percentile.
 */
const getsBetweenLatencyTrialsMin = 256;
const latencyTrialIntervalMsMin = 5_000;
/**
 * How many consecutive trial reads a follower must serve quickly to become preferred. The first slow one ends
 * the trial.
 */
const readsPerLatencyTrialMax = 3;
/**
 * A follower becomes preferred when its reads take less than this fraction of the preferred node's time, and
 * are at least `latencyGainMsMin` faster.
 */
const preferFollowerLatencyRatio = 0.7;
const latencyGainMsMin = 5;
/** A follower stops being preferred when its reads take this fraction of the leader's time, or more. */
const dropFollowerLatencyRatio = 0.9;
/**
 * A follower also stops being preferred after this long without a sample. Otherwise a workload of only ranges
 * would stay on that follower however slow it became.
 */
const latencySampleAgeMsMax = 60_000;

/**
 * Prefers a follower that is much nearer to the client than the leader, then the follower that a busy leader has
 * assigned, and then the leader. Pings cannot show that a near follower is faster, because it must consult the leader.
 * So there are occasional trials: a node with a promising ping time is pinged again and, once it responds, gets a real read.
 */
export class ReadRouter<Node extends ReadCandidate> {
  private readonly nodes: ReadonlyMap<string, Node>;
  private readonly assignedFollower = new AssignedFollower<Node>();
  /** The follower that is preferred over the leader, if any. */
  private preferredFollower: Node | undefined = undefined;
  private latencyTrialNode: Node | undefined = undefined;
  /** Reads that the node on trial was given. */
  private latencyTrialReadCount = 0;
  private getsSinceLatencyTrial = 0;
  private lastLatencyTrialAtMs = -Infinity;

  constructor(nodes: ReadonlyMap<string, Node>) {
    this.nodes = nodes;
  }

  /** Discards the comparisons after a leader change. */
  reset(): void {
    this.preferredFollower = undefined;
    this.latencyTrialNode = undefined;
  }

  preferredNode(request: PendingRequest, leader: Node, nowMs: number): Node {
    const { preferredFollower } = this;
    if (preferredFollower !== undefined) {
      const isQuicker =
        preferredFollower.readStats.sampleCount > 0 &&
        preferredFollower.readStats.readLatencyMs < dropFollowerLatencyRatio * leader.readStats.readLatencyMs &&
        !preferredFollower.readStats.hasSlowerScansThan(leader.readStats, nowMs);
      const isSampleRecent = nowMs - preferredFollower.readStats.sampledAtMs < latencySampleAgeMsMax;
      if (!isQuicker || !isSampleRecent || !isEligibleForRead(preferredFollower, request, nowMs))
        this.preferredFollower = undefined;
    }
    const usual = this.preferredFollower ?? this.assignedFollower.nodeFor(request, leader, this.nodes, nowMs) ?? leader;
    if (!isLatencySample(request)) return usual;
    if (
      ++this.getsSinceLatencyTrial >= getsBetweenLatencyTrialsMin &&
      nowMs >= this.lastLatencyTrialAtMs + latencyTrialIntervalMsMin
    ) {
      this.beginLatencyTrial(request, usual, leader, nowMs);
    }
    return this.continueLatencyTrial(request, usual, leader, nowMs) ?? usual;
  }

  /** Starts a trial of the node that has waited longest for one, ending any undecided trial. */
  private beginLatencyTrial(request: PendingRequest, usual: Node, leader: Node, nowMs: number): void {
    this.getsSinceLatencyTrial = 0;
    this.lastLatencyTrialAtMs = nowMs;
    this.latencyTrialReadCount = 0;
    const usualMs = usual.readStats.readLatencyMs;
    let next: Node | undefined;
    for (const node of this.nodes.values()) {
      if (node === usual || !isEligibleForRead(node, request, nowMs)) continue;
      const hasChance =
        node === leader
          ? usual === this.preferredFollower && dropFollowerLatencyRatio * node.latencyMs < usualMs
          : isSlower(usualMs, node.latencyMs);
      if (
        hasChance &&
        (next === undefined || node.readStats.lastLatencyTrialAtMs < next.readStats.lastLatencyTrialAtMs)
      )
        next = node;
    }
    this.latencyTrialNode = next;
    if (next === undefined) return;
    next.readStats.beginLatencyTrial(nowMs);
    next.probeLiveness(nowMs);
    // A busy connection is never pinged, so its latency may still be that of the handshake.
    leader.probeLiveness(nowMs);
  }

  /** Returns the node on trial if this read should go to it. */
  private continueLatencyTrial(request: PendingRequest, usual: Node, leader: Node, nowMs: number): Node | undefined {
    const node = this.latencyTrialNode;
    if (
      node === undefined ||
      !node.hasReceivedSince(this.lastLatencyTrialAtMs) ||
      !isEligibleForRead(node, request, nowMs)
    )
      return undefined;
    if (node === leader) {
      // One read on the leader is enough, because `preferredNode` compares its latency with the follower's.
      this.latencyTrialNode = undefined;
      return leader;
    }
    const { readLatencyMs, sampleCount } = node.readStats;
    // Wait for the previous trial read, and try a follower only if the leader is clearly further away. A
    // leader that is near but slow is busy, and assigns the followers itself.
    if (sampleCount < this.latencyTrialReadCount || !isSlower(leader.latencyMs, node.latencyMs)) return undefined;
    const usualMs = usual.readStats.readLatencyMs;
    if (
      sampleCount > 0 &&
      (readLatencyMs >= preferFollowerLatencyRatio * usualMs || readLatencyMs > usualMs - latencyGainMsMin)
    ) {
      this.latencyTrialNode = undefined;
      return undefined;
    }
    if (this.latencyTrialReadCount++ === readsPerLatencyTrialMax) {
      node.readStats.scanLatencyMs = 0;
      this.preferredFollower = node;
      this.latencyTrialNode = undefined;
    }
    return node;
  }
}
