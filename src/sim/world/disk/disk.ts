// The disk of a virtual machine. It outlives processes, each of which gets its own handle. Operations take
// virtual time: a write reaches the page cache when it completes, and a sync covers the writes completed
// before it was called. A process crash keeps the page cache. A power loss keeps durable data and a random
// part of the rest.

import type { Disk, DiskFile, DoneCallback } from '../../../base/env.js';
import { concatBytes } from '../../../base/bytes.js';
import { HashRng } from '../hash-rng.js';
import type { Scheduler } from '../scheduler.js';
import { sectorBytes, type SurvivingWrites, type VirtualFile } from './file.js';
import { diskError, type SurvivingDirEntries, VirtualDirectories } from './directories.js';
import type { VirtualProcess } from '../machine/process.js';

export interface DiskTimes {
  /** Latencies in microseconds: a minimum, plus an exponentially distributed part with this mean. */
  readonly writeUsMin: number;
  readonly writeUsMean: number;
  readonly syncUsMin: number;
  readonly syncUsMean: number;
  /** The sector size: the unit of atomic writes. Default 512. */
  readonly unitBytes?: number;
  /** Whether a crash may leave a sector partly written. Default false. */
  readonly tearsUnits?: boolean;
}

/** How a machine goes down. `kill` ends only the process, so the page cache survives. */
export type DiskCrash =
  | { readonly kind: 'kill' }
  | { readonly kind: 'power'; readonly unsynced: SurvivingWrites; readonly entries: SurvivingDirEntries };

interface InFlightWrite {
  readonly file: VirtualFile;
  readonly offset: number;
  /** Copied only when the write completes, so a writer that reuses the buffers early corrupts its file. */
  readonly parts: readonly Uint8Array[];
}

/** Caps the latency of a slow disk, so that operations started before healing complete soon after it. */
export const latencyUsMax = 3_000_000;

export class VirtualDisk {
  private readonly scheduler: Scheduler;
  private readonly times: DiskTimes;
  private readonly rng: HashRng;
  directories: VirtualDirectories;
  private readonly inFlightWrites = new Set<InFlightWrite>();
  /** Fault: work is slower by this factor, 1 or more. */
  slowdownFactor = 1;
  /** Fault: nothing completes before this moment. Microseconds of virtual time. */
  stuckUntilUs = 0;
  /** Fault: the next sync fails with EIO, and its data never reaches the disk. */
  failNextSync = false;
  /** Fault: the next write fails with EIO after writing nothing, or only its first part. */
  failNextWrite: 'none' | 'part' | undefined;
  /** Fault: the next read fails with EIO. */
  failNextRead = false;
  /** Fault: with probability `chance`, an operation takes `spikeUs` longer. */
  latencySpikes: { readonly chance: number; readonly spikeUs: number } | undefined;
  /** Size of the file system in bytes. */
  capacityBytes = Number.POSITIVE_INFINITY;
  /** Called before each mutating operation, so that the simulator can crash a process between two of them. */
  beforeSideEffect: () => void = () => undefined;

  constructor(scheduler: Scheduler, seed: number, name: string, times: DiskTimes) {
    this.scheduler = scheduler;
    this.times = times;
    this.rng = new HashRng(seed, `disk ${name}`);
    this.directories = this.newDirectories();
  }

  /** The disk as `process` sees it. */
  attach(process: VirtualProcess): Disk {
    return new ProcessDisk(this, process);
  }

  /** Applies the effects of a process kill or power loss. */
  crash(crash: DiskCrash): void {
    for (const { file, offset, parts } of this.inFlightWrites) {
      if (crash.kind === 'kill') file.writeRandomPrefix(offset, concatBytes(parts), this.rng);
      else file.write(offset, concatBytes(parts));
    }
    this.inFlightWrites.clear();
    if (crash.kind === 'kill') return;
    this.directories.losePower(crash.entries, this.rng);
    for (const file of this.directories.files()) file.losePower(crash.unsynced, this.rng);
  }

  usedBytes(): number {
    let bytes = 0;
    for (const file of this.directories.files()) bytes += file.size;
    return bytes;
  }

  freeBytes(): number {
    return Math.max(0, this.capacityBytes - this.usedBytes());
  }

  /** Fault: erases the disk. Call only while no process runs. */
  wipe(): void {
    this.directories = this.newDirectories();
  }

  /**
   * Returns a copy of the disk's current contents, including the page cache. Everything in the copy is
   * durable.
   */
  copy(): VirtualDirectories {
    return this.directories.copy();
  }

  /** Fault: rolls the disk back to the copy. Call only while no process runs. */
  restore(copy: VirtualDirectories): void {
    this.directories = copy.copy();
  }

