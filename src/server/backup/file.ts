// The file that a node is to be restored from. Must never give a byte of a regular file that is cut off,
// altered or of newer software: that is reported before a store is made.

import { existsSync, rmdirSync } from 'node:fs';
import { open, type FileHandle } from 'node:fs/promises';
import { damagedBackup, FrameReader } from '../../backup/frames.js';
import { decodeHeader } from '../../backup/header.js';
import { KvorumError } from '../../base/errors.js';
import { checkKnownLevel, thisSoftware } from '../../kv/format-level.js';
import { NodeDisk } from '../../storage/disk/node-disk.js';
import { makePrivateFolder } from '../../storage/folder/modes.js';
import { markRestore, unmarkRestore } from './restore-marker.js';

const pieceBytes = 262_144;

/** To be read once, and closed in any case. */
export interface BackupFile extends AsyncIterable<Uint8Array> {
  close(): Promise<void>;
}

/**
 * As `openBackupFile`. Verifying a large file takes long, so the data directory is marked first: an interruption
 * leaves the marker. A backup that is refused leaves the directory as it was.
 */
export async function openBackupToRestore(
  path: string,
  dataDirectory: string,
  signal: AbortSignal,
): Promise<BackupFile> {
  const isNewDirectory = !existsSync(dataDirectory);
  if (isNewDirectory) makePrivateFolder(dataDirectory, () => undefined);
  const disk = new NodeDisk(dataDirectory);
  const isNewMarker = markRestore(disk);
  try {
    return await openBackupFile(path, signal);
  } catch (error) {
    if (isNewMarker && !signal.aborted) {
      unmarkRestore(disk);
      if (isNewDirectory) rmdirSync(dataDirectory);
    }
    throw error;
  }
}

/**
 * Rejects with `CORRUPT` or `FORMAT`; a pipe can be read only once, and is left to whoever reads it. Both
 * this and reading reject with `CONFIG` for what cannot be read, and with `ABORTED` at the first piece after
 * the signal has aborted.
 */
export async function openBackupFile(path: string, signal: AbortSignal): Promise<BackupFile> {
  const file = await open(path).catch(unreadable(path));
  try {
    const stats = await file.stat().catch(unreadable(path));
    // A folder can be opened: that it is none to read shows here.
    const isPipe = !stats.isFile() && !stats.isDirectory();
    const pieces = (): AsyncGenerator<Uint8Array, void> => piecesOf(file, path, isPipe, signal);
    if (!isPipe) await checkFrames(pieces());
    return { [Symbol.asyncIterator]: pieces, close: () => file.close() };
  } catch (error) {
    await file.close();
    if (!KvorumError.is(error) || (error.code !== 'CORRUPT' && error.code !== 'FORMAT')) throw error;
    const advice = error.code === 'CORRUPT' ? ': take another copy of it, or an earlier backup' : '';
    const message = `${path}: ${error.message}; nothing was changed${advice}`;
    throw new KvorumError(error.code, message, { details: error.details, cause: error });
  }
}

/** Every byte is under a checksum, so nothing needs to be unpacked. */
async function checkFrames(pieces: AsyncIterable<Uint8Array>): Promise<void> {
  const frames = new FrameReader();
  for await (const piece of pieces) {
    for (const { kind, packing, body, offset } of frames.push(piece)) {
      if (kind !== 'header' || packing !== 'plain') continue;
      const header = decodeHeader(body);
      if (typeof header === 'string') throw damagedBackup(offset, header);
      checkKnownLevel(header.formatLevel, thisSoftware, 'the backup is of');
    }
  }
  frames.end();
}

async function* piecesOf(
  file: FileHandle,
  path: string,
  isPipe: boolean,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void> {
  const buffer = Buffer.allocUnsafe(pieceBytes);
  for (let at = 0; ;) {
    const { bytesRead } = await file.read(buffer, 0, pieceBytes, isPipe ? null : at).catch(unreadable(path));
    // Before the end is believed: Ctrl-C also ends whoever writes into a pipe.
    if (signal.aborted) {
      throw new KvorumError('ABORTED', 'the restore was interrupted: the same command begins it anew');
    }
    if (bytesRead === 0) return;
    at += bytesRead;
    yield Buffer.from(buffer.subarray(0, bytesRead));
  }
}

function unreadable(path: string): (cause: unknown) => never {
  return (cause) => {
    const message = `the backup ${path} cannot be read: ${(cause as Error).message}`;
    throw new KvorumError('CONFIG', message, { cause });
  };
}
