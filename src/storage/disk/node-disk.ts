// The production `Disk`: the files of one data directory, through node:fs. Slow operations use callbacks,
// which are faster than promises and FileHandles. Every system failure is reported faithfully, as a `DISK`
// error with path, offset and errno.

import * as fs from 'node:fs';
import { join } from 'node:path';
import type { Disk, DiskFile, DoneCallback } from '../../base/env.js';
import { DescriptorReserve } from './descriptors.js';
import { withDiskError, diskError, PendingIoTracker, NodeFile, type WriteSyscalls } from './node-file.js';
import { writeZeros } from './zeros.js';

/**
 * The limit on removed files that are being freed in the background. The kernel frees a file's space in the
 * call that drops its last reference, which takes 20 to 50 ms for a WAL segment. So a file is held open
 * during unlink and closed in the thread pool. The limit is half of the pool's threads, because WAL syncs
 * need the pool too.
 */
const backgroundClosesMax = 2;

/** A `Disk` whose paths are relative to `root`, an existing directory. */
export class NodeDisk implements Disk {
  private readonly root: string;
  private readonly syscalls: WriteSyscalls;
  private readonly descriptors: DescriptorReserve;
  private readonly activity = new PendingIoTracker();
  private backgroundCloseCount = 0;

  /** Tests replace `syscalls` to inject short writes. `descriptors` is closed with the disk. */
  constructor(root: string, syscalls: WriteSyscalls = fs, descriptors: DescriptorReserve = new DescriptorReserve()) {
    this.root = root;
    this.syscalls = syscalls;
    this.descriptors = descriptors;
  }

  openSync(path: string, options: { create: boolean; readOnly?: boolean }): DiskFile {
    const flags = options.create ? 'wx+' : options.readOnly === true ? 'r' : 'r+';
    return withDiskError('open', path, undefined, () => {
      this.activity.assertOpen();
      const open = (): number => fs.openSync(this.fullPath(path), flags, 0o600);
      return new NodeFile(path, this.descriptors.retrySync(`open ${path}`, open), this.syscalls, this.activity);
    });
  }

  createZeroed(
    path: string,
    bytes: number,
    whenDone: (error: Error | undefined, file: DiskFile | undefined) => void,
    onProgress?: () => void,
  ): void {
    const done = this.activity.trackOperation(whenDone);
    this.create(path, (openError, descriptor) => {
      if (openError !== undefined) {
        done(diskError('create', path, undefined, openError), undefined);
        return;
      }
      const file = new NodeFile(path, descriptor, this.syscalls, this.activity);
      const filled: DoneCallback = (error) => {
        if (error !== undefined) file.discard();
        done(error, error === undefined ? file : undefined);
      };
      writeZeros(file, bytes, filled, onProgress);
    });
  }

  existsSync(path: string): boolean {
    return fs.existsSync(this.fullPath(path));
  }

  listSync(directory: string): string[] {
    return withDiskError('list', directory, undefined, () => {
      try {
        return this.descriptors.retrySync(`list ${directory}`, () => fs.readdirSync(this.fullPath(directory)).sort());
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
        throw error;
      }
    });
  }

  makeDirectorySync(directory: string): void {
    withDiskError('create the directory', directory, undefined, () => {
      fs.mkdirSync(this.fullPath(directory), { recursive: true, mode: 0o700 });
    });
  }

  renameSync(from: string, to: string): void {
    withDiskError('rename', from, undefined, () => fs.renameSync(this.fullPath(from), this.fullPath(to)));
  }

  removeSync(path: string, options?: { mayFreeLater: boolean }): void {
    const held = options?.mayFreeLater === true ? this.openToDeferFreeingSpace(path) : undefined;
    try {
      withDiskError('remove', path, undefined, () => fs.unlinkSync(this.fullPath(path)));
    } finally {
      if (held !== undefined) this.closeInBackground(held);
    }
  }

  syncDirectorySync(directory: string): void {
    if (!canSyncDirectories) return;
    withDiskError('sync the directory', directory, undefined, () => {
      const open = (): number => fs.openSync(this.fullPath(directory), 'r');
      const descriptor = this.descriptors.retrySync(`open the directory ${directory}`, open);
      try {
        fs.fsyncSync(descriptor);
      } finally {
        fs.closeSync(descriptor);
      }
    });
  }

  syncDirectory(directory: string, done: DoneCallback): void {
    syncDirectoryAt(this.fullPath(directory), directory, this.activity.trackOperation(done), this.descriptors);
  }

  freeBytes(whenDone: (error: Error | undefined, bytes: number) => void): void {
    const done = this.activity.trackOperation(whenDone);
    fs.promises.statfs(this.root).then(
      // Blocks are counted in units of `frsize`. On Docker Desktop's mounts, the block size is 256 times as large.
      ({ bavail, frsize }) => setImmediate(done, undefined, bavail * frsize),
      (error: unknown) =>
        setImmediate(done, diskError('measure the free space of', this.root, undefined, error as Error), 0),
    );
  }

  /**
   * Waits for pending operations and closes the files that a stopped node left open. Afterwards no late write
   * can destroy what a successor writes. New operations fail with `DISK`.
   */
  closeAll(): Promise<void> {
    this.descriptors.close();
    return this.activity.end();
  }

  /** Opens the file to defer freeing its space, if possible. Removal works without this too. */
  private openToDeferFreeingSpace(path: string): number | undefined {
    if (this.backgroundCloseCount >= backgroundClosesMax) return undefined;
    try {
      return fs.openSync(this.fullPath(path), 'r');
    } catch {
      return undefined;
    }
  }

  /** Closes the descriptor in the background. Nothing was written through it, so errors are ignored. */
  private closeInBackground(descriptor: number): void {
    this.backgroundCloseCount++;
    const closed = this.activity.trackOperation(() => void this.backgroundCloseCount--);
    fs.close(descriptor, closed);
  }

  private create(path: string, done: (error: Error | undefined, descriptor: number) => void): void {
    this.descriptors.retry<number>(
      `create ${path}`,
      (opened) => {
        fs.open(this.fullPath(path), 'wx+', 0o600, (error, descriptor) => opened(error ?? undefined, descriptor));
      },
      done,
    );
  }

  private fullPath(path: string): string {
    return join(this.root, path);
  }
}

/** Windows cannot sync a directory; its file systems order directory changes themselves. */
const canSyncDirectories = process.platform !== 'win32';

/** Syncs the directory `fullPath`. Errors are `DISK` and name it as `path`. */
export function syncDirectoryAt(
  fullPath: string,
  path: string,
  done: DoneCallback,
  descriptors: DescriptorReserve,
): void {
  if (!canSyncDirectories) {
    setImmediate(() => done(undefined));
    return;
  }
  descriptors.retry<number>(
    `open the directory ${path}`,
    (opened) => fs.open(fullPath, 'r', (error, descriptor) => opened(error ?? undefined, descriptor)),
    (openError, descriptor) => {
      if (openError !== undefined) {
        done(diskError('open the directory', path, undefined, openError));
        return;
      }
      fs.fsync(descriptor, (syncError) => {
        fs.close(descriptor, () => {
          done(syncError === null ? undefined : diskError('sync the directory', path, undefined, syncError));
        });
      });
    },
  );
}
