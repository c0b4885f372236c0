// `GET /v1/access/self` and `/v1/access/explain`: what a user may do, and why.

import { z } from 'zod';
import { asBuffer, fromByteString, type ByteString } from '../../../base/bytes.js';
import { idempotencyRecordSpan } from '../../../kv/access/model.js';
import type { UserPermissions } from '../../../kv/access/permissions.js';
import type { KeySpan } from '../../../kv/commands.js';
import { displayName } from '../authenticate.js';
import { callParameters, keySchema, spanParameters } from '../parameters.js';
import { invalidArgumentError } from '../problem.js';
import { jsonReply, decodeUtf8, type Json } from '../reply.js';
import { defineRoute, type Route } from '../route.js';
import { openApiComponent } from '../schemas.js';
import { omitUndefined } from '../../../client/internal.js';

const spansMax = 1_000;

const boundSchema = z.string().optional();
const spanSchema = openApiComponent(
  'ReadableSpan',
  z.object({ start: boundSchema, startBase64: boundSchema, end: boundSchema, endBase64: boundSchema }),
);

const accessSelfSchema = openApiComponent(
  'AccessSelf',
  z.object({
    isEnabled: z.boolean().describe('Whether access control is on.'),
    user: z.string(),
    roles: z.array(z.string()),
    readable: z
      .array(spanSchema)
      .describe('The first 1,000 ranges that the caller may read. The last may have no end.'),
  }),
);

const explanationSchema = openApiComponent(
  'AccessExplanation',
  z.object({ isAllowed: z.boolean(), reason: z.string(), roles: z.array(z.string()) }),
);

export const rightsRoutes: readonly Route[] = [
  defineRoute({
    method: 'GET',
    path: '/v1/access/self',
    operationId: 'getOwnAccess',
    summary: "Show the caller's roles and the keys that it may read",
    description: 'The node responds from its own copy of the access table, also without a quorum.',
    parameters: {},
    responses: { 200: { description: 'The roles and ranges.', schema: accessSelfSchema } },
    handle({ backend, callOptions: { principal } }) {
      const isEnabled = backend.isAccessEnabled() === true;
      const permissions = backend.getPermissions(principal);
      const isUnlimited = !isEnabled || permissions?.isRoot === true;
      const readable = (isUnlimited ? [{ start: '', end: undefined }] : grantedSpans(permissions)).map(
        ({ start, end }) => ({ ...boundToJson('start', start), ...boundToJson('end', end) }),
      );
      const roles = permissions?.user.roles ?? [];
      return Promise.resolve(jsonReply({ isEnabled, user: displayName(principal), roles, readable }));
    },
  }),
  defineRoute({
    method: 'GET',
    path: '/v1/access/explain',
    operationId: 'explainAccess',
    summary: 'Explain whether a user has a right',
    description: 'The rights read and write need a key, a prefix or a range.',
    parameters: {
      right: z.enum(['read', 'write', 'backup', 'operate'], 'must be read, write, backup or operate'),
      user: z.string().optional().describe('Default: the caller. Naming a user needs the role root.'),
      key: keySchema.optional(),
      ...spanParameters,
      ...callParameters,
    },
    responses: { 200: { description: 'The decision and its reason.', schema: explanationSchema } },
    async handle({ backend, callOptions: { principal, timeoutMs }, parameters }) {
      const { right, user } = parameters;
      const keys = (['key', 'prefix', 'start', 'end'] as const).flatMap((name) => {
        const given = parameters[name];
        return given === undefined ? [] : [[name, fromByteString(given)] as const];
      });
      if (keys.length > 0 && (right === 'backup' || right === 'operate'))
        throw invalidArgumentError(`${right} does not depend on keys; omit the key and the range`);
      const { isAllowed, reason, roles } = await backend.withClient(principal, ({ access }) =>
        access.explain(omitUndefined({ right, user, ...Object.fromEntries(keys) }), { timeoutMs }),
      );
      return jsonReply({ isAllowed, reason, roles });
    },
  }),
];

/** Leaves out the user's idempotency records, which need no grant. */
function grantedSpans(permissions: UserPermissions | undefined): KeySpan[] {
  if (permissions === undefined) return [];
  const records = idempotencyRecordSpan(permissions.user.name);
  return permissions.read
    .spans()
    .filter(({ start, end }) => start !== records.start || end !== records.end)
    .slice(0, spansMax);
}

function boundToJson(name: string, bytes: ByteString | undefined): Json {
  if (bytes === undefined) return {};
  const text = decodeUtf8(bytes);
  if (text !== undefined) return { [name]: text };
  return { [`${name}Base64`]: asBuffer(fromByteString(bytes)).toString('base64') };
}
