// The routes that show problems in the kit's task queues and event logs: as JSON for the console, and for Prometheus.

import { z } from 'zod';
import type { ByteString } from '../../../base/bytes.js';
import type { KitOverview } from '../../../kit/internal.js';
import { lazyImport } from '../../lazy-import.js';
import { formatKitMetrics } from '../kit-metrics.js';
import { jsonReply } from '../reply.js';
import { defineRoute, type Route, type RouteContext } from '../route.js';
import { countSchema, openApiComponent } from '../schemas.js';
import { decodeText, withKitClient } from './kit-common.js';

const importOverview = lazyImport(() => import('../../../kit/internal.js'));

const parameters = {
  prefix: z.array(z.string()).describe('The prefix of a queue or log. Repeat the parameter for up to 50 of them.'),
};

const summarySchema = openApiComponent(
  'KitSummary',
  z.object({
    kind: z.enum(['queue', 'log']),
    prefix: z.string(),
    ready: countSchema.describe('Tasks that wait for a worker. For a log, the largest lag of a follower.'),
    running: countSchema.optional(),
    delayed: countSchema.optional(),
    overdueTasks: countSchema.optional().describe('Delayed tasks whose time passed more than a minute ago.'),
    stuck: countSchema.optional(),
    dead: countSchema.optional(),
    blocked: countSchema.describe('Tasks that have blockedBy. For a log, followers that an event blocks.'),
    oldestReadyAgeMs: countSchema.describe('How long the oldest ready or due task or unhandled event has waited.'),
    waiting: countSchema.optional().describe('Tasks that wait for their ordering key.'),
    oldestWaitingAgeMs: countSchema.optional().describe('The longest that a task has waited for its ordering key.'),
    busyKeyAgeMs: countSchema.optional().describe('The same for only the keys whose holder is ready or running.'),
    overdueSchedules: countSchema.optional().describe('Schedules whose time passed more than a minute ago.'),
    workers: countSchema.describe('Live workers. For a log, followers that have a live process.'),
    isPaused: z.boolean().optional(),
    retentionOverdueMs: countSchema
      .optional()
      .describe('How long ago the oldest stored event or finished stream expired.'),
    retentionBehind: z
      .object({ cause: z.enum(['follower', 'slow', 'unused']), follower: z.string().optional() })
      .optional()
      .describe('Why the retention of a log is more than five minutes overdue.'),
    truncated: z.array(z.string()).describe('The fields that were cut short. Their true values may be higher.'),
  }),
);
const overviewSchema = openApiComponent(
  'KitOverview',
  z.object({
    summaries: z.array(summarySchema),
    unreadable: z
      .array(z.object({ prefix: z.string(), code: z.string(), message: z.string() }))
      .describe('The prefixes that the caller may not read, or that hold values that the kit did not write.'),
  }),
);

export const kitOverviewRoutes: readonly Route[] = [
  defineRoute({
    method: 'GET',
    path: '/v1/kit/overview',
    operationId: 'getKitOverview',
    summary: 'Count the ready, stuck, dead and blocked work of task queues and logs',
    description: 'A log also adds the task queues of its followers.',
    parameters,
    responses: { 200: { description: 'The figures.', schema: overviewSchema } },
    handle: async (context) => jsonReply(await readOverview(context)),
  }),
  defineRoute({
    method: 'GET',
    path: '/v1/kit/metrics',
    operationId: 'getKitMetrics',
    summary: 'Give the overview of task queues and logs to Prometheus',
    parameters,
    responses: { 200: { description: 'The figures in the text format of Prometheus.', mediaType: 'text/plain' } },
    handle: async (context) => ({
      status: 200,
      headers: {
        'content-type': 'text/plain; version=0.0.4; charset=utf-8',
        'cache-control': 'no-store',
        'x-content-type-options': 'nosniff',
      },
      body: formatKitMetrics(await readOverview(context)),
    }),
  }),
];

async function readOverview(context: RouteContext<{ readonly prefix: readonly ByteString[] }>): Promise<KitOverview> {
  const prefixes = context.parameters.prefix.map(decodeText);
  const overview = await importOverview();
  return withKitClient(context, (kv) => overview.readOverview(kv, prefixes));
}
