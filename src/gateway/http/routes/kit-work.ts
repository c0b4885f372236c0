// The routes with which programs in any language publish events, and start, await, signal and cancel tasks.

import { z } from 'zod';
import type { KvorumClient } from '../../../client/index.js';
import { lazyImport } from '../../lazy-import.js';
import { allowFloatNotation, plainJsonSchema } from '../json-body.js';
import type { KitResponse } from '../kit-idempotency.js';
import type * as KitWork from '../kit-work.js';
import { flagSchema, integerSchema, keySchema, waitMsMax } from '../parameters.js';
import { jsonReply, type Reply } from '../reply.js';
import { defineRoute, type RouteContext, type Route } from '../route.js';
import { openApiComponent, countSchema } from '../schemas.js';
import { decodeText, doneResponse, nameSchema, prefixSchema, taskSchema, withKitClient } from './kit-common.js';
import { idempotencyErrors } from './writes.js';

const importKit = lazyImport(() => import('../kit-work.js'));

const bodyBytesMax = 1_048_576;
const taskParameters = { id: keySchema.describe('The id of the task.'), prefix: prefixSchema };
const tracedParameters = {
  prefix: prefixSchema,
  trace: flagSchema('Stores the headers traceparent and tracestate, so that handlers continue the trace.'),
};
const notFoundResponse = { description: 'No such task.' };
const versionSchema = allowFloatNotation(integerSchema(1, 127))
  .optional()
  .describe('The version of its schema. Default 1.');

const eventRequestSchema = openApiComponent(
  'EventRequest',
  z.strictObject({
    type: nameSchema,
    data: plainJsonSchema,
    version: versionSchema,
    stream: nameSchema.optional().describe('Appends the event to this stream.'),
    expected: allowFloatNotation(integerSchema(0))
      .optional()
      .describe('With stream: its current version; 0 if it is new.'),
  }),
);
const startRequestSchema = openApiComponent(
  'StartTaskRequest',
  z.strictObject({
    id: nameSchema.optional().describe('Starting the same id again returns the same task. Default: a new id.'),
    input: plainJsonSchema,
    version: versionSchema,
    key: nameSchema.optional().describe('The ordering key.'),
    at: allowFloatNotation(integerSchema(0))
      .optional()
      .describe('The earliest time at which it runs, in Unix milliseconds.'),
    group: nameSchema.optional().describe('Groups that have ready tasks take turns. At most 256 bytes.'),
    priority: allowFloatNotation(integerSchema(0, 1_000_000))
      .optional()
      .describe('Within its group, a higher priority goes first. Default 0.'),
  }),
);
const messageRequestSchema = openApiComponent(
  'MessageRequest',
  z.strictObject({
    name: nameSchema.describe('The name that the task passes to receive().'),
    data: plainJsonSchema.optional(),
    id: nameSchema.optional().describe('A second message with this id is ignored until the task ends.'),
  }),
);
const taskOutcomeSchema = openApiComponent(
  'TaskOutcome',
  taskSchema.extend({
    result: z.unknown().optional().describe('What the handler returned, once the task has succeeded.'),
    resultBase64: z.string().optional().describe('The result, if it is bytes.'),
  }),
);

