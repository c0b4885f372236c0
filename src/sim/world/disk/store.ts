// A simulated ordered store (src/kv/store.ts) with exactly the guarantees of LevelDB writing one synced batch
// at a time. It outlives the processes that use it. Completed batches survive a crash. The batch in flight
// may be lost, survive with or without its history deletions, or leave only a prefix of its history records.
// Reads may or may not see that batch.
//
// As in classic-level, every fetch holds a LevelDB snapshot until it completes. Fetches and batches pass
// through the real store's gates (storage/leveldb/snapshot-gate.ts), which keep them apart, and an assertion
// fails if a key is overwritten or deleted while a snapshot is open.

import { assert, assertNever } from '../../../base/assert.js';
import { lowerBound, type ByteString } from '../../../base/bytes.js';
import type { DoneCallback } from '../../../base/env.js';
import { kibibyte } from '../../../base/settings.js';
import {
  truncatePage,
  type HistoryPrefix,
  type ClosableStore,
  type StoreOperation,
  type StoreRange,
  type StoreRecord,
} from '../../../kv/store.js';
import { SnapshotGate, SnapshotOverlapChecker, type GatedOperation } from '../../../storage/leveldb/snapshot-gate.js';
import { HashRng } from '../hash-rng.js';
import type { Scheduler } from '../scheduler.js';
import { latencyUsMax } from './disk.js';
import { diskError } from './directories.js';
import { SortedKeys } from './sorted-keys.js';
import type { VirtualProcess } from '../machine/process.js';

const historyPrefix: HistoryPrefix = 'V/';

export interface StoreTimes {
  readonly readUsMean: number;
  readonly batchUsMin: number;
  readonly batchUsMean: number;
  /** Reads are slow only during a slow-disk fault, and never in random periods. */
  readonly hasSteadyReads?: boolean;
}

export interface HistoryCosts {
  readonly writeMsPerKiB: number;
  readonly deleteMsPerKiB: number;
}

const historyPrefixEnd = 'V0';

/** The share of stores whose reads are slow about half of the time, and how often that may change. */
const slowStoreProbability = 0.25;
const slowPeriodUs = 70_000;

/** One of the two LevelDB databases of a store, as one process has opened it. */
interface VirtualDatabase {
  readonly snapshotGate: SnapshotGate;
  readonly overlapChecker: SnapshotOverlapChecker;
}

type Databases = Readonly<Record<'main' | 'history', VirtualDatabase>>;

interface InFlightBatch {
  readonly operations: readonly StoreOperation[];
  /** Set once the batch is visible: the values that it replaced, oldest first. */
  undoLog: { readonly key: ByteString; readonly value: Uint8Array | undefined }[] | undefined;
}

export class VirtualStore {
  private readonly scheduler: Scheduler;
  private readonly times: StoreTimes;
  private readonly rng: HashRng;
  /** One bit for each of 32 recurring periods: whether reads are slow in it. */
  private readonly slowReadPeriodBitmask: number;
  private readonly values = new Map<ByteString, Uint8Array>();
  private readonly keys = new SortedKeys();
  /** The highest key of history that the store has ever held. */
  private highestHistoryKey: ByteString = '';
  private inFlightBatch: InFlightBatch | undefined;
  /** Set while `close` waits for the batch in flight. */
  private onIdle: (() => void) | undefined;
  /** Fault: the next batch fails; it may have been written or not. */
  failNextBatch = false;
  /** Fault: work is slower by this factor, 1 or more. */
  slowdownFactor = 1;
  /** Fault: nothing completes before this moment. Microseconds of virtual time. */
  stuckUntilUs = 0;
  /** Fault: the extra time that a batch takes for history. */
  historyCosts: () => HistoryCosts | undefined = () => undefined;
  rangeReadMs: () => number = () => 0;
  /** Called before each batch, so that the simulator can crash a process just before one. */
  beforeSideEffect: () => void = () => undefined;
  /** Called with each record of history that a batch removes. */
  onHistoryRemoved: (record: StoreRecord) => void = () => undefined;

