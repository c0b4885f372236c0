// Detects an event that ends every process which handles it. Such a handler cannot record an error, so a process
// counts itself in the cursor's `starts` before its first batch, and any progress or error clears the count. A
// process that stops for another reason takes its count back.

import { KvorumError } from '../../base/errors.js';
import type { Kvorum } from '../../client/index.js';
import { retryUntilResponse } from '../common/commit.js';
import { blockedCursor } from './batch.js';
import { sendCursorUpdate, type CursorState } from './cursors.js';
import type { PageEvent } from './event-reader.js';

/**
 * How many times in a row a lost lock is blamed on the cluster. After that, the likely cause is a handler that blocks
 * the event loop.
 */
const toleratedLockLossesMax = 2;

export class CrashMarker {
  readonly #kv: Kvorum;
  /** The cursor as it was before this process counted itself, with the `modRevision` of that write. */
  #cursorBeforeMark: CursorState | undefined;
  #lockLossCount = 0;

  constructor(kv: Kvorum) {
    this.#kv = kv;
  }

  /** `event` is the first after the cursor. */
  async markAttempt(state: CursorState, event: PageEvent, signal: AbortSignal): Promise<void> {
    const kv = this.#kv;
    const { starts = 0 } = state.cursor;
    const message = `${starts} processes in a row ended or lost their lock while handling this event`;
    const failure = { event, error: new KvorumError('LOCK_LOST', message) };
    const cursor = starts < 2 ? state.cursor : blockedCursor(state.cursor, failure, kv.clock.wallMs());
    const marked = { ...cursor, starts: starts + 1 };
    const { response } = await retryUntilResponse(kv, () => sendCursorUpdate(kv, state, marked, { signal }), signal);
    if (response.succeeded) this.#cursorBeforeMark = { ...state, modRevision: response.revision };
  }

  /** Called after a commit that has cleared the count. */
  onProgress(): void {
    this.#cursorBeforeMark = undefined;
    this.#lockLossCount = 0;
  }

  onLockLost(): void {
    if (this.#cursorBeforeMark !== undefined && ++this.#lockLossCount > toleratedLockLossesMax)
      this.#cursorBeforeMark = undefined;
  }

  /** Takes the count back, unless the cursor has changed since. It may be called again after an error. */
  async clearMark(options: { readonly timeoutMs?: number; readonly signal?: AbortSignal }): Promise<void> {
    const state = this.#cursorBeforeMark;
    if (state === undefined) return;
    await sendCursorUpdate(this.#kv, state, state.cursor, options);
    if (this.#cursorBeforeMark === state) this.#cursorBeforeMark = undefined;
  }
}
