// The file `GATED` in a store: proof that only software which keeps snapshots and writes apart
// (snapshot-gate.ts) has ever written to it. Every opening of a LevelDB database creates a manifest with a
// higher number, and the marker names the manifest of the last opening by such software. An older release
// leaves the marker alone, so after a rollback the two differ. A lost or torn marker costs one needless rebuild.

import { constants, existsSync } from 'node:fs';
import { open, readFile } from 'node:fs/promises';
import { join } from 'node:path';

const markerName = 'GATED';

/** Call before LevelDB opens the directory. True for a store that does not exist yet. */
export async function wasAlwaysGated(directory: string): Promise<boolean> {
  const current = join(directory, 'CURRENT');
  const marker = join(directory, markerName);
  if (!existsSync(current)) return true;
  return existsSync(marker) && (await readFile(marker)).equals(await readFile(current));
}

/** Call right after LevelDB has opened a store for which `wasAlwaysGated` was true. */
export async function renewGateMarker(directory: string): Promise<void> {
  const manifest = await readFile(join(directory, 'CURRENT'));
  // Overwritten in place, which needs no new block on a full disk. Manifest names never get shorter.
  const file = await open(join(directory, markerName), constants.O_WRONLY | constants.O_CREAT, 0o600);
  try {
    await file.writeFile(manifest);
    await file.datasync();
  } finally {
    await file.close();
  }
}