  constructor(scheduler: Scheduler, seed: number, name: string, times: StoreTimes) {
    this.scheduler = scheduler;
    this.times = times;
    this.rng = new HashRng(seed, `store ${name}`);
    const slowness = new HashRng(seed, `slow reads ${name}`);
    const hasSlowPeriods = times.hasSteadyReads !== true && slowness.chance(slowStoreProbability);
    this.slowReadPeriodBitmask = hasSlowPeriods ? Math.floor(slowness.fraction() * 2 ** 32) : 0;
  }

  /** The store as `process` sees it. */
  attach(process: VirtualProcess): ClosableStore {
    let isOpen = true;
    const open = (): void => assert(isOpen, 'the store is used after it was closed');
    const databases: Databases = { main: newDatabase(), history: newDatabase() };
    const { main, history } = databases;
    return {
      getSync: (key) => {
        open();
        return this.values.get(key);
      },
      isSlow: (key) => !isOpen || this.isSlow(key),
      // A scan that continues after `close` gets an error instead of failing an assertion.
      fetchRange: (range, done) => {
        const used = [];
        if (range.start < historyPrefix || range.end > historyPrefixEnd) used.push(main);
        if (range.start < historyPrefixEnd && range.end > historyPrefix) used.push(history);
        this.readWithSnapshots(process, used, () => {
          const records = isOpen ? this.range(range) : [];
          const error = isOpen ? undefined : closedError();
          const deliver = (): void => done(error, records);
          const delayUs = 1_000 * this.rangeReadMs();
          return delayUs === 0 ? deliver : () => void this.scheduler.schedule(delayUs, 'store', process, deliver);
        });
      },
      fetchMany: (keys, done) => {
        const used = [];
        if (!keys.every(isHistoryKey)) used.push(main);
        if (keys.some(isHistoryKey)) used.push(history);
        this.readWithSnapshots(process, used, () => {
          const values = isOpen ? keys.map((key) => this.values.get(key)) : [];
          const error = isOpen ? undefined : closedError();
          return () => done(error, values);
        });
      },
      writeBatch: (operations, done) => {
        open();
        this.writeBatch(process, databases, operations, done);
      },
      bytesOnDisk: () => this.values.size * 64,
      close: (done) => {
        open();
        isOpen = false;
        this.whenIdle(() => this.afterLatency(process, this.times.readUsMean, () => done(undefined)));
      },
    };
  }

  /** Simulates the crash of the process that uses the store, and settles its batch in flight. */
  crash(): void {
    const batch = this.inFlightBatch;
    this.inFlightBatch = undefined;
    this.onIdle = undefined;
    if (batch !== undefined) this.decideBatchAfterCrash(batch);
  }

  /** Decides at random whether the batch was written and, if not, how many of its history records were. */
  private decideBatchAfterCrash(batch: InFlightBatch): void {
    const roll = this.rng.fraction();
    const history = batch.operations.filter(({ key }) => key.startsWith(historyPrefix));
    if (roll < 0.5) {
      if (batch.undoLog === undefined) this.applyBatch(batch);
      // History deletions are written last and atomically, so they can be lost separately.
      if (roll < 0.25) this.restoreDeletedHistory(batch);
      return;
    }
    this.revertBatch(batch);
    // Keep a prefix of the history records, with each length about equally likely.
    const left = Math.floor((roll - 0.5) * 2 * (history.length + 2)) - 1;
    for (const operation of history.slice(0, Math.max(0, left))) {
      if (operation.type === 'put') this.setOrDelete(operation.key, new Uint8Array(operation.value));
    }
  }

  /** Fault: silently flips one bit of a value. Returns false if there is no such byte. */
  flipBit(key: ByteString, offset: number, bit: number): boolean {
    const byte = this.values.get(key)?.[offset];
    if (byte === undefined) return false;
    const corrupted = new Uint8Array(this.values.get(key) ?? []);
    corrupted[offset] = byte ^ (1 << bit);
    this.values.set(key, corrupted);
    return true;
  }

