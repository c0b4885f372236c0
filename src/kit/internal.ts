// The internal entry point of the kit: all that the gateway uses of it, for the routes under `/v1/kit`. The package does
// not export it. A node runs this code on stored records that applications of other releases wrote, and they read what
// it writes, so a change to a format behind these names concerns nodes too.
//
// It loads most of the kit. The gateway therefore imports its values only in modules that it loads on first use.

export { checkName, checkPrefix } from './common/arguments.js';
export { newId } from './common/ids.js';
export { parseTraceContext } from './common/trace-context.js';
export type { TraceSource } from './common/tracer.js';
export { createValueSerializer, jsonSpec, schemalessSerializer } from './common/values.js';
export { skipEvent } from './log/cursors.js';
export { EventFormats } from './log/formats.js';
export { listEvents, listFollowers } from './log/inspect.js';
export { formatStreamVersion, LogKeys, parseLogSettings } from './log/layout.js';
export { trim } from './log/retention.js';
export { readRetention } from './log/retention-setting.js';
export { LogStore } from './log/store.js';
export { commitAppend, prepareAppend, preparePublish } from './log/writes.js';
export { discoverKit, type KitResource } from './overview/discovery.js';
export { readOverview } from './overview/overview.js';
export type { KitOverview, KitSummary, TruncatedFigure } from './overview/types.js';
export { parseInstance } from './service/layout.js';
export { TaskAdmin } from './task/admin/admin.js';
export { previewValue } from './task/admin/details.js';
export { createFailurePredicate, type FailureFilter } from './task/admin/failure-filter.js';
export { droppedResultError } from './task/stored/errors.js';
export { TaskKeys } from './task/stored/layout.js';
export { parseJournalEntry, parseTaskRecord } from './task/stored/records.js';
export { readSchedules } from './task/schedules/schedule-records.js';
export type { SchedulePageOptions } from './task/schedule-types.js';
export { parseRetryOptions } from './task/queue/settings.js';
export { TaskQueueClient } from './task/task.js';
export type {
  DeadLetterOptions,
  DiscardOptions,
  InspectOptions,
  RetryTaskOptions,
  TaskState,
  ValuePreview,
} from './task/types.js';
