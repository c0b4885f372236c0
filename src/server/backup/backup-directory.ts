// One node's scheduled backups in a directory that may hold other files too. A backup gets its name only after
// it was synced, read back and verified. A file is deleted only if both its name and its header identify it as
// a scheduled backup of this node and cluster.
//
// File operations run one at a time, so a hung directory occupies one thread of the pool that the node shares.

import { createReadStream } from 'node:fs';
import { mkdir, open, readdir, rename, rm, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { BackupCompressor } from '../../backup/compressor.js';
import { BackupDecoder } from '../../backup/decoder.js';
import { FrameReader } from '../../backup/frames.js';
import type { BackupHeader } from '../../backup/header.js';
import { defined } from '../../base/assert.js';
import { KvorumError } from '../../base/errors.js';
import { mebibyte } from '../../base/settings.js';

export interface BackupDirectoryOptions {
  readonly directory: string;
  readonly clusterId: string;
  /** The node's name, which stays the same when its member is replaced. */
  readonly nodeName: string;
  readonly dataDirectory: string;
  /** The space to leave free if the directory is on the file system of the data directory. */
  readonly reservedBytes: number;
}

export interface StoredBackup {
  readonly file: string;
  readonly header: BackupHeader;
}

/** Awaited after each piece of work. It rejects to cancel the operation. */
export type Step = () => Promise<void>;

/**
 * Free space is checked, and the file synced, after this many bytes. One large sync could stall the syncs of
 * the Raft log.
 */
const checkpointBytes = 8 * mebibyte;
const nameEnd = /^\d{8}T\d{9}Z\.backup$/;

export class BackupDirectory {
  private readonly options: BackupDirectoryOptions;
  private readonly prefix: string;

  constructor(options: BackupDirectoryOptions) {
    this.options = options;
    this.prefix = `scheduled-${options.clusterId.slice(0, 8)}-${options.nodeName}-`;
  }

  /** The newest backup that was saved by `untilMs` and is still intact. */
  async newest(untilMs: number, step: Step): Promise<StoredBackup | undefined> {
    for (const name of await this.namesThrough(this.nameAt(untilMs))) {
      const file = join(this.options.directory, name);
      const header = await readBackup(file, 'all', step).catch(ignoreInvalid);
      if (header !== undefined && this.isOwn(name, header)) return { file, header };
    }
    return undefined;
  }

  /** Saves and verifies a backup. After a failure the directory holds the same backups as before. */
  async save(source: AsyncIterable<Uint8Array>, step: Step): Promise<StoredBackup> {
    const { directory } = this.options;
    const partial = join(directory, `${this.prefix}next.partial`);
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await rm(partial, { force: true });
    try {
      await this.write(partial, source, step);
      const header = await readBackup(partial, 'all', step);
      const file = join(directory, this.nameAt(header.savedMs));
      await rename(partial, file);
      await syncDirectory(directory);
      return { file, header };
    } catch (error) {
      // Ignore a failure of this cleanup: the first error names the cause, and the next attempt removes the
      // file.
      await rm(partial, { force: true }).catch(() => undefined);
      throw error;
    }
  }

  /**
   * Keeps `newest` and the `keep - 1` backups before it. Backups with a later date, from a clock that was
   * wrong, neither count nor are deleted.
   */
  async prune(newest: StoredBackup, keep: number, step: Step): Promise<void> {
    let count = 0;
    for (const name of await this.namesThrough(this.nameAt(newest.header.savedMs))) {
      const file = join(this.options.directory, name);
      const header = await readBackup(file, 'header', step).catch(ignoreInvalid);
      if (header !== undefined && this.isOwn(name, header) && ++count > keep) await rm(file, { force: true });
    }
  }

  private async write(path: string, source: AsyncIterable<Uint8Array>, step: Step): Promise<void> {
    await this.checkFreeSpace();
    const file = await open(path, 'wx', 0o600);
    try {
      const frames = new FrameReader();
      const compressor = new BackupCompressor(0);
      let unsyncedBytes = 0;
      for await (const chunk of source) {
        for (const frame of frames.push(chunk)) {
          const bytes = Buffer.concat(await compressor.pack(frame));
          await file.writeFile(bytes);
          unsyncedBytes += bytes.length;
        }
        await step();
        if (unsyncedBytes < checkpointBytes) continue;
        unsyncedBytes = 0;
        await file.datasync();
        await this.checkFreeSpace();
      }
      await file.sync();
    } finally {
      await file.close();
    }
  }

  private async checkFreeSpace(): Promise<void> {
    const { directory, dataDirectory, reservedBytes } = this.options;
    if ((await stat(directory)).dev !== (await stat(dataDirectory)).dev) return;
    const { bavail, bsize } = await statfs(directory);
    if (bavail * bsize >= reservedBytes + checkpointBytes) return;
    throw new KvorumError(
      'NO_SPACE',
      `it shares a disk with the data directory, ${bavail * bsize} bytes are free, and ${reservedBytes} are reserved for the node`,
    );
  }

  /** The names of this node's backups up to `last`, newest first. */
  private async namesThrough(last: string): Promise<string[]> {
    const entries = await readdir(this.options.directory, { withFileTypes: true }).catch((error: unknown) => {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    });
    return entries
      .filter((entry) => entry.isFile())
      .map(({ name }) => name)
      .filter((name) => name.startsWith(this.prefix) && nameEnd.test(name.slice(this.prefix.length)))
      .filter((name) => name <= last)
      .sort()
      .reverse();
  }

  private nameAt(savedMs: number): string {
    return `${this.prefix}${new Date(savedMs).toISOString().replace(/[-:.]/g, '')}.backup`;
  }

  private isOwn(name: string, { clusterId, savedMs }: BackupHeader): boolean {
    return clusterId === this.options.clusterId && name === this.nameAt(savedMs);
  }
}

/** Verifies the header, or the whole file as `kvorum backup verify` does. Rejects with `CORRUPT` or `FORMAT`. */
async function readBackup(path: string, extent: 'header' | 'all', step: Step): Promise<BackupHeader> {
  const decoder = new BackupDecoder();
  let header: BackupHeader | undefined;
  for await (const chunk of createReadStream(path) as AsyncIterable<Buffer>) {
    for (const part of decoder.push(chunk)) {
      await step();
      if (part.kind === 'header') header = part.header;
      if (header !== undefined && extent === 'header') return header;
    }
  }
  decoder.end();
  return defined(header, 'the header of a complete backup');
}

/** A file that is corrupt, unreadable or gone is not a backup, and must not prevent the next one. */
function ignoreInvalid(error: unknown): undefined {
  const isSystemError = error instanceof Error && 'syscall' in error;
  if (isSystemError || KvorumError.is(error, 'CORRUPT') || KvorumError.is(error, 'FORMAT')) return undefined;
  throw error;
}

async function syncDirectory(path: string): Promise<void> {
  // Windows cannot sync a directory.
  if (process.platform === 'win32') return;
  const directory = await open(path, 'r');
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}
