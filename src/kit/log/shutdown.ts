// The three stages in which a follower stops. A graceful close passes through them one by one. A lost lock or a
// permanent error reaches the last at once.

import type { Kvorum } from '../../client/index.js';

/** How long a closing follower may take to flush and commit after its grace period. */
const commitGraceMs = 2_000;

export class StagedShutdown {
  readonly #stageControllers = [new AbortController(), new AbortController(), new AbortController()] as const;
  /** No further handler may begin, and waits end. */
  readonly drainSignal: AbortSignal = this.#stageControllers[0].signal;
  /** The running handler is aborted. Those before it may still commit. */
  readonly handlerAbortSignal: AbortSignal = this.#stageControllers[1].signal;
  /** Nothing more is committed. */
  readonly endSignal: AbortSignal = this.#stageControllers[2].signal;

  /** Never rejects. Of several calls, the one with the earliest deadline decides. */
  async drain(clock: Kvorum['clock'], graceMs: number, reason: unknown): Promise<void> {
    const sleep = (ms: number): Promise<void> => clock.sleep(ms, { signal: this.endSignal }).catch(() => undefined);
    this.#stageControllers[0].abort(reason);
    if (graceMs > 0) await sleep(graceMs);
    this.#stageControllers[1].abort(reason);
    await sleep(commitGraceMs);
    this.end(reason);
  }

  end(reason: unknown): void {
    // The last stage comes first, so that a listener of an earlier one sees that no commit is possible.
    for (const stage of this.#stageControllers.toReversed()) stage.abort(reason);
  }

  /** Makes this shutdown reach each stage with `parent`, until the returned function is called. */
  linkToParent(parent: StagedShutdown): () => void {
    const unlinks = [parent.drainSignal, parent.handlerAbortSignal, parent.endSignal].map((signal, at) => {
      const follow = (): void => this.#stageControllers[at]?.abort(signal.reason);
      signal.addEventListener('abort', follow);
      if (signal.aborted) follow();
      return (): void => signal.removeEventListener('abort', follow);
    });
    return () => unlinks.forEach((unlink) => unlink());
  }
}
