// Estimates how much write cost may be in flight: what the next stage completes in a few round trips and a short
// delay. Anything more would only wait there, where its order can no longer be changed.

import type { Millis } from '../env.js';
import { RecentLatencies } from './recent-latencies.js';

export interface WindowSettings {
  readonly costMin: number;
  readonly costMax: number;
  /** A write in flight should take at most this many unloaded round trips, plus `delayMs`. */
  readonly roundTrips: number;
  readonly delayMs: Millis;
  /** Replaces `roundTrips` from the start of a burst until a real queue has formed. Default: no such probe. */
  readonly probeRoundTrips?: number;
}

/** The state of the window when a timed write was sent. */
export interface WindowSample {
  readonly sentAtMs: Millis;
  /** The cost in flight, including this write. */
  readonly cost: number;
  /** The smallest window would have admitted the write, so its latency shows the unloaded round trip. */
  readonly isLight: boolean;
  /** The cost that the smallest window would have had in flight. */
  readonly lightCost: number;
}

/** One sample justifies at most this multiple of the cost that was in flight. */
const growthFactorMax = 4;
/** A write that takes this multiple of the target shows a real queue, which ends the probe. */
const probeEndFactor = 1.5;
/** The window shrinks only to the best sample of this time plus a round trip, so one pause does not collapse it. */
const periodMs = 100;
/** A drain costs about two round trips of throughput, so drains are this long and this many round trips apart. */
const drainIntervalMsMin = 5_000;
const drainIntervalRoundTrips = 50;

export class WriteWindow {
  private readonly settings: WindowSettings;
  /** The latencies of light samples, which show the unloaded round trip. */
  private readonly lightLatencies = new RecentLatencies();
  /** The latencies of all samples. They include time in queues, so they are an upper bound of the round trip. */
  private readonly allLatencies = new RecentLatencies();
  /** The cost that may be in flight outside a drain. It is always within the bounds of the settings. */
  private size: number;
  /** The window is held at its minimum until a light sample agrees with the round trip. */
  private isDraining = false;
  /** The target is raised to `probeRoundTrips`. A light load or a much longer round trip sets it; a real queue clears it. */
  private isProbing = false;
  /** The time of a write with nothing ahead of it, when it meets a slow sync. It is 0 before the first sample. */
  private roundTripMs: Millis = 0;
  /** The moving average of the latency, without the writes that a pause delayed. */
  private smoothedLatencyMs: Millis = 0;
  /** The moving average of the distance of those latencies from `smoothedLatencyMs`. */
  private latencyDeviationMs: Millis = 0;
  /** The longest time for which a write was in flight before it timed out. The next completed sample resets it to 0. */
  private unansweredMs: Millis = 0;
  /** When that reset last happened. Earlier writes waited behind abandoned ones, so they do not show the round trip. */
  private recoveredAtMs: Millis = -Infinity;
  /** When the current period began. It ends with the first sample that was sent at least `periodMs` later. */
  private periodStartMs: Millis = -Infinity;
  /** The largest window that a sample of this period has justified. */
  private bestLimitInPeriod = 0;
  /** A write behind others has missed the target, so the window shrinks to `bestLimitInPeriod` when the period ends. */
  private wasLateInPeriod = false;

  constructor(settings: WindowSettings) {
    this.settings = settings;
    this.size = this.clamp(growthFactorMax * settings.costMin);
  }

  /** A write may be sent while less than this cost is in flight. */
  get limit(): number {
    return this.isDraining ? this.clamp(0) : this.size;
  }

  /** The time that a write usually takes once it is sent. The delay of a past pause is not expected again. */
  get usualLatencyMs(): Millis {
    return Math.min(this.smoothedLatencyMs, this.targetLatencyMs);
  }

  /** The time within which nearly all writes complete, estimated like TCP's retransmission timeout (RFC 6298). */
  get highLatencyMs(): Millis {
    return (
      this.smoothedLatencyMs + Math.max(4 * this.latencyDeviationMs, 2 * this.unansweredMs) + this.settings.delayMs
    );
  }

