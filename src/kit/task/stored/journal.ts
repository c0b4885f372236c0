// The state of a saga's steps: the history that its last dead letter left, with the journal of the current
// round applied to it. `Result` is the form in which the results of steps are held. This file has no Node imports.

import type { HistoryEntry, JournalEntry, StepFunctionNames, StepTimes, TaskRecord } from './records.js';
import type { ChildTasks, TaskWait } from '../types.js';

export interface StepState<Result = Uint8Array> extends StepTimes {
  readonly name: string;
  /** The round in the step's id. */
  readonly round: number;
  readonly state: 'begun' | 'done' | 'confirmed' | 'undone';
  /** Present once `run` has finished. */
  readonly result?: Result | undefined;
  readonly functions?: StepFunctionNames | undefined;
  /** It comes from the history, and the journal does not mention it. */
  readonly isFromHistory?: boolean;
}

export function stepId(taskId: string, index: number, step: Pick<StepState, 'name' | 'round'>): string {
  return `${taskId}#${step.round}.${index}.${step.name}`;
}

/** Whether a step of a history has finished, or has started children that may have. */
export function hasFinishedWork({ state, wait }: Pick<HistoryEntry, 'state' | 'wait'>): boolean {
  return state === 'done' || (state === 'begun' && wait?.children !== undefined);
}

/** The index of the first step with finished work that follows an undone one, or -1. */
export function firstFinishedStepAfterUndone(history: readonly Pick<HistoryEntry, 'state' | 'wait'>[]): number {
  const undoneAt = history.findIndex(({ state }) => state === 'undone');
  return undoneAt < 0 ? -1 : history.findIndex((step, index) => index > undoneAt && hasFinishedWork(step));
}

export class Journal<Result = Uint8Array> {
  /** The number of entries in the journal. */
  length = 0;
  /** The queue entry's `attempt` from which the attempts of the current step count. */
  firstAttempt = 1;
  /** The payload of the decision. */
  decisionPayload: Result | undefined;
  /** A later release has written to it. */
  hasUnknownEntry = false;
  readonly #round: number;
  readonly #repeatFromIndex: number;
  readonly #history: StepState<Result>[] = [];
  /** The steps that count in this round. It has gaps where steps of the history must run again. */
  readonly #steps: (StepState<Result> | undefined)[] = [];
  /** The number of steps in the history up to the last one that counts. */
  #inheritedStepCount = 0;

  constructor({ round = 0, repeatFrom = Infinity }: TaskRecord) {
    this.#round = round;
    this.#repeatFromIndex = repeatFrom;
  }

