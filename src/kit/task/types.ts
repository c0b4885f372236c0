// The public types of tasks and sagas. The task that sends emails in the examples has the input `{ to: string }`.

import type {
  CallOptions,
  Codec,
  CodecName,
  SchemaValue,
  StandardSchema,
  TransactionScope,
} from '../../client/index.js';
import type { HandlerContext } from '../common/context.js';
import type { ErrorDetails, ErrorRecord } from '../common/errors.js';
import type { Running } from '../common/running.js';
import type { ValueSpec } from '../common/values.js';
import type { ScheduleOptions, SchedulePage, SchedulePageOptions } from './schedule-types.js';

/** How many times and how long a task's handler may run. The workers' values apply. */
export interface RetryOptions {
  /** How many times the handler, or each step, is tried. 1 to 1,000,000; default 5, or one more than `backoffMs` lists. */
  readonly attempts?: number | undefined;
  /** The time limit of one attempt of the handler, or of one step. Default 60,000. */
  readonly timeoutMs?: number | undefined;
  /**
   * The delay before the second attempt, which doubles with each attempt up to a minute. Or a list of up to 100 delays,
   * one for each retry, whose last repeats. A delay is at most 24 days, and up to a quarter is added at random. Default 1,000.
   */
  readonly backoffMs?: number | readonly number[] | undefined;
  /**
   * How long a finished task's id and result are kept. The longest value among the workers applies. At least
   * 600,000; default one day.
   */
  readonly keepMs?: number | undefined;
}

/** The options of `task`. */
export interface TaskOptions<
  Input extends ValueSpec = ValueSpec,
  Output extends ValueSpec | undefined = ValueSpec | undefined,
> extends RetryOptions {
  /** The schema of the input, alone or as `{ schema, codec, version, upgrade }`. */
  readonly input: Input;
  /** The schema of the result. Without one, a result is stored if JSON or MessagePack can hold it, and is otherwise dropped: the task succeeds, and `result` fails. */
  readonly output?: Output;
  /** The codec of `input` and `output`, unless they have their own. Default `json`. */
  readonly codec?: CodecName | Codec<never> | undefined;
  /** The version of the input's schema, as in a collection. */
  readonly version?: number | undefined;
  /** Converts an input of an earlier `version`, as in a collection. */
  readonly upgrade?: ((old: unknown, version: number) => unknown) | undefined;
  /**
   * The version of the handler. A task keeps the `code` of the worker that first ran it, and only workers with
   * at least that number continue it. 1 to 1,000,000,000; default 1.
   */
  readonly code?: number | undefined;
}

/** The options of `start`. */
export interface StartOptions {
  /** Starting the same id again returns the same task. Default: a new id. */
  readonly id?: string | undefined;
  /** Tasks with the same ordering key run one at a time, in the order in which they became ready. */
  readonly key?: string | undefined;
  /** The earliest time at which it runs, as a date or in Unix milliseconds. A time more than 20 years ago is refused, except 0. Default: now. */
  readonly at?: Date | number | undefined;
  /** Groups that have ready tasks take turns. Its children inherit it. At most 256 bytes. Default: none. */
  readonly group?: string | undefined;
  /** Within a group, or among the tasks without one, a higher priority goes first. Its children inherit it. 0 to 1,000,000; default 0. */
  readonly priority?: number | undefined;
}

/** Selects one group of a queue. Without `group`, a call applies to the whole queue; `undefined` is refused. */
export interface GroupOptions {
  readonly group?: string;
}

/** The options of `purge`. */
export interface PurgeOptions {
  readonly group: string;
  /** Discards unfinished tasks at once, without their undos or confirms, instead of waiting for workers. Default false. */
  readonly force?: boolean | undefined;
}

/** The options of `work`. */
export interface WorkOptions {
  /** How many tasks this worker runs at once. 1 to 10,000; default 1. */
  readonly parallel?: number | undefined;
  /** How long after this worker dies its tasks go to other workers. At least 1,000; default 10,000. */
  readonly ttlMs?: number | undefined;
}

/**
 * - `ready`: waits for a worker.
 * - `delayed`: waits for its `at`, for its next attempt, or for what `waitingFor` names.
 * - `waiting`: waits for an earlier task with the same ordering key.
 * - `running`: a worker has claimed it.
 * - `stuck`: a saga that the workers' code or schemas do not fit, or whose `undo` or `confirm` keeps failing.
 * - `dead`: it failed permanently, and is kept as a dead letter until `retry` or `discard`.
 * - `succeeded`, `cancelled`, `discarded`: it has ended, and is deleted after `keepMs`.
 */
