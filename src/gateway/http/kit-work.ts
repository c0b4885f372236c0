// Lets programs in any language publish events, and start, await, signal and cancel tasks. Each function builds the
// kit's own transactions with the caller's rights. A node has no schemas, so all data is JSON.

import { assertDefined } from '../../base/assert.js';
import { toByteString, toBytes } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { parseVerbatim } from '../../base/exact-json.js';
import type { KvorumClient } from '../../client/index.js';
import { nextKey } from '../../client/internal.js';
import {
  checkName,
  checkPrefix,
  droppedResultError,
  commitAppend,
  createValueSerializer,
  EventFormats,
  jsonSpec,
  LogKeys,
  LogStore,
  newId,
  parseLogSettings,
  parseRetryOptions,
  parseTaskRecord,
  parseTraceContext,
  prepareAppend,
  preparePublish,
  schemalessSerializer,
  TaskAdmin,
  TaskKeys,
  TaskQueueClient,
  type TraceSource,
  type ValuePreview,
} from '../../kit/internal.js';
import { taskNotFoundError } from './kit-admin.js';
import { commitOnce, type KitResponse } from './kit-idempotency.js';
import { trimIfDue } from './log-trimming.js';
import { HttpError, invalidArgumentError } from './problem.js';
import type { RouteContext } from './route.js';
import { awaitChanges, watchRequestAfter } from './watch-queue.js';

type TracedRouteContext = RouteContext<{ readonly trace?: boolean | undefined }>;

/** Proxies add trace headers on their own, so these are stored only on request. The tracer of an embedding process is not used. */
function traceSourceOf({ parameters, request }: TracedRouteContext): TraceSource {
  return () => (parameters.trace === true ? parseTraceContext(request.headers) : undefined);
}

export interface PublishEventRequest {
  readonly type: string;
  readonly data: unknown;
  readonly version?: number | undefined;
  readonly stream?: string | undefined;
  readonly expected?: number | undefined;
}

export function publishEvent(
  context: TracedRouteContext,
  client: KvorumClient,
  prefix: string,
  event: PublishEventRequest,
): Promise<KitResponse> {
  const { stream, expected } = event;
  if ((stream === undefined) !== (expected === undefined)) {
    throw invalidArgumentError(
      'stream and expected go together; expected is the version of the stream, and 0 for a new one',
    );
  }
  const keys = new LogKeys(checkPrefix(prefix));
  const formats = new EventFormats(prefix, { [event.type]: jsonSpec(event.version) }, undefined);
  return commitOnce(context, client, ['publish', prefix], async (kv, respondWith) => {
    const settings = await kv.get(keys.settingsKey);
    if (settings === undefined) {
      // Creating the log here would fix its keepMs by accident.
      const message = `there is no log below ${JSON.stringify(prefix)}; create it with log() of kvorum/kit, by following it or publishing to it`;
      throw new HttpError(404, 'NOT_FOUND', message);
    }
    const about = parseLogSettings(settings);
    const store = new LogStore(kv, keys, formats, about.keepMs);
    store.acceptSettings(about);
    if (store.needsTrimming) await trimIfDue(context.backend, client, keys);
    if (stream !== undefined && expected !== undefined) {
      const append = prepareAppend(store, [stream, [event], { expected }], undefined, traceSourceOf(context));
      respondWith({ id: assertDefined(append.ids[0], 'the id of the event'), streamVersion: append.newVersion });
      await commitAppend(store, append);
      return;
    }
    const { id, value } = preparePublish(store, event, undefined, traceSourceOf(context));
    await store.checkSettingsAndPosition();
    respondWith({ id });
    await kv.txn({ success: [{ putStamped: keys.eventsPrefix, value }] });
  });
}

export interface StartTaskRequest {
  readonly id?: string | undefined;
  readonly input: unknown;
  readonly version?: number | undefined;
  readonly key?: string | undefined;
  readonly at?: number | undefined;
  readonly group?: string | undefined;
  readonly priority?: number | undefined;
}

