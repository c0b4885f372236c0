// The key of a ready or waiting task holds the revision that wrote it, but not the task's id. A commit that moves a task
// to such a key therefore writes the locator loc/<id>, whose `modRevision` leads to the key. Its value is the time of the
// move, which does so in a copy of the queue. The next claim, or the task's end, deletes it. This file has no Node imports.

import type { Kvorum, PutStampedStep, PutStep } from '../../../client/index.js';
import { singleKeyRange } from '../../common/changes.js';
import { readPages } from '../../common/pages.js';
import type { TaskKeys } from './layout.js';
import { encodeQueueEntry, type TaskQueueEntry } from './records.js';

/** Appends a task to a partition, or to the waiters of an ordering key. */
export function buildLocatedAppend(
  layout: TaskKeys,
  prefix: string,
  queueEntry: TaskQueueEntry,
  clock: Kvorum['clock'],
): [PutStampedStep, PutStep] {
  const queuedMs = Math.floor(clock.wallMs());
  return [
    { putStamped: prefix, value: encodeQueueEntry({ ...queueEntry, worker: undefined, hasLocator: true, queuedMs }) },
    { put: layout.locatorPrefix + queueEntry.id, value: `${queuedMs}` },
  ];
}

/** Deletes the locators of tasks that no longer have a record. Releases up to 0.6.0 leave them. */
export async function sweepLocators(kv: Kvorum, layout: TaskKeys, signal: AbortSignal): Promise<void> {
  const recordOf = (locator: string): string => layout.recordPrefix + locator.slice(layout.locatorPrefix.length);
  for await (const page of readPages(kv, { prefix: layout.locatorPrefix, keysOnly: true, limit: 128, signal })) {
    // A record can be large, and only a range can leave out its value.
    const reads = page.map(({ keyText }) => ({ range: { ...singleKeyRange(recordOf(keyText)), keysOnly: true } }));
    const { results } = await kv.txn({ success: reads });
    const obsolete = page.filter((_, at) => results[at]?.entries?.length === 0);
    if (obsolete.length === 0) continue;
    await kv.txn({
      compare: obsolete.map(({ keyText, modRevision }) => ({ key: keyText, modRevision })),
      success: obsolete.map(({ keyText }) => ({ delete: keyText })),
    });
  }
}
