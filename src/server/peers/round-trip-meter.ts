// Measures the round trip to one peer with `ping` frames. They share the links with all other frames, so the result
// includes queues in the network and in both processes.

import type { Millis } from '../../base/env.js';

export const pingIntervalMs: Millis = 1_000;
/** A ping or its response is lost if a link closes, so a ping without a response is replaced after this time. */
export const pingTimeoutMs: Millis = 10_000;
/** The result is the median of this many samples, so one or two stalls do not change it. */
const samplesMax = 5;

export class RoundTripMeter {
  /** The last round trip of the link's handshake. It is the only sample for a release that accepts no pings. */
  handshakeMs: Millis | undefined;
  private readonly samplesMs: Millis[] = [];
  private pendingPingId: number | undefined;
  private pingSentMs: Millis = -Infinity;

  get roundTripMs(): Millis | undefined {
    const sortedMs = this.samplesMs.toSorted((a, b) => a - b);
    return sortedMs[Math.floor((sortedMs.length - 1) / 2)] ?? this.handshakeMs;
  }

  isPingDue(nowMs: Millis): boolean {
    return nowMs - this.pingSentMs >= (this.pendingPingId === undefined ? pingIntervalMs : pingTimeoutMs);
  }

  onPingSent(pingId: number, nowMs: Millis): void {
    this.pendingPingId = pingId;
    this.pingSentMs = nowMs;
  }

  /** Ignores every response except the first one to the latest ping. */
  onResponse(pingId: number, nowMs: Millis): void {
    if (pingId !== this.pendingPingId) return;
    this.pendingPingId = undefined;
    if (this.samplesMs.push(nowMs - this.pingSentMs) > samplesMax) this.samplesMs.shift();
  }
}
