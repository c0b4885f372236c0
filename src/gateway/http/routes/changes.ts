// `GET /v1/changes`: a watch by long polling. A response holds whole revisions only, so its position is a
// revision and a caller never sees half of a transaction.

import { z } from 'zod';
import type { ChangeRecord, KeySpan, Revision } from '../../../kv/commands.js';
import { subRevisionMax, wireLimits } from '../../../wire/limits.js';
import { RecordResultCache } from '../../shared-reads.js';
import { callParameters, integerSchema, keySchema, parseSpan, spanParameters, waitMsMax } from '../parameters.js';
import { writeJsonBytes } from '../json-writer.js';
import { eventToJson, jsonReply } from '../reply.js';
import { defineRoute, type RouteContext } from '../route.js';
import { countSchema, eventSchema, openApiComponent } from '../schemas.js';
import { awaitChanges, watchRequestAfter, type AwaitedChanges } from '../watch-queue.js';

const limitMax = 1_000;
const encodedEventCache = new RecordResultCache<Uint8Array>();
const bodyStart = Buffer.from('{"events":');

const changesPageSchema = openApiComponent(
  'ChangesPage',
  z.object({
    events: z.array(eventSchema),
    position: countSchema.describe('Pass this as after in the next request.'),
    more: z.boolean().describe('Whether further changes may be available at once.'),
  }),
);

interface Page {
  readonly changes: readonly ChangeRecord[];
  readonly position: Revision;
  readonly more: boolean;
}

export const changesRoute = defineRoute({
  method: 'GET',
  path: '/v1/changes',
  operationId: 'getChanges',
  summary: 'Read the changes after a revision, or wait for the next',
  parameters: {
    key: keySchema.optional(),
    ...spanParameters,
    after: integerSchema(0)
      .optional()
      .describe('The position of the previous response. Default: the current revision.'),
    waitMs: integerSchema(0, waitMsMax).optional().describe('How long to wait if there is no change. Default 0.'),
    limit: integerSchema(1, limitMax)
      .optional()
      .describe(
        'The maximum number of events. A single revision is returned whole even if it has more. Default 1,000.',
      ),
    ...callParameters,
  },
  responses: {
    200: { description: 'The changes. The list is empty if the wait timed out.', schema: changesPageSchema },
    410: { description: 'The changes were compacted. Read the range again and continue at its revision.' },
  },
  async handle(context) {
    const { backend, callOptions, parameters } = context;
    const { after, waitMs = 0, limit = limitMax } = parameters;
    const span = parseSpan(parameters);
    const untilMs = backend.env.clock.nowMs() + waitMs;
    let page = await readPage(context, span, after ?? (await backend.readIndex(callOptions)), limit);
    if (page.changes.length === 0 && waitMs > 0)
      page = toPage(await awaitChanges(context, watchRequestAfter([span], page.position), untilMs), limit);
    const { changes, position, more } = page;
    const events = encodedEventCache.getOrCreate(backend, changes, () =>
      writeJsonBytes((output) => output.json(changes.map((change) => eventToJson(change)))),
    );
    const bodyEnd = Buffer.from(`,"position":${position},"more":${more}}\n`);
    return { ...jsonReply(null, position), body: [bodyStart, events, bodyEnd] };
  },
});

/** Keeps the whole revisions within the limit, and at least one. */
function toPage({ changes, revision, isSynced }: AwaitedChanges, limit: number): Page {
  const beyond = changes[limit]?.modRevision;
  const position = beyond === undefined ? revision : Math.max(beyond - 1, changes[0]?.modRevision ?? 0);
  const kept = changes.filter(({ modRevision }) => modRevision <= position);
  return { changes: kept, position, more: kept.length > 0 && (kept.length < changes.length || !isSynced) };
}

async function readPage(context: RouteContext, span: KeySpan, after: Revision, limit: number): Promise<Page> {
  const { backend, callOptions } = context;
  // One change more than the limit shows whether the last revision within the limit is complete.
  const query = {
    kind: 'changes',
    ...span,
    afterRevision: after,
    afterSub: subRevisionMax,
    limit: limit + 1,
  } as const;
  const first = await backend.query(query, callOptions);
  const last = first.changes.at(-1);
  if (last === undefined || (!first.more && first.changes.length <= limit))
    return { changes: first.changes, position: first.revision, more: false };
  const revision = last.modRevision;
  const complete = first.changes.filter(({ modRevision }) => modRevision < revision);
  if (complete.length > 0) return { changes: complete, position: revision - 1, more: true };
  // The page holds only part of one revision, so read the rest. The command limits bound its size.
  let { changes, more } = first;
  while (more) {
    const position = { afterRevision: revision, afterSub: changes.at(-1)?.sub ?? 0, revision };
    const rest = await backend.query({ ...query, ...position, limit: wireLimits.pageRecordsMax }, callOptions);
    changes = changes.concat(rest.changes);
    ({ more } = rest);
  }
  return { changes, position: revision, more: revision < first.revision };
}
