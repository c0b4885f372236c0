// Finds the children of a task, and reads their records. The ids of one step's children share a prefix, so one scan
// finds them all.

import type { Kvorum } from '../../../client/index.js';
import { unwrapEnvelope } from './envelope.js';
import { readCurrentHistory } from './history.js';
import { Journal } from './journal.js';
import { TaskKeys } from './layout.js';
import type { LocatedTask } from './locate.js';
import { parseHistoryEntry, parseJournalEntry, parseTaskRecord, type TaskRecord } from './records.js';
import type { ChildTasks } from '../types.js';

const concurrentRequestsMax = 32;

export interface ChildRecord {
  readonly id: string;
  /** `undefined` if the record has been deleted. */
  readonly header?: TaskRecord | undefined;
  /** The `code` in its envelope. */
  readonly code?: number | undefined;
}

export function childIds({ idPrefix, count }: ChildTasks): string[] {
  return Array.from({ length: count }, (_, at) => idPrefix + at);
}

/** The children that a task has started, with one element for each step. */
export async function readChildGroups(
  kv: Pick<Kvorum, 'range'>,
  layout: TaskKeys,
  id: string,
  { record, revision }: LocatedTask,
): Promise<ChildTasks[]> {
  const { envelope } = unwrapEnvelope(record);
  // A task gets its envelope before it starts children.
  if (envelope === undefined) return [];
  const journal = new Journal<undefined>(record.header);
  const history = readCurrentHistory(layout, id, record.header, envelope);
  for await (const entry of history === undefined ? [] : kv.range({ prefix: history, revision }))
    journal.addHistoryEntry(parseHistoryEntry(entry).header, undefined);
  for await (const entry of kv.range({ prefix: layout.journalPrefix(id), revision }))
    journal.add(parseJournalEntry(entry).header, undefined);
  return journal.childGroups;
}

/** Returns one element for each child, in the order of the inputs. It holds no input or result. */
export async function readChildRecords(kv: Pick<Kvorum, 'range'>, children: ChildTasks): Promise<ChildRecord[]> {
  const { recordPrefix } = new TaskKeys(children.prefix);
  const recordsById = new Map(childIds(children).map((id): [string, ChildRecord] => [id, { id }]));
  for await (const entry of kv.range({ prefix: recordPrefix + children.idPrefix })) {
    const id = entry.keyText.slice(recordPrefix.length);
    if (!recordsById.has(id)) continue;
    const record = parseTaskRecord(entry);
    recordsById.set(id, { id, header: record.header, code: unwrapEnvelope(record).envelope?.code });
  }
  return [...recordsById.values()];
}

/** Whether the child exists, and has neither ended nor died. */
export function isOpen({ header }: ChildRecord): boolean {
  return header !== undefined && header.outcome === undefined;
}

/** Every action of a batch settles before an error is thrown, so that none takes effect after the call has ended. */
export async function forEachInBatches<Item>(
  items: readonly Item[],
  action: (item: Item) => Promise<unknown>,
): Promise<void> {
  for (let at = 0; at < items.length; at += concurrentRequestsMax) {
    for (const outcome of await Promise.allSettled(items.slice(at, at + concurrentRequestsMax).map(action))) {
      if (outcome.status === 'rejected') throw outcome.reason;
    }
  }
}
