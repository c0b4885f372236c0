// Keeps a second link to LevelDB's logs while a database opens, because LevelDB deletes even a log that it could
// not read (database.ts). After a crash, the next open finds the kept logs and writes their batches again.
//
// A kept log must never be replayed over later writes. The links are therefore removed durably before the database
// is used. They are in the directory of the standby copy (standby.ts).

import { existsSync } from 'node:fs';
import { link, mkdir, open, readdir, readFile, rm, rmdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { syncDirectoryAsync } from '../disk/sync-directory.js';
import { batchHeaderBytes, splitRecords } from './log-records.js';
import type { Manifest } from './manifest.js';

/** The subdirectory of a database that holds its kept logs and its standby copy. */
export const standbyName = 'standby';

/** LevelDB ignores such names, so the standby copy leaves the files alone. */
const keptLogPattern = /^\d+\.kept$/;

export interface LogFile {
  readonly number: number;
  readonly path: string;
  readonly bytes: Buffer;
}

/** The paths of the kept logs of the database in `directory`, oldest first. */
export async function listKeptLogs(directory: string): Promise<string[]> {
  const standby = join(directory, standbyName);
  if (!existsSync(standby)) return [];
  return (await readdir(standby))
    .filter((name) => keptLogPattern.test(name))
    .sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10))
    .map((name) => join(standby, name));
}

export async function readLog(path: string): Promise<LogFile> {
  return { number: logNumber(path), path, bytes: await readFile(path) };
}

/**
 * The paths of the logs that LevelDB dropped during an open that did not finish, oldest first. Their batches may be
 * missing from the database.
 */
export async function listDroppedLogs(directory: string, manifest: Manifest): Promise<string[]> {
  return (await listKeptLogs(directory)).filter((path) => logNumber(path) < manifest.firstLogNumber);
}

/** Reads the dropped logs, unless they are obsolete. */
export async function readDroppedLogs(directory: string, manifest: Manifest): Promise<LogFile[]> {
  const logs: LogFile[] = [];
  for (const path of await listDroppedLogs(directory, manifest)) logs.push(await readLog(path));
  // If the tables hold a later operation, other software has written to the database since.
  return logs.some((log) => lastSequenceIn(log) >= manifest.lastSequence) ? logs : [];
}

/** Durably keeps `logs`, which LevelDB still uses. `droppedLogs` stay, and all other kept logs are removed. */
export async function keepLogs(
  directory: string,
  logs: readonly LogFile[],
  droppedLogs: readonly LogFile[],
): Promise<void> {
  for (const path of await listKeptLogs(directory)) {
    if (droppedLogs.every((log) => log.path !== path)) await removeDurably(directory, path);
  }
  if (logs.length === 0) return;
  const standby = join(directory, standbyName);
  await mkdir(standby, { recursive: true, mode: 0o700 });
  for (const { number, path, bytes } of logs) {
    const keptPath = join(standby, `${number}.kept`);
    // Some file systems have no hard links. Any other cause fails the copy too.
    await link(path, keptPath).catch(() => writeDurably(keptPath, bytes));
  }
  await syncDirectoryAsync(standby);
  await syncDirectoryAsync(directory);
}

/** Durably removes the kept logs. Call this once the open database holds all their batches. */
export async function releaseKeptLogs(directory: string): Promise<void> {
  const paths = await listKeptLogs(directory);
  if (paths.length === 0) return;
  // LevelDB does not sync the directory after it has switched to its new manifest.
  await syncDirectoryAsync(directory);
  // The oldest goes first, because replaying only an older log would undo the batches of a newer one.
  for (const path of paths) await removeDurably(directory, path);
  // This fails while the directory holds a standby copy, which has its own cleanup.
  await rmdir(join(directory, standbyName)).catch(() => undefined);
}

function logNumber(path: string): number {
  return Number.parseInt(basename(path), 10);
}

/** The sequence number of the last operation in the log, or -1 if it has none. */
function lastSequenceIn({ bytes }: LogFile): number {
  let lastSequence = -1;
  for (const record of splitRecords(bytes)) {
    if (record.kind === 'whole' && record.bytes.length >= batchHeaderBytes)
      lastSequence = Number(record.bytes.readBigUInt64LE(0)) + record.bytes.readUInt32LE(8) - 1;
  }
  return lastSequence;
}

async function writeDurably(path: string, bytes: Buffer): Promise<void> {
  const file = await open(path, 'wx', 0o600);
  try {
    await file.writeFile(bytes);
    await file.datasync();
  } finally {
    await file.close();
  }
}

async function removeDurably(directory: string, path: string): Promise<void> {
  await rm(path);
  await syncDirectoryAsync(join(directory, standbyName));
}
