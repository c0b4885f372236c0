// Reads ranges from LevelDB. This is the only file that opens an iterator, and it returns no record before the
// iterator's status is checked.
//
// An iterator skips a table or block that it cannot read and only records the error. The records that it
// returns then have gaps, old values and deleted keys. classic-level looks at the status only when the native
// iterator ends, which a page that is cut by count or by bytes never reaches.
//
// This depends on internals of classic-level 3.0.0 (binding.cc), so package.json pins that version, and
// database.ts imports it directly: `level` only re-exports it, and accepts any 3.x.

import type { ClassicLevel } from 'classic-level';
import { assert } from '../../base/assert.js';
import { toByteString } from '../../base/bytes.js';
import type { StoreRange, StoreRecord } from '../../kv/store.js';
import type { Database } from './database.js';
import { readThreads } from './read-threads.js';

/** The most records requested in the first call, which is enough for most ranges, and in each later call. */
const firstChunkRecords = 128;
const chunkRecordsMax = 4_096;
/** A count usually scans a few hundred keys. A second call would reserve memory for `chunkRecordsMax` more. */
const firstChunkKeys = 512;
/**
 * The bytes that LevelDB reads in one call if the range has no `bytesMax`. With LevelDB's default of 16 KB,
 * one page would take many calls, each of which waits for a pool thread and for the event loop.
 */
const chunkBytesMax = 262_144;
/** The native memory that the binding reserves for each requested record: two `std::string`s. */
const nativeBytesPerRecord = 64;
const scanPageOptions = { limit: 1_000, bytesMax: 1_048_576, reverse: false } as const;

const emptyValue = new Uint8Array(0);
const nonAsciiPattern = /[\u0080-\uffff]/;

/** After a page had to be read twice because of a key that is not ASCII, this many are read with buffers at once. */
const bufferedPagesAfterMiss = 32;
const bufferedPagesLeft = new WeakMap<Database, number>();

/** Takes the bounds of a range as buffers, and returns keys as the binding decodes them from UTF-8. */
const inexactKeyEncoding = {
  name: 'inexact',
  format: 'utf8',
  encode: (bound: Buffer): Buffer => bound,
  decode: (key: string): string => key,
} as const;

type KeyEncoding = 'utf8' | 'buffer' | typeof inexactKeyEncoding;

interface LevelIterator {
  nextv(size: number): Promise<[key: Buffer | string, value: Uint8Array | undefined][]>;
  close(): Promise<void>;
}

/**
 * What classic-level uses of an `AbortSignal`. A real one would be a large part of the cost of a short page. It
 * has no `aborted` property, so `nextv` still reaches the binding after an abort.
 */
class IteratorSignal {
  abort = (): void => undefined;

  addEventListener(_type: 'abort', listener: () => void): void {
    this.abort = listener;
  }

  removeEventListener(): void {
    // The signal is dropped with its iterator.
  }
}

/**
 * Reads the first records of a range, or rejects if LevelDB could not read all of them. With `bytesMax`, it
 * returns at most twice that many bytes, plus one record.
 */
export async function readPage(database: Database, range: StoreRange): Promise<StoreRecord[]> {
  // Strings are several times cheaper than a Buffer per key. The binding decodes them as UTF-8, so they serve
  // only if all keys are ASCII.
  if (shouldTryAsciiKeys(database, range)) {
    const records = await iterate(database, range, 'utf8');
    if (!records.some(({ key }) => nonAsciiPattern.test(key))) return records;
    bufferedPagesLeft.set(database, bufferedPagesAfterMiss);
  }
  return await iterate(database, range, range.inexactKeys === true ? inexactKeyEncoding : 'buffer');
}

function shouldTryAsciiKeys(database: Database, { start, end, keysOnly, bytesMax, inexactKeys }: StoreRange): boolean {
  if (nonAsciiPattern.test(start + end)) return false;
  if (keysOnly === true) return true;
  // These pages have large values, which would cost too much to read twice.
  if (bytesMax !== undefined || inexactKeys === true) return false;
  const pagesLeft = bufferedPagesLeft.get(database) ?? 0;
  if (pagesLeft > 0) bufferedPagesLeft.set(database, pagesLeft - 1);
  return pagesLeft === 0;
}

/** Yields a whole range in pages. Each page is read as of its own time, and no snapshot stays open. */
export async function* readPages(
  database: Database,
  { start, end }: Pick<StoreRange, 'start' | 'end'>,
): AsyncGenerator<StoreRecord[], void> {
  for (let from = start; ;) {
    const page = await readPage(database, { ...scanPageOptions, start: from, end });
    const last = page.at(-1);
    if (last === undefined) return;
    yield page;
    from = `${last.key}\x00`;
  }
}

