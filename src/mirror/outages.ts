// Retries a mirror's requests while a cluster is unreachable, and records the reason for progress reports.
// Only permanent errors stop the mirror.

import { setTimeout as sleep } from 'node:timers/promises';
import { KvorumError, type Entry, type Kvorum, type RangeOptions } from '../client/index.js';

export interface MirrorEnv {
  nowMs(): number;
  sleep(delayMs: number): Promise<unknown>;
  /** Calls `callback` periodically until the returned function is called. */
  setInterval(intervalMs: number, callback: () => void): () => void;
}

/** One of the two clusters. */
export type MirrorSide = 'source' | 'target';

/** Delay before a retry. */
const retryDelayMs = 500;

export class OutageRetrier {
  /** Which cluster is not responding and why, or `undefined` if both are. */
  outageMessage: string | undefined;
  private readonly env: MirrorEnv;

  constructor(env: MirrorEnv) {
    this.env = env;
  }

  /** Waits before a retry, or rethrows the error if it is permanent. */
  async waitIfTransient(side: MirrorSide, error: unknown): Promise<void> {
    const isTransient =
      KvorumError.is(error) &&
      error.code !== 'ABORTED' &&
      error.code !== 'CLOSED' &&
      (error.retryable || error.outcome !== 'none');
    if (!isTransient) throw error;
    this.outageMessage = `the ${side} is not responding: ${error.message}`;
    await this.env.sleep(retryDelayMs);
  }

  /** Retries `request` until it succeeds or fails permanently. */
  async retry<T>(side: MirrorSide, request: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        const response = await request();
        this.outageMessage = undefined;
        return response;
      } catch (error) {
        await this.waitIfTransient(side, error);
      }
    }
  }
}

/** Iterates over a range, resuming after the last key on a transient failure. */
export async function* scanWithRetries(
  outages: OutageRetrier,
  side: MirrorSide,
  client: Kvorum,
  range: RangeOptions,
): AsyncGenerator<Entry, void> {
  let { after } = range;
  for (;;) {
    try {
      for await (const entry of client.range({ ...range, after })) {
        yield entry;
        after = entry.key;
        outages.outageMessage = undefined;
      }
      return;
    } catch (error) {
      // If the caller did not fix a revision, a read whose revision was compacted can continue at the current
      // revision.
      const isLate = KvorumError.is(error, 'COMPACTED') && range.revision === undefined;
      if (!isLate) await outages.waitIfTransient(side, error);
    }
  }
}

/** The real clock and timers. */
export const systemEnv: MirrorEnv = {
  nowMs: () => performance.now(),
  sleep: (delayMs) => sleep(delayMs),
  setInterval: (intervalMs, callback) => {
    const timer = setInterval(callback, intervalMs);
    return () => clearInterval(timer);
  },
};
