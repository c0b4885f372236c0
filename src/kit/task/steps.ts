// Implements `ctx.step` for one run of a handler. A recorded step returns its result; the first unrecorded one
// runs and is recorded. Any failure aborts the run, so catching a step's error cannot make the task succeed.

import { KvorumError } from '../../base/errors.js';
import type { TransactionScope } from '../../client/index.js';
import { controlOf } from '../../client/internal.js';
import { checkFunction, checkName, checkOptions } from '../common/arguments.js';
import { Fatal } from '../common/errors.js';
import { schemaless } from '../common/values.js';
import type { Claim } from './claim.js';
import { interruption, JournalMismatch } from './errors.js';
import { noPayload } from './records.js';
import type { Run } from './run.js';
import type { StepDefinition } from './types.js';

const stepsMax = 1_000;

/** A step that the handler has reached. */
export interface Reached extends StepDefinition<unknown> {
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
  readonly reached: Reached[] = [];
  readonly #claim: Claim;
  readonly #run: Run;
  readonly #taskId: string;
  #handlerTx: TransactionScope | undefined;
  #pending: Promise<unknown> | undefined;
  #isClosed = false;

  /** `taskId` is the `id` of the handler's context. */
  constructor(claim: Claim, run: Run, taskId: string) {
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
    if (this.#pending !== undefined)
      throw new Fatal('the handler returned while a step ran; await every step');
    if (this.reached.length > 0) this.#checkHandlerTx();
    const missed = this.#recordedName(this.reached.length);
    if (missed !== undefined) throw new JournalMismatch(this.reached.length, missed, undefined);
  }

  /** Whether the handler has reached every step that the journal names. */
  get coversJournal(): boolean {
    return this.#recordedName(this.reached.length) === undefined;
  }

  /** Rejects further steps, and waits for a commit in flight, so that the claim's journal is up to date. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#pending?.catch(() => undefined);
  }

  async #step(name: string, definition: StepDefinition<unknown>): Promise<unknown> {
    this.#run.throwIfAborted();
    if (this.#isClosed) throw new Fatal('step() was called after the handler had returned; await every step');
    try {
      const index = this.reached.length;
      const step = this.#reach(name, definition);
      if (this.#claim.steps[index] === undefined) {
        if (this.#claim.record.decision !== undefined) throw interruption('the task is being undone');
        // Set before `run` is called, so that a step inside it is rejected.
        this.#pending = Promise.resolve().then(() => this.#execute(index, step));
        await this.#pending;
        this.#pending = undefined;
      }
      // Even the first run gets the stored result, so that every run sees the same value.
      return schemaless.decode(step.id, this.#claim.steps[index]?.payload ?? noPayload);
    } catch (error) {
      this.#run.abort(error);
      throw error;
    }
  }

  #reach(name: string, definition: StepDefinition<unknown>): Reached {
    const index = this.reached.length;
    if (this.#pending !== undefined) {
      throw new Fatal('steps run one at a time: await each step before the next, and do not nest them');
    }
    if (index >= stepsMax)
      throw new Fatal(`a task may have ${stepsMax} steps; split the work into several tasks`);
    this.#checkHandlerTx();
    const checked = checkOrFatal(() => checkStep(name, definition));
    const recorded = this.#recordedName(index);
    const { decision, round = 0 } = this.#claim.record;
    if (recorded !== name && (recorded !== undefined || decision === 'confirm')) {
      throw new JournalMismatch(index, recorded, name);
    }
    const step = { ...checked, name, id: `${this.#taskId}#${round}.${index}.${name}` };
    this.reached.push(step);
    return step;
  }

  async #execute(index: number, { name, id, run, undo }: Reached): Promise<void> {
    const claim = this.#claim;
    this.#run.throwIfAborted();
    // Without a journal, another worker could not know that there is a step to undo.
    if (undo !== undefined && claim.journal.length === 0) {
      this.#run.stopTimer();
      await claim.append({ kind: 'begin', name }, noPayload);
    }
    this.#run.startTimer(`step ${JSON.stringify(name)}`);
    await this.#run.untilCommitted(
      id,
      (tx) => run({ tx, id, attempt: claim.attempt, signal: this.#run.signal }),
      (result, draft) => {
        const payload = checkOrFatal(() => schemaless.encode('the result of step', id, result));
        return claim.append({ kind: 'run', step: index, name }, payload, draft);
      },
    );
    this.#run.startTimer('the handler');
  }

  #recordedName(index: number): string | undefined {
    return (index === 0 ? this.#claim.journal[0] : this.#claim.steps[index])?.header.name;
  }

  #checkHandlerTx(): void {
    if (this.#handlerTx === undefined || controlOf(this.#handlerTx).size().operations === 0) return;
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
