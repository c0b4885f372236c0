// Decides what follows when a handler has run several times in a row without getting its commit through. The task is
// delayed, so that the backoff and the queue's `starts` limit how often its handler runs. That costs no attempt as long
// as waiting is likely to help, because correct tasks that update one key must not become dead letters.

import { backoffMs } from '../../common/backoff.js';
import type { Claim } from '../attempt/claim.js';
import type { QueueContext } from '../queue/settings.js';
import { prefixRangeEnd, timedKey } from '../stored/layout.js';

/** With the default `backoffMs`, these delays add up to about a minute. */
const freeDelaysMax = 6;
const listedBackoffFirstMs = 1_000;
const delayMsMin = 100;
const delayMsMax = 60_000;

export interface ConflictDelay {
  readonly delayMs: number;
  /** The conflicts have gone on for long enough to be reported as an error. */
  readonly isReported: boolean;
  readonly isCounted: boolean;
}

export async function planConflictDelay(queue: QueueContext, claim: Claim): Promise<ConflictDelay> {
  const count = claim.conflictDelays + 1;
  // A list of delays is meant for a partner's outages, and may begin with hours.
  const firstMs = typeof queue.backoffMs === 'number' ? queue.backoffMs : listedBackoffFirstMs;
  const delayMs = backoffMs(queue.kv.clock, count, Math.max(firstMs, delayMsMin), delayMsMax);
  const isReported = count > freeDelaysMax;
  return { delayMs, isReported, isCounted: isReported && !(await claim.withRetries(() => hasTaskEnded(queue))) };
}

/** While other tasks of the queue end, they are probably the ones that win, and this one's turn will come. */
async function hasTaskEnded({ kv, layout, clusterClock }: QueueContext): Promise<boolean> {
  const start = timedKey(layout.ended, clusterClock.wallMs() - delayMsMax);
  return (await kv.range({ start, end: prefixRangeEnd(layout.ended), limit: 1, keysOnly: true }).all()).length > 0;
}