  onCompleted(sample: WindowSample, nowMs: Millis): void {
    const latencyMs = nowMs - sample.sentAtMs;
    if (this.unansweredMs > 0) this.recoveredAtMs = nowMs;
    this.unansweredMs = 0;
    if (!sample.isLight && latencyMs > probeEndFactor * this.targetLatencyMs) this.isProbing = false;
    if (sample.sentAtMs >= this.recoveredAtMs) this.updateRoundTrip(sample, latencyMs, nowMs);
    this.updateLatency(latencyMs);
    const { probeRoundTrips = 0, delayMs } = this.settings;
    const targetLatencyMs = this.isProbing ? probeRoundTrips * this.roundTripMs + delayMs : this.targetLatencyMs;
    const justified = this.clamp(sample.cost * Math.min(growthFactorMax, targetLatencyMs / latencyMs));
    this.size = Math.max(this.size, justified);
    this.bestLimitInPeriod = Math.max(this.bestLimitInPeriod, justified);
    this.wasLateInPeriod ||= latencyMs > targetLatencyMs && !sample.isLight;
    if (sample.sentAtMs < this.periodStartMs + periodMs) return;
    if (this.wasLateInPeriod) this.shrink();
    this.periodStartMs = nowMs;
    this.bestLimitInPeriod = 0;
    this.wasLateInPeriod = false;
  }

  /** A write has outlasted its timeout during a backlog. It may still be on its way, so the window backs off. */
  onTimeout({ sentAtMs }: WindowSample, nowMs: Millis): void {
    this.unansweredMs = Math.max(this.unansweredMs, nowMs - sentAtMs);
    this.size = this.clamp(this.size / 2);
  }

  /** A backlog yields no light samples, so a round trip that was measured too long would never be corrected. */
  onBacklog(nowMs: Millis): void {
    const { roundTripMs, lightLatencies, settings } = this;
    const intervalMs = Math.max(drainIntervalMsMin, drainIntervalRoundTrips * roundTripMs);
    if (roundTripMs > settings.delayMs && nowMs - lightLatencies.lastSampleAtMs > intervalMs) this.isDraining = true;
  }

  private get targetLatencyMs(): Millis {
    return this.settings.roundTrips * this.roundTripMs + this.settings.delayMs;
  }

  private get mayProbe(): boolean {
    return this.settings.probeRoundTrips !== undefined;
  }

  private shrink(): void {
    // A window just above the minimum would yield no light samples, and so hide a round trip that has grown.
    this.size = this.bestLimitInPeriod < 2 * this.settings.costMin ? this.clamp(0) : this.bestLimitInPeriod;
    // The lower bound from which a probe starts would hide it too.
    if (this.mayProbe && !this.isProbing)
      this.isDraining ||= this.isMuchLonger(this.roundTripMs, this.lightLatencies.recurringMs ?? 0);
  }

  /** Only light samples and stalls raise the estimate, or the window's own queue would justify an ever larger window. */
  private updateRoundTrip(
    { sentAtMs, cost, isLight, lightCost }: WindowSample,
    latencyMs: Millis,
    nowMs: Millis,
  ): void {
    const { allLatencies, lightLatencies, mayProbe } = this;
    // A light write would have taken at least this long. A probe starts from that, without waiting for light samples.
    const shareMs = mayProbe ? latencyMs * Math.min(1, lightCost / cost) : 0;
    allLatencies.add(sentAtMs, cost, nowMs, shareMs);
    const isMeasurement = isLight && lightLatencies.add(sentAtMs, cost, nowMs);
    const lightMs = lightLatencies.recurringMs ?? (isMeasurement ? latencyMs : this.roundTripMs);
    const boundedMs = Math.min(lightMs, allLatencies.recurringMs ?? Infinity);
    const roundTripMs = Math.max(boundedMs, allLatencies.recurringStallMs, shareMs);
    this.isProbing ||= mayProbe && roundTripMs > this.targetLatencyMs;
    this.roundTripMs = roundTripMs;
    if (!isMeasurement) return;
    const isSlower = this.isMuchLonger(latencyMs, lightMs);
    this.isProbing ||= mayProbe && (isSlower || !this.isDraining);
    // A sample that disagrees may be one pause or one lucky sync, so the drain goes on to take another.
    if (!this.isDraining || isSlower || this.isMuchLonger(lightMs, latencyMs)) return;
    this.isDraining = false;
    // The whole window would now be sent at once, and its last write would exceed the target.
    this.size = this.bestLimitInPeriod = this.clamp(this.size / 2);
  }

  /** A latency far above the recurring one is taken for a pause, and ignored until it recurs. */
  private updateLatency(latencyMs: Millis): void {
    const { recurringMs } = this.allLatencies;
    if (recurringMs === undefined || this.isMuchLonger(latencyMs, recurringMs)) return;
    this.latencyDeviationMs += (Math.abs(latencyMs - this.smoothedLatencyMs) - this.latencyDeviationMs) / 8;
    this.smoothedLatencyMs += (latencyMs - this.smoothedLatencyMs) / 8;
  }

  private isMuchLonger(oneMs: Millis, otherMs: Millis): boolean {
    return oneMs > 2 * otherMs + this.settings.delayMs;
  }

  private clamp(cost: number): number {
    return Math.min(this.settings.costMax, Math.max(this.settings.costMin, cost));
  }
}
