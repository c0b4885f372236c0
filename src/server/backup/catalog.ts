// Finds the backups in directories, and reads the header and the period of each.

import { open, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isEncrypted } from '../../backup/age-header.js';
import { collectRevisionTimes, decodeHeaderFrame, decodeRevisionTimeFrame } from '../../backup/decoder.js';
import { backupMagic, FrameReader } from '../../backup/frames.js';
import type { BackupHeader } from '../../backup/header.js';
import { assertDefined } from '../../base/assert.js';
import { KvorumError } from '../../base/errors.js';
import type { RevisionTime } from '../../kv/tables/revision-times.js';
import { unreadableFileHandler } from './file.js';
import { backupPeriod, needsRevisionTimes, type Period } from './periods.js';

export interface BackupSummary {
  readonly header: BackupHeader;
  /** `undefined` if the file had to be read to its end, and was found to be corrupt. */
  readonly period: Period | undefined;
}

export interface ListedFile {
  readonly file: string;
  /** False if the file itself was named. */
  readonly isFromDirectory: boolean;
}

/**
 * Replaces each directory by its backups, sorted by name. Subdirectories, other files and unfinished backups are left
 * out. Rejects with `CONFIG` if a directory cannot be read or has no backup.
 */
export async function listBackupFiles(paths: readonly string[]): Promise<ListedFile[]> {
  const listed: ListedFile[] = [];
  for (const path of paths) {
    if (!(await isDirectory(path))) {
      listed.push({ file: path, isFromDirectory: false });
      continue;
    }
    const countBefore = listed.length;
    for (const name of (await readdir(path).catch(unreadableFileHandler(path))).sort()) {
      const file = join(path, name);
      if (!name.endsWith('.partial') && (await mayBeBackup(file))) listed.push({ file, isFromDirectory: true });
    }
    if (listed.length === countBefore) {
      throw new KvorumError('CONFIG', `the directory ${path} has no backups; its subdirectories are not searched`);
    }
  }
  return listed;
}

export async function isDirectory(path: string): Promise<boolean> {
  return (await stat(path).catch(() => undefined))?.isDirectory() === true;
}

/** An unreadable file counts, and so does any file with a backup's name, so that their errors are reported. */
async function mayBeBackup(path: string): Promise<boolean> {
  try {
    if (!(await stat(path)).isFile()) return false;
    if (/\.backup(\.age)?$/.test(path)) return true;
    await using file = await open(path);
    const { buffer } = await file.read(Buffer.alloc(16), 0, 16, 0);
    return isEncrypted(buffer) || buffer.subarray(0, backupMagic.length).equals(backupMagic);
  } catch {
    return true;
  }
}

/**
 * Reads a decrypted backup up to its header or, if that does not state the period, to its end. Rejects with `CORRUPT`
 * or `FORMAT` if the header is unusable.
 */
export async function readBackupSummary(chunks: AsyncIterable<Uint8Array>): Promise<BackupSummary> {
  const frames = new FrameReader();
  const times: RevisionTime[] = [];
  let header: BackupHeader | undefined;
  try {
    for await (const chunk of chunks) {
      for (const frame of frames.push(chunk)) {
        // A catalog holds the headers of many files, and the leases of one can take three megabytes.
        header ??= { ...decodeHeaderFrame(frame), ttlLeases: undefined, longLeases: undefined };
        if (!needsRevisionTimes(header)) return { header, period: backupPeriod(header) };
        if (frame.kind === 'revisionTimes') collectRevisionTimes(times, decodeRevisionTimeFrame(frame));
      }
    }
    frames.end();
  } catch (error) {
    if (header === undefined || !KvorumError.is(error, 'CORRUPT')) throw error;
    return { header, period: undefined };
  }
  header = assertDefined(header, 'the header, which is the first frame');
  return { header, period: backupPeriod(header, times) };
}
