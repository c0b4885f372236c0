// Rejects a task queue that was copied to a cluster with lower revisions. Tasks are ordered by the revision
// that created them, so new ones would sort before the workers' read positions and never run.

import { checkStampNotInFuture, extractStamp } from '../../common/stamps.js';
import { allPartitionIndexes, prefixRangeEnd, firstStampOfRevision } from '../stored/layout.js';
import type { QueueContext } from './settings.js';

/** Fails with FUTURE_REVISION. */
export async function checkNoFutureRevisionStamps({ kv, layout }: QueueContext, signal?: AbortSignal): Promise<void> {
  const before = await kv.getWithRevision(layout.ready, { signal });
  const newest = allPartitionIndexes.map((index) => {
    const partition = layout.partitionPrefix(index);
    const start = partition + firstStampOfRevision(before.revision + 1);
    // Skip keys that are not tasks. A task's key in a partition of the ready queue starts with a zero,
    // because it starts with a revision, which has at most 53 bits.
    return { range: { start, end: prefixRangeEnd(`${partition}0`), reverse: true, limit: 1, keysOnly: true } };
  });
  const { results, revision } = await kv.txn({ success: newest }, { signal });
  for (const { keyText } of results.flatMap(({ entries = [] }) => entries)) {
    checkStampNotInFuture(`task ${layout.prefix}`, extractStamp(keyText), revision);
  }
}