  /**
   * Throws `DISK` if the write exceeds the free space or `failNextWrite` is set, which it clears. The part
   * that fits, or that precedes the failure, is written.
   */
  checkWrite(file: VirtualFile, path: string, offset: number, parts: readonly Uint8Array[]): void {
    const fault = this.failNextWrite;
    if (fault === undefined && this.capacityBytes === Infinity) return;
    this.failNextWrite = undefined;
    const bytes = concatBytes(parts);
    if (fault === 'part') file.write(offset, bytes.subarray(0, bytes.length >> 1));
    if (fault !== undefined) throw diskError('EIO', 'write', path);
    const end = offset + bytes.length;
    const free = this.freeBytes();
    if (end - file.size <= free) return;
    const fitting = Math.max(0, file.size + free - offset);
    if (fitting > 0) file.write(offset, bytes.subarray(0, fitting));
    throw diskError('ENOSPC', 'write', path);
  }

  /** Throws `DISK` if `failNextRead` is set, and clears it. */
  checkRead(path: string): void {
    if (!this.failNextRead) return;
    this.failNextRead = false;
    throw diskError('EIO', 'read', path);
  }

  /** Makes the writes before `mark` durable, or throws `DISK` if `failNextSync` is set. */
  sync(file: VirtualFile, path: string, mark: number): void {
    if (this.failNextSync) {
      this.failNextSync = false;
      file.dropPendingWrites();
      throw diskError('EIO', 'sync', path);
    }
    file.syncUpTo(mark);
  }

  /** Tracks a write until the returned function is called, so that a crash in between can tear it. */
  beginWrite(file: VirtualFile, offset: number, parts: readonly Uint8Array[]): () => void {
    const write: InFlightWrite = { file, offset, parts };
    this.inFlightWrites.add(write);
    return () => {
      this.inFlightWrites.delete(write);
      file.write(offset, concatBytes(parts));
    };
  }

  /** Runs `action` in `process` after the latency of this kind of operation. */
  afterLatency(sort: 'read' | 'write' | 'sync', process: VirtualProcess, action: () => void): void {
    const { writeUsMin, writeUsMean, syncUsMin, syncUsMean } = this.times;
    const [min, mean] = sort === 'sync' ? [syncUsMin, syncUsMean] : [writeUsMin, writeUsMean];
    const exponential = -Math.log(1 - this.rng.fraction()) * mean;
    const { latencySpikes } = this;
    const spikeUs = latencySpikes !== undefined && this.rng.chance(latencySpikes.chance) ? latencySpikes.spikeUs : 0;
    const delayUs = Math.min(latencyUsMax, (min + exponential) * this.slowdownFactor + spikeUs);
    const stuckUs = this.stuckUntilUs - this.scheduler.nowUs;
    this.scheduler.schedule(Math.max(delayUs, stuckUs), 'disk', process, action);
  }

  private newDirectories(): VirtualDirectories {
    const { unitBytes, tearsUnits } = this.times;
    return new VirtualDirectories({ unitBytes: unitBytes ?? sectorBytes, tearsUnits: tearsUnits ?? false });
  }
}

/** One process's handle to the disk. After the process crashes, changes fail and nothing completes. */
class ProcessDisk implements Disk {
  private readonly disk: VirtualDisk;
  private readonly process: VirtualProcess;

  constructor(disk: VirtualDisk, process: VirtualProcess) {
    this.disk = disk;
    this.process = process;
  }

  openSync(path: string, options: { create: boolean }): DiskFile {
    if (options.create) {
      this.beginSideEffect('create', path);
      return new ProcessFile(this.disk, this.process, path, this.disk.directories.create(path));
    }
    const file = this.disk.directories.file(path);
    if (file === undefined) throw diskError('ENOENT', 'open', path);
    return new ProcessFile(this.disk, this.process, path, file);
  }

  createZeroed(
    path: string,
    bytes: number,
    done: (error: Error | undefined, file: DiskFile | undefined) => void,
  ): void {
    const file = captureResult(() => {
      const opened = this.openSync(path, { create: true });
      return { opened, inode: this.disk.directories.file(path) as VirtualFile };
    });
    this.disk.afterLatency('sync', this.process, () => {
      const filled = captureResult(() => {
        const { opened, inode } = file();
        this.beginSideEffect('write', path);
        const zeros = new Uint8Array(bytes);
        this.disk.checkWrite(inode, path, 0, [zeros]);
        inode.write(0, zeros);
        this.disk.sync(inode, path, inode.totalWriteCount());
        return opened;
      });
      callBackWithResult(filled, done);
    });
  }

  existsSync(path: string): boolean {
    return this.disk.directories.exists(path);
  }

  listSync(directory: string): string[] {
    return this.disk.directories.list(directory);
  }

