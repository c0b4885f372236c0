// `GET /v1/usage`: who uses the cluster now, as `kvorum top` shows it.

import { z } from 'zod';
import { inspectionMethod, readClusterUsage, usageToJson } from '../../../client/internal.js';
import { callerFigures, inspectionLimits } from '../../../wire/clients/inspection.js';
import { callParameters, integerSchema } from '../parameters.js';
import { jsonReply } from '../reply.js';
import { defineRoute } from '../route.js';
import { countSchema, keyFields, openApiComponent } from '../schemas.js';

const rateSchema = z.number().describe('Per second.');

const figureFields = {
  reads: rateSchema,
  writes: rateSchema,
  bytes: rateSchema,
  failedCompares: rateSchema,
  refusals: rateSchema,
  connections: countSchema,
  watches: countSchema,
  leases: countSchema,
};

const callerSchema = openApiComponent(
  'CallerUsage',
  z.object({
    name: z.string().describe('A user or, without access control, an address.'),
    ...figureFields,
    addresses: z.array(openApiComponent('AddressUsage', z.object({ address: z.string(), ...figureFields }))),
  }),
);

const keySchema = openApiComponent(
  'KeyUsage',
  z.object({
    kind: z.string().describe('key, prefix or range. A range starts at the key.'),
    ...keyFields,
    end: z.string().optional(),
    endBase64: z.string().optional(),
    reads: rateSchema,
    writes: rateSchema,
    failedCompares: rateSchema,
    topCaller: z.string().describe('The user or address that uses it most.'),
  }),
);

const nodeSchema = openApiComponent(
  'NodeCoverage',
  z.object({
    id: z.string(),
    state: z.string().describe('counted or down, which includes a node that refused the request.'),
    reason: z.string().optional(),
  }),
);

const usageSchema = openApiComponent(
  'Usage',
  z.object({
    windowMs: countSchema,
    groupedBy: z.string().describe('user or address.'),
    nodes: z.array(nodeSchema),
    callers: z.array(callerSchema),
    keys: z.array(keySchema),
    more: z.boolean().describe('Whether less active callers were left out.'),
  }),
);

export const usageRoute = defineRoute({
  method: 'GET',
  path: '/v1/usage',
  operationId: 'getUsage',
  summary: 'Measure who uses the cluster, and which keys',
  description: 'Responds when the measurement has ended. Under access control, it needs root.',
  parameters: {
    windowMs: integerSchema(100, inspectionLimits.windowMsMax)
      .optional()
      .describe('How long to measure. Default 2,000.'),
    limit: integerSchema(1, inspectionLimits.callerRowsMax).optional().describe('The rows of each list. Default 25.'),
    sort: z
      .enum(callerFigures, `must be one of ${callerFigures.join(', ')}`)
      .optional()
      .describe('The figure to sort by. Default: their sum.'),
    ...callParameters,
  },
  responses: { 200: { description: 'The busiest callers and keys, busiest first.', schema: usageSchema } },
  async handle({ backend, callOptions: { principal, timeoutMs }, request, parameters }) {
    const { windowMs = 2_000, limit = 25, sort } = parameters;
    const usage = await backend.withClient(principal, (client) =>
      readClusterUsage(client[inspectionMethod]({ timeoutMs, signal: request.signal }), { windowMs, limit, sort }),
    );
    return jsonReply(usageToJson(usage));
  },
});
