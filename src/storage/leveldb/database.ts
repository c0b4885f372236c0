// Opens a LevelDB database, and makes sure that it holds every batch of its logs.
//
// While it opens, LevelDB moves the batches of its logs into tables and deletes the logs. If it cannot open or
// read a log, it notes the error in the file LOG, continues without those batches, and deletes the log all the
// same. classic-level does not offer `paranoid_checks`, which would make that an error. So the logs are kept
// first (kept-logs.ts), and written again unless LOG shows that LevelDB read them to their end.

import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ClassicLevel, type DatabaseOptions } from 'classic-level';
import { logsInUse } from './check.js';
import { keepLogs, readDroppedLogs, readLog, releaseKeptLogs, type LogFile } from './kept-logs.js';
import { decodeLogBatch, splitRecords } from './log-records.js';
import { readManifest } from './manifest.js';
import type { TableEntry } from './tables.js';

/** A database without the methods that iterate. Ranges are read through pages.ts, which checks them. */
export type Database = Omit<ClassicLevel<Buffer, Uint8Array>, 'iterator' | 'keys' | 'values' | 'clear' | 'sublevel'>;

const replayedDatabases = new WeakSet<Database>();

/** Whether an opening has written logs again. Otherwise, all that was written before the last opening is in tables. */
export function hasReplayedLogs(database: Database): boolean {
  return replayedDatabases.has(database);
}

/** Opens the database in `directory`, with buffers as keys and values. After a failure or a crash, it can be retried. */
export async function openDatabase(
  directory: string,
  options: DatabaseOptions<Buffer, Uint8Array> = {},
): Promise<Database> {
  const logs = await readAndKeepLogs(directory);
  // Construct it only now, because it opens its directory automatically.
  const database = new ClassicLevel<Buffer, Uint8Array>(directory, {
    ...options,
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
  });
  await recover(database, logs);
  return database;
}

/** Closes the database, if it is open, and opens it again with the same options. */
export async function reopenDatabase(database: Database): Promise<void> {
  await database.close();
  await recover(database, await readAndKeepLogs(database.location));
}

/** Closes the database after a failure, because nothing may be written to it while logs are kept. */
async function recover(database: Database, logs: readonly LogFile[]): Promise<void> {
  await database.open();
  try {
    if (logs.length > 0 && !(await hasRecovered(database.location, logs))) await replay(database, logs);
    await releaseKeptLogs(database.location);
  } catch (error) {
    await database.close().catch(() => undefined);
    throw error;
  }
}

/**
 * Returns the logs whose batches may be missing from the tables, oldest first. LevelDB uses at most two, each about
 * as large as its write buffer. An open that did not finish may have left more.
 */
async function readAndKeepLogs(directory: string): Promise<LogFile[]> {
  if (!existsSync(join(directory, 'CURRENT'))) return [];
  const manifest = await readManifest(directory);
  // LevelDB reports a corrupt manifest itself, before it touches a log.
  if (typeof manifest === 'string') return [];
  const droppedLogs = await readDroppedLogs(directory, manifest);
  const logs: LogFile[] = [];
  for (const name of await logsInUse(directory, manifest)) {
    const log = await readLog(join(directory, name));
    if (log.bytes.length > 0) logs.push(log);
  }
  await keepLogs(directory, logs, droppedLogs);
  return [...droppedLogs, ...logs];
}

/** Whether LOG shows that LevelDB read every log without an error. Any doubt counts as a failure. */
async function hasRecovered(directory: string, logs: readonly LogFile[]): Promise<boolean> {
  const text = await readFile(join(directory, 'LOG'), 'latin1').catch(() => '');
  const hasOpenedAll = logs.every(({ number }) => new RegExp(`Recovering log #${number}\\b`).test(text));
  return hasOpenedAll && !/ignoring error/i.test(text);
}

/** Writes the last operation on each key again. That gives the same state whichever batches LevelDB has kept. */
async function replay(database: Database, logs: readonly LogFile[]): Promise<void> {
  replayedDatabases.add(database);
  const lastEntries = new Map<string, TableEntry>();
  for (const record of logs.flatMap(({ bytes }) => [...splitRecords(bytes)])) {
    // Only the last batch of a log can be torn (check.ts), and it was never reported as written.
    const entries = record.kind === 'whole' ? decodeLogBatch(record.bytes) : undefined;
    for (const entry of entries ?? []) lastEntries.set(entry.key, entry);
  }
  const batch = database.batch();
  for (const { key, value, isDeletion } of lastEntries.values()) {
    if (isDeletion) batch.del(Buffer.from(key, 'latin1'));
    else batch.put(Buffer.from(key, 'latin1'), value);
  }
  await batch.write({ sync: true });
}
