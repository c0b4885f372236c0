// The routes that describe the cluster and the caller.

import { z } from 'zod';
import { statusToJson } from '../../../client/internal.js';
import { displayName } from '../authenticate.js';
import { callParameters } from '../parameters.js';
import { jsonReply } from '../reply.js';
import { defineRoute, type Route } from '../route.js';
import { countSchema, openApiComponent } from '../schemas.js';

const nodeIdsSchema = z.array(z.string()).nullable();

const nodeReportSchema = openApiComponent(
  'NodeReport',
  z.looseObject({
    id: z.string(),
    address: z.string(),
    reachable: z.boolean(),
    reason: z.string().optional().describe('Why the node is not reachable.'),
    role: z.string().optional(),
    term: countSchema.optional(),
    revision: countSchema.optional(),
    version: z.string().optional(),
    warnings: z
      .array(z.object({ kind: z.string(), message: z.string() }))
      .optional()
      .describe('Decide by the kind, because the wording of a message may change.'),
  }),
);

const statusSchema = openApiComponent(
  'Status',
  z.object({
    clusterId: z.string().nullable(),
    leader: z.string().nullable(),
    term: countSchema,
    principal: z.string().optional(),
    voters: nodeIdsSchema,
    learners: nodeIdsSchema,
    unavailable: nodeIdsSchema,
    notJoined: nodeIdsSchema,
    hasQuorum: z.boolean().nullable(),
    failuresTolerated: countSchema.nullable(),
    nodes: z.array(nodeReportSchema),
  }),
);

const callerSchema = openApiComponent(
  'Caller',
  z.object({ principal: z.string().describe('The URI of the identity, or anonymous.'), user: z.string() }),
);

export const clusterRoutes: readonly Route[] = [
  defineRoute({
    method: 'GET',
    path: '/v1/status',
    operationId: 'getStatus',
    summary: 'Describe every node, as this node reaches it',
    parameters: callParameters,
    responses: { 200: { description: 'The status, also without a quorum.', schema: statusSchema } },
    async handle({ backend, callOptions: { principal, timeoutMs } }) {
      return jsonReply(statusToJson(await backend.withClient(principal, (client) => client.status({ timeoutMs }))));
    },
  }),
  defineRoute({
    method: 'GET',
    path: '/v1/whoami',
    operationId: 'whoami',
    summary: 'Show the identity of the caller',
    parameters: {},
    responses: { 200: { description: 'The identity.', schema: callerSchema } },
    handle: ({ callOptions: { principal } }) =>
      Promise.resolve(jsonReply({ principal: principal.name, user: displayName(principal) })),
  }),
];
