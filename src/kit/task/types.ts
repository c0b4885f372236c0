// The public types of tasks and sagas. In the examples, `emails` is a task whose input is `{ to: string }`.

import type { CallOptions, Codec, CodecName, TransactionScope } from '../../client/index.js';
import type { HandlerContext } from '../common/context.js';
import type { ErrorRecord } from '../common/errors.js';
import type { Running } from '../common/running.js';
import type { ValueSpec } from '../common/values.js';

/** How many times and how long a task's handler may run. The workers' values apply. */
export interface RetryOptions {
  /** How many times the handler, or each step, is tried. 1 to 1,000,000; default 5. */
  readonly attempts?: number | undefined;
  /** The time limit of one attempt of the handler, or of one step. Default 60,000. */
  readonly timeoutMs?: number | undefined;
  /** The delay before the second attempt. It doubles with each attempt, up to a minute. Default 1,000. */
  readonly backoffMs?: number | undefined;
  /** How long a finished task's id and result are kept. At least 600,000; default one day. */
  readonly keepMs?: number | undefined;
}

/** The options of `task`. */
export interface TaskOptions<
  Input extends ValueSpec = ValueSpec,
  Output extends ValueSpec | undefined = ValueSpec | undefined,
> extends RetryOptions {
  /** The schema of the input, alone or as `{ schema, codec, version, upgrade }`. */
  readonly input: Input;
  /** The schema of the result. Without one, any value that JSON or MessagePack can hold is accepted. */
  readonly output?: Output;
  /** The codec of `input` and `output`, unless they have their own. Default `json`. */
  readonly codec?: CodecName | Codec<never> | undefined;
  /** The version of the input's schema, as in a collection. */
  readonly version?: number | undefined;
  /** Converts an input of an earlier `version`, as in a collection. */
  readonly upgrade?: ((old: unknown, version: number) => unknown) | undefined;
}

/** The options of `start`. */
export interface StartOptions {
  /** Starting the same id again returns the same task. Default: a new id. */
  readonly id?: string | undefined;
  /** Tasks with the same ordering key run one at a time, in the order in which they became ready. */
  readonly key?: string | undefined;
  /** The earliest time at which it runs, as a date or in Unix milliseconds. Default: now. */
  readonly at?: Date | number | undefined;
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
 * - `delayed`: waits for its `at`, or for its next attempt.
 * - `waiting`: waits for an earlier task with the same ordering key.
 * - `running`: a worker has claimed it.
 * - `stuck`: a saga whose steps differ from its journal, or whose `undo` or `confirm` keeps failing.
 * - `dead`: it failed permanently, and is kept as a dead letter until `retry` or `discard`.
 * - `succeeded`, `cancelled`, `discarded`: it has ended, and is deleted after `keepMs`.
 */
export type TaskState =
  'ready' | 'delayed' | 'waiting' | 'running' | 'stuck' | 'dead' | 'succeeded' | 'cancelled' | 'discarded';

/** The state of one task. Times are Unix milliseconds. */
export interface TaskStatus {
  readonly id: string;
  readonly state: TaskState;
  /** The ordering key. */
  readonly key?: string | undefined;
  /** The attempts that were started, including a running one. */
  readonly attempts: number;
  readonly createdMs: number;
  /** When a delayed or stuck task runs next. */
  readonly dueMs?: number | undefined;
  readonly endedMs?: number | undefined;
  /** The id of the worker that runs it. */
  readonly worker?: string | undefined;
  /** Whether a saga is confirming or undoing its steps, or has done so. */
  readonly decision?: 'confirm' | 'undo' | undefined;
  /** The latest error. */
  readonly error?: ErrorRecord | undefined;
}

/** One task, from any process. Methods fail as `txn` does. */
export interface Handle<Result = unknown> {
  readonly id: string;
  /** Reads the task's state. Returns `undefined` if it was never started, or has been deleted after `keepMs`. */
  status(): Promise<TaskStatus | undefined>;
  /**
   * Waits for the task to end, even if it has not been started yet, and returns the handler's result. Fails
   * with a `TaskError` if the task is dead, cancelled or discarded. There is no default `timeoutMs`.
   */
  result(options?: CallOptions): Promise<Result>;
  /**
   * Cancels the task. True means that it will not succeed; a saga is undone first. Returns false if it is
   * unknown, has ended otherwise, or is a saga that has begun to confirm.
   */
  cancel(): Promise<boolean>;
  /** Runs a dead letter again with fresh attempts, or a stuck saga now. Returns false in any other state. */
  retry(): Promise<boolean>;
  /**
   * Gives up on a dead letter or a stuck saga, and releases its ordering key. Nothing more is undone. Returns
   * false in any other state.
   */
  discard(): Promise<boolean>;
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

/** The second argument of a task's handler. Its `id` is the task's prefix followed by the task's id. */
export interface TaskContext extends HandlerContext {
  /**
   * Runs a step and records its result, or returns the result that an earlier attempt recorded. Await each step
   * before the next; a task may have 1,000. A handler with steps may use `tx` only inside them.
   */
  readonly step: <Result>(name: string, definition: StepDefinition<Result>) => Promise<Result>;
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
  readonly overdue: readonly { readonly id: string; readonly sinceMs: number }[];
  /** Why it is `connecting`, and since when. */
  readonly blocked?: { readonly error: ErrorRecord; readonly sinceMs: number } | undefined;
}

/** The tasks in one state, fetched page by page during iteration. */
export interface TaskList extends AsyncIterable<TaskStatus> {
  /** Reads all of them into one array. */
  all(): Promise<TaskStatus[]>;
}

/** A task bound to a transaction. */
export interface TaskScope<Input, Result> {
  /** Like `Task.start`, but the task exists only if the transaction commits. */
  start(input: Input, options?: StartOptions): Promise<Handle<Result>>;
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
  start(input: Input, options?: StartOptions): Promise<Handle<Result>>;
  /** Returns the handle of a task. Sends no request. */
  handle(id: string): Handle<Result>;
  /** Starts a worker in this process. */
  work(handler: TaskHandler<Value, Output>, options?: WorkOptions): Running<WorkerStatus>;
  /** Lists the tasks in a state. A task that moves meanwhile may be missed. */
  list(state: TaskState): TaskList;
  /** Binds the task to the scope of a `transact` function, or to a handler's `tx`. */
  in(tx: TransactionScope): TaskScope<Input, Result>;
}
