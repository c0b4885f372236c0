// Estimates how much write cost may be in flight: what the next stage completes in a few round trips and a short
// delay. Anything more would only wait there, where its order can no longer be changed.

import type { Millis } from '../env.js';

export interface WindowSettings {
  readonly costMin: number;
  readonly costMax: number;
  /** A write in flight should take at most this many unloaded round trips, plus `delayMs`. */
  readonly roundTrips: number;
  readonly delayMs: Millis;
}

/** The state of the window when a timed write was sent. */
export interface WindowSample {
  readonly sentAtMs: Millis;
  /** The cost in flight, including this write. */
  readonly cost: number;
  /** The smallest window would have admitted the write, so its latency shows the unloaded round trip. */
  readonly isLight: boolean;
}

/** One sample justifies at most this multiple of the cost that was in flight. */
const growthFactorMax = 4;
/** The window shrinks only to the best sample of this time plus a round trip, so one pause does not collapse it. */
const periodMs = 100;
/** The round trip is the shortest of this many consecutive light samples. */
const samplesPerRoundTrip = 3;
/** A drain costs about two round trips of throughput, so drains are this long and this many round trips apart. */
const drainIntervalMsMin = 5_000;
const drainIntervalRoundTrips = 50;

export class WriteWindow {
  private size: number;
  /** The window is held at its minimum until a light sample has checked the round trip. */
  private isDraining = false;
  private readonly settings: WindowSettings;
  private roundTripMs: Millis | undefined;
  private lightSampleCount = 0;
  private lightLatencyMsMin = Infinity;
  private lastLightSampleAtMs = -Infinity;
  private smoothedLatencyMs: Millis = 0;
  private latencyDeviationMs: Millis = 0;
  private periodStartMs = -Infinity;
  private bestLimitInPeriod = 0;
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
    return this.smoothedLatencyMs + 4 * this.latencyDeviationMs + this.settings.delayMs;
  }

  onCompleted(sample: WindowSample, nowMs: Millis): void {
    const latencyMs = nowMs - sample.sentAtMs;
    this.latencyDeviationMs += (Math.abs(latencyMs - this.smoothedLatencyMs) - this.latencyDeviationMs) / 8;
    this.smoothedLatencyMs += (latencyMs - this.smoothedLatencyMs) / 8;
    this.updateRoundTrip(sample, latencyMs, nowMs);
    const { targetLatencyMs } = this;
    const justified = this.clamp(sample.cost * Math.min(growthFactorMax, targetLatencyMs / latencyMs));
    this.size = Math.max(this.size, justified);
    this.bestLimitInPeriod = Math.max(this.bestLimitInPeriod, justified);
    this.wasLateInPeriod ||= latencyMs > targetLatencyMs && !sample.isLight;
    if (sample.sentAtMs < this.periodStartMs + periodMs) return;
    if (this.wasLateInPeriod) this.size = this.bestLimitInPeriod;
    this.periodStartMs = nowMs;
    this.bestLimitInPeriod = 0;
    this.wasLateInPeriod = false;
  }

  /** A write has outlasted its timeout during a backlog. It may still be on its way, so the window backs off. */
  onTimeout({ sentAtMs }: WindowSample, nowMs: Millis): void {
    this.latencyDeviationMs = Math.max(this.latencyDeviationMs, (nowMs - sentAtMs) / 2);
    this.size = this.clamp(this.size / 2);
  }

  /** A backlog yields no light samples, so a round trip that was measured too long would never be corrected. */
  onBacklog(nowMs: Millis): void {
    const { roundTripMs = 0, settings } = this;
    const intervalMs = Math.max(drainIntervalMsMin, drainIntervalRoundTrips * roundTripMs);
    if (roundTripMs > settings.delayMs && nowMs - this.lastLightSampleAtMs > intervalMs) this.isDraining = true;
  }

  private get targetLatencyMs(): Millis {
    return this.settings.roundTrips * (this.roundTripMs ?? 0) + this.settings.delayMs;
  }

  /**
   * Only light samples raise the estimate, or the window's own queue would justify an ever larger window. If the round
   * trip grows, the window shrinks until its samples are light, and then grows again.
   */
  private updateRoundTrip({ sentAtMs, isLight }: WindowSample, latencyMs: Millis, nowMs: Millis): void {
    if (this.roundTripMs !== undefined && latencyMs < this.roundTripMs) {
      const isConfirmed = this.lightSampleCount >= samplesPerRoundTrip;
      this.roundTripMs -= (this.roundTripMs - latencyMs) / (isConfirmed ? 8 : 1);
    }
    // One pause delays all writes that are in flight together, so only one of them counts.
    if (!isLight || sentAtMs < this.lastLightSampleAtMs) return;
    this.lastLightSampleAtMs = nowMs;
    this.roundTripMs ??= latencyMs;
    if (this.isDraining) {
      this.isDraining = false;
      this.roundTripMs = Math.min(this.roundTripMs, latencyMs);
      // The whole window would now be sent at once, and its last write would exceed the target.
      this.size = this.bestLimitInPeriod = this.clamp(this.size / 2);
    }
    this.lightLatencyMsMin = Math.min(this.lightLatencyMsMin, latencyMs);
    if (++this.lightSampleCount % samplesPerRoundTrip !== 0) return;
    this.roundTripMs = this.lightLatencyMsMin;
    this.lightLatencyMsMin = Infinity;
  }

  private clamp(cost: number): number {
    return Math.min(this.settings.costMax, Math.max(this.settings.costMin, cost));
  }
}