async function iterate(database: Database, range: StoreRange, keyEncoding: KeyEncoding): Promise<StoreRecord[]> {
  const { limit, bytesMax = Infinity } = range;
  const signal = new IteratorSignal();
  const iterator = openIterator(database, range, keyEncoding, signal);
  const records: StoreRecord[] = [];
  // Only pages of history have inexact keys, and they are usually full.
  const firstSize =
    range.inexactKeys === true ? chunkRecordsMax : range.keysOnly === true ? firstChunkKeys : firstChunkRecords;
  let slots = 0;
  let lastChunkBytes = 0;
  try {
    for (let bytes = 0; records.length < limit && bytes < bytesMax; bytes += lastChunkBytes) {
      const size = Math.min(limit - records.length, slots === 0 ? firstSize : chunkRecordsMax);
      slots = Math.max(slots, size);
      const entries = await readThreads.run(() => iterator.nextv(size));
      // The native iterator has ended, so the binding has checked its status.
      if (entries.length === 0) return records;
      lastChunkBytes = 0;
      for (const [key, value = emptyValue] of entries) {
        records.push({ key: typeof key === 'string' ? key : toByteString(key), value });
        lastChunkBytes += key.length + value.length;
      }
    }
    if (await abortAndCheckIterator(iterator, signal)) lastChunkBytes = 0;
    return records;
  } finally {
    await iterator.close();
    addGcPressure(iterator, slots * nativeBytesPerRecord + lastChunkBytes);
  }
}

function openIterator(
  database: Database,
  { start, end, reverse, bytesMax = chunkBytesMax, keysOnly = false }: StoreRange,
  keyEncoding: KeyEncoding,
  signal: IteratorSignal,
): LevelIterator {
  const encode = (key: string): string | Buffer => (keyEncoding === 'utf8' ? key : Buffer.from(key, 'latin1'));
  const iterator = (database as ClassicLevel<Buffer, Uint8Array>).iterator({
    gte: encode(start),
    lt: encode(end),
    reverse,
    keyEncoding: keyEncoding as 'buffer',
    values: !keysOnly,
    // The binding creates a value even if none is wanted, and an empty string is cheaper than an empty Buffer.
    valueEncoding: keysOnly ? 'utf8' : 'buffer',
    highWaterMarkBytes: bytesMax,
    signal: signal as unknown as AbortSignal,
  });
  return iterator as unknown as LevelIterator;
}

/**
 * Ends an iterator where it stands, and rejects with the first error that it met. The next read of an aborted
 * iterator frees its last chunk, reads nothing, and fails with LevelDB's error if there is one and with
 * `LEVEL_ABORTED` otherwise. Returns false if the iterator had ended by itself: it is checked then, but keeps
 * its last chunk.
 *
 * A seek to the end would do as well, but it reads on the main thread, and aborts the process if it finds no
 * readable key.
 */
async function abortAndCheckIterator(iterator: LevelIterator, signal: IteratorSignal): Promise<boolean> {
  signal.abort();
  try {
    // Closing the database closes its iterators, and waits only for reads through the public methods. The binding
    // aborts the process if an iterator is closed during a read, or is read afterwards.
    const entries = await iterator.nextv(1);
    assert(entries.length === 0, 'an aborted LevelDB iterator returned records; install classic-level 3.0.0');
    return false;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'LEVEL_ABORTED') return true;
    throw error;
  }
}

/** For each closed native iterator, an untouched buffer as large as the memory that it still holds. */
const gcPressureBuffers = new WeakMap<object, Buffer>();
let contextSymbol: symbol | undefined;

/**
 * A closed native iterator keeps its slots, and the chunk with which it ended, until V8 finalizes it. That may
 * take a full garbage collection, and V8 starts none for memory that it does not know of. V8 does count
 * buffers, so one that lives as long as the iterator makes it collect after some tens of megabytes.
 */
function addGcPressure(iterator: LevelIterator, bytes: number): void {
  contextSymbol ??= Object.getOwnPropertySymbols(iterator).find((each) => each.description === 'context');
  const context = contextSymbol && (Reflect.get(iterator, contextSymbol) as object);
  gcPressureBuffers.set(context ?? iterator, Buffer.allocUnsafeSlow(bytes));
}
