// Opens the backup file for a restore. A regular file is verified in full first, so a file that is truncated,
// modified or written by newer software is rejected before any store is created.

import { open, type FileHandle } from 'node:fs/promises';
import { decodeHeaderFrame } from '../../backup/decoder.js';
import { decryptBackup } from '../../backup/encryption.js';
import { FrameReader } from '../../backup/frames.js';
import type { BackupHeader } from '../../backup/header.js';
import { KvorumError } from '../../base/errors.js';
import { checkSupportedLevel, currentFormatSupport } from '../../kv/format-level.js';
import { checkDataLossAccepted } from './restore.js';

const chunkBytes = 262_144;

export interface ReadProgress {
  /** A file is read once to verify it, and again to use it. */
  readonly isVerifying: boolean;
  readonly readBytes: number;
  /** `undefined` for a pipe. */
  readonly totalBytes: number | undefined;
}

export interface BackupFileOptions {
  /** Allows a salvaged backup. Default `false`. */
  readonly acceptDataLoss?: boolean | undefined;
  /** The age private keys for an encrypted backup. */
  readonly identities?: readonly string[];
  readonly onProgress?: ((progress: ReadProgress) => void) | undefined;
}

/** Can be iterated once, and must always be closed. */
export interface BackupFile extends AsyncIterable<Uint8Array> {
  /** Absent until the file is verified, and so always for a pipe. */
  readonly header?: BackupHeader | undefined;
  close(): Promise<void>;
}

/**
 * Verifies the file, and rejects with `CORRUPT` or `FORMAT`. A pipe can be read only once, so its consumer
 * verifies it instead. Opening and reading both reject with `CONFIG` if the file is unreadable or no
 * identity decrypts it, and with `ABORTED` at the first chunk after the signal fires.
 */
export async function openBackupFile(
  path: string,
  signal: AbortSignal,
  { acceptDataLoss = false, identities = [], onProgress }: BackupFileOptions = {},
): Promise<BackupFile> {
  const file = await openUnverifiedFile(path, signal, identities, onProgress);
  try {
    return file.isPipe ? file : { ...file, header: await checkFrames(file, acceptDataLoss) };
  } catch (error) {
    await file.close();
    if (!KvorumError.is(error) || (error.code !== 'CORRUPT' && error.code !== 'FORMAT')) throw error;
    const advice = error.code === 'CORRUPT' ? ': use another copy of it, or an earlier backup' : '';
    const message = `${path}: ${error.message}; nothing was changed${advice}`;
    throw new KvorumError(error.code, message, { details: error.details, cause: error });
  }
}

/** Opens a backup without reading it. Unless it is a pipe, each iteration reads it from its start. */
export async function openUnverifiedFile(
  path: string,
  signal: AbortSignal,
  identities: readonly string[],
  onProgress?: BackupFileOptions['onProgress'],
): Promise<BackupFile & { readonly isPipe: boolean }> {
  const file = await open(path).catch(unreadableFileHandler(path));
  try {
    const stats = await file.stat().catch(unreadableFileHandler(path));
    // `open` succeeds on a directory. Treating it as a file makes the first read report the error.
    const isPipe = !stats.isFile() && !stats.isDirectory();
    const totalBytes = isPipe ? undefined : stats.size;
    let passCount = 0;
    const chunks = (): AsyncGenerator<Uint8Array, void> => {
      const isVerifying = !isPipe && passCount++ === 0;
      const onRead = (readBytes: number): void => onProgress?.({ isVerifying, readBytes, totalBytes });
      return decryptBackup(readChunks(file, path, isPipe, signal, onRead), identities);
    };
    return { [Symbol.asyncIterator]: chunks, close: () => file.close(), isPipe };
  } catch (error) {
    await file.close();
    throw error;
  }
}

/** Checksums cover every byte, so the frames need not be decompressed. Returns the header. */
async function checkFrames(
  chunks: AsyncIterable<Uint8Array>,
  acceptDataLoss: boolean,
): Promise<BackupHeader | undefined> {
  const frames = new FrameReader();
  let header: BackupHeader | undefined;
  for await (const chunk of chunks) {
    for (const frame of frames.push(chunk)) {
      if (frame.kind !== 'header') continue;
      header = decodeHeaderFrame(frame);
      checkSupportedLevel(header.formatLevel, currentFormatSupport, 'the backup has');
      checkDataLossAccepted(header, acceptDataLoss);
    }
  }
  frames.end();
  return header;
}

async function* readChunks(
  file: FileHandle,
  path: string,
  isPipe: boolean,
  signal: AbortSignal,
  onRead: (readBytes: number) => void,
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
    onRead(at);
    yield Buffer.from(buffer.subarray(0, bytesRead));
  }
}

export function unreadableFileHandler(path: string): (cause: unknown) => never {
  return (cause) => {
    const message = `the backup ${path} cannot be read: ${(cause as Error).message}`;
    throw new KvorumError('CONFIG', message, { details: { path }, cause });
  };
}
