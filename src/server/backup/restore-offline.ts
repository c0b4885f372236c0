// Restores a backup into a data directory without starting the node. Its next start bootstraps the new cluster.

import type { LeasedKeyCounts } from '../../kv/backup/types.js';
import { lockDataDirectory } from '../../storage/data-dir/lock.js';
import { makePrivateDirectory } from '../../storage/data-dir/permissions.js';
import { NodeDisk } from '../../storage/disk/node-disk.js';
import { LevelStoreManager } from '../../storage/leveldb/stores.js';
import type { ClusterConfig } from '../config/cluster-file.js';
import { saveStartRecord } from '../lifecycle/start-record.js';
import { systemEntropy } from '../platform.js';
import { checkNotMemberDirectory, restoreNode, type RestoreNodeOptions } from './restore-node.js';

/** Rejects as `restoreNode` does, or if another process uses the directory. */
export async function restoreOffline(
  dataDirectory: string,
  cluster: ClusterConfig,
  options: Omit<RestoreNodeOptions, 'disk' | 'stores' | 'entropy'>,
): Promise<LeasedKeyCounts> {
  makePrivateDirectory(dataDirectory, () => undefined);
  const lock = await lockDataDirectory(dataDirectory);
  const disk = new NodeDisk(dataDirectory);
  const stores = new LevelStoreManager(dataDirectory);
  try {
    checkNotMemberDirectory(disk);
    saveStartRecord(disk, { cluster });
    return await restoreNode({ ...options, disk, stores, entropy: systemEntropy });
  } finally {
    await stores.closeAll();
    await disk.closeAll();
    await lock.release();
  }
}
