// Runs the handlers of consecutive events of an event log in one transaction. Their writes commit together
// with the cursor, the stored position of the consumer (follower). The cursor never moves past an event whose
// handler has failed.

import { KvorumError } from '../../base/errors.js';
import type { Kvorum, TransactionScope } from '../../client/index.js';
import { controlOf, type DetachedCommit } from '../../client/internal.js';
import { isTransient, sendUntilKnown } from '../common/commit.js';
import type { HandlerContext } from '../common/context.js';
import { errorRecordOf } from '../common/errors.js';
import { deriveIdsFrom } from '../common/ids.js';
import { kitLimits } from '../common/limits.js';
import { cursorMove, writeCursor, type CursorState } from './cursors.js';
import type { PageEvent } from './event-reader.js';
import { HandlerScope, unawaitedError } from './handler-scope.js';
import type { Cursor, EventRecord } from './layout.js';
import type { FollowOptions } from './types.js';

const batchOperationsMax = 5_000;
const batchBytesMax = 1_024 * 1_024;

export interface BatchWork {
  readonly kv: Kvorum;
  /** A handler's `ctx.id` is this prefix followed by the event's id. */
  readonly idPrefix: string;
  readonly timeoutMs: number;
  readonly flush: FollowOptions['flush'];
  /** Runs before the handlers of each batch. */
  prepare?(events: readonly PageEvent[], signal: AbortSignal): Promise<void>;
  handle(record: EventRecord, position: string, context: HandlerContext): unknown;
}

interface Failure {
  readonly event: PageEvent;
  readonly error: unknown;
}

/**
 * `moved`: the cursor was written, with `failure` as its blocking event if there is one. `revision` is that
 * of the commit, if it covered events. `retry`: nothing was written, and the next batch should have at most `size` events.
 */
export type BatchOutcome =
  | {
      readonly kind: 'moved';
      readonly cursor: Cursor;
      readonly failure: Failure | undefined;
      readonly revision?: number;
    }
  | { readonly kind: 'retry'; readonly size: number };

/** The cursor after `event` has failed. */
export function blockedCursor(cursor: Cursor, { event, error }: Failure, nowMs: number): Cursor {
  const { id, type, position } = event;
  const earlier = cursor.blocked?.position === position ? cursor.blocked : undefined;
  const [attempts, sinceMs] = [(earlier?.attempts ?? 0) + 1, earlier?.sinceMs ?? Math.floor(nowMs)];
  const blocked = { id, type, position, error: errorRecordOf(error), attempts, sinceMs };
  return { kind: cursor.kind, position: cursor.position, types: cursor.types, blocked };
}

export class Batch {
  readonly #work: BatchWork;
  readonly #state: CursorState;
  readonly #events: readonly [PageEvent, ...PageEvent[]];
  /** Aborts when the follower loses its lock or is closed. */
  readonly #signal: AbortSignal;
  /** The scope of each handler that succeeded, by the index of its event. */
  readonly #scopes = new Map<number, HandlerScope>();
  /** The number of events that the commit covers. */
  #count = 0;
  #failure: Failure | undefined;

  constructor(
    work: BatchWork,
    state: CursorState,
    events: readonly [PageEvent, ...PageEvent[]],
    signal: AbortSignal,
  ) {
    this.#work = work;
    this.#state = state;
    this.#events = events;
    this.#signal = signal;
  }