export type TaskState =
  'ready' | 'delayed' | 'waiting' | 'running' | 'stuck' | 'dead' | 'succeeded' | 'cancelled' | 'discarded';

/** The children of one step. Their ids are `idPrefix` followed by the index of their input. */
export interface ChildTasks {
  /** The prefix of their queue. */
  readonly prefix: string;
  readonly idPrefix: string;
  readonly count: number;
}

/** A call of `ctx.sleep`, `ctx.receive` or `ctx.children`. Times are Unix milliseconds. */
export interface TaskWait {
  readonly kind: 'sleep' | 'receive' | 'children';
  /** The name of the step. For `receive`, it is also the name of the message. */
  readonly name: string;
  readonly sinceMs: number;
  /** When the sleep ends, or the `receive` times out. */
  readonly untilMs?: number | undefined;
  readonly children?: ChildTasks | undefined;
}

/** Why a task cannot go on until an operator acts, and which task the operator must look at. */
export interface TaskBlocker {
  /**
   * What is wrong with the task that `prefix` and `id` name.
   *
   * - `dead`, `stuck`: it is in that state.
   * - `code`: its queue has workers, but none of them has the `code` or the input `version` that it needs.
   * - `deadlock`: it waits for itself, through children and ordering keys.
   */
  readonly cause: 'dead' | 'stuck' | 'code' | 'deadlock';
  /**
   * What the blocked task itself waits for: its ordering key or a child. Other tasks may lie between it and the
   * named one. Absent if no worker can run the blocked task itself.
   */
  readonly via?: 'key' | 'child' | undefined;
  readonly prefix: string;
  readonly id: string;
  /** The cause and the remedy in one sentence. */
  readonly message: string;
}

/** The `undo` or `confirm` functions that had not finished when a saga was discarded. */
export interface SkippedSteps {
  readonly kind: 'undo' | 'confirm';
  readonly count: number;
  /**
   * The first 100 of those steps. A step that a worker of 0.3.0 or earlier began is listed even if it has no such
   * function, because those workers do not record that.
   */
  readonly steps: readonly { readonly name: string; readonly id: string }[];
}

/** The state of one task. Times are Unix milliseconds. */
export interface TaskStatus {
  readonly id: string;
  readonly state: TaskState;
  /** The ordering key. */
  readonly key?: string | undefined;
  readonly group?: string | undefined;
  /** Absent if it is 0. */
  readonly priority?: number | undefined;
  /** The attempts that were started, including a running one. */
  readonly attempts: number;
  readonly createdMs: number;
  /** With `tracestate`, the W3C trace context with which it was started, if any. */
  readonly traceparent?: string;
  readonly tracestate?: string | undefined;
  /** When a delayed or stuck task runs next. */
  readonly dueMs?: number | undefined;
  /** The step in which a delayed task is suspended. */
  readonly waitingFor?: TaskWait | undefined;
  readonly endedMs?: number | undefined;
  /** The id of the worker that runs it. */
  readonly worker?: string | undefined;
  /** Whether a saga is confirming or undoing its steps, or has done so. */
  readonly decision?: 'confirm' | 'undo' | undefined;
  /** The latest error. A blocked task that has none of its own has one with the name `Blocked`. */
  readonly error?: ErrorRecord | undefined;
  /** The name of the step in which `error` occurred. */
  readonly failedStep?: string | undefined;
  /** The `code` that it runs with, from its first run until it has ended. */
  readonly code?: number | undefined;
  /** Present if the task cannot go on until an operator acts. A dead or stuck task shows that by its state. */
  readonly blockedBy?: TaskBlocker | undefined;
  /** The failure that began the undo, and its step. Present while a saga is undone, and if it is discarded then. */
  readonly undoCause?: (ErrorRecord & { readonly step?: string | undefined }) | undefined;
  /** Present from a successful `cancel` until the task has ended. */
  readonly isCancelling?: true | undefined;
  /**
   * The prefixes of the queues in which `cancel` or a forced `discard` was denied access to descendants of this
   * task. The workers cancel those.
   */
  readonly uncancelledQueues?: readonly string[] | undefined;
  /** Present if the task has succeeded, but its handler returned a value that cannot be stored. It says why. */
  readonly droppedResult?: string | undefined;
  /** Present for a saga that was discarded before all of its undos or confirms had run. */
  readonly skipped?: SkippedSteps | undefined;
}

