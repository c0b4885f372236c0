// `POST /v1/txn`: compares, and one of two lists of steps, applied atomically.

import { z } from 'zod';
import { KvorumError } from '../../../base/errors.js';
import type { Transaction } from '../../../client/index.js';
import { outcomeToJson, toTransactionOperation } from '../../../client/internal.js';
import { mayWrite } from '../../../kv/commands.js';
import { parseGuard, parseIdempotencyKey } from '../headers.js';
import { markIfReplayed, writeOnce } from '../idempotency.js';
import { callParameters } from '../parameters.js';
import { invalidArgumentError } from '../problem.js';
import { jsonReply, recordsReply, type Reply } from '../reply.js';
import { defineRoute, type RouteContext } from '../route.js';
import { countSchema, entrySchema, openApiComponent } from '../schemas.js';
import { transactionSchema } from '../transaction-document.js';
import { toClientOptions, idempotencyErrors } from './writes.js';

const stepResultSchema: z.ZodType = openApiComponent(
  'StepResult',
  z.object({
    entry: entrySchema.nullable().optional(),
    previous: entrySchema.nullable().optional(),
    entries: z.array(entrySchema).optional(),
    more: z.boolean().optional(),
    deleted: countSchema.optional(),
    get transaction() {
      return outcomeSchema.optional();
    },
  }),
);

const outcomeSchema = openApiComponent(
  'TransactionOutcome',
  z.object({ succeeded: z.boolean(), results: z.array(stepResultSchema) }),
);

const resultSchema = openApiComponent(
  'TransactionResult',
  z.object({
    revision: countSchema,
    succeeded: z.boolean().describe('Whether all compares held.'),
    results: z
      .array(stepResultSchema)
      .optional()
      .describe('One for each step that ran. Absent for a repeated Idempotency-Key, or if they were compacted.'),
  }),
);

export const transactionRoute = defineRoute({
  method: 'POST',
  path: '/v1/txn',
  operationId: 'runTransaction',
  summary: 'Run a transaction',
  description: 'Runs the success steps if every compare holds, and the failure steps otherwise.',
  parameters: callParameters,
  headers: ['Kvorum-Guard', 'Idempotency-Key'],
  body: { bytesMax: 4 * 1_048_576, schema: transactionSchema },
  responses: {
    200: { description: 'One of the branches ran.', schema: resultSchema },
    404: { description: 'A lease does not exist.' },
    412: { description: 'An increment would leave its bounds, so nothing was changed.' },
    ...idempotencyErrors,
  },
  isReadOnly: ({ request, jsonBody }) =>
    parseIdempotencyKey(request.headers) === undefined && !mayWrite(toTransactionOperation(jsonBody)),
  handle: runTransaction,
});

async function runTransaction(context: RouteContext<unknown, Transaction>): Promise<Reply> {
  const { backend, callOptions, request, bodyBytes, jsonBody: transaction } = context;
  if (bodyBytes.length === 0)
    throw invalidArgumentError('the body is empty; send a transaction with compare, success and failure');
  const guard = parseGuard(request.headers);
  const idempotencyKey = parseIdempotencyKey(request.headers);
  // A user that may write no key can only read, which is safe to repeat, and it may not store a record.
  const mayWrite =
    backend.isAccessEnabled() !== true || backend.getPermissions(callOptions.principal)?.write.size !== 0;
  if (idempotencyKey !== undefined && mayWrite) {
    // Validate it alone first, so that errors name the caller's steps and not those of the wrapper.
    toTransactionOperation(transaction);
    const done = await writeOnce(context, { idempotencyKey, fingerprintParts: ['txn'], transaction, guard });
    const { revision, succeeded, results } = done;
    const json = results === undefined ? { succeeded } : outcomeToJson({ succeeded, results });
    return markIfReplayed(recordsReply({ revision, ...json }, revision), done);
  }
  try {
    const options = toClientOptions(context, guard);
    const done = await backend.withClient(callOptions.principal, (client) => client.txn(transaction, options));
    return recordsReply({ revision: done.revision, ...outcomeToJson(done) }, done.revision);
  } catch (error) {
    if (!KvorumError.is(error, 'RESULT_GONE')) throw error;
    const { revision, succeeded } = error.details;
    return jsonReply({ revision, succeeded }, Number(revision));
  }
}
