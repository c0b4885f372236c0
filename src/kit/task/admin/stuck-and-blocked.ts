// Counts the stuck and the blocked tasks of a queue. Neither has an index of its own, so this scans the
// queue entries.

import type { Entry } from '../../../client/index.js';
import { tryParseRecord } from '../../common/json-record.js';
import { BlockerFinder } from './blockers.js';
import { forEachInBatches } from '../stored/child-records.js';
import type { TaskKeys } from '../stored/layout.js';
import { findLocation, type TaskLocation } from '../stored/locate.js';
import { hasChildKeys } from '../stored/older-records.js';
import { parseTaskRecord, type TaskQueueEntry } from '../stored/records.js';
import type { TaskStore } from '../stored/state-change.js';

/** How many tasks of each index are stuck. */
export interface StuckCounts {
  readonly ready: number;
  readonly delayed: number;
  readonly running: number;
  /** An index has more keys than were read. */
  readonly isTruncated: boolean;
}

const pageSize = 256;
const searchedKeysPerTask = 10;

/** Reads at most `scannedMax` keys of each index. */
export async function countStuck(kv: TaskStore, layout: TaskKeys, scannedMax: number): Promise<StuckCounts> {
  const counts = { ready: 0, delayed: 0, running: 0, isTruncated: false };
  const firstKeys = [layout.allJournalsPrefix, layout.allHistoriesPrefix].map((prefix) => ({
    range: { prefix, limit: 1, keysOnly: true },
  }));
  // One revision serves all reads, because a stuck task moves from index to index.
  const { results, revision } = await kv.txn({ success: firstKeys });
  // Only a task with steps can be stuck.
  if (results.every(({ entries = [] }) => entries.length === 0)) return counts;
  for (const state of ['ready', 'delayed', 'running'] as const) {
    const isTruncated = await scanQueueEntries(kv, { prefix: layout[state], revision }, scannedMax, async (page) => {
      const nextEntryKeys = page.flatMap(({ queueEntry: { id, stuckAt } }) =>
        stuckAt === undefined ? [] : [layout.journalEntryKey(id, stuckAt)],
      );
      await forEachInBatches(nextEntryKeys, async (key) => {
        if ((await kv.get(key, { revision })) === undefined) counts[state]++;
      });
    });
    counts.isTruncated ||= isTruncated;
  }
  return counts;
}

/**
 * Examines at most `scannedMax` tasks of each index, and at most that many children. The search for the tasks that they
 * wait for reads at most ten times as many keys.
 */
export async function findBlocked(
  kv: TaskStore,
  layout: TaskKeys,
  scannedMax: number,
): Promise<{ ids: string[]; isTruncated: boolean }> {
  const scanBudget = { keysLeft: scannedMax * searchedKeysPerTask };
  const blockers = new BlockerFinder(kv, scanBudget);
  const budget = { tasksLeft: scannedMax };
  const blockedIds = new Set<string>();
  const examine = async (state: TaskLocation['state'], { entry, queueEntry }: ScannedTask): Promise<void> => {
    const location = await findLocation(kv, layout, state, entry);
    const isParent = queueEntry.awaitsChildren ?? (state === 'delayed' && (await hasChildKeys(kv, layout, queueEntry)));
    const record = isParent ? await kv.get(layout.recordPrefix + queueEntry.id) : undefined;
    const header = record === undefined ? { createdMs: 0 } : parseTaskRecord(record).header;
    if ((await blockers.find({ layout, location, header }, budget)) !== undefined) blockedIds.add(queueEntry.id);
  };
  let isTruncated = false;
  for (const state of ['waiting', 'ready', 'delayed'] as const) {
    const onPage = (page: readonly ScannedTask[]): Promise<void> =>
      forEachInBatches(page, (task) => examine(state, task));
    if (await scanQueueEntries(kv, { prefix: layout[state] }, scannedMax, onPage)) isTruncated = true;
  }
  return { ids: [...blockedIds], isTruncated: isTruncated || budget.tasksLeft < 0 || scanBudget.keysLeft < 0 };
}

interface ScannedTask {
  readonly entry: Entry;
  readonly queueEntry: TaskQueueEntry;
}

/** Returns whether the range has more than `scannedMax` keys. It passes over values that are not queue entries. */
async function scanQueueEntries(
  kv: TaskStore,
  range: { readonly prefix: string; readonly revision?: number },
  scannedMax: number,
  onPage: (page: readonly ScannedTask[]) => Promise<void>,
): Promise<boolean> {
  const page: ScannedTask[] = [];
  let scanned = 0;
  for await (const entry of kv.range({ ...range, limit: scannedMax === Infinity ? undefined : scannedMax + 1 })) {
    if (++scanned > scannedMax) break;
    const queueEntry = tryParseRecord<TaskQueueEntry>(entry.value, { id: 'string' });
    if (queueEntry !== undefined && page.push({ entry, queueEntry }) === pageSize) await onPage(page.splice(0));
  }
  await onPage(page);
  return scanned > scannedMax;
}
