// Reads, sets and removes the TTL of one key.

import { z } from 'zod';
import { fromByteString, type ByteString } from '../../../base/bytes.js';
import { ConflictError } from '../../../client/index.js';
import { omitUndefined } from '../../../client/internal.js';
import { parseCondition, parseGuard } from '../headers.js';
import * as parameter from '../parameters.js';
import { problemReply } from '../problem.js';
import { jsonReply, type Reply } from '../reply.js';
import { defineRoute, type Route, type RouteContext } from '../route.js';
import { openApiComponent, writeResultSchema } from '../schemas.js';
import { conditionFailedResponse, conflictReply, keyNotFoundProblem, writeResultReply } from './keys.js';
import { toClientOptions } from './writes.js';

const path = '/v1/ttl';
const parameters = { key: parameter.keySchema, ...parameter.callParameters };
const notFoundResponse = { description: 'The key does not exist.' };
const writeResponses = {
  200: { description: 'The key has a new revision and the same value.', schema: writeResultSchema },
  404: notFoundResponse,
  412: conditionFailedResponse,
};

const keyTtlSchema = openApiComponent(
  'KeyTtl',
  z.object({
    remainingMs: parameter.integerSchema(0).nullable().describe('The time left, or null if the key does not expire.'),
    modRevision: parameter.integerSchema(1),
    leaseId: parameter.integerSchema(0),
  }),
);

export const ttlRoutes: readonly Route[] = [
  defineRoute({
    method: 'GET',
    path,
    operationId: 'getTtl',
    summary: 'Read the time left of a key',
    parameters,
    responses: { 200: { description: 'The time left.', schema: keyTtlSchema }, 404: notFoundResponse },
    handle: (context) => getTtl(context, context.parameters.key),
  }),
  defineRoute({
    method: 'PUT',
    path,
    operationId: 'setTtl',
    summary: 'Set the TTL of a key, and keep its value',
    parameters: {
      ...parameters,
      ttlMs: parameter.keyTtlMsSchema.describe('Deletes the key after at least this time.'),
    },
    headers: ['If-Match', 'Kvorum-Guard'],
    responses: writeResponses,
    handle: (context) => setTtl(context, context.parameters.key, context.parameters.ttlMs),
  }),
  defineRoute({
    method: 'DELETE',
    path,
    operationId: 'removeTtl',
    summary: 'Remove the TTL of a key, and keep its value',
    parameters,
    headers: ['If-Match', 'Kvorum-Guard'],
    responses: writeResponses,
    handle: (context) => setTtl(context, context.parameters.key, null),
  }),
];

async function getTtl(context: RouteContext, key: ByteString): Promise<Reply> {
  const ttl = await context.backend.withClient(context.callOptions.principal, (client) =>
    client.getTtl(fromByteString(key), toClientOptions(context, undefined)),
  );
  return ttl === undefined ? problemReply(keyNotFoundProblem(key)) : jsonReply({ ...ttl });
}

async function setTtl(context: RouteContext, key: ByteString, ttlMs: number | null): Promise<Reply> {
  const { headers } = context.request;
  const options = {
    ...toClientOptions(context, parseGuard(headers)),
    ...omitUndefined({ ifRevision: parseCondition(headers)?.revision }),
  };
  try {
    const result = await context.backend.withClient(context.callOptions.principal, (client) =>
      client.setTtl(fromByteString(key), ttlMs, options),
    );
    if (result === undefined) return problemReply(keyNotFoundProblem(key));
    return writeResultReply({ kind: 'put' }, result.revision, 0);
  } catch (error) {
    if (!(error instanceof ConflictError)) throw error;
    return conflictReply(key, Number(error.details['revision']), error.current?.modRevision);
  }
}
