// Checks a LevelDB directory before it is opened, for corruption that LevelDB ignores. LevelDB skips log
// records with a bad checksum and applies later ones, which yields a state that never existed. Without
// CURRENT it starts a new database over the existing files. It does not verify tables on reads.
//
// The normal effects of a crash are never reported as corruption. At most one batch is unsynced at a time, so
// only the last batch of the log may be torn.

import { existsSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { basename, join, relative } from 'node:path';
import { DescriptorReserve } from '../disk/descriptors.js';
import { listDroppedLogs } from './kept-logs.js';
import { batchHeaderBytes, readRecords } from './log-records.js';
import { readManifest, type Manifest } from './manifest.js';
import { checkBlocks, type TableCheckOptions } from './tables.js';

/**
 * How many tables are checked concurrently, to overlap reads with checking. LevelDB itself opens more files
 * than this.
 */
const concurrentTablesMax = 4;

/**
 * How many bytes of the history database's tables have their data blocks verified before a store opens.
 * History is most of a store, so this limit bounds the startup time. The scrub (scrub.ts) verifies the
 * remaining tables later. Until then, each stored version of a key is protected by its own checksum
 * (kv/records/version-record.ts).
 */
export const historyCheckBytesMax = 64 * 1024 * 1024;

/**
 * Describes the first corruption in the database, or returns `undefined`. Data blocks are verified in the
 * newest tables, up to `dataBytesMax`; all other blocks are verified in every table. A lack of file descriptors
 * repeats only the step that it hit, because the whole check may take longer than the time between two shortages.
 */
export async function findStoreCorruption(
  directory: string,
  dataBytesMax = Infinity,
  descriptors: DescriptorReserve = new DescriptorReserve(),
  onStepDone?: () => void,
): Promise<string | undefined> {
  const retry: Retry = (step) => descriptors.retryAsync('check the store', step).finally(onStepDone);
  const names = await retry(() => listFiles(directory));
  if (!names.some((name) => /^(CURRENT|\d+\.(log|ldb|sst))$/.test(name))) return undefined;
  const manifest = await retry(() => readManifest(directory));
  if (typeof manifest === 'string') return manifest;
  return (
    (await checkTables(directory, manifest, dataBytesMax, retry)) ??
    (await retry(() => checkLogs(directory, manifest))) ??
    (await retry(() => checkDroppedLogs(directory, manifest)))
  );
}

type Retry = <T>(step: () => Promise<T>) => Promise<T>;

/** Describes a corrupt batch in the logs that the next open writes again (kept-logs.ts). */
async function checkDroppedLogs(directory: string, manifest: Manifest): Promise<string | undefined> {
  for (const path of await listDroppedLogs(directory, manifest)) {
    let badOffset: number | undefined;
    for await (const record of readRecords(path)) {
      if (record.kind === 'bad') badOffset ??= record.offset;
      const mayBeTorn = record.kind === 'bad' && record.isBitRot !== true;
      if (badOffset !== undefined && !mayBeTorn)
        return `its file ${relative(directory, path)} is damaged at offset ${badOffset}`;
    }
  }
  return undefined;
}

/** Describes the first corrupt table. */
async function checkTables(
  directory: string,
  manifest: Manifest,
  dataBytesMax: number,
  retry: Retry,
): Promise<string | undefined> {
  const tables = [...manifest.tableBytesByNumber].sort(([a], [b]) => b - a);
  let bytesLeft = dataBytesMax;
  for (let first = 0; first < tables.length; first += concurrentTablesMax) {
    const checks = tables.slice(first, first + concurrentTablesMax).map(([table, bytes]) => {
      bytesLeft -= bytes;
      const options = { skipsDataBlocks: bytesLeft < 0 };
      return retry(() => checkTable(directory, table, bytes, options));
    });
    // Wait for all checks, so that none still holds a descriptor when this returns.
    for (const result of await Promise.allSettled(checks)) {
      if (result.status === 'rejected') throw result.reason;
      if (result.value !== undefined) return result.value;
    }
  }
  return undefined;
}

/** Describes what is corrupt in a table that the manifest lists with this number and size. */
export async function checkTable(
  directory: string,
  table: number,
  bytes: number,
  options: TableCheckOptions,
): Promise<string | undefined> {
  const base = String(table).padStart(6, '0');
  const name = existsSync(join(directory, `${base}.sst`)) ? `${base}.sst` : `${base}.ldb`;
  try {
    return await findTableCorruption(join(directory, name), bytes, options);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return `its file ${name} is missing`;
    throw error;
  }
}

/** Like `checkTable`, but rejects if the file is missing. */
export async function findTableCorruption(
  path: string,
  bytes: number,
  options?: TableCheckOptions,
): Promise<string | undefined> {
  const { size } = await stat(path);
  if (size !== bytes) return `its file ${basename(path)} has ${size} bytes, but should have ${bytes}`;
  const problem = await checkBlocks(path, bytes, options);
  return problem === undefined ? undefined : `its file ${basename(path)} is damaged: ${problem}`;
}

/** Describes a corrupt or missing batch in LevelDB's logs, other than a torn last one. */
export async function checkLogs(directory: string, manifest: Manifest): Promise<string | undefined> {
  const { lastSequence } = manifest;
  const logs = await logsInUse(directory, manifest);
  /** The expected sequence number of the next operation. */
  let next: number | undefined;
  let corruption: string | undefined;
  for (const name of logs) {
    for await (const record of readRecords(join(directory, name))) {
      if (record.kind === 'bad') {
        corruption ??= `its file ${name} is damaged at offset ${record.offset}`;
        if (record.isBitRot === true) return corruption;
        continue;
      }
      const location = `the batch at offset ${record.offset} of ${name}`;
      // A later batch starts only after the bad one was synced, so this is not a torn write.
      if (corruption !== undefined) return `${corruption}, and ${location} comes after it`;
      if (record.bytes.length < batchHeaderBytes) return `${location} has ${record.bytes.length} bytes`;
      const sequence = Number(record.bytes.readBigUInt64LE(0));
      if (next === undefined ? sequence > lastSequence + 1 : sequence !== next) {
        return `${location} starts at sequence number ${sequence}, expected ${next ?? lastSequence + 1}`;
      }
      next = sequence + record.bytes.readUInt32LE(8);
    }
  }
  return undefined;
}

/** The names of the logs whose batches are not in the tables yet, oldest first. */
export async function logsInUse(directory: string, { firstLogNumber }: Manifest): Promise<string[]> {
  return (await listFiles(directory))
    .filter((name) => /^\d+\.log$/.test(name) && Number.parseInt(name, 10) >= firstLogNumber)
    .sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10));
}

async function listFiles(directory: string): Promise<string[]> {
  try {
    return await readdir(directory);
  } catch (error) {
    // The store does not exist yet.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}
