// The model: what is true of each task, queue and call of user code. It follows every commit through a watch, so it does not
// depend on the statuses and return values that the test checks. It reports a broken safety rule as soon as it sees one.

import type { Entry, Kvorum } from '../../../../src/client/index.js';
import { schemalessSerializer } from '../../../../src/kit/common/values.js';
import { unwrapEnvelope } from '../../../../src/kit/task/stored/envelope.js';
import { parseJournalEntry, parseTaskRecord, type Outcome } from '../../../../src/kit/task/stored/records.js';
import type { Program, ProgramStep, QueuePrefix, WorkerPlan } from './scenario.js';

export const effectsPrefix = 'effects/';
export const rateWindowMs = 1_000;
/** How far a time that the test takes can be from the leader's time of the same event. */
const timeSlackMs = 150;

/** One write that user code has made through `tx`. */
export interface Effect {
  readonly task: string;
  readonly kind: 'run' | 'undo' | 'confirm';
  /** -1 for a plain handler. */
  readonly step: number;
  /** The `id` of the context, which includes the round. */
  readonly id: string;
}

export interface SentMessage {
  readonly value: number | string;
  readonly id: string | undefined;
  readonly beganMs: number;
  readonly returnedMs: number;
  readonly hasTime: boolean;
}

export interface ModelTask {
  /** The prefix followed by the id. */
  readonly name: string;
  readonly queue: QueuePrefix;
  readonly id: string;
  readonly key: string | undefined;
  readonly group: string | undefined;
  /** It has a group or a priority, so the previous release must not run it. */
  readonly hasBacklog: boolean;
  readonly parent: string | undefined;
  readonly program: Program;
  readonly effects: Effect[];
  readonly messages: SentMessage[];
  readonly received: unknown[];
  outcome?: Outcome | undefined;
  decision?: 'confirm' | 'undo' | undefined;
  hasError: boolean;
  hasCancelRequest: boolean;
  /** How often it has become a dead letter. Its parent stops waiting for it the first time. */
  deaths: number;
  /** The revision of its claim while it has one. */
  claimRevision?: number | undefined;
  wasClaimed: boolean;
  /** The name of its latest step, which shows whose code it fits. */
  stepName?: string | undefined;
  /** Set once a call has promised that it does no more work. A claim that it had then may still be in its handler. */
  stopped?: { readonly by: string; readonly claimRevision: number | undefined };
  /** An operator has chosen to repeat its finished steps. */
  mayRepeat: boolean;
  notBeforeMs: number;
}

export interface ModelWorker extends WorkerPlan {
  readonly name: string;
  readonly queue: QueuePrefix;
  isGone: boolean;
}

/** A call of user code that has not returned. */
export interface UserCall {
  readonly task: string;
  readonly worker: ModelWorker;
  readonly beganMs: number;
  /** It no longer counts towards `running`, because of a forced discard or because its worker may have lost its lease. */
  isExempt: boolean;
}

export interface ModelQueue {
  isPaused: boolean;
  running?: number | undefined;
  starts?: number | undefined;
  /** The limits bind the claims after this revision. */
  limitsRevision: number;
  /** The times of the recent claims that the limits bind. */
  startsMs: number[];
  schedule?: string | undefined;
}

export const isOpen = ({ outcome }: ModelTask): boolean => outcome === undefined;
export const hasEnded = ({ outcome }: ModelTask): boolean => outcome !== undefined && outcome !== 'dead';

export const stepsOf = ({ program }: ModelTask): readonly ProgramStep[] => ('steps' in program ? program.steps : []);

export class Model {
  readonly tasks = new Map<string, ModelTask>();
  readonly calls = new Set<UserCall>();
  readonly violations: string[] = [];
  readonly queues: Record<QueuePrefix, ModelQueue> = {
    'a/': { isPaused: false, limitsRevision: 0, startsMs: [] },
    'b/': { isPaused: false, limitsRevision: 0, startsMs: [] },
  };
  /** The stored limits of each group, by the queue's prefix followed by the group. */
  readonly groupLimits = new Map<string, { isPaused?: boolean; running?: number }>();
  /** The latest revision that the model has applied. */
  revision = 0;
  /** The rules that are new in this release hold only if no worker of the previous one has run. */
  hasPreviousRelease = false;
  /** Until this time a network fault may delay responses and end leases, so the rules on timing do not apply. */
  disturbedUntilMs = 0;
  readonly #clock: Kvorum['clock'];

  constructor(clock: Kvorum['clock']) {
    this.#clock = clock;
  }

  require(holds: boolean, violation: string): void {
    if (!holds) this.violations.push(`at revision ${this.revision}: ${violation}`);
  }

