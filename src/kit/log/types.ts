// The public types of logs.

import type { CallOptions, Codec, CodecName, TransactionScope } from '../../client/index.js';
import type { HandlerContext } from '../common/context.js';
import type { ErrorRecord } from '../common/errors.js';
import type { Running } from '../common/running.js';
import type { SpecInput, SpecValue, ValueSpec } from '../common/values.js';
import type { RetryOptions, Task, TaskContext, TaskOptions, WorkerStatus, WorkOptions } from '../task/types.js';
import type { Blocked } from './layout.js';

/** The schema of each event type, alone or as `{ schema, codec, version, upgrade }`. */
export type EventSchemas = Readonly<Record<string, ValueSpec>>;

type EventTypeName<Schemas> = keyof Schemas & string;

/** The options of `log`. */
export interface LogOptions {
  /** The codec of the types that have none of their own. Default `json`. */
  readonly codec?: CodecName | Codec<never> | undefined;
  /**
   * Deletes events once they are this old and every follower has passed them. Such a log has no streams. All
   * users of the log must pass the same value. At least 600,000; default: events are kept forever.
   * Prefer `setRetention`, which allows streams and can be changed.
   */
  readonly keepMs?: number | undefined;
}

/** An event to publish or append. */
export type NewEvent<Schemas extends EventSchemas = EventSchemas> = {
  [Type in EventTypeName<Schemas>]: { readonly type: Type; readonly data: SpecInput<Schemas[Type]> };
}[EventTypeName<Schemas>];

/** An event of a stream, as `read` returns it. An erased event has neither `type` nor `data`. */
export type Recorded<Schemas extends EventSchemas = EventSchemas> = {
  readonly id: string;
  readonly stream: string;
  /** 1 for the first event of the stream. */
  readonly version: number;
  /** The writer's clock, in Unix milliseconds. */
  readonly timeMs: number;
} & (
  | {
      [Type in EventTypeName<Schemas>]: {
        readonly type: Type;
        readonly data: SpecValue<Schemas[Type]>;
        readonly erased?: undefined;
      };
    }[EventTypeName<Schemas>]
  | { readonly type: undefined; readonly data: undefined; readonly erased: true }
);

/** An event as a handler receives it. */
export interface LogEvent<Type extends string = string, Data = unknown> {
  readonly id: string;
  readonly type: Type;
  readonly data: Data;
  /** `undefined` for a published event, like `version`. */
  readonly stream: string | undefined;
  readonly version: number | undefined;
  /** The writer's clock, in Unix milliseconds. */
  readonly timeMs: number;
  /** Its position in the whole log: 20 hexadecimal digits that compare as text in commit order. */
  readonly position: string;
}

/**
 * A handler for each type of interest. Give `undefined` to take over from software that handled a type which
 * this one does not.
 */
export type EventHandlers<Schemas extends EventSchemas, Context = HandlerContext> = {
  readonly [Type in EventTypeName<Schemas>]?:
    ((event: LogEvent<Type, SpecValue<Schemas[Type]>>, context: Context) => unknown) | undefined;
};

/** The options of `append`. */
export interface AppendOptions {
  /** The version of the stream's last event; 0 for a new stream. */
  readonly expected: number;
}

/** The options of `finish`. */
export interface FinishOptions {
  /** The version of the stream's last event. At least 1. */
  readonly expected: number;
}

/** The options of `read`. */
export interface ReadStreamOptions extends CallOptions {
  /** The first version to return. Default 1. */
  readonly from?: number;
}

/** The options of `follow`. */
export interface FollowOptions {
  /** Where a new follower starts: at the oldest event (default) or after the newest. Ignored for a known name. */
  readonly from?: 'first' | 'now';
  /** The most events that one commit covers. 1 to 256; default 256. A batch also ends after one second. */
  readonly batch?: number | undefined;
  /** Awaited after the handlers of a batch and before its commit. If it fails, the events are handled again. */
  readonly flush?: ((context: { readonly signal: AbortSignal }) => unknown) | undefined;
  /** The time limit of one handler call, and of `flush`. Default 60,000. */
  readonly timeoutMs?: number | undefined;
  /** How long after this process dies another one takes over. At least 1,000; default 10,000. */
  readonly ttlMs?: number | undefined;
}

/** The options of `on`. */
export interface OnOptions extends Pick<FollowOptions, 'from'>, Pick<TaskOptions, 'code'>, RetryOptions, WorkOptions {}

/** The progress of a follower, as any process can read it. */
export interface FollowerReport {
  readonly name: string;
  /** The method that registered it. */
  readonly kind: 'follow' | 'on';
  /** All events up to this position are done. Empty before the first. */
  readonly position: string;
  /** The number of events after `position`. */
  readonly lag: number;
  /** The event types that it handles. */
  readonly types: readonly string[];
  /** Whether any process holds its lock. */
  readonly isActive: boolean;
  readonly blocked: Blocked | undefined;
}

/** The progress of a follower, and the role of this process. */
export interface FollowerStatus extends FollowerReport {
  /**
   * - `following`: this process handles the events.
   * - `blocked`: it would, but the next event keeps failing.
   * - `standby`: it waits for the lock, or the next event needs a handler or schema version that it lacks.
   * - `closed`: it was closed, or has stopped permanently.
   */
  readonly state: 'following' | 'blocked' | 'standby' | 'closed';
  /** The latest error, other than a handler's, that kept this process from following since it last made progress. */
  readonly error: ErrorRecord | undefined;
}

