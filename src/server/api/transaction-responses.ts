// Builds transaction responses. Step results are read from history at response time, inline if they are
// small. If that fails for an applied transaction, the error must never claim that it had no effect. A retry
// gets its response from the same history.

import type { Clock } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { CachedResult, TransactionOperation } from '../../kv/commands.js';
import { allSteps } from '../../kv/operations/transactions/walk.js';
import type { Throttle, RangePage, RangeQuery, StateMachine } from '../../kv/state-machine.js';
import {
  readStepResults,
  readTransaction,
  type ReadCoroutine,
  type SyncRead,
  type StepResult,
} from '../../kv/reading/transactions.js';
import type { ReadTransactionRequest } from '../../wire/clients/requests.js';
import { decodeTransaction } from '../../wire/commands/transactions.js';
import type { ResponseFrame, Caller } from './caller.js';
import type { HeavyRead } from './heavy-reads.js';
import { KeyPrefetcher } from './key-prefetcher.js';

export interface TransactionResponsesOptions {
  readonly stateMachine: StateMachine;
  readonly clock: Clock;
  readonly tryReadSync: SyncRead;
  queueHeavyRead(read: HeavyRead): void;
  /** Once halted, no responses are sent. */
  isHalted(): boolean;
}

type ReadIteratorResult<T> = IteratorResult<RangeQuery, T>;

interface ResponseTarget {
  readonly caller: Caller;
  readonly requestId: number;
}

type ResponseCallback = (error: Error | undefined, response: ResponseFrame | undefined) => void;

/** How long the response to an applied transaction may wait in the heavy-read queue. */
const responseWaitMsMax = 5_000;

export class TransactionResponses {
  private readonly options: TransactionResponsesOptions;

  constructor(options: TransactionResponsesOptions) {
    this.options = options;
  }

  /**
   * Builds the response to an applied transaction. `deliver` is called once, possibly before this returns. If
   * the revision has been compacted, the response has the branch taken but no step results. For
   * `verifiesDeletes`, see `readStepResults`.
   */
  buildWriteResponse(
    requester: ResponseTarget,
    operation: TransactionOperation,
    outcome: CachedResult,
    verifiesDeletes: boolean,
    deliver: ResponseCallback,
  ): void {
    const { requestId } = requester;
    const { revision, path = '' } = outcome;
    const reading = readStepResults(operation, outcome, this.options.tryReadSync, verifiesDeletes);
    const deadlineMs = this.options.clock.nowMs() + responseWaitMsMax;
    const finish = (error: Error | undefined, results: readonly StepResult[] = []): void => {
      const isGone = KvorumError.is(error, 'COMPACTED');
      deliver(isGone ? undefined : error, { kind: 'transacted', requestId, revision, path, results });
    };
    try {
      this.driveReads(requester, deadlineMs, operation, reading, finish);
    } catch (error) {
      if (!KvorumError.is(error, 'COMPACTED')) throw error;
      finish(error);
    }
  }

  /** Evaluates a read-only transaction at the requested revision, or at the latest. */
  buildReadOnlyResponse(
    requester: ResponseTarget,
    deadlineMs: number,
    frame: ReadTransactionRequest,
    deliver: ResponseCallback,
  ): void {
    const { requestId } = requester;
    const newest = this.options.stateMachine.revision;
    if (frame.revision > newest) {
      const message = `revision ${frame.revision} is above the latest revision, ${newest}`;
      deliver(new KvorumError('FUTURE_REVISION', message), undefined);
      return;
    }
    const operation = decodeTransaction(frame.transaction);
    for (const { kind } of allSteps(operation)) {
      if (kind === 'get' || kind === 'range') continue;
      throw new KvorumError('INVALID_ARGUMENT', `a read-only transaction cannot contain a ${kind} step`);
    }
    const begin = (): void => {
      const revision = frame.revision === 0 ? this.options.stateMachine.revision : frame.revision;
      const reading = readTransaction(operation, revision, this.options.tryReadSync);
      this.driveReads(requester, deadlineMs, operation, reading, (error, done) => {
        // The client asked for the latest revision, so start over if the one picked was compacted meanwhile.
        if (frame.revision === 0 && KvorumError.is(error, 'COMPACTED')) {
          begin();
          return;
        }
        const { path, results } = done ?? { path: '', results: [] };
        deliver(error, { kind: 'transacted', requestId, revision, path, results });
      });
    };
    begin();
  }

  /** Drives `reading` to completion. If it needs range pages, it continues as a heavy read. */
  private driveReads<T>(
    { caller, requestId }: ResponseTarget,
    deadlineMs: number,
    operation: TransactionOperation,
    reading: ReadCoroutine<T>,
    deliver: (error: Error | undefined, result?: T) => void,
  ): void {
    const first = reading.next();
    if (first.done === true) {
      deliver(undefined, first.value);
      return;
    }
    const begin = (throttle: Throttle, ended: () => void): void => {
      const { stateMachine } = this.options;
      const prefetcher = new KeyPrefetcher(stateMachine, operation, throttle);
      const end = (error: Error | undefined, result?: T): void => {
        prefetcher.close();
        if (!this.options.isHalted()) deliver(error, result);
        ended();
      };
      const onPage = (error: Error | undefined, page: RangePage): void => {
        if (error !== undefined) return end(error);
        let next: ReadIteratorResult<T>;
        try {
          next = reading.next(page);
        } catch (failure) {
          if (!KvorumError.is(failure)) throw failure;
          return end(failure);
        }
        advance(next);
      };
      const advance = (step: ReadIteratorResult<T>): void => {
        if (step.done === true) return end(undefined, step.value);
        prefetcher.fetchAfter(step.value, (error) => {
          if (error !== undefined) end(error);
          else stateMachine.range(step.value, onPage, throttle);
        });
      };
      advance(first);
    };
    this.options.queueHeavyRead({ caller, requestId, deadlineMs, begin, reject: (error) => deliver(error) });
  }
}
