// The `OrderedStore` implementation on LevelDB, and the layer where promises become callbacks. It enforces
// three rules that LevelDB does not:
// - No write follows a failed batch. LevelDB continues after a failed append, and later records may be
//   unreadable. The exception is a lack of file descriptors, which fails a batch before its append.
// - Only one batch is in progress, because concurrent batches have no defined order.
// - A batch completes only after its directory is synced too, which LevelDB omits when it starts a new log
//   file.
//
// History (the versions of all keys, under the prefix `V/`) has its own database in a subdirectory. History
// records arrive in key order and never change, so in a database of their own LevelDB never has to merge
// them. They are durable before the rest of their batch is written, and are deleted only after the batch that
// stops referring to them is durable.
//
// No LevelDB snapshot may be open while a key is overwritten or deleted (snapshot-gate.ts). Batches and the
// compactions that reclaim disk space pass through compaction-gate.ts.

import { existsSync } from 'node:fs';
import { mkdir, readdir, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { assert } from '../../base/assert.js';
import type { ByteString } from '../../base/bytes.js';
import type { DoneCallback } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { HistoryPrefix, ClosableStore, StoreOperation, StoreRange, StoreRecord } from '../../kv/store.js';
import { directoryInUseError } from '../data-dir/lock.js';
import { findStoreCorruption, historyCheckBytesMax } from './check.js';
import { DescriptorReserve, isOutOfDescriptors } from '../disk/descriptors.js';
import { syncDirectoryAsync } from '../disk/sync-directory.js';
import { Batch } from './batch.js';
import { CompactionGate } from './compaction-gate.js';
import { openDatabase, type Database } from './database.js';
import { markStoreSnapshotSafe, isStoreSnapshotSafe } from './gate-marker.js';
import { GatedDatabase } from './gated-database.js';
import { HistoryHighWaterMark } from './history-frontier.js';
import { HistoryScanner } from './history-scanner.js';
import { KnownSpans } from './known-spans.js';
import { recordOpenAttempt, clearOpenAttempts } from './crash-marker.js';
import { applyMappingLimit } from './mapping-limit.js';
import { totalBytes } from './range-reader.js';
import { SpaceReclaimer } from './reclaimer.js';
import { removeStandby } from './standby.js';

const databaseOptions = {
  compression: false,
  // LevelDB reads memory-mapped tables in place, so the block cache matters only for the others (mapping-limit.ts).
  cacheSize: 8 * 1024 * 1024,
} as const;

/**
 * The size of LevelDB's own memtable, which it replays from its log after a crash. A larger one means fewer
 * merges, which history does not need.
 */
const writeBufferBytes: PerDatabase<number> = { main: 8 * 1024 * 1024, history: 4 * 1024 * 1024 };

const historyPrefix: HistoryPrefix = 'V/';
/** The exclusive end of the history keys. */
const historyEnd = 'V0';
/** The subdirectory of the history database. */
const historySubdirectory = 'history';
/** History is written in pieces of this size. */
const historyWriteChunkBytes = 1024 * 1024;
/** Each piece costs a sync, so a snapshot or restore, which waits for its batches, writes larger ones. */
const awaitedHistoryWriteChunkBytes = writeBufferBytes.history;

/**
 * The number of tables that a store keeps open if descriptors are plentiful. Each database gets half,
 * which covers 2 GB of keys and 4 GB of history, or about ten million small keys. Other tables are opened on
 * demand, which doubles the cost of a read.
 */
export const openFilesMax = 2_000;

export interface LevelStoreOptions {
  /** Defaults to a new instance without spare descriptors. */
  readonly descriptors?: DescriptorReserve;
  /** The number of tables to keep open. Default `openFilesMax`. */
  readonly filesMax?: number;
  /** Verifies all history tables before the opening, and not only the newest. Default false. */
  readonly verifiesAllTables?: boolean;
  /** Called after each step of the check that precedes the opening. */
  readonly onProgress?: (() => void) | undefined;
}

/** One value for each of a store's two databases. */
interface PerDatabase<T> {
  readonly main: T;
  readonly history: T;
}

/** The open databases of a store, and what was found when they were opened. */
interface OpenedDatabases extends PerDatabase<Database> {
  readonly highWaterMark: HistoryHighWaterMark;
  readonly needsRebuild: boolean;
}

interface Batches extends PerDatabase<Batch> {
  readonly historyDeletions: Batch;
}

/** The longest time spent building a batch before yielding to the event loop. */
const batchBuildTimeSliceMs = 2;
/**
 * The pause after each slice of building a batch. The pause costs little, because usually nothing waits for
 * the batch, and it is needed because all members build their batches at about the same time.
 */
const batchBuildPauseMs = 6;
/**
 * Once a batch has been in progress for this long, pauses are skipped, because the apply loop may soon have
 * to wait for the batch.
 */
const skipPausesAfterMs = 1_000;
/** Operations between clock checks. */
const operationsPerClockCheck = 64;

/** How often the size of an open store is measured, which requires listing its directory. */
const sizeMeasureIntervalMs = 5_000;

/**
 * Opens the store in `directory` exclusively, creating it if needed. Rejects with `IDENTITY` if another
 * process has it open, `CORRUPT` for corruption, and `DISK` otherwise.
 */
export async function openLevelStore(directory: string, options: LevelStoreOptions = {}): Promise<LevelStore> {
  const { descriptors = new DescriptorReserve(), filesMax = openFilesMax, onProgress } = options;
  let databases: OpenedDatabases;
  try {
    const corruption =
      (await findStoreCorruption(directory, Infinity, descriptors, onProgress)) ??
      (await findHistoryCorruption(directory, descriptors, options));
    if (corruption !== undefined) throw corruptStoreError(directory, corruption, undefined);
    const open = (): Promise<OpenedDatabases> => openDatabases(directory, filesMax, descriptors);
    databases = await descriptors.retryAsync(`open the store ${basename(directory)}`, open);
  } catch (error) {
    throw KvorumError.is(error) ? error : openError(directory, error);
  }
  const store = new LevelStore(directory, databases, descriptors);
  await store.measureBytesOnDisk();
  return store;
}

async function openDatabases(
  directory: string,
  filesMax: number,
  descriptors: DescriptorReserve,
): Promise<OpenedDatabases> {
  const historyDirectory = join(directory, historySubdirectory);
  recordOpenAttempt(directory);
  try {
    // Create the history directory first, so that its absence always indicates corruption.
    if (!existsSync(historyDirectory)) {
      await mkdir(historyDirectory, { recursive: true });
      await syncDirectoryAsync(directory, descriptors);
    }
    const options = { ...databaseOptions, maxOpenFiles: Math.ceil(filesMax / 2) };
    const needsRebuild = !(await isStoreSnapshotSafe(directory));
    // The main database's lock protects both databases.
    const main = await openDatabase(directory, { ...options, writeBufferSize: writeBufferBytes.main });
    let history: Database | undefined;
    try {
      if (!needsRebuild) await markStoreSnapshotSafe(directory);
      history = await openDatabase(historyDirectory, {
        ...options,
        writeBufferSize: writeBufferBytes.history,
      });
      // A crash may have left these.
      for (const each of [directory, historyDirectory]) await removeStandby(each);
      return { main, history, highWaterMark: await HistoryHighWaterMark.read(history), needsRebuild };
    } catch (error) {
      await history?.close().catch(() => undefined);
      await main.close().catch(() => undefined);
      throw error;
    }
  } finally {
    clearOpenAttempts(directory);
  }
}

async function findHistoryCorruption(
  directory: string,
  descriptors: DescriptorReserve,
  { onProgress, verifiesAllTables = false }: LevelStoreOptions,
): Promise<string | undefined> {
  const historyDirectory = join(directory, historySubdirectory);
  const hasMain = existsSync(join(directory, 'CURRENT'));
  if (hasMain && !existsSync(historyDirectory)) return `its directory ${historySubdirectory} is missing`;
  const bytesMax = verifiesAllTables ? Infinity : historyCheckBytesMax;
  const corruption = await findStoreCorruption(historyDirectory, bytesMax, descriptors, onProgress);
  return corruption === undefined ? undefined : `in ${historySubdirectory}, ${corruption}`;
}

export class LevelStore implements ClosableStore {
  readonly needsRebuild: boolean;
  readonly reclaimer: SpaceReclaimer;
  private readonly directory: string;
  private readonly databases: PerDatabase<Database>;
  private readonly snapshotSafeDatabases: PerDatabase<GatedDatabase>;
  private readonly highWaterMark: HistoryHighWaterMark;
  private readonly historyScanner: HistoryScanner;
  private readonly descriptors: DescriptorReserve;
  private readonly compactionGate = new CompactionGate();
  private readonly batches: Batches;
  private isWriting = false;
  private isClosed = false;
  private pendingReopen: Promise<void> = Promise.resolve();
  /** The first write error. It fails all later writes. */
  private writeError: KvorumError | undefined;
  private measuredBytesOnDisk = 0;
  private openingBytes: number | undefined;
  private readonly measureTimer: NodeJS.Timeout;

  constructor(directory: string, databases: OpenedDatabases, descriptors: DescriptorReserve) {
    this.directory = directory;
    this.databases = databases;
    this.needsRebuild = databases.needsRebuild;
    this.highWaterMark = databases.highWaterMark;
    const { main, history } = databases;
    // Known spans are read by point reads, which cannot be trusted in a store that needs a rebuild.
    const knownSpans = this.needsRebuild ? undefined : new KnownSpans();
    this.snapshotSafeDatabases = { main: new GatedDatabase(main, knownSpans), history: new GatedDatabase(history) };
    this.historyScanner = new HistoryScanner(history);
    this.batches = createBatches(databases, knownSpans);
    this.descriptors = descriptors;
    this.reclaimer = new SpaceReclaimer({
      mainDatabase: main,
      historyDatabase: history,
      historyReader: this.snapshotSafeDatabases.history,
      gate: this.compactionGate,
    });
    this.measureTimer = setInterval(() => void this.measureBytesOnDisk(), sizeMeasureIntervalMs).unref();
  }

  getSync(key: ByteString): Uint8Array | undefined {
    try {
      return this.databaseFor(key).getSync(key);
    } catch (error) {
      if (isOutOfDescriptors(error)) return this.retryGet(key);
      throw this.storeError('read of', error);
    }
  }

  isSlow(key: ByteString): boolean {
    return this.isClosed || this.databaseFor(key).isSlow;
  }

  fetchRange(range: StoreRange, done: (error: Error | undefined, records: readonly StoreRecord[]) => void): void {
    settleToCallbacks(
      this.retryOnDescriptorLimit('read from the store', () => this.readRange(range)),
      (records) => done(undefined, records),
      (error) => done(this.storeError('range read of', error), []),
    );
  }

  fetchMany(
    keys: readonly ByteString[],
    done: (error: Error | undefined, values: readonly (Uint8Array | undefined)[]) => void,
  ): void {
    settleToCallbacks(
      this.retryOnDescriptorLimit('read from the store', () => this.getMany(keys)),
      (values) => done(undefined, values),
      (error) => done(this.storeError('read of', error), []),
    );
  }

  writeBatch(operations: Iterable<StoreOperation>, done: DoneCallback, isAwaited = false): void {
    assert(!this.isWriting, 'a batch is already in progress');
    const writeError = this.writeError;
    if (writeError !== undefined) {
      setImmediate(() => done(writeError));
      return;
    }
    this.isWriting = true;
    const finish = (error: Error | undefined): void => {
      this.isWriting = false;
      if (error === undefined) this.historyScanner.onChangesWritten(this.highWaterMark.key);
      else this.writeError = this.storeError('write to', error);
      done(this.writeError);
    };
    const pauseUntilMs = isAwaited ? -Infinity : performance.now() + skipPausesAfterMs;
    const pieceBytes = isAwaited ? awaitedHistoryWriteChunkBytes : historyWriteChunkBytes;
    const written = this.compactionGate.runBatch(() =>
      this.retryOnDescriptorLimit('write to the store', () => this.write(operations, pauseUntilMs, pieceBytes)),
    );
    settleToCallbacks(written, () => finish(undefined), finish);
  }

  delaysDeletions(): boolean {
    return this.reclaimer.delaysDeletions;
  }

  reclaimSpace(freeBytes: number): void {
    this.reclaimer.reclaimNow(freeBytes);
  }

  bytesOnDisk(): number {
    return this.measuredBytesOnDisk;
  }

  /** Updates `bytesOnDisk`. */
  async measureBytesOnDisk(): Promise<void> {
    let bytes = 0;
    try {
      for (const directory of [this.directory, join(this.directory, historySubdirectory)]) {
        for (const name of await readdir(directory)) bytes += await directorySizeBytes(join(directory, name));
      }
    } catch {
      // The directory is unreadable. Keep the last measurement; the next write will report the error.
      return;
    }
    this.measuredBytesOnDisk = bytes;
    this.openingBytes ??= bytes;
    if (!this.isClosed) await applyMappingLimit(this.directory, bytes, this.openingBytes);
  }

  /** Closes both databases and releases the directory lock. */
  close(done: DoneCallback): void {
    clearInterval(this.measureTimer);
    this.isClosed = true;
    const { main, history } = this.databases;
    settleToCallbacks(
      this.pendingReopen
        .catch(() => undefined)
        .then(() => history.close())
        .finally(() => main.close()),
      () => done(undefined),
      (error) => done(this.storeError('closing of', error)),
    );
  }

  private databaseFor(key: ByteString): GatedDatabase {
    return isHistoryKey(key) ? this.snapshotSafeDatabases.history : this.snapshotSafeDatabases.main;
  }

  private async readRange(range: StoreRange): Promise<StoreRecord[]> {
    if (range.isBulk === true && !this.needsRebuild)
      return await this.snapshotSafeDatabases.history.scan(this.historyScanner, range);
    const parts = splitByDatabase(range).map(({ name, start, end }) =>
      this.snapshotSafeDatabases[name].range({ ...range, start, end }),
    );
    if (parts.length <= 1) return (await parts[0]) ?? [];
    const records: StoreRecord[][] = [];
    for (const part of await Promise.all(parts)) {
      // The previous part may have been cut by bytes, and then this one would follow a gap.
      if (totalBytes(records.at(-1) ?? []) >= (range.bytesMax ?? Infinity)) break;
      records.push(part);
    }
    return records.flat().slice(0, range.limit);
  }

  private async getMany(keys: readonly ByteString[]): Promise<(Uint8Array | undefined)[]> {
    // Read the main database first. The history read afterwards then contains every version that a main
    // record refers to.
    const others = await this.snapshotSafeDatabases.main.getMany(keys.filter((key) => !isHistoryKey(key)));
    if (others.length === keys.length) return others;
    const versions = await this.snapshotSafeDatabases.history.getMany(keys.filter(isHistoryKey));
    let nextOther = 0;
    let nextVersion = 0;
    return keys.map((key) => (isHistoryKey(key) ? versions[nextVersion++] : others[nextOther++]));
  }

  /**
   * Runs `write`, one write to one database, until it no longer fails for lack of descriptors. Only that write is
   * repeated, because a whole batch may take longer than the time between two shortages. If a compaction has failed
   * during a shortage, only reopening the database clears the error.
   */
  private async writeOrReopen(name: keyof PerDatabase<unknown>, write: () => Promise<void>): Promise<void> {
    const attempt = (): Promise<Error | undefined> =>
      write().then(
        () => undefined,
        (error: unknown) => {
          if (isCompactionOutOfDescriptors(error)) return error;
          throw error;
        },
      );
    for (let reopenings = 0; ; reopenings++) {
      const compactionError = await this.retryOnDescriptorLimit('write to the store', attempt);
      if (compactionError === undefined) return;
      // Asynchronous reads wait during the reopening, so it does not begin before it can succeed.
      await this.descriptors.untilAvailable('write to the store', compactionError, reopenings);
      if (this.isClosed) throw new Error('it is closed');
      this.pendingReopen = this.reopen(name);
      await this.pendingReopen;
    }
  }

  private async reopen(name: keyof PerDatabase<unknown>): Promise<void> {
    await this.snapshotSafeDatabases[name].reopen(this.descriptors);
    if (name === 'main' && !this.needsRebuild)
      await this.retryOnDescriptorLimit('write to the store', () => markStoreSnapshotSafe(this.directory));
  }

  /** Builds the batch in time slices, because it may be large. */
  private async write(operations: Iterable<StoreOperation>, pauseUntilMs: number, pieceBytes: number): Promise<void> {
    const { main: batch, history: piece, historyDeletions } = this.batches;
    // An earlier attempt may have stopped halfway.
    for (const each of [batch, piece, historyDeletions]) each.clear();
    const { main, history } = this.snapshotSafeDatabases;
    let hasHistory = false;
    let overwritesHistory = false;
    const writePiece = async (): Promise<void> => {
      this.reclaimer.recordHistoryWrite(piece.bytes);
      await this.writeOrReopen('history', () => (overwritesHistory ? history.write(piece) : piece.write()));
    };
    let count = 0;
    let sliceBeganMs = performance.now();
    for (const operation of operations) {
      // Producing an operation may read the store, so the clock is checked after each one while reads are slow.
      const isCheckDue = ++count % operationsPerClockCheck === 0 || main.isSlow || history.isSlow;
      if (isCheckDue && performance.now() - sliceBeganMs >= batchBuildTimeSliceMs) {
        if (sliceBeganMs < pauseUntilMs) await pause();
        else await nextTick();
        sliceBeganMs = performance.now();
      }
      if (!isHistoryKey(operation.key)) {
        batch.add(operation);
        continue;
      }
      if (operation.type === 'delete') {
        historyDeletions.add(operation);
        this.historyScanner.recordChange(operation.key);
        const frontierRecord = this.highWaterMark.recordDeletion(operation.key);
        if (frontierRecord !== undefined) historyDeletions.add(frontierRecord);
        const needsSample = this.reclaimer.needsRecordSizeSample(history.isSlow);
        const sampleBytes = needsSample ? await this.historyValueBytes(operation.key) : undefined;
        this.reclaimer.recordDeletion(operation.key, sampleBytes);
        continue;
      }
      hasHistory = true;
      if (!this.highWaterMark.advance(operation.key)) {
        overwritesHistory = true;
        this.historyScanner.recordChange(operation.key);
      }
      piece.add(operation);
      if (piece.bytes >= pieceBytes) await writePiece();
    }
    await writePiece();
    if (hasHistory) await syncDirectoryAsync(join(this.directory, historySubdirectory), this.descriptors);
    await this.writeOrReopen('main', () => this.snapshotSafeDatabases.main.write(batch));
    await syncDirectoryAsync(this.directory, this.descriptors);
    if (historyDeletions.bytes === 0) return;
    await this.writeOrReopen('history', () => this.snapshotSafeDatabases.history.write(historyDeletions));
    await syncDirectoryAsync(join(this.directory, historySubdirectory), this.descriptors);
    this.reclaimer.onDeletionsWritten();
  }

  /** Compacted history is old, and so the least likely to be in the page cache. */
  private async historyValueBytes(key: ByteString): Promise<number> {
    const { history } = this.snapshotSafeDatabases;
    const [value] = history.isSlow ? await history.getMany([key]) : [history.getSync(key)];
    return value?.length ?? 0;
  }

  private retryGet(key: ByteString): Uint8Array | undefined {
    const read = (): Uint8Array | undefined => this.databaseFor(key).getSync(key);
    try {
      return this.descriptors.retrySync('read from the store', read);
    } catch (error) {
      throw this.storeError('read of', error);
    }
  }

  /** Retries only operations that fail because file descriptors are exhausted. */
  private async retryOnDescriptorLimit<T>(action: string, begin: () => Promise<T>): Promise<T> {
    try {
      return await begin();
    } catch (error) {
      if (!isOutOfDescriptors(error)) throw error;
      return await this.descriptors.retryAsync(action, begin);
    }
  }

  private storeError(action: string, cause: unknown): KvorumError {
    if (KvorumError.is(cause)) return cause;
    const reason = cause instanceof Error ? cause.message : String(cause);
    // The errors of `getSync` have no code.
    if (errorCode(cause) === 'LEVEL_CORRUPTION' || reason.startsWith('Corruption: '))
      return corruptStoreError(this.directory, reason, cause);
    const details = { path: this.directory, errno: reason };
    return new KvorumError('DISK', `${action} the store in ${this.directory} failed: ${reason}`, {
      details,
      cause,
    });
  }
}

/**
 * Whether a write has returned the error of a compaction that ran out of descriptors. The only file that a write
 * opens itself is a new log (`DBImpl::MakeRoomForWrite`), and LevelDB's message names the file.
 */
function isCompactionOutOfDescriptors(error: unknown): error is Error {
  return error instanceof Error && isOutOfDescriptors(error) && !/\d\.log: [^/]*$/.test(error.message);
}

function createBatches({ main, history }: PerDatabase<Database>, knownSpans: KnownSpans | undefined): Batches {
  return { main: new Batch(main, knownSpans), history: new Batch(history), historyDeletions: new Batch(history) };
}

function maxKey(a: ByteString, b: ByteString): ByteString {
  return a > b ? a : b;
}

function minKey(a: ByteString, b: ByteString): ByteString {
  return a < b ? a : b;
}

function isHistoryKey(key: ByteString): boolean {
  return key[0] === historyPrefix[0] && key[1] === historyPrefix[1];
}

/** Splits a range by database, in read order. */
function splitByDatabase({
  start,
  end,
  reverse,
}: StoreRange): (Pick<StoreRange, 'start' | 'end'> & { readonly name: keyof PerDatabase<unknown> })[] {
  const spans = [
    { name: 'main', start: '', end: historyPrefix },
    { name: 'history', start: historyPrefix, end: historyEnd },
    { name: 'main', start: historyEnd, end },
  ] as const;
  const parts = spans.flatMap((span) => {
    const part = { name: span.name, start: maxKey(start, span.start), end: minKey(end, span.end) };
    return part.start < part.end ? [part] : [];
  });
  return reverse ? parts.reverse() : parts;
}

function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, batchBuildPauseMs));
}

