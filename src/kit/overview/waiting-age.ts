// Measures how long tasks have waited for their ordering keys. A long wait is normal behind a saga that sleeps, so the
// keys whose holder is ready or running get an age of their own.

import type { Entry, Kvorum } from '../../client/index.js';
import { tryParseRecord } from '../common/json-record.js';
import { forEachInBatches } from '../task/stored/child-records.js';
import { prefixRangeEnd, revisionStampDigits, type TaskKeys } from '../task/stored/layout.js';
import type { TaskQueueEntry } from '../task/stored/records.js';
import { locateAdmittedTask, type ScanBudget, type TaskLocation, type TaskReader } from '../task/stored/locate.js';
import { KeyHolders } from '../task/stored/key-holders.js';
import { measureOldestEntry, type MeasuredAge } from './ready-age.js';
import type { ReadyWaiters } from './ready-waiters.js';

const pageSize = 16;
/** Examining an ordering key takes several reads, so far fewer are examined than keys are scanned. */
const scannedKeysPerOrderingKey = 50;

export async function measureKeyWaits(
  kv: Kvorum,
  layout: TaskKeys,
  readyWaiters: ReadyWaiters,
  nowMs: number,
  scannedMax: number,
): Promise<{ all: MeasuredAge; busy: MeasuredAge }> {
  const keysMax = Math.ceil(scannedMax / scannedKeysPerOrderingKey);
  const waitersByKey = await readFirstWaiters(kv, layout, keysMax);
  for (const [key, entry] of readyWaiters.firstByOrderingKey)
    if (waitersByKey.size <= keysMax && !waitersByKey.has(key)) waitersByKey.set(key, entry);
  const isCutShort = waitersByKey.size > keysMax || readyWaiters.isTruncated;
  // Many keys with sleeping holders must not hide a busy one.
  if (isCutShort) await addWaitersOfRunningTasks(kv, layout, keysMax, waitersByKey);
  const budget = { keysLeft: scannedMax };
  const busyWaiters = await selectBusyKeys(kv, layout, waitersByKey, budget);
  const measure = async (entries: Entry[], isIncomplete: boolean): Promise<MeasuredAge> => {
    const { ageMs, isTruncated } = await measureOldestEntry(kv, layout, entries, nowMs);
    return { ageMs, isTruncated: isTruncated || isIncomplete };
  };
  const [all, busy] = await Promise.all([
    measure([...waitersByKey.values()], isCutShort),
    measure(busyWaiters, isCutShort || budget.keysLeft < 0),
  ]);
  return { all, busy };
}

/** Reads the first waiter of each ordering key, and stops once it has more than `keysMax`. */
async function readFirstWaiters(kv: Kvorum, layout: TaskKeys, keysMax: number): Promise<Map<string, Entry>> {
  const waitersByKey = new Map<string, Entry>();
  for (let [start, pageCount] = [layout.waiting, 0]; pageCount <= keysMax; pageCount++) {
    const page = await kv.range({ start, end: prefixRangeEnd(layout.waiting), limit: pageSize }).all();
    for (const entry of page) {
      const key = entry.keyText.slice(layout.waiting.length, -revisionStampDigits - 1);
      if (!waitersByKey.has(key) && waitersByKey.set(key, entry).size > keysMax) return waitersByKey;
      start = prefixRangeEnd(layout.orderingKeyWaitersPrefix(key));
    }
    if (page.length < pageSize) break;
  }
  return waitersByKey;
}

async function addWaitersOfRunningTasks(
  kv: Kvorum,
  layout: TaskKeys,
  limit: number,
  waitersByKey: Map<string, Entry>,
): Promise<void> {
  await forEachInBatches(await kv.range({ prefix: layout.running, limit }).all(), async ({ value }) => {
    const key = tryParseRecord<TaskQueueEntry>(value, { id: 'string' })?.key;
    if (key === undefined || waitersByKey.has(key)) return;
    const [first] = await kv.range({ prefix: layout.orderingKeyWaitersPrefix(key), limit: 1 }).all();
    if (first !== undefined) waitersByKey.set(key, first);
  });
}

/** Returns the first waiters of the keys whose holder is ready or running, and not stuck. */
async function selectBusyKeys(
  kv: Kvorum,
  layout: TaskKeys,
  waitersByKey: ReadonlyMap<string, Entry>,
  budget: ScanBudget,
): Promise<Entry[]> {
  if (waitersByKey.size === 0) return [];
  // A busy key changes hands faster than these reads follow it, so they all use one revision.
  const { revision } = await kv.getWithRevision(layout.waiting);
  const snapshot: TaskReader = {
    get: (key) => kv.get(key, { revision }),
    getWithRevision: async (key) => ({ entry: await kv.get(key, { revision }), revision }),
    range: (options) => kv.range({ ...options, revision }),
  };
  const holders = new KeyHolders(snapshot, budget);
  const busy: Entry[] = [];
  await forEachInBatches([...waitersByKey], async ([key, waiter]) => {
    const found: { holder?: TaskLocation } = {};
    const holdsKey = async (id: string): Promise<boolean> => {
      const location = (await locateAdmittedTask(snapshot, layout, id, budget))?.location;
      if (location?.queueEntry.key === key && location.queueEntry.holdsKey === true) found.holder = location;
      return found.holder !== undefined;
    };
    const id = await holders.find(layout, key, holdsKey);
    if (id !== undefined && found.holder === undefined) await holdsKey(id);
    const { state, isStuck } = found.holder ?? {};
    if ((state === 'ready' || state === 'running') && isStuck === false) busy.push(waiter);
  });
  return busy;
}