export async function startTask(
  context: TracedRouteContext,
  client: KvorumClient,
  prefix: string,
  given: StartTaskRequest,
): Promise<KitResponse> {
  const { id = newId(client), input, version, key, at, group, priority } = given;
  const formats = {
    inputFormat: createValueSerializer(jsonSpec(version), 'input'),
    outputFormat: schemalessSerializer,
  };
  // A given id may be too long for the request's record, and a repeated request has it anyway.
  const generated = given.id === undefined ? { id } : {};
  const { body, isReplayed } = await commitOnce(
    context,
    client,
    ['start', checkPrefix(prefix)],
    async (kv, respondWith) => {
      respondWith({ ...generated, isNew: true });
      const queue = new TaskQueueClient(kv, prefix, formats, parseRetryOptions({}));
      const isNew = await queue.startWithTrace(input, { id, key, at, group, priority }, traceSourceOf(context));
      respondWith({ ...generated, isNew });
    },
  );
  return { body: { id, ...(body as object) }, isReplayed };
}

export interface TaskRef {
  readonly prefix: string;
  readonly id: string;
}

export interface SendMessageRequest {
  readonly name: string;
  readonly data?: unknown;
  readonly id?: string | undefined;
}

export function sendMessage(
  context: RouteContext,
  client: KvorumClient,
  { prefix, id }: TaskRef,
  message: SendMessageRequest,
): Promise<KitResponse> {
  return commitOnce(context, client, ['send', checkPrefix(prefix), id], async (kv, respondWith) => {
    respondWith({ isNew: true });
    try {
      respondWith({ isNew: await new TaskAdmin(kv, prefix).send(id, message.name, message.data, { id: message.id }) });
    } catch (error) {
      const isUnknown = KvorumError.is(error) && error.outcome === 'none' && error.details['state'] === 'unknown';
      throw isUnknown ? taskNotFoundError(prefix, id) : error;
    }
  });
}

export async function cancelTask(
  context: RouteContext,
  client: KvorumClient,
  { prefix, id }: TaskRef,
): Promise<KitResponse> {
  const response = await commitOnce(
    context,
    client,
    ['cancel', checkPrefix(prefix), checkName(id, 'id')],
    async (kv, respondWith) => {
      const admin = new TaskAdmin(kv, prefix);
      respondWith({});
      if (await admin.cancel(id)) return;
      const status = await admin.status(id);
      if (status === undefined) throw taskNotFoundError(prefix, id);
      const state =
        status.decision === 'confirm' && status.endedMs === undefined ? 'confirming its steps' : status.state;
      throw new KvorumError('CONFLICT', `cannot cancel the task ${JSON.stringify(id)}, because it is ${state}`);
    },
  );
  // The earlier request may have failed after its first commit, before it had cancelled the descendants.
  const admin = new TaskAdmin(client, prefix);
  if (response.isReplayed && (await admin.status(id))?.isCancelling === true) await admin.cancel(id);
  return response;
}

/** Returns the task's status, with its result, once it has ended or `waitMs` has passed. */
export async function awaitTask(
  context: RouteContext,
  kv: KvorumClient,
  { prefix, id }: TaskRef,
  waitMs: number,
): Promise<object> {
  const { clock } = context.backend.env;
  const untilMs = clock.nowMs() + waitMs;
  const key = new TaskKeys(checkPrefix(prefix)).recordPrefix + checkName(id, 'id');
  const start = toByteString(toBytes(key));
  while (clock.nowMs() < untilMs) {
    const { entry, revision } = await kv.getWithRevision(key);
    if (entry === undefined || parseTaskRecord(entry).header.outcome !== undefined) break;
    await awaitChanges(
      context,
      { ...watchRequestAfter([{ start, end: nextKey(start) }], revision), keysOnly: true },
      untilMs,
    );
  }
  const admin = new TaskAdmin(kv, prefix);
  const status = await admin.status(id);
  if (status === undefined) throw taskNotFoundError(prefix, id);
  if (status.state !== 'succeeded') return status;
  if (status.droppedResult !== undefined) throw droppedResultError(prefix, id, status.droppedResult);
  const { result } = (await admin.inspect(id, { charactersMax: 4 * 1_048_576 })) ?? {};
  return { ...status, ...(result && resultToJson(result)) };
}

function resultToJson({ format, text }: ValuePreview): object {
  if (format === 'base64') return { resultBase64: text };
  return { result: format === 'text' ? text : parseVerbatim(text) };
}