/** A stored input or result, shown without its schema. */
export interface ValuePreview {
  /**
   * How `text` represents the value. `msgpack` is MessagePack that was converted to JSON, and `base64` is
   * used for bytes that are none of the others.
   */
  readonly format: 'json' | 'msgpack' | 'text' | 'base64';
  readonly text: string;
  /** Whether `text` is only the beginning. */
  readonly isTruncated: boolean;
  /** The size of the stored value. */
  readonly bytes: number;
  /** The `version` of its schema. */
  readonly version: number;
}

/** One step of a saga. */
export interface StepReport {
  readonly name: string;
  /** The `id` that its functions receive. */
  readonly id: string;
  /** `begun`: its `run` has not succeeded, but may have taken effect. */
  readonly state: 'begun' | 'done' | 'confirmed' | 'undone';
  /** When it first began, in Unix milliseconds. Workers of 0.2.0 record no times. */
  readonly startedMs?: number | undefined;
  /** When its result was recorded. */
  readonly endedMs?: number | undefined;
  /** When it was confirmed or undone. */
  readonly settledMs?: number | undefined;
  /** Present for a step that waits. A `receive` that is done and has no `result` has timed out. */
  readonly wait?: TaskWait | undefined;
  /** What `run` returned, cut to 1,000 characters. Absent for `undefined`, and once the step is undone. */
  readonly result?: ValuePreview | undefined;
}

/** A message that `send` accepted, but that the handler has not received. */
export interface MessageReport {
  readonly name: string;
  /** `rejected`: the schema of a `receive` rejected it. */
  readonly state: 'unreceived' | 'rejected';
  /** The `id` that the sender gave it. */
  readonly id?: string | undefined;
  /** When it was sent, in Unix milliseconds by the leader's clock. Senders of 0.3.0 record no time. */
  readonly sentMs?: number | undefined;
  /** Why the schema rejected it. */
  readonly issue?: string | undefined;
  /** Its data, cut to 1,000 characters. */
  readonly data: ValuePreview;
}

/** The messages that a task has not received. */
export interface TaskMessages {
  readonly unreceived: number;
  readonly rejected: number;
  /** The first 100 messages in each of the two states. */
  readonly excerpts: readonly MessageReport[];
}

/** The state of one task, with what is needed to diagnose it. */
export interface TaskDetails extends TaskStatus {
  /** The latest error, with its stack and causes. */
  readonly error?: ErrorDetails | undefined;
  /** Kept until the task has succeeded, or was cancelled or discarded. For `log.on`, the event's data. */
  readonly input?: ValuePreview | undefined;
  /** The type of the event, for a task of `log.on`. */
  readonly eventType?: string | undefined;
  /** The result of a task that has succeeded, unless it is `undefined`. */
  readonly result?: ValuePreview | undefined;
  /** The steps that a saga has begun. They are kept as long as the input. */
  readonly steps: readonly StepReport[];
  /** The failure that began the undo, with its stack and causes. */
  readonly undoCause?: (ErrorDetails & { readonly step?: string | undefined }) | undefined;
  /** Present if a message was rejected or has not been received. These are kept as long as the task. */
  readonly messages?: TaskMessages | undefined;
}

/** The options of `discard`. */
export interface DiscardOptions {
  /**
   * Ends the task in any state, without a worker. A running attempt is aborted and can no longer commit. Its own
   * undos and confirms are left out, and `skipped` in its status lists them. Its descendants are cancelled, so
   * their undos run. Its overdue handlers stop counting against the limits, even if it had already ended.
   * Default false.
   */
  readonly force?: boolean | undefined;
}

/** The options of `inspect`. */
export interface InspectOptions {
  /** The length at which the input and the result are cut. 0 to 4,194,304; default 16,384. */
  readonly charactersMax?: number | undefined;
}

/** The options of `retry`. */
export interface RetryTaskOptions {
  /**
   * What to do with a finished step that was not undone, but follows one that was and so may depend on a
   * result that no longer holds: `keep` its result, or `repeat` it under a new id. Required only then. `repeat`
   * also starts new children for a `children` step that itself failed.
   */
  readonly steps?: 'keep' | 'repeat' | undefined;
}

