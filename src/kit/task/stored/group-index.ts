// Reads the index of a group in pages, and finds the tasks of a page with a few requests for all of them. This file has
// no Node imports.

import { KvorumError } from '../../../base/errors.js';
import type { Entry, Kvorum } from '../../../client/index.js';
import { singleKeyRange } from '../../common/changes.js';
import { readPages } from '../../common/pages.js';
import { timedKey, type TaskKeys } from './layout.js';
import {
  findLocation,
  listReadyPrefixes,
  locateTask,
  rangeOfRevision,
  tryParseQueueEntry,
  type LocatedTask,
  type TaskLocation,
  type TaskReader,
} from './locate.js';
import { parseTaskRecord, type TaskRecord } from './records.js';

/** A transaction has at most 256 ranges, and cancelling a task takes five. */
export const groupPageSize = 50;

export interface GroupMember extends Omit<LocatedTask, 'revision'> {
  readonly id: string;
}

export interface GroupReader {
  readonly kv: TaskReader & Pick<Kvorum, 'txn'>;
  /** Joins the reads of single keys that are made at the same time. */
  readonly batched: TaskReader;
  readonly layout: TaskKeys;
}

export function idOfIndexKey(key: string): string {
  return key.slice(key.indexOf('\0') + 1);
}

/**
 * Returns the tasks of these index entries whose records `isWanted` accepts. A task's record and its location can show
 * different revisions, so a write must compare both.
 */
export async function locateMembers(
  reader: GroupReader,
  page: readonly Entry[],
  isWanted: (record: TaskRecord) => boolean = () => true,
): Promise<GroupMember[]> {
  const { kv, batched, layout } = reader;
  const readRanges = createRangeReader(kv);
  const locate = async (indexEntry: Entry): Promise<GroupMember[]> => {
    const id = idOfIndexKey(indexEntry.keyText);
    const [entry, locator] = await Promise.all([
      batched.get(layout.recordPrefix + id),
      batched.get(layout.locatorPrefix + id),
    ]);
    if (entry === undefined) return [];
    const record = parseTaskRecord(entry);
    if (!isIndexOf(indexEntry, record.header) || !isWanted(record.header)) return [];
    const member = { id, record, recordRevision: entry.modRevision };
    if ((record.header.outcome ?? 'dead') !== 'dead') return [{ ...member, location: undefined }];
    const location = await guessLocation(reader, readRanges, id, record.header, (locator ?? entry).modRevision);
    if (location !== undefined) return [{ ...member, location }];
    // The task has moved meanwhile, or its keys have been copied and have new revisions.
    const found = await locateTask(kv, layout, id);
    return found !== undefined && isIndexOf(indexEntry, found.record.header) ? [{ ...found, id }] : [];
  };
  return (await Promise.all(page.map(locate))).flat();
}

/** Earlier releases delete a record, or give its id to a new task, without deleting the entry of the index. */
function isIndexOf(indexEntry: Entry, { createdMs }: TaskRecord): boolean {
  return indexEntry.text() === `${createdMs}`;
}

async function guessLocation(
  { batched, layout }: GroupReader,
  readRanges: RangeReader,
  id: string,
  record: TaskRecord,
  queuedRevision: number,
): Promise<TaskLocation | undefined> {
  const { outcome, dueMs, key } = record;
  const named: [TaskLocation['state'], string][] = [
    outcome === 'dead' ? ['dead', layout.dead + id] : ['running', layout.running + id],
  ];
  if (dueMs !== undefined) named.push(['delayed', timedKey(layout.delayed, dueMs, id)]);
  const entries = await Promise.all(named.map(([, name]) => batched.get(name)));
  for (const [at, [state]] of named.entries())
    if (entries[at] !== undefined) return findLocation(batched, layout, state, entries[at]);
  const prefixes = listReadyPrefixes(layout, id, record);
  if (key !== undefined) prefixes.push(layout.orderingKeyWaitersPrefix(key));
  const held = (await readRanges(prefixes.map((prefix) => rangeOfRevision(prefix, queuedRevision)))).get(id);
  return held && findLocation(batched, layout, held.keyText.startsWith(layout.ready) ? 'ready' : 'waiting', held);
}

/** Returns the queue entries of at least these ranges, by id. */
type RangeReader = (ranges: readonly { start: string; end: string }[]) => Promise<ReadonlyMap<string, Entry>>;

/** Joins the reads that are made at the same time into one request. */
function createRangeReader(kv: GroupReader['kv']): RangeReader {
  let batch: { endsByStart: Map<string, string>; entries: ReturnType<RangeReader> } | undefined;
  const send = async (): ReturnType<RangeReader> => {
    const ranges = [...(batch?.endsByStart ?? [])].map(([start, end]) => ({ start, end }));
    batch = undefined;
    const pages = await kv.txn({ success: ranges.map((range) => ({ range })) }).then(
      ({ results }) => results.map(({ entries = [] }) => entries),
      (error: unknown) => {
        // Unlike a transaction, a range has no limit on its size.
        if (KvorumError.is(error, 'TOO_LARGE')) return Promise.all(ranges.map((range) => kv.range(range).all()));
        throw error;
      },
    );
    return new Map(pages.flat().map((entry) => [tryParseQueueEntry(entry)?.id ?? '', entry]));
  };
  return (ranges) => {
    batch ??= { endsByStart: new Map(), entries: Promise.resolve().then(send) };
    for (const { start, end } of ranges) batch.endsByStart.set(start, end);
    return batch.entries;
  };
}

/** Deletes the entries of tasks that no longer have a record. A worker of 0.9.0 leaves them. */
export async function sweepGroupIndexes(kv: Kvorum, layout: TaskKeys, signal: AbortSignal): Promise<void> {
  for await (const page of readPages(kv, { prefix: layout.groupIndexesPrefix, keysOnly: true, signal })) {
    // A record can be large, and only a range can leave out its value.
    const reads = page.map(({ keyText }) => ({
      range: { ...singleKeyRange(layout.recordPrefix + idOfIndexKey(keyText)), keysOnly: true },
    }));
    const { results } = await kv.txn({ success: reads });
    const obsolete = page.filter((_, at) => results[at]?.entries?.length === 0);
    if (obsolete.length === 0) continue;
    await kv.txn({
      compare: obsolete.map(({ keyText, modRevision }) => ({ key: keyText, modRevision })),
      success: obsolete.map(({ keyText }) => ({ delete: keyText })),
    });
  }
}
