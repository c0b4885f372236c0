// The two disaster faults of a chaos run: under load, the cluster permanently loses all its machines or a
// majority of them. The cluster restarts at the same addresses from a backup taken seconds earlier, or from a
// survivor's data.
//
// The restored cluster must not start until every lease of the old cluster has expired, because a lock holder
// relies on its lock until its lease expires or it reaches the new cluster.

import { abortableSleep, type RunClock } from '../clock.js';
import type { NodeControl } from '../control.js';
import { leaseTtlMsMax } from '../load/lock-holder.js';
import { formatCount } from '../format.js';

export interface ClusterLoss {
  /** The last revision of the backup that was restored. */
  readonly backupRevision: number;
  /** When the last node was destroyed, in nanoseconds since the run began. */
  readonly lostAtNs: number;
}

export interface ClusterLossContext {
  readonly control: NodeControl;
  readonly clock: RunClock;
  readonly signal: AbortSignal;
  /** Called when the last node is destroyed. */
  onLoss(loss: ClusterLoss): void;
}

/**
 * How long the fault waits for the restore. The nodes keep trying afterwards, and the end of the run checks
 * that they succeeded.
 */
const restoreTimeoutMs = 60_000;

/** Returns a description, or `undefined` if the run ended before a backup was saved. */
export async function loseAllNodes(context: ClusterLossContext, afterMs: number): Promise<string | undefined> {
  const { control, signal } = context;
  const revision = await control.saveBackup(signal);
  await abortableSleep(afterMs, signal);
  if (revision === undefined || signal.aborted) return undefined;
  await restoreCluster(context, revision);
  const nodes = formatCount(control.nodes.length, 'node');
  return `${nodes} lost with all data; cluster restored from a backup at revision ${revision}`;
}

/**
 * Like `loseAllNodes`, but restores from one of `survivors`, a minority of the nodes. The survivors must
 * have been following the leader, or the uncommitted entries of a deposed leader would be restored as if
 * committed.
 */
export async function loseMajority(context: ClusterLossContext, survivors: readonly string[]): Promise<string> {
  const { control } = context;
  const { nodeId, revision } = await control.backUpNewestNode(survivors);
  await restoreCluster(context, revision);
  const lost = control.nodes.filter(({ id }) => !survivors.includes(id)).map(({ id }) => id);
  return `${lost.join(', ')} lost permanently; cluster restored from the data of ${nodeId} at revision ${revision}`;
}

async function restoreCluster(
  { control, clock, signal, onLoss }: ClusterLossContext,
  backupRevision: number,
): Promise<void> {
  await control.destroyAll();
  onLoss({ backupRevision, lostAtNs: clock.nowNs() });
  await abortableSleep(leaseTtlMsMax, signal);
  await Promise.race([control.restore(), abortableSleep(restoreTimeoutMs, signal)]);
}
