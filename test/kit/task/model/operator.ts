// Carries out the actions of a scenario, one at a time, and checks against the model that each call's return value was true.

import { KvorumError } from '../../../../src/client/index.js';
import { hasEnded, isOpen, messageName, rateWindowMs, stepsOf, type Model, type ModelTask } from './model.js';
import type { Action, QueuePrefix, Target } from './scenario.js';
import type { World } from './world.js';

type ActionOf<Kind> = Action & { readonly kind: Kind };
type TaskAction = Extract<Action, { readonly target: Target }>;

export class Operator {
  /** How often each call had each result, to show that the scenarios reach all of them. */
  readonly #results: Map<string, number>;
  readonly #world: World;
  readonly #model: Model;
  #nextNumber = 0;

  constructor(world: World, results: Map<string, number>) {
    this.#world = world;
    this.#model = world.model;
    this.#results = results;
  }

  async perform(action: Action): Promise<void> {
    const world = this.#world;
    const { cluster, outside } = world;
    await world.sync();
    if ('target' in action) {
      const task = this.#select(action.target);
      return task && this.#performOnTask(action, task);
    }
    switch (action.kind) {
      case 'start':
        return this.#start(action);
      case 'retryDead':
      case 'discardDead':
        return this.#changeDeadLetters(action.kind, action.queue);
      case 'pause':
      case 'resume':
      case 'limit':
        return this.#changeLimits(action);
      case 'pauseGroup':
      case 'resumeGroup':
      case 'limitGroup':
      case 'cancelGroup':
        return this.#changeGroup(action);
      case 'schedule':
      case 'unschedule':
        return this.#changeSchedule(action);
      case 'deploy':
        return world.deploy(action.slot, action.worker, action.isKilled);
      case 'loseResponses': {
        const cut = (): void => cluster.cut('n1', world.workers[action.slot]?.name ?? '');
        return world.disturb(action.ms, cut, () => cluster.heal());
      }
      case 'restartNode':
        return world.disturb(
          1_000,
          () => cluster.crash('n1'),
          () => cluster.restart('n1'),
        );
      case 'toggleOutsideService':
        outside.isDown = !outside.isDown;
        return outside.releaseHungCalls();
    }
  }

  count(result: string): void {
    this.#results.set(result, (this.#results.get(result) ?? 0) + 1);
  }

  async discard(task: ModelTask, force: boolean): Promise<void> {
    const { outcome: before, deaths, hasError } = task;
    const call = force ? 'a forced discard' : 'discard';
    const hadOverdue = force && hasEnded(task) && (await this.#hasOverdueHandler(task));
    // A handler that still runs can become overdue while its task ends during the call.
    const mayFreePlace = hadOverdue || (force && [...this.#model.calls].some((running) => running.task === task.name));
    const isDone = await this.#call(call, task, () => this.#world.handle(task).discard({ force }));
    const hasDiscarded = task.outcome === 'discarded' && before !== 'discarded';
    this.#model.require(
      isDone === hasDiscarded || (isDone && mayFreePlace),
      `${call} of ${task.name} returned ${isDone}, but it is ${task.outcome}`,
    );
    if (!force) {
      const mayBeStuck = 'steps' in task.program && (hasError || task.hasError);
      const wasAllowed = before === 'dead' || task.deaths > deaths || mayBeStuck;
      return this.#model.require(isDone ? wasAllowed : before !== 'dead', `discard of ${task.name} returned ${isDone}`);
    }
    this.#model.require(hasEnded(task), `${task.name} has not ended after a forced discard`);
    if (hasDiscarded) this.#stopDescendants(task, `the forced discard of ${task.name}`);
  }

  async retry(task: ModelTask, steps: 'keep' | 'repeat'): Promise<void> {
    const { outcome: before, deaths } = task;
    const handle = this.#world.handle(task);
    const retry = (): Promise<boolean> =>
      handle.retry().catch((error: unknown) => {
        if (!KvorumError.is(error, 'CONFLICT') || error.details['step'] === undefined) throw error;
        task.mayRepeat ||= steps === 'repeat';
        return handle.retry({ steps });
      });
    const hadError = task.hasError;
    const isDone = await this.#call('retry', task, retry);
    const hasLeftDeadLetters = task.outcome !== 'dead' || task.deaths > deaths;
    const mayBeStuck = before === undefined && 'steps' in task.program && (hadError || task.hasError);
    const isTrue = before === 'dead' ? isDone && hasLeftDeadLetters : !isDone || mayBeStuck || task.deaths > deaths;
    this.#model.require(isTrue, `retry of ${task.name}, which was ${before ?? 'open'}, returned ${isDone}`);
  }

  async #hasOverdueHandler({ queue, id }: ModelTask): Promise<boolean> {
    const { overdue = [] } = await this.#world.queues[queue].limits();
    return overdue.some((handler) => handler.id === id);
  }

  #performOnTask(action: TaskAction, task: ModelTask): Promise<void> {
    switch (action.kind) {
      case 'cancel':
        return this.#cancel(task);
      case 'discard':
      case 'forceDiscard':
        return this.discard(task, action.kind === 'forceDiscard');
      case 'retry':
        return this.retry(task, action.steps);
      case 'reschedule':
        return this.#reschedule(task, action.delayMs);
      case 'send':
        return this.#send(task, action);
      case 'status':
        return this.#checkStatus(task);
    }
  }

