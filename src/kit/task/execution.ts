// Takes one claimed task to its next state: runs the handler, decides between success, another attempt and
// failure, and confirms or undoes the steps of a saga.

import { KvorumError } from '../../base/errors.js';
import type { TransactionScope } from '../../client/index.js';
import type { DetachedCommit } from '../../client/internal.js';
import { backoffMs } from '../common/backoff.js';
import { errorRecordOf, type ErrorRecord } from '../common/errors.js';
import { schemaless } from '../common/values.js';
import type { Claim } from './claim.js';
import { interruption, isRetriable, JournalMismatch } from './errors.js';
import { noPayload } from './records.js';
import { Run, type Calls } from './run.js';
import type { Queue } from './settings.js';
import { checkOrFatal, Steps, type Reached } from './steps.js';
import type { TaskHandler, UndoContext } from './types.js';

const backoffMsMax = 60_000;
/**
 * How long a task is delayed when this worker's code cannot handle it, so that another worker can take it.
 */
const otherCodeDelayMs = 5_000;

/** What an execution needs from its worker. */
export interface ExecutionHost {
  readonly queue: Queue;
  readonly handler: TaskHandler<unknown, unknown>;
  readonly report: (error: unknown) => void;
}

export class Execution {
  readonly claim: Claim;
  readonly #host: ExecutionHost;
  readonly #calls: Calls;
  readonly #id: string;
  #run: Run | undefined;
  /** The steps to confirm or undo, if a run of the handler has reached all of them. */
  #steps: readonly Reached[] | undefined;
  #isStopping = false;

  constructor(host: ExecutionHost, claim: Claim, calls: Calls) {
    this.claim = claim;
    this.#host = host;
    this.#calls = calls;
    this.#id = host.queue.layout.prefix + claim.ticket.id;
  }

  /** Has no effect on an undo, which must finish. */
  cancel(): void {
    this.claim.isCancelled = true;
    if (this.claim.record.decision === undefined) this.#run?.abort(interruption('the task was cancelled'));
  }

  /** Aborts the handler. The task is given back, unless the worker has lost its lease. */
  stop(isLeaseLost: boolean): void {
    this.#isStopping = true;
    this.claim.isLost ||= isLeaseLost;
    this.#run?.abort(interruption(isLeaseLost ? 'the worker lost its lease' : 'the worker is stopping'));
  }