/** A running follower. */
export interface Follower extends Running<FollowerStatus> {
  /** Resolves once the follower is registered, which fixes the meaning of `from: 'now'`. */
  readonly started: Promise<void>;
  /**
   * Resolves once the event at `position` is done, by whichever process. There is no default `timeoutMs`. Fails
   * with TIMEOUT, ABORTED or CLOSED, or with the error that stopped the follower.
   */
  reached(position: string, options?: CallOptions): Promise<void>;
  /** Skips the event that blocks the follower. Fails with CONFLICT unless `status()` names this id. */
  skip(id: string): Promise<void>;
}

/** The state of the worker of `on`. Its `lag` includes the events that have no task yet. */
export interface SubscriptionStatus extends WorkerStatus {
  /** The follower that starts a task for each event. */
  readonly follower: FollowerStatus;
}

/** The running handlers of `on`. */
export interface Subscription extends Running<SubscriptionStatus> {
  /** Resolves once the name is registered, which fixes the meaning of `from: 'now'`. */
  readonly started: Promise<void>;
}

/** The tasks of `on`. Each has the id of its event. */
export type EventTasks<Result = unknown> = Pick<
  Task<never, Result, LogEvent>,
  | 'prefix'
  | 'handle'
  | 'list'
  | 'counts'
  | 'limit'
  | 'limits'
  | 'pause'
  | 'resume'
  | 'deadLetters'
  | 'retryDead'
  | 'discardDead'
>;

/** A log bound to a transaction. The events exist only if it commits. */
export interface LogScope<Schemas extends EventSchemas = EventSchemas> {
  /** Buffers an event, without a read. */
  publish(event: NewEvent<Schemas>): { readonly id: string };
  /** Reads the stream's version, and buffers the events. Fails as `Log.append` does. */
  append(
    stream: string,
    events: readonly NewEvent<Schemas>[],
    options: AppendOptions,
  ): Promise<{ readonly version: number; readonly ids: readonly string[] }>;
  /** Declares a stream finished, as `Log.finish` does. `expected` includes the appends of this transaction. */
  finish(stream: string, options: FinishOptions): Promise<void>;
}

/**
 * An ordered, durable log of typed events. Its methods fail with INVALID_ARGUMENT if the log was created with
 * another `keepMs`, with FUTURE_REVISION if it was copied from a cluster with higher revisions, and as `txn` does.
 */
export interface Log<Schemas extends EventSchemas = EventSchemas> {
  readonly prefix: string;
  /**
   * Adds an event that belongs to no stream. It never conflicts. Fails with INVALID_ARGUMENT if the schema rejects
   * the data, and with TOO_LARGE above 512 KiB. To retry safely after the outcome `unknown`, publish inside `once`.
   */
  publish(event: NewEvent<Schemas>): Promise<{ readonly id: string; readonly position: string }>;
  /**
   * Adds 1 to 1,000 events to a stream atomically, and returns the version and position of the last. Fails with
   * CONFLICT, and the current version in `details.version`, unless the stream is at `expected`.
   */
  append(
    stream: string,
    events: readonly NewEvent<Schemas>[],
    options: AppendOptions,
  ): Promise<{ readonly version: number; readonly position: string; readonly ids: readonly string[] }>;
  /**
   * Reads a stream in order. Iteration fails with INVALID_VALUE at an event that does not fit its schema, and with
   * CONFLICT if the retention deletes the stream meanwhile.
   */
  read(stream: string, options?: ReadStreamOptions): AsyncIterable<Recorded<Schemas>>;
  /**
   * Removes the data of a stream's events, and returns how many had any. Ids and versions stay, and followers
   * ignore the events. History, the nodes' files, backups and the tasks of `on` keep their copies.
   */
  erase(stream: string): Promise<number>;
  /**
   * Declares a stream finished. It is deleted once the log's retention has passed since the first call with this
   * version and every follower has passed its events, unless it is appended to meanwhile. Its name then counts as new,
   * so `expected: 0` succeeds again, and new followers do not see its events. Fails with CONFLICT as `append` does.
   * A stream of more than 1,000 events is deleted in parts. Meanwhile it reads as empty, and appends fail with CONFLICT.
   */
  finish(stream: string, options: FinishOptions): Promise<void>;
  /** Returns the log's retention in milliseconds; `Infinity` if it keeps everything. */
  retention(): Promise<number>;
  /**
   * Sets how long published events and finished streams are kept, for all processes and also for existing events. At
   * least 600,000; `Infinity` keeps everything. Fails with INVALID_ARGUMENT if it exceeds the log's `keepMs`.
   */
  setRetention(retentionMs: number): Promise<void>;
  /**
   * Stops a follower permanently, so that it no longer delays trimming. Its name cannot be used again. Returns false
   * if there is no such follower.
   */
  forget(follower: string): Promise<boolean>;
  /** Binds the log to the scope of a `transact` function, or to a handler's `tx`. */
  in(tx: TransactionScope): LogScope<Schemas>;
  /**
   * Handles every event in order, in one process at a time. An event that fails is retried until it succeeds or
   * is skipped, and later events wait. `name` must not contain a slash.
   */
  follow(name: string, handlers: EventHandlers<Schemas>, options?: FollowOptions): Follower;
  /**
   * Runs a task for each event, with retries, a time limit, steps and a stored result. The events of one stream
   * are handled in order; a failing event holds up only its own stream. `name` must not contain a slash.
   */
  on(name: string, handlers: EventHandlers<Schemas, TaskContext>, options?: OnOptions): Subscription;
  /** Returns the tasks of `on(name)`, in any process. Sends no request. */
  tasks<Result = unknown>(name: string): EventTasks<Result>;
}
