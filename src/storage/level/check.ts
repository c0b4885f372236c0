// Looks at the files of a LevelDB folder before LevelDB opens it, for the damage that LevelDB itself passes
// over. It skips the records of its log that have a wrong checksum and takes those after them: what it then
// holds is no state that ever was. Without CURRENT it begins anew on top of the files that are there. It does
// not verify tables when it reads them. Must never call damaged what a crash can leave: only one batch is
// ever written and not yet synced, so only the last one of the log may be torn.

import { existsSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { readRecords } from './log-records.js';
import { readManifest, type Manifest } from './manifest.js';
import { problemOfBlocks, type TableCheckOptions } from './tables.js';

/** So the next ones are read while one is checked; LevelDB itself opens more files than that afterwards. */
const tablesAtOnce = 4;
/** Of a batch: the number of its first operation, then how many it holds. */
const batchHeaderBytes = 12;

/**
 * Bytes of history tables whose data blocks are verified before a store opens. History is most of a store, so
 * this bounds the time of a start. The scrub verifies the rest; until then a version is protected by its own
 * check (kv/records/version-record.ts).
 */
export const historyCheckBytesMax = 64 * 1024 * 1024;

/**
 * What is damaged in the store of `directory`, in words; `undefined` when nothing is found. Data blocks are
 * verified in the newest tables, up to `dataBytesMax` of them; all other blocks in every table.
 */
export async function findStoreDamage(
  directory: string,
  dataBytesMax = Infinity,
): Promise<string | undefined> {
  const names = await namesIn(directory);
  if (!names.some((name) => /^(CURRENT|\d+\.(log|ldb|sst))$/.test(name))) return undefined;
  const manifest = await readManifest(directory);
  if (typeof manifest === 'string') return manifest;
  const problem = await problemOfTables(directory, manifest, dataBytesMax);
  return problem ?? (await problemOfLogs(directory, manifest));
}

/** Of the first one that has one. */
async function problemOfTables(
  directory: string,
  manifest: Manifest,
  dataBytesMax: number,
): Promise<string | undefined> {
  const tables = [...manifest.tables].sort(([a], [b]) => b - a);
  let bytesLeft = dataBytesMax;
  for (let first = 0; first < tables.length; first += tablesAtOnce) {
    const checks = tables.slice(first, first + tablesAtOnce).map(([table, bytes]) => {
      bytesLeft -= bytes;
      return problemOfTable(directory, table, bytes, { skipsData: bytesLeft < 0 });
    });
    // Settled: whoever tries again for want of descriptors must find none of these open.
    for (const result of await Promise.allSettled(checks)) {
      if (result.status === 'rejected') throw result.reason;
      if (result.value !== undefined) return result.value;
    }
  }
  return undefined;
}

/** Describes what is corrupt in a table that the manifest lists with this number and size. */
export async function problemOfTable(
  directory: string,
  table: number,
  bytes: number,
  options: TableCheckOptions,
): Promise<string | undefined> {
  const base = String(table).padStart(6, '0');
  const name = existsSync(join(directory, `${base}.sst`)) ? `${base}.sst` : `${base}.ldb`;
  try {
    const { size } = await stat(join(directory, name));
    if (size !== bytes) return `its file ${name} has ${size} bytes, but was made with ${bytes}`;
    const problem = await problemOfBlocks(join(directory, name), bytes, options);
    return problem === undefined ? undefined : `its file ${name} is damaged: ${problem}`;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return `its file ${name} is missing`;
    throw error;
  }
}

/** Whether a batch is missing between two others, or before the first one. */
export async function problemOfLogs(
  directory: string,
  { firstLog, lastSequence }: Manifest,
): Promise<string | undefined> {
  const logs = (await namesIn(directory))
    .filter((name) => /^\d+\.log$/.test(name) && Number.parseInt(name, 10) >= firstLog)
    .sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10));
  /** Of the operation that comes next. */
  let next: number | undefined;
  let damaged: string | undefined;
  for (const name of logs) {
    for await (const record of readRecords(join(directory, name))) {
      if (record.kind === 'bad') {
        damaged ??= `its file ${name} is damaged at offset ${record.offset}`;
        if (record.isRotten === true) return damaged;
        continue;
      }
      const place = `the batch at offset ${record.offset} of ${name}`;
      // The batch after the bad place was begun when that one had been synced.
      if (damaged !== undefined) return `${damaged}, and ${place} comes after it`;
      if (record.bytes.length < batchHeaderBytes) return `${place} has ${record.bytes.length} bytes`;
      const sequence = Number(record.bytes.readBigUInt64LE(0));
      if (next === undefined ? sequence > lastSequence + 1 : sequence !== next) {
        return `${place} begins with operation ${sequence}, where ${next ?? lastSequence + 1} was due`;
      }
      next = sequence + record.bytes.readUInt32LE(8);
    }
  }
  return undefined;
}

async function namesIn(directory: string): Promise<string[]> {
  try {
    return await readdir(directory);
  } catch (error) {
    // A store that is to be made.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}
