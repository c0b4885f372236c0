// `POST` and `DELETE /v1/login`: exchange a password for a bearer token, and end that login.

import { z } from 'zod';
import type { Entropy } from '../../../base/env.js';
import { KvorumError } from '../../../base/errors.js';
import { clientAddress } from '../../../base/http.js';
import { parseTokenId } from '../../../certificates/tokens.js';
import { rethrowAsUnauthenticated } from '../authenticate.js';
import { callParameters } from '../parameters.js';
import { invalidArgumentError, toProblem, problemReply } from '../problem.js';
import { jsonReply, type Reply } from '../reply.js';
import { defineRoute, type Route } from '../route.js';
import { countSchema, openApiComponent } from '../schemas.js';

/** Enough for the longest password with every byte escaped. */
const bodyBytesMax = 8_192;
/** An idle leader checks about a hundred different passwords in this time. */
const retryAfterSecondsMax = 8;

const credentialsSchema = openApiComponent('Credentials', z.strictObject({ user: z.string(), password: z.string() }));
const tokenIdSchema = z.string().describe('Identifies the token. It is not secret.');
const loginSchema = openApiComponent(
  'Login',
  z.object({
    token: z.string().describe('The secret, for the header Authorization: Bearer.'),
    id: tokenIdSchema,
    user: z.string(),
    expiresMs: countSchema.describe('In Unix milliseconds.'),
  }),
);

/** The delay is random, or the clients of a burst would all retry at the same time and delay other requests. */
function retryLaterReply(error: KvorumError, entropy: Entropy): Reply {
  const [random = 0] = entropy.bytes(1);
  return problemReply(toProblem(error), { 'retry-after': String(1 + (random % retryAfterSecondsMax)) });
}

export const loginRoutes: readonly Route[] = [
  defineRoute({
    method: 'POST',
    path: '/v1/login',
    operationId: 'login',
    summary: 'Exchange a password for a token that is valid for one hour',
    parameters: {},
    isLogin: true,
    body: { bytesMax: bodyBytesMax, schema: credentialsSchema },
    responses: {
      200: { description: 'The token.', schema: loginSchema },
      401: { description: 'The user name or the password is wrong.' },
    },
    async handle({ backend, request, jsonBody: { user, password } }) {
      try {
        const { token, expiresMs } = await backend.login(user, password, clientAddress(request.remote));
        return jsonReply({ token, id: parseTokenId(token), user, expiresMs });
      } catch (error) {
        return KvorumError.is(error, 'OVERLOADED')
          ? retryLaterReply(error, backend.env.entropy)
          : rethrowAsUnauthenticated(error);
      }
    },
  }),
  defineRoute({
    method: 'DELETE',
    path: '/v1/login',
    operationId: 'logout',
    summary: 'End the login whose token the request carries',
    parameters: callParameters,
    responses: {
      200: {
        description: 'The token was revoked.',
        schema: openApiComponent('Logout', z.object({ id: tokenIdSchema })),
      },
    },
    async handle({ backend, callOptions: { principal, timeoutMs } }) {
      const id = principal.tokenId;
      if (id === undefined)
        throw invalidArgumentError('the request has no bearer token; send the token of the login that should end');
      if (principal.jwt !== undefined)
        throw invalidArgumentError('a JWT cannot be logged out; it ends when it expires');
      await backend.withClient(principal, (client) => client.access.logout(id, { timeoutMs }));
      return jsonReply({ id });
    },
  }),
];
