// A file that is there whole or not at all: written beside its name, synced, and only then given it. What an
// earlier run has left beside it is replaced. Errors name the file and what the system says.

import { lstat, open, rename, rm, stat, type FileHandle } from 'node:fs/promises';
import { dirname } from 'node:path';
import { KvorumError } from '../../client/index.js';
import { UsageError } from '../terminal/exit-codes.js';

export class WholeFile {
  readonly #path: string;
  readonly #handle: FileHandle;

  private constructor(path: string, handle: FileHandle) {
    this.#path = path;
    this.#handle = handle;
  }

  /** For this account alone. Throws `UsageError` when it cannot be made. */
  static async create(path: string): Promise<WholeFile> {
    // The name is given to a new file: a device, a pipe or a link would be gone, and its reader get nothing.
    if ((await lstat(path).catch(() => undefined))?.isFile() === false) {
      throw new UsageError(
        `cannot write ${path}: it is not a regular file; give a regular file, or - for stdout`,
      );
    }
    try {
      await rm(partOf(path), { force: true });
      return new WholeFile(path, await open(partOf(path), 'wx', 0o600));
    } catch (error) {
      throw new UsageError(`cannot write ${path}: ${(error as Error).message}`);
    }
  }

  async write(bytes: Uint8Array): Promise<void> {
    await this.#attempt(() => this.#handle.writeFile(bytes));
  }

  /** The file is whole: from now on it has its name, whatever happens. */
  async finish(): Promise<void> {
    await this.#attempt(async () => {
      await this.#handle.sync();
      if (!(await this.#isOwn())) throw new Error('another process has started writing the same file');
      await rename(partOf(this.#path), this.#path);
      await this.#handle.close();
      await syncFolder(dirname(this.#path));
    });
  }

  /** Leaves nothing behind. */
  async discard(): Promise<void> {
    const isOwn = await this.#isOwn().catch(() => false);
    await this.#handle.close().catch(() => undefined);
    if (isOwn) await rm(partOf(this.#path), { force: true });
  }

  /** Another run may have removed what this one writes, and begun anew. */
  async #isOwn(): Promise<boolean> {
    const [own, found] = await Promise.all([this.#handle.stat(), stat(partOf(this.#path))]);
    return own.ino === found.ino;
  }

  async #attempt(action: () => Promise<void>): Promise<void> {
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

function partOf(path: string): string {
  return `${path}.partial`;
}

async function syncFolder(path: string): Promise<void> {
  // Windows has no such thing.
  if (process.platform === 'win32') return;
  const folder = await open(path, 'r');
  try {
    await folder.sync();
  } finally {
    await folder.close();
  }
}