  #select({ prefer, index }: Target): ModelTask | undefined {
    const model = this.#model;
    const preferences: Record<Target['prefer'], (task: ModelTask) => boolean> = {
      any: () => true,
      open: isOpen,
      parent: (task) => isOpen(task) && model.awaitedChildren(task).length > 0,
      grandparent: (task) => isOpen(task) && model.awaitedChildren(task).some(preferences.parent),
      running: ({ name }) => [...model.calls].some((call) => call.task === name && !call.worker.isGone),
      dead: ({ outcome }) => outcome === 'dead',
      failing: (task) => isOpen(task) && task.hasError,
      receiver: (task) =>
        isOpen(task) && task.decision === undefined && stepsOf(task).some(({ kind }) => kind === 'receive'),
    };
    const all = [...model.tasks.values()];
    const candidates = [all.filter(preferences[prefer]), all.filter(isOpen)].find(({ length }) => length > 0) ?? all;
    return candidates[index % candidates.length];
  }

  /** Makes a call, and brings the model up to date. */
  async #call(name: string, task: ModelTask, call: () => Promise<boolean>): Promise<boolean> {
    // A forced discard frees the places of the task's handlers at some moment during the call.
    const exemptCalls = (): void => {
      for (const running of this.#model.calls)
        running.isExempt ||= name === 'a forced discard' && running.task === task.name;
    };
    exemptCalls();
    const result = await call();
    exemptCalls();
    await this.#world.sync();
    exemptCalls();
    this.count(`${name} returned ${result}`);
    return result;
  }

  async #changeGroup({ kind, queue, group }: Extract<Action, { group: string }>): Promise<void> {
    const jobs = this.#world.queues[queue];
    if (kind === 'pauseGroup') return jobs.pause({ group });
    if (kind === 'resumeGroup') return jobs.resume({ group });
    if (kind === 'limitGroup') return jobs.limit({ running: 1 }, { group });
    const open = [...this.#model.tasks.values()].filter(
      (task) => task.queue === queue && task.group === group && isOpen(task),
    );
    this.count(`cancelling a group returned ${(await jobs.cancel({ group })) > 0}`);
    await this.#world.sync();
    for (const { name, outcome, decision, hasCancelRequest } of open) {
      const isStopped = outcome !== undefined || decision === 'confirm' || hasCancelRequest;
      this.#model.require(isStopped, `${name} goes on after its group was cancelled`);
    }
  }

  async #start({ queue, program, key, delayMs, copies, placement }: ActionOf<'start'>): Promise<void> {
    const { kv, queues, previousQueues = queues } = this.#world;
    const at = delayMs === 0 ? undefined : Math.ceil(kv.clock.wallMs()) + delayMs;
    for (let copy = 0; copy < copies; copy++) {
      const id = `t${this.#nextNumber++}`;
      const options = { id, key: key ?? undefined, at, ...(copy !== 1 && placement) };
      const first = await (copy === 1 ? previousQueues : queues)[queue].start(program, options);
      const isRepeatNew = copy === 2 && (await queues[queue].start(program, options)).isNew;
      await this.#world.sync();
      const task = this.#model.tasks.get(queue + id);
      this.#model.require(
        first.isNew && !isRepeatNew && task !== undefined,
        `start of ${queue}${id} has a wrong isNew`,
      );
      if (task !== undefined) task.notBeforeMs = at ?? 0;
    }
  }

  async #cancel(task: ModelTask): Promise<void> {
    const isDone = await this.#call('cancel', task, () => this.#world.handle(task).cancel());
    const { name, outcome, decision } = task;
    const isTrue = isDone
      ? outcome === 'cancelled' || (isOpen(task) && decision !== 'confirm')
      : outcome !== 'cancelled' && (!isOpen(task) || decision === 'confirm');
    this.#model.require(isTrue, `cancel of ${name} returned ${isDone}, but it is ${outcome ?? decision ?? 'open'}`);
    if (!isDone || !isOpen(task)) return;
    task.stopped ??= { by: `the cancel of ${name}`, claimRevision: task.claimRevision };
    this.#stopDescendants(task, `the cancel of ${name}`);
  }

  #stopDescendants(task: ModelTask, by: string, depth = 1): void {
    for (const child of this.#model.awaitedChildren(task)) {
      if (child.decision === 'confirm') continue;
      this.count(`a descendant at depth ${depth} was open`);
      this.#model.require(child.hasCancelRequest, `${child.name} is not cancelled after ${by}`);
      child.stopped ??= { by, claimRevision: child.claimRevision };
      this.#stopDescendants(child, by, depth + 1);
    }
  }

  async #reschedule(task: ModelTask, delayMs: number): Promise<void> {
    const nowMs = Math.ceil(this.#world.kv.clock.wallMs());
    const { notBeforeMs, effects } = task;
    const mustMove = isOpen(task) && notBeforeMs > nowMs + 500 && task.stopped === undefined;
    const couldMove = isOpen(task) && effects.length === 0;
    task.notBeforeMs = Math.min(notBeforeMs, nowMs + delayMs);
    const isDone = await this.#call('reschedule', task, () => this.#world.handle(task).reschedule(nowMs + delayMs));
    this.#model.require(isDone ? couldMove : !mustMove, `reschedule of ${task.name} returned ${isDone}`);
    task.notBeforeMs = isDone ? nowMs + delayMs : notBeforeMs;
  }

  async #send(task: ModelTask, { isValid, id: given, isPreviousRelease }: ActionOf<'send'>): Promise<void> {
    const { kv, queues, previousQueues } = this.#world;
    const sender = (isPreviousRelease ? previousQueues : undefined) ?? queues;
    const id = given ?? undefined;
    const value = isValid ? this.#nextNumber++ : `invalid ${this.#nextNumber++}`;
    const earlier = task.messages.filter((message) => id !== undefined && message.id === id);
    const { deaths } = task;
    const beganMs = kv.clock.wallMs();
    let isRefused = false;
    const send = async (): Promise<boolean> => {
      const handle = sender[task.queue].handle(task.id);
      const isNew = await handle.send(messageName, value, { id }).catch((error: unknown) => {
        if (!KvorumError.is(error, 'CONFLICT')) throw error;
        return !(isRefused = true);
      });
      if (isNew) task.messages.push({ value, id, beganMs, returnedMs: kv.clock.wallMs(), hasTime: sender === queues });
      return isNew;
    };
    const isNew = await this.#call('send', task, send);
    const isTrue = isRefused
      ? !isOpen(task) || task.decision !== undefined || task.deaths > deaths
      : isNew
        ? earlier.every((message) => typeof message.value === 'string')
        : earlier.length > 0;
    this.#model.require(isTrue, `send to ${task.name} ${isRefused ? 'was refused' : `returned ${isNew}`}`);
  }

  async #checkStatus(task: ModelTask): Promise<void> {
    const { tasks } = this.#model;
    const before = task.outcome;
    const status = await this.#world.handle(task).status();
    await this.#world.sync();
    const isFinal = ['dead', 'succeeded', 'cancelled', 'discarded'].includes(status?.state ?? '');
    const isTrue = isFinal ? status?.state === task.outcome : status !== undefined && before === undefined;
    this.#model.require(isTrue, `${task.name} has the status ${status?.state}, but it is ${task.outcome ?? 'open'}`);
    const { cause, prefix = '', id = '' } = status?.blockedBy ?? {};
    const isBlockerDead = tasks.get(prefix + id)?.outcome === 'dead';
    this.#model.require(
      cause !== 'dead' || isBlockerDead,
      `${task.name} is blocked by ${prefix}${id}, which is not dead`,
    );
  }

  async #changeDeadLetters(kind: 'retryDead' | 'discardDead', prefix: QueuePrefix): Promise<void> {
    const tasks = (): ModelTask[] => [...this.#model.tasks.values()].filter(({ queue }) => queue === prefix);
    /** How often tasks have left the dead letters. */
    const countExits = (): number =>
      tasks().reduce((sum, { deaths, outcome }) => sum + deaths - Number(outcome === 'dead'), 0);
    const [exits, dead] = [countExits(), tasks().filter(({ outcome }) => outcome === 'dead').length];
    const { changed, refused } = await this.#world.queues[prefix][kind]();
    await this.#world.sync();
    const isTrue = changed === countExits() - exits && changed + refused >= dead;
    this.#model.require(isTrue, `${kind} changed ${changed} and refused ${refused} of ${dead} dead letters`);
    if (changed > 0) this.count(`${kind} changed some`);
  }

  async #changeLimits(action: Extract<Action, { readonly queue: QueuePrefix }>): Promise<void> {
    const [queue, expected] = [this.#world.queues[action.queue], this.#model.queues[action.queue]];
    // While the call runs, the old or the new limits may apply.
    expected.limitsRevision = Infinity;
    if (action.kind === 'limit') {
      const [running, starts] = [action.running ?? undefined, action.starts ?? undefined];
      await queue.limit({ running: running ?? null, starts: starts ?? null, perMs: starts ? rateWindowMs : null });
      Object.assign(expected, { running, starts });
    } else {
      expected.isPaused = action.kind === 'pause';
      await (expected.isPaused ? queue.pause() : queue.resume());
    }
    await this.#world.sync();
    Object.assign(expected, { limitsRevision: this.#model.revision, startsMs: [] });
    const { isPaused, running, starts } = await queue.limits();
    const isTrue = isPaused === expected.isPaused && running === expected.running && starts === expected.starts;
    this.#model.require(isTrue, `the limits of ${action.queue} are ${JSON.stringify({ isPaused, running, starts })}`);
  }

  async #changeSchedule(action: Extract<Action, { readonly queue: QueuePrefix }>): Promise<void> {
    const [queue, expected] = [this.#world.queues[action.queue], this.#model.queues[action.queue]];
    const input = action.kind === 'schedule' ? action.program : undefined;
    const isChanged = await (input ? queue.schedule('tick', { everyMs: 2_000, input }) : queue.unschedule('tick'));
    const definition = input && JSON.stringify(input);
    this.#model.require(isChanged === (definition !== expected.schedule), `${action.kind} returned ${isChanged}`);
    expected.schedule = definition;
    this.count(`${action.kind} returned ${isChanged}`);
  }
}
