// Reads long ranges of history straight from LevelDB's table files, for backups and snapshots. The binding allocates
// two buffers for each record, which costs more than all else that a sender does. Here a page is one read per table,
// and its values are views into that read.
//
// A page has exactly the records that an iterator would return. Tables are immutable, so a listing of them is a past
// state of the database. Every write that it lacks has either appended a key above all listed ones, or changed a key
// that the scanner remembers and looks up in LevelDB. In every other case the scanner returns nothing, and the caller
// uses an iterator. The exception is a corrupt table, on which an iterator could abort the process.

import { join } from 'node:path';
import { copyToPooled, lowerBound, type ByteString } from '../../base/bytes.js';
import type { StoreRange, StoreRecord } from '../../kv/store.js';
import { findTableCorruption } from './check.js';
import { hasReplayedLogs, type Database } from './database.js';
import { historyKeyBytes, HistoryTable } from './history-table.js';
import { totalBytes } from './range-reader.js';
import { readThreads } from './read-threads.js';
import { parseTableList, type ListedTable } from './table-overlaps.js';
import type { TableEntry } from './tables.js';

/** Changed keys are remembered in two generations of about this size. */
const generationKeys = 4_096;
/** Listing takes time in proportion to the size of the store, so it must not happen for every page. */
const listingIntervalMs = 1_000;
/** The tables whose index is cached. A page that overlaps more is left to an iterator. */
const indexedTablesMax = 16;
const readBytesMin = 65_536;

interface Listing {
  /** Sorted by their first keys. */
  readonly tables: readonly ListedTable[];
  readonly lastKey: ByteString;
}

const emptyValue = new Uint8Array(0);
const emptyListing: Listing = { tables: [], lastKey: '' };

/** It has the code of the binding's own errors for corruption, so the store reports it as `CORRUPT`. */
class CorruptTableError extends Error {
  readonly code = 'LEVEL_CORRUPTION';
}

export class HistoryScanner {
  private readonly database: Database;
  private listing = emptyListing;
  /** The mean size of the last page's records. */
  private lastRecordBytes = Infinity;
  private listedMs = -Infinity;
  /** By table number, least recently used first. */
  private readonly indexedTables = new Map<number, HistoryTable>();
  private newerChanges: ByteString[] = [];
  /** `highestKey` is the highest key that the database had held when these changes were complete. */
  private olderChanges: { readonly keys: ByteString[]; readonly highestKey: ByteString } = { keys: [], highestKey: '' };
  private sortedChanges: ByteString[] | undefined;
  /** LevelDB flushes writes in order, so tables that hold a key above this one also hold all forgotten changes. */
  private forgottenAtKey: ByteString = '';

  constructor(database: Database) {
    this.database = database;
  }

  /** Must be called before a key is deleted, or is written at or below the highest key that the database has held. */
  recordChange(key: ByteString): void {
    this.newerChanges.push(key);
    this.sortedChanges = undefined;
  }

  /** Called when all recorded changes are written, with the highest key that the database has held. */
  onChangesWritten(highestKey: ByteString): void {
    if (this.newerChanges.length < generationKeys) return;
    const isKept = this.newerChanges.length <= 2 * generationKeys;
    this.forgottenAtKey = isKept ? this.olderChanges.highestKey : highestKey;
    this.olderChanges = { keys: isKept ? this.newerChanges : [], highestKey };
    this.newerChanges = [];
    this.sortedChanges = undefined;
  }

  /**
   * Returns the first records of an ascending range, at least one, or `undefined` if an iterator must read them. No key
   * may be deleted or overwritten until the promise settles. Rejects if a table is corrupt.
   */
  async readPage(range: StoreRange): Promise<StoreRecord[] | undefined> {
    if (range.reverse || this.database.status !== 'open' || hasReplayedLogs(this.database)) return undefined;
    if (!this.isListed(range.start)) this.listTables();
    if (!this.isListed(range.start)) return undefined;
    const { listing } = this;
    const changedKeys = (this.sortedChanges ??= [...new Set([...this.olderChanges.keys, ...this.newerChanges])].sort());
    try {
      const records = await readThreads.run(() => this.readListed(listing, changedKeys, range));
      if (records.length === 0) return undefined;
      this.lastRecordBytes = totalBytes(records) / records.length;
      return copyIfSparse(records.slice(0, range.limit));
    } catch (error) {
      if (error instanceof CorruptTableError) throw error;
      // Usually a compaction has deleted a table.
      this.listing = emptyListing;
      return undefined;
    }
  }

  private isListed(start: ByteString): boolean {
    return start <= this.listing.lastKey && this.forgottenAtKey < this.listing.lastKey;
  }

