// Scratch storage for blocks of one size: the first in memory, the rest in a temporary file. The file is
// unlinked as soon as it is open, so not even a killed process leaves it behind.

import { randomUUID } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { KvorumError } from '../base/errors.js';
import { mebibyte } from '../base/settings.js';

export interface SpoolOptions {
  /** Where to create the file. The system's temporary directory is the default and the fallback. */
  readonly directory?: string | undefined;
  /** The bytes to keep in memory before a file is created. Default 16 MiB. */
  readonly memoryBytesMax?: number | undefined;
  /** Awaited before the file grows, at least once per 8 MiB. It rejects if the disk has too little space. */
  readonly checkFreeSpace?: (() => Promise<void>) | undefined;
}

/** Loaded on first use, because the client imports this file and only a large backup needs the file system. */
const loadFs = () => process.getBuiltinModule('node:fs');

const memoryBytesDefault = 16 * mebibyte;
/** The limit in memory if no directory is writable, as in a container with a read-only file system. */
const memoryFallbackBytesMax = 512 * mebibyte;
const freeSpaceCheckIntervalBytes = 8 * mebibyte;

/** Calls must not overlap, and the spool must be closed. */
export class BlockSpool {
  private readonly blockBytes: number;
  private readonly options: SpoolOptions;
  private memoryBlocks: Buffer[] = [];
  private fileBlockCount = 0;
  private bytesSinceSpaceCheck = Infinity;
  private file: { readonly descriptor: number; readonly directory: string } | undefined;
  /** Why no file could be created. */
  private openFailure: Error | undefined;

  constructor(blockBytes: number, options: SpoolOptions) {
    this.blockBytes = blockBytes;
    this.options = options;
  }

  /** Stores a block, which must not change afterwards, and returns its number. Rejects with `DISK`. */
  async append(block: Buffer): Promise<number> {
    const { blockBytes, memoryBlocks } = this;
    const { memoryBytesMax = memoryBytesDefault, checkFreeSpace } = this.options;
    const memoryBytes = memoryBlocks.length * blockBytes;
    if (memoryBytes >= memoryBytesMax && this.file === undefined && this.openFailure === undefined) {
      await this.createFile();
    }
    if (this.file === undefined) {
      if (memoryBytes >= memoryFallbackBytesMax) throw this.diskError(this.openFailure);
      return memoryBlocks.push(block) - 1;
    }
    if ((this.bytesSinceSpaceCheck += blockBytes) > freeSpaceCheckIntervalBytes) {
      this.bytesSinceSpaceCheck = blockBytes;
      await checkFreeSpace?.();
    }
    await this.readOrWriteFully(loadFs().write, block, this.fileBlockCount);
    return memoryBlocks.length + this.fileBlockCount++;
  }

  /** Rejects with `DISK`. */
  async read(number: number): Promise<Buffer> {
    const kept = this.memoryBlocks[number];
    if (kept !== undefined) return kept;
    const block = Buffer.allocUnsafe(this.blockBytes);
    await this.readOrWriteFully(loadFs().read, block, number - this.memoryBlocks.length);
    return block;
  }

  async close(): Promise<void> {
    const { file } = this;
    this.memoryBlocks = [];
    this.file = undefined;
    // The contents are no longer needed, so a failure loses nothing.
    if (file !== undefined) await promisify(loadFs().close)(file.descriptor).catch(() => undefined);
  }

  private async createFile(): Promise<void> {
    for (const directory of new Set([this.options.directory ?? tmpdir(), tmpdir()])) {
      const path = join(directory, `kvorum-verify-${randomUUID()}.partial`);
      try {
        this.file = { descriptor: await promisify(loadFs().open)(path, 'wx+', 0o600), directory };
        await promisify(loadFs().unlink)(path);
      } catch (error) {
        this.openFailure = error as Error;
      }
      if (this.file !== undefined) return;
    }
  }

  private async readOrWriteFully(call: FileIoFunction, block: Buffer, position: number): Promise<void> {
    const { descriptor = -1 } = this.file ?? {};
    for (let at = 0; at < block.length;) {
      at += await new Promise<number>((resolve, reject) => {
        call(descriptor, block, at, block.length - at, position * block.length + at, (error, bytes) => {
          if (error === null && bytes > 0) resolve(bytes);
          else reject(this.diskError(error ?? new Error('the file is truncated')));
        });
      });
    }
  }

  private diskError(cause: Error | undefined): KvorumError {
    const directory = this.file?.directory ?? tmpdir();
    const message = `verifying the backup needs a temporary file in ${directory}: ${cause?.message}; free some space there, or set TMPDIR`;
    return new KvorumError('DISK', message, { cause });
  }
}

type FileIoFunction = (
  descriptor: number,
  buffer: Buffer,
  offset: number,
  length: number,
  position: number,
  done: (error: Error | null, bytes: number) => void,
) => void;
