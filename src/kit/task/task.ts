// `task`, the entry point of a durable work queue. It validates arguments and delegates to the other files.

import type { Kvorum, TransactionScope } from '../../client/index.js';
import { checkArgumentCount, keepFences, rejectExtraArguments } from '../../client/internal.js';
import { checkFunction, checkName, checkOptions, checkPrefix, checkClient, takingAtMost } from '../common/arguments.js';
import { ClusterClock } from '../common/cluster-clock.js';
import type { Running } from '../common/running.js';
import {
  createValueSerializer,
  schemalessSerializer,
  type SpecInput,
  type SpecValue,
  type ValueSpec,
} from '../common/values.js';
import type { TraceSource } from '../common/tracer.js';
import { TaskAdmin } from './admin/admin.js';
import { unwrapEnvelope } from './stored/envelope.js';
import { TaskKeys } from './stored/layout.js';
import { parseTaskRecord } from './stored/records.js';
import { ResultWaiters } from './starting/results.js';
import { readSchedules, removeSchedule } from './schedules/schedule-records.js';
import type { ScheduleOptions, SchedulePage, SchedulePageOptions } from './schedule-types.js';
import { defineSchedule } from './schedules/schedules.js';
import { prepareMessage, sendInScope } from './starting/send.js';
import {
  checkCodeVersion,
  retryOptionNames,
  parseRetryOptions,
  workOptionNames,
  parseWorkOptions,
  type TaskFormats,
  type QueueContext,
  type RetrySettings,
} from './queue/settings.js';
import { TaskStarter, startersByTask, type NewTask } from './starting/starter.js';
import type {
  DeadLetterChanges,
  DeadLetterOptions,
  DeadLetterPage,
  DeadLetterSelection,
  GroupOptions,
  Handle,
  PurgeOptions,
  QueueLimitChanges,
  QueueLimitStatus,
  RetryTaskOptions,
  StartedHandle,
  StartOptions,
  Task,
  TaskCounts,
  TaskHandler,
  TaskList,
  TaskOptions,
  TaskScope,
  TaskState,
  WorkerStatus,
  WorkOptions,
} from './types.js';
import { Worker } from './worker/worker.js';

/**
 * Returns a durable work queue under `prefix`, which must end in a separator and hold nothing else. What a
 * handler writes through `ctx.tx` commits with its result, exactly once; the handler itself may run again.
 *
 * Sends no request. Throws INVALID_ARGUMENT or TOO_LARGE.
 *
 * @example
 * ```ts
 * import { task } from 'kvorum/kit';
 * import { z } from 'zod';
 *
 * const emails = task(kv, 'emails/', { input: z.object({ to: z.string() }), attempts: 3 });
 * await using worker = emails.work(({ to }, { tx }) => tx.increment(`sent/${to}`));
 * const handle = await emails.start({ to: 'ada@example.com' });
 * await handle.result();
 * ```
 */
export function task<Input extends ValueSpec, Output extends ValueSpec | undefined = undefined>(
  kv: Kvorum,
  prefix: string,
  options: TaskOptions<Input, Output>,
): Task<
  SpecInput<Input>,
  Output extends ValueSpec ? SpecValue<Output> : unknown,
  SpecValue<Input>,
  Output extends ValueSpec ? SpecInput<Output> : unknown
> {
  // eslint-disable-next-line prefer-rest-params
  checkArgumentCount('task', 3, arguments, true);
  const names = ['input', 'output', 'codec', 'version', 'upgrade', 'code', ...retryOptionNames] as const;
  const { input, output, codec, version, upgrade, code, ...retries } = checkOptions(options, 'task', names);
  const formats = {
    inputFormat: createValueSerializer(input, 'input', { codec, version, upgrade }),
    outputFormat: output === undefined ? schemalessSerializer : createValueSerializer(output, 'output', { codec }),
  };
  return new TaskQueueClient(checkClient(kv, 'task'), checkPrefix(prefix), formats, parseRetryOptions(retries), code);
}

export class TaskQueueClient<Input = unknown, Result = unknown, Value = Input, Output = Result> implements Task<
  Input,
  Result,
  Value,
  Output
