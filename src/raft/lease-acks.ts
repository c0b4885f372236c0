// Tracks, on the leader, when a follower's lease promise starts (its promise not to help elect another
// leader; see lease.ts). The promise counts from when the heartbeat was sent, never from when the response
// arrived ("start + election timeout / clock drift bound", dissertation §6.4.1). Only one heartbeat is
// tracked at a time, so the state has constant size.

export class LeasePromiseTracker {
  /**
   * The time from which the follower's promise is counted: the send time of the latest heartbeat known to
   * have been sent before the promise was made.
   */
  promiseStartMs = -Infinity;
  /**
   * The last heartbeat round that was tracked. A resend of that round is not tracked, because the response
   * could belong to the first copy.
   */
  private heartbeatRound = 0;
  private sentMs = 0;
  private isAckAwaited = false;

  onHeartbeatSent(round: number, nowMs: number): void {
    if (this.isAckAwaited || round <= this.heartbeatRound) return;
    this.heartbeatRound = round;
    this.sentMs = nowMs;
    this.isAckAwaited = true;
  }

  /** Records a response to `round` that carries a long enough promise. */
  recordPromise(round: number): void {
    if (!this.isAckAwaited || round < this.heartbeatRound) return;
    this.promiseStartMs = this.sentMs;
    this.isAckAwaited = false;
  }
}
