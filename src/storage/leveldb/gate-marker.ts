// Manages the marker file `GATED`, which proves that a store was only ever written by releases that use the
// snapshot gate (the workaround for a LevelDB bug in snapshot-gate.ts). Each time LevelDB opens a database,
// it creates a manifest with a higher number. The marker holds the name of the manifest created when such a
// release last opened the store. An older release does not update the marker, so after a downgrade the marker
// no longer names the current manifest. A lost or torn marker only causes one unnecessary rebuild of the
// store.

import { constants, existsSync } from 'node:fs';
import { open, readFile } from 'node:fs/promises';
import { join } from 'node:path';

const markerName = 'GATED';

/**
 * Whether only releases with the snapshot gate have opened the store. Returns true for a store that does not
 * exist yet. Call this before LevelDB opens the directory.
 */
export async function isStoreSnapshotSafe(directory: string): Promise<boolean> {
  const current = join(directory, 'CURRENT');
  const marker = join(directory, markerName);
  if (!existsSync(current)) return true;
  return existsSync(marker) && (await readFile(marker)).equals(await readFile(current));
}

/** Call right after LevelDB has opened a store for which `isStoreSnapshotSafe` was true. */
export async function markStoreSnapshotSafe(directory: string): Promise<void> {
  const manifest = await readFile(join(directory, 'CURRENT'));
  // Overwrite the marker in place, which needs no new block and so works on a full disk. Truncation is
  // unnecessary, because manifest names never get shorter.
  const file = await open(join(directory, markerName), constants.O_WRONLY | constants.O_CREAT, 0o600);
  try {
    await file.writeFile(manifest);
    await file.datasync();
  } finally {
    await file.close();
  }
}
