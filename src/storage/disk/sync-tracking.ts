// A `Disk` wrapper for `kvorum chaos`. It keeps a note for each file, outside the data directory, of how much
// of the file is synced, so that the harness can simulate a torn write after killing the node. It also
// simulates a full disk while a marker file exists.
//
// The notes are not synced, because they only need to survive the process. All writes still go to the real
// disk. Production nodes never use this wrapper.

import { closeSync, existsSync, mkdirSync, openSync, readSync, renameSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import type { Disk, DiskFile, DoneCallback } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { DescriptorReserve } from './descriptors.js';
import { diskError } from './node-file.js';

/** While this file exists in the notes directory, the disk is treated as full. */
export const fullDiskMarker = 'full';
/**
 * While this file exists, WAL syncs do not complete, so that a kill can land between a write and its sync.
 */
export const blockSyncsMarker = 'hold';
/** The polling interval for that marker. */
const blockedPollMs = 5;
/** The size of a note, which is two 64-bit integers: the synced end offset and the written end offset. */
export const syncOffsetsBytes = 16;

type FileCallback = (error: Error | undefined, file: DiskFile | undefined) => void;

/** The name of the note for a file in the data directory. */
export function syncOffsetsName(path: string): string {
  return `${path.replaceAll('/', '~')}.note`;
}

/** Wraps `disk` and keeps its notes in `offsetsDirectory`, which is created if needed. */
export function withSyncTracking(disk: Disk, offsetsDirectory: string, descriptors = new DescriptorReserve()): Disk {
  mkdirSync(offsetsDirectory, { recursive: true, mode: 0o700 });
  const notes = new SyncNotes(offsetsDirectory, descriptors);
  const notePath = (path: string): string => notes.pathOf(path);
  const fullError = (action: string, path: string): KvorumError | undefined =>
    existsSync(join(offsetsDirectory, fullDiskMarker))
      ? new KvorumError('DISK', `cannot ${action} ${path}: ENOSPC`, { details: { path, errno: 'ENOSPC' } })
      : undefined;
  const throwIfFull = (action: string, path: string): void => {
    const error = fullError(action, path);
    if (error !== undefined) throw error;
  };
  return {
    openSync: (path, options) => {
      if (options.create) throwIfFull('create', path);
      return notes.trackSync(disk.openSync(path, options), options.create);
    },
    createZeroed: (path, bytes, done, onProgress) => {
      const error = fullError('create', path);
      if (error !== undefined) {
        setImmediate(() => done(error, undefined));
        return;
      }
      const created: typeof done = (createError, file) => {
        if (file === undefined) done(createError, undefined);
        else notes.trackZeroed(file, done);
      };
      disk.createZeroed(path, bytes, created, onProgress);
    },
    existsSync: (path) => disk.existsSync(path),
    listSync: (directory) => disk.listSync(directory),
    makeDirectorySync: (directory) => disk.makeDirectorySync(directory),
    renameSync: (from, to) => {
      disk.renameSync(from, to);
      // A renamed segment is about to be zeroed for reuse, so its note is obsolete.
      if (from.endsWith('.wal')) rmSync(notePath(from), { force: true });
      else if (existsSync(notePath(from))) renameSync(notePath(from), notePath(to));
    },
    removeSync: (path, options) => {
      disk.removeSync(path, options);
      rmSync(notePath(path), { force: true });
    },
    syncDirectorySync: (directory) => disk.syncDirectorySync(directory),
    syncDirectory: (directory, done) => disk.syncDirectory(directory, done),
    freeBytes: (done) => {
      disk.freeBytes((error, bytes) => done(error, fullError('use', offsetsDirectory) === undefined ? bytes : 0));
    },
  };
}

/** Opens the notes of files. If that fails, it closes the file and reports `DISK`. */
class SyncNotes {
  private readonly directory: string;
  private readonly descriptors: DescriptorReserve;

  constructor(directory: string, descriptors: DescriptorReserve) {
    this.directory = directory;
    this.descriptors = descriptors;
  }

  pathOf(path: string): string {
    return join(this.directory, syncOffsetsName(path));
  }

  trackSync(file: DiskFile, fresh: boolean): DiskFile {
    try {
      return this.descriptors.retrySync(`open ${this.pathOf(file.path)}`, () => this.track(file, fresh));
    } catch (error) {
      throw this.closeAfterError(file, error as Error);
    }
  }

  /** Like the creation of the file itself, this waits for a descriptor without blocking and without a time limit. */
  trackZeroed(file: DiskFile, done: FileCallback): void {
    const begin = (opened: FileCallback): void => {
      let tracked: DiskFile;
      try {
        // The initial zeros do not count as written.
        tracked = this.track(file, true);
      } catch (error) {
        return opened(error as Error, undefined);
      }
      opened(undefined, tracked);
    };
    this.descriptors.retry(`open ${this.pathOf(file.path)}`, begin, (error, tracked) =>
      done(error && this.closeAfterError(file, error), tracked),
    );
  }

  private track(file: DiskFile, fresh: boolean): DiskFile {
    const blockMarkerPath = join(this.directory, blockSyncsMarker);
    return new TrackedFile(file, new SyncOffsets(this.pathOf(file.path), fresh, blockMarkerPath));
  }

  private closeAfterError(file: DiskFile, error: Error): KvorumError {
    try {
      file.closeSync();
    } catch {
      // The first error is the one to report.
    }
    return diskError('open', this.pathOf(file.path), undefined, error);
  }
}

/** The synced and written offsets of one file. Invariant: synced <= written. */
class SyncOffsets {
  private readonly descriptor: number;
  private readonly buffer = Buffer.alloc(syncOffsetsBytes);
  private syncedOffset = 0;
  private writtenOffset = 0;
  private readonly blockMarkerPath: string;

  /** `fresh` means that the file is new, so any earlier note under its name is ignored. */
  constructor(path: string, fresh: boolean, blockMarkerPath: string) {
    this.blockMarkerPath = blockMarkerPath;
    const known = !fresh && existsSync(path);
    this.descriptor = openSync(path, known ? 'r+' : 'w+', 0o600);
    if (known && readSync(this.descriptor, this.buffer, 0, syncOffsetsBytes, 0) === syncOffsetsBytes) {
      this.syncedOffset = Number(this.buffer.readBigUInt64LE(0));
      this.writtenOffset = Number(this.buffer.readBigUInt64LE(8));
    }
  }

  /** Bytes from `offset` to `end` are about to be written. */
  beforeWrite(offset: number, end: number, parts: readonly Uint8Array[]): void {
    const { writtenOffset } = this;
    if (end <= writtenOffset) return;
    // Zeros written over the end of the content truncate it, as when a torn tail is repaired.
    if (parts.every(isZero)) this.writtenOffset = Math.max(this.syncedOffset, Math.min(writtenOffset, offset));
    else this.writtenOffset = end;
    if (this.writtenOffset !== writtenOffset) this.writeOffsetsFile();
  }

  /** Whether syncs have to wait. */
  get areSyncsBlocked(): boolean {
    return existsSync(this.blockMarkerPath);
  }

  /** The offset that a sync started now will cover. */
  get offsetCoveredByNextSync(): number {
    return this.writtenOffset;
  }

  markSynced(end: number): void {
    const synced = Math.min(end, this.writtenOffset);
    if (synced <= this.syncedOffset) return;
    this.syncedOffset = synced;
    this.writeOffsetsFile();
  }

  close(): void {
    closeSync(this.descriptor);
  }

  /** A single small write, so a killed process leaves either both old offsets or both new ones. */
  private writeOffsetsFile(): void {
    this.buffer.writeBigUInt64LE(BigInt(this.syncedOffset), 0);
    this.buffer.writeBigUInt64LE(BigInt(this.writtenOffset), 8);
    writeSync(this.descriptor, this.buffer, 0, syncOffsetsBytes, 0);
  }
}

class TrackedFile implements DiskFile {
  private readonly file: DiskFile;
  private readonly offsets: SyncOffsets;
  private isClosed = false;

  constructor(file: DiskFile, offsets: SyncOffsets) {
    this.file = file;
    this.offsets = offsets;
  }

  get path(): string {
    return this.file.path;
  }

  sizeSync(): number {
    return this.file.sizeSync();
  }

  readSync(offset: number, length: number): Uint8Array {
    return this.file.readSync(offset, length);
  }

  read(offset: number, length: number, done: (error: Error | undefined, bytes: Uint8Array) => void): void {
    this.file.read(offset, length, done);
  }

  write(offset: number, parts: readonly Uint8Array[], done: DoneCallback): void {
    this.beforeWrite(offset, parts);
    this.file.write(offset, parts, done);
  }

  /** If the write is not small, `write` follows and records the same range again. */
  writeIfSmall(offset: number, parts: readonly Uint8Array[]): boolean {
    this.beforeWrite(offset, parts);
    return this.file.writeIfSmall?.(offset, parts) === true;
  }

  private beforeWrite(offset: number, parts: readonly Uint8Array[]): void {
    let end = offset;
    for (const part of parts) end += part.length;
    this.offsets.beforeWrite(offset, end, parts);
  }

  writeSync(offset: number, bytes: Uint8Array): void {
    this.offsets.beforeWrite(offset, offset + bytes.length, [bytes]);
    this.file.writeSync(offset, bytes);
  }

  sync(done: DoneCallback): void {
    if (this.offsets.areSyncsBlocked && !this.isClosed) {
      setTimeout(() => this.sync(done), blockedPollMs);
      return;
    }
    const end = this.offsets.offsetCoveredByNextSync;
    this.file.sync((error) => {
      if (error === undefined && !this.isClosed) this.offsets.markSynced(end);
      done(error);
    });
  }

  syncSync(): void {
    const end = this.offsets.offsetCoveredByNextSync;
    this.file.syncSync();
    this.offsets.markSynced(end);
  }

  closeSync(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.offsets.close();
    this.file.closeSync();
  }
}

function isZero(bytes: Uint8Array): boolean {
  return bytes.every((byte) => byte === 0);
}
