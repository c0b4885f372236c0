// Dry run of a restore: restores a backup into a temporary directory and opens the result as a node would, to
// prove that the backup is usable.

import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { LevelStoreManager } from '../../storage/leveldb/stores.js';
import { openStandaloneStore } from './open-store.js';
import { restoreAsInitialStore } from './restore-node.js';
import type { RestoredStore } from './restore.js';

/**
 * Works in a temporary subdirectory of `directory`, which needs space for all the data, and removes it at the
 * end. Rejects with the error that a real restore would give.
 */
export async function dryRunRestore(backup: AsyncIterable<Uint8Array>, directory: string): Promise<RestoredStore> {
  const scratch = await mkdtemp(join(directory, 'kvorum-rehearsal-'));
  const stores = new LevelStoreManager(scratch);
  try {
    // A dry run loses nothing, so it accepts a salvaged backup.
    const restored = await restoreAsInitialStore(stores, backup, true);
    await openStandaloneStore(stores, restored.storeName);
    return restored;
  } finally {
    await stores.closeAll();
    await rm(scratch, { recursive: true, force: true });
  }
}
