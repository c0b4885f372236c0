// Wraps the LevelDB calls that take a snapshot or overwrite a key, so that they all pass through the
// database's `SnapshotGate`. No other code may read a page or call `getMany` on a database that is in
// use.

import type { ByteString } from '../../base/bytes.js';
import type { StoreRange, StoreRecord } from '../../kv/store.js';
import type { DescriptorReserve } from '../disk/descriptors.js';
import { toReusedKeyBuffer, type Batch } from './batch.js';
import { reopenDatabase, type Database } from './database.js';
import type { HistoryScanner } from './history-scanner.js';
import type { KnownSpans } from './known-spans.js';
import { readPage } from './pages.js';
import { RangeReader, type RangeSource } from './range-reader.js';
import { readThreads } from './read-threads.js';
import { getProcessDiskReadCount, getThreadDiskReadCount, SlowReadDetector } from './slow-reads.js';
import { SnapshotGate, SnapshotOverlapChecker } from './snapshot-gate.js';
import { openStandby, removeStandby } from './standby.js';

export class GatedDatabase {
  private readonly database: Database;
  private readonly rangeReader: RangeReader | undefined;
  private readonly snapshotGate = new SnapshotGate();
  private readonly overlapChecker = new SnapshotOverlapChecker();
  private readonly slowReads = new SlowReadDetector({
    nowMs: () => performance.now(),
    diskReadCount: getProcessDiskReadCount,
    threadDiskReadCount: getThreadDiskReadCount,
  });
  /** Set while the database is being reopened. */
  private standbyDatabase: Database | undefined;

  /** With `knownSpans`, range reads avoid deleted keys. Every batch of the database must then report to them. */
  constructor(database: Database, knownSpans?: KnownSpans) {
    this.database = database;
    const source: RangeSource = {
      readPage: (range) => readPage(database, range),
      getMany: (keys) => readMany(database, keys),
      nowMs: () => performance.now(),
      workTimeMs: otherThreadsCpuTimeMs,
    };
    this.rangeReader = knownSpans === undefined ? undefined : new RangeReader(source, knownSpans);
  }

  /** Whether `getSync` has recently waited for the disk. */
  get isSlow(): boolean {
    return this.slowReads.isSlow;
  }

  getSync(key: ByteString): Uint8Array | undefined {
    const startedMs = performance.now();
    const value = (this.standbyDatabase ?? this.database).getSync(toReusedKeyBuffer(key));
    this.slowReads.recordRead(performance.now() - startedMs, value?.length ?? 0);
    return value;
  }

  range(range: StoreRange): Promise<StoreRecord[]> {
    return this.withSnapshot(() => this.rangeReader?.read(range) ?? readPage(this.database, range));
  }

  /** Like `range`, but through the scanner where it can serve the page. */
  scan(scanner: HistoryScanner, range: StoreRange): Promise<StoreRecord[]> {
    return this.withSnapshot(async () => (await scanner.readPage(range)) ?? readPage(this.database, range));
  }

  async getMany(keys: readonly ByteString[]): Promise<(Uint8Array | undefined)[]> {
    if (keys.length === 0) return [];
    return await this.withSnapshot(() => readMany(this.database, keys));
  }

  /** Writes the batch once no snapshot is open. New snapshots wait until it is durable. */
  async write(batch: Batch): Promise<void> {
    if (batch.bytes === 0) return;
    const release = await new Promise<() => void>((admitted) => this.snapshotGate.write(admitted));
    try {
      this.overlapChecker.onWriteStarted();
      await batch.write();
    } finally {
      this.overlapChecker.onWriteFinished();
      release();
    }
  }

  /**
   * Reopens a database that rejects writes after a failed compaction. Meanwhile `getSync` reads a copy, and
   * other reads wait.
   */
  async reopen(descriptors: DescriptorReserve): Promise<void> {
    const { location } = this.database;
    const release = await new Promise<() => void>((admitted) => this.snapshotGate.write(admitted));
    try {
      this.standbyDatabase = await descriptors.retryAsync('copy the store', () => openStandby(location));
      await descriptors.retryAsync('reopen the store', () => reopenDatabase(this.database));
    } finally {
      const { standbyDatabase } = this;
      this.standbyDatabase = undefined;
      release();
      await standbyDatabase?.close();
      await descriptors.retryAsync('remove the copy of the store', () => removeStandby(location));
    }
  }

  /** Runs `read` through the gate. `read` must close its snapshot before its promise settles. */
  private async withSnapshot<T>(read: () => Promise<T>): Promise<T> {
    const release = await new Promise<() => void>((admitted) => this.snapshotGate.read(admitted));
    try {
      this.overlapChecker.onSnapshotOpened();
      return await read().finally(() => this.overlapChecker.onSnapshotClosed());
    } finally {
      release();
    }
  }
}

function readMany(database: Database, keys: readonly ByteString[]): Promise<(Uint8Array | undefined)[]> {
  const buffers = keys.map((key) => Buffer.from(key, 'latin1'));
  return readThreads.run(() => database.getMany(buffers));
}

/** The CPU time of the process without that of this thread. */
function otherThreadsCpuTimeMs(): number {
  const all = process.cpuUsage();
  const own = process.threadCpuUsage();
  return (all.user + all.system - own.user - own.system) / 1_000;
}
