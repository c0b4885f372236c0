// Writes a file atomically: to a temporary file, which is synced and then renamed. A temporary file left by
// an earlier run is replaced. Errors include the path and the system error.

import { lstat, open, rename, rm, stat, type FileHandle } from 'node:fs/promises';
import { dirname } from 'node:path';
import { KvorumError } from '../../client/index.js';
import { syncDirectory } from '../../server/backup/backup-directory.js';
import { UsageError } from '../terminal/exit-codes.js';

/** Each write waits for a pool thread, so small pieces are collected up to this size. */
const writeBytesMin = 1_048_576;

export class AtomicFile {
  readonly #path: string;
  readonly #handle: FileHandle;
  #unwritten: Uint8Array[] = [];
  #unwrittenBytes = 0;

  private constructor(path: string, handle: FileHandle) {
    this.#path = path;
    this.#handle = handle;
  }

  /** Creates the temporary file, accessible only to its owner. Throws `UsageError` on failure. */
  static async create(path: string): Promise<AtomicFile> {
    // The rename would replace a device, pipe or symlink instead of writing to it.
    if ((await lstat(path).catch(() => undefined))?.isFile() === false) {
      throw new UsageError(`cannot write ${path}: it is not a regular file; give a regular file, or - for stdout`);
    }
    try {
      await rm(temporaryPathFor(path), { force: true });
      return new AtomicFile(path, await open(temporaryPathFor(path), 'wx', 0o600));
    } catch (error) {
      throw new UsageError(`cannot write ${path}: ${(error as Error).message}`);
    }
  }

  /** The bytes must not change afterwards. An error may surface only in a later call. */
  async write(bytes: Uint8Array): Promise<void> {
    this.#unwritten.push(bytes);
    this.#unwrittenBytes += bytes.length;
    if (this.#unwrittenBytes >= writeBytesMin) await this.#withFileError(() => this.#flush());
  }

  /** Syncs the file and durably renames it to its final name. */
  async commit(): Promise<void> {
    await this.#withFileError(async () => {
      await this.#flush();
      await this.#handle.sync();
      if (!(await this.#ownsTemporaryPath())) throw new Error('another process has started writing the same file');
      await rename(temporaryPathFor(this.#path), this.#path);
      await this.#handle.close();
      await syncDirectory(dirname(this.#path));
    });
  }

  /** Closes and removes the temporary file. */
  async discard(): Promise<void> {
    const isOwn = await this.#ownsTemporaryPath().catch(() => false);
    await this.#handle.close().catch(() => undefined);
    if (isOwn) await rm(temporaryPathFor(this.#path), { force: true });
  }

  #flush(): Promise<void> {
    const bytes = Buffer.concat(this.#unwritten);
    this.#unwritten = [];
    this.#unwrittenBytes = 0;
    return this.#handle.writeFile(bytes);
  }

  /** Whether the temporary path still refers to this file. Another run may have replaced it. */
  async #ownsTemporaryPath(): Promise<boolean> {
    const [own, found] = await Promise.all([this.#handle.stat(), stat(temporaryPathFor(this.#path))]);
    return own.ino === found.ino;
  }

  async #withFileError(action: () => Promise<void>): Promise<void> {
    try {
      await action();
    } catch (cause) {
      const { message, code: errno } = cause as NodeJS.ErrnoException;
      const advice = errno === 'ENOSPC' ? '; free some disk space, or write it elsewhere' : '';
      const details = { path: this.#path, errno };
      throw new KvorumError('DISK', `cannot write ${this.#path}: ${message}${advice}`, { details, cause });
    }
  }
}

function temporaryPathFor(path: string): string {
  return `${path}.partial`;
}
