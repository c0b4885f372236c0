// Tracks whether a node is up to date, and how fast it serves reads. A node that is catching up or has no leader takes
// a while to reject a read that needs recent data. After such a rejection, these reads go to other nodes for some time.
// The node can still serve stale reads.

import { isRoutedKind } from '../../wire/clients/read-routes.js';
import type { EngineContext } from './context.js';
import type { PendingRequest, SentRequest } from './pending-request.js';

/** A scan that takes this long is quick, whatever the leader's scans take. */
const quickScanMsMax = 25;
/** A get that takes this long has probably waited for the disk. Quick gets of cached keys must not hide it. */
const stalledGetMsMin = 500;
const peakHalfLifeMs = 60_000;

export class ReadStats {
  /** How many `nearest` reads this node received recently. */
  recentReadCount = 0;
  /** Milliseconds that a linearizable get takes here, smoothed; 0 before the first. */
  readLatencyMs = 0;
  /** The same for other linearizable reads and for stalled gets. It starts at 0 whenever reads move to this node. */
  scanLatencyMs = 0;
  /**
   * The number of samples in `readLatencyMs` since the node connected or its last trial (a few test reads, see
   * `ReadRouter`) began.
   */
  sampleCount = 0;
  /** The latest sample, without smoothing. */
  lastSampleMs = 0;
  lastLatencyTrialAtMs = -Infinity;
  sampledAtMs = -Infinity;
  /** Like `scanLatencyMs`, but without stalled gets and abandoned reads, which a leader also has during an election. */
  private usualScanMs = 0;
  /** The fading peak of `usualScanMs`, which remembers a rare large scan after many small ones. */
  private peakScanMs = 0;
  private peakAtMs = -Infinity;
  private readonly context: EngineContext;
  private laggingUntilMs = -Infinity;

  constructor(context: EngineContext) {
    this.context = context;
  }

  /** Resets the statistics after a reconnect. */
  reset(): void {
    this.laggingUntilMs = -Infinity;
    this.readLatencyMs = 0;
    this.scanLatencyMs = 0;
    this.usualScanMs = 0;
    this.peakScanMs = 0;
    this.sampleCount = 0;
  }

  /** Starts a trial: the next sample replaces the outdated average. */
  beginLatencyTrial(nowMs: number): void {
    this.lastLatencyTrialAtMs = nowMs;
    this.sampleCount = 0;
  }

  /** Records the latency of a response. Gets give one sample per round trip, because those in one message take the same time. */
  recordLatency(request: SentRequest, nowMs: number): void {
    if (!isTimedRead(request)) return;
    const tookMs = nowMs - request.sentAtMs;
    const isGet = isLatencySample(request);
    if (!isGet || tookMs >= stalledGetMsMin) this.scanLatencyMs = smooth(this.scanLatencyMs, tookMs);
    if (!isGet) {
      this.usualScanMs = smooth(this.usualScanMs, tookMs);
      if (this.usualScanMs >= this.fadedPeakScanMs(nowMs)) {
        this.peakScanMs = this.usualScanMs;
        this.peakAtMs = nowMs;
      }
    }
    if (!isGet || request.sentAtMs < this.sampledAtMs) return;
    this.readLatencyMs = this.sampleCount++ === 0 ? tookMs : smooth(this.readLatencyMs, tookMs);
    this.lastSampleMs = tookMs;
    this.sampledAtMs = nowMs;
  }

  /** A read that has timed out or was aborted would have taken at least as long as it has waited. */
  recordAbandoned(request: SentRequest, nowMs: number): void {
    if (!isTimedRead(request) || !request.isTransmitted) return;
    this.scanLatencyMs = Math.max(this.scanLatencyMs, smooth(this.scanLatencyMs, nowMs - request.sentAtMs));
  }

  /**
   * Whether this follower's scans are much slower than the leader's were. Scans differ in size, so this can be wrong,
   * which only returns the reads to the leader for a while.
   */
  hasSlowerScansThan(leader: ReadStats, nowMs: number): boolean {
    const usualMs = Math.max(quickScanMsMax, leader.usualScanMs, leader.readLatencyMs);
    return isSlower(this.scanLatencyMs, usualMs) && isSlower(this.scanLatencyMs, leader.fadedPeakScanMs(nowMs));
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

  private fadedPeakScanMs(nowMs: number): number {
    // Whole halvings are exact on every Node, which the simulator's determinism needs.
    return this.peakScanMs / 2 ** Math.floor((nowMs - this.peakAtMs) / peakHalfLifeMs);
  }
}

function smooth(averageMs: number, sampleMs: number): number {
  return 0.75 * averageMs + 0.25 * sampleMs;
}

function isTimedRead({ request, needsLatestState }: PendingRequest): boolean {
  return needsLatestState && isRoutedKind(request.kind);
}

/**
 * Whether the request's duration depends only on the route to the node. The duration of a range depends on
 * its size, and a read with `minRevision` may have to wait.
 */
export function isLatencySample({ request, needsLatestState }: PendingRequest): boolean {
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

/** The part of a connection that `ReadRouter` uses. */
export interface ReadCandidate {
  readonly state: string;
  readonly nodeId: string | undefined;
  readonly formatLevelMax: number;
  readonly assignedFollowerId: string | undefined;
  readonly isSuspect: boolean;
  readonly latencyMs: number;
  readonly readStats: ReadStats;
  probeLiveness(nowMs: number): void;
  hasReceivedSince(sinceMs: number): boolean;
  readonly isAwaitingPong: boolean;
  measureLatency(nowMs: number): void;
}

export function isEligibleForRead(node: ReadCandidate, request: PendingRequest, nowMs: number): boolean {
  return node.state === 'ready' && !node.isSuspect && node.readStats.canServe(request, nowMs);
}
