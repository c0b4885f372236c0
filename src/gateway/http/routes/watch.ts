// `GET /v1/watch`: a watch as a stream of server-sent events.

import { z } from 'zod';
import { KvorumError } from '../../../base/errors.js';
import type { Revision } from '../../../kv/commands.js';
import { EventEncoder, eventStreamHeaders } from '../event-stream.js';
import { parseLastEventId } from '../headers.js';
import { flagSchema, integerSchema, keySchema, parseSpan, spanParameters } from '../parameters.js';
import { invalidArgumentError } from '../problem.js';
import { defineRoute, type RouteContext } from '../route.js';
import { countSchema, eventSchema, openApiComponent } from '../schemas.js';
import { watchRequestAfter, watchStalledError, WatchQueue, type WatchEventBatch } from '../watch-queue.js';

/** How long a new watch waits for the node to confirm the current revision. */
const startTimeoutMs = 10_000;

openApiComponent(
  'WatchBatch',
  z.object({
    revision: countSchema,
    events: z.array(eventSchema),
    more: z.boolean().describe('The next event continues this revision or resync.'),
    reason: z.enum(['current', 'compacted']).optional().describe('Of a resync.'),
    isFirst: z.boolean().optional().describe('This event starts a resync: discard the earlier state.'),
  }),
);

export const watchRoute = defineRoute({
  method: 'GET',
  path: '/v1/watch',
  operationId: 'watch',
  summary: 'Stream the changes of a key or a range',
  description:
    'The events are changes and resync (a WatchBatch), progress (a revision) and error (a Problem, which ends the stream). To resume on any node, send the last id as Last-Event-ID. With Accept: text/event-stream, an error event replaces the statuses 429 and 503, so that an EventSource reconnects.',
  parameters: {
    key: keySchema.optional(),
    ...spanParameters,
    after: integerSchema(0)
      .optional()
      .describe('Starts after this revision, or with a resync if it does not exist yet. Default: the current one.'),
    current: flagSchema('Starts with the current entries, as a resync. Cannot be combined with after.'),
    keysOnly: flagSchema('Omits the values.'),
    previous: flagSchema("Adds the key's previous entry to each change."),
  },
  headers: ['Last-Event-ID'],
  responses: { 200: { description: 'Server-sent events.', mediaType: 'text/event-stream' } },
  async handle(context) {
    const { parameters, request, backend } = context;
    const { current = false, keysOnly = false, previous = false } = parameters;
    if (current && parameters.after !== undefined)
      throw invalidArgumentError('current and after exclude each other; give one of them');
    const after = parseLastEventId(request.headers) ?? parameters.after;
    const from =
      after === undefined ? (current ? 'current' : 'now') : (await isAhead(context, after)) ? 'current' : 'place';
    const watch = watchRequestAfter([parseSpan(parameters)], after ?? 0);
    const queue = new WatchQueue(context, { ...watch, from, keysOnly, previous, resync: true });
    const first = await awaitFirstEvents(queue);
    return {
      status: 200,
      headers: { ...eventStreamHeaders },
      stream: streamEvents(queue, first, new EventEncoder(backend.env.clock, keysOnly)),
    };
  },
});

/** A position that the store has not reached is of another cluster, and resuming there would skip changes. */
async function isAhead({ backend, callOptions }: RouteContext, after: Revision): Promise<boolean> {
  if (after <= (backend.cluster()?.revision ?? 0)) return false;
  return after > (await backend.readIndex(callOptions));
}

/** Waits for the first events, so that a watch that cannot start gets an error status, which proxies act on. */
async function awaitFirstEvents(queue: WatchQueue): Promise<WatchEventBatch[]> {
  for (;;) {
    const deliveries = await queue.next(startTimeoutMs);
    const events = deliveries.flat();
    if (events.some(({ kind }) => kind !== 'mark')) return deliveries;
    if (events.length === 0 || events.some((event) => event.kind === 'mark' && event.state === 'stalled')) {
      queue.close();
      throw watchStalledError();
    }
  }
}

async function* streamEvents(
  queue: WatchQueue,
  first: WatchEventBatch[],
  encoder: EventEncoder,
): AsyncGenerator<readonly Uint8Array[]> {
  // The events are not variables of the generator, so that only their text is held while the caller is slow.
  const encodeNext = async (): Promise<void> => {
    for (const delivery of first.length > 0 ? first.splice(0) : await queue.next()) encoder.add(delivery);
  };
  try {
    for (;;) {
      await encodeNext();
      if (!encoder.isEmpty) yield encoder.take();
    }
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    encoder.addError(error);
    yield encoder.take();
  } finally {
    queue.close();
  }
}
