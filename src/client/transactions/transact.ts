// Implements `transact`: runs the caller's function repeatedly until an attempt commits, the deadline passes
// or the signal aborts. It never retries a commit that may have taken effect, and sends nothing once the call
// has ended.

import { randomPause } from '../clock.js';
import { KvorumError } from '../../base/errors.js';
import type { ClientEngine } from '../engine/engine.js';
import { WaitScope } from '../wait-scope.js';
import { Attempt, type ChangedKey, type TransactCalls } from './attempt.js';
import type { TransactionFunction, TransactResult } from './types.js';

export interface TransactBounds {
  readonly timeoutMs: number;
  readonly attemptsMax: number;
  readonly signal: AbortSignal | undefined;
}

export async function transact<T>(
  fn: TransactionFunction<T>,
  engine: ClientEngine,
  calls: TransactCalls,
  { timeoutMs, attemptsMax, signal }: TransactBounds,
): Promise<TransactResult<T>> {
  const deadlineMs = engine.nowMs() + timeoutMs;
  const waitScope = new WaitScope();
  waitScope.endWith(signal, (cause) => uncommittedError('ABORTED', 'the call was aborted', cause));
  const timeoutError = (): KvorumError => uncommittedError('TIMEOUT', `it did not finish within ${timeoutMs} ms`);
  const call = { engine, calls, waitScope, deadlineMs, timeoutError };
  let attempt = new Attempt(call);
  const cancelDeadline = engine.setDeadline(deadlineMs, (isClosed) => {
    if (isClosed) waitScope.stop(uncommittedError('CLOSED', 'the client was closed'));
    // If a read is pending, let it end the call: it has the same deadline, and its error says why the cluster
    // did not respond.
    else if (!attempt.isReading) waitScope.stop(timeoutError());
    else attempt.expireWithNextRead();
  });
  try {
    for (let attempts = 1; ; attempts++) {
      const isLast = attempts >= attemptsMax;
      const done = await attempt.run(fn, isLast);
      // The commit is not raced against the deadline, because only the request's own error shows whether the
      // commit may have taken effect.
      const { revision, changed = [] } = done === undefined ? {} : await attempt.commit(isLast);
      if (done !== undefined && revision !== undefined) return { result: done.result, revision };
      if (isLast) throw tooManyConflicts(attemptsMax, changed);
      await waitScope.race(randomPause(engine, 0, Math.min(2 ** attempts, 200)));
      attempt = new Attempt(call);
    }
  } finally {
    cancelDeadline();
    waitScope.close();
  }
}

function uncommittedError(code: 'ABORTED' | 'TIMEOUT' | 'CLOSED', reason: string, cause?: unknown): KvorumError {
  const details = { operation: 'transact' };
  return new KvorumError(code, `transact: ${reason}; nothing was changed`, { details, cause });
}

function tooManyConflicts(attempts: number, changed: readonly ChangedKey[]): KvorumError {
  const names = changed.map(({ key, readRevision, revision }) => `${key} (read at ${readRevision}, now ${revision})`);
  const what = names.length === 0 ? 'a range that it read' : names.join(', ');
  const message = `transact: conflicted with other writes ${attempts} times, most recently on ${what}; nothing was changed`;
  return new KvorumError('CONFLICT', message, { details: { operation: 'transact', attempts, changed } });
}
