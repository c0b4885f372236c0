// Implements `ctx.step` for one run of a handler. A recorded step returns its result; the first unrecorded one
// runs and is recorded. Any failure aborts the run, so catching a step's error cannot make the task succeed.

import { KvorumError } from '../../base/errors.js';
import type { TransactionScope } from '../../client/index.js';
import { requireScopeControl } from '../../client/internal.js';
import { checkFunction, checkName, checkOptions } from '../common/arguments.js';
import { Fatal } from '../common/errors.js';
import { schemalessFormat } from '../common/values.js';
import type { Claim } from './claim.js';
import { interruptedError, JournalMismatch } from './errors.js';
import { stepId } from './journal.js';
import { noPayload } from './records.js';
import type { Run } from './run.js';
import type { StepDefinition } from './types.js';

const stepsMax = 1_000;

/** A step that the handler has reached. */
export interface ReachedStep extends StepDefinition<unknown> {
  readonly name: string;
  /** The `id` that the step's `run`, `undo` and `confirm` functions receive. */
  readonly id: string;
}

/** Turns the error of a check into one that is not retried, because the same code would fail it again. */
export function checkOrFatal<T>(check: () => T): T {
  try {
    return check();
  } catch (cause) {
    if (!KvorumError.is(cause)) throw cause;
    throw Object.assign(new Fatal(cause.message, { cause }), { code: cause.code });
  }
}

export class Steps {
  readonly reachedSteps: ReachedStep[] = [];
  readonly #claim: Claim;
  readonly #run: Run;
  readonly #taskId: string;
  readonly #beforeStep: () => void;
  #handlerTx: TransactionScope | undefined;
  #runningStep: Promise<unknown> | undefined;
  #isClosed = false;

  /** `taskId` is the `id` of the handler's context. `beforeStep` throws if no further step may run. */
  constructor(claim: Claim, run: Run, taskId: string, beforeStep: () => void) {
    this.#beforeStep = beforeStep;
    this.#claim = claim;
    this.#run = run;
    this.#taskId = taskId;
  }

  /** Returns `ctx.step` for a call of the handler whose scope is `tx`. */
  bind(tx: TransactionScope): <Result>(name: string, definition: StepDefinition<Result>) => Promise<Result> {
    this.#handlerTx = tx;
    return <Result>(name: string, definition: StepDefinition<Result>) => {
      const result = this.#step(name, definition as StepDefinition<unknown>);
      // The task reports the failure, even if the handler does not await the step.
      result.catch(() => undefined);
      return result as Promise<Result>;
    };
  }

  /** Throws unless the handler, which has just returned, followed the rules for steps. */
  checkReturn(): void {
    if (this.#runningStep !== undefined) throw new Fatal('the handler returned while a step ran; await every step');
    if (this.reachedSteps.length > 0) this.#checkHandlerTx();
    const count = this.reachedSteps.length;
    if (!this.coversJournal) throw JournalMismatch.forStepNames(count, this.#claim.journal.nameAt(count), undefined);
  }

  /** Whether the handler has reached every step that the journal requires. */
  get coversJournal(): boolean {
    return !this.#claim.journal.requiresMoreThan(this.reachedSteps.length);
  }

  /** Whether the last step that the handler has reached has no result. */
  get endsInOpenStep(): boolean {
    return this.reachedSteps.length > 0 && this.#resultAt(this.reachedSteps.length - 1) === undefined;
  }

  /** Rejects further steps, and waits for a commit in flight, so that the claim's journal is up to date. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#runningStep?.catch(() => undefined);
  }

  async #step(name: string, definition: StepDefinition<unknown>): Promise<unknown> {
    this.#run.throwIfAborted();
    if (this.#isClosed) throw new Fatal('step() was called after the handler had returned; await every step');
    try {
      const index = this.reachedSteps.length;
      const step = this.#reachStep(name, definition);
      if (this.#resultAt(index) === undefined) {
        if (this.#claim.record.decision !== undefined) throw interruptedError('the task is being undone');
        this.#beforeStep();
        // Set before `run` is called, so that a step inside it is rejected.
        this.#runningStep = Promise.resolve().then(() => this.#execute(index, step));
        await this.#runningStep;
        this.#runningStep = undefined;
      }
      // Even the first run gets the stored result, so that every run sees the same value.
      return schemalessFormat.decode(step.id, this.#resultAt(index) ?? noPayload);
    } catch (error) {
      this.#run.abort(error);
      throw error;
    }
  }

  #reachStep(name: string, definition: StepDefinition<unknown>): ReachedStep {
    const index = this.reachedSteps.length;
    if (this.#runningStep !== undefined) {
      throw new Fatal('steps run one at a time: await each step before the next, and do not nest them');
    }
    if (index >= stepsMax) throw new Fatal(`a task may have ${stepsMax} steps; split the work into several tasks`);
    this.#checkHandlerTx();
    const checked = checkOrFatal(() => checkStep(name, definition));
    const { journal, record } = this.#claim;
    const recorded = journal.nameAt(index);
    if (recorded !== name && (recorded !== undefined || record.decision === 'confirm')) {
      // Only steps of an earlier round remain, and those need no undo.
      if (record.decision === 'undo' && this.coversJournal) throw interruptedError('the task is being undone');
      throw JournalMismatch.forStepNames(index, recorded, name);
    }
    const step = {
      ...checked,
      name,
      id: stepId(this.#taskId, index, { name, round: journal.roundAt(index) }),
    };
    this.reachedSteps.push(step);
    return step;
  }

  async #execute(index: number, { name, id, run }: ReachedStep): Promise<void> {
    const claim = this.#claim;
    this.#run.throwIfAborted();
    // The next worker must know that this step may have taken effect, to undo it or to repeat it under this id.
    const begun = claim.journal.step(index);
    if (begun === undefined || begun.isInherited === true) {
      this.#run.stopTimer();
      await claim.append({ kind: 'begin', step: index, name }, noPayload);
    }
    this.#run.startTimer(`step ${JSON.stringify(name)}`);
    await this.#run.untilCommitted(
      id,
      (tx) => run({ tx, id, attempt: claim.attempt, signal: this.#run.signal }),
      (result, draft) => {
        const payload = checkOrFatal(() => schemalessFormat.encode('the result of step', id, result));
        return claim.append({ kind: 'run', step: index, name }, payload, draft);
      },
    );
    this.#run.startTimer('the handler');
  }

  #resultAt(index: number): Uint8Array | undefined {
    return this.#claim.journal.step(index)?.result;
  }

  #checkHandlerTx(): void {
    if (this.#handlerTx === undefined || requireScopeControl(this.#handlerTx).size().operationCount === 0) return;
    throw new Fatal('a handler with steps may use tx only inside them; use the tx that run receives');
  }
}

function checkStep(name: string, definition: StepDefinition<unknown>): StepDefinition<unknown> {
  checkName(name, 'the name of a step');
  const { run, undo, confirm } = checkOptions(definition, 'step', ['run', 'undo', 'confirm']);
  return {
    run: checkFunction(run, 'run').bind(definition),
    undo: undo === undefined ? undefined : checkFunction(undo, 'undo').bind(definition),
    confirm: confirm === undefined ? undefined : checkFunction(confirm, 'confirm').bind(definition),
  };
}