function nextTick(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/**
 * Passes a promise's outcome to one of two callbacks. An exception in a callback is not caught and ends the
 * process.
 */
function settleToCallbacks<T>(
  promise: Promise<T>,
  resolved: (value: T) => void,
  rejected: (error: Error) => void,
): void {
  promise.then(
    (value) => setImmediate(resolved, value),
    (error: unknown) => setImmediate(rejected, error instanceof Error ? error : new Error(String(error))),
  );
}

async function directorySizeBytes(path: string): Promise<number> {
  try {
    return (await stat(path)).size;
  } catch {
    // LevelDB removed the file since it was listed.
    return 0;
  }
}

function openError(directory: string, error: unknown): KvorumError {
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
  const reason = cause instanceof Error ? cause.message : String(cause);
  const code = errorCode(cause);
  if (code === 'LEVEL_LOCKED') return directoryInUseError(directory, error);
  if (code === 'LEVEL_CORRUPTION') return corruptStoreError(directory, reason, cause);
  const details = { path: directory, errno: reason };
  return new KvorumError('DISK', `the store in ${directory} cannot be opened: ${reason}`, { details, cause });
}

function errorCode(error: unknown): unknown {
  return error instanceof Error && 'code' in error ? error.code : undefined;
}

function corruptStoreError(directory: string, reason: string, cause: unknown): KvorumError {
  return new KvorumError('CORRUPT', `the store in ${directory} is damaged: ${reason}`, {
    details: { path: directory, store: basename(directory) },
    cause,
  });
}
