// Identifies the callers that write little. Their writes may pass a backlog that others have caused.

import type { Millis } from '../env.js';

/** A caller is quiet while it writes less than this, measured over a second. */
const quietBytesPerSecond = 16_384;

export class QuietCallers {
  /** For each caller, the time until which its writes have used up the rate of a quiet caller. */
  private readonly busyUntilMsByCaller = new WeakMap<object, Millis>();

  /** Records a write, and returns whether its caller is still quiet. */
  record(caller: object, bytes: number, nowMs: Millis): boolean {
    const startMs = Math.max(nowMs, this.busyUntilMsByCaller.get(caller) ?? 0);
    const busyUntilMs = Math.min(startMs + (1_000 * bytes) / quietBytesPerSecond, nowMs + 2_000);
    this.busyUntilMsByCaller.set(caller, busyUntilMs);
    return busyUntilMs <= nowMs + 1_000;
  }
}
