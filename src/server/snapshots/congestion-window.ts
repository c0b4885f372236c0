// Congestion control of a snapshot transfer. Heartbeats share the link with the chunks and wait behind them, so
// the sender keeps only as much in flight as the link delivers in one round trip plus a short queueing delay.
//
// Each acknowledgement measures a delivery rate: the bytes that were in flight when the chunk was sent, divided by
// the time until its acknowledgement. That rate is never above the link's bandwidth, so the window approaches its
// target from below, and does not overshoot as a window that doubles until it sees a delay would.

import type { Millis } from '../../base/env.js';

/** A link of 1 Mbit/s delivers this in half of the default election timeout. */
const initialWindowBytes = 65_536;
/** The limit on growth per round trip. A traffic shaper lets a short burst pass faster than its rate. */
const growthFactorMax = 4;
/** A window is split into at least this many chunks, because a heartbeat cannot overtake a chunk. */
const chunksPerWindowMin = 4;

export interface CongestionWindowOptions {
  /** The time from the offer to its response, which is the first estimate of the round trip. */
  readonly roundTripMs: Millis;
  /** How long chunks may queue on the link. */
  readonly queueDelayMsMax: Millis;
  readonly chunkBytesMax: number;
}

interface SentChunk {
  readonly bytes: number;
  readonly sentMs: Millis;
  /** Includes this chunk. */
  readonly inFlightBytes: number;
}

export class CongestionWindow {
  private readonly options: CongestionWindowOptions;
  /** The unacknowledged chunks, oldest first. */
  private readonly sentChunks: SentChunk[] = [];
  private inFlightBytes = 0;
  private windowBytes = initialWindowBytes;
  private largestWindowBytes = initialWindowBytes;
  private roundTripMsMin: Millis;
  private reducedAtMs: Millis = -Infinity;

  constructor(options: CongestionWindowOptions) {
    this.options = options;
    this.roundTripMsMin = options.roundTripMs;
  }

  get sizeBytes(): number {
    return Math.ceil(this.windowBytes);
  }

  /** Whether another chunk may be sent. The last one may exceed the window. */
  get isOpen(): boolean {
    return this.inFlightBytes < this.windowBytes;
  }

  /**
   * The size of the next chunk. It does not shrink with the window, because the cause may be the receiver's disk,
   * which smaller write batches would slow down further.
   */
  get chunkBytes(): number {
    return Math.min(this.options.chunkBytesMax, Math.floor(this.largestWindowBytes / chunksPerWindowMin));
  }

  onSent(bytes: number, nowMs: Millis): void {
    this.inFlightBytes += bytes;
    this.sentChunks.push({ bytes, sentMs: nowMs, inFlightBytes: this.inFlightBytes });
  }

  /** Releases the oldest chunk, and adjusts the window. */
  onAcknowledged(nowMs: Millis): void {
    const chunk = this.sentChunks.shift();
    if (chunk === undefined) return;
    this.inFlightBytes -= chunk.bytes;
    const tookMs = nowMs - chunk.sentMs;
    this.roundTripMsMin = Math.min(this.roundTripMsMin, tookMs);
    const factor = Math.min(growthFactorMax, (this.roundTripMsMin + this.options.queueDelayMsMax) / tookMs);
    const targetBytes = factor * chunk.inFlightBytes;
    if (factor >= 1) {
      this.windowBytes = Math.max(this.windowBytes, targetBytes);
      this.largestWindowBytes = Math.max(this.largestWindowBytes, this.windowBytes);
    } else if (chunk.sentMs >= this.reducedAtMs) {
      // One stall delays all chunks in flight, so the window shrinks at most by half in each round trip. The
      // lower bound keeps the transfer going when other traffic causes the delay.
      this.reducedAtMs = nowMs;
      const reducedBytes = Math.max(targetBytes, this.windowBytes / 2, 2 * this.chunkBytes);
      this.windowBytes = Math.min(this.windowBytes, reducedBytes);
    }
  }
}
