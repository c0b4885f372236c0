// Stops LevelDB from memory-mapping further tables once a store begins to outgrow the memory.
//
// A page fault in a mapped table makes the kernel read ahead, often 128 to 512 KiB, where `pread` reads one block. LevelDB
// has no option for that, but maps at most 1,000 tables per process and reads the others with `pread` (util/env_posix.cc).
// So a database of empty tables takes the remaining mappings. The tables that are mapped by then fit into the page cache.

import { link, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32c } from './bytes.js';
import { openDatabase, type Database } from './database.js';
import { manifestTags } from './manifest.js';

const mappingsMax = 1_000;
/** The memory for the node itself. A store that fits into the rest stays mapped, because `pread` is slower then. */
const reservedBytes = 384 * 1_048_576;
/** Mapping stops this much earlier in a store that grows to that size, because its mappings remain once it no longer fits. */
const growthMarginBytes = 128 * 1_048_576;
/** A node in a small container has smaller caches, so it leaves at least this share. */
const mappedShareOfMemoryMin = 1 / 4;

let availableBytes = Infinity;
/** Stays open for the life of the process. */
let placeholders: Promise<Database | undefined> | undefined;

/** Turns the limit on. It affects every database of the process, so an embedded node does not call this. Needs Linux. */
export function limitTableMappings(memoryBytes: number): void {
  availableBytes = memoryBytes;
}

/** Whether a store that had `openingBytes` when it was opened may still map new tables. */
export function mayMapTables(memoryBytes: number, storeBytes: number, openingBytes: number): boolean {
  const limitBytes = (marginBytes: number): number =>
    Math.max(memoryBytes - reservedBytes - marginBytes, memoryBytes * mappedShareOfMemoryMin);
  return storeBytes <= limitBytes(openingBytes <= limitBytes(growthMarginBytes) ? growthMarginBytes : 0);
}

/** Called with the size of a store when it opens, and then regularly. After a failure, the next call retries. */
export async function applyMappingLimit(
  storeDirectory: string,
  storeBytes: number,
  openingBytes = storeBytes,
): Promise<void> {
  if (mayMapTables(availableBytes, storeBytes, openingBytes)) return;
  placeholders ??= takeFreeMappings(join(storeDirectory, 'placeholders')).catch(() => (placeholders = undefined));
  await placeholders;
}

async function takeFreeMappings(directory: string): Promise<Database> {
  const remove = (): Promise<void> => rm(directory, { recursive: true, force: true });
  let database: Database | undefined;
  try {
    await remove();
    await writePlaceholders(directory);
    // The table cache has 16 shards, which fill unevenly.
    database = await openDatabase(directory, { maxOpenFiles: 16 * mappingsMax });
    // A table that gets no mapping would hold a descriptor instead.
    const mappedCount = (await readFile('/proc/self/maps', 'latin1')).match(/\d\.ldb( \(deleted\))?$/gm)?.length ?? 0;
    await database.getMany(tableNumbers().slice(mappedCount).map(keyOf));
    return database;
  } catch (error) {
    await database?.close();
    throw error;
  } finally {
    // A mapping outlives its file's name.
    await remove().catch(() => undefined);
  }
}

/** The manifest has the number 1. */
const tableNumbers = (): number[] => Array.from({ length: mappingsMax }, (_, index) => index + 2);
const keyOf = (table: number): Buffer => Buffer.of(table >> 8, table & 0xff);

/** LevelDB would need several syncs to write each table, so the files are written here, as links to one table. */
async function writePlaceholders(directory: string): Promise<void> {
  await mkdir(directory, { mode: 0o700 });
  const table = encodeEmptyTable();
  const original = join(directory, 'table');
  await writeFile(original, table);
  for (const number of tableNumbers()) await link(original, join(directory, `${String(number).padStart(6, '0')}.ldb`));
  await writeFile(join(directory, 'MANIFEST-000001'), encodeManifest(table.length));
  await writeFile(join(directory, 'CURRENT'), 'MANIFEST-000001\n');
}

/** One empty block serves as both the index and the meta index (LevelDB's doc/table_format.md). */
function encodeEmptyTable(): Buffer {
  // One restart point at offset 0, and no compression.
  const block = Buffer.of(0, 0, 0, 0, 1, 0, 0, 0, 0);
  const footer = Buffer.alloc(48);
  footer.set([0, block.length - 1, 0, block.length - 1]);
  footer.writeBigUInt64LE(0xdb47_7524_8b80_fb57n, 40);
  return Buffer.concat([block, encodeChecksum(block), footer]);
}

/** Gives each table one key at the last level, which LevelDB never compacts. The record fits into one block of 32 KiB. */
function encodeManifest(tableBytes: number): Buffer {
  const [fullRecord, lastLevel] = [1, 6];
  const varint = (value: number): number[] => [(value & 0x7f) | 0x80, value >> 7];
  const { logNumber, nextFile, lastSequence, newFile } = manifestTags;
  const fields = [logNumber, 0, nextFile, ...varint(mappingsMax + 2), lastSequence, 0];
  for (const number of tableNumbers()) {
    // The length, the key, and the suffix of a put with the sequence number 0.
    const key = [10, ...keyOf(number), 1, 0, 0, 0, 0, 0, 0, 0];
    fields.push(newFile, lastLevel, ...varint(number), tableBytes, ...key, ...key);
  }
  const record = Buffer.from([fullRecord, ...fields]);
  return Buffer.concat([encodeChecksum(record), Buffer.of(fields.length & 0xff, fields.length >> 8), record]);
}

function encodeChecksum(bytes: Buffer): Buffer {
  const crc = crc32c(bytes);
  const masked = Buffer.alloc(4);
  masked.writeUInt32LE((((crc >>> 15) | (crc << 17)) + 0xa282_ead8) >>> 0);
  return masked;
}
