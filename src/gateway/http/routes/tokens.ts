// The routes under `/v1/access/tokens`: list, create and revoke access tokens.

import { z } from 'zod';
import { allowFloatNotation } from '../json-body.js';
import { callParameters, integerSchema } from '../parameters.js';
import { jsonReply } from '../reply.js';
import { defineRoute, type Route } from '../route.js';
import { countSchema, openApiComponent } from '../schemas.js';
import { forceSchema } from './access.js';

const tokenIdSchema = z.string().describe('Identifies the token. It is not secret.');
const expiresMsSchema = countSchema.optional().describe('In Unix milliseconds. Absent if the token does not expire.');

const tokenSchema = openApiComponent(
  'Token',
  z.object({
    id: tokenIdSchema,
    user: z.string(),
    note: z.string(),
    isLogin: z.boolean(),
    createdMs: countSchema,
    expiresMs: expiresMsSchema,
  }),
);

const tokenRequestSchema = openApiComponent(
  'TokenRequest',
  z.strictObject({
    user: z.string(),
    ttlMs: allowFloatNotation(integerSchema(1_000)).optional().describe('Default: the token does not expire.'),
    note: z.string().optional(),
  }),
);

export const tokenRoutes: readonly Route[] = [
  defineRoute({
    method: 'GET',
    path: '/v1/access/tokens',
    operationId: 'listTokens',
    summary: 'List all tokens, without their secrets',
    parameters: callParameters,
    responses: {
      200: {
        description: 'The tokens.',
        schema: openApiComponent('TokenList', z.object({ tokens: z.array(tokenSchema) })),
      },
    },
    async handle({ backend, callOptions: { principal, timeoutMs } }) {
      return jsonReply({
        tokens: await backend.withClient(principal, ({ access }) => access.tokens({ timeoutMs })),
      });
    },
  }),
  defineRoute({
    method: 'POST',
    path: '/v1/access/tokens',
    operationId: 'createToken',
    summary: 'Create a token for a user',
    parameters: callParameters,
    body: { bytesMax: 8_192, schema: tokenRequestSchema },
    responses: {
      200: {
        description: 'The token. Its secret cannot be read again.',
        schema: openApiComponent(
          'NewToken',
          z.object({ token: z.string(), id: tokenIdSchema, user: z.string(), expiresMs: expiresMsSchema }),
        ),
      },
    },
    async handle({ backend, callOptions: { principal, timeoutMs }, jsonBody: { user, ...options } }) {
      return jsonReply(
        await backend.withClient(principal, ({ access }) => access.createToken(user, { ...options, timeoutMs })),
      );
    },
  }),
  defineRoute({
    method: 'DELETE',
    path: '/v1/access/tokens/{id}',
    operationId: 'revokeToken',
    summary: 'Revoke a token, and close the connections that use it',
    parameters: { id: tokenIdSchema, force: forceSchema, ...callParameters },
    responses: {
      200: {
        description: 'The token was revoked.',
        schema: openApiComponent('RevokedToken', z.object({ id: tokenIdSchema })),
      },
    },
    async handle({ backend, callOptions: { principal, timeoutMs }, parameters: { id, force } }) {
      await backend.withClient(principal, ({ access }) => access.revokeToken(id, { force, timeoutMs }));
      return jsonReply({ id });
    },
  }),
];