export const kitWorkRoutes: readonly Route[] = [
  defineRoute({
    method: 'POST',
    path: '/v1/kit/events',
    operationId: 'publishEvent',
    summary: 'Publish an event to a log, or append it to a stream',
    description:
      "The node cannot validate data. An event that its type's schema rejects blocks the followers of that type until it is skipped, so start a task that publishes if the caller is not trusted.",
    parameters: tracedParameters,
    headers: ['Idempotency-Key', 'traceparent', 'tracestate'],
    body: { bytesMax: bodyBytesMax, schema: eventRequestSchema },
    responses: {
      200: {
        description: 'The event is stored.',
        schema: openApiComponent('PublishedEvent', z.object({ id: z.string(), streamVersion: countSchema.optional() })),
      },
      404: { description: 'The log does not exist yet.' },
      409: { description: 'The stream is not at the expected version.' },
      ...idempotencyErrors,
    },
    handle: (context) =>
      runKitWrite(context, (kit, kv) =>
        kit.publishEvent(context, kv, decodeText(context.parameters.prefix), context.jsonBody),
      ),
  }),
  defineRoute({
    method: 'POST',
    path: '/v1/kit/tasks',
    operationId: 'startTask',
    summary: 'Start a task',
    description: "A task whose input the workers' schema rejects becomes a dead letter.",
    parameters: tracedParameters,
    headers: ['Idempotency-Key', 'traceparent', 'tracestate'],
    body: { bytesMax: bodyBytesMax, schema: startRequestSchema },
    responses: {
      200: {
        description: 'The task is stored.',
        schema: openApiComponent('StartedTask', z.object({ id: z.string(), isNew: z.boolean() })),
      },
      409: { description: 'The id exists with other input.' },
      ...idempotencyErrors,
    },
    handle: (context) =>
      runKitWrite(context, (kit, kv) =>
        kit.startTask(context, kv, decodeText(context.parameters.prefix), context.jsonBody),
      ),
  }),
  defineRoute({
    method: 'GET',
    path: '/v1/kit/tasks/{id}',
    operationId: 'awaitTask',
    summary: "Read a task's state and result, or wait for its end",
    parameters: {
      ...taskParameters,
      waitMs: integerSchema(0, waitMsMax).optional().describe('How long to wait for it to end or die. Default 0.'),
    },
    responses: { 200: { description: 'The task, ended or not.', schema: taskOutcomeSchema }, 404: notFoundResponse },
    async handle(context) {
      const kit = await importKit();
      const { waitMs = 0 } = context.parameters;
      return jsonReply(
        await withKitClient(context, (kv) => kit.awaitTask(context, kv, decodeTaskRef(context), waitMs)),
      );
    },
  }),
  defineRoute({
    method: 'POST',
    path: '/v1/kit/tasks/{id}/send',
    operationId: 'sendMessage',
    summary: 'Send a message to a task',
    parameters: taskParameters,
    headers: ['Idempotency-Key'],
    body: { bytesMax: bodyBytesMax, schema: messageRequestSchema },
    responses: {
      200: {
        description: 'The message is stored.',
        schema: openApiComponent('SentMessage', z.object({ isNew: z.boolean() })),
      },
      404: notFoundResponse,
      409: { description: 'The task has ended, is dead, or is confirming or undoing.' },
      413: { description: 'The message is too large, or the mailbox is full.' },
      ...idempotencyErrors,
    },
    handle: (context) =>
      runKitWrite(context, (kit, kv) => kit.sendMessage(context, kv, decodeTaskRef(context), context.jsonBody)),
  }),
  defineRoute({
    method: 'POST',
    path: '/v1/kit/tasks/{id}/cancel',
    operationId: 'cancelTask',
    summary: 'Cancel a task',
    parameters: taskParameters,
    headers: ['Idempotency-Key'],
    body: { bytesMax: 1_024, schema: openApiComponent('CancelTaskRequest', z.strictObject({})) },
    responses: {
      200: doneResponse,
      404: notFoundResponse,
      409: { description: 'The task has ended otherwise, is dead, or is confirming.' },
      ...idempotencyErrors,
    },
    handle: (context) => runKitWrite(context, (kit, kv) => kit.cancelTask(context, kv, decodeTaskRef(context))),
  }),
];

function decodeTaskRef({ parameters }: RouteContext<KitWork.TaskRef>): KitWork.TaskRef {
  return { prefix: decodeText(parameters.prefix), id: decodeText(parameters.id) };
}

async function runKitWrite(
  context: RouteContext,
  use: (kit: typeof KitWork, kv: KvorumClient) => Promise<KitResponse>,
): Promise<Reply> {
  const kit = await importKit();
  const { body, isReplayed } = await withKitClient(context, (kv) => use(kit, kv));
  const reply = jsonReply(body);
  if (isReplayed) reply.headers['idempotent-replayed'] = 'true';
  return reply;
}
