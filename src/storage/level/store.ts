// The `OrderedStore` over LevelDB. A shell: here, and not above, promises become callbacks. Must never write
// again after a batch failed (LevelDB itself goes on after a failed append, and what follows may be
// unreadable), never have two batches under way (their order would be undefined), and never answer a batch
// before it and its folder are synced (LevelDB does not sync its folder when it begins a new log file).
//
// History has a LevelDB of its own, in a folder within that of the rest. Its records come in the order of
// their keys and never change, so LevelDB never has to merge them, as it would if each file had both. They
// are durable before the rest of their batch is begun, and removed once the rest is durable that needs them
// no more.
//
// No LevelDB snapshot may be open while a key is overwritten or deleted (snapshot-gate.ts).

import { existsSync } from 'node:fs';
import { mkdir, readdir, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { Level } from 'level';
import { assert } from '../../base/assert.js';
import type { ByteString } from '../../base/bytes.js';
import type { Done } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { HistoryPrefix, OpenStore, StoreOperation, StoreRange, StoreRecord } from '../../kv/store.js';
import { folderInUse } from '../folder/folder-lock.js';
import { findStoreDamage, historyCheckBytesMax } from './check.js';
import { Descriptors, isOutOfDescriptors } from '../disk/descriptors.js';
import { syncFolder } from '../disk/node-disk.js';
import { Batch, lentKey, type Database } from './batch.js';
import { renewGateMarker, wasAlwaysGated } from './gate-marker.js';
import { GatedDatabase } from './gated-database.js';
import { HistoryFrontier } from './history-frontier.js';
import { beginOpening, endOpening } from './opening-note.js';
import { Reclaimer } from './reclaimer.js';

const databaseOptions = {
  keyEncoding: 'buffer',
  valueEncoding: 'buffer',
  compression: false,
  // Of use only for tables beyond the first thousand: those are mapped, and their blocks read in place.
  cacheSize: 8 * 1024 * 1024,
} as const;

/**
 * What LevelDB gathers in memory for one table, and reads from its log again after a crash. More of it means
 * fewer merges, of which history has none.
 */
const writeBufferBytes: Both<number> = { main: 8 * 1024 * 1024, history: 4 * 1024 * 1024 };

const historyPrefix: HistoryPrefix = 'V/';
/** After all keys of history. */
const historyEnd = 'V0';
/** Of history, within the folder of the store. */
const historyFolder = 'history';
/** History is written in pieces of this size. */
const pieceBytes = 1024 * 1024;

/**
 * Tables that a store keeps open where descriptors are plenty, LevelDB's own default: 2 GB of them. Reading
 * one of the others opens it first.
 */
export const storeFilesMax = 1_000;

export interface LevelStoreOptions {
  /** By default some of its own, with none held back. */
  readonly descriptors?: Descriptors;
  /** Tables that it keeps open. Default `storeFilesMax`. */
  readonly filesMax?: number;
}

/** The two databases of a store, or what belongs to each of them. */
interface Both<T> {
  readonly main: T;
  readonly history: T;
}

/** The open databases of a store, and what was found when they were opened. */
interface Opened extends Both<Database> {
  readonly frontier: HistoryFrontier;
  readonly needsRebuild: boolean;
}

/** Longest stretch of putting a batch together before other events are looked at. */
const sliceMs = 2;
/**
 * Pause after each such stretch: nobody waits for most batches, and all members put theirs together at about
 * the same time, …
 */
const restMs = 6;
/** … unless it takes so long that applying may have to wait for it. */
const hurryAfterMs = 1_000;
/** Operations between two looks at the clock. */
const lookAfter = 64;

/** How often the size of an open store is measured: it walks the folder. */
const measureIntervalMs = 5_000;

/**
 * Opens the store in `directory`, making it if it is not there. While it is open no other process can open
 * it. Rejects with `IDENTITY` when another process has it open, `CORRUPT` when LevelDB finds damage, `DISK`
 * otherwise.
 */
export async function openLevelStore(
  directory: string,
  options: LevelStoreOptions = {},
): Promise<LevelStore> {
  const { descriptors = new Descriptors(), filesMax = storeFilesMax } = options;
  let databases: Opened;
  try {
    const open = (): Promise<Opened> => openDatabases(directory, filesMax, descriptors);
    databases = await descriptors.promised(`open the store ${basename(directory)}`, open);
  } catch (error) {
    throw KvorumError.is(error) ? error : openError(directory, error);
  }
  const store = new LevelStore(directory, databases, descriptors);
  await store.measure();
  return store;
}

async function openDatabases(directory: string, filesMax: number, descriptors: Descriptors): Promise<Opened> {
  const historyDirectory = join(directory, historyFolder);
  const damage = (await findStoreDamage(directory)) ?? (await findHistoryDamage(directory, historyDirectory));
  if (damage !== undefined) throw damaged(directory, damage, undefined);
  beginOpening(directory);
  try {
    // First of all, so that its want tells of damage.
    if (!existsSync(historyDirectory)) {
      await mkdir(historyDirectory, { recursive: true });
      await syncedFolder(directory, descriptors);
    }
    const maxOpenFiles = Math.ceil(filesMax / 2);
    const needsRebuild = !(await wasAlwaysGated(directory));
    // It keeps other processes out of both.
    const main = await openDatabase(directory, maxOpenFiles, writeBufferBytes.main);
    let history: Database | undefined;
    try {
      if (!needsRebuild) await renewGateMarker(directory);
      history = await openDatabase(historyDirectory, maxOpenFiles, writeBufferBytes.history);
      return { main, history, frontier: await HistoryFrontier.read(history), needsRebuild };
    } catch (error) {
      await history?.close().catch(() => undefined);
      await main.close().catch(() => undefined);
      throw error;
    }
  } finally {
    endOpening(directory);
  }
}

async function openDatabase(
  directory: string,
  maxOpenFiles: number,
  writeBufferSize: number,
): Promise<Database> {
  // Not before: it opens the folder by itself soon after it was made.
  const database: Database = new Level(directory, { ...databaseOptions, maxOpenFiles, writeBufferSize });
  await database.open();
  return database;
}

async function findHistoryDamage(directory: string, historyDirectory: string): Promise<string | undefined> {
  const hasMain = existsSync(join(directory, 'CURRENT'));
  if (hasMain && !existsSync(historyDirectory)) return `its folder ${historyFolder} is missing`;
  const damage = await findStoreDamage(historyDirectory, historyCheckBytesMax);
  return damage === undefined ? undefined : `in ${historyFolder}, ${damage}`;
}

export class LevelStore implements OpenStore {
  readonly needsRebuild: boolean;
  readonly reclaimer: Reclaimer;
  private readonly directory: string;
  private readonly databases: Both<Database>;
  private readonly gated: Both<GatedDatabase>;
  private readonly frontier: HistoryFrontier;
  private readonly descriptors: Descriptors;
  private readonly batches: Both<Batch> & { readonly removals: Batch };
  private writing = false;
  /** Why nothing more may be written. */
  private poison: KvorumError | undefined;
  private measuredBytes = 0;
  private readonly measuring: NodeJS.Timeout;

  constructor(directory: string, databases: Opened, descriptors: Descriptors) {
    this.directory = directory;
    this.databases = databases;
    this.needsRebuild = databases.needsRebuild;
    this.frontier = databases.frontier;
    const { main, history } = databases;
    this.gated = { main: new GatedDatabase(main), history: new GatedDatabase(history) };
    this.batches = { main: new Batch(main), history: new Batch(history), removals: new Batch(history) };
    this.descriptors = descriptors;
    this.reclaimer = new Reclaimer(main, history);
    this.measuring = setInterval(() => void this.measure(), measureIntervalMs).unref();
  }

  getSync(key: ByteString): Uint8Array | undefined {
    try {
      return this.databaseOf(key).getSync(lentKey(key));
    } catch (error) {
      if (isOutOfDescriptors(error)) return this.getAgain(key);
      throw this.failed('read of', error);
    }
  }

  fetchRange(
    range: StoreRange,
    done: (error: Error | undefined, records: readonly StoreRecord[]) => void,
  ): void {
    settle(
      this.retried('read from the store', () => this.readRange(range)),
      (records) => done(undefined, records),
      (error) => done(this.failed('range read of', error), []),
    );
  }

  fetchMany(
    keys: readonly ByteString[],
    done: (error: Error | undefined, values: readonly (Uint8Array | undefined)[]) => void,
  ): void {
    settle(
      this.retried('read from the store', () => this.getMany(keys)),
      (values) => done(undefined, values),
      (error) => done(this.failed('read of', error), []),
    );
  }

  writeBatch(operations: Iterable<StoreOperation>, done: Done, isAwaited = false): void {
    assert(!this.writing, 'a batch is under way already');
    const poison = this.poison;
    if (poison !== undefined) {
      setImmediate(() => done(poison));
      return;
    }
    this.writing = true;
    const finish = (error: Error | undefined): void => {
      this.writing = false;
      if (error !== undefined) this.poison = this.failed('write to', error);
      done(this.poison);
    };
    settle(
      this.retried('write to the store', () => this.write(operations, isAwaited)),
      () => finish(undefined),
      finish,
    );
  }

  reclaimSpace(freeBytes: number): void {
    this.reclaimer.reclaimNow(freeBytes);
  }

  bytesOnDisk(): number {
    return this.measuredBytes;
  }

  /** Measures what `bytesOnDisk` says. */
  async measure(): Promise<void> {
    let bytes = 0;
    try {
      for (const directory of [this.directory, join(this.directory, historyFolder)]) {
        for (const name of await readdir(directory)) bytes += await sizeOf(join(directory, name));
      }
    } catch {
      // The folder itself cannot be read: what was measured before stands, and the next write will tell.
      return;
    }
    this.measuredBytes = bytes;
  }

  /** The lock on the folder is free afterwards. */
  close(done: Done): void {
    clearInterval(this.measuring);
    const { main, history } = this.databases;
    settle(
      promised(() => history.close()).finally(() => main.close()),
      () => done(undefined),
      (error) => done(this.failed('closing of', error)),
    );
  }

  private databaseOf(key: ByteString): Database {
    return isOfHistory(key) ? this.databases.history : this.databases.main;
  }

  private async readRange(range: StoreRange): Promise<StoreRecord[]> {
    const parts = partsOf(range).map(({ name, start, end }) =>
      this.gated[name].range({ ...range, start, end }),
    );
    return (await Promise.all(parts)).flat().slice(0, range.limit);
  }

  private async getMany(keys: readonly ByteString[]): Promise<(Uint8Array | undefined)[]> {
    // In this order: the history that is read afterwards has every version that a main record refers to.
    const others = await this.gated.main.getMany(keys.filter((key) => !isOfHistory(key)));
    if (others.length === keys.length) return others;
    const versions = await this.gated.history.getMany(keys.filter(isOfHistory));
    let nextOther = 0;
    let nextVersion = 0;
    return keys.map((key) => (isOfHistory(key) ? versions[nextVersion++] : others[nextOther++]));
  }

  /** Put together in slices: it may be large. */
  private async write(operations: Iterable<StoreOperation>, isAwaited: boolean): Promise<void> {
    const { main: batch, history: piece, removals } = this.batches;
    // A try before this one may have ended half way.
    for (const each of [batch, piece, removals]) each.clear();
    let hasHistory = false;
    let overwritesHistory = false;
    const writePiece = (): Promise<void> =>
      overwritesHistory ? this.gated.history.write(piece) : piece.write();
    let count = 0;
    const beganMs = performance.now();
    let sliceBeganMs = beganMs;
    for (const operation of operations) {
      if (++count % lookAfter === 0 && performance.now() - sliceBeganMs >= sliceMs) {
        if (!isAwaited && sliceBeganMs - beganMs < hurryAfterMs) await rest();
        else await nextTurn();
        sliceBeganMs = performance.now();
      }
      if (!isOfHistory(operation.key)) {
        batch.add(operation);
        continue;
      }
      if (operation.type === 'delete') {
        removals.add(operation);
        const frontierRecord = this.frontier.recordOfDeletion(operation.key);
        if (frontierRecord !== undefined) removals.add(frontierRecord);
        this.reclaimer.noteDeletion(operation.key);
        continue;
      }
      hasHistory = true;
      if (!this.frontier.advance(operation.key)) overwritesHistory = true;
      piece.add(operation);
      if (piece.bytes >= pieceBytes) await writePiece();
    }
    await writePiece();
    if (hasHistory) await syncedFolder(join(this.directory, historyFolder), this.descriptors);
    await this.gated.main.write(batch);
    await syncedFolder(this.directory, this.descriptors);
    if (removals.bytes === 0) return;
    await this.gated.history.write(removals);
    await syncedFolder(join(this.directory, historyFolder), this.descriptors);
    this.reclaimer.deletionsWritten();
  }

  private getAgain(key: ByteString): Uint8Array | undefined {
    const read = (): Uint8Array | undefined => this.databaseOf(key).getSync(lentKey(key));
    try {
      return this.descriptors.sync('read from the store', read);
    } catch (error) {
      throw this.failed('read of', error);
    }
  }

  /** What fails for want of a descriptor is begun again, and nothing else. */
  private async retried<T>(action: string, begin: () => Promise<T>): Promise<T> {
    try {
      return await begin();
    } catch (error) {
      if (!isOutOfDescriptors(error)) throw error;
      return await this.descriptors.promised(action, begin);
    }
  }

  private failed(action: string, cause: unknown): KvorumError {
    if (KvorumError.is(cause)) return cause;
    const reason = cause instanceof Error ? cause.message : String(cause);
    if (codeOf(cause) === 'LEVEL_CORRUPTION') return damaged(this.directory, reason, cause);
    const details = { path: this.directory, errno: reason };
    return new KvorumError('DISK', `${action} the store in ${this.directory} failed: ${reason}`, {
      details,
      cause,
    });
  }
}

function larger(a: ByteString, b: ByteString): ByteString {
  return a > b ? a : b;
}

function smaller(a: ByteString, b: ByteString): ByteString {
  return a < b ? a : b;
}

function isOfHistory(key: ByteString): boolean {
  return key[0] === historyPrefix[0] && key[1] === historyPrefix[1];
}

/** The parts of a range by the database that has them, in the order in which they are read. */
function partsOf({
  start,
  end,
  reverse,
}: StoreRange): (Pick<StoreRange, 'start' | 'end'> & { readonly name: keyof Both<unknown> })[] {
  const spans = [
    { name: 'main', start: '', end: historyPrefix },
    { name: 'history', start: historyPrefix, end: historyEnd },
    { name: 'main', start: historyEnd, end },
  ] as const;
  const parts = spans.flatMap((span) => {
    const part = { name: span.name, start: larger(start, span.start), end: smaller(end, span.end) };
    return part.start < part.end ? [part] : [];
  });
  return reverse ? parts.reverse() : parts;
}

function syncedFolder(directory: string, descriptors: Descriptors): Promise<void> {
  return new Promise((resolve, reject) => {
    const done: Done = (error) => (error === undefined ? resolve() : reject(error));
    syncFolder(directory, directory, done, descriptors);
  });
}

function rest(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, restMs));
}

