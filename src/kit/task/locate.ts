// Finds a task from its id, and describes its state. This file has no Node imports.

import { KvorumError } from '../../base/errors.js';
import type { Entry, Kvorum, RangeOptions } from '../../client/index.js';
import { summarizeError } from '../common/errors.js';
import { extractStamp, stampRevision } from '../common/stamps.js';
import { parseTraceContext } from '../common/trace-context.js';
import { unwrapEnvelope } from './envelope.js';
import { hasNeverRun } from './first-run.js';
import { prefixRangeEnd, firstStampOfRevision, timedKey, type TaskKeys } from './layout.js';
import {
  parseTaskRecord,
  parseQueueEntry,
  type StoredRecord,
  type TaskRecord,
  type TaskQueueEntry,
} from './records.js';
import type { TaskStatus } from './types.js';

/** A task is found by a scan if the tasks before it stem from more restores than this. */
const restoresMax = 8;

export type TaskReader = Pick<Kvorum, 'get' | 'getWithRevision' | 'range'>;

/** The key that holds a task in its current state. */
export interface TaskLocation {
  readonly state: 'ready' | 'delayed' | 'waiting' | 'running' | 'dead';
  readonly key: string;
  readonly modRevision: number;
  readonly queueEntry: TaskQueueEntry;
  readonly isStuck: boolean;
}

export interface LocatedTask {
  readonly record: StoredRecord<TaskRecord>;
  readonly recordRevision: number;
  /** The revision of the reads. */
  readonly revision: number;
  /** `undefined` once the task has ended. */
  readonly location: TaskLocation | undefined;
}

/** How many more keys of the indexes some searches may read together. It is negative once it has cut one short. */
export interface ScanBudget {
  keysLeft: number;
}

/** Yields the entries of a range for as long as the budget lasts. */
export async function* scanWithinBudget(
  kv: TaskReader,
  range: RangeOptions,
  budget: ScanBudget,
): AsyncGenerator<Entry> {
  if (budget.keysLeft < 0) return;
  const limit = Math.min(range.limit ?? Infinity, budget.keysLeft + 1);
  for await (const entry of kv.range({ ...range, limit: limit === Infinity ? undefined : limit })) {
    if (--budget.keysLeft < 0) return;
    yield entry;
  }
}

/** Reads the record and the task's location at one revision. Returns `undefined` for an unknown id. */
export function locateTask(kv: TaskReader, layout: TaskKeys, id: string): Promise<LocatedTask | undefined> {
  return searchTask(kv, layout, id, ({ start, end }, revision) => kv.range({ start, end, revision }), true);
}

/**
 * Like `locateTask` for a task that has run or holds its ordering key, and so is not among those that wait for a key.
 * It also returns `undefined` if the budget does not reach the task.
 */
export function locateAdmittedTask(
  kv: TaskReader,
  layout: TaskKeys,
  id: string,
  budget: ScanBudget,
): Promise<LocatedTask | undefined> {
  const scan: SpanScanner = ({ state, start, end }, revision) =>
    state === 'waiting' ? [] : scanWithinBudget(kv, { start, end, revision }, budget);
  return searchTask(kv, layout, id, scan, false);
}

interface Span {
  readonly state: TaskLocation['state'];
  readonly start: string;
  readonly end: string;
}

type SpanScanner = (span: Span, revision: number) => AsyncIterable<Entry> | Iterable<Entry>;

async function searchTask(
  kv: TaskReader,
  layout: TaskKeys,
  id: string,
  scan: SpanScanner,
  isScanComplete: boolean,
): Promise<LocatedTask | undefined> {
  const { entry, revision } = await kv.getWithRevision(layout.recordPrefix + id);
  if (entry === undefined) return undefined;
  const record = parseTaskRecord(entry);
  const { outcome, dueMs, key } = record.header;
  const found = { record, recordRevision: entry.modRevision, revision };
  if (outcome !== undefined && outcome !== 'dead') return { ...found, location: undefined };
  const named: [TaskLocation['state'], string][] = [
    outcome === 'dead' ? ['dead', layout.dead + id] : ['running', layout.running + id],
  ];
  if (dueMs !== undefined) named.push(['delayed', timedKey(layout.delayed, dueMs, id)]);
  for (const [state, name] of named) {
    const held = await kv.get(name, { revision });
    if (held !== undefined) return { ...found, location: await findLocation(kv, layout, state, held) };
  }
  for await (const span of spansToSearch(kv, layout, { id, key }, found)) {
    for await (const held of scan(span, revision)) {
      if (parseQueueEntry(held).id === id)
        return { ...found, location: await findLocation(kv, layout, span.state, held) };
    }
  }
  if (!isScanComplete) return undefined;
  const message = `task ${layout.prefix}${id} has a record but is in no queue; keys below its prefix were deleted or only partly copied`;
  throw new KvorumError('INVALID_VALUE', message, { details: { key: entry.keyText } });
}

