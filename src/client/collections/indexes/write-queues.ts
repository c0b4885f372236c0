// Runs one client's indexed writes of a record in the order of their calls. Each is a transaction of its own, so a later
// one could otherwise commit first, and be overwritten by the retry of an earlier one.

import type { ByteString } from '../../../base/bytes.js';
import { KvorumError } from '../../../base/errors.js';
import * as check from '../../arguments.js';
import { withKeyContext } from '../../calls/call-errors.js';
import type { ClientEngine } from '../../engine/engine.js';
import { queuedUpdateCallsMax } from '../../engine/limits.js';
import { refusalError } from '../../engine/failures.js';
import { waitForTurn, type KeyWaiters } from '../../calls/key-waiters.js';
import type { CallOptions } from '../../options.js';
import { timeLeftMs } from '../../calls/wait-scope.js';
import { WriteQueue, type DryRun, type DryRunCount, type TtlChange } from './write-queue.js';

export interface QueuedWrite extends CallOptions {
  /** Names the call in errors. */
  readonly operation: string;
  readonly key: ByteString;
  /** Set if the write changes only the record's TTL. */
  readonly ttlChange?: TtlChange;
}

export interface WriteTurn {
  readonly queue: WriteQueue;
  timeLeftMs(): number;
  /** Resolves when the running changes of the TTL have ended. There must be some. */
  waitForTtlChanges(): Promise<void>;
}

export interface WriteSteps<T> {
  /** Called when the write has its turn. */
  send(): Promise<T>;
  readonly dryRun?: DryRun;
}

/** A dry run can have several requests pending, and must not cause other calls to be refused at `requestsMax`. */
const dryRunShare = 1 / 4;

const waitActivity = 'the write waited for earlier ones of the record';

export class WriteQueues {
  readonly #engine: ClientEngine;
  readonly #defaultTimeoutMs: number;
  /** Only keys with a running write have a queue. */
  readonly #queuesByKey = new Map<ByteString, WriteQueue>();
  readonly #dryRuns: DryRunCount;
  #waiterCount = 0;

  constructor(engine: ClientEngine, defaultTimeoutMs: number) {
    this.#engine = engine;
    this.#defaultTimeoutMs = defaultTimeoutMs;
    this.#dryRuns = { count: 0, countMax: engine.limits.requestsMax * dryRunShare };
  }

  /** Sends the write when the earlier ones of the key have ended or, if they only change its TTL, have begun. */
  async run<T>(write: QueuedWrite, plan: (turn: WriteTurn) => WriteSteps<T>): Promise<T> {
    const { key, operation, ttlChange } = write;
    const engine = this.#engine;
    const timeoutMs = check.checkTimeout(write.timeoutMs, this.#defaultTimeoutMs);
    const limits = { timeoutMs, deadlineMs: engine.nowMs() + timeoutMs, signal: check.checkSignal(write.signal) };
    const queue = this.#queuesByKey.get(key) ?? new WriteQueue(this.#dryRuns);
    this.#queuesByKey.set(key, queue);
    let hasWaited = false;
    const explainTimeout = (): KvorumError | undefined => engine.findOutageError(timeoutMs);
    const waitAmong = async <Detail>(waiters: KeyWaiters<Detail>, detail: Detail): Promise<void> => {
      // A write that was admitted to the queue is not refused in favour of later ones.
      if (!hasWaited) this.#checkLimit(write);
      hasWaited = true;
      this.#waiterCount++;
      const options = { ...limits, activity: waitActivity, explainTimeout };
      const error = await waitForTurn(engine, waiters, detail, options).finally(() => this.#waiterCount--);
      if (error !== undefined) throw withKeyContext(operation, key, error);
    };
    const waitForTtlChanges = (): Promise<void> => waitAmong(queue.ttlWaiters, undefined);
    const leftMs = (): number => (hasWaited ? timeLeftMs(limits.deadlineMs, engine.nowMs()) : timeoutMs);
    const { send, dryRun } = plan({ queue, timeLeftMs: leftMs, waitForTtlChanges });
    if (!queue.tryTakeTurn()) await waitAmong(queue.waiters, dryRun);
    let hasTurn = true;
    try {
      if (ttlChange !== undefined) {
        if (queue.isBlockedByTtlChanges(ttlChange)) await waitForTtlChanges();
        queue.onTtlChangeStarted(ttlChange);
        queue.passTurn();
        hasTurn = false;
      }
      return await send();
    } catch (error) {
      // A write that gets its turn just before its deadline has no time to find out why the cluster does not serve.
      const isLate = hasWaited && engine.nowMs() >= limits.deadlineMs - 1;
      const isUnexplained = isLate && KvorumError.is(error, 'TIMEOUT') && error.outcome === 'none';
      const outage = isUnexplained ? explainTimeout() : undefined;
      throw outage === undefined ? error : withKeyContext(operation, key, outage);
    } finally {
      if (hasTurn) queue.passTurn();
      else queue.onTtlChangeEnded();
      if (queue.isIdle) this.#queuesByKey.delete(key);
    }
  }

  #checkLimit({ operation, key }: QueuedWrite): void {
    const { requestsMax } = this.#engine.limits;
    const writesWaitingMax = Math.max(requestsMax, queuedUpdateCallsMax);
    if (this.#waiterCount < writesWaitingMax) return;
    const message = `${writesWaitingMax} indexed writes of this client are already queued, which is the limit; wait for some to finish`;
    // Programs may read `waitingBytesMax`, although only the number of waiting writes is limited.
    const details = { requestsMax, writesWaitingMax, waitingBytesMax: Infinity };
    throw withKeyContext(operation, key, refusalError(message, { details }));
  }
}
