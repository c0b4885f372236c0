// The distance that a proxy adds to a link: when the bytes that are sent in one direction arrive.

export interface Distance {
  /** Each direction takes half of it. */
  readonly roundTripMs: number;
  /** The bandwidth of each direction. Default: unlimited. */
  readonly bytesPerSecond?: number | undefined;
}

export const noDistance: Distance = { roundTripMs: 0 };

/** The most that one connection has in flight in one direction, like the largest TCP window of a tuned host. */
const windowBytesMax = 64 * 1_048_576;
/** A limited link delivers pieces of this size, so that a slow link is steady instead of silent between bursts. */
const limitedBurstBytes = 16_384;

/** One direction of a link. Bytes queue for its bandwidth in the order of sending, and then travel for `delayMs`. */
export class OneWayPath {
  readonly delayMs: number;
  /** How many bytes of one connection can be travelling at once. */
  readonly inFlightBytesMax: number;
  /** The largest piece that arrives at once. */
  readonly burstBytes: number;
  private readonly bytesPerMs: number;
  private busyUntilMs = 0;

  constructor({ roundTripMs, bytesPerSecond = Number.POSITIVE_INFINITY }: Distance) {
    this.delayMs = roundTripMs / 2;
    this.bytesPerMs = bytesPerSecond / 1_000;
    this.inFlightBytesMax = roundTripMs === 0 ? 0 : Math.min(windowBytesMax, this.bytesPerMs * this.delayMs);
    this.burstBytes = Number.isFinite(bytesPerSecond) ? limitedBurstBytes : windowBytesMax;
  }

  /**
   * Returns when `byteCount` bytes that are sent now arrive. Bytes of a connection whose handshake ends at
   * `opensAtMs` wait for that, without holding up other connections.
   */
  send(byteCount: number, nowMs: number, opensAtMs: number): number {
    this.busyUntilMs = Math.max(this.busyUntilMs, nowMs) + byteCount / this.bytesPerMs;
    return Math.max(this.busyUntilMs, opensAtMs) + this.delayMs;
  }
}
