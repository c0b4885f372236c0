// `kvorum backup restore`: fills the data directory of a restored cluster's first node, without starting it.

import { parseInitialAccess, type InitialAccess } from '../../client/access/initial.js';
import { checkInitialAccess } from '../../server/access/initial-access.js';
import { checkMayRestore } from '../../server/backup/restore-node.js';
import { restoreOffline } from '../../server/backup/restore-offline.js';
import { describeLeasedKeys } from '../../server/backup/restore-summary.js';
import { loadClusterFile } from '../../server/config/cluster-file.js';
import { recordWorkingDirectory } from '../../server/lifecycle/working-directory.js';
import { checkNotMemberDirectoryAt } from '../../server/local-data-dir.js';
import { UsageError } from '../terminal/exit-codes.js';
import { printMessage } from '../terminal/output.js';
import { openRestoreSource, printRestoreNotes, type RestoreSourceFlags } from '../backups/restore-source.js';
import { shouldRestore, recordRestore, type RestoreOnceFlags } from './restore-once.js';

export interface RestoreFlags extends RestoreSourceFlags, RestoreOnceFlags {
  readonly cluster: string;
  readonly initialAccess?: string;
}

export async function runRestore(
  paths: readonly string[],
  flags: RestoreFlags,
  signal: AbortSignal,
  readInitialAccess: (path: string) => Promise<InitialAccess>,
): Promise<void> {
  const { node: nodeId, dataDir, once, acceptDataLoss } = flags;
  if (flags.joinTokenFile !== undefined && once === undefined) {
    throw new UsageError('--join-token-file can be used only with --once');
  }
  const cluster = loadClusterFile(flags.cluster);
  const own = cluster.members.find((member) => member.nodeId === nodeId);
  if (own === undefined) throw new UsageError(`the cluster file ${flags.cluster} does not list node ${nodeId}`);
  // LevelDB creates its files with the process's umask.
  process.umask(0o077);
  if (once !== undefined && !(await shouldRestore(once, cluster, flags, signal))) return;
  checkMayRestore(nodeId, cluster.members);
  checkNotMemberDirectoryAt(dataDir);
  const initialAccess =
    flags.initialAccess === undefined
      ? undefined
      : parseInitialAccess(await readInitialAccess(flags.initialAccess), Date.now());
  if (initialAccess !== undefined) checkInitialAccess(initialAccess, cluster);
  const source = await openRestoreSource(paths, dataDir, flags, signal);
  const { path, backup, plan } = source;
  const otherMemberIds = cluster.members.filter((member) => member !== own).map((member) => member.nodeId);
  const options = { nodeId, address: own.address, otherMemberIds, backup, acceptDataLoss, initialAccess, plan };
  const leasedKeyCounts = await restoreOffline(dataDir, cluster, options).finally(() => backup.close());
  recordWorkingDirectory(dataDir, nodeId, cluster.file);
  if (once !== undefined) await recordRestore(once);
  printMessage(`restored ${path} into ${dataDir}: start ${nodeId} without --restore, and the other nodes empty`);
  printMessage(describeLeasedKeys(leasedKeyCounts));
  printRestoreNotes(source);
}
