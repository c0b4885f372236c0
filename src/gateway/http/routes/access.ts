// `GET` and `PUT /v1/access`: all users and roles as one document without secrets. The schemas check names and
// types; the client library checks the rest.

import { z } from 'zod';
import { asBuffer } from '../../../base/bytes.js';
import type { AccessDefinitions, AccessGrant } from '../../../client/index.js';
import { userLimitNames } from '../../../kv/access/model.js';
import { omitUndefined } from '../../../client/internal.js';
import { parseCondition, entityTag } from '../headers.js';
import { allowFloatNotation } from '../json-body.js';
import { callParameters, flagSchema } from '../parameters.js';
import { invalidArgumentError } from '../problem.js';
import { jsonReply, type Json, type Reply } from '../reply.js';
import { defineRoute, type Route } from '../route.js';
import { countSchema, openApiComponent } from '../schemas.js';
import { bytesFields, arraySchema, mergeBase64Fields } from '../transaction-document.js';

const bodyBytesMax = 4 * 1_048_576;

export const forceSchema = flagSchema(
  'Allows a change that leaves no root user with a password or an unexpired token.',
);

const grantSchema = openApiComponent(
  'AccessGrant',
  z
    .strictObject({
      ...bytesFields({
        key: 'One key.',
        prefix: 'All keys with this prefix.',
        start: 'The first key of a range.',
        end: 'The exclusive end of a range.',
      }),
      read: z.boolean().optional(),
      write: z.boolean().optional(),
    })
    .transform(mergeBase64Fields),
);

const roleSchema = openApiComponent(
  'AccessRole',
  z.strictObject({
    name: z.string(),
    grants: arraySchema('AccessGrant', () => grantSchema).optional(),
    verbs: z.array(z.enum(['backup', 'operate'])).optional(),
  }),
);

const userLimitSchemas = Object.fromEntries(
  userLimitNames.map((name) => [name, allowFloatNotation(z.int()).optional()]),
);
const userSchema = openApiComponent(
  'AccessUser',
  z.strictObject({
    name: z.string(),
    roles: z.array(z.string()).optional(),
    limits: z.strictObject(userLimitSchemas).optional(),
    hasPassword: z.boolean().optional().describe('Ignored by PUT.'),
  }),
);

const tableSchema = openApiComponent(
  'AccessTable',
  z.strictObject({
    version: allowFloatNotation(countSchema)
      .optional()
      .describe('PUT fails with 412 unless the table has this version.'),
    isEnabled: z.boolean().optional().describe('Whether access control is on. PUT cannot change it.'),
    users: arraySchema('AccessUser', () => userSchema),
    roles: arraySchema('AccessRole', () => roleSchema),
  }),
);

export const accessRoutes: readonly Route[] = [
  defineRoute({
    method: 'GET',
    path: '/v1/access',
    operationId: 'getAccess',
    summary: 'Read all users and roles',
    parameters: callParameters,
    responses: { 200: { description: 'The table. Its ETag is its version.', schema: tableSchema } },
    async handle({ backend, callOptions: { principal, timeoutMs } }) {
      const found = await backend.withClient(principal, (client) => client.access.table({ timeoutMs }));
      const roles = found.roles.map((one) => ({ ...one, grants: one.grants.map(grantToJson) }));
      return versionedReply({ ...found, roles });
    },
  }),
  defineRoute({
    method: 'PUT',
    path: '/v1/access',
    operationId: 'replaceAccess',
    summary: 'Replace all users and roles atomically',
    description: 'Users that stay keep their passwords and tokens. If-Match takes the version of the table.',
    parameters: { force: forceSchema, ...callParameters },
    headers: ['If-Match'],
    body: { bytesMax: bodyBytesMax, schema: tableSchema },
    responses: {
      200: {
        description: 'The new version.',
        schema: openApiComponent('AccessVersion', z.object({ version: countSchema })),
      },
      412: { description: 'The table has another version. Nothing was changed.' },
    },
    async handle({ backend, request, callOptions: { principal, timeoutMs }, parameters: { force }, jsonBody }) {
      const condition = parseCondition(request.headers);
      const ifVersion = condition?.kind === 'modRevision' ? condition.revision : jsonBody.version;
      if (jsonBody.version !== undefined && jsonBody.version !== ifVersion)
        throw invalidArgumentError(
          `If-Match names version ${ifVersion}, but the body ${jsonBody.version}; give one of them`,
        );
      const replaced = await backend.withClient(principal, async ({ access }) => {
        if (jsonBody.isEnabled !== undefined && jsonBody.isEnabled !== (await access.whoami({ timeoutMs })).isEnabled)
          throw invalidArgumentError('PUT /v1/access cannot change isEnabled; use kvorum access enable or disable');
        return access.replace(jsonBody as AccessDefinitions, { ...omitUndefined({ ifVersion }), force, timeoutMs });
      });
      return versionedReply(replaced);
    },
  }),
];

function versionedReply<Body extends { readonly version: number }>(body: Body): Reply {
  const reply = jsonReply(body);
  reply.headers['etag'] = entityTag(body.version);
  return reply;
}

function grantToJson(given: AccessGrant): Json {
  return Object.fromEntries(
    Object.entries(given).map(([name, value]: [string, unknown]) =>
      value instanceof Uint8Array ? [`${name}Base64`, asBuffer(value).toString('base64')] : [name, value],
    ),
  );
}
