// The routes under `/v1/kit`: inspect and repair the event logs, task queues and services of `kvorum/kit`.
// The routes run ordinary reads and transactions with the caller's rights. The code of `kvorum/kit` is loaded
// by the first request.

import { z } from 'zod';
import type { KvorumClient } from '../../../client/index.js';
import { lazyImport } from '../../lazy-import.js';
import type * as Kit from '../kit-admin.js';
import { integerSchema, keySchema, spanParameters } from '../parameters.js';
import { jsonReply, type Reply } from '../reply.js';
import { defineRoute, type RouteContext, type Route } from '../route.js';
import { countSchema, openApiComponent } from '../schemas.js';
import {
  decodeText,
  doneResponse,
  errorSchema,
  limitSchema,
  nameSchema,
  nextCursorSchema,
  prefixSchema,
  listedStateSchema,
  taskSchema,
  taskValueSchema,
  traceFields,
  waitSchema,
  withKitClient,
} from './kit-common.js';

const importKit = lazyImport(() => import('../kit-admin.js'));
const importDiscovery = lazyImport(() => import('../kit-discovery.js'));

const bodyBytesMax = 65_536;

const followerSchema = openApiComponent(
  'Follower',
  z.object({
    name: z.string(),
    kind: z.enum(['follow', 'on']),
    position: z.string(),
    lag: countSchema.describe('The number of events that the follower has not handled yet.'),
    types: z.array(z.string()),
    isActive: z.boolean(),
    blocked: z
      .object({
        id: z.string(),
        type: z.string(),
        position: z.string(),
        error: errorSchema,
        attempts: countSchema,
        sinceMs: countSchema,
      })
      .optional(),
  }),
);

const stepSchema = z.object({ kind: z.string(), step: countSchema.optional(), name: z.string().optional() });
const stepReportSchema = z.object({
  name: z.string(),
  id: z.string(),
  state: z.enum(['begun', 'done', 'confirmed', 'undone']),
  startedMs: countSchema.optional(),
  endedMs: countSchema.optional(),
  settledMs: countSchema.optional().describe('When it was confirmed or undone.'),
  wait: waitSchema.optional(),
  result: taskValueSchema.optional(),
});
const messagesSchema = openApiComponent(
  'TaskMessages',
  z.object({
    unreceived: countSchema,
    rejected: countSchema.describe('The number that a schema has rejected.'),
    excerpts: z
      .array(
        z.object({
          name: z.string(),
          state: z.enum(['unreceived', 'rejected']),
          id: z.string().optional(),
          sentMs: countSchema.optional(),
          issue: z.string().optional().describe('Why the schema rejected it.'),
          data: taskValueSchema,
        }),
      )
      .describe('At most 100 of each state, with the first 1,000 characters of their data.'),
  }),
);
const taskDetailsSchema = openApiComponent(
  'TaskDetails',
  z.object({
    task: taskSchema,
    input: taskValueSchema.optional(),
    result: taskValueSchema.optional(),
    eventType: z.string().optional().describe('The type of the event, for a task of log.on.'),
    steps: z.array(stepSchema).describe("A saga's journal. It is empty for a dead letter."),
    stepReports: z
      .array(stepReportSchema)
      .describe('The state of each step, with the first 1,000 characters of its result.'),
    messages: messagesSchema.optional(),
  }),
);
const deadLetterPageSchema = openApiComponent(
  'DeadLetterPage',
  z.object({ tasks: z.array(taskSchema), next: nextCursorSchema }),
);
const deadLetterChangesSchema = openApiComponent(
  'DeadLetterChanges',
  z.object({
    changed: countSchema,
    refused: countSchema.describe('The number that stay dead, usually because the request needs steps.'),
    refusals: z.array(z.object({ id: z.string(), message: z.string() })).describe('The first 100 of those.'),
    next: nextCursorSchema,
  }),
);
const taskListSchema = openApiComponent(
  'TaskList',
  z.object({
    counts: z.record(z.string(), countSchema).describe('A stuck task is also counted as ready, delayed or running.'),
    stuck: z
      .object({ ready: countSchema, delayed: countSchema, running: countSchema, isTruncated: z.boolean() })
      .describe('How many of those three counts are stuck. isTruncated means that there may be more.'),
    isPaused: z.boolean(),
    overdue: z
      .array(z.object({ id: z.string(), group: z.string().optional(), worker: z.string(), sinceMs: countSchema }))
      .optional()
      .describe('The first 100 handlers that still run after their timeout. Each counts towards the limit running.'),
    tasks: z.array(taskSchema),
    more: z.boolean(),
    next: nextCursorSchema,
  }),
);
const instanceSchema = openApiComponent(
  'ServiceInstance',
  z.object({
    service: z.string(),
    id: z.string(),
    address: z.string(),
    meta: z.unknown().optional(),
    ttlMs: countSchema,
  }),
);
const instanceListSchema = openApiComponent(
  'ServiceList',
  z.object({ instances: z.array(instanceSchema), more: z.boolean() }),
);
const skipRequestSchema = openApiComponent(
  'SkipRequest',
  z.strictObject({
    prefix: nameSchema,
    follower: nameSchema,
    skip: nameSchema.describe('The id of the blocking event.'),
  }),
);
const retryStepsSchema = z
  .enum(['keep', 'repeat'])
  .optional()
  .describe('For retry: what to do with a finished step that follows an undone one. Required only then.');