/** Selects a page of dead letters, which are ordered by id. */
export interface DeadLetterOptions {
  /** Starts after this id, usually the `next` of the previous page. */
  readonly after?: string | undefined;
  /** The size of the page. 1 to 1,000; default 100. */
  readonly limit?: number | undefined;
}

/** The result of `deadLetters`. */
export interface DeadLetterPage {
  readonly tasks: readonly TaskStatus[];
  /** The `after` of the next page; `undefined` on the last one. */
  readonly next: string | undefined;
}

/** Selects the dead letters of `retryDead` and `discardDead`. Without options, these change all of them. */
export interface DeadLetterSelection {
  /** Starts after this id, usually the `next` of the previous call. */
  readonly after?: string | undefined;
  /** How many to examine. Default: all. */
  readonly limit?: number;
  /** Changes only those for which it returns true, or a promise of true. */
  readonly where?: (task: TaskStatus) => boolean | Promise<boolean>;
}

/** The result of `retryDead` and `discardDead`. */
export interface DeadLetterChanges {
  /** How many were retried or discarded. */
  readonly changed: number;
  /** How many stay dead because `retry` refused them. */
  readonly refused: number;
  /** The first 100 of those, with the reason. */
  readonly refusals: readonly {
    readonly id: string;
    readonly message: string;
  }[];
  /** The `after` with which to continue; `undefined` unless `limit` ended the call. */
  readonly next: string | undefined;
}

/** The options of `send`. */
export interface SendOptions {
  /** A second message with this id is ignored, unless a schema has rejected the first. Give one if you retry `send`. */
  readonly id?: string | undefined;
}

/** One task, from any process. Methods fail as `txn` does. */
export interface Handle<Result = unknown, Value = unknown> {
  readonly id: string;
  /** Reads the task's state. Returns `undefined` if it was never started, or has been deleted after `keepMs`. */
  status(): Promise<TaskStatus | undefined>;
  /** Like `status`, with the input, the result, the steps, and the error's stack and causes. */
  inspect(options?: InspectOptions): Promise<TaskDetails | undefined>;
  /**
   * Reads the input as the handler receives it. Returns `undefined` if the task is unknown, has succeeded, or
   * was cancelled or discarded. Fails with INVALID_VALUE if the schema rejects it; `inspect` still shows it.
   */
  input(): Promise<Value | undefined>;
  /**
   * Waits for the task to end, even if it has not been started yet, and returns the handler's result. Fails
   * with a `TaskError` if the task is dead, cancelled or discarded, and with INVALID_VALUE if it has succeeded with a
   * result that could not be stored. There is no default `timeoutMs`.
   */
  result(options?: CallOptions): Promise<Result>;
  /**
   * Stores a message for the task's `ctx.receive(name)`, even if the task has not reached that yet. `data` is a
   * value of up to 512 KiB that JSON or MessagePack can hold; `undefined` arrives as `null`. Returns false if the
   * message's `id` is known. Fails with CONFLICT if the task is unknown, dead, has ended, or is confirming or
   * undoing; and with TOO_LARGE if 1,000 messages wait or 3,000 were sent to it.
   */
  send(name: string, data?: unknown, options?: SendOptions): Promise<boolean>;
  /**
   * Cancels the task and its descendants. True means that it will not succeed, and that no descendant begins
   * any more, except in the `uncancelledQueues` of its status. A saga is undone first. Returns false if it is
   * unknown, has ended otherwise, or is a saga that has begun to confirm. It is safe to repeat after an error.
   */
  cancel(): Promise<boolean>;
  /**
   * Runs a dead letter again with fresh attempts, or a stuck saga now. Returns false in any other state. A saga
   * keeps the finished steps that were not undone. Fails with CONFLICT if `steps` is required and missing.
   */
  retry(options?: RetryTaskOptions): Promise<boolean>;
  /**
   * Moves a delayed task that has never run to another time, as a date or in Unix milliseconds. Returns false
   * for any other task.
   */
  reschedule(at: Date | number): Promise<boolean>;
  /**
   * Gives up on a dead letter or a stuck saga, and releases its ordering key. Nothing more is undone. Returns
   * false in any other state; with `force`, only if the task is unknown, or has ended and has no overdue handler.
   */
  discard(options?: DiscardOptions): Promise<boolean>;
}

