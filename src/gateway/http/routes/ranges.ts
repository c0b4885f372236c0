// The reads of several records: a page of a range, a count, and the history of a key.

import { z } from 'zod';
import { remainingRange } from '../../../client/internal.js';
import { decodeCursor, encodeCursor } from '../cursor.js';
import {
  parseConsistency,
  flagSchema,
  integerSchema,
  keySchema,
  readParameters,
  parseSpan,
  spanParameters,
} from '../parameters.js';
import { invalidArgumentError } from '../problem.js';
import { jsonReply, recordsReply, recordToJson } from '../reply.js';
import { defineRoute, type Route } from '../route.js';
import { countSchema, entrySchema, openApiComponent } from '../schemas.js';

const defaultLimit = 100;
const compactedResponse = { description: 'The revision was compacted.' };

const rangePageSchema = openApiComponent(
  'RangePage',
  z.object({
    revision: countSchema,
    entries: z.array(entrySchema),
    next: z.string().nullable().describe('The cursor of the next page, or null after the last.'),
  }),
);

const rangeRoute = defineRoute({
  method: 'GET',
  path: '/v1/range',
  operationId: 'getRange',
  summary: 'Read one page of a range of keys',
  description: 'All pages show one revision. A page with large values has fewer entries than limit.',
  parameters: {
    ...spanParameters,
    limit: integerSchema(1, 1_000).optional().describe('The maximum number of entries in the page. Default 100.'),
    reverse: flagSchema('Returns the keys in descending order.'),
    keysOnly: flagSchema('Omits the values.'),
    cursor: z
      .string()
      .optional()
      .describe('The field `next` of the previous page. Pass the same other parameters as before.'),
    ...readParameters,
  },
  responses: { 200: { description: 'The page.', schema: rangePageSchema }, 410: compactedResponse },
  async handle({ backend, callOptions, parameters }) {
    const { limit = defaultLimit, reverse = false, keysOnly = false } = parameters;
    const cursor = parameters.cursor === undefined ? undefined : decodeCursor(parameters.cursor);
    const revision = cursor?.revision ?? parameters.revision;
    if (revision !== (parameters.revision ?? revision))
      throw invalidArgumentError(
        `the cursor is of revision ${revision}, not ${parameters.revision}; leave out revision`,
      );
    const whole = parseSpan(parameters);
    const span = cursor === undefined ? whole : remainingRange(whole, cursor.key, reverse);
    if (span === undefined) return jsonReply({ revision, entries: [], next: null }, revision);
    const consistency = parseConsistency(parameters);
    // With weaker consistency, this node may be behind the one that served the previous page.
    const isWeak = consistency !== undefined && consistency.kind !== 'linearizable';
    const minRevision = Math.max(parameters.minRevision ?? 0, isWeak ? (cursor?.revision ?? 0) : 0);
    const query = {
      kind: 'range',
      ...span,
      limit,
      reverse,
      keysOnly,
      consistency,
      revision,
      minRevision,
    } as const;
    const page = await backend.query(query, callOptions);
    const last = page.more ? page.records.at(-1) : undefined;
    const next = last === undefined ? null : encodeCursor({ revision: page.revision, key: last.key });
    const entries = page.records.map((record) => recordToJson(record, keysOnly));
    return recordsReply({ revision: page.revision, entries, next }, page.revision);
  },
});

const countRoute = defineRoute({
  method: 'GET',
  path: '/v1/count',
  operationId: 'countKeys',
  summary: 'Count the keys of a range',
  parameters: { ...spanParameters, ...readParameters },
  responses: {
    200: { description: 'The count.', schema: openApiComponent('Count', z.object({ count: countSchema })) },
    410: compactedResponse,
  },
  async handle({ backend, callOptions, parameters }) {
    const { revision, minRevision } = parameters;
    const point = { consistency: parseConsistency(parameters), revision, minRevision };
    const counted = await backend.query({ kind: 'count', ...parseSpan(parameters), ...point }, callOptions);
    return jsonReply({ count: counted.count }, counted.revision);
  },
});

const changeSchema = openApiComponent(
  'Change',
  z.object({
    revision: countSchema,
    timeMs: countSchema
      .optional()
      .describe('About when it was written: within a second, or 1/500 of its age. Absent before the last compaction.'),
    deleted: z.boolean(),
    entry: entrySchema.nullable(),
  }),
);

const historySchema = openApiComponent(
  'History',
  z.object({
    changes: z.array(changeSchema),
    more: z.boolean().describe('If true, continue with revision set to one below that of the last change.'),
  }),
);

const historyRoute = defineRoute({
  method: 'GET',
  path: '/v1/history',
  operationId: 'getHistory',
  summary: 'List the changes of a key, newest first',
  parameters: {
    key: keySchema,
    limit: integerSchema(1, 10_000).optional().describe('The maximum number of changes in the response. Default 100.'),
    ...readParameters,
  },
  responses: { 200: { description: 'The changes.', schema: historySchema }, 410: compactedResponse },
  async handle({ backend, callOptions, parameters }) {
    const { limit = defaultLimit, revision, minRevision } = parameters;
    const point = { consistency: parseConsistency(parameters), revision, minRevision };
    const page = await backend.query({ kind: 'history', key: parameters.key, limit, ...point }, callOptions);
    const changes = page.changes.map((record) => ({
      revision: record.modRevision,
      timeMs: backend.writtenAtMs(record.modRevision),
      deleted: record.deleted,
      entry: record.deleted ? null : recordToJson(record),
    }));
    return recordsReply({ changes, more: page.more }, page.revision);
  },
});

export const rangeRoutes: readonly Route[] = [rangeRoute, countRoute, historyRoute];