  /** Applies every commit, until the client is closed. */
  async follow(kv: Kvorum): Promise<void> {
    // An effect commits with the end of its task, and is checked against the state before that.
    const order = (key: string): number => (key.startsWith(effectsPrefix) ? 0 : /^.\/t\//.test(key) ? 1 : 2);
    for await (const { revision, events } of kv.watch({ prefix: '', startAfter: 0 })) {
      this.revision = revision;
      for (const { keyText, entry } of events.toSorted((a, b) => order(a.keyText) - order(b.keyText)))
        this.#apply(keyText, entry);
    }
  }

  /** The children that a task still waits for. */
  awaitedChildren({ name }: ModelTask): ModelTask[] {
    return [...this.tasks.values()].filter((task) => task.parent === name && isOpen(task) && task.deaths === 0);
  }

  /** The other task that holds the ordering key of this one. */
  keyHolder(waiter: ModelTask): ModelTask | undefined {
    const sharesKey = (task: ModelTask): boolean => task.queue === waiter.queue && task.key === waiter.key;
    if (waiter.key === undefined) return undefined;
    return [...this.tasks.values()].find(
      (task) => task !== waiter && sharesKey(task) && task.wasClaimed && !hasEnded(task),
    );
  }

  /** Notes that user code begins, and returns a function for its end. The watch may not have delivered its claim yet. */
  beginCall(worker: ModelWorker, taskName: string, kind: Effect['kind']): () => void {
    const nowMs = this.#clock.wallMs();
    const isDisturbed = nowMs < this.disturbedUntilMs;
    const task = this.tasks.get(taskName);
    if (task?.stopped !== undefined && kind === 'run' && !isDisturbed && !worker.isGone) {
      const { by, claimRevision } = task.stopped;
      this.require(claimRevision !== undefined, `${taskName} began to work after ${by}`);
    }
    this.require(!worker.isPreviousRelease || task?.hasBacklog !== true, `the previous release ran ${taskName}`);
    this.require(nowMs >= (task?.notBeforeMs ?? 0) - timeSlackMs, `${taskName} began before its time`);
    if (!isDisturbed && !worker.isGone) this.#checkRunningLimit(worker.queue, taskName);
    const call = { task: taskName, worker, beganMs: nowMs, isExempt: isDisturbed };
    this.calls.add(call);
    return () => void this.calls.delete(call);
  }

  /** The calls that count towards the limit `running` of a queue. */
  countedCalls(queue: QueuePrefix): UserCall[] {
    return [...this.calls].filter(({ worker, isExempt }) => worker.queue === queue && !worker.isGone && !isExempt);
  }

  #checkRunningLimit(prefix: QueuePrefix, taskName: string): void {
    const queue = this.queues[prefix];
    const claimRevision = this.tasks.get(taskName)?.claimRevision ?? this.revision + 1;
    if (claimRevision <= queue.limitsRevision) return;
    const others = this.countedCalls(prefix).map(({ task }) => task);
    const isWithinLimit = others.length < (queue.running ?? Infinity) || this.hasPreviousRelease;
    this.require(isWithinLimit, `${taskName} runs beside ${others.join(', ')}, but the limit is ${queue.running}`);
  }

  #apply(key: string, entry: Entry | undefined): void {
    if (key.startsWith(effectsPrefix) && entry !== undefined) return this.#applyEffect(entry.json<Effect>());
    if (/^.\/gl\//.test(key)) return void this.groupLimits.set(key.replace('gl/', ''), entry?.json() ?? {});
    const [, queue, directory, id = ''] = /^([ab]\/)(t|run|cancel|j)\/([^\0]*)/.exec(key) ?? [];
    if (directory === 't' && entry !== undefined) return this.#applyRecord(queue as QueuePrefix, id, entry);
    const task = this.tasks.get(`${queue}${id}`);
    if (task === undefined) return;
    if (directory === 'cancel') task.hasCancelRequest = entry !== undefined;
    if (directory === 'run') this.#applyClaim(task, entry);
    if (directory === 'j' && entry !== undefined) this.#applyJournalEntry(task, entry);
  }

