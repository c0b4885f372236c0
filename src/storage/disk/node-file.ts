// An open file of the data directory, and the tracking of open files and pending operations that lets a node
// shut down cleanly. Short writes are continued, and every system failure is reported as a `DISK` error with
// path, offset and errno.

import * as fs from 'node:fs';
import type { DiskFile, DoneCallback } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { readErrno } from './errno.js';

/** The system calls that may write fewer bytes than requested. */
export type WriteSyscalls = Pick<typeof fs, 'write' | 'writev' | 'writevSync'>;

/** Tracks a disk's open files and pending operations. */
export class PendingIoTracker {
  readonly files = new Set<NodeFile>();
  private pendingCount = 0;
  private isClosing = false;
  private onIdle: (() => void) | undefined;

  /** Registers an operation. It ends when the returned callback has been called. */
  trackOperation<Results extends unknown[]>(done: (...results: Results) => void): (...results: Results) => void {
    this.pendingCount++;
    return (...results) => {
      try {
        done(...results);
      } finally {
        this.pendingCount--;
        if (this.pendingCount === 0) this.onIdle?.();
      }
    };
  }

  /** Throws if the disk is closing or `file` is closed, since its descriptor may have been reused. */
  assertOpen(file?: NodeFile): void {
    if (this.isClosing) throw new Error('the disk is closed');
    if (file !== undefined && !this.files.has(file)) throw new Error('the file is closed');
  }

  async end(): Promise<void> {
    this.isClosing = true;
    if (this.pendingCount > 0) await new Promise<void>((resolve) => (this.onIdle = resolve));
    // Everything that must be durable has been synced, so close errors do not matter.
    for (const file of [...this.files]) file.discard();
  }
}

export class NodeFile implements DiskFile {
  readonly path: string;
  private readonly descriptor: number;
  private readonly syscalls: WriteSyscalls;
  private readonly ioTracker: PendingIoTracker;

  constructor(path: string, descriptor: number, syscalls: WriteSyscalls, ioTracker: PendingIoTracker) {
    this.path = path;
    this.descriptor = descriptor;
    this.syscalls = syscalls;
    this.ioTracker = ioTracker;
    ioTracker.files.add(this);
  }

  sizeSync(): number {
    return withDiskError('get the size of', this.path, undefined, () => fs.fstatSync(this.descriptor).size);
  }

  readSync(offset: number, length: number): Uint8Array {
    return withDiskError('read', this.path, offset, () => {
      this.ioTracker.assertOpen(this);
      const buffer = Buffer.allocUnsafeSlow(length);
      let read = 0;
      while (read < length) {
        const bytes = fs.readSync(this.descriptor, buffer, read, length - read, offset + read);
        if (bytes === 0) break;
        read += bytes;
      }
      return buffer.subarray(0, read);
    });
  }

  read(offset: number, length: number, whenDone: (error: Error | undefined, bytes: Uint8Array) => void): void {
    const done = this.ioTracker.trackOperation(whenDone);
    const closedError = this.closedError('read', offset);
    if (closedError !== undefined) {
      process.nextTick(done, closedError, emptyBytes);
      return;
    }
    const buffer = Buffer.allocUnsafeSlow(length);
    const readFrom = (start: number): void => {
      fs.read(this.descriptor, buffer, start, length - start, offset + start, (error, bytes) => {
        if (error !== null) done(diskError('read', this.path, offset + start, error), emptyBytes);
        else if (bytes === 0 || start + bytes === length) done(undefined, buffer.subarray(0, start + bytes));
        else readFrom(start + bytes);
      });
    };
    readFrom(0);
  }

  write(offset: number, parts: readonly Uint8Array[], whenDone: DoneCallback): void {
    const done = this.ioTracker.trackOperation(whenDone);
    const closedError = this.closedError('write to', offset);
    if (closedError !== undefined) {
      process.nextTick(done, closedError);
      return;
    }
    if (isSmallWrite(parts)) this.writeInline(offset, parts, done);
    else this.writeInPool(offset, parts, done);
  }

  writeIfSmall(offset: number, parts: readonly Uint8Array[]): boolean {
    if (!isSmallWrite(parts)) return false;
    withDiskError('write to', this.path, offset, () => {
      this.ioTracker.assertOpen(this);
      this.writeAll(offset, parts);
    });
    return true;
  }

  writeSync(offset: number, bytes: Uint8Array): void {
    withDiskError('write to', this.path, offset, () => {
      this.ioTracker.assertOpen(this);
      this.writeAll(offset, [bytes]);
    });
  }

