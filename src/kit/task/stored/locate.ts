// Finds a task from its id, and describes its state. This file has no Node imports.

import { KvorumError } from '../../../base/errors.js';
import type { Entry, Kvorum, RangeOptions } from '../../../client/index.js';
import { summarizeError } from '../../common/errors.js';
import { tryParseRecord } from '../../common/json-record.js';
import { parseTraceContext } from '../../common/trace-context.js';
import { unwrapEnvelope } from './envelope.js';
import { hasNeverRun } from './first-run.js';
import { firstStampOfRevision, timedKey, type TaskKeys } from './layout.js';
import { interleave, searchByTime } from './queue-search.js';
import {
  parseTaskRecord,
  parseQueueEntry,
  type StoredRecord,
  type TaskRecord,
  type TaskQueueEntry,
} from './records.js';
import type { TaskStatus } from '../types.js';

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
  return searchTask(kv, layout, id);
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
  return searchTask(kv, layout, id, budget);
}

/** With a budget, it does not search the tasks that wait for an ordering key. */
async function searchTask(
  kv: TaskReader,
  layout: TaskKeys,
  id: string,
  budget?: ScanBudget,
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
  const prefixes = listReadyPrefixes(layout, id, record.header);
  if (key !== undefined && budget === undefined) prefixes.unshift(layout.orderingKeyWaitersPrefix(key));
  for await (const page of readLikelyPages(kv, layout, { ...found, id }, prefixes, budget)) {
    const held = page.find((candidate) => tryParseQueueEntry(candidate)?.id === id);
    if (held === undefined) continue;
    const state = held.keyText.startsWith(layout.ready) ? 'ready' : 'waiting';
    return { ...found, location: await findLocation(kv, layout, state, held) };
  }
  if (budget !== undefined) return undefined;
  const message = `task ${layout.prefix}${id} has a record but is in no queue; keys below its prefix were deleted or only partly copied`;
  throw new KvorumError('INVALID_VALUE', message, { details: { key: entry.keyText } });
}

/** The prefixes below which a task can be ready: its backlog if it has one, and its partition. */
export function listReadyPrefixes(layout: TaskKeys, id: string, record: TaskRecord): string[] {
  const task = { ...record, id, holdsKey: true };
  return [...new Set([layout.readyPrefixFor(task), layout.partitionPrefixFor(task)])];
}

/**
 * Reads the entries below `prefixes`, beginning where a task most likely is. Its key does not contain its id, but the
 * revision that wrote the key, which also wrote the task's record or its locator.
 */
async function* readLikelyPages(
  kv: TaskReader,
  layout: TaskKeys,
  { id, record, recordRevision, revision }: Omit<LocatedTask, 'location'> & { readonly id: string },
  prefixes: readonly string[],
  budget: ScanBudget = { keysLeft: Infinity },
): AsyncGenerator<Entry[]> {
  const read = async (range: RangeOptions): Promise<Entry[]> => {
    const page: Entry[] = [];
    for await (const entry of scanWithinBudget(kv, { ...range, revision }, budget)) page.push(entry);
    return page;
  };
  yield read(rangeOfRevision(layout.readyPrefixFor({ ...record.header, id }), recordRevision));
  const locator = await kv.get(layout.locatorPrefix + id, { revision });
  if (locator !== undefined && locator.modRevision > recordRevision)
    for (const prefix of prefixes) yield read(rangeOfRevision(prefix, locator.modRevision));
  // The task's keys have been copied and have new revisions, or an earlier release has moved it.
  const queuedMs = Number(locator?.text()) || estimateQueuedMs(record.header);
  const readQueuedMs = (entries: readonly Entry[]): Promise<number> =>
    readMedianQueuedMs(kv, layout, entries, revision);
  yield* interleave(prefixes.map((prefix) => searchByTime({ prefix, queuedMs, read, readQueuedMs })));
}

/** Releases up to 0.6.0 write no time into an entry. A record can be large, so only one is read in its place. */
async function readMedianQueuedMs(
  kv: TaskReader,
  layout: TaskKeys,
  entries: readonly Entry[],
  revision: number,
): Promise<number> {
  const queueEntries = entries.flatMap((entry) => tryParseQueueEntry(entry) ?? []);
  const timesMs = queueEntries.flatMap(({ queuedMs }) => queuedMs ?? []).sort((a, b) => a - b);
  const medianMs = timesMs[timesMs.length >> 1];
  if (medianMs !== undefined) return medianMs;
  const entry = queueEntries[0] && (await kv.get(layout.recordPrefix + queueEntries[0].id, { revision }));
  try {
    return entry === undefined ? 0 : estimateQueuedMs(parseTaskRecord(entry).header);
  } catch {
    // The corrupt record of another task must not fail the call.
    return 0;
  }
}

/** It is exact for a task that has not moved since its start. */
function estimateQueuedMs({ createdMs, dueMs }: TaskRecord): number {
  return dueMs ?? createdMs;
}

export function tryParseQueueEntry({ value }: Entry): TaskQueueEntry | undefined {
  return tryParseRecord<TaskQueueEntry>(value, { id: 'string' });
}

export function rangeOfRevision(prefix: string, revision: number): { start: string; end: string } {
  return { start: prefix + firstStampOfRevision(revision), end: prefix + firstStampOfRevision(revision + 1) };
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
  const { key, group, priority, createdMs, endedMs, decision, error, undoCause, skipped } = record;
  const optional = {
    key,
    group,
    priority,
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
    droppedResult: record.outcome === 'succeeded' ? record.droppedResult : undefined,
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
