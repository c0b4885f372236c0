// Implements the steps of one run of a handler: `ctx.step`, and the three that wait. A recorded step returns its
// result; the first unrecorded one runs and is recorded, or suspends the task. Any failure aborts the run, so
// catching a step's error cannot make the task succeed.

import type { TransactionScope } from '../../../client/index.js';
import { checkArgumentCount, requireScopeControl } from '../../../client/internal.js';
import { checkFunction, checkName, checkOptions } from '../../common/arguments.js';
import { Fatal } from '../../common/errors.js';
import { encodeRequiredResult, schemalessSerializer } from '../../common/values.js';
import { withSpan, type TracedOperation } from '../../common/tracer.js';
import { defineChildrenStep } from './children.js';
import type { Claim } from '../attempt/claim.js';
import { rethrowAsFatal, interruptedError, JournalMismatch } from '../stored/errors.js';
import { stepId } from '../stored/journal.js';
import { noPayload, type StepFunctionNames } from '../stored/records.js';
import type { HandlerRun } from '../attempt/run.js';
import type { QueueContext } from '../queue/settings.js';
import type { ChildrenOptions, StepDefinition, TaskContext } from '../types.js';
import { defineReceive, defineSleep, type WaitDefinition } from './waits.js';

const stepsMax = 1_000;

type StepOrWaitDefinition = Omit<StepDefinition<unknown>, 'run'> &
  Pick<WaitDefinition, 'decode'> &
  (WaitDefinition | (Pick<StepDefinition<unknown>, 'run'> & { readonly kind?: undefined }));

/** Validates the arguments of a step. `isRecorded` is true for a wait that the journal already has. */
type StepDefiner = (isRecorded: boolean) => StepOrWaitDefinition;

type StepFunctions = Pick<TaskContext, 'step' | 'sleep' | 'receive' | 'children'>;

/** What the steps of a run need from its execution. */
export interface StepHost {
  readonly queue: QueueContext;
  readonly claim: Claim;
  /** The `id` of the handler's context. */
  readonly taskId: string;
  /** Throws if no further step may run. */
  readonly beforeStep: () => void;
  readonly reportError: (error: unknown) => void;
  readonly describeSpan: (stepName: string) => TracedOperation;
}

/** A step that the handler has reached. */
export type ReachedStep = StepOrWaitDefinition & {
  readonly name: string;
  /** The `id` that the step's `run`, `undo` and `confirm` functions receive. */
  readonly id: string;
};

export class StepRunner {
  readonly reachedSteps: ReachedStep[] = [];
  readonly #claim: Claim;
  readonly #run: HandlerRun;
  readonly #host: StepHost;
  #handlerTx: TransactionScope | undefined;
  #runningStep: Promise<unknown> | undefined;
  #isClosed = false;

  constructor(host: StepHost, run: HandlerRun) {
    this.#host = host;
    this.#claim = host.claim;
    this.#run = run;
  }

