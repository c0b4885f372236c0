// Implements `log.on`, which handles each event of an event log as a durable task with retries. It runs a log
// follower that creates one task per event, and a worker that runs those tasks. The event is
// copied into the task without being decoded. An invalid or failing event therefore delays only its own task
// and later events of the same stream.

import { checkOptions } from '../common/arguments.js';
import { parseGraceMs, type CloseOptions, type Running } from '../common/running.js';
import { schemalessSerializer, type ValueSerializer } from '../common/values.js';
import { TaskKeys } from '../task/stored/layout.js';
import { retryOptionNames, parseRetryOptions } from '../task/queue/settings.js';
import { TaskQueueClient } from '../task/task.js';
import type { RetryOptions, TaskContext, WorkerStatus } from '../task/types.js';
import type { BatchHandler } from './batch.js';
import { LogFollower } from './follower.js';
import { encodeEvent, parseEvent, type EventHeader } from './layout.js';
import { checkFollowerName, createFollowerSettings, followerBounds } from './plan.js';
import type { LogStore } from './store.js';
import type { EventTasks, LogEvent, OnOptions, Subscription, SubscriptionStatus } from './types.js';

/** The header of an event that is the input of a task. */
type TaskInputEventHeader = EventHeader & { readonly position: string };

type EventTaskQueue = TaskQueueClient<never, unknown, LogEvent, unknown>;

/** The time limit for creating an event's task. That is synchronous, so the limit is never reached. */
const startTimeoutMs = 60_000;

/**
 * Opens the task queue of the subscription `name`. `isKnown` says whether this process can handle an event
 * type. Events of other types wait for a process that can.
 */
function openEventTaskQueue(
  store: LogStore,
  name: string,
  { code, ...options }: RetryOptions & Pick<OnOptions, 'code'>,
  isKnown: (type: string) => boolean,
): EventTaskQueue {
  const { kv, keys, formats } = store;
  const prefix = keys.followerPrefix(checkFollowerName(name));
  const inputFormat: ValueSerializer = {
    encode: () => {
      throw new TypeError('the tasks of log.on are started by its events');
    },
    decode(keyText, value) {
      const record = parseEvent({ keyText, value });
      return formats.decodeEvent(record, (record.header as TaskInputEventHeader).position);
    },
    hasNewerVersion(value) {
      const record = parseEvent({ keyText: prefix, value });
      return !isKnown(record.header.type) || formats.hasNewerSchemaVersion(record);
    },
  };
  return new TaskQueueClient(
    kv,
    prefix,
    { inputFormat, outputFormat: schemalessSerializer },
    parseRetryOptions(options),
    code,
  );
}

export function createEventTasksApi(store: LogStore, name: string): EventTasks {
  const tasks = openEventTaskQueue(store, name, {}, () => false);
  return {
    prefix: tasks.prefix,
    handle: tasks.handle.bind(tasks),
    list: tasks.list.bind(tasks),
    counts: tasks.counts.bind(tasks),
    limit: tasks.limit.bind(tasks),
    limits: tasks.limits.bind(tasks),
    pause: tasks.pause.bind(tasks),
    resume: tasks.resume.bind(tasks),
    deadLetters: tasks.deadLetters.bind(tasks),
    retryDead: tasks.retryDead.bind(tasks),
    discardDead: tasks.discardDead.bind(tasks),
  };
}

/**
 * Returns the work that creates one task per event, named after the event's id. Two events can have the same
 * id: a handler derives event ids from its task id, and a task id can be reused after `keepMs`. The second
 * event's task then gets the event's position as a suffix. Only the active follower creates these tasks, so
 * the lookup needs no compare.
 */
function createTaskPerEventHandler({ kv }: LogStore, tasks: EventTaskQueue): BatchHandler {
  const { recordPrefix } = new TaskKeys(tasks.prefix);
  let taken = new Set<string>();
  return {
    kv,
    contextIdPrefix: tasks.prefix,
    timeoutMs: startTimeoutMs,
    flush: undefined,
    startsTasks: true,
    async prepare(events, signal) {
      const ids = events.filter(({ record }) => record !== undefined).map(({ id }) => id);
      const found =
        ids.length === 0
          ? []
          : await kv.getMany(
              ids.map((id) => recordPrefix + id),
              { signal },
            );
      taken = new Set(ids.filter((_, at) => found[at] !== undefined));
    },
    handle({ header, body }, position, { tx }, trace) {
      const id = taken.has(header.id) ? `${header.id}.${position}` : header.id;
      taken.add(id);
      const input: TaskInputEventHeader = { ...header, trace: undefined, position };
      tasks.startEncoded(tx, encodeEvent(input, body), { id, key: header.stream, trace });
    },
  };
}

export class LogSubscription implements Subscription {
  readonly started: Promise<void>;
  readonly #follower: LogFollower;
  readonly #worker: Running<WorkerStatus>;
  #isClosing = false;

  constructor(store: LogStore, name: string, given: unknown, options: OnOptions) {
    const known = ['from', 'parallel', 'ttlMs', 'code', ...retryOptionNames] as const;
    const { from = 'first', parallel, ttlMs, ...retry } = checkOptions(options, 'on', known, followerBounds);
    const handlers = store.formats.checkHandlers<TaskContext>(given);
    const tasks = openEventTaskQueue(store, name, retry, (type) => handlers.has(type));
    const plan = createFollowerSettings(
      store,
      'on',
      name,
      handlers,
      { from, ttlMs },
      createTaskPerEventHandler(store, tasks),
    );
    this.#worker = tasks.work((event, context) => handlers.get(event.type)?.(event, context), {
      parallel,
      ttlMs,
    });
    this.#follower = new LogFollower(plan);
    this.started = this.#follower.started;
    // If the follower stops permanently, for example after `log.forget`, its worker must stop too.
    void this.#follower.done.then(() => (this.#isClosing ? undefined : this.#worker.close()));
  }

  async status(): Promise<SubscriptionStatus> {
    const follower = await this.#follower.status();
    const worker = await this.#worker.status();
    return { ...worker, lag: worker.lag + follower.lag, follower };
  }

  on(event: 'error', listener: (error: Error) => void): this {
    for (const part of [this.#follower, this.#worker]) part.on(event, listener);
    return this;
  }

  off(event: 'error', listener: (error: Error) => void): this {
    for (const part of [this.#follower, this.#worker]) part.off(event, listener);
    return this;
  }

  async close(options?: CloseOptions): Promise<void> {
    const graceMs = parseGraceMs(options);
    this.#isClosing = true;
    await Promise.all([this.#follower.close({ graceMs }), this.#worker.close({ graceMs })]);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
