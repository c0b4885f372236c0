// `GET /v1/tree`: one level of the keys, with `/` as the separator.

import { z } from 'zod';
import { asBuffer } from '../../../base/bytes.js';
import { callParameters, integerSchema, keySchema } from '../parameters.js';
import { jsonReply, keyToJson, recordToJson, type Json } from '../reply.js';
import { defineRoute } from '../route.js';
import { countSchema, keyFields, openApiComponent } from '../schemas.js';
import { readChildren, type TreeChild } from '../tree-level.js';

const previewBytes = 120;

const parameters = {
  prefix: z.string().optional().describe('The prefix whose children are listed. It need not end in a slash.'),
  start: z.string().optional().describe('Ignores the keys before this one.'),
  end: z.string().optional().describe('Ignores this key and all later ones.'),
  after: keySchema.optional().describe('The last child of the previous page.'),
  limit: integerSchema(1, 1_000).optional().describe('The maximum number of children in the page. Default 100.'),
  revision: integerSchema(1).optional().describe('Reads the state at this past revision.'),
  ...callParameters,
};

const childSchema = openApiComponent(
  'TreeChild',
  z.object({
    ...keyFields,
    isDirectory: z.boolean().describe('If true, key is a prefix that ends in a slash, and has no other fields.'),
    createRevision: countSchema.optional(),
    modRevision: countSchema.optional(),
    version: countSchema.optional(),
    leaseId: countSchema.optional(),
    valueBytes: countSchema.optional().describe('Absent, like the preview, once the page has read 8 MiB of values.'),
    previewBase64: z.string().optional().describe('The first 120 bytes of the value.'),
  }),
);

export const treeRoute = defineRoute({
  method: 'GET',
  path: '/v1/tree',
  operationId: 'getTree',
  summary: 'List the keys and directories directly below a prefix',
  description: 'All children in one page are read at the same revision.',
  parameters,
  responses: {
    200: {
      description: 'The children, in key order.',
      schema: openApiComponent(
        'TreeLevel',
        z.object({ revision: countSchema, children: z.array(childSchema), more: z.boolean() }),
      ),
    },
    410: { description: 'The revision was compacted.' },
  },
  async handle(context) {
    const { limit = 100 } = context.parameters;
    const { children, revision } = await readChildren(context, context.parameters, limit + 1);
    return jsonReply(
      { revision, children: children.slice(0, limit).map(childToJson), more: children.length > limit },
      revision,
    );
  },
});

function childToJson({ key, record, hasValue }: TreeChild): Json {
  if (record === undefined) return keyToJson(key, { isDirectory: true });
  const json = recordToJson(record, true, { isDirectory: false });
  if (!hasValue) return json;
  const previewBase64 = asBuffer(record.value).toString('base64', 0, previewBytes);
  return { ...json, valueBytes: record.value.length, previewBase64 };
}
