// Implements the HTTP routes under `/v1/kit`, which inspect and repair the event logs, task queues and
// services of `kvorum/kit`. Each function uses a client with the caller's rights, and returns a response
// body.

import { KvorumError } from '../../base/errors.js';
import type { KvorumClient } from '../../client/index.js';
import {
  createFailurePredicate,
  formatStreamVersion,
  listEvents,
  listFollowers,
  readRetention,
  LogKeys,
  parseInstance,
  parseJournalEntry,
  previewValue,
  readSchedules,
  skipEvent,
  TaskAdmin,
  TaskKeys,
  type DeadLetterOptions,
  type DiscardOptions,
  type FailureFilter,
  type InspectOptions,
  type RetryTaskOptions,
  type SchedulePageOptions,
  type TaskState,
} from '../../kit/internal.js';
import { HttpError, invalidArgumentError } from './problem.js';

const keysMax = 1_000;
const scannedTasksMax = 10_000;
/** Finding out whether a task is blocked takes several reads. */
const examinedTasksMax = 1_000;
const readBytesMax = 4 * 1_048_576;
const eventCharactersMax = 4_096;

export async function getFollowers(kv: KvorumClient, prefix: string): Promise<object> {
  const followers = await listFollowers(kv, prefix);
  const retentionMs = await readRetention(kv, new LogKeys(prefix)).catch((error: unknown) => {
    // The followers can be listed without the log's settings.
    if (KvorumError.is(error, 'DENIED') || KvorumError.is(error, 'INVALID_VALUE')) return undefined;
    throw error;
  });
  return { followers, retentionMs: retentionMs === Infinity ? undefined : retentionMs };
}

export async function skipBlockedEvent(
  kv: KvorumClient,
  given: { readonly prefix: string; readonly follower: string; readonly skip: string },
): Promise<object> {
  await skipEvent(kv, new LogKeys(given.prefix).cursorKey(given.follower), given.skip);
  return {};
}

export async function getTasks(
  kv: KvorumClient,
  prefix: string,
  { state, limit = 100, after }: DeadLetterOptions & { readonly state: TaskState | 'blocked' },
  group: string | undefined,
): Promise<object> {
  if (state === 'blocked' && group !== undefined)
    throw invalidArgumentError(
      'the state blocked cannot be combined with group; look for blockedBy in the other states',
    );
  const admin = new TaskAdmin(kv, prefix);
  const afterKey = after === undefined ? undefined : prefix + Buffer.from(after, 'base64url').toString();
  const { tasks, more, lastKey } = await (state === 'blocked'
    ? admin.listBlocked(limit, examinedTasksMax, afterKey)
    : admin.listBounded(state, limit, scannedTasksMax, afterKey, group));
  const next = lastKey && Buffer.from(lastKey.slice(prefix.length)).toString('base64url');
  const [{ counts, stuck }, { isPaused, overdue }] = await Promise.all([
    admin.countsBounded(scannedTasksMax, group),
    admin.limits(group === undefined ? {} : { group }),
  ]);
  return { counts, stuck, isPaused, overdue, tasks, more, next };
}

export function getSchedules(kv: KvorumClient, prefix: string, page: SchedulePageOptions): Promise<object> {
  return readSchedules(kv, new TaskKeys(prefix), page);
}

export async function getEvents(
  kv: KvorumClient,
  prefix: string,
  { stream, after, limit = 100 }: DeadLetterOptions & { readonly stream: string | undefined },
): Promise<object> {
  const events: object[] = [];
  let [next, bytes]: [string | undefined, number] = [undefined, 0];
  for await (const { body, ...event } of listEvents(kv, prefix, {
    stream,
    before: after,
    reverse: true,
    pageSize: limit + 1,
  })) {
    if (events.length === limit || bytes > readBytesMax) return { events, next };
    events.push({ ...event, data: previewValue(body, eventCharactersMax) });
    bytes += body.length;
    next = event.position ?? formatStreamVersion(event.version ?? 0);
  }
  return { events };
}