  /** Adds the next step of the history. The history comes before the journal. */
  addHistoryEntry(entry: HistoryEntry, result: Result): void {
    const { state } = entry;
    const step = { ...entry, result: state === 'done' ? result : undefined, isFromHistory: true };
    const index = this.#history.push(step) - 1;
    if (state === 'undone' || (hasFinishedWork(entry) && index >= this.#repeatFromIndex)) return;
    this.#steps[index] = step;
    this.#inheritedStepCount = index + 1;
  }

  /** Applies the next entry of the journal. */
  add({ kind, step: index = 0, name = '', attempt, atMs, wait, functions }: JournalEntry, payload: Result): void {
    this.length++;
    this.firstAttempt = attempt;
    const before = this.#steps[index];
    const step = {
      ...before,
      name,
      round: before?.round ?? this.#round,
      wait: wait ?? before?.wait,
      functions: functions ?? before?.functions,
      isFromHistory: false,
    };
    if (kind === 'decision') this.decisionPayload = payload;
    else if (kind === 'begin' || kind === 'wait')
      this.#steps[index] = { ...step, state: 'begun', startedMs: atMs, wait };
    else if (kind === 'run') this.#steps[index] = { ...step, state: 'done', result: payload, endedMs: atMs };
    else if (kind === 'undo') this.#steps[index] = { ...step, state: 'undone', settledMs: atMs };
    else if (kind === 'confirm') this.#steps[index] = { ...step, state: 'confirmed', settledMs: atMs };
    else this.hasUnknownEntry = true;
  }

  /** Whether a step may have taken effect. */
  get hasSteps(): boolean {
    return this.#steps.length > 0;
  }

  /** The name of the step that was begun in this round and has not finished. */
  get unfinishedStepName(): string | undefined {
    return this.#steps.find((step) => step?.state === 'begun' && step.isFromHistory !== true)?.name;
  }

  /** What the step at `index` waits for, if it has suspended the task in this round and has not finished. */
  unfinishedWaitAt(index: number): TaskWait | undefined {
    const step = this.#steps[index];
    return step?.state === 'begun' && step.isFromHistory !== true ? step.wait : undefined;
  }

  /**
   * What the step at `index` waited for when the task died in an earlier round, if this round continues that wait.
   * A sleep begins anew if an earlier step runs again, because it may be meant to follow that step.
   */
  interruptedWaitAt(index: number): TaskWait | undefined {
    const step = this.#steps[index];
    if (step?.state !== 'begun' || step.isFromHistory !== true) return undefined;
    if (step.wait?.kind !== 'sleep') return step.wait?.kind === 'children' ? step.wait : undefined;
    return Array.from(this.#steps.slice(0, index)).every((earlier) => earlier?.isFromHistory === true)
      ? step.wait
      : undefined;
  }

  /** Whether the step at `index` is a wait that has ended, or that goes on as it was recorded. */
  hasRecordedWaitAt(index: number): boolean {
    const step = this.#steps[index];
    if (step?.wait === undefined) return false;
    return step.state !== 'begun' || step.isFromHistory !== true || this.interruptedWaitAt(index)?.kind === 'sleep';
  }

  /** The index of the step that has started children in this round and has not finished, or -1. */
  get openChildrenStepIndex(): number {
    return this.#steps.findIndex((_, index) => this.unfinishedWaitAt(index)?.children !== undefined);
  }

  /** The children of every step, also of the steps in the history that this round has replaced. */
  get childGroups(): ChildTasks[] {
    const groups = [...this.#history, ...this.#steps].flatMap((step) => step?.wait?.children ?? []);
    return [...new Map(groups.map((group) => [group.idPrefix, group])).values()].filter(({ count }) => count > 0);
  }

  /** Whether a step has used the task's mailbox. */
  get usesMailbox(): boolean {
    return this.allSteps().some(({ wait }) => wait !== undefined && wait.kind !== 'sleep');
  }

  stepAt(index: number): StepState<Result> | undefined {
    return this.#steps[index];
  }

  /** The round in the id of the step at `index`, whether or not it has begun. */
  roundAt(index: number): number {
    return this.#steps[index]?.round ?? this.#round;
  }

  /**
   * The name that the step at `index` must have. That includes undone steps before a kept one: without them, the
   * kept step would move to another index and run again.
   */
  nameAt(index: number): string | undefined {
    return (this.#steps[index] ?? (index < this.#inheritedStepCount ? this.#history[index] : undefined))?.name;
  }

  /**
   * Whether a handler that has passed `count` steps must call another one. It must reach every step of this round.
   * It need not reach an inherited step once an earlier one runs again, because that may return another result.
   */
  requiresMoreStepsThan(count: number): boolean {
    if (this.#steps.slice(count).some((step) => step !== undefined && step.isFromHistory !== true)) return true;
    const isReplayed = (step: StepState<Result> | undefined): boolean =>
      step?.isFromHistory === true && step.state === 'done';
    return count < this.#inheritedStepCount && Array.from(this.#steps.slice(0, count)).every(isReplayed);
  }

  /** Every step of this round, and of the history where this round has not replaced it. */
  allSteps(): StepState<Result>[] {
    const length = Math.max(this.#steps.length, this.#history.length);
    return Array.from({ length }, (_, index) => this.#steps[index] ?? this.#history[index] ?? []).flat();
  }
}
