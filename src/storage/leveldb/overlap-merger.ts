// Makes LevelDB merge the overlapping tables of the history database, without requesting a compaction. Versions are
// written in key order, so tables overlap only where tombstones lie above the records that they delete.
//
// LevelDB compacts a table by itself once enough lookups have searched it in vain and gone on to another table (a seek
// compaction, `Version::UpdateStats`). So the merger looks up a missing key that both tables cover. Unlike a requested
// compaction, this one is safe beside a failing write, so batches need not wait for it. See ../README.md.

import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { ByteString } from '../../base/bytes.js';
import { mebibyte } from '../../base/settings.js';
import type { Database } from './database.js';
import { findOverlaps, parseTableList, type ListedTable, type TableOverlap } from './table-overlaps.js';

/** LevelDB has a fixed number of levels. */
const levelCount = 7;
/** A table is compacted after one lookup per this many of its bytes, but no fewer than `lookupsMin`. */
const bytesPerLookup = 16_384;
const lookupsMin = 100;

/** The time between two checks whether a table has been merged. */
const pollIntervalMs = 10;
/** The tables are listed again after this many checks, because another compaction may have ended the overlap. */
const pollsPerTableMax = 100;
/** LevelDB prefers its other compactions. The merger gives up if they keep its thread busy for this long. */
const mergeTimeoutMs = 10_000;
/**
 * Batches can write faster than LevelDB merges. Each merged table, with up to 20 MiB below it, makes up for this much
 * new history. The merger gives up once it lags by `lagBytesMax`.
 */
const bytesPerMergedTable = 8 * mebibyte;
const lagBytesMax = 64 * mebibyte;

export interface OverlapMergerHost {
  readonly database: Database;
  /** Reads through the snapshot gate. */
  getMany(keys: readonly ByteString[]): Promise<unknown>;
  /** Requests a compaction of the tables that cover `key`. */
  compactKey(key: ByteString): Promise<void>;
  /** Flushes the memtable, after which LevelDB removes the files that it no longer needs. */
  flush(): Promise<void>;
  isCancelled(): boolean;
  /** The bytes of history that batches have written so far. */
  writtenBytes(): number;
}

/**
 * Returns false if it was cancelled or has given up, so that overlaps may remain. The levels are merged from the top,
 * which gathers the tombstones of a table before that table is rewritten.
 */
export async function mergeOverlaps(host: OverlapMergerHost): Promise<boolean> {
  let deadlineMs = performance.now() + mergeTimeoutMs;
  let matchedBytes = host.writtenBytes();
  /** The overlapping tables of all levels. Each counts as progress when it is gone, even if LevelDB chose it itself. */
  let pending = new Set<number>();
  const onMerged = (number: number): void => {
    pending.delete(number);
    deadlineMs = performance.now() + mergeTimeoutMs;
    matchedBytes = Math.min(matchedBytes + bytesPerMergedTable, host.writtenBytes());
  };
  for (let level = 0; level < levelCount - 1;) {
    await untilUnlocked(host.database);
    const levels = parseTableList(host.database.getProperty('leveldb.sstables'));
    const listed = new Set(levels.flat().map(({ number }) => number));
    for (const number of pending) if (!listed.has(number)) onMerged(number);
    const overlapsByLevel = levels.map((_, each) => findOverlaps(levels, each));
    pending = new Set(overlapsByLevel.flat().map(({ table }) => table.number));
    const overlaps = overlapsByLevel[level] ?? [];
    if (overlaps.length === 0) level++;
    for (const overlap of overlaps) {
      if (host.isCancelled() || performance.now() >= deadlineMs) return false;
      if (host.writtenBytes() - matchedBytes > lagBytesMax) return false;
      // The list is outdated if another compaction has removed this table.
      if ((await isRemoved(host.database, overlap.table)) || !(await mergeTable(host, overlap))) break;
      onMerged(overlap.table.number);
    }
  }
  if (await hasLeftoverFiles(host.database)) await host.flush();
  return true;
}

/**
 * LevelDB keeps the inputs of a compaction if a read is using them when it ends, and removes them only after its next
 * compaction or flush. A store without new writes has neither.
 */
async function hasLeftoverFiles(database: Database): Promise<boolean> {
  // Without a free descriptor, a flush would fail too.
  const names = await readdir(database.location).catch((): string[] => []);
  // A second log belongs to a flush that is running. Its table is not listed yet, and its end removes the leftovers.
  if (names.filter((name) => name.endsWith('.log')).length > 1) return false;
  await untilUnlocked(database);
  const listed = new Set(parseTableList(database.getProperty('leveldb.sstables')).flat().map(tableFileName));
  return names.some((name) => name.endsWith('.ldb') && !listed.has(name));
}

/** Returns whether the table is gone. LevelDB may first move it down unchanged, one level at a time. */
async function mergeTable(host: OverlapMergerHost, { table, firstKey, lastKey }: TableOverlap): Promise<boolean> {
  const lookupCount = Math.max(lookupsMin, Math.ceil(table.bytes / bytesPerLookup));
  // No history key is a prefix of another, so this key is missing from both tables.
  const lookups = new Array<ByteString>(lookupCount).fill(`${firstKey}\0`);
  // Tables that share a single key have no missing key in common.
  const isSingleKey = firstKey === lastKey;
  if (isSingleKey) await host.compactKey(firstKey);
  for (let polls = 0, nextLookupAt = 0; polls < pollsPerTableMax && !host.isCancelled(); polls++) {
    // LevelDB forgets the effect of the lookups when any table changes first. They are repeated ever more rarely,
    // because each may block the event loop if it meets the end of the compaction.
    if (polls === nextLookupAt && !isSingleKey) {
      nextLookupAt = 2 * polls + 2;
      await untilUnlocked(host.database);
      await host.getMany(lookups);
    }
    await new Promise((resolve) => setTimeout(resolve, pollIntervalMs).unref());
    if (await isRemoved(host.database, table)) return true;
  }
  return false;
}

/**
 * LevelDB holds its mutex while it removes the inputs of a compaction. `getProperty` and `getMany` take that mutex
 * on the event loop, so `approximateSize` first waits for it on another thread.
 */
async function untilUnlocked(database: Database): Promise<void> {
  await database.approximateSize(Buffer.alloc(1), Buffer.alloc(1));
}

async function isRemoved({ location }: Database, table: ListedTable): Promise<boolean> {
  try {
    await stat(join(location, tableFileName(table)));
    return false;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return true;
    throw error;
  }
}

function tableFileName({ number }: ListedTable): string {
  return `${String(number).padStart(6, '0')}.ldb`;
}