const taskRequestSchema = openApiComponent(
  'TaskRequest',
  z.strictObject({
    prefix: nameSchema,
    id: nameSchema,
    action: z.enum(['retry', 'cancel', 'discard']),
    steps: retryStepsSchema,
    force: z
      .boolean()
      .optional()
      .describe('For discard: ends the task in any state, without its undos or confirms, and cancels its descendants.'),
  }),
);
const deadLetterRequestSchema = openApiComponent(
  'DeadLetterRequest',
  z.strictObject({
    prefix: nameSchema,
    action: z.enum(['retry', 'discard']),
    after: nameSchema.optional().describe('Starts after this id.'),
    limit: z.int().min(1).max(1_000).optional().describe('How many dead letters to examine. Default 100.'),
    failedStep: nameSchema.optional().describe('Changes only those that failed in this step.'),
    errorContains: nameSchema.optional().describe('Changes only those whose error message contains this text.'),
    steps: retryStepsSchema,
  }),
);
const groupRequestSchema = openApiComponent(
  'GroupRequest',
  z.strictObject({
    prefix: nameSchema,
    group: nameSchema,
    action: z.enum(['pause', 'resume', 'cancel', 'purge']),
    after: nameSchema.optional().describe('For cancel and purge: the field next of the previous response.'),
    force: z.boolean().optional().describe('For purge: discards unfinished tasks without their undos or confirms.'),
  }),
);
const groupChangesSchema = openApiComponent(
  'GroupChanges',
  z.object({
    changed: countSchema.optional().describe('The number of tasks that were cancelled or deleted.'),
    next: nextCursorSchema,
  }),
);

const afterCursorSchema = keySchema.optional().describe('The field next of the previous page.');
const resourceListSchema = openApiComponent(
  'KitItemList',
  z.object({
    items: z.array(z.object({ kind: z.enum(['log', 'queue', 'service']), prefix: z.string() })),
    more: z.boolean().describe('If true, some directories were not searched.'),
  }),
);
const storedEventSchema = openApiComponent(
  'StoredEvent',
  z.object({
    id: z.string(),
    type: z.string(),
    timeMs: countSchema,
    position: z.string().optional().describe('Absent if the event was read from its stream.'),
    stream: z.string().optional(),
    version: countSchema.optional().describe('Its version in the stream.'),
    ...traceFields,
    erased: z.boolean().optional(),
    data: taskValueSchema.describe('Cut at 4,096 characters.'),
  }),
);
const eventPageSchema = openApiComponent(
  'EventPage',
  z.object({ events: z.array(storedEventSchema), next: nextCursorSchema }),
);
const scheduleSchema = openApiComponent(
  'Schedule',
  z.object({
    name: z.string(),
    cron: z.string().optional(),
    timeZone: z.string().optional(),
    everyMs: countSchema.optional(),
    code: countSchema,
    nextMs: countSchema,
    lastTaskId: z.string().optional(),
    skipped: countSchema.describe('The number of times that got no run.'),
    catchUp: countSchema.optional().describe('How many missed times it runs at most.'),
    group: z.string().optional(),
    priority: countSchema.optional(),
  }),
);
const schedulePageSchema = openApiComponent(
  'SchedulePage',
  z.object({ schedules: z.array(scheduleSchema), next: nextCursorSchema }),
);

