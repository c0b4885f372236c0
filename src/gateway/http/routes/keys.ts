// Get, put and delete of one key, which is given in the path or as `?key=`.

import { fromByteString, type ByteString } from '../../../base/bytes.js';
import { ConflictError } from '../../../client/index.js';
import { omitUndefined, formatKey } from '../../../client/internal.js';
import { kvLimits } from '../../../kv/commands.js';
import type { DeleteOperation, Guard, KeyRecord, PutOperation, Revision } from '../../../kv/commands.js';
import { parseCondition, entityTag, parseGuard, readHeader, parseIdempotencyKey, parseEntityTags } from '../headers.js';
import { markIfReplayed, writeOnce } from '../idempotency.js';
import * as parameter from '../parameters.js';
import { invalidArgumentError, createProblem, problemReply, type ProblemDetails } from '../problem.js';
import { jsonReply, revisionHeader, type Reply } from '../reply.js';
import { defineRoute, type RouteContext, type Route } from '../route.js';
import { writeResultSchema } from '../schemas.js';
import { toClientOptions, idempotencyErrors } from './writes.js';

const getParameters = { key: parameter.keySchema, ...parameter.readParameters };
const putParameters = {
  key: parameter.keySchema,
  lease: parameter.leaseIdSchema.optional().describe('Deletes the key when this lease ends.'),
  ttlMs: parameter.keyTtlMsSchema
    .optional()
    .describe('Deletes the key after at least this time. Cannot be combined with lease.'),
  keepLease: parameter.flagSchema('Keeps the TTL or lease of the key, which must exist. Excludes lease and ttlMs.'),
  ...parameter.callParameters,
};

export const conditionFailedResponse = { description: 'The condition does not hold. Nothing was changed.' };

function buildKeyRoutes(path: string, suffix: string, description: string): Route[] {
  return [
    defineRoute({
      method: 'GET',
      path,
      operationId: `getKey${suffix}`,
      summary: 'Read the value of a key',
      description,
      parameters: getParameters,
      headers: ['If-Match', 'If-None-Match'],
      responses: {
        200: { description: 'The value.', mediaType: 'application/octet-stream' },
        304: { description: 'The key has the revision in If-None-Match.' },
        404: { description: 'The key does not exist.' },
        410: { description: 'The revision was compacted.' },
        412: conditionFailedResponse,
      },
      handle: get,
    }),
    defineRoute({
      method: 'PUT',
      path,
      operationId: `putKey${suffix}`,
      summary: 'Write the body as the value of a key',
      description,
      parameters: putParameters,
      headers: ['If-Match', 'If-None-Match', 'Kvorum-Guard', 'Idempotency-Key'],
      body: { bytesMax: kvLimits.valueBytesMax },
      responses: {
        200: { description: 'The key was written.', schema: writeResultSchema },
        404: { description: 'The lease does not exist.' },
        412: conditionFailedResponse,
        ...idempotencyErrors,
      },
      handle: put,
    }),
    defineRoute({
      method: 'DELETE',
      path,
      operationId: `deleteKey${suffix}`,
      summary: 'Delete a key',
      description,
      parameters: { key: parameter.keySchema, ...parameter.callParameters },
      headers: ['If-Match', 'Kvorum-Guard', 'Idempotency-Key'],
      responses: {
        200: { description: 'The key was deleted, or did not exist.', schema: writeResultSchema },
        412: conditionFailedResponse,
        ...idempotencyErrors,
      },
      handle: (context) => deleteKey(context, context.parameters.key, parseGuard(context.request.headers)),
    }),
  ];
}

export const keyRoutes: readonly Route[] = [
  ...buildKeyRoutes('/v1/kv', '', 'The query parameter can hold any key, unlike the path. Prefer it in programs.'),
  ...buildKeyRoutes('/v1/kv/{key}', 'ByPath', 'The key may contain slashes, but no empty, "." or ".." segment.'),
];

async function get(context: RouteContext<parameter.ParsedParameters<typeof getParameters>>): Promise<Reply> {
  const { backend, callOptions, parameters, request } = context;
  const { key, minRevision } = parameters;
  const match = parseEntityTags('If-Match', readHeader(request.headers, 'if-match'));
  const noneMatch = parseEntityTags('If-None-Match', readHeader(request.headers, 'if-none-match'));
  const consistency = parameter.parseConsistency(parameters);
  const query = { kind: 'get', key, consistency, revision: parameters.revision, minRevision } as const;
  const { record, revision } = await backend.query(query, callOptions);
  if (record === undefined) {
    return problemReply(keyNotFoundProblem(key), { [revisionHeader]: String(revision) });
  }
  const { modRevision } = record;
  if (match !== undefined && match !== '*' && !match.includes(modRevision))
    return conflictReply(key, revision, modRevision);
  const headers = valueHeaders(record, revision);
  if (noneMatch === '*' || noneMatch?.includes(modRevision) === true) return { status: 304, headers };
  return { status: 200, headers, body: record.value };
}

/** A browser must never run or display a value as a page of the node's origin (hashicorp/consul#10023). */
function valueHeaders(record: KeyRecord, revision: Revision): Record<string, string> {
  const headers: Record<string, string> = {
    'content-type': 'application/octet-stream',
    'x-content-type-options': 'nosniff',
    'content-security-policy': 'sandbox',
    'cache-control': 'no-store',
    etag: entityTag(record.modRevision),
    [revisionHeader]: String(revision),
    'kvorum-create-revision': String(record.createRevision),
    'kvorum-version': String(record.version),
  };
  if (record.leaseId !== 0) headers['kvorum-lease'] = String(record.leaseId);
  return headers;
}