export async function getTask(kv: KvorumClient, prefix: string, id: string, options: InspectOptions): Promise<object> {
  const details = await new TaskAdmin(kv, prefix).inspect(id, options);
  if (details === undefined) throw taskNotFoundError(prefix, id);
  const { input, result, eventType, messages, steps: stepReports, ...status } = details;
  const steps: object[] = [];
  for await (const entry of kv.range({ prefix: new TaskKeys(prefix).journalPrefix(id), limit: keysMax })) {
    const { kind, step, name } = parseJournalEntry(entry).header;
    steps.push({ kind, step, name });
  }
  return { task: status, input, result, eventType, steps, stepReports, messages };
}

export function getDeadLetters(kv: KvorumClient, prefix: string, page: DeadLetterOptions): Promise<object> {
  return new TaskAdmin(kv, prefix).deadLetters(page);
}

interface DeadLetterRequest extends DeadLetterOptions, FailureFilter, RetryTaskOptions {
  readonly prefix: string;
  readonly action: 'retry' | 'discard';
}

export function retryOrDiscardDeadLetters(kv: KvorumClient, given: DeadLetterRequest): Promise<object> {
  const { prefix, action, after, limit = 100, steps } = given;
  const admin = new TaskAdmin(kv, prefix);
  const selection = { after, limit, where: createFailurePredicate(given) };
  return action === 'retry' ? admin.retryDead({ ...selection, steps }) : admin.discardDead(selection);
}

export async function applyTaskAction(
  kv: KvorumClient,
  given: {
    readonly prefix: string;
    readonly id: string;
    readonly action: 'retry' | 'cancel' | 'discard';
  } & RetryTaskOptions &
    DiscardOptions,
): Promise<object> {
  const { prefix, id, action, steps, force } = given;
  if (force === true && action !== 'discard')
    throw invalidArgumentError(`force applies only to discard, not to ${action}`);
  const admin = new TaskAdmin(kv, prefix);
  const actions = {
    retry: () => admin.retry(id, { steps }),
    cancel: () => admin.cancel(id),
    discard: () => admin.discard(id, { force }),
  };
  if (await actions[action]()) return {};
  const status = await admin.status(id);
  const message =
    status === undefined
      ? taskNotFoundMessage(prefix, id)
      : `cannot ${action} the task ${JSON.stringify(id)}, because it is ${status.state}`;
  throw new KvorumError('CONFLICT', message);
}

interface GroupRequest extends DiscardOptions {
  readonly prefix: string;
  readonly group: string;
  readonly action: 'pause' | 'resume' | 'cancel' | 'purge';
  readonly after?: string | undefined;
}

export async function applyGroupAction(kv: KvorumClient, given: GroupRequest): Promise<object> {
  const { prefix, group, action, force, after } = given;
  if (force === true && action !== 'purge') throw invalidArgumentError(`force applies only to purge, not to ${action}`);
  const admin = new TaskAdmin(kv, prefix);
  const slice = { after, limit: examinedTasksMax };
  if (action === 'cancel') return admin.cancelGroup({ group }, slice);
  if (action === 'purge') return admin.purge({ group, force }, slice);
  await admin[action]({ group });
  return {};
}

export async function getServices(kv: KvorumClient, prefix: string): Promise<object> {
  const instances: object[] = [];
  let [keys, bytes] = [0, 0];
  for await (const entry of kv.range({ prefix, limit: keysMax + 1 })) {
    bytes += entry.value.length;
    if (++keys > keysMax || bytes > readBytesMax) return { instances, more: true };
    const instance = parseInstance(entry);
    if (instance !== undefined) instances.push(instance);
  }
  return { instances, more: false };
}

export function taskNotFoundError(prefix: string, id: string): HttpError {
  return new HttpError(404, 'NOT_FOUND', taskNotFoundMessage(prefix, id));
}

function taskNotFoundMessage(prefix: string, id: string): string {
  return `there is no task ${JSON.stringify(id)} below ${JSON.stringify(prefix)}`;
}