export const kitRoutes: readonly Route[] = [
  defineRoute({
    method: 'GET',
    path: '/v1/kit',
    operationId: 'findKitItems',
    summary: 'Find logs, task queues and services by the layout of their keys',
    description: 'Searches about 2,000 directories, from the top.',
    parameters: { start: spanParameters.start, end: spanParameters.end },
    responses: { 200: { description: 'What was found.', schema: resourceListSchema } },
    handle: async (context) =>
      jsonReply(await (await importDiscovery()).discoverKitInSpan(context, context.parameters)),
  }),
  defineRoute({
    method: 'GET',
    path: '/v1/kit/events',
    operationId: 'listEvents',
    summary: 'Read a page of the events of a log or a stream, newest first',
    parameters: {
      prefix: prefixSchema,
      stream: keySchema.optional().describe('Only the events of this stream.'),
      after: afterCursorSchema,
      limit: limitSchema,
    },
    responses: { 200: { description: 'The page.', schema: eventPageSchema } },
    handle(context) {
      const { prefix, stream, after, limit } = context.parameters;
      const page = { stream: stream && decodeText(stream), after, limit };
      return withKitAdmin(context, (kit, kv) => kit.getEvents(kv, decodeText(prefix), page));
    },
  }),
  defineRoute({
    method: 'GET',
    path: '/v1/kit/schedules',
    operationId: 'listSchedules',
    summary: 'Read a page of the schedules of a queue, ordered by name',
    parameters: { prefix: prefixSchema, after: afterCursorSchema, limit: limitSchema },
    responses: { 200: { description: 'The page.', schema: schedulePageSchema } },
    handle(context) {
      const { prefix, after, limit } = context.parameters;
      const page = { after: after && decodeText(after), limit };
      return withKitAdmin(context, (kit, kv) => kit.getSchedules(kv, decodeText(prefix), page));
    },
  }),
  defineRoute({
    method: 'GET',
    path: '/v1/kit/followers',
    operationId: 'listFollowers',
    summary: 'List the followers of a log, with their lag and blocking events',
    parameters: { prefix: prefixSchema },
    responses: {
      200: {
        description: 'The followers.',
        schema: openApiComponent(
          'FollowerList',
          z.object({
            followers: z.array(followerSchema),
            retentionMs: z
              .number()
              .optional()
              .describe("The log's retention. Absent if it keeps all events, or if its settings cannot be read."),
          }),
        ),
      },
    },
    handle: (context) =>
      withKitAdmin(context, (kit, kv) => kit.getFollowers(kv, decodeText(context.parameters.prefix))),
  }),
  defineRoute({
    method: 'POST',
    path: '/v1/kit/followers',
    operationId: 'skipEvent',
    summary: 'Skip the event that a follower keeps failing on',
    parameters: {},
    body: { bytesMax: bodyBytesMax, schema: skipRequestSchema },
    responses: {
      200: doneResponse,
      409: { description: 'The follower is not blocked by the event with this id.' },
    },
    handle: (context) => withKitAdmin(context, (kit, kv) => kit.skipBlockedEvent(kv, context.jsonBody)),
  }),
  defineRoute({
    method: 'GET',
    path: '/v1/kit/tasks',
    operationId: 'listTasks',
    summary: 'Count the tasks of a queue, and list those in one state',
    description:
      'One request searches 10,000 tasks of each index that can hold the state. If there are others, more is true.',
    parameters: {
      prefix: prefixSchema,
      state: listedStateSchema,
      group: keySchema
        .optional()
        .describe('Lists and counts only this group, of which one request reads 10,000 tasks.'),
      limit: limitSchema,
      after: afterCursorSchema,
    },
    responses: { 200: { description: 'The tasks.', schema: taskListSchema } },
    handle(context) {
      const given = context.parameters;
      return withKitAdmin(context, (kit, kv) =>
        kit.getTasks(
          kv,
          decodeText(given.prefix),
          given,
          given.group === undefined ? undefined : decodeText(given.group),
        ),
      );
    },
  }),
  defineRoute({
    method: 'GET',
    path: '/v1/kit/task',
    operationId: 'getTask',
    summary: 'Read a task with its input, result, steps and error',
    parameters: {
      prefix: prefixSchema,
      id: keySchema.describe('The id of the task.'),
      charactersMax: integerSchema(0, 1_048_576)
        .optional()
        .describe('The length at which the input and the result are cut. Default 16,384.'),
    },
    responses: {
      200: { description: 'The task.', schema: taskDetailsSchema },
      404: { description: 'No such task.' },
    },
    handle(context) {
      const given = context.parameters;
      return withKitAdmin(context, (kit, kv) =>
        kit.getTask(kv, decodeText(given.prefix), decodeText(given.id), { charactersMax: given.charactersMax }),
      );
    },
  }),
  defineRoute({
    method: 'POST',
    path: '/v1/kit/task',
    operationId: 'changeTask',
    summary: 'Retry, cancel or discard a task',
    parameters: {},
    body: { bytesMax: bodyBytesMax, schema: taskRequestSchema },
    responses: {
      200: doneResponse,
      409: {
        description: 'The task does not exist, its state does not allow this, or the request needs steps.',
      },
    },
    handle: (context) => withKitAdmin(context, (kit, kv) => kit.applyTaskAction(kv, context.jsonBody)),
  }),
  defineRoute({
    method: 'POST',
    path: '/v1/kit/group',
    operationId: 'changeGroup',
    summary: 'Pause, resume, cancel or purge a group of tasks',
    description:
      'One request cancels or purges 1,000 tasks. Repeat it with after for as long as the response has next.',
    parameters: {},
    body: { bytesMax: bodyBytesMax, schema: groupRequestSchema },
    responses: {
      200: { description: 'What was changed.', schema: groupChangesSchema },
      409: { description: 'The workers have not ended the cancelled tasks of a purge within 20 s.' },
    },
    handle: (context) => withKitAdmin(context, (kit, kv) => kit.applyGroupAction(kv, context.jsonBody)),
  }),
  defineRoute({
    method: 'GET',
    path: '/v1/kit/dead-letters',
    operationId: 'listDeadLetters',
    summary: 'Read a page of the dead letters of a queue, ordered by id',
    parameters: {
      prefix: prefixSchema,
      after: keySchema.optional().describe('Starts after this id.'),
      limit: limitSchema,
    },
    responses: { 200: { description: 'The page.', schema: deadLetterPageSchema } },
    handle(context) {
      const given = context.parameters;
      const page = { after: given.after === undefined ? undefined : decodeText(given.after), limit: given.limit };
      return withKitAdmin(context, (kit, kv) => kit.getDeadLetters(kv, decodeText(given.prefix), page));
    },
  }),
  defineRoute({
    method: 'POST',
    path: '/v1/kit/dead-letters',
    operationId: 'changeDeadLetters',
    summary: 'Retry or discard a page of dead letters',
    description: 'Each changes in its own transaction, so after an error some may have changed.',
    parameters: {},
    body: { bytesMax: bodyBytesMax, schema: deadLetterRequestSchema },
    responses: { 200: { description: 'What was changed.', schema: deadLetterChangesSchema } },
    handle: (context) => withKitAdmin(context, (kit, kv) => kit.retryOrDiscardDeadLetters(kv, context.jsonBody)),
  }),
  defineRoute({
    method: 'GET',
    path: '/v1/kit/services',
    operationId: 'listServices',
    summary: 'List the instances of the services below a prefix',
    description: 'Reads at most 1,000 keys or 4 MiB below the prefix.',
    parameters: { prefix: prefixSchema },
    responses: { 200: { description: 'The instances.', schema: instanceListSchema } },
    handle: (context) => withKitAdmin(context, (kit, kv) => kit.getServices(kv, decodeText(context.parameters.prefix))),
  }),
];

async function withKitAdmin(
  context: RouteContext,
  use: (kit: typeof Kit, kv: KvorumClient) => Promise<object>,
): Promise<Reply> {
  const kit = await importKit();
  return jsonReply(await withKitClient(context, (kv) => use(kit, kv)));
}
