// Opens the backup file for a restore. A regular file is verified in full first, so a file that is truncated,
// modified or written by newer software is rejected before any store is created.

import { existsSync, rmdirSync } from 'node:fs';
import { open, type FileHandle } from 'node:fs/promises';
import { decryptBackup } from '../../backup/encryption.js';
import { corruptBackupError, FrameReader } from '../../backup/frames.js';
import { decodeHeader } from '../../backup/header.js';
import { KvorumError } from '../../base/errors.js';
import { checkSupportedLevel, currentFormatSupport } from '../../kv/format-level.js';
import { NodeDisk } from '../../storage/disk/node-disk.js';
import { makePrivateDirectory } from '../../storage/data-dir/permissions.js';
import { markRestore, unmarkRestore } from './restore-marker.js';
import { checkDataLossAccepted } from './restore.js';

const chunkBytes = 262_144;

export interface BackupFileOptions {
  /** Allows a salvaged backup. Default `false`. */
  readonly acceptDataLoss?: boolean | undefined;
  /** The age private keys for an encrypted backup. */
  readonly identities?: readonly string[];
}

/** Can be iterated once, and must always be closed. */
export interface BackupFile extends AsyncIterable<Uint8Array> {
  close(): Promise<void>;
}

/**
 * Like `openBackupFile`, but writes the restore marker first: verifying a large file is slow, and an
 * interruption must leave the marker. If the backup is rejected, the data directory is left as it was.
 */
export async function openBackupToRestore(
  path: string,
  dataDirectory: string,
  signal: AbortSignal,
  options: BackupFileOptions = {},
): Promise<BackupFile> {
  const isNewDirectory = !existsSync(dataDirectory);
  if (isNewDirectory) makePrivateDirectory(dataDirectory, () => undefined);
  const disk = new NodeDisk(dataDirectory);
  const isNewMarker = markRestore(disk);
  try {
    return await openBackupFile(path, signal, options);
  } catch (error) {
    if (isNewMarker && !signal.aborted) {
      unmarkRestore(disk);
      if (isNewDirectory) rmdirSync(dataDirectory);
    }
    throw error;
  }
}

/**
 * Verifies the file, and rejects with `CORRUPT` or `FORMAT`. A pipe can be read only once, so its consumer
 * verifies it instead. Opening and reading both reject with `CONFIG` if the file is unreadable or no
 * identity decrypts it, and with `ABORTED` at the first chunk after the signal fires.
 */
export async function openBackupFile(
  path: string,
  signal: AbortSignal,
  { acceptDataLoss = false, identities = [] }: BackupFileOptions = {},
): Promise<BackupFile> {
  const file = await open(path).catch(unreadableFileHandler(path));
  try {
    const stats = await file.stat().catch(unreadableFileHandler(path));
    // `open` succeeds on a directory. Treating it as a file makes the first read report the error.
    const isPipe = !stats.isFile() && !stats.isDirectory();
    const chunks = (): AsyncGenerator<Uint8Array, void> =>
      decryptBackup(readChunks(file, path, isPipe, signal), identities);
    if (!isPipe) await checkFrames(chunks(), acceptDataLoss);
    return { [Symbol.asyncIterator]: chunks, close: () => file.close() };
  } catch (error) {
    await file.close();
    if (!KvorumError.is(error) || (error.code !== 'CORRUPT' && error.code !== 'FORMAT')) throw error;
    const advice = error.code === 'CORRUPT' ? ': use another copy of it, or an earlier backup' : '';
    const message = `${path}: ${error.message}; nothing was changed${advice}`;
    throw new KvorumError(error.code, message, { details: error.details, cause: error });
  }
}

/** Checksums cover every byte, so the frames need not be decompressed. */
async function checkFrames(chunks: AsyncIterable<Uint8Array>, acceptDataLoss: boolean): Promise<void> {
  const frames = new FrameReader();
  for await (const chunk of chunks) {
    for (const { kind, compression, body, offset } of frames.push(chunk)) {
      if (kind !== 'header' || compression !== 'plain') continue;
      const header = decodeHeader(body);
      if (typeof header === 'string') throw corruptBackupError(offset, header);
      checkSupportedLevel(header.formatLevel, currentFormatSupport, 'the backup has');
      checkDataLossAccepted(header, acceptDataLoss);
    }
  }
  frames.end();
}

async function* readChunks(
  file: FileHandle,
  path: string,
  isPipe: boolean,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void> {
  const buffer = Buffer.allocUnsafe(chunkBytes);
  for (let at = 0; ;) {
    const { bytesRead } = await file.read(buffer, 0, chunkBytes, isPipe ? null : at).catch(unreadableFileHandler(path));
    // Check this before trusting the end of the file: Ctrl-C also kills the process that writes to a pipe.
    if (signal.aborted) {
      throw new KvorumError('ABORTED', 'the restore was interrupted: run the same command to start it again');
    }
    if (bytesRead === 0) return;
    at += bytesRead;
    yield Buffer.from(buffer.subarray(0, bytesRead));
  }
}

function unreadableFileHandler(path: string): (cause: unknown) => never {
  return (cause) => {
    const message = `the backup ${path} cannot be read: ${(cause as Error).message}`;
    throw new KvorumError('CONFIG', message, { cause });
  };
}
