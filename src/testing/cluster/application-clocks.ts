// The clocks that a test cluster's clients show as `kv.clock`, which `skip` moves ahead. The engines keep their own
// clocks: after a jump they would assume that the machine was suspended, and give up their leases.

import type { ClientClock } from '../../client/runtime/clock-types.js';
import { createClientClock } from '../../client/runtime/clock.js';
import type { ClientEngine } from '../../client/engine/engine.js';

export class ApplicationClocks {
  /** The total of all skips. */
  skippedMs = 0;
  /** Added to the wall clocks, which otherwise start at 0. */
  wallOffsetMs = 0;
  /** For each pending timer, a function that sets it again after a skip. */
  private readonly rescheduleCallbacks = new Set<() => void>();

  create(engine: ClientEngine): ClientClock {
    return createClientClock({
      nowMs: () => engine.nowMs() + this.skippedMs,
      wallMs: () => engine.wallMs() + this.skippedMs + this.wallOffsetMs,
      randomId: () => engine.randomId(),
      randomBytes: (length) => engine.randomBytes(length),
      beginCallerWait: () => engine.beginCallerWait(),
      endCallerWait: () => engine.endCallerWait(),
      setDeadline: (atMs, done) => this.setDeadline(engine, atMs, done),
    });
  }

  skip(ms: number): void {
    this.skippedMs += ms;
    for (const reset of this.rescheduleCallbacks) reset();
  }

  private setDeadline(engine: ClientEngine, atMs: number, done: (isClosed: boolean) => void): () => void {
    const set = (): (() => void) =>
      engine.setDeadline(atMs - this.skippedMs, (isClosed) => {
        this.rescheduleCallbacks.delete(reset);
        done(isClosed);
      });
    let cancel = set();
    const reset = (): void => {
      cancel();
      cancel = set();
    };
    this.rescheduleCallbacks.add(reset);
    return () => {
      this.rescheduleCallbacks.delete(reset);
      cancel();
    };
  }
}