  makeDirectorySync(directory: string): void {
    this.beginSideEffect('mkdir', directory);
    this.disk.directories.makeDirectory(directory);
  }

  renameSync(from: string, to: string): void {
    this.beginSideEffect('rename', from);
    this.disk.directories.rename(from, to);
  }

  removeSync(path: string): void {
    this.beginSideEffect('unlink', path);
    this.disk.directories.remove(path);
  }

  syncDirectorySync(directory: string): void {
    this.beginSideEffect('sync', directory);
    this.disk.directories.syncUpTo(directory, this.disk.directories.totalChangeCount(directory));
  }

  syncDirectory(directory: string, done: DoneCallback): void {
    const mark = captureResult(() => this.disk.directories.totalChangeCount(directory));
    this.disk.afterLatency('sync', this.process, () => {
      const synced = captureResult(() => {
        this.beginSideEffect('sync', directory);
        this.disk.directories.syncUpTo(directory, mark());
      });
      callBackWithResult(synced, done);
    });
  }

  freeBytes(done: (error: Error | undefined, bytes: number) => void): void {
    this.disk.afterLatency('read', this.process, () => done(undefined, this.disk.freeBytes()));
  }

  private beginSideEffect(action: string, path: string): void {
    this.disk.beforeSideEffect();
    if (!this.process.canCauseSideEffects) throw diskError('EIO', action, path);
  }
}

class ProcessFile implements DiskFile {
  readonly path: string;
  private readonly disk: VirtualDisk;
  private readonly process: VirtualProcess;
  private readonly file: VirtualFile;
  private isClosed = false;

  constructor(disk: VirtualDisk, process: VirtualProcess, path: string, file: VirtualFile) {
    this.disk = disk;
    this.process = process;
    this.path = path;
    this.file = file;
  }

  sizeSync(): number {
    this.checkOpen('stat');
    return this.file.size;
  }

  readSync(offset: number, length: number): Uint8Array {
    this.checkOpen('read');
    this.disk.checkRead(this.path);
    return this.file.read(offset, length);
  }

  read(offset: number, length: number, done: (error: Error | undefined, bytes: Uint8Array) => void): void {
    this.checkOpen('read');
    this.disk.afterLatency('read', this.process, () => {
      const read = captureResult(() => {
        this.disk.checkRead(this.path);
        return this.file.read(offset, length);
      });
      callBackWithResult(read, (error, bytes) => done(error, bytes ?? new Uint8Array(0)));
    });
  }

  write(offset: number, parts: readonly Uint8Array[], done: DoneCallback): void {
    this.checkOpen('write');
    this.disk.beforeSideEffect();
    if (!this.process.canCauseSideEffects) return;
    const checked = captureResult(() => {
      this.disk.checkWrite(this.file, this.path, offset, parts);
      return this.disk.beginWrite(this.file, offset, parts);
    });
    this.disk.afterLatency('write', this.process, () => {
      callBackWithResult(
        captureResult(() => checked()()),
        done,
      );
    });
  }

  writeSync(offset: number, bytes: Uint8Array): void {
    this.checkOpen('write');
    this.beginSideEffect('write');
    this.disk.checkWrite(this.file, this.path, offset, [bytes]);
    this.file.write(offset, bytes);
  }

  sync(done: DoneCallback): void {
    this.checkOpen('sync');
    this.disk.beforeSideEffect();
    if (!this.process.canCauseSideEffects) return;
    const mark = this.file.totalWriteCount();
    this.disk.afterLatency('sync', this.process, () => {
      callBackWithResult(
        captureResult(() => this.disk.sync(this.file, this.path, mark)),
        done,
      );
    });
  }

  syncSync(): void {
    this.checkOpen('sync');
    this.beginSideEffect('sync');
    this.disk.sync(this.file, this.path, this.file.totalWriteCount());
  }

  closeSync(): void {
    this.checkOpen('close');
    this.isClosed = true;
  }

  private checkOpen(action: string): void {
    if (this.isClosed) throw diskError('EBADF', action, this.path);
  }

  private beginSideEffect(action: string): void {
    this.disk.beforeSideEffect();
    if (!this.process.canCauseSideEffects) throw diskError('EIO', action, this.path);
  }
}

/** Runs `action` now and returns a function that gives its result, or throws what it threw. */
function captureResult<T>(action: () => T): () => T {
  try {
    const value = action();
    return () => value;
  } catch (error) {
    return () => {
      throw error;
    };
  }
}

function callBackWithResult<T>(result: () => T, done: (error: Error | undefined, value: T | undefined) => void): void {
  let value: T | undefined;
  let failure: Error | undefined;
  try {
    value = result();
  } catch (error) {
    failure = error as Error;
  }
  done(failure, value);
}
