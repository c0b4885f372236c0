// Requeues the tasks that are claimed although no worker runs them. If their worker is dead, any worker may do this
// at any time. Each transaction compares the claim, and worker ids are never reused, so a dead owner cannot return.

import type { Entry, Step } from '../../../client/index.js';
import { tryParseRecord } from '../../common/json-record.js';
import { buildHolderHint } from '../stored/key-holders.js';
import { tasksPerTransactionMax, buildReturnToReady } from '../stored/moves.js';
import type { ClaimIdentity } from '../queue/overdue.js';
import { parseQueueEntry, type TaskQueueEntry } from '../stored/records.js';
import type { QueueContext } from '../queue/settings.js';

/** A key in run/, and the queue entry with which its task becomes ready. */
type RequeuedClaim = readonly [claim: Entry, queueEntry: TaskQueueEntry];

export async function requeueOrphans(queue: QueueContext, reportError: (error: unknown) => void): Promise<void> {
  const { kv, layout } = queue;
  const claims = await kv.range({ prefix: layout.running }).all();
  if (claims.length === 0) return;
  // Read after the claims, so that the owner of each is listed if it is alive.
  const workers = await kv.range({ prefix: layout.workers, keysOnly: true }).all();
  const alive = new Set(workers.map(({ keyText }) => keyText));
  const orphans: RequeuedClaim[] = [];
  for (const claim of claims) {
    try {
      const queueEntry = parseQueueEntry(claim);
      const { worker = '', deaths = 0 } = queueEntry;
      if (alive.has(layout.workers + worker)) continue;
      orphans.push([claim, { ...queueEntry, deaths: deaths + 1, isOrphan: true, isResumed: true }]);
    } catch (error) {
      reportError(error);
    }
  }
  await requeue(queue, orphans);
}

/** Gives back those of `ids` that a worker has claimed without learning it. They never ran, so no attempt counts. */
export async function releaseUnknownClaims(
  queue: QueueContext,
  workerId: string,
  ids: ReadonlySet<string>,
): Promise<void> {
  const keys = [...ids].map((id) => queue.layout.running + id);
  for (let at = 0; at < keys.length; at += tasksPerTransactionMax)
    await releaseOwnClaims(queue, workerId, await queue.kv.getMany(keys.slice(at, at + tasksPerTransactionMax)));
}

/** Gives back the claims that name a worker, except its `active` ones. The worker must not claim meanwhile. */
export async function releaseRestoredClaims(
  queue: QueueContext,
  workerId: string,
  active: readonly ClaimIdentity[],
): Promise<void> {
  const revisions = new Set(active.map(({ revision }) => revision));
  const claims = await queue.kv.range({ prefix: queue.layout.running }).all();
  await releaseOwnClaims(
    queue,
    workerId,
    claims.filter(({ modRevision }) => !revisions.has(modRevision)),
  );
}

function releaseOwnClaims(
  queue: QueueContext,
  workerId: string,
  claims: readonly (Entry | undefined)[],
): Promise<void> {
  const own = claims.flatMap((claim): RequeuedClaim[] => {
    const queueEntry = claim && tryParseRecord<TaskQueueEntry>(claim.value, { id: 'string' });
    if (claim === undefined || queueEntry?.worker !== workerId) return [];
    return [[claim, { ...queueEntry, attempt: (queueEntry.attempt ?? 1) - 1, isResumed: true }]];
  });
  return requeue(queue, own);
}

async function requeue({ kv, layout }: QueueContext, claims: readonly RequeuedClaim[]): Promise<void> {
  const orderingKeys = new Set<string | undefined>();
  const steps = claims.map(([claim, queueEntry]): Step => {
    // A restored claim can share its ordering key with a later one, and a transaction cannot write a key twice.
    const hint = orderingKeys.has(queueEntry.key) ? [] : buildHolderHint(layout, queueEntry);
    orderingKeys.add(queueEntry.key);
    const compare = [{ key: claim.keyText, modRevision: claim.modRevision }];
    const success = [{ delete: claim.keyText }, ...buildReturnToReady(layout, queueEntry, kv.clock), ...hint];
    return { transaction: { compare, success } };
  });
  for (let at = 0; at < steps.length; at += tasksPerTransactionMax)
    await kv.txn({ success: steps.slice(at, at + tasksPerTransactionMax) });
}
