// `GET /v1/tree`: one level of the keys, with `/` as the separator. Each subtree is skipped by one seek, so the
// cost depends on the number of children and not on the number of keys below them.

import { z } from 'zod';
import { asBuffer, prefixEnd, type ByteString } from '../../../base/bytes.js';
import { nextKey } from '../../../client/internal.js';
import type { KeyRecord, Revision } from '../../../kv/commands.js';
import { callParameters, integerSchema, keySchema, type ParametersOf } from '../parameters.js';
import { invalid } from '../problem.js';
import { jsonReply, keyToJson, recordToJson, type Json } from '../reply.js';
import { route, type Context } from '../route.js';
import { countSchema, keyFields, component } from '../schemas.js';

const previewBytes = 120;
/** After reading this many bytes of values, a request reads only keys. */
const valueBytesMax = 8 * 1_048_576;
/** The size of the first read after a seek. Reads double in size until one runs into a subtree. */
const batchKeysMin = 4;

const parameters = {
  prefix: z.string().optional().describe('The prefix whose children are listed. It need not end in a slash.'),
  start: z.string().optional().describe('Ignores the keys before this one.'),
  end: z.string().optional().describe('Ignores this key and all later ones.'),
  after: keySchema.optional().describe('The last child of the previous page.'),
  limit: integerSchema(1, 1_000).optional().describe('The maximum number of children in the page. Default 100.'),
  revision: integerSchema(1).optional().describe('Reads the state at this past revision.'),
  ...callParameters,
};

type TreeContext = Context<ParametersOf<typeof parameters>>;

const childSchema = component(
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

export const treeRoute = route({
  method: 'GET',
  path: '/v1/tree',
  operationId: 'getTree',
  summary: 'List the keys and directories directly below a prefix',
  description: 'All children in one page are read at the same revision.',
  parameters,
  responses: {
    200: {
      description: 'The children, in key order.',
      schema: component(
        'TreeLevel',
        z.object({ revision: countSchema, children: z.array(childSchema), more: z.boolean() }),
      ),
    },
    410: { description: 'The revision was compacted.' },
  },
  async handle(context) {
    const { limit = 100 } = context.parameters;
    const { children, revision } = await readChildren(context, limit + 1);
    return jsonReply({ revision, children: children.slice(0, limit), more: children.length > limit }, revision);
  },
});

/** Reads `wanted` children, if there are that many. */
async function readChildren(
  { backend, call, parameters: given }: TreeContext,
  wanted: number,
): Promise<{ children: Json[]; revision: Revision }> {
  const { prefix = '' } = given;
  // `undefined` sorts last.
  const [end] = [prefixEnd(prefix), given.end].sort();
  const children: Json[] = [];
  let { revision } = given;
  let start = firstKeyToRead(given);
  let [batch, valueBytes] = [batchKeysMin, 0];
  while (start !== undefined && (end === undefined || start < end) && children.length < wanted) {
    const keysOnly = valueBytes > valueBytesMax;
    // The first read fixes the revision, so the later ones need no quorum.
    const consistency = children.length === 0 ? undefined : ({ kind: 'serializable' } as const);
    const limit = Math.min(batch, wanted - children.length);
    const query = {
      kind: 'range',
      start,
      end,
      limit,
      reverse: false,
      keysOnly,
      revision,
      consistency,
    } as const;
    const page = await backend.query(query, call);
    revision = page.revision;
    const before = children.length;
    for (const record of page.records) {
      valueBytes += record.value.length;
      if (start === undefined || record.key < start) continue;
      const directory = childDirectory(record.key, prefix);
      children.push(
        directory === undefined ? leafToJson(record, keysOnly) : keyToJson(directory, { isDirectory: true }),
      );
      start = keyAfterChild(record.key, prefix);
    }
    if (!page.more) break;
    batch = children.length - before < page.records.length ? batchKeysMin : Math.min(2 * batch, 1_000);
  }
  return { children, revision: revision ?? (await backend.readIndex(call)) };
}

function firstKeyToRead({ prefix = '', start = '', after }: TreeContext['parameters']): ByteString | undefined {
  if (after !== undefined && !after.startsWith(prefix))
    throw invalid('after must start with prefix; give the last child of the previous page');
  const first = after === undefined ? prefix : keyAfterChild(after, prefix);
  return first === undefined || first > start ? first : start;
}

/** The child directory that holds the key; `undefined` if the key is itself a child. */
function childDirectory(name: ByteString, prefix: ByteString): ByteString | undefined {
  const at = name.indexOf('/', prefix.length);
  return at === -1 ? undefined : name.slice(0, at + 1);
}

function keyAfterChild(name: ByteString, prefix: ByteString): ByteString | undefined {
  const directory = childDirectory(name, prefix);
  return directory === undefined ? nextKey(name) : prefixEnd(directory);
}

function leafToJson(record: KeyRecord, keysOnly: boolean): Json {
  const json = recordToJson(record, true, { isDirectory: false });
  if (keysOnly) return json;
  const previewBase64 = asBuffer(record.value).toString('base64', 0, previewBytes);
  return { ...json, valueBytes: record.value.length, previewBase64 };
}
