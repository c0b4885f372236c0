// Keeps event-loop ticks short while connections arrive. libuv accepts one connection per tick, so a node whose ticks
// take 50 ms would accept 20 a second. After an accept, deferred work therefore waits for a tick without one, which
// shows that the kernel's queue is empty.

import type { Millis } from '../base/env.js';

/** Deferred work, which includes sending Raft's messages, waits at most this long plus one tick. */
export const acceptPhaseMsMax: Millis = 10;

export class AcceptPriority {
  /** The number of phases that left connections in the kernel's queue, less the number of those that emptied it. */
  pressure = 0;
  /** The work that waits for the end of the accept phase, in order. It is `undefined` outside such a phase. */
  private heldCallbacks: (() => void)[] | undefined;
  private hasNewConnection = false;
  /** Phases are as far apart as they are long, so that a flood of connections leaves half of the time to the rest. */
  private nextPhaseAtMs: Millis = -Infinity;

  onAccepted(): void {
    this.hasNewConnection = true;
    if (this.heldCallbacks !== undefined || performance.now() < this.nextPhaseAtMs) return;
    this.heldCallbacks = [];
    // The time counts from the end of this tick, which may still read the input of many open connections.
    setImmediate(() => this.continuePhase(performance.now()));
  }

  /** Like `setImmediate`, but waiting connections are accepted first. Callbacks keep their order. */
  defer(callback: () => void): void {
    setImmediate(this.runOrHold, callback);
  }

  private readonly runOrHold = (callback: () => void): void => {
    if (this.heldCallbacks === undefined) callback();
    else this.heldCallbacks.push(callback);
  };

  private continuePhase(startMs: Millis): void {
    const nowMs = performance.now();
    if (this.hasNewConnection && nowMs - startMs < acceptPhaseMsMax) {
      this.hasNewConnection = false;
      setImmediate(() => this.continuePhase(startMs));
      return;
    }
    this.pressure += this.hasNewConnection ? 1 : -1;
    const { heldCallbacks = [] } = this;
    this.heldCallbacks = undefined;
    this.nextPhaseAtMs = nowMs + Math.min(nowMs - startMs, acceptPhaseMsMax);
    for (const callback of heldCallbacks) callback();
  }
}

/** All listeners and nodes of a thread share its event loop, and therefore this instance. */
export const acceptPriority: AcceptPriority = new AcceptPriority();