/** The handle that `start` returns. */
export interface StartedHandle<Result = unknown, Value = unknown> extends Handle<Result, Value> {
  /** False if a task with this id existed. The call then changed nothing, whatever its options. */
  readonly isNew: boolean;
}

/** The argument of a step's `confirm`. `id` is the same as in the step's `run`. */
export interface ConfirmContext<Result> extends HandlerContext {
  /** What `run` returned. */
  readonly result: Result;
}

/**
 * The argument of a step's `undo`. `id` is the same as in the step's `run`. If `done` is false, `run` failed or
 * was interrupted and may or may not have taken effect; writes to `tx` are then dropped, as those of `run` were.
 */
export type UndoContext<Result> = HandlerContext &
  ({ readonly done: true; readonly result: Result } | { readonly done: false; readonly result: undefined });

/** One step of a saga. Each function may run more than once, and its `tx` commits once. */
export interface StepDefinition<Result> {
  /** Does the work. Its result is recorded, and must be a value that JSON or MessagePack can hold. */
  readonly run: (context: HandlerContext) => Result | Promise<Result>;
  /** Reverses `run` if the task fails or is cancelled. Steps are undone in reverse order. */
  readonly undo?: ((context: UndoContext<Result>) => unknown) | undefined;
  /** Makes `run` final after the handler has returned. Steps are confirmed in order. */
  readonly confirm?: ((context: ConfirmContext<Result>) => unknown) | undefined;
}

/** The options of `ctx.receive`. */
export interface ReceiveOptions<Schema extends StandardSchema = StandardSchema> {
  /** A message that it rejects is reported as an error and shown by `inspect`, and the task goes on waiting. */
  readonly schema?: Schema | undefined;
  /**
   * How long to wait, from 0 to 100 years. A message that is sent later stays for the next `receive`. It is required,
   * because a restore from a backup can lose a message that its sender will never send again.
   */
  readonly timeoutMs: number;
}

/**
 * How a child has ended. `missing` means that its record was deleted before the parent saw its end. The message of
 * `error` has at most 200 characters.
 */
export type ChildOutcome<Result> =
  | { readonly id: string; readonly state: 'succeeded'; readonly result: Result }
  | {
      readonly id: string;
      readonly state: 'dead' | 'cancelled' | 'discarded' | 'missing';
      readonly error?: ErrorRecord | undefined;
    };

/** The options of `ctx.children`. */
export interface ChildrenOptions<Input, Result> {
  /** Returns the ordering key of a child. The step fails if a task that waits for the child holds that key. */
  readonly key?: ((input: Input, index: number) => string | undefined) | undefined;
  /** Compensates for the children if the parent fails or is cancelled. It runs after all of them have ended. */
  readonly undo?: ((context: UndoContext<ChildOutcome<Result>[]>) => unknown) | undefined;
}

/** The second argument of a task's handler. Its `id` is the task's prefix followed by the task's id. */
export interface TaskContext extends HandlerContext {
  /** The `code` of the worker that first ran this task. Branch on it to change the steps of new tasks only. */
  readonly code: number;
  readonly group: string | undefined;
  /** The time of a scheduled run in Unix milliseconds, however late it runs. Any task whose id is `<name>@<ISO time>` has it. */
  readonly scheduledMs: number | undefined;
  /**
   * Runs a step and records its result, or returns the result that an earlier attempt recorded. Await each step
   * before the next; a task may have 1,000. A handler with steps may use `tx` only inside them.
   */
  readonly step: <Result>(name: string, definition: StepDefinition<Result>) => Promise<Result>;
  /**
   * A step that waits for some milliseconds, up to 100 years, or until a date. A negative duration ends it at once.
   * Like `receive` and `children`, it suspends the task: this call of the handler never continues, and a later one
   * replays the steps up to here.
   */
  readonly sleep: (name: string, duration: number | Date) => Promise<void>;
  /** A step that returns the oldest message that was sent under `name`, or `undefined` after `timeoutMs`. */
  readonly receive: <Schema extends StandardSchema = StandardSchema>(
    name: string,
    options: ReceiveOptions<Schema>,
  ) => Promise<SchemaValue<Schema> | undefined>;
  /**
   * A step that starts one task for each input, in a queue of the same cluster, and returns their outcomes in that
   * order once all have ended or died. It takes up to 500 inputs of 1 MiB in all; the outcomes may have 512 KiB in
   * all. Cancelling the parent cancels the children.
   */
  readonly children: <Input, Result, Value, Output>(
    name: string,
    task: Task<Input, Result, Value, Output>,
    inputs: readonly NoInfer<Input>[],
    options?: ChildrenOptions<NoInfer<Input>, NoInfer<Result>>,
  ) => Promise<ChildOutcome<Result>[]>;
}