/**
 * The key ranges in which to search for a ready or waiting task, most likely first. Such a task's key does
 * not contain its id, but the revision that wrote the key, which also wrote the task's record or its locator.
 */
async function* spansToSearch(
  kv: TaskReader,
  layout: TaskKeys,
  task: Pick<TaskQueueEntry, 'id' | 'key'>,
  { recordRevision, revision }: Pick<LocatedTask, 'recordRevision' | 'revision'>,
): AsyncGenerator<Span> {
  const partition = layout.partitionPrefixFor(task);
  const waiters = task.key === undefined ? undefined : layout.orderingKeyWaitersPrefix(task.key);
  const written = spanOfRevision('ready', partition, recordRevision);
  yield written;
  const locator = await kv.get(layout.locatorPrefix + task.id, { revision });
  const movedRevision = Math.max(recordRevision, locator?.modRevision ?? 0);
  if (movedRevision > recordRevision) {
    if (waiters !== undefined) yield spanOfRevision('waiting', waiters, movedRevision);
    yield spanOfRevision('ready', partition, movedRevision);
  }
  yield* spansAfterRestore(kv, 'ready', partition, movedRevision, revision);
  if (waiters !== undefined) yield* spansAfterRestore(kv, 'waiting', waiters, movedRevision, revision);
  // An earlier release has moved the task, or its keys were copied one by one.
  if (waiters !== undefined) yield { state: 'waiting', start: waiters, end: prefixRangeEnd(waiters) };
  yield { state: 'ready', start: written.end, end: prefixRangeEnd(partition) };
  yield { state: 'ready', start: partition, end: written.start };
}

/**
 * A restore adds one offset to every `modRevision`, and keeps the stamps. Any key shows that offset. If the task was
 * written after that restore, the offset leads to a later key instead, which shows the next offset.
 */
async function* spansAfterRestore(
  kv: TaskReader,
  state: Span['state'],
  prefix: string,
  movedRevision: number,
  revision: number,
): AsyncGenerator<Span> {
  for (let [start, count] = [prefix, 0]; count < restoresMax; count++) {
    const [first] = await kv.range({ start, end: prefixRangeEnd(prefix), limit: 1, keysOnly: true, revision }).all();
    if (first === undefined || first.modRevision > movedRevision) return;
    const offset = first.modRevision - stampRevision(extractStamp(first.keyText));
    if (!(offset > 0)) return;
    const span = spanOfRevision(state, prefix, movedRevision - offset);
    yield span;
    start = span.end;
  }
}

function spanOfRevision(state: Span['state'], prefix: string, revision: number): Span {
  return { state, start: prefix + firstStampOfRevision(revision), end: prefix + firstStampOfRevision(revision + 1) };
}

export async function findLocation(
  kv: TaskReader,
  layout: TaskKeys,
  state: TaskLocation['state'],
  entry: Entry,
): Promise<TaskLocation> {
  const queueEntry = parseQueueEntry(entry);
  const { id, stuckAt } = queueEntry;
  const isStuck = stuckAt !== undefined && (await kv.get(layout.journalEntryKey(id, stuckAt))) === undefined;
  return { state, key: entry.keyText, modRevision: entry.modRevision, queueEntry, isStuck };
}

export function buildStatus(
  id: string,
  stored: StoredRecord<TaskRecord>,
  location: TaskLocation | undefined,
): TaskStatus {
  const record = stored.header;
  const { key, createdMs, endedMs, decision, error, undoCause, skipped } = record;
  const optional = {
    key,
    dueMs: location?.state === 'delayed' ? record.dueMs : undefined,
    waitingFor: location?.state === 'delayed' ? record.waitingFor : undefined,
    endedMs,
    worker: location?.queueEntry.worker,
    decision,
    error: error && summarizeError(error),
    failedStep: error?.step,
    undoCause: undoCause && {
      ...summarizeError(undoCause),
      ...(undoCause.step !== undefined && { step: undoCause.step }),
    },
    skipped,
    code: location && taskCodeVersion(stored, location.queueEntry),
  };
  return {
    id,
    state: location?.isStuck === true ? 'stuck' : (location?.state ?? record.outcome ?? 'ready'),
    attempts: location?.queueEntry.attempt ?? record.attempts ?? 0,
    createdMs,
    ...parseTraceContext(record.trace),
    ...Object.fromEntries(Object.entries(optional).filter(([, value]) => value !== undefined)),
  };
}

function taskCodeVersion(record: StoredRecord<TaskRecord>, queueEntry: TaskQueueEntry): number | undefined {
  return (
    unwrapEnvelope(record).envelope?.code ?? queueEntry.code ?? (hasNeverRun(queueEntry, record.header) ? undefined : 1)
  );
}
