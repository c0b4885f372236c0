// Sweeps a queue for a worker that cannot register. Expired results may be what fills the store, and otherwise only a
// registered worker would delete them.

import { sweepHistories } from '../stored/history.js';
import { sweepMailboxes } from '../stored/mailbox.js';
import type { QueueContext } from '../queue/settings.js';
import { Sweeper } from '../queue/sweeper.js';

export const unregisteredSweepIntervalMs = 60_000;

export async function sweepWithoutWorkers({ kv, layout, keepMs }: QueueContext, signal: AbortSignal): Promise<void> {
  // A registered worker does the sweeping, and may have a longer `keepMs`.
  if ((await kv.count({ prefix: layout.workers, signal })) > 0) return;
  const sweeper = new Sweeper(kv, layout, () => keepMs);
  for (let waitMs = 0; waitMs === 0 && !signal.aborted;) waitMs = await sweeper.sweep();
  for (const sweepKeys of [sweepHistories, sweepMailboxes]) await sweepKeys(kv, layout, signal);
}
