// Estimates the heartbeat round-trip time to one follower as a moving average. Only one heartbeat is timed at
// a time, and a lost one is abandoned when a later one gets a response.

/** The weight of a new measurement. */
const sampleWeight = 0.2;

export class RttEstimator {
  /** `undefined` before the first response. */
  smoothedMs: number | undefined;
  /** The heartbeat round that is being timed, or 0 if there is none. */
  private heartbeatRound = 0;
  private sentMs = 0;

  /** Records that a heartbeat was sent. Rounds start at 1. */
  onHeartbeatSent(round: number, nowMs: number): void {
    if (this.heartbeatRound !== 0) return;
    this.heartbeatRound = round;
    this.sentMs = nowMs;
  }

  /** Records a heartbeat response. Round 0 is ignored. */
  onResponse(round: number, nowMs: number): void {
    if (this.heartbeatRound === 0 || round < this.heartbeatRound) return;
    // A response to a later round means that the timed heartbeat was lost, so there is no sample.
    if (round === this.heartbeatRound) {
      const tookMs = nowMs - this.sentMs;
      this.smoothedMs =
        this.smoothedMs === undefined ? tookMs : this.smoothedMs + sampleWeight * (tookMs - this.smoothedMs);
    }
    this.heartbeatRound = 0;
  }
}
