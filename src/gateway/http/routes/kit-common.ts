// The schemas and the error handling that the routes under `/v1/kit` share.

import { z } from 'zod';
import type { ByteString } from '../../../base/bytes.js';
import { KvorumError } from '../../../base/errors.js';
import type { KvorumClient } from '../../../client/index.js';
import type { TaskState } from '../../../kit/internal.js';
import { integerSchema, keySchema } from '../parameters.js';
import { HttpError, invalidArgumentError, toProblem } from '../problem.js';
import { decodeUtf8 } from '../reply.js';
import type { RouteContext } from '../route.js';
import { countSchema, openApiComponent } from '../schemas.js';

/** The kit's own list would load the kit when a node starts. The compiler checks that this one is complete. */
const taskStates = Object.keys({
  ready: true,
  delayed: true,
  waiting: true,
  running: true,
  stuck: true,
  dead: true,
  succeeded: true,
  cancelled: true,
  discarded: true,
} satisfies Record<TaskState, true>) as TaskState[];

export const prefixSchema = keySchema.describe('The key prefix that was passed to log(), task() or service().');
export const limitSchema = integerSchema(1, 1_000)
  .optional()
  .describe('The maximum number of items in the response. Default 100.');
export const listedStateSchema = z
  .enum([...taskStates, 'blocked'], `must be one of ${taskStates.join(', ')}, blocked`)
  .describe('With blocked, the tasks that have blockedBy, among the first 1,000 of each state.');
const stateSchema = z.enum(taskStates, `must be one of ${taskStates.join(', ')}`);

const errorFields = { name: z.string(), message: z.string(), code: z.string().optional() };
export const errorSchema = openApiComponent(
  'KitError',
  z.object({
    ...errorFields,
    step: z.string().optional().describe('Only in undoCause: the step that failed.'),
    stack: z.string().optional().describe('Only in the response for one task, like cause.'),
    cause: z
      .looseObject({ ...errorFields, stack: z.string().optional() })
      .optional()
      .describe('It can have a cause itself. The chain has at most three.'),
  }),
);

export const waitSchema = openApiComponent(
  'TaskWait',
  z.object({
    kind: z.enum(['sleep', 'receive', 'children']),
    name: z.string().describe('The name of the step, and for receive also of the message.'),
    sinceMs: countSchema,
    untilMs: countSchema.optional(),
    children: z
      .object({ prefix: z.string(), idPrefix: z.string(), count: countSchema })
      .optional()
      .describe('The id of a child is idPrefix followed by its index.'),
  }),
);

const blockerSchema = openApiComponent(
  'TaskBlocker',
  z.object({
    cause: z.enum(['dead', 'stuck', 'code', 'deadlock']).describe('What is wrong with the task that is named here.'),
    via: z.enum(['key', 'child']).optional().describe('What the blocked task waits for. Absent if it is named itself.'),
    prefix: z.string(),
    id: z.string().describe('The task that needs an operator.'),
    message: z.string(),
  }),
);

export const traceFields = {
  traceparent: z.string().optional().describe('The W3C trace context with which it was created.'),
  tracestate: z.string().optional(),
};

export const taskSchema = openApiComponent(
  'Task',
  z.object({
    id: z.string(),
    state: stateSchema,
    attempts: countSchema,
    createdMs: countSchema,
    ...traceFields,
    key: z.string().optional().describe('The ordering key.'),
    group: z.string().optional(),
    priority: countSchema.optional().describe('Absent if it is 0.'),
    dueMs: countSchema.optional(),
    waitingFor: waitSchema.optional(),
    endedMs: countSchema.optional(),
    worker: z.string().optional(),
    decision: z.enum(['confirm', 'undo']).optional(),
    error: errorSchema.optional(),
    failedStep: z.string().optional().describe('The step in which the error occurred.'),
    code: countSchema.optional().describe('The version of the handler that runs it.'),
    blockedBy: blockerSchema.optional(),
    undoCause: errorSchema.optional().describe('The failure that began the undo.'),
    droppedResult: z
      .string()
      .optional()
      .describe('The task has succeeded, but its result could not be stored, for this reason.'),
    isCancelling: z.boolean().optional().describe('It was cancelled, and has not ended yet.'),
    uncancelledQueues: z
      .array(z.string())
      .optional()
      .describe('The queues with descendants that the caller of cancel or discard was not allowed to cancel.'),
    skipped: z
      .object({
        kind: z.enum(['undo', 'confirm']),
        count: countSchema,
        steps: z.array(z.object({ name: z.string(), id: z.string() })).describe('The first 100.'),
      })
      .optional()
      .describe('The steps of a discarded saga that were not undone or confirmed.'),
  }),
);

export const taskValueSchema = openApiComponent(
  'TaskValue',
  z.object({
    format: z.enum(['json', 'msgpack', 'text', 'base64']).describe('msgpack is converted to JSON.'),
    text: z.string(),
    isTruncated: z.boolean(),
    bytes: countSchema.describe('The size of the stored value.'),
    version: countSchema.describe('The version of its schema.'),
  }),
);

export const nextCursorSchema = z
  .string()
  .optional()
  .describe('The value of after with which to continue. Absent at the end.');

export const doneResponse = {
  description: 'The change was made.',
  schema: openApiComponent('KitChange', z.object({})),
};

export const nameSchema = z.string().min(1, 'must not be empty');

export function decodeText(bytes: ByteString): string {
  const decoded = decodeUtf8(bytes);
  if (decoded === undefined) throw invalidArgumentError('prefixes and ids must be UTF-8, as all names in the kit are');
  return decoded;
}

/** Lends a client with the caller's rights, and gives the kit's errors their HTTP meaning. */
export async function withKitClient<T>(
  { backend, callOptions, request }: RouteContext,
  use: (kv: KvorumClient) => Promise<T>,
): Promise<T> {
  try {
    return await backend.withClient(callOptions.principal, use);
  } catch (cause) {
    if (!KvorumError.is(cause) || cause.outcome !== 'none') throw cause;
    if (cause.code === 'INVALID_VALUE') throw new HttpError(400, cause.code, cause.message);
    if (cause.code === 'CONFLICT') throw cause.retryable ? cause : new HttpError(409, cause.code, cause.message);
    // Report the outcome as unknown: a change takes several calls, and a transaction may have been committed
    // before the call that failed.
    if (request.method === 'POST' && toProblem(cause).retryable)
      throw new KvorumError(cause.code, cause.message, { outcome: 'unknown', cause });
    throw cause;
  }
}
