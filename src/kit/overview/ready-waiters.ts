// Finds the tasks in the ready queue whose ordering key another task holds. Only a claim moves such a task to the
// waiters of its key, and no worker claims while the queue is at its `running` limit.

import type { Entry, Kvorum } from '../../client/index.js';
import { tryParseRecord } from '../common/json-record.js';
import { stampLength } from '../common/stamps.js';
import type { TaskKeys } from '../task/stored/layout.js';
import { needsOrderingKey } from '../task/claiming/ready-partition.js';
import type { TaskQueueEntry } from '../task/stored/records.js';

export interface ReadyWaiters {
  readonly count: number;
  readonly isTruncated: boolean;
  readonly firstByOrderingKey: ReadonlyMap<string, Entry>;
  /** For each partition that begins with such tasks, the key of the last of those. */
  readonly lastLeadingKeyByPartition: ReadonlyMap<string, string>;
}

export const noReadyWaiters: ReadyWaiters = {
  count: 0,
  isTruncated: false,
  firstByOrderingKey: new Map(),
  lastLeadingKeyByPartition: new Map(),
};

/** Reads at most `limit` ordering keys, and that many ready tasks. */
export async function findReadyWaiters(kv: Kvorum, layout: TaskKeys, limit: number): Promise<ReadyWaiters> {
  const counters = await kv.range({ prefix: layout.orderingKeyPrefix, keysOnly: true, limit }).all();
  if (counters.length === 0) return noReadyWaiters;
  const heldKeys = new Set(counters.map(({ keyText }) => keyText.slice(layout.orderingKeyPrefix.length)));
  const firstByOrderingKey = new Map<string, Entry>();
  const lastLeadingKeyByPartition = new Map<string, string>();
  const partitionsWithReadyTask = new Set<string>();
  let count = 0;
  const entries = await kv.range({ prefix: layout.ready, limit }).all();
  for (const entry of entries) {
    const partition = entry.keyText.slice(0, -stampLength);
    const queueEntry = tryParseRecord<TaskQueueEntry>(entry.value, { id: 'string' });
    if (queueEntry === undefined || !needsOrderingKey(queueEntry) || !heldKeys.has(queueEntry.key)) {
      partitionsWithReadyTask.add(partition);
      continue;
    }
    count++;
    if (!firstByOrderingKey.has(queueEntry.key)) firstByOrderingKey.set(queueEntry.key, entry);
    if (!partitionsWithReadyTask.has(partition)) lastLeadingKeyByPartition.set(partition, entry.keyText);
  }
  const isTruncated = counters.length === limit || entries.length === limit;
  return { count, isTruncated, firstByOrderingKey, lastLeadingKeyByPartition };
}