/** What `work` runs for each task. */
export type TaskHandler<Value, Result> = (input: Value, context: TaskContext) => Result | Promise<Result>;

/** The state of a worker and its queue. */
export interface WorkerStatus {
  /** `connecting`: it has no lease, and claims nothing. */
  readonly state: 'connecting' | 'working' | 'closed';
  /** The tasks of the whole queue that are ready or wait for their ordering key. */
  readonly lag: number;
  /** The dead letters of the whole queue. */
  readonly dead: number;
  /** The slots of this worker that are taken. */
  readonly running: number;
  /** Handlers of this worker that ignored their aborted signal and still take a slot, and since when. */
  readonly overdue: readonly {
    readonly id: string;
    readonly sinceMs: number;
  }[];
  /** Why it is `connecting`, and since when. */
  readonly blocked?: { readonly error: ErrorRecord; readonly sinceMs: number } | undefined;
  /** Present while the queue is paused. */
  readonly isPaused?: true | undefined;
  /** Always absent. */
  readonly warning?: string | undefined;
}

/**
 * The number of tasks in each state, and of live workers. A stuck saga counts as `stuck`, and also as delayed, ready
 * or running. A suspended task counts as delayed. `ended` counts the tasks that have succeeded, or were cancelled or
 * discarded.
 */
export type TaskCounts = Readonly<
  Record<'ready' | 'delayed' | 'waiting' | 'running' | 'stuck' | 'dead' | 'ended' | 'workers', number>
>;

/** The limits that all workers of a queue share. They also count retries and the ends of waits. */
export interface QueueLimits {
  /** How many handlers run at once, including overdue ones. 0 to 1,000,000; 0 pauses the queue. Default: no limit. */
  readonly running?: number;
  /** How many tasks are claimed within any `perMs`. 1 to 1,000,000,000. Default: no limit. */
  readonly starts?: number;
  /** Required with `starts`. From 1 ms to 31 days. */
  readonly perMs?: number;
}

/** The limits to set, with `null` for one to remove. `starts: null` needs no `perMs`. */
export type LimitChanges = { readonly [Name in keyof QueueLimits]?: QueueLimits[Name] | null };

/** The argument of `limit`. */
export interface QueueLimitChanges extends LimitChanges {
  /** The limits that apply to each group separately; `running` is at least 1. `null` removes them. */
  readonly perGroup?: LimitChanges | null;
}

/** A handler that still runs although its attempt is over, because it ignores its aborted signal. */
export interface OverdueHandler {
  /** The id of its task. */
  readonly id: string;
  readonly group?: string | undefined;
  /** The id of the worker in which it runs. */
  readonly worker: string;
  /** When its attempt ended, in Unix milliseconds. */
  readonly sinceMs: number;
}

/** The result of `limits`. */
export interface QueueLimitStatus extends QueueLimits {
  readonly isPaused: boolean;
  /** The limits that apply to each group, if there are any. */
  readonly perGroup?: QueueLimits | undefined;
  /** Always 0, because every worker follows the limits. */
  readonly ignoredBy: number;
  /** The first 100 overdue handlers, if there are any. Each counts towards `running`. */
  readonly overdue?: readonly OverdueHandler[] | undefined;
}

/** The tasks in one state, fetched page by page during iteration. */
export interface TaskList extends AsyncIterable<TaskStatus> {
  /** Reads all of them into one array. */
  all(): Promise<TaskStatus[]>;
}

/** A task bound to a transaction. */
export interface TaskScope<Input, Result, Value = unknown> {
  /** Like `Task.start`, but the task exists only if the transaction commits. */
  start(input: Input, options?: StartOptions): Promise<StartedHandle<Result, Value>>;
  /** Like `Handle.send` for the task `id`, but the message exists only if the transaction commits. */
  send(id: string, name: string, data?: unknown, options?: SendOptions): Promise<boolean>;
}

/**
 * A durable work queue. `Input` is what `start` takes and `Value` what the handler receives; `Output` is what
 * the handler returns and `Result` what `result` returns.
 */
