// Connects a `BackupScheduler` to a node that runs on real files.

import type { EventReporter } from '../../base/env.js';
import { resolveBackupSchedule, type BackupConfig } from '../config/backup.js';
import type { ClusterConfig } from '../config/cluster-file.js';
import type { NodeEvent } from '../events.js';
import type { ServerNode } from '../node.js';
import { systemClock, systemTimers } from '../platform.js';
import { lowDiskThresholdBytes } from '../space/core/disk.js';
import { BackupDirectory } from './backup-directory.js';
import { openPendingBackup } from './pending-backup.js';
import { BackupScheduler } from './scheduler.js';

export interface NodeSchedulerOptions {
  readonly nodeId: string;
  readonly dataDirectory: string;
  readonly cluster: Pick<ClusterConfig, 'backup' | 'node'>;
  readonly backup?: BackupConfig | undefined;
}

/** Returns `undefined` if scheduled backups are off. */
export function createNodeBackupScheduler(
  node: ServerNode,
  { nodeId: nodeName, dataDirectory, cluster, backup }: NodeSchedulerOptions,
  report: EventReporter<NodeEvent>,
): BackupScheduler | undefined {
  const schedule = resolveBackupSchedule(backup, cluster.backup);
  if (schedule === undefined) return undefined;
  // Backups leave twice the space below which the node rejects puts.
  const reservedBytes = 2 * lowDiskThresholdBytes(cluster.node.wal.segmentBytes, cluster.node.store.groupBytesMax);
  const { directory, recipients } = schedule;
  const options = { directory, recipients, nodeName, dataDirectory, reservedBytes };
  return new BackupScheduler({
    clock: systemClock,
    timers: systemTimers,
    report,
    schedule,
    directory: () => {
      const { clusterId } = node.status();
      return clusterId === '' ? undefined : new BackupDirectory({ ...options, clusterId });
    },
    openBackup: (signal) => openPendingBackup(node, signal),
  });
}
