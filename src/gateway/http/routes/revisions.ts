// `GET /v1/revisions`: which revisions can be read, and which one was current at a given time.

import { z } from 'zod';
import { callParameters, integerSchema } from '../parameters.js';
import { jsonReply } from '../reply.js';
import { defineRoute } from '../route.js';
import { countSchema, openApiComponent } from '../schemas.js';

const revisionsSchema = openApiComponent(
  'Revisions',
  z.object({
    current: countSchema,
    oldest: countSchema.describe('The oldest readable revision; 0 if nothing is compacted.'),
    at: countSchema.optional().describe('The revision at timeMs.'),
  }),
);

export const revisionsRoute = defineRoute({
  method: 'GET',
  path: '/v1/revisions',
  operationId: 'getRevisions',
  summary: 'Show the range of readable revisions, and the revision at a time',
  parameters: { timeMs: integerSchema(0).optional().describe('A past time in Unix milliseconds.'), ...callParameters },
  responses: {
    200: { description: 'The revisions.', schema: revisionsSchema },
    410: { description: 'The history at that time was compacted.' },
  },
  async handle({ backend, callOptions, parameters: { timeMs } }) {
    const found =
      timeMs === undefined ? undefined : await backend.query({ kind: 'revisionAt', wallTimeMs: timeMs }, callOptions);
    const current = await backend.readIndex(callOptions);
    const oldest = backend.cluster()?.compactedRevision ?? 0;
    return jsonReply({ current, oldest, at: found?.revision }, current);
  },
});