export interface Task<Input = unknown, Result = unknown, Value = Input, Output = Result> {
  readonly prefix: string;
  /**
   * Stores a task for any worker to run. Fails with CONFLICT if the id exists with other input; with
   * INVALID_ARGUMENT if the schema rejects the input; with TOO_LARGE above 512 KiB; and as `txn` does.
   */
  start(input: Input, options?: StartOptions): Promise<StartedHandle<Result, Value>>;
  /** Returns the handle of a task. Sends no request. */
  handle(id: string): Handle<Result, Value>;
  /** Starts a worker in this process. */
  work(handler: TaskHandler<Value, Output>, options?: WorkOptions): Running<WorkerStatus>;
  /**
   * Creates or replaces a schedule, which starts a task with the id `<name>@<ISO time>` at each of its times. Every
   * process may call it at start-up. Returns false, and changes nothing, if the stored schedule is identical or has
   * a higher `code`. Fails with INVALID_ARGUMENT for an invalid expression, time zone or input.
   *
   * @example
   * ```ts
   * import { task } from 'kvorum/kit';
   * import { z } from 'zod';
   *
   * const reports = task(kv, 'reports/', { input: z.string() });
   * await reports.schedule('daily', { cron: '0 9 * * *', timeZone: 'Europe/Oslo', input: 'sales' });
   * ```
   */
  schedule(name: string, options: ScheduleOptions<Input>): Promise<boolean>;
  /** Removes a schedule, whatever its `code`. Tasks that it has started go on. Returns whether it existed. */
  unschedule(name: string): Promise<boolean>;
  /** Reads one page of schedules. */
  schedules(options?: SchedulePageOptions): Promise<SchedulePage>;
  /** Lists the tasks in a state. A task that moves meanwhile may be missed. A group's tasks are ordered by id. */
  list(state: TaskState, options?: GroupOptions): TaskList;
  /** Counts the tasks in each state. Its cost grows with their number. */
  counts(options?: GroupOptions): Promise<TaskCounts>;
  /**
   * Cancels every unfinished task of a group as `Handle.cancel` does, and returns their number. Dead letters stay. A task
   * that is started meanwhile may be missed. It is safe to repeat after an error.
   */
  cancel(options: Required<GroupOptions>): Promise<number>;
  /**
   * Deletes a group with its tasks, results, dead letters, schedules and limits, and returns the number of tasks. It cancels
   * the unfinished ones first, and fails with CONFLICT if workers have not ended those within 20 s. The ids can be started
   * again afterwards. It is safe to repeat after an error.
   *
   * @example
   * ```ts
   * import { task } from 'kvorum/kit';
   * import { z } from 'zod';
   *
   * const webhooks = task(kv, 'webhooks/', { input: z.url() });
   * await webhooks.start('https://example.com/hook', { group: 'acme' });
   * await webhooks.purge({ group: 'acme' });
   * ```
   */
  purge(options: PurgeOptions): Promise<number>;
  /**
   * Sets the given limits for all workers of the queue, and keeps the others. `null` removes a limit, and `{}` removes
   * them all. It does not end a `pause`. With `group`, it sets that group's own limits, which replace those of `perGroup`.
   */
  limit(limits: QueueLimitChanges, options?: GroupOptions): Promise<void>;
  /** Reads the limits of the queue or those that apply to a group, and whether it is paused. */
  limits(options?: GroupOptions): Promise<QueueLimitStatus>;
  /** Once this has resolved, no worker claims a task of the queue or group until `resume`. Running tasks go on. Fails as `limit` does. */
  pause(options?: GroupOptions): Promise<void>;
  /** Ends a pause, also one by `running: 0`. The other limits stay. */
  resume(options?: GroupOptions): Promise<void>;
  /** Reads one page of dead letters. */
  deadLetters(options?: DeadLetterOptions): Promise<DeadLetterPage>;
  /** Retries dead letters, each in its own transaction. After an error, some may have been retried. */
  retryDead(options?: DeadLetterSelection & RetryTaskOptions): Promise<DeadLetterChanges>;
  /** Discards dead letters, each in its own transaction. After an error, some may have been discarded. */
  discardDead(options?: DeadLetterSelection): Promise<DeadLetterChanges>;
  /** Binds the task to the scope of a `transact` function, or to a handler's `tx`. */
  in(tx: TransactionScope): TaskScope<Input, Result, Value>;
}