  async run(): Promise<BatchOutcome> {
    const { kv, flush } = this.#work;
    const signal = this.#signal;
    await this.#work.prepare?.(this.#events, signal);
    let commit: DetachedCommit;
    try {
      const options = { attemptsMax: 1, timeoutMs: kitLimits.delayMsMax, signal };
      commit = await kv.transact((tx) => this.#handleAll(tx), options);
    } catch (error) {
      // The revision that the handlers read was compacted meanwhile.
      return KvorumError.is(error, 'CONFLICT') ? this.#halved() : this.#rejected(error);
    }
    if (this.#count === 0 && this.#failure !== undefined) return this.#block(this.#failure.error);
    try {
      if (flush !== undefined && this.#scopes.size > 0)
        await this.#limited('flush', (controller) => flush({ signal: controller.signal }));
    } catch (error) {
      signal.throwIfAborted();
      return this.#count > 1 ? { kind: 'retry', size: 1 } : this.#block(error);
    }
    const [late] = [...this.#scopes].find(([, scope]) => scope.isUsedLate) ?? [];
    if (late !== undefined) return late > 0 ? { kind: 'retry', size: late } : this.#block(unawaitedError());
    return this.#commit(commit);
  }

  async #handleAll(tx: TransactionScope): Promise<DetachedCommit> {
    const control = controlOf(tx);
    for (const event of this.#events) {
      const rollBack = control.savepoint();
      const isFirstHandler = this.#scopes.size === 0;
      try {
        await this.#handle(tx, event);
      } catch (error) {
        this.#signal.throwIfAborted();
        rollBack();
        this.#failure = { event, error };
        break;
      }
      const { operations, bytes, expectations } = control.size();
      // A compare from `tx.expect()` does not see the writes of earlier handlers in the batch, so an event
      // whose handler uses one gets a commit of its own.
      if (expectations > 0 && !isFirstHandler) {
        rollBack();
        this.#scopes.delete(this.#count);
        break;
      }
      this.#count++;
      if (expectations > 0 || operations >= batchOperationsMax || bytes >= batchBytesMax) break;
    }
    return control.detach();
  }

  async #handle(shared: TransactionScope, { id: eventId, position, record }: PageEvent): Promise<void> {
    if (record === undefined) return;
    if (record instanceof KvorumError) throw record;
    const { blocked } = this.#state.cursor;
    const attempt = blocked?.position === position ? blocked.attempts + 1 : 1;
    const [tx, id] = [new HandlerScope(shared), this.#work.idPrefix + eventId];
    deriveIdsFrom(tx, id);
    try {
      await this.#limited('the handler', (controller) =>
        this.#work.handle(record, position, {
          tx,
          id,
          attempt,
          // A getter, because Node creates the signal on first use, and that costs more than a typical
          // handler.
          get signal() {
            return controller.signal;
          },
        }),
      );
    } catch (error) {
      await tx.close(false);
      throw error;
    }
    await tx.close(true);
    if (tx.isUsedLate) throw unawaitedError();
    this.#scopes.set(this.#count, tx);
  }

  /** Runs `fn`, and stops waiting for it at the time limit or when the follower stops. */
  async #limited(what: string, fn: (controller: AbortController) => unknown): Promise<void> {
    const { kv, timeoutMs } = this.#work;
    this.#signal.throwIfAborted();
    const controller = new AbortController();
    const result = fn(controller);
    if (typeof (result as { then?: unknown } | null | undefined)?.then !== 'function') return;
    let fail: (error: unknown) => void = () => undefined;
    const ended = new Promise<never>((_, reject) => {
      fail = (error) => {
        reject(error instanceof Error ? error : new Error(String(error)));
        controller.abort(error);
      };
    });
    const onAbort = (): void => fail(this.#signal.reason);
    const cancel = kv.clock.setTimer(timeoutMs, () =>
      fail(
        new KvorumError('TIMEOUT', `${what} did not finish within ${timeoutMs} ms`, {
          details: { timeoutMs },
        }),
      ),
    );
    this.#signal.addEventListener('abort', onAbort);
    if (this.#signal.aborted) onAbort();
    try {
      await Promise.race([result, ended]);
    } finally {
      cancel();
      this.#signal.removeEventListener('abort', onAbort);
    }
  }

  async #commit(commit: DetachedCommit): Promise<BatchOutcome> {
    const { kv } = this.#work;
    const { kind, types, position } = this.#state.cursor;
    const moved = { kind, types, position: this.#events[this.#count - 1]?.position ?? position };
    const failure = this.#failure;
    const cursor = failure === undefined ? moved : blockedCursor(moved, failure, kv.clock.wallMs());
    try {
      const { response } = await sendUntilKnown(
        kv,
        () => commit(cursorMove(this.#state, cursor)),
        this.#signal,
      );
      if (response.succeeded) return { kind: 'moved', cursor, failure, revision: response.revision };
      if (!response.unmet) return this.#halved();
    } catch (error) {
      return this.#rejected(error);
    }
    return this.#rejected(
      new KvorumError('CONFLICT', 'a compare that the handler passed to tx.expect() does not hold'),
    );
  }

  /** Finds the event whose writes the store rejects, by halving the batch until that event is alone. */
  async #rejected(error: unknown): Promise<BatchOutcome> {
    this.#signal.throwIfAborted();
    const isUnknown = KvorumError.is(error) && error.outcome !== 'none';
    if (isUnknown || isTransient(error) || KvorumError.is(error, 'CLOSED')) throw error;
    return this.#count > 1 ? this.#halved() : this.#block(error);
  }

  #halved(): BatchOutcome {
    return { kind: 'retry', size: Math.max(1, Math.floor(this.#count / 2)) };
  }

  /** Records the failure of the first event, without any handler's writes. */
  async #block(error: unknown): Promise<BatchOutcome> {
    const { kv } = this.#work;
    const failure = { event: this.#events[0], error };
    const cursor = blockedCursor(this.#state.cursor, failure, kv.clock.wallMs());
    const isWritten = await writeCursor(kv, this.#state, cursor, this.#signal);
    return isWritten ? { kind: 'moved', cursor, failure } : { kind: 'retry', size: 1 };
  }
}
