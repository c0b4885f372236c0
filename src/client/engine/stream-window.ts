// Sizes the flow-control window of a stream. A stream moves at most one window per round trip, so the window
// follows what the reader consumes in a few round trips. It stays small on a short link, for a slow reader, and
// where the bandwidth is the limit, so that responses on the same connection do not queue behind the stream.

import type { Clock, Millis } from '../../base/env.js';

/**
 * Credit is returned when half of the window is consumed, so it takes a window of two round trips to fill the link.
 * The third lets the window grow until then.
 */
const roundTripsPerWindow = 3;
/** The limit on what the window holds beyond one round trip. */
const queueDelayMsMax: Millis = 250;
/** How much the windows of one connection's streams may grow in total. */
export const connectionGrowthBytesMax: number = 32 * 1_048_576;

/** What the streams of one connection share. */
export interface WindowContext {
  readonly clock: Pick<Clock, 'nowMs'>;
  /** An upper bound of the connection's round trip. */
  roundTripMs(): Millis;
  /** What is left of `connectionGrowthBytesMax`. */
  spareBytes: number;
}

export class StreamWindow {
  private readonly context: WindowContext;
  private readonly bytesMin: number;
  private readonly bytesMax: number;
  private currentBytes: number;
  /** A period of measurement ends when a whole window has been consumed. The first begins with the stream. */
  private periodStartMs: Millis;
  private periodBytes = 0;
  /** The time until the first frame, which is another upper bound of the round trip. */
  private firstFrameMs: Millis | undefined;

  constructor(context: WindowContext, bytesMin: number, bytesMax: number) {
    this.context = context;
    this.bytesMin = bytesMin;
    this.bytesMax = bytesMax;
    this.currentBytes = bytesMin;
    this.periodStartMs = context.clock.nowMs();
  }

  get bytes(): number {
    return this.currentBytes;
  }

  onFrame(): void {
    this.firstFrameMs ??= this.context.clock.nowMs() - this.periodStartMs;
  }

  /**
   * Resizes the window after the reader has consumed `bytes`, at least half of it. Returns the credit for the node:
   * those bytes, plus the growth or minus the reduction.
   */
  creditFor(bytes: number): number {
    this.periodBytes += bytes;
    if (this.periodBytes < this.currentBytes) return bytes;
    const { context, currentBytes } = this;
    const nowMs = context.clock.nowMs();
    const roundTripMs = Math.min(context.roundTripMs(), this.firstFrameMs ?? 0);
    const windowMs = Math.min(roundTripsPerWindow * roundTripMs, roundTripMs + queueDelayMsMax);
    // A reader can consume buffered frames at once, which says nothing about the link.
    const periodMs = Math.max(nowMs - this.periodStartMs, roundTripMs, 1);
    const wantedBytes = Math.max((currentBytes * windowMs) / periodMs, currentBytes / 2, this.bytesMin);
    this.resize(Math.min(Math.ceil(wantedBytes), this.bytesMax, currentBytes + context.spareBytes));
    this.periodStartMs = nowMs;
    this.periodBytes = 0;
    return bytes + this.currentBytes - currentBytes;
  }

  /** Leaves the growth to the connection's other streams. */
  release(): void {
    this.resize(this.bytesMin);
  }

  private resize(bytes: number): void {
    this.context.spareBytes -= bytes - this.currentBytes;
    this.currentBytes = bytes;
  }
}