function put(context: RouteContext<parameter.ParsedParameters<typeof putParameters>>): Promise<Reply> {
  const { key, lease: leaseId, ttlMs, keepLease } = context.parameters;
  const { headers } = context.request;
  if (leaseId !== undefined && ttlMs !== undefined)
    throw invalidArgumentError('lease and ttlMs exclude each other; give one of them');
  if (keepLease === true && (leaseId ?? ttlMs) !== undefined)
    throw invalidArgumentError('keepLease cannot be combined with lease or ttlMs; give one of them');
  const condition = parseCondition(headers);
  let operation: PutOperation = { kind: 'put', key, value: context.bodyBytes };
  if (condition !== undefined) operation = { ...operation, condition };
  if (leaseId !== undefined) operation = { ...operation, leaseId };
  if (keepLease === true) operation = { ...operation, keepLease };
  return write(context, operation, parseGuard(headers), ttlMs);
}

export function deleteKey(context: RouteContext, key: ByteString, guard: Guard | undefined): Promise<Reply> {
  const condition = parseCondition(context.request.headers);
  if (condition === undefined) return write(context, { kind: 'delete', key }, guard);
  if (condition.revision === 0)
    throw invalidArgumentError('If-Match on a delete must be a revision of at least 1, not "0"');
  return write(context, { kind: 'delete', key, condition }, guard);
}

type Operation = PutOperation | DeleteOperation;

async function write(
  context: RouteContext,
  operation: Operation,
  guard: Guard | undefined,
  ttlMs?: number,
): Promise<Reply> {
  const idempotencyKey = parseIdempotencyKey(context.request.headers);
  if (idempotencyKey !== undefined) return writeIdempotently(context, operation, guard, ttlMs, idempotencyKey);
  if (operation.kind === 'put' && ttlMs !== undefined) return putWithTtl(context, operation, guard, ttlMs);
  const command =
    guard === undefined ? ({ kind: 'write', operation } as const) : ({ kind: 'write', operation, guard } as const);
  const { code, revision, count, current } = await context.backend.execute(command, context.callOptions);
  if (code !== 'OK') return conflictReply(operation.key, revision, current?.modRevision);
  return writeResultReply(operation, revision, count);
}

/** The client shares one lease among the keys that expire at about the same time. */
async function putWithTtl(
  context: RouteContext,
  operation: PutOperation,
  guard: Guard | undefined,
  ttlMs: number,
): Promise<Reply> {
  const { backend, callOptions } = context;
  const { key, value, condition } = operation;
  const options = { ...toClientOptions(context, guard), ttlMs, ...omitUndefined({ ifRevision: condition?.revision }) };
  try {
    const { revision } = await backend.withClient(callOptions.principal, (client) =>
      client.put(fromByteString(key), value, options),
    );
    return writeResultReply(operation, revision, 0);
  } catch (error) {
    if (!(error instanceof ConflictError)) throw error;
    return conflictReply(key, Number(error.details['revision']), error.current?.modRevision);
  }
}

async function writeIdempotently(
  context: RouteContext,
  operation: Operation,
  guard: Guard | undefined,
  ttlMs: number | undefined,
  idempotencyKey: string,
): Promise<Reply> {
  const { kind, condition } = operation;
  const key = fromByteString(operation.key);
  const lease = kind === 'put' ? operation.leaseId : undefined;
  const keepLease = kind === 'put' ? operation.keepLease : undefined;
  const result = await writeOnce(context, {
    idempotencyKey,
    fingerprintParts: [kind, operation.key, condition?.revision, keepLease === true ? 'keep' : lease, ttlMs],
    transaction: {
      compare: condition === undefined ? [] : [{ key, modRevision: condition.revision }],
      success: [kind === 'put' ? { put: key, value: operation.value, lease, ttlMs, keepLease } : { delete: key }],
    },
    guard,
    ...(kind === 'delete' ? { deletedKey: key } : {}),
  });
  const { succeeded, revision, deleted = 0 } = result;
  const reply = succeeded
    ? writeResultReply(operation, revision, deleted, true)
    : conflictReply(operation.key, revision);
  return markIfReplayed(reply, result);
}

export function keyNotFoundProblem(key: ByteString): ProblemDetails {
  return createProblem(404, 'NOT_FOUND', `the key "${formatKey(key)}" does not exist`);
}

export function writeResultReply(
  { kind }: Pick<Operation, 'kind'>,
  revision: Revision,
  deleted: number,
  succeeded?: true,
): Reply {
  if (kind === 'delete') return jsonReply({ deleted, revision, succeeded }, revision);
  const reply = jsonReply({ revision, succeeded }, revision);
  reply.headers['etag'] = entityTag(revision);
  return reply;
}

/** `modRevision` is that of the key, if it exists and is known. */
export function conflictReply(key: ByteString, revision: Revision, modRevision?: Revision): Reply {
  const found = modRevision === undefined ? '' : `, which is at revision ${modRevision}`;
  const message = `the condition does not hold for the key "${formatKey(key)}"${found}; read it again`;
  const headers = { [revisionHeader]: String(revision) };
  const tag = modRevision === undefined ? {} : { etag: entityTag(modRevision) };
  return problemReply(createProblem(412, 'CONFLICT', message), { ...headers, ...tag });
}