  /** Returns the step functions for a call of the handler whose scope is `tx`. */
  createStepFunctions(tx: TransactionScope): StepFunctions {
    this.#handlerTx = tx;
    const { clock } = this.#host.queue.kv;
    const call = (
      method: keyof StepFunctions,
      args: readonly [name: string, ...unknown[]],
      define: StepDefiner,
    ): Promise<never> => {
      const result = this.#runOrReplayStep(args[0], (isRecorded) => {
        const definition = define(isRecorded);
        checkArgumentCount(method, method === 'children' ? 4 : 2, args);
        return definition;
      });
      // The task reports the failure, even if the handler does not await the step.
      result.catch(() => undefined);
      return result as Promise<never>;
    };
    return {
      step: (...args) => call('step', args, () => defineStep(args[1] as StepDefinition<unknown>)),
      sleep: (...args) => call('sleep', args, (isRecorded) => defineSleep(clock, args[1], isRecorded)),
      receive: (...args) => call('receive', args, (isRecorded) => defineReceive(clock, args[1], isRecorded)),
      children: (...args) =>
        call('children', args, (isRecorded) => {
          const [, task, inputs, options] = args;
          return defineChildrenStep(
            task,
            inputs,
            isRecorded,
            options as ChildrenOptions<unknown, unknown>,
          ) as StepOrWaitDefinition;
        }),
    };
  }

  /** Throws unless the handler, which has just returned, followed the rules for steps. */
  checkAfterHandlerReturn(): void {
    if (this.#runningStep !== undefined) throw new Fatal('the handler returned while a step ran; await every step');
    if (this.reachedSteps.length > 0) this.#checkHandlerTx();
    const count = this.reachedSteps.length;
    if (!this.hasReachedRequiredSteps)
      throw JournalMismatch.forStepNames(count, this.#claim.journal.nameAt(count), undefined);
  }

  /** Whether the handler has reached every step that the journal requires. */
  get hasReachedRequiredSteps(): boolean {
    return !this.#claim.journal.requiresMoreStepsThan(this.reachedSteps.length);
  }

  /** Whether the last step that the handler has reached has no result. */
  get endsInUnfinishedStep(): boolean {
    return this.reachedSteps.length > 0 && this.#resultAt(this.reachedSteps.length - 1) === undefined;
  }

  /** Rejects further steps, and waits for a commit in flight, so that the claim's journal is up to date. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#runningStep?.catch(() => undefined);
  }

  async #runOrReplayStep(name: string, define: StepDefiner): Promise<unknown> {
    this.#run.throwIfAborted();
    if (this.#isClosed) throw new Fatal('step() was called after the handler had returned; await every step');
    try {
      const index = this.reachedSteps.length;
      const step = this.#reachStep(name, define);
      if (this.#resultAt(index) === undefined) {
        if (this.#claim.record.decision !== undefined) throw interruptedError('the task is being undone');
        this.#host.beforeStep();
        // Set before `run` is called, so that a step inside it is rejected.
        this.#runningStep = Promise.resolve().then(() =>
          step.kind === undefined
            ? withSpan(
                () => this.#host.describeSpan(name),
                () => this.#executeStep(index, step),
              )
            : this.#executeWait(index, step),
        );
        await this.#runningStep;
        // An error would run the handler's `catch` and `finally` blocks, although the task goes on later.
        if (this.#claim.isSuspended) return await new Promise(() => this.#run.abandon());
        this.#runningStep = undefined;
      }
      // Even the first run gets the stored result, so that every run sees the same value.
      return await step.decode(step.id, this.#resultAt(index) ?? noPayload);
    } catch (error) {
      this.#run.abort(error);
      throw error;
    }
  }

  #reachStep(name: string, define: StepDefiner): ReachedStep {
    const index = this.reachedSteps.length;
    if (this.#runningStep !== undefined) {
      throw new Fatal('steps run one at a time: await each step before the next, and do not nest them');
    }
    if (index >= stepsMax) throw new Fatal(`a task may have ${stepsMax} steps; split the work into several tasks`);
    this.#checkHandlerTx();
    rethrowAsFatal(() => checkName(name, 'the name of a step'));
    const { journal, record } = this.#claim;
    const checked = rethrowAsFatal(() => define(journal.hasRecordedWaitAt(index)));
    const recorded = journal.nameAt(index);
    if (recorded !== name && (recorded !== undefined || record.decision === 'confirm')) {
      // Only steps of an earlier round remain, and those need no undo.
      if (record.decision === 'undo' && this.hasReachedRequiredSteps)
        throw interruptedError('the task is being undone');
      throw JournalMismatch.forStepNames(index, recorded, name);
    }
    const { wait, state, isFromHistory } = journal.stepAt(index) ?? {};
    // A step that was undone without having begun has no kind in the journal.
    if (wait?.kind !== checked.kind && (state === 'done' || (state === 'begun' && isFromHistory !== true))) {
      throw JournalMismatch.forStepKinds(index, wait?.kind, checked.kind);
    }
    const step = {
      ...checked,
      name,
      id: stepId(this.#host.taskId, index, { name, round: journal.roundAt(index) }),
    };
    this.reachedSteps.push(step);
    return step;
  }

  async #executeWait(stepIndex: number, step: ReachedStep & WaitDefinition): Promise<void> {
    const { queue, claim, reportError } = this.#host;
    const handlerRun = this.#run;
    handlerRun.stopTimer();
    // In the stored format, every task that has waited has an envelope.
    await claim.ensureEnvelope();
    handlerRun.throwIfAborted();
    const functions = listFunctions(step);
    await step.execute({ queue, claim, handlerRun, stepIndex, stepName: step.name, functions, reportError });
    handlerRun.startTimer('the handler');
  }

  async #executeStep(index: number, step: ReachedStep & StepDefinition<unknown>): Promise<void> {
    const { name, id, run } = step;
    const claim = this.#claim;
    this.#run.throwIfAborted();
    // The next worker must know that this step may have taken effect, to undo it or to repeat it under this id.
    const begun = claim.journal.stepAt(index);
    if (begun === undefined || begun.isFromHistory === true) {
      this.#run.stopTimer();
      await claim.appendToJournal({ kind: 'begin', step: index, name, functions: listFunctions(step) }, noPayload);
    }
    this.#run.startTimer(`step ${JSON.stringify(name)}`);
    await this.#run.retryUntilCommitted(
      id,
      (tx) => run({ tx, id, attempt: claim.attempt, signal: this.#run.signal }),
      (result, draft) => {
        const payload = rethrowAsFatal(() => encodeRequiredResult('the result of step', id, result));
        return claim.appendToJournal({ kind: 'run', step: index, name }, payload, draft);
      },
    );
    this.#run.startTimer('the handler');
  }

  #resultAt(index: number): Uint8Array | undefined {
    return this.#claim.journal.stepAt(index)?.result;
  }

  #checkHandlerTx(): void {
    if (this.#handlerTx === undefined || requireScopeControl(this.#handlerTx).size().operationCount === 0) return;
    throw new Fatal('a handler with steps may use tx only inside them; use the tx that run receives');
  }
}

function listFunctions(step: ReachedStep): StepFunctionNames {
  return (['undo', 'confirm'] as const).filter((name) => step[name] !== undefined);
}

function defineStep(definition: StepDefinition<unknown>): StepOrWaitDefinition {
  const { run, undo, confirm } = checkOptions(definition, 'step', ['run', 'undo', 'confirm']);
  return {
    decode: (id, result) => schemalessSerializer.decode(id, result),
    run: checkFunction(run, 'run').bind(definition),
    undo: undo === undefined ? undefined : checkFunction(undo, 'undo').bind(definition),
    confirm: confirm === undefined ? undefined : checkFunction(confirm, 'confirm').bind(definition),
  };
}