  /** Fault: replaces the store's contents with these records. Call only while no process runs. */
  replace(records: readonly StoreRecord[]): void {
    this.values.clear();
    this.keys.clear();
    for (const { key, value } of records) this.setOrDelete(key, value);
  }

  /** All records, ascending. */
  records(): StoreRecord[] {
    return this.keys.ascending.map((key) => ({ key, value: this.values.get(key) as Uint8Array }));
  }

  /**
   * Simulates a read that holds a snapshot of each database in `used`. `read` runs once the snapshots are
   * open, and returns a function that delivers the result after the read latency.
   */
  private readWithSnapshots(process: VirtualProcess, used: readonly VirtualDatabase[], read: () => () => void): void {
    awaitSnapshotGates(used, 'read', (release) => {
      for (const { overlapChecker } of used) overlapChecker.onSnapshotOpened();
      const deliver = read();
      this.afterLatency(process, this.times.readUsMean, () => {
        for (const { overlapChecker } of used) overlapChecker.onSnapshotClosed();
        release();
        deliver();
      });
    });
  }

  /** Reads are slow during a slow-disk fault, and in random periods, separately for each database. */
  private isSlow(key: ByteString): boolean {
    if (this.slowdownFactor > 1) return true;
    const period = Math.floor(this.scheduler.nowUs / slowPeriodUs) + (isHistoryKey(key) ? 16 : 0);
    return ((this.slowReadPeriodBitmask >>> (period % 32)) & 1) === 1;
  }

  /** Calls `action` when no batch is in flight. */
  private whenIdle(action: () => void): void {
    if (this.inFlightBatch === undefined) action();
    else this.onIdle = action;
  }

  private writeBatch(
    process: VirtualProcess,
    { main, history }: Databases,
    operations: Iterable<StoreOperation>,
    done: DoneCallback,
  ): void {
    this.beforeSideEffect();
    if (!process.canCauseSideEffects) return;
    assert(this.inFlightBatch === undefined, 'a second batch was started while one was in flight');
    const inFlightBatch: InFlightBatch = { operations: [...operations], undoLog: undefined };
    this.inFlightBatch = inFlightBatch;
    const changesHistory = inFlightBatch.operations.some(
      ({ type, key }) => isHistoryKey(key) && (type === 'delete' || key <= this.highestHistoryKey),
    );
    const used = changesHistory ? [main, history] : [main];
    awaitSnapshotGates(used, 'write', (release) => {
      for (const { overlapChecker } of used) overlapChecker.onWriteStarted();
      const costUs = this.historyCostUs(inFlightBatch.operations);
      if (this.rng.chance(0.5)) this.applyBatch(inFlightBatch);
      const finished: DoneCallback = (error) => {
        for (const { overlapChecker } of used) overlapChecker.onWriteFinished();
        release();
        done(error);
      };
      const { batchUsMin, batchUsMean } = this.times;
      this.afterLatency(process, batchUsMean, () => this.completeBatch(inFlightBatch, finished), batchUsMin + costUs);
    });
  }

  private historyCostUs(operations: readonly StoreOperation[]): number {
    const costs = this.historyCosts();
    if (costs === undefined) return 0;
    let costMs = 0;
    for (const operation of operations) {
      if (!isHistoryKey(operation.key)) continue;
      if (operation.type === 'put') costMs += costs.writeMsPerKiB * operation.value.length;
      else costMs += costs.deleteMsPerKiB * (this.values.get(operation.key)?.length ?? 0);
    }
    return (1_000 * costMs) / kibibyte;
  }

  /** Completes the batch, and then a pending `close`. A failed batch is settled as after a crash. */
  private completeBatch(batch: InFlightBatch, done: DoneCallback): void {
    this.inFlightBatch = undefined;
    const fails = this.failNextBatch;
    this.failNextBatch = false;
    if (fails) this.decideBatchAfterCrash(batch);
    else if (batch.undoLog === undefined) this.applyBatch(batch);
    done(fails ? diskError('EIO', 'write a batch to', 'the store') : undefined);
    const { onIdle } = this;
    this.onIdle = undefined;
    onIdle?.();
  }

