// The wait of a call for its turn on a key, behind other calls of the same client. Updates, indexed writes and conflicting
// transactions share it. Each of them decides who may wait, and who goes next.

import { KvorumError } from '../../base/errors.js';
import type { ClientEngine } from '../engine/engine.js';
import { WaitScope } from './wait-scope.js';

/** The waiters of one key, in the order of their turns. */
export class KeyWaiters<Detail = undefined> {
  /** Each function ends its wait, and removes itself. */
  readonly #detailByStart = new Map<() => void, Detail>();

  get size(): number {
    return this.#detailByStart.size;
  }

  /** Resolves with `undefined` when the call has its turn, or with the error that ended `scope` before that. */
  wait(engine: ClientEngine, scope: WaitScope, detail: Detail): Promise<KvorumError | undefined> {
    return new Promise((resolve) => {
      const end = (error?: KvorumError): void => {
        if (!this.#detailByStart.delete(end)) return;
        engine.endCallerWait();
        resolve(error);
      };
      this.#detailByStart.set(end, detail);
      engine.beginCallerWait();
      scope.onEnd(end);
    });
  }

  details(): Iterable<Detail> {
    return this.#detailByStart.values();
  }

  /** Gives the first waiter its turn. Returns false if there is none. */
  startNext(): boolean {
    const [start] = this.#detailByStart.keys();
    start?.();
    return start !== undefined;
  }

  /** Moves the matching waiters to the front, and returns whether there are any. */
  promote(matches: (detail: Detail) => boolean): boolean {
    const others = [...this.#detailByStart].filter(([, detail]) => !matches(detail));
    if (others.length === this.size) return false;
    for (const [start, detail] of others) {
      this.#detailByStart.delete(start);
      this.#detailByStart.set(start, detail);
    }
    return true;
  }
}

export interface CallLimits {
  readonly deadlineMs: number;
  readonly signal: AbortSignal | undefined;
}

export interface CallEnding {
  /** Builds the error that ends the call, from a reason such as "the call was aborted". */
  errorOf(code: KvorumError['code'], reason: string, cause?: unknown): KvorumError;
  /** Ends the scope, now or soon. */
  onDeadline(): void;
}

/** Ends `scope` when the signal aborts, the client is closed or the deadline passes. Closing the scope cancels that. */
export function limitScope(
  engine: ClientEngine,
  scope: WaitScope,
  { deadlineMs, signal }: CallLimits,
  ending: CallEnding,
): void {
  scope.endOnAbort(signal, (cause) => ending.errorOf('ABORTED', 'the call was aborted', cause));
  scope.onClose(
    engine.setDeadline(deadlineMs, (isClosed) =>
      isClosed ? scope.stop(ending.errorOf('CLOSED', 'the client was closed')) : ending.onDeadline(),
    ),
  );
}

export interface TurnOptions extends CallLimits {
  readonly timeoutMs: number;
  /** Completes "while …" in the errors. */
  readonly activity: string;
  /** May name a better cause of a timeout than the wait itself. */
  readonly explainTimeout?: () => KvorumError | undefined;
}

/** Like `KeyWaiters.wait`, for a call that has sent nothing yet. */
export async function waitForTurn<Detail>(
  engine: ClientEngine,
  waiters: KeyWaiters<Detail>,
  detail: Detail,
  options: TurnOptions,
): Promise<KvorumError | undefined> {
  const { timeoutMs, activity, explainTimeout } = options;
  const scope = new WaitScope();
  const errorOf: CallEnding['errorOf'] = (code, reason, cause) =>
    new KvorumError(code, `${reason} while ${activity}; nothing was changed`, { cause });
  const onDeadline = (): void =>
    scope.stop(explainTimeout?.() ?? errorOf('TIMEOUT', `timed out after ${timeoutMs} ms`));
  limitScope(engine, scope, options, { errorOf, onDeadline });
  try {
    return await waiters.wait(engine, scope, detail);
  } finally {
    scope.close();
  }
}
