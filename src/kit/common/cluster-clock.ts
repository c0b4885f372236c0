// The wall clock that all users of a task queue share: the leader's. A process whose own clock is wrong would
// otherwise fire the timers of the others early or late, and delete their records too soon.

import { KvorumError } from '../../base/errors.js';
import type { Kvorum } from '../../client/index.js';
import { readNodeWallMs } from '../../client/internal.js';
import { isTransient } from './commit.js';

type Client = Pick<Kvorum, 'clock' | 'access'>;

/** A local clock that is this close to the leader's is used as it is, because it has no measuring error. */
const clockOffsetToleranceMs = 1_000;
const refreshIntervalMs = 60_000;

interface OffsetMeasurement {
  /** The monotonic time of the response. */
  readonly measuredAtMs: number;
  readonly localWallMs: number;
  /** What to add to the local wall clock. */
  readonly offsetMs: number;
}

const clocksByClient = new WeakMap<Client, ClusterClock>();

export class ClusterClock {
  readonly #kv: Client;
  #lastMeasurement: OffsetMeasurement | undefined;
  #pendingMeasurement: Promise<void> | undefined;

  private constructor(kv: Client) {
    this.#kv = kv;
  }

  /** Returns the one clock of a client. */
  static forClient(kv: Client): ClusterClock {
    const clock = clocksByClient.get(kv) ?? new ClusterClock(kv);
    clocksByClient.set(kv, clock);
    return clock;
  }

  /** Whole Unix milliseconds. It is the local time until `sync` has resolved once. */
  wallMs(): number {
    const jumpMs = this.#wallClockJumpMs();
    const correctionMs =
      (this.#lastMeasurement?.offsetMs ?? 0) - (Math.abs(jumpMs) > clockOffsetToleranceMs ? jumpMs : 0);
    return Math.floor(this.#kv.clock.wallMs() + correctionMs);
  }

  /**
   * Waits for a measurement if there is none, or if the local clock has jumped since. An old measurement is
   * refreshed in the background. Fails as `get` does.
   */
  async sync(): Promise<void> {
    if (this.#lastMeasurement === undefined || Math.abs(this.#wallClockJumpMs()) > clockOffsetToleranceMs)
      return this.#measureCoalesced();
    if (this.#kv.clock.nowMs() - this.#lastMeasurement.measuredAtMs > refreshIntervalMs) {
      this.#measureCoalesced().catch(() => undefined);
    }
  }

  /** How far the local wall clock was set since the last measurement. */
  #wallClockJumpMs(): number {
    const { clock } = this.#kv;
    if (this.#lastMeasurement === undefined) return 0;
    return clock.wallMs() - this.#lastMeasurement.localWallMs - (clock.nowMs() - this.#lastMeasurement.measuredAtMs);
  }

  #measureCoalesced(): Promise<void> {
    return (this.#pendingMeasurement ??= this.#measure().finally(() => (this.#pendingMeasurement = undefined)));
  }

  async #measure(): Promise<void> {
    const { clock, access } = this.#kv;
    const sentMs = clock.nowMs();
    const leaderMs = await readNodeWallMs(access).catch((error: unknown) => {
      if (isTransient(error) || KvorumError.is(error, 'CLOSED')) throw error;
      // A node of 0.1.0 cannot report its clock.
      return clock.wallMs();
    });
    const [measuredAtMs, localWallMs] = [clock.nowMs(), clock.wallMs()];
    // The leader read its clock between the request and the response, so the offset lies in this interval.
    const [lowMs, highMs] = [leaderMs - localWallMs, leaderMs - localWallMs + measuredAtMs - sentMs];
    const isRight = lowMs <= clockOffsetToleranceMs && highMs >= -clockOffsetToleranceMs;
    this.#lastMeasurement = { measuredAtMs, localWallMs, offsetMs: isRight ? 0 : lowMs };
  }
}
