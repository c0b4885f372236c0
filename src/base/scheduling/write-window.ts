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
  /** The writes of other connections get only a cautious probe. On a slow link, they would all wait behind a full one. */
  readonly isSender?: boolean;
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
  /** Only a light sample starts a probe, and the probe does not raise the target. */
  readonly isCautious: boolean;
}

/** One sample justifies at most this multiple of the cost that was in flight. */
const growthFactorMax = 4;
/** Behind slow syncs, even a small window meets the usual target and would hardly grow, so a probe adds these. */
const probeRoundTrips = 2;
/** Shorter round trips open the window soon enough without a probe, and a busy CPU is easily mistaken for them. */
const probeRoundTripMsMin = 125;
/** Longer stalls are left to the probe. Two long pauses would otherwise justify a long queue well after their end. */
const stallMsMax = 200;
/** A round trip that has grown by this factor starts a probe. */
const probeStartFactor = 1.5;
/** A write that takes this multiple of the target shows a real queue, which ends the probe. */
const probeEndFactor = 1.5;
/** A probe has opened the window if it leaves this multiple of the smallest one. */
const openedFactor = 8;
/**
 * After a timeout, the target is this many round trips for this long. A write that times out yields no sample, so a target
 * above the writes' remaining time would never be missed, and the window would keep growing.
 */
const backOffRoundTrips = 2;
const backOffMs = 30_000;
/** The window shrinks only to the best sample of this time plus a round trip, so one pause does not collapse it. */
const periodMs = 100;
/** A drain costs about two round trips of throughput, so drains are this long and this many round trips apart. */
const drainIntervalMsMin = 5_000;
const drainIntervalRoundTrips = 50;

export class WriteWindow {
  private readonly settings: WindowSettings;
  /** The latencies of light samples, which show the unloaded round trip. */
  private readonly lightLatencies = new RecentLatencies();
  /** The latencies of all samples. They show stalls, and tell a pause from a lasting delay. */
  private readonly allLatencies = new RecentLatencies();
  /** The cost that may be in flight outside a drain. It is always within the bounds of the settings. */
  private size: number;
  /** The window is held at its minimum until a light sample has checked the round trip. */
  private isDraining = false;
  /** A long round trip is believed at once, and the target is raised, until a real queue forms. */
  private isProbing = false;
  /** The time of a write with nothing ahead of it. It is 0 before the first sample. */
  private unloadedMs: Millis = 0;
  /** The moving average of the latency, without the writes that a pause delayed. */
  private smoothedLatencyMs: Millis = 0;
  /** The moving average of the distance of those latencies from `smoothedLatencyMs`. */
  private latencyDeviationMs: Millis = 0;
  /** The longest time for which a write was in flight before it timed out. The next completed sample resets it to 0. */
  private unansweredMs: Millis = 0;
  /** When that reset last happened. Earlier writes waited behind abandoned ones, so they do not show the round trip. */
  private recoveredAtMs: Millis = -Infinity;
  /** Until then, the target is lowered and no probe starts, because a write has timed out. */
  private backsOffUntilMs: Millis = -Infinity;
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
    if (!sample.isLight && latencyMs > probeEndFactor * this.targetLatencyMs) this.endProbe(sample);
    if (sample.sentAtMs >= this.recoveredAtMs) this.updateRoundTrip(sample, latencyMs, nowMs);
    this.updateLatency(latencyMs);
    const extraRoundTrips = this.isProbing && !sample.isCautious ? probeRoundTrips : 0;
    const targetLatencyMs =
      nowMs < this.backsOffUntilMs
        ? backOffRoundTrips * this.roundTripMs + this.settings.delayMs
        : this.targetLatencyMs + extraRoundTrips * this.roundTripMs;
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
    this.unansweredMs = Math.max(this.unansweredMs, nowMs - sentAtMs);
    this.size = this.clamp(this.size / 2);
    this.isProbing = false;
    this.backsOffUntilMs = nowMs + backOffMs;
  }

  /** A backlog yields no light samples, so a round trip that was measured too long would never be corrected. */
  onBacklog(nowMs: Millis): void {
    if (this.isProbing) return;
    const { roundTripMs, lightLatencies, settings } = this;
    const intervalMs = Math.max(drainIntervalMsMin, drainIntervalRoundTrips * roundTripMs);
    if (roundTripMs > settings.delayMs && nowMs - lightLatencies.lastSampleAtMs > intervalMs) this.isDraining = true;
  }

  private get targetLatencyMs(): Millis {
    return this.settings.roundTrips * this.roundTripMs + this.settings.delayMs;
  }

  /** The time of a write with nothing ahead of it, when it meets a slow sync. */
  private get roundTripMs(): Millis {
    return Math.max(this.unloadedMs, Math.min(this.allLatencies.recurringStallMs, stallMsMax));
  }

  /** A probe that has not opened the window may have assumed too short a round trip, so a drain measures it. */
  private endProbe({ lightCost }: WindowSample): void {
    const isAssumed = this.isProbing && this.isMuchLonger(this.unloadedMs, this.lightLatencies.recurringMs ?? 0);
    this.isDraining ||= isAssumed && this.size < openedFactor * lightCost;
    this.isProbing = false;
  }

  /** Time in the window's own queue must not raise the estimate, or it would justify an ever larger window. */
  private updateRoundTrip(
    { sentAtMs, cost, isLight, lightCost, isCautious }: WindowSample,
    latencyMs: Millis,
    nowMs: Millis,
  ): void {
    this.allLatencies.add(sentAtMs, cost, nowMs);
    const isMeasurement = isLight && this.lightLatencies.add(sentAtMs, cost, nowMs);
    // A light write in this one's place would have taken between `lowerBoundMs` and `latencyMs`.
    const lowerBoundMs = latencyMs * Math.min(1, lightCost / cost);
    const mayProbe = (isMeasurement || !isCautious) && nowMs >= this.backsOffUntilMs;
    const isProbeDue = lowerBoundMs > probeStartFactor * this.roundTripMs || (isMeasurement && !this.isDraining);
    this.isProbing ||= mayProbe && isProbeDue && lowerBoundMs > probeRoundTripMsMin;
    if (isMeasurement) this.unloadedMs = this.lightLatencies.recurringMs ?? latencyMs;
    if (this.isProbing) this.unloadedMs = Math.max(this.unloadedMs, lowerBoundMs);
    this.unloadedMs = Math.min(this.unloadedMs, latencyMs);
    this.isProbing &&= this.roundTripMs > probeRoundTripMsMin / 2;
    if (!isMeasurement || !this.isDraining) return;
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