function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** LevelDB throws at once when it is closed already; callers hear of every failure in one way. */
function promised<T>(begin: () => Promise<T>): Promise<T> {
  try {
    return begin();
  } catch (error) {
    return Promise.reject(error instanceof Error ? error : new Error(String(error)));
  }
}

/** Hands a promise's end to one of two callbacks. What they throw is not caught here and ends the process. */
function settle<T>(
  promise: Promise<T>,
  resolved: (value: T) => void,
  rejected: (error: Error) => void,
): void {
  promise.then(
    (value) => setImmediate(resolved, value),
    (error: unknown) => setImmediate(rejected, error instanceof Error ? error : new Error(String(error))),
  );
}

async function sizeOf(path: string): Promise<number> {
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
  const code = codeOf(cause);
  if (code === 'LEVEL_LOCKED') return folderInUse(directory, error);
  if (code === 'LEVEL_CORRUPTION') return damaged(directory, reason, cause);
  const details = { path: directory, errno: reason };
  return new KvorumError('DISK', `the store in ${directory} cannot be opened: ${reason}`, { details, cause });
}

function codeOf(error: unknown): unknown {
  return error instanceof Error && 'code' in error ? error.code : undefined;
}

function damaged(directory: string, reason: string, cause: unknown): KvorumError {
  return new KvorumError('CORRUPT', `the store in ${directory} is damaged: ${reason}`, {
    details: { path: directory, store: basename(directory) },
    cause,
  });
}
