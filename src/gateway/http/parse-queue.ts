// Parses large request bodies one at a time. After each body it pauses for as long as the parsing took, so
// that other work can run. The largest bodies take over 100 ms to parse, so several at once could delay
// heartbeats enough to cause an election.

import { KvorumError } from '../../base/errors.js';
import type { ApiRequest } from '../../base/http.js';
import type { BackendEnv } from '../backend.js';

/** A smaller body is parsed at once, in a few milliseconds at most. */
export const largeBodyBytes = 32 * 1_024;

/**
 * Returns a signal that aborts the write of a large body when its caller disconnects. Otherwise that memory
 * would be unbounded: the node's buffer budget stops counting the body at the disconnect, and the client
 * engine's limit does not count a write that still waits for the lease of its `ttlMs`.
 */
export function disconnectSignal(request: ApiRequest, body: Uint8Array): AbortSignal | undefined {
  return body.length < largeBodyBytes ? undefined : request.signal;
}

export class ParseQueue {
  private readonly env: Pick<BackendEnv, 'clock' | 'timers'>;
  /** At most one per connection. Their bodies count towards the shared buffer budget. */
  private readonly waiters = new Set<() => void>();
  private isYielding = false;

  constructor(env: Pick<BackendEnv, 'clock' | 'timers'>) {
    this.env = env;
  }

  /** Settles as `parse` does. If the signal aborts first, it rejects with `ABORTED` and frees the body. */
  run<T>(parse: () => T, signal: AbortSignal): Promise<T> {
    return new Promise((resolve, reject) => {
      const abort = (): void => {
        this.waiters.delete(start);
        reject(new KvorumError('ABORTED', 'the request ended before its body was parsed; retry'));
      };
      const start = (): void => {
        signal.removeEventListener('abort', abort);
        resolve(new Promise((parsed) => parsed(parse())));
      };
      if (signal.aborted) return abort();
      signal.addEventListener('abort', abort);
      this.waiters.add(start);
      if (!this.isYielding) this.runNext();
    });
  }

  private runNext(): void {
    const { clock, timers } = this.env;
    const [start] = this.waiters;
    this.isYielding = start !== undefined;
    if (start === undefined) return;
    this.waiters.delete(start);
    const startedMs = clock.nowMs();
    start();
    // If other work uses up the pause, the timer fires before any socket is read. `defer` waits for that read.
    timers.set(Math.ceil(clock.nowMs() - startedMs), () => timers.defer(() => this.runNext()));
  }
}
