// Verifies the files of a store while LevelDB has it open. Reads them directly, so it needs no snapshot and
// never holds up a write. Tables are immutable, but a compaction may delete one at any time: a finding counts
// only if the manifest still lists the file afterwards.

import { join } from 'node:path';
import { checkLogs, checkTable } from './check.js';
import { readManifest, type Manifest } from './manifest.js';
import type { TableCheckOptions } from './tables.js';

/** The databases of a store, as paths within its directory. */
const databases = ['.', 'history'];

/**
 * Describes the first corruption in the store; `undefined` if there is none. Rejects with what `pace` throws,
 * and with errors of the system that say nothing about the files, such as EMFILE.
 */
export async function scrubStore(
  directory: string,
  options: Omit<TableCheckOptions, 'skipsData'>,
): Promise<string | undefined> {
  for (const database of databases) {
    const problem = await scrubDatabase(join(directory, database), options).catch(unreadable);
    if (problem !== undefined) return database === '.' ? problem : `in ${database}, ${problem}`;
  }
  return undefined;
}

async function scrubDatabase(directory: string, options: TableCheckOptions): Promise<string | undefined> {
  const verified = new Set<number>();
  // The second pass finds the data that compactions moved. Under load there would be no end to more passes.
  for (let pass = 0, hasMoved = true; pass < 2 && hasMoved; pass++) {
    hasMoved = false;
    let manifest = await readManifest(directory);
    if (typeof manifest === 'string') return manifest;
    for (const [table, bytes] of manifest.tables) {
      if (verified.has(table)) continue;
      verified.add(table);
      const problem = manifest.tables.has(table)
        ? await checkTable(directory, table, bytes, options)
        : undefined;
      if (problem !== undefined) manifest = await readManifest(directory);
      if (typeof manifest === 'string') return manifest;
      if (!manifest.tables.has(table)) hasMoved = true;
      else if (problem !== undefined) return problem;
    }
  }
  return await checkLiveLogs(directory);
}

/** LevelDB reads its logs only at the next start, and deletes one after it has written its table. */
async function checkLiveLogs(directory: string): Promise<string | undefined> {
  const before: Manifest | string = await readManifest(directory);
  if (typeof before === 'string') return before;
  const problem = await checkLogs(directory, before).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    return undefined;
  });
  if (problem === undefined) return undefined;
  const after = await readManifest(directory);
  return typeof after === 'string' || after.firstLog === before.firstLog ? problem : undefined;
}

/** A sector that cannot be read is lost data, and would end the process where LevelDB has it mapped. */
function unreadable(error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException;
  if (code !== 'EIO') throw error;
  return `one of its files cannot be read: ${message}`;
}
