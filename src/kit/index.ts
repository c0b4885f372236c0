// The `kvorum/kit` entry point: durable logs and tasks, and utilities for services, built on the client.

export type { HandlerContext } from './common/context.js';
export { Fatal, type ErrorDetails, type ErrorRecord } from './common/errors.js';
export type { CloseOptions, Running } from './common/running.js';
export type { TraceContext } from './common/trace-context.js';
export { setTracer, type TracedOperation, type Tracer, type TraceSpan } from './common/tracer.js';
export type { SpecInput, SpecValue, ValueSpec, VersionedSchema } from './common/values.js';
export type { Blocked } from './log/layout.js';
export { log } from './log/log.js';
export type {
  AppendOptions,
  EventHandlers,
  EventSchemas,
  EventTasks,
  FinishOptions,
  Follower,
  FollowerReport,
  FollowerStatus,
  FollowOptions,
  Log,
  LogEvent,
  LogOptions,
  LogScope,
  NewEvent,
  OnOptions,
  ReadStreamOptions,
  Recorded,
  Subscription,
  SubscriptionStatus,
} from './log/types.js';
export { migrate } from './migrate/migrate.js';
export type { MigrateOptions, MigrateResult, Migration, MigrationContext } from './migrate/types.js';
export { rateLimiter } from './rate/rate-limiter.js';
export type { RateDecision, RateLimiter, RateLimiterOptions, TakeOptions } from './rate/types.js';
export { service } from './service/service.js';
export type {
  Discovery,
  Instance,
  InstanceDescription,
  RegisterOptions,
  Service,
  ServiceRegistration,
} from './service/types.js';
export { Postpone, Retry, TaskError, type PostponeOptions, type RetryErrorOptions } from './task/stored/errors.js';
export { once, type Once, type OnceOptions } from './task/once.js';
export type {
  ScheduleOptions,
  SchedulePage,
  SchedulePageOptions,
  ScheduleStatus,
  ScheduleTiming,
} from './task/schedule-types.js';
export { task } from './task/task.js';
export type {
  ChildOutcome,
  ChildrenOptions,
  ChildTasks,
  ConfirmContext,
  DeadLetterChanges,
  DeadLetterOptions,
  DeadLetterPage,
  DeadLetterSelection,
  DiscardOptions,
  GroupOptions,
  Handle,
  InspectOptions,
  LimitChanges,
  MessageReport,
  OverdueHandler,
  PurgeOptions,
  QueueLimitChanges,
  QueueLimits,
  QueueLimitStatus,
  ReceiveOptions,
  RetryOptions,
  RetryTaskOptions,
  SendOptions,
  SkippedSteps,
  StartedHandle,
  StartOptions,
  StepDefinition,
  StepReport,
  Task,
  TaskBlocker,
  TaskContext,
  TaskCounts,
  TaskDetails,
  TaskHandler,
  TaskList,
  TaskMessages,
  TaskOptions,
  TaskScope,
  TaskState,
  TaskStatus,
  TaskWait,
  UndoContext,
  ValuePreview,
  WorkerStatus,
  WorkOptions,
} from './task/types.js';
