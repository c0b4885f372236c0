// What a mirror does while a cluster cannot be reached: it waits, and says so. Only what will not pass by
// itself ends it.

import { KvorumError, type Entry, type Kvorum, type RangeOptions } from '../../client/index.js';

export interface MirrorEnv {
  nowMs(): number;
  pause(delayMs: number): Promise<unknown>;
  /** Calls `look` again and again, until what it returns is called. */
  every(intervalMs: number, look: () => void): () => void;
}

/** One of the two clusters. */
type Side = 'source' | 'target';

/** Before a cluster is asked again that has just failed to answer. */
const pauseMs = 500;

export class Outages {
  /** Who does not answer, and why; `undefined`: all do. */
  trouble: string | undefined;
  private readonly env: MirrorEnv;

  constructor(env: MirrorEnv) {
    this.env = env;
  }

  /** Resolves when it is time to ask again; throws the error where that would not help. */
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

  /** `ask`, again and again until it is answered. */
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

/** The entries of a range one by one, however long that takes and whoever fails meanwhile. */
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
      // At no fixed revision it goes on with what is there now.
      const isLate = KvorumError.is(error, 'COMPACTED') && range.revision === undefined;
      if (!isLate) await outages.outlast(who, error);
    }
  }
}