  sync(whenDone: DoneCallback): void {
    const done = this.ioTracker.trackOperation(whenDone);
    const closedError = this.closedError('sync');
    if (closedError !== undefined) {
      process.nextTick(done, closedError);
      return;
    }
    fs.fdatasync(this.descriptor, (error) => {
      done(error === null ? undefined : diskError('sync', this.path, undefined, error));
    });
  }

  syncSync(): void {
    withDiskError('sync', this.path, undefined, () => {
      this.ioTracker.assertOpen(this);
      fs.fdatasyncSync(this.descriptor);
    });
  }

  closeSync(): void {
    if (!this.ioTracker.files.delete(this)) return;
    withDiskError('close', this.path, undefined, () => fs.closeSync(this.descriptor));
  }

  /** Closes a file that is no longer needed, ignoring errors. */
  discard(): void {
    try {
      this.closeSync();
    } catch {
      // The file is being discarded.
    }
  }

  /** The error for an operation started now, if the file or disk is closed. */
  private closedError(action: string, offset?: number): Error | undefined {
    try {
      withDiskError(action, this.path, offset, () => this.ioTracker.assertOpen(this));
      return undefined;
    } catch (error) {
      return error as Error;
    }
  }

  /**
   * Writes on this thread, because copying into the page cache is faster than waking a pool thread. The sync
   * still uses the pool.
   */
  private writeInline(offset: number, parts: readonly Uint8Array[], done: DoneCallback): void {
    let failure: Error | undefined;
    try {
      this.writeAll(offset, parts);
    } catch (error) {
      failure = diskError('write to', this.path, offset, error as Error);
    }
    process.nextTick(done, failure);
  }

  private writeAll(offset: number, parts: readonly Uint8Array[]): void {
    let rest: readonly Uint8Array[] = skipBytes(parts, 0);
    for (let at = offset; rest.length > 0;) {
      const bytes = this.syscalls.writevSync(this.descriptor, rest as Uint8Array[], at);
      if (bytes === 0) throw new Error('nothing was written');
      at += bytes;
      rest = skipBytes(rest, bytes);
    }
  }

  private writeInPool(offset: number, parts: readonly Uint8Array[], done: DoneCallback): void {
    const only = parts.length === 1 ? parts[0] : undefined;
    const wrote = (error: Error | null, bytes: number, given: readonly Uint8Array[]): void => {
      if (error !== null) {
        done(diskError('write to', this.path, offset, error));
        return;
      }
      const rest = skipBytes(given, bytes);
      if (rest.length === 0) done(undefined);
      else if (bytes === 0) done(diskError('write to', this.path, offset, new Error('nothing was written')));
      else this.writeInPool(offset + bytes, rest, done);
    };
    if (only !== undefined) {
      this.syscalls.write(this.descriptor, only, 0, only.length, offset, (error, bytes) => wrote(error, bytes, [only]));
    } else {
      this.syscalls.writev(this.descriptor, parts as Uint8Array[], offset, (error, bytes) =>
        wrote(error, bytes, parts),
      );
    }
  }
}

/** Smaller writes are made on the calling thread. */
const poolWriteBytesMin = 65_536;
const emptyBytes = new Uint8Array(0);

function isSmallWrite(parts: readonly Uint8Array[]): boolean {
  let bytes = 0;
  for (const part of parts) bytes += part.length;
  return bytes < poolWriteBytesMin;
}

/** What is left of the parts after their first `bytes` bytes. */
function skipBytes(parts: readonly Uint8Array[], bytes: number): Uint8Array[] {
  const rest: Uint8Array[] = [];
  let skip = bytes;
  for (const part of parts) {
    if (skip >= part.length) {
      skip -= part.length;
      continue;
    }
    rest.push(skip === 0 ? part : part.subarray(skip));
    skip = 0;
  }
  return rest;
}

export function withDiskError<T>(action: string, path: string, offset: number | undefined, operation: () => T): T {
  try {
    return operation();
  } catch (error) {
    throw diskError(action, path, offset, error as Error);
  }
}

export function diskError(action: string, path: string, offset: number | undefined, cause: Error): KvorumError {
  const errno = readErrno(cause) ?? cause.message;
  const location = offset === undefined ? path : `${path} at offset ${offset}`;
  // The error of a descriptor shortage already names the operation, and says what to do.
  const message = KvorumError.is(cause, 'DISK') ? cause.message : `cannot ${action} ${location}: ${errno}`;
  return new KvorumError('DISK', message, { details: { path, offset, errno }, cause });
}
