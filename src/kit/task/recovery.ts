// Requeues the tasks that are claimed although no worker runs them. If their worker is dead, any worker may do this
// at any time. Each transaction compares the claim, and worker ids are never reused, so a dead owner cannot return.

import type { Step } from '../../client/index.js';
import { tasksPerTransactionMax, buildMoveToReady } from './moves.js';
import { parseQueueEntry, type TaskQueueEntry } from './records.js';
import type { QueueContext } from './settings.js';

export async function requeueOrphans(
  { kv, layout }: QueueContext,
  reportError: (error: unknown) => void,
): Promise<void> {
  const claims = await kv.range({ prefix: layout.running }).all();
  // Read after the claims, so that the owner of each is listed if it is alive.
  const workers = await kv.range({ prefix: layout.workers, keysOnly: true }).all();
  const alive = new Set(workers.map(({ keyText }) => keyText));
  const steps: Step[] = [];
  for (const claim of claims) {
    let queueEntry: TaskQueueEntry;
    try {
      queueEntry = parseQueueEntry(claim);
    } catch (error) {
      reportError(error);
      continue;
    }
    const { worker = '', deaths = 0 } = queueEntry;
    if (alive.has(layout.workers + worker)) continue;
    const orphan = { ...queueEntry, deaths: deaths + 1, isOrphan: true, isResumed: true };
    const compare = [{ key: claim.keyText, modRevision: claim.modRevision }];
    steps.push({ transaction: { compare, success: [{ delete: claim.keyText }, buildMoveToReady(layout, orphan)] } });
  }
  for (let at = 0; at < steps.length; at += tasksPerTransactionMax)
    await kv.txn({ success: steps.slice(at, at + tasksPerTransactionMax) });
}

/** Gives back those of `ids` that a worker has claimed without learning it. They never ran, so no attempt counts. */
export async function releaseUnknownClaims(
  { kv, layout }: QueueContext,
  workerId: string,
  ids: ReadonlySet<string>,
): Promise<void> {
  const all = [...ids];
  for (let at = 0; at < all.length; at += tasksPerTransactionMax) {
    const claims = await kv.getMany(all.slice(at, at + tasksPerTransactionMax).map((id) => layout.running + id));
    const steps = claims.flatMap((claim): Step[] => {
      const queueEntry = claim && parseQueueEntry(claim);
      if (claim === undefined || queueEntry?.worker !== workerId) return [];
      const { keyText: key, modRevision } = claim;
      const ready = buildMoveToReady(layout, {
        ...queueEntry,
        attempt: (queueEntry.attempt ?? 1) - 1,
        isResumed: true,
      });
      return [{ transaction: { compare: [{ key, modRevision }], success: [{ delete: key }, ready] } }];
    });
    if (steps.length > 0) await kv.txn({ success: steps });
  }
}
