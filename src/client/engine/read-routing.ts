// The client's read routing: tracks which nodes are up to date and how fast they serve reads, and picks the
// preferred node. A node that is catching up or has no leader takes a while to reject a read that needs
// recent data. After such a rejection, these reads go to other nodes for some time. The node can still serve
// stale reads.

import type { Revision } from '../../kv/commands.js';
import type { EngineContext } from './context.js';
import type { PendingRequest, SentRequest } from './pending-request.js';
import type { EngineRequest, EngineResult } from './requests.js';

export class ReadStats {
  /** How many `nearest` reads this node received recently. */
  recentReadCount = 0;
  /** Milliseconds that a linearizable get takes here, smoothed; 0 before the first. */
  readLatencyMs = 0;
  /**
   * The number of samples in `readLatencyMs` since the node connected or its last trial (a few test reads, see
   * `ReadRouter`) began.
   */
  sampleCount = 0;
  lastLatencyTrialAtMs = -Infinity;
  sampledAtMs = -Infinity;
  private readonly context: EngineContext;
  private laggingUntilMs = -Infinity;

  constructor(context: EngineContext) {
    this.context = context;
  }

  /** Resets the statistics after a reconnect. */
  reset(): void {
    this.laggingUntilMs = -Infinity;
    this.readLatencyMs = 0;
    this.sampleCount = 0;
  }

  /** Starts a trial: the next sample replaces the outdated average. */
  beginLatencyTrial(nowMs: number): void {
    this.lastLatencyTrialAtMs = nowMs;
    this.sampleCount = 0;
  }

  /**
   * Records the latency of a get. Takes one sample per round trip, because gets in one message take the same
   * time.
   */
  recordLatency(request: SentRequest, nowMs: number): void {
    if (request.sentAtMs < this.sampledAtMs || !isLatencySample(request)) return;
    const tookMs = nowMs - request.sentAtMs;
    this.readLatencyMs = this.sampleCount++ === 0 ? tookMs : 0.75 * this.readLatencyMs + 0.25 * tookMs;
    this.sampledAtMs = nowMs;
  }

  /** Records that the node served the request, or rejected it as temporarily unavailable. */
  onResponse(request: PendingRequest, isRejected: boolean): void {
    const { env, limits } = this.context;
    if (isRejected && request.needsSeenRevision) this.laggingUntilMs = env.clock.nowMs() + limits.readDenialMs;
    // Only a linearizable read proves that the node has caught up; reaching one `minRevision` does not.
    else if (request.needsLatestState) this.laggingUntilMs = -Infinity;
  }

  canServe(request: PendingRequest, nowMs: number): boolean {
    return !request.needsSeenRevision || this.laggingUntilMs <= nowMs;
  }
}

/**
 * Whether the request's duration depends only on the route to the node. The duration of a range depends on
 * its size, and a read with `minRevision` may have to wait.
 */
function isLatencySample({ request, needsLatestState }: PendingRequest): boolean {
  return needsLatestState && request.kind === 'get' && request.minRevision === 0;
}

/**
 * Latencies that differ by less than this time or this factor count as equal: they are sampled rarely, and
 * are unreliable just after the client starts.
 */
const latencyToleranceMs = 10;
const latencyToleranceFactor = 2;

export function isSlower(latencyMs: number, thanMs: number): boolean {
  return latencyMs > thanMs * latencyToleranceFactor && latencyMs > thanMs + latencyToleranceMs;
}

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

/** The part of a connection that `ReadRouter` uses. */
export interface ReadCandidate {
  readonly state: string;
  readonly isSuspect: boolean;
  readonly latencyMs: number;
  readonly readStats: ReadStats;
  probeLiveness(nowMs: number): void;
  hasReceivedSince(sinceMs: number): boolean;
}

/**
 * Picks the preferred node for linearizable reads that may go to any node. A follower must consult the
 * leader, which costs the cluster more and is faster only if the client's own route to the leader is worse.
 * Pings cannot show that, so there are occasional trials: a node with a promising ping time is pinged again
 * and, once it responds, gets a real read.
 */
export class ReadRouter<Node extends ReadCandidate> {
  private readonly nodes: ReadonlyMap<string, Node>;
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
        preferredFollower.readStats.readLatencyMs < dropFollowerLatencyRatio * leader.readStats.readLatencyMs;
      const isSampleRecent = nowMs - preferredFollower.readStats.sampledAtMs < latencySampleAgeMsMax;
      if (!isQuicker || !isSampleRecent || !isEligibleForRead(preferredFollower, request, nowMs))
        this.preferredFollower = undefined;
    }
    const usual = this.preferredFollower ?? leader;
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
        node === leader ? dropFollowerLatencyRatio * node.latencyMs < usualMs : isSlower(usualMs, node.latencyMs);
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
    // leader that is near but slow is busy, and the follower would have to wait for it too.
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
      this.preferredFollower = node;
      this.latencyTrialNode = undefined;
    }
    return node;
  }
}

function isEligibleForRead(node: ReadCandidate, request: PendingRequest, nowMs: number): boolean {
  return node.state === 'ready' && !node.isSuspect && node.readStats.canServe(request, nowMs);
}

/**
 * The newest revision that this client has seen in any response or watch. Weaker reads never return an older
 * one, on any node and under any leader ("read your writes" and "monotonic reads"; D. Terry et al., 1994). If
 * a node has not reached it, the client retries on another.
 */
export class SeenRevisionTracker {
  private highestRevision: Revision = 0;

  get revision(): Revision {
    return this.highestRevision;
  }

  onResponse(response: EngineResult): void {
    if ('revision' in response) this.observe(response.revision);
  }

  observe(revision: Revision): void {
    if (revision > this.highestRevision) this.highestRevision = revision;
  }

  /** Adds `minRevision` to a request. Reads at a fixed revision and linearizable reads do not need it. */
  withMinRevision(request: EngineRequest): EngineRequest {
    if (!('minRevision' in request) || request.consistency.kind === 'linearizable') return request;
    if (request.revision > 0 || request.minRevision >= this.highestRevision) return request;
    return { ...request, minRevision: this.highestRevision };
  }
}