  /** Resolves when the task has left this worker. Fails only if the store refuses to move it. */
  async execute(): Promise<void> {
    const { claim } = this;
    try {
      if (claim.ticket.isResumed === true) await claim.loadJournal();
      if (claim.record.decision === undefined && !(await this.#advance())) return;
      await this.#settle();
    } catch (error) {
      if (!claim.isLost) throw error;
    }
  }

  /** Runs the handler if it may run. Returns true if the task is a saga that has just been decided. */
  async #advance(): Promise<boolean> {
    const { claim } = this;
    try {
      if (claim.isCancelled) return await this.#giveUp(claim.record.error);
      if (claim.corruption !== undefined) return await this.#giveUp(this.#report(claim.corruption));
      if (claim.attempt > this.#host.queue.attempts) return await this.#giveUp(this.#exhaustion());
      if (await this.#deferIfNewer()) return false;
      return await this.#forward().catch((error: unknown) => this.#afterFailure(error));
    } catch (error) {
      // The last transaction found a cancellation request.
      if (claim.isCancelled && !claim.isLost) return this.#giveUp(claim.record.error);
      throw error;
    }
  }

  async #forward(): Promise<boolean> {
    const { claim } = this;
    const run = this.#begin('the handler');
    const steps = new Steps(claim, run, this.#id);
    const commit = async (value: unknown, draft: DetachedCommit, canConflict: boolean): Promise<boolean> => {
      steps.checkReturn();
      const result = checkOrFatal(() =>
        this.#host.queue.output.encode('the result of task', this.#id, value),
      );
      if (steps.reached.length === 0) {
        const succeeded = claim.succeed(result, draft);
        // Free the worker's capacity early, unless more work may follow: after a conflict the handler runs
        // again, and handing over an ordering key may take a read first.
        if (!canConflict && claim.ticket.key === undefined) this.#calls.finish();
        return succeeded;
      }
      this.#steps = steps.reached;
      if (steps.reached.every(({ confirm }) => confirm === undefined)) return claim.succeed(result);
      await claim.decide('confirm', result, undefined);
      return true;
    };
    try {
      await run.untilCommitted(this.#id, (tx) => this.#callHandler(tx, run, steps), commit);
      return claim.record.decision !== undefined;
    } catch (error) {
      // Keep the steps that this run reached only if they are all that may need an undo. If the handler threw
      // between steps, an earlier attempt may have started one more step.
      const hasNoNextStep = run.failure === undefined && claim.ticket.isResumed !== true;
      run.abort(error);
      await steps.close();
      if (hasNoNextStep || steps.reached.length > claim.steps.length) this.#steps = steps.reached;
      throw error;
    } finally {
      run.stopTimer();
      await steps.close();
    }
  }

  #callHandler(tx: TransactionScope, run: Run, steps: Steps): unknown {
    const { queue, handler } = this.#host;
    const input = checkOrFatal(() => queue.input.decode(this.#id, this.claim.input));
    const { attempt } = this.claim.ticket;
    return handler(input, { tx, id: this.#id, attempt, signal: run.signal, step: steps.bind(tx) });
  }

  async #afterFailure(error: unknown): Promise<boolean> {
    const { claim } = this;
    if (await this.#leaveIfInterrupted()) return false;
    if (claim.isCancelled) return this.#giveUp(claim.record.error);
    const reason = this.#report(error);
    if (error instanceof JournalMismatch) {
      await claim.delay(otherCodeDelayMs, reason, { isCounted: false, isStuck: true });
      return false;
    }
    if (!isRetriable(error) || claim.attempt >= this.#host.queue.attempts) return this.#giveUp(reason);
    await claim.delay(this.#backoffMs(), reason, { isCounted: true, isStuck: false });
    return false;
  }

  /** Ends a task that will not succeed. For a saga it decides to undo, and returns true. */
  async #giveUp(error: ErrorRecord | undefined): Promise<boolean> {
    const { claim } = this;
    if (claim.journal.length === 0) {
      await this.#endWithoutResult(error);
      return false;
    }
    await claim.decide('undo', schemaless.encode('undo', this.#id, error), error);
    return true;
  }

  async #endWithoutResult(error: ErrorRecord | undefined): Promise<void> {
    const { claim } = this;
    try {
      if (!claim.isCancelled) return await claim.bury(error);
    } catch (cause) {
      if (!claim.isCancelled || claim.isLost) throw cause;
    }
    await claim.endCancelled(error);
  }

  /** Carries out the decision of a saga. A failure only delays it. */
  async #settle(): Promise<void> {
    const { claim } = this;
    const { attempts } = this.#host.queue;
    if (await this.#deferIfNewer()) return;
    if (claim.ticket.isOrphan === true && claim.attempt > attempts) {
      // The worker died during the last attempt. Back off, so that an undo that kills its process does not
      // cause a tight crash loop.
      return claim.delay(this.#backoffMs(), this.#exhaustion(), { isCounted: false, isStuck: true });
    }
    const kind = claim.record.decision ?? 'undo';
    try {
      const steps = [...(this.#steps ?? (await this.#replay())).entries()];
      const finished = new Set(claim.journal.map(({ header }) => (header.kind === kind ? header.step : -1)));
      for (const [index, step] of kind === 'undo' ? steps.reverse() : steps) {
        if (step[kind] !== undefined && !finished.has(index)) await this.#settleStep(kind, index, step);
      }
    } catch (error) {
      if (await this.#leaveIfInterrupted()) return;
      const isMismatch = error instanceof JournalMismatch;
      const isStuck = isMismatch || !isRetriable(error) || claim.attempt >= attempts;
      const delayMs = isMismatch ? otherCodeDelayMs : this.#backoffMs();
      return claim.delay(delayMs, this.#report(error), { isCounted: !isMismatch, isStuck });
    }
    const decision = claim.journal.find(({ header }) => header.kind === 'decision');
    if (kind === 'confirm') await claim.succeed(decision?.payload ?? noPayload);
    else await this.#endWithoutResult(causeOf(decision?.payload));
  }

  /** Runs the handler only to learn its steps. It stops at the first step that is not recorded. */
  async #replay(): Promise<readonly Reached[]> {
    const run = this.#begin('the handler');
    const steps = new Steps(this.claim, run, this.#id);
    try {
      await run.draft(this.#id, (tx) => this.#callHandler(tx, run, steps));
      steps.checkReturn();
    } catch (error) {
      run.abort(error);
      if (this.#isStopping || error instanceof JournalMismatch || !steps.coversJournal) throw error;
    } finally {
      run.stopTimer();
      await steps.close();
    }
    return steps.reached;
  }

  async #settleStep(kind: 'undo' | 'confirm', index: number, step: Reached): Promise<void> {
    const { claim } = this;
    const { id, name } = step;
    const recorded = claim.steps[index];
    const done = recorded !== undefined;
    const run = this.#begin(`the ${kind} of step ${JSON.stringify(name)}`);
    const call = (tx: TransactionScope): unknown => {
      const result = schemaless.decode(id, recorded?.payload ?? noPayload);
      const context = { tx, id, attempt: claim.attempt, signal: run.signal, done, result };
      return step[kind]?.(context as UndoContext<unknown>);
    };
    try {
      await run.untilCommitted(`${id}#${kind}`, call, (_, draft) =>
        claim.append({ kind, step: index, name }, noPayload, done ? draft : undefined),
      );
    } catch (error) {
      run.abort(error);
      throw error;
    } finally {
      run.stopTimer();
    }
  }

  #begin(what: string): Run {
    if (this.#isStopping) throw interruption('the worker is stopping');
    this.#run = new Run(this.#host.queue, this.#calls);
    this.#run.startTimer(what);
    return this.#run;
  }

  /** Returns true if the failure is the worker's and not the task's. */
  async #leaveIfInterrupted(): Promise<boolean> {
    if (this.claim.isLost) return true;
    if (!this.#isStopping) return false;
    await this.claim.giveBack();
    return true;
  }

  async #deferIfNewer(): Promise<boolean> {
    if (!this.#host.queue.input.isNewer(this.claim.input)) return false;
    const message =
      'the input has a newer version or type than this worker knows; it waits for a newer worker';
    const reason = this.#report(new KvorumError('INVALID_VALUE', message));
    await this.claim.delay(otherCodeDelayMs, reason, { isCounted: false, isStuck: false });
    return true;
  }

  /** The error to record for a task that has no attempts left, and whose last attempt recorded no error. */
  #exhaustion(): ErrorRecord {
    const { deaths = 0, attempt } = this.claim.ticket;
    const message = `no attempts are left: its worker died or lost its lease in ${deaths} of ${attempt - 1} attempts`;
    return this.#report(new Error(message));
  }

  #report(cause: unknown): ErrorRecord {
    const record = errorRecordOf(cause);
    this.#host.report(
      new Error(`task ${this.#id}, attempt ${this.claim.attempt}: ${record.message}`, { cause }),
    );
    return record;
  }

  #backoffMs(): number {
    const { kv, backoffMs: firstMs } = this.#host.queue;
    return backoffMs(kv.clock, this.claim.attempt, firstMs, backoffMsMax);
  }
}

/** The error that caused an undo. The record's own error may be that of a later, failed undo. */
function causeOf(payload: Uint8Array = noPayload): ErrorRecord | undefined {
  return schemaless.decode('', payload) as ErrorRecord | undefined;
}