  private applyBatch(batch: InFlightBatch): void {
    batch.undoLog = [];
    for (const operation of batch.operations) {
      const { key } = operation;
      batch.undoLog.push({ key, value: this.values.get(key) });
      switch (operation.type) {
        case 'put':
          // Copied: the writer may reuse its buffers once the batch is done.
          this.setOrDelete(key, new Uint8Array(operation.value));
          break;
        case 'delete': {
          const value = this.values.get(key);
          if (value !== undefined && key.startsWith(historyPrefix)) this.onHistoryRemoved({ key, value });
          this.setOrDelete(key, undefined);
          break;
        }
        default:
          return assertNever(operation);
      }
    }
  }

  /** Restores the history records that the batch deleted. */
  private restoreDeletedHistory({ undoLog = [] }: InFlightBatch): void {
    for (const { key, value } of undoLog) {
      if (value !== undefined && key.startsWith(historyPrefix) && !this.values.has(key)) this.setOrDelete(key, value);
    }
  }

  private revertBatch(batch: InFlightBatch): void {
    for (const { key, value } of (batch.undoLog ?? []).reverse()) this.setOrDelete(key, value);
  }

  private setOrDelete(key: ByteString, value: Uint8Array | undefined): void {
    const known = this.values.has(key);
    if (key > this.highestHistoryKey && isHistoryKey(key)) this.highestHistoryKey = key;
    if (value !== undefined) {
      this.values.set(key, value);
      if (!known) this.keys.add(key);
    } else if (known) {
      this.values.delete(key);
      this.keys.delete(key);
    }
  }

  private range(range: StoreRange): readonly StoreRecord[] {
    return selectRange(this.keys.ascending, this.values, range);
  }

  private afterLatency(process: VirtualProcess, meanUs: number, action: () => void, minUs = 5): void {
    const delayUs = (minUs - Math.log(1 - this.rng.fraction()) * meanUs) * this.slowdownFactor;
    const stuckUs = this.stuckUntilUs - this.scheduler.nowUs;
    this.scheduler.schedule(Math.max(stuckUs, Math.min(latencyUsMax, delayUs)), 'store', process, action);
  }
}

function newDatabase(): VirtualDatabase {
  return { snapshotGate: new SnapshotGate(), overlapChecker: new SnapshotOverlapChecker() };
}

function isHistoryKey(key: ByteString): boolean {
  return key.startsWith(historyPrefix);
}

/**
 * Calls `start` once the gate of every database in `used` has admitted the access. Every caller lists the
 * main database first, so callers cannot deadlock.
 */
function awaitSnapshotGates(used: readonly VirtualDatabase[], access: 'read' | 'write', start: GatedOperation): void {
  const [first, ...others] = used;
  if (first === undefined) return start(() => undefined);
  first.snapshotGate[access]((releaseFirst) => {
    awaitSnapshotGates(others, access, (releaseOthers) => {
      start(() => {
        releaseOthers();
        releaseFirst();
      });
    });
  });
}

function closedError(): Error {
  return diskError('EBADF', 'read', 'the store, which is closed');
}

/** The records of a range; `keys` are those of `values`, ascending. */
function selectRange(
  keys: readonly ByteString[],
  values: ReadonlyMap<ByteString, Uint8Array>,
  { start, end, limit, reverse, bytesMax }: StoreRange,
): readonly StoreRecord[] {
  const first = lowerBound(keys, start);
  const last = lowerBound(keys, end);
  const from = reverse ? Math.max(first, last - limit) : first;
  const to = reverse ? last : Math.min(last, first + limit);
  const found = keys.slice(from, Math.max(from, to));
  if (reverse) found.reverse();
  const records = found.map((key) => ({ key, value: values.get(key) as Uint8Array }));
  return truncatePage(records, bytesMax);
}