  private listTables(): void {
    if (performance.now() - this.listedMs < listingIntervalMs) return;
    this.listedMs = performance.now();
    const tables = parseTableList(this.database.getProperty('leveldb.sstables')).flat();
    // A key that spells an escape is misread, and comes out shorter. The key of one byte saves the high-water mark.
    const isExact = (key: ByteString): boolean => key.length === historyKeyBytes || key.length === 1;
    if (!tables.every(({ firstKey, lastKey }) => isExact(firstKey) && isExact(lastKey))) return;
    this.listing = {
      tables: tables.sort((a, b) => compareKeys(a.firstKey, b.firstKey)),
      lastKey: tables.reduce((highest, { lastKey }) => (lastKey > highest ? lastKey : highest), ''),
    };
  }

  private async readListed(
    listing: Listing,
    changedKeys: readonly ByteString[],
    { start, end: rangeEnd, limit, bytesMax = Infinity }: StoreRange,
  ): Promise<StoreRecord[]> {
    // Small records reach the limit on their number long before the one on bytes.
    const readBytes = Math.min(bytesMax, Math.max(readBytesMin, limit * this.lastRecordBytes));
    // The page ends where the first of its tables reaches a limit, so every table is read up to that key.
    let end = rangeEnd;
    const endAfter = (key: ByteString | undefined): void => {
      if (key !== undefined && key < end) end = `${key}\x00`;
    };
    const tables: [ListedTable, HistoryTable][] = [];
    for (const listed of listing.tables) {
      if (listed.firstKey >= end) break;
      if (listed.lastKey < start) continue;
      if (tables.length === indexedTablesMax) return [];
      const table = await this.verifyOnFailure(listed, this.indexTable(listed));
      tables.push([listed, table]);
      endAfter(listed.lastKey);
      endAfter(table.keyAfterBytes(start, readBytes));
    }
    let entries: TableEntry[] = [];
    for (const [listed, table] of tables) {
      const found = await this.verifyOnFailure(listed, table.read(start, end, limit));
      endAfter(found[limit - 1]?.key);
      entries = mergeNewest(entries, found);
    }
    const changes = await this.lookUp(changedKeys.slice(lowerBound(changedKeys, start), lowerBound(changedKeys, end)));
    return mergeNewest(entries, changes).filter(({ key, isDeletion }) => !isDeletion && key < end);
  }

  /** A table that cannot be parsed is corrupt only if its checksums fail too. It may just be compressed, for example. */
  private async verifyOnFailure<T>(listed: ListedTable, reading: Promise<T>): Promise<T> {
    try {
      return await reading;
    } catch (error) {
      // A missing file or descriptor says nothing about the content.
      if ((error as NodeJS.ErrnoException).syscall !== undefined) throw error;
      const problem = await findTableCorruption(this.pathOf(listed), listed.bytes);
      throw problem === undefined ? error : new CorruptTableError(`in history, ${problem}`, { cause: error });
    }
  }

  private pathOf({ number }: ListedTable): string {
    return join(this.database.location, `${String(number).padStart(6, '0')}.ldb`);
  }

  private async lookUp(keys: readonly ByteString[]): Promise<TableEntry[]> {
    if (keys.length === 0) return [];
    const values: (Uint8Array | undefined)[] = await this.database.getMany(
      keys.map((key) => Buffer.from(key, 'latin1')),
    );
    return keys.map((key, at) => ({
      key,
      value: values[at] ?? emptyValue,
      sequence: Infinity,
      isDeletion: values[at] === undefined,
    }));
  }

  private async indexTable(listed: ListedTable): Promise<HistoryTable> {
    const { number } = listed;
    const { indexedTables } = this;
    const table = indexedTables.get(number) ?? (await HistoryTable.index(this.pathOf(listed), listed));
    indexedTables.delete(number);
    indexedTables.set(number, table);
    const [oldest = number] = indexedTables.keys();
    if (indexedTables.size > indexedTablesMax) indexedTables.delete(oldest);
    return table;
  }
}

/**
 * A value keeps its whole read in memory, but callers count only the bytes of their records. So the values are copied
 * if most of what was read is deleted or lies beyond the page.
 */
function copyIfSparse(records: StoreRecord[]): StoreRecord[] {
  let retainedBytes = 0;
  for (const buffer of new Set(records.map(({ value }) => value.buffer))) retainedBytes += buffer.byteLength;
  if (retainedBytes <= 2 * totalBytes(records)) return records;
  return records.map(({ key, value }) => ({ key, value: copyToPooled(value) }));
}

/** Merges two ascending lists, and keeps the newer entry of a key that is in both. */
function mergeNewest(first: TableEntry[], second: TableEntry[]): TableEntry[] {
  if (first.length === 0) return second;
  if (second.length === 0) return first;
  return [...first, ...second]
    .sort((a, b) => compareKeys(a.key, b.key) || b.sequence - a.sequence)
    .filter(({ key }, at, all) => at === 0 || key !== all[at - 1]?.key);
}

function compareKeys(a: ByteString, b: ByteString): number {
  return a < b ? -1 : Number(a > b);
}