> {
  readonly prefix: string;
  readonly #queue: QueueContext;
  readonly #admin: TaskAdmin;
  readonly #starter: TaskStarter;
  readonly #results: ResultWaiters;

  constructor(kv: Kvorum, prefix: string, formats: TaskFormats, settings: RetrySettings, code?: number) {
    this.prefix = prefix;
    this.#queue = {
      kv,
      layout: new TaskKeys(prefix),
      codeVersion: checkCodeVersion(code),
      clusterClock: ClusterClock.forClient(kv),
      ...formats,
      ...settings,
    };
    this.#admin = new TaskAdmin(kv, prefix);
    this.#starter = new TaskStarter(this.#queue);
    startersByTask.set(this, this.#starter);
    this.#results = new ResultWaiters(this.#queue);
  }

  async start(input: Input, options: StartOptions = {}): Promise<StartedHandle<Result, Value>> {
    const prepared = this.#starter.prepare(input, options);
    const isNew = await this.#write(() => this.#starter.start(prepared));
    return Object.assign(this.handle(prepared.id), { isNew });
  }

  /** Like `start`, for a caller in another process. Returns whether it created the task. */
  startWithTrace(input: Input, options: StartOptions, traceOf: TraceSource): Promise<boolean> {
    return this.#starter.start(this.#starter.prepare(input, options, undefined, traceOf));
  }

  in(tx: TransactionScope): TaskScope<Input, Result, Value> {
    return {
      start: takingAtMost('start', 2, async (input, options = {}) => {
        const prepared = this.#starter.prepare(input, options, tx);
        const isNew = await this.#starter.startInScope(tx, prepared);
        return Object.assign(this.handle(prepared.id), { isNew });
      }),
      send: takingAtMost('send', 4, async (id, name, data, options) =>
        sendInScope(this.#queue.kv, tx, this.#queue.layout, prepareMessage(id, name, data, options)),
      ),
    };
  }

  /**
   * Starts a task whose input is not validated until a worker reads it. It does not read, so the caller must
   * know that no task has the id.
   */
  startEncoded(
    tx: TransactionScope,
    input: Uint8Array,
    { id, key, trace }: Pick<NewTask, 'id' | 'key' | 'trace'>,
  ): void {
    this.#starter.writeInScope(tx, { id, key, dueMs: undefined, input, inputHash: '', trace });
  }

  handle(id: string): Handle<Result, Value> {
    checkName(id, 'id');
    return {
      id,
      status: takingAtMost('status', 0, () => this.#admin.status(id)),
      inspect: takingAtMost('inspect', 1, (options) => this.#admin.inspect(id, options)),
      input: takingAtMost('input', 0, () => this.#readInput(id)),
      result: takingAtMost('result', 1, (options = {}) => this.#results.wait(id, options) as Promise<Result>),
      send: takingAtMost('send', 3, (name, data, options) =>
        this.#write(() => this.#admin.send(id, name, data, options)),
      ),
      cancel: takingAtMost('cancel', 0, () => this.#write(() => this.#admin.cancel(id))),
      retry: takingAtMost('retry', 1, (options) => this.#write(() => this.#admin.retry(id, options))),
      reschedule: takingAtMost('reschedule', 1, (at) => this.#write(() => this.#admin.reschedule(id, at))),
      discard: takingAtMost('discard', 1, (options) => this.#write(() => this.#admin.discard(id, options))),
    };
  }

  work(handler: TaskHandler<Value, Output>, options: WorkOptions = {}): Running<WorkerStatus> {
    const settings = parseWorkOptions(checkOptions(options, 'work', workOptionNames));
    return new Worker(this.#queue, checkFunction(handler, 'the handler') as TaskHandler<unknown, unknown>, settings);
  }

  schedule(name: string, options: ScheduleOptions<Input>): Promise<boolean> {
    return this.#write(() => defineSchedule(this.#queue, name, options));
  }

  unschedule(name: string): Promise<boolean> {
    return this.#write(() => removeSchedule(this.#queue.kv, this.#queue.layout, name));
  }

  schedules(options: SchedulePageOptions = {}): Promise<SchedulePage> {
    return readSchedules(this.#queue.kv, this.#queue.layout, options);
  }

  list(state: TaskState, options?: GroupOptions): TaskList {
    return this.#admin.list(state, options);
  }

  counts(options?: GroupOptions): Promise<TaskCounts> {
    return this.#admin.counts(options);
  }

  async cancel(options: Required<GroupOptions>): Promise<number> {
    return (await this.#write(() => this.#admin.cancelGroup(options))).changed;
  }

  async purge(options: PurgeOptions): Promise<number> {
    return (await this.#write(() => this.#admin.purge(options))).changed;
  }

  limit(limits: QueueLimitChanges, options?: GroupOptions): Promise<void> {
    return this.#write(() => this.#admin.limit(limits, options));
  }

  limits(options?: GroupOptions): Promise<QueueLimitStatus> {
    return this.#admin.limits(options);
  }

  pause(options?: GroupOptions): Promise<void> {
    return this.#write(() => this.#admin.pause(options));
  }

  resume(options?: GroupOptions): Promise<void> {
    return this.#write(() => this.#admin.resume(options));
  }

  deadLetters(options?: DeadLetterOptions): Promise<DeadLetterPage> {
    return this.#admin.deadLetters(options);
  }

  retryDead(options?: DeadLetterSelection & RetryTaskOptions): Promise<DeadLetterChanges> {
    return this.#write(() => this.#admin.retryDead(options));
  }

  discardDead(options?: DeadLetterSelection): Promise<DeadLetterChanges> {
    return this.#write(() => this.#admin.discardDead(options));
  }

  #write<T>(call: () => Promise<T>): Promise<T> {
    return keepFences(this.#queue.kv, call);
  }

  async #readInput(id: string): Promise<Value | undefined> {
    const { kv, layout, inputFormat } = this.#queue;
    const entry = await kv.get(layout.recordPrefix + id);
    const record = entry && parseTaskRecord(entry);
    if (record === undefined || (record.header.outcome ?? 'dead') !== 'dead') return undefined;
    return inputFormat.decode(layout.prefix + id, unwrapEnvelope(record).input) as Value;
  }
}

rejectExtraArguments<Task<unknown>>(
  TaskQueueClient.prototype,
  {
    start: 2,
    schedule: 2,
    unschedule: 1,
    schedules: 1,
    counts: 1,
    cancel: 1,
    purge: 1,
    limit: 2,
    limits: 1,
    pause: 1,
    resume: 1,
    deadLetters: 1,
    retryDead: 1,
    discardDead: 1,
  },
  { in: 1, handle: 1, work: 2, list: 2 },
);
