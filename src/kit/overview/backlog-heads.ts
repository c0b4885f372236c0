// Finds the oldest ready task of each group and priority, within a bound on the reads.

import type { Entry, Kvorum } from '../../client/index.js';
import { stampLength } from '../common/stamps.js';
import { isPaused, parseLimits } from '../task/queue/limits.js';
import { prefixRangeEnd, type TaskKeys } from '../task/stored/layout.js';

const pageSize = 64;
const pagesMax = 32;

/** It leaves out the paused groups, whose tasks do not wait for a worker. */
export async function readBacklogHeads(
  kv: Kvorum,
  layout: TaskKeys,
): Promise<{ heads: Entry[]; isTruncated: boolean }> {
  const headsByPrefix = new Map<string, Entry>();
  const end = prefixRangeEnd(layout.backlogsPrefix);
  let [start, isTruncated] = [layout.backlogsPrefix, true];
  for (let pages = 0; pages < pagesMax && isTruncated; pages++) {
    const page = await kv.range({ start, end, limit: pageSize }).all();
    for (const entry of page) {
      const prefix = entry.keyText.slice(0, -stampLength);
      if (!prefix.includes('\0')) continue;
      if (!headsByPrefix.has(prefix)) headsByPrefix.set(prefix, entry);
      start = prefixRangeEnd(prefix);
    }
    isTruncated = page.length === pageSize;
  }
  const heads = [...headsByPrefix.values()];
  const keys = heads.map(({ keyText }) => layout.groupLimitsPrefix + layout.groupOfBacklogKey(keyText));
  const limits = keys.length === 0 ? [] : await kv.getMany(keys);
  return { heads: heads.filter((_, at) => !isPaused(parseLimits(limits[at]))), isTruncated };
}
