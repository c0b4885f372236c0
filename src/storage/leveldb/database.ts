// Opens a LevelDB database, and makes sure that it holds every batch of its logs.
//
// While it opens, LevelDB moves the batches of its logs into tables and deletes the logs. If it cannot open or
// read a log, it notes the error in the file LOG, continues without those batches, and deletes the log all the
// same. classic-level does not offer `paranoid_checks`, which would make that an error. So the logs are read
// first, and written again unless LOG shows that LevelDB read them to their end.

import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ClassicLevel, type DatabaseOptions } from 'classic-level';
import { KvorumError } from '../../base/errors.js';
import { DescriptorReserve, isOutOfDescriptors } from '../disk/descriptors.js';
import { logsInUse } from './check.js';
import { decodeLogBatch, splitRecords } from './log-records.js';
import { readManifest } from './manifest.js';

/** A database without the methods that iterate. Ranges are read through pages.ts, which checks them. */
export type Database = Omit<ClassicLevel<Buffer, Uint8Array>, 'iterator' | 'keys' | 'values' | 'clear' | 'sublevel'>;

interface LogFile {
  readonly number: number;
  readonly bytes: Buffer;
}

/** Opens the database in `directory`, with buffers as keys and values. */
export async function openDatabase(
  directory: string,
  options: DatabaseOptions<Buffer, Uint8Array> = {},
): Promise<Database> {
  const logs = await readLogs(directory);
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
  await recover(database, await readLogs(database.location));
}

async function recover(database: Database, logs: readonly LogFile[]): Promise<void> {
  await database.open();
  if (logs.length === 0 || (await hasRecovered(database.location, logs))) return;
  // `logs` may now be the only copy of these batches. A caller's retry would find no log and succeed without
  // them, so a lack of descriptors is retried here, and the final error is not one that callers retry.
  try {
    await new DescriptorReserve().retryAsync('replay the logs', () => openAndReplay(database, logs));
  } catch (error) {
    if (!isOutOfDescriptors(error)) throw error;
    const { location: path } = database;
    const message = `LevelDB may have dropped a log of ${path}, and writing its batches again failed: ${String(error)}`;
    throw new KvorumError('DISK', message, { details: { path } });
  }
}

/** Closes the database after a failure, because LevelDB may reject all writes until it is opened again. */
async function openAndReplay(database: Database, logs: readonly LogFile[]): Promise<void> {
  await database.open();
  try {
    await replay(database, logs);
  } catch (error) {
    await database.close().catch(() => undefined);
    throw error;
  }
}

/** Reads the logs that hold batches: at most two, each about as large as LevelDB's write buffer. */
async function readLogs(directory: string): Promise<LogFile[]> {
  if (!existsSync(join(directory, 'CURRENT'))) return [];
  const manifest = await readManifest(directory);
  // LevelDB reports a corrupt manifest itself, before it touches a log.
  if (typeof manifest === 'string') return [];
  const logs: LogFile[] = [];
  for (const name of await logsInUse(directory, manifest)) {
    const bytes = await readFile(join(directory, name));
    if (bytes.length > 0) logs.push({ number: Number.parseInt(name, 10), bytes });
  }
  return logs;
}

/** Whether LOG shows that LevelDB read every log without an error. Any doubt counts as a failure. */
async function hasRecovered(directory: string, logs: readonly LogFile[]): Promise<boolean> {
  const text = await readFile(join(directory, 'LOG'), 'latin1').catch(() => '');
  const hasOpenedAll = logs.every(({ number }) => new RegExp(`Recovering log #${number}\\b`).test(text));
  return hasOpenedAll && !/ignoring error/i.test(text);
}

/** Writes all batches again, in order. That gives the same state whichever of them LevelDB has kept. */
async function replay(database: Database, logs: readonly LogFile[]): Promise<void> {
  const batch = database.batch();
  for (const record of logs.flatMap(({ bytes }) => [...splitRecords(bytes)])) {
    // Only the last batch can be torn (check.ts), and it was never reported as written.
    const entries = record.kind === 'whole' ? decodeLogBatch(record.bytes) : undefined;
    for (const { key, value, isDeletion } of entries ?? []) {
      if (isDeletion) batch.del(Buffer.from(key, 'latin1'));
      else batch.put(Buffer.from(key, 'latin1'), value);
    }
  }
  await batch.write({ sync: true });
}
