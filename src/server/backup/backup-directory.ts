// One node's scheduled backups in a directory that may hold other files too. A backup gets its name only after
// it was synced, read back and verified. A file is deleted only if both its name and its header identify it as
// a scheduled backup of this node and cluster, and enough newer backups are verified.
//
// File operations run one at a time, so a hung directory occupies one thread of the pool that the node shares.

import { createReadStream } from 'node:fs';
import { mkdir, open, readdir, rename, rm, stat, statfs, utimes } from 'node:fs/promises';
import { join } from 'node:path';
import { BackupCompressor } from '../../backup/compressor.js';
import { BackupDecoder } from '../../backup/decoder.js';
import { encryptBackup } from '../../backup/encryption.js';
import { FrameReader } from '../../backup/frames.js';
import type { BackupHeader } from '../../backup/header.js';
import { BackupVerifier } from '../../backup/verifier.js';
import { KvorumError } from '../../base/errors.js';
import { mebibyte } from '../../base/settings.js';
import { checkDigest, FileDigest, isEncryptedName, readEncryptedOrigin, type BackupOrigin } from './encrypted-file.js';

export interface BackupDirectoryOptions {
  readonly directory: string;
  readonly clusterId: string;
  /** The node's name, which stays the same when its member is replaced. */
  readonly nodeName: string;
  readonly dataDirectory: string;
  /** The space to leave free if the directory is on the file system of the data directory. */
  readonly reservedBytes: number;
  /** The age public keys that new backups are encrypted to. */
  readonly recipients?: readonly string[] | undefined;
}

export interface StoredBackup<Header extends BackupOrigin = BackupHeader> {
  readonly file: string;
  readonly header: Header;
}

interface WrittenFile {
  readonly name: string;
  readonly header: BackupHeader;
}

/** Awaited after each piece of work. It rejects to cancel the operation. */
export type YieldPoint = () => Promise<void>;

/**
 * Free space is checked, and the file synced, after this many bytes. One large sync could stall the syncs of
 * the Raft log.
 */
const syncIntervalBytes = 8 * mebibyte;
const nameSuffixPattern = /^\d{8}T\d{9}Z(\.backup|-[0-9a-f]{16}\.backup\.age)$/;

export class BackupDirectory {
  private readonly options: BackupDirectoryOptions;
  private readonly fileNamePrefix: string;

  constructor(options: BackupDirectoryOptions) {
    this.options = options;
    this.fileNamePrefix = `scheduled-${options.clusterId.slice(0, 8)}-${options.nodeName}-`;
  }

  /**
   * The newest backup that was saved by `untilMs` and is still intact. After encryption is turned on or off,
   * earlier backups do not count, so that the change takes effect at once.
   */
  async findNewest(untilMs: number, step: YieldPoint): Promise<StoredBackup<BackupOrigin> | undefined> {
    for (const name of await this.listNamesUpTo(untilMs)) {
      if (isEncryptedName(name) !== (this.options.recipients !== undefined)) continue;
      const file = join(this.options.directory, name);
      const header = await this.verify(file, step).catch(ignoreInvalidBackup);
      if (header !== undefined && this.isOwnBackup(name, header)) return { file, header };
    }
    return undefined;
  }

