// Retries a mirror's requests while a cluster is unreachable, and records the reason for progress reports.
// Only permanent errors stop the mirror.

import { KvorumError, type Entry, type Kvorum, type RangeOptions } from '../../client/index.js';

export interface MirrorEnv {
  nowMs(): number;
  pause(delayMs: number): Promise<unknown>;
  /** Calls `look` periodically until the returned function is called. */
  every(intervalMs: number, look: () => void): () => void;
}

/** One of the two clusters. */
type Side = 'source' | 'target';

/** Delay before a retry. */
const pauseMs = 500;

export class Outages {
  /** Which cluster is not responding and why, or `undefined` if both are. */
  trouble: string | undefined;
  private readonly env: MirrorEnv;

  constructor(env: MirrorEnv) {
    this.env = env;
  }

  /** Waits before a retry, or rethrows the error if it is permanent. */
  async outlast(who: Side, error: unknown): Promise<void> {
    const passes =
      KvorumError.is(error) &&
      error.code !== 'ABORTED' &&
      error.code !== 'CLOSED' &&
      (error.retryable || error.outcome !== 'none');
    if (!passes) throw error;
    this.trouble = `the ${who} is not responding: ${error.message}`;
    await this.env.pause(pauseMs);
  }

  /** Retries `ask` until it succeeds or fails permanently. */
  async untilAnswered<T>(who: Side, ask: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        const answer = await ask();
        this.trouble = undefined;
        return answer;
      } catch (error) {
        await this.outlast(who, error);
      }
    }
  }
}

/** Iterates over a range, resuming after the last key on a transient failure. */
export async function* entriesOf(
  outages: Outages,
  who: Side,
  client: Kvorum,
  range: RangeOptions,
): AsyncGenerator<Entry, void> {
  let { after } = range;
  for (;;) {
    try {
      for await (const entry of client.range({ ...range, after })) {
        yield entry;
        after = entry.key;
        outages.trouble = undefined;
      }
      return;
    } catch (error) {
      // A read without a fixed revision can continue at the current one.
      const isLate = KvorumError.is(error, 'COMPACTED') && range.revision === undefined;
      if (!isLate) await outages.outlast(who, error);
    }
  }
}