  #applyRecord(queue: QueuePrefix, id: string, entry: Entry): void {
    const record = parseTaskRecord(entry);
    const { outcome, decision, error, key, group, priority } = record.header;
    const name = queue + id;
    let task = this.tasks.get(name);
    if (task === undefined) {
      const { envelope, input } = unwrapEnvelope(record);
      const parent = envelope?.parent && envelope.parent.prefix + envelope.parent.id;
      const program = JSON.parse(Buffer.from(input).toString()) as Program;
      const flags = { hasError: false, hasCancelRequest: false, wasClaimed: false, mayRepeat: false };
      const lists = { effects: [], messages: [], received: [] };
      task = {
        name,
        queue,
        id,
        key,
        group,
        hasBacklog: (group ?? priority) !== undefined,
        parent,
        program,
        deaths: 0,
        notBeforeMs: 0,
        ...flags,
        ...lists,
      };
      this.tasks.set(name, task);
      const stoppedBy = this.tasks.get(parent ?? '')?.stopped?.by;
      this.require(stoppedBy === undefined, `${parent} started the child ${name} after ${stoppedBy}`);
    }
    this.require(!hasEnded(task) || outcome === task.outcome, `${name} was ${task.outcome}, and is now ${outcome}`);
    const isUnexpected = task.stopped !== undefined && (outcome === 'succeeded' || outcome === 'dead');
    this.require(!isUnexpected, `${name} is ${outcome} after ${task.stopped?.by}`);
    this.require(group === task.group, `${name} has moved from the group ${task.group} to ${group}`);
    if (outcome === 'dead' && task.outcome !== 'dead') task.deaths++;
    Object.assign(task, { outcome, decision, hasError: error !== undefined });
  }

  #applyClaim(task: ModelTask, entry: Entry | undefined): void {
    task.claimRevision = entry?.createRevision;
    if (entry?.version !== 1) return;
    const holder = this.keyHolder(task);
    this.require(holder === undefined, `${task.name} was claimed while ${holder?.name} holds its ordering key`);
    this.#checkGroupLimits(task);
    const isFirstClaim = !task.wasClaimed;
    task.wasClaimed = true;
    const queue = this.queues[task.queue];
    if (this.revision <= queue.limitsRevision) return;
    this.require(!queue.isPaused, `${task.name} was claimed while its queue is paused`);
    const nowMs = this.#clock.wallMs();
    // The kit's own checks of a waiting parent use up no starts, so only the first claim of a task is certain to count.
    if (nowMs < this.disturbedUntilMs || !isFirstClaim) return;
    queue.startsMs = [...queue.startsMs.filter((ms) => ms > nowMs - rateWindowMs + timeSlackMs), nowMs];
    const isWithinRate = queue.startsMs.length <= (queue.starts ?? Infinity);
    this.require(isWithinRate, `${task.queue} started more than ${queue.starts} tasks in ${rateWindowMs} ms`);
  }

  #checkGroupLimits({ name, queue, group }: ModelTask): void {
    const { isPaused = false, running = Infinity } = this.groupLimits.get(`${queue}${group}`) ?? {};
    const claimed = [...this.tasks.values()].filter(
      (task) => task.queue === queue && task.group === group && task.claimRevision !== undefined,
    );
    this.require(!isPaused, `${name} was claimed while its group is paused`);
    this.require(claimed.length <= running, `${name} was claimed beyond the limit of its group`);
  }

  #applyEffect(effect: Effect): void {
    const task = this.tasks.get(effect.task);
    const what = `the ${effect.kind} of ${effect.id}`;
    if (task === undefined) return this.require(false, `${what} committed for an unknown task`);
    this.require(isOpen(task), `${what} committed after the task was ${task.outcome}`);
    this.require(
      !task.effects.some(({ kind, id }) => kind === effect.kind && id === effect.id),
      `${what} committed twice`,
    );
    this.require(effect.kind === 'undo' || task.stopped === undefined, `${what} committed after ${task.stopped?.by}`);
    const isRepeat = effect.kind === 'run' && standingRuns(task).some(({ step }) => step === effect.step);
    this.require(!isRepeat || task.mayRepeat, `${what} repeats finished work that was not undone`);
    task.effects.push(effect);
  }

  #applyJournalEntry(task: ModelTask, entry: Entry): void {
    const { header, payload } = parseJournalEntry(entry);
    const { kind, name, wait, atMs = 0 } = header;
    if (name !== undefined && name !== messageName) task.stepName = name;
    if (kind !== 'run' || wait === undefined || wait.kind === 'children') return;
    const { sinceMs, untilMs = 0 } = wait;
    if (payload.length === 0)
      this.require(atMs >= untilMs - timeSlackMs, `the ${wait.kind} of ${task.name} ended early`);
    if (wait.kind === 'sleep') return;
    const pending = task.messages.filter(({ value }) => typeof value === 'number' && !task.received.includes(value));
    if (payload.length === 0) {
      const missed = pending.find(({ returnedMs }) => returnedMs < untilMs - timeSlackMs);
      return this.require(
        missed === undefined,
        `${task.name} timed out although the message ${missed?.value} was in time`,
      );
    }
    const value = schemalessSerializer.decode(task.name, payload);
    this.require(!task.received.includes(value), `${task.name} received the message ${String(value)} twice`);
    task.received.push(value);
    const message = pending.find((sent) => sent.value === value);
    const isLate = message?.hasTime === true && message.beganMs > Math.max(sinceMs, untilMs) + timeSlackMs;
    this.require(!isLate || this.hasPreviousRelease, `${task.name} received the late message ${String(value)}`);
  }
}

/** The name of every `receive`. It is the same for all workers, so that senders need not know the code. */
export const messageName = 'message';

/** The committed runs of a task that no undo has reversed. */
export function standingRuns({ effects }: ModelTask): Effect[] {
  const isUndone = (run: Effect): boolean => effects.some(({ kind, id }) => kind === 'undo' && id === run.id);
  return effects.filter((effect) => effect.kind === 'run' && !isUndone(effect));
}