  /** Saves and verifies a backup. After a failure the directory holds the same backups as before. */
  async save(source: AsyncIterable<Uint8Array>, step: YieldPoint): Promise<StoredBackup> {
    const { directory, recipients } = this.options;
    const partial = join(directory, `${this.fileNamePrefix}next.partial`);
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await rm(partial, { force: true });
    try {
      const backup = compress(source, step);
      const { name, header } =
        recipients === undefined
          ? await this.writePlain(partial, backup, step)
          : await this.writeEncrypted(partial, backup, recipients, step);
      await markVerified(partial, header);
      const file = join(directory, name);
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
   * Keeps `newest` and the `keep - 1` verified backups before it, and deletes the older ones. An invalid backup
   * does not count, so it never displaces a valid one. Backups with a later date, from a clock that was wrong,
   * neither count nor are deleted.
   */
  async prune(newest: StoredBackup, keep: number, step: YieldPoint): Promise<void> {
    const names = await this.listNamesUpTo(newest.header.savedMs);
    if (names.length <= keep) return;
    let count = 0;
    for (const name of names) {
      const file = join(this.options.directory, name);
      await step();
      const header = await (isEncryptedName(name) ? readEncryptedOrigin(file) : readHeader(file)).catch(
        ignoreInvalidBackup,
      );
      if (header === undefined || !this.isOwnBackup(name, header)) continue;
      if (count >= keep) await rm(file, { force: true });
      else if (file === newest.file || (await this.isRestorable(file, header, step))) count++;
    }
  }

  /** Reads the file only if it has changed since it was verified, or an older release has saved it. */
  private async isRestorable(file: string, header: BackupOrigin, step: YieldPoint): Promise<boolean> {
    const stats = await stat(file).catch(ignoreInvalidBackup);
    if (stats?.mtimeMs === verifiedMarkerMtimeMs(header)) return true;
    if ((await this.verify(file, step).catch(ignoreInvalidBackup)) === undefined) return false;
    await markVerified(file, header);
    return true;
  }

  /** Rejects with `CORRUPT` or `FORMAT`, or resolves with `undefined`, if the file is not a valid backup. */
  private async verify(path: string, step: YieldPoint): Promise<BackupOrigin | undefined> {
    if (!isEncryptedName(path)) return this.verifyPlain(path, step);
    const origin = await readEncryptedOrigin(path);
    if (origin !== undefined) await checkDigest(path, path, origin.savedMs, step);
    return origin;
  }

  /** Verifies the file as `kvorum backup verify` does. */
  private async verifyPlain(path: string, step: YieldPoint): Promise<BackupHeader> {
    const verifier = this.createVerifier(step);
    try {
      for await (const chunk of createReadStream(path) as AsyncIterable<Buffer>) await verifier.push(chunk);
      return verifier.end();
    } finally {
      await verifier.close();
    }
  }

  private createVerifier(yieldToEventLoop: YieldPoint): BackupVerifier {
    const { directory } = this.options;
    return new BackupVerifier({ directory, yieldToEventLoop, checkFreeSpace: () => this.checkFreeSpace() });
  }

  private async writePlain(path: string, backup: AsyncIterable<Uint8Array>, step: YieldPoint): Promise<WrittenFile> {
    await this.write(path, backup);
    const header = await this.verifyPlain(path, step);
    return { name: `${this.nameStemFor(header.savedMs)}.backup`, header };
  }

  /** Verifies the bytes on their way into the cipher, and reads the file back to compare it with what came out. */
  private async writeEncrypted(
    path: string,
    backup: AsyncIterable<Uint8Array>,
    recipients: readonly string[],
    step: YieldPoint,
  ): Promise<WrittenFile> {
    const verifier = this.createVerifier(step);
    const verified = async function* (): AsyncGenerator<Uint8Array, void> {
      for await (const chunk of backup) {
        await verifier.push(chunk);
        yield chunk;
      }
    };
    try {
      const digest = new FileDigest();
      await this.write(path, digest.hashChunks(encryptBackup(verified(), recipients, this.options.clusterId)));
      const header = verifier.end();
      const name = this.nameStemFor(header.savedMs) + digest.nameSuffix(header.savedMs);
      await checkDigest(path, name, header.savedMs, step);
      return { name, header };
    } finally {
      await verifier.close();
    }
  }

  private async write(path: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    await this.checkFreeSpace();
    const file = await open(path, 'wx', 0o600);
    try {
      let unsyncedBytes = 0;
      for await (const bytes of chunks) {
        await file.writeFile(bytes);
        unsyncedBytes += bytes.length;
        if (unsyncedBytes < syncIntervalBytes) continue;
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
    const { bavail, frsize } = await statfs(directory);
    if (bavail * frsize >= reservedBytes + syncIntervalBytes) return;
    throw new KvorumError(
      'NO_SPACE',
      `it shares a disk with the data directory, ${bavail * frsize} bytes are free, and ${reservedBytes} are reserved for the node`,
    );
  }

  /** The names of this node's backups saved by `untilMs`, newest first. */
  private async listNamesUpTo(untilMs: number): Promise<string[]> {
    const last = this.nameStemFor(untilMs);
    const entries = await readdir(this.options.directory, { withFileTypes: true }).catch((error: unknown) => {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    });
    return entries
      .filter((entry) => entry.isFile())
      .map(({ name }) => name)
      .filter(
        (name) =>
          name.startsWith(this.fileNamePrefix) && nameSuffixPattern.test(name.slice(this.fileNamePrefix.length)),
      )
      .filter((name) => name.slice(0, last.length) <= last)
      .sort()
      .reverse();
  }

  private nameStemFor(savedMs: number): string {
    return `${this.fileNamePrefix}${new Date(savedMs).toISOString().replace(/[-:.]/g, '')}`;
  }

  private isOwnBackup(name: string, { clusterId, savedMs }: BackupOrigin): boolean {
    return clusterId === this.options.clusterId && name.startsWith(this.nameStemFor(savedMs));
  }
}

async function* compress(source: AsyncIterable<Uint8Array>, step: YieldPoint): AsyncGenerator<Uint8Array, void> {
  const frames = new FrameReader();
  const compressor = new BackupCompressor(0);
  for await (const chunk of source) {
    for (const frame of frames.push(chunk)) yield Buffer.concat(await compressor.compressFrame(frame));
    await step();
  }
}

/** Rejects with `CORRUPT` or `FORMAT`. Resolves with `undefined` if the file ends before its header does. */
async function readHeader(path: string): Promise<BackupHeader | undefined> {
  const decoder = new BackupDecoder();
  for await (const chunk of createReadStream(path) as AsyncIterable<Buffer>) {
    const [part] = decoder.push(chunk);
    if (part?.kind === 'header') return part.header;
  }
  return undefined;
}

/**
 * The modification time that marks a file as verified. It lies just before the backup began, so any write
 * removes the mark. It is a whole number of two seconds, which every file system can store.
 */
function verifiedMarkerMtimeMs({ savedMs }: BackupOrigin): number {
  return Math.max(0, savedMs - (savedMs % 2_000) - 2_000);
}

async function markVerified(path: string, header: BackupOrigin): Promise<void> {
  const time = new Date(verifiedMarkerMtimeMs(header));
  // A file without the mark is only verified again.
  await utimes(path, time, time).catch(() => undefined);
}

/** A file that is corrupt, unreadable or gone is not a backup, and must not prevent the next one. */
function ignoreInvalidBackup(error: unknown): undefined {
  const isSystemError = error instanceof Error && 'syscall' in error;
  if (isSystemError || KvorumError.is(error, 'CORRUPT') || KvorumError.is(error, 'FORMAT')) return undefined;
  throw error;
}

/** Makes a new or renamed entry of the directory durable. */
export async function syncDirectory(path: string): Promise<void> {
  // Windows cannot sync a directory.
  if (process.platform === 'win32') return;
  const directory = await open(path, 'r');
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}
