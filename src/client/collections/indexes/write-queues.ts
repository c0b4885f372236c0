// Runs one client's indexed writes of a record in the order of their calls. Each is a transaction of its own, so a later
// one could otherwise commit first, and be overwritten by the retry of an earlier one.

import type { ByteString } from '../../../base/bytes.js';
import { KvorumError } from '../../../base/errors.js';
import * as check from '../../arguments.js';
import { withKeyContext } from '../../call-errors.js';
import type { ClientEngine } from '../../engine/engine.js';
import { refusalError } from '../../engine/failures.js';
import { queuedUpdateCallsMax } from '../../engine/limits.js';
import type { CallOptions } from '../../options.js';
import { timeLeftMs, WaitScope } from '../../wait-scope.js';
import { WriteQueue, type TtlChange } from './write-queue.js';

export interface QueuedWrite extends CallOptions {
  /** Names the call in errors. */
  readonly operation: string;
  readonly key: ByteString;
  /** The size of the value that the write holds while it waits. */
  readonly bytes: number;
  /** Set if the write changes only the record's TTL. */
  readonly ttlChange?: TtlChange;
}

/** What a write gets when it may run. */
export interface WriteTurn {
  readonly queue: WriteQueue;
  readonly position: number;
  timeLeftMs(): number;
  /** Resolves when the running changes of the TTL have ended. There must be some. */
  waitForTtlChanges(): Promise<void>;
}

const waitingBytesMax = 256 * 1_048_576;

export class WriteQueues {
  readonly #engine: ClientEngine;
  readonly #defaultTimeoutMs: number;
  /** Only keys with a running write have a queue. */
  readonly #queuesByKey = new Map<ByteString, WriteQueue>();
  #waiterCount = 0;
  #waitingBytes = 0;

  constructor(engine: ClientEngine, defaultTimeoutMs: number) {
    this.#engine = engine;
    this.#defaultTimeoutMs = defaultTimeoutMs;
  }

  /** Calls `send` when the earlier writes of the key have ended or, if they only change its TTL, have begun. */
  async run<T>(write: QueuedWrite, send: (turn: WriteTurn) => Promise<T>): Promise<T> {
    const { key, operation, ttlChange } = write;
    const timeoutMs = check.checkTimeout(write.timeoutMs, this.#defaultTimeoutMs);
    const deadlineMs = this.#engine.nowMs() + timeoutMs;
    const queue = this.#queuesByKey.get(key) ?? new WriteQueue();
    this.#queuesByKey.set(key, queue);
    const position = queue.takePosition();
    let hasWaited = false;
    const leftMs = (): number => (hasWaited ? timeLeftMs(deadlineMs, this.#engine.nowMs()) : timeoutMs);
    const waitAmong = async (waiters: Set<() => void>): Promise<void> => {
      // A write that was admitted to the queue is not refused in favour of later ones.
      const limitError = hasWaited ? undefined : this.#findLimitError(write);
      hasWaited = true;
      const error = limitError ?? (await this.#wait(waiters, write, timeoutMs, deadlineMs));
      if (error !== undefined) throw withKeyContext(operation, key, error);
    };
    const waitForTtlChanges = (): Promise<void> => waitAmong(queue.ttlWaiters);
    if (!queue.tryTakeTurn()) await waitAmong(queue.waiters);
    let hasTurn = true;
    try {
      if (ttlChange !== undefined) {
        if (queue.isBlockedByTtlChanges(ttlChange)) await waitForTtlChanges();
        queue.onTtlChangeStarted(ttlChange);
        queue.passTurn();
        hasTurn = false;
      }
      return await send({ queue, position, timeLeftMs: leftMs, waitForTtlChanges });
    } finally {
      if (hasTurn) queue.passTurn();
      else queue.onTtlChangeEnded();
      if (queue.isIdle) this.#queuesByKey.delete(key);
    }
  }

  #findLimitError({ bytes }: QueuedWrite): KvorumError | undefined {
    if (this.#waiterCount < queuedUpdateCallsMax && this.#waitingBytes + bytes <= waitingBytesMax) return undefined;
    const message = `${this.#waiterCount} indexed writes of this client with ${this.#waitingBytes} bytes are already queued, and the limits are ${queuedUpdateCallsMax} and ${waitingBytesMax}; wait for some to finish`;
    return refusalError(message, { details: { writesWaitingMax: queuedUpdateCallsMax, waitingBytesMax } });
  }

  /** Resolves with `undefined` when the write may run, or with the error that ended its wait. */
  #wait(
    waiters: Set<() => void>,
    write: QueuedWrite,
    timeoutMs: number,
    deadlineMs: number,
  ): Promise<KvorumError | undefined> {
    const { signal, bytes } = write;
    const engine = this.#engine;
    const scope = new WaitScope();
    const errorOf = (code: 'ABORTED' | 'CLOSED' | 'TIMEOUT', what: string, cause?: unknown): KvorumError =>
      new KvorumError(code, `${what} while the write waited for earlier ones of the record; nothing was changed`, {
        cause,
      });
    scope.endOnAbort(check.checkSignal(signal), (cause) => errorOf('ABORTED', 'the call was aborted', cause));
    const cancelDeadline = engine.setDeadline(deadlineMs, (isClosed) =>
      scope.stop(isClosed ? errorOf('CLOSED', 'the client was closed') : errorOf('TIMEOUT', `${timeoutMs} ms passed`)),
    );
    return new Promise((resolve) => {
      const end = (error?: KvorumError): void => {
        waiters.delete(end);
        this.#waiterCount--;
        this.#waitingBytes -= bytes;
        cancelDeadline();
        scope.close();
        engine.endCallerWait();
        resolve(error);
      };
      waiters.add(end);
      this.#waiterCount++;
      this.#waitingBytes += bytes;
      engine.beginCallerWait();
      scope.onEnd(end);
    });
  }
}
