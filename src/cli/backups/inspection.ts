// `kvorum backup runVerify` and `kvorum backup runInspect`: show the metadata of backup files and check their
// integrity.

import { createReadStream, existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { formatBytes } from '../../base/units.js';
import { decryptBackup } from '../../backup/encryption.js';
import { BackupVerifier } from '../../backup/verifier.js';
import { KvorumError } from '../../client/index.js';
import { listBackupFiles, readBackupSummary } from '../../server/backup/catalog.js';
import { backupPeriod } from '../../server/backup/periods.js';
import { exitCodes, UsageError } from '../terminal/exit-codes.js';
import { runInterruptibly } from '../terminal/interruption.js';
import { printMessage, writeJson, writeLine } from '../terminal/output.js';
import { progressBar, Progress } from '../terminal/progress.js';
import type { IdentityFlags } from './key-options.js';
import { readIdentities, warnIfNamedAsEncrypted } from './keys.js';
import { rankingLines } from './ranking.js';
import { rankBackups } from '../../backup/ranking.js';
import { gapsBefore } from './coverage.js';
import { backupToJson, metadataLines, salvageWarning, type InspectedBackup } from './description.js';

export interface InspectFlags extends IdentityFlags {
  readonly json?: boolean;
}

export interface VerifyFlags extends InspectFlags {
  readonly rehearse?: string;
}

/** Verifies that each file can be restored. With `rehearse`, also restores it in that directory. */
export async function runVerify(paths: readonly string[], flags: VerifyFlags): Promise<void> {
  const { json = false, rehearse: dryRun } = flags;
  if (dryRun !== undefined && !existsSync(dryRun)) {
    throw new UsageError(`--rehearse ${dryRun} does not exist: give a directory with enough space for all the data`);
  }
  const identities = await readIdentities(flags);
  const files = (await listBackupFiles(paths)).map(({ file }) => file);
  const whole: InspectedBackup[] = [];
  for (const file of files) {
    try {
      const backup = await verifyFile(file, identities, dryRun, !json);
      if (dryRun !== undefined && !(await rehearseRestore(dryRun, file, identities, json))) return;
      whole.push(backup);
    } catch (error) {
      // Continue with the other files: one of them may be the backup that is needed.
      if (files.length === 1 || !KvorumError.is(error)) throw error;
      printMessage(`error: ${error.message}`);
      process.exitCode = exitCodes.failure;
    }
  }
  await printBackups(whole, json);
  const salvaged = whole.filter(({ header }) => header.salvage !== undefined);
  if (salvaged.length > 0) {
    for (const { file } of salvaged) printMessage(`${file}: ${salvageWarning}`);
    process.exitCode ??= exitCodes.safety;
    return;
  }
  if (json || whole.length === 0) return;
  const all = whole.length === 1 ? 'the backup is intact' : 'these backups are intact';
  const some = `only ${whole.length} of ${files.length} backups ${whole.length === 1 ? 'is' : 'are'} intact`;
  const message = whole.length === files.length ? all : some;
  await writeLine(`${message}${dryRun === undefined ? '' : ' and can be restored'}`);
}

/** Returns false if the user interrupted the restore. */
async function rehearseRestore(
  directory: string,
  file: string,
  identities: readonly string[],
  json: boolean,
): Promise<boolean> {
  const { dryRunRestore } = await import('../../server/backup/dry-run.js');
  // LevelDB creates its files with the process's umask.
  process.umask(0o077);
  const bytes = await fileSize(file);
  let read = 0;
  const progress = json ? undefined : new Progress(`restoring ${file} in ${directory}`, () => progressBar(read, bytes));
  let isDone = false;
  await runInterruptibly(async ({ signal }) => {
    const pieces = async function* (): AsyncGenerator<Uint8Array, void> {
      for await (const chunk of streamFile(file)) {
        signal.throwIfAborted();
        read += chunk.length;
        yield chunk;
      }
    };
    await dryRunRestore(decryptBackup(pieces(), identities), directory);
    isDone = true;
  })
    .catch((error: unknown) => {
      throw addFileNameToError(file, error);
    })
    .finally(() => progress?.end());
  return isDone;
}

function streamFile(file: string): AsyncIterable<Uint8Array> {
  return createReadStream(file, { highWaterMark: 1_048_576 }) as AsyncIterable<Buffer>;
}

/** Reads only the header of each file, unless that does not state the backup's period. */
export async function runInspect(paths: readonly string[], flags: InspectFlags): Promise<void> {
  const identities = await readIdentities(flags);
  const backups: InspectedBackup[] = [];
  for (const { file, isFromDirectory } of await listBackupFiles(paths)) {
    try {
      backups.push(await readSummary(file, identities));
    } catch (error) {
      // One unusable file must not hide what the rest of a directory covers.
      if (!isFromDirectory || !(KvorumError.is(error) || error instanceof UsageError)) throw error;
      printMessage(`error: ${error.message}`);
      process.exitCode = exitCodes.failure;
    }
  }
  await printBackups(backups, flags.json ?? false);
}

async function printBackups(backups: readonly InspectedBackup[], json: boolean): Promise<void> {
  for (const { file, isEncrypted } of backups) if (isEncrypted !== true) warnIfNamedAsEncrypted(file);
  const [only, ...others] = backups;
  const clusters = rankBackups(backups);
  if (json) {
    for (const ofCluster of clusters) {
      const gaps = gapsBefore(ofCluster);
      for (const [at, backup] of ofCluster.entries()) await writeJson({ ...backupToJson(backup), gapBefore: gaps[at] });
    }
  } else if (only !== undefined && others.length === 0) {
    for (const line of metadataLines(only, Date.now())) await writeLine(line);
  } else {
    for (const line of rankingLines(clusters)) await writeLine(line);
  }
}

/** Throws `CORRUPT`, `FORMAT` or, without the right key, `CONFIG`, with the file name. */
async function readSummary(file: string, identities: readonly string[]): Promise<InspectedBackup> {
  const sizeBytes = await fileSize(file);
  let isEncrypted = false;
  try {
    const summary = await readBackupSummary(decryptBackup(streamFile(file), identities, () => (isEncrypted = true)));
    return { file, sizeBytes, ...summary, totals: undefined, isEncrypted };
  } catch (error) {
    throw addFileNameToError(file, error);
  }
}

/** Throws like `readSummary`. `directory` holds the temporary file of a large backup. */
async function verifyFile(
  file: string,
  identities: readonly string[],
  directory: string | undefined,
  isShown: boolean,
): Promise<InspectedBackup> {
  const sizeBytes = await fileSize(file);
  const verifier = new BackupVerifier({ directory, checksFormatLevel: true });
  const read = verifier.progress;
  const detail = (): string => `${progressBar(read.bytesRead, sizeBytes)} ${formatBytes(read.bytesRead)}`;
  const progress = isShown ? new Progress(`reading ${file}`, detail) : undefined;
  let isEncrypted = false;
  try {
    const chunks = decryptBackup(streamFile(file), identities, () => (isEncrypted = true));
    for await (const chunk of chunks) await verifier.push(chunk);
    const header = verifier.end();
    const period = backupPeriod(header, verifier.revisionTimes);
    return { file, sizeBytes, header, period, totals: read.totalsRead, isEncrypted };
  } catch (error) {
    throw addFileNameToError(file, error);
  } finally {
    progress?.end();
    await verifier.close();
  }
}

async function fileSize(file: string): Promise<number> {
  try {
    return (await stat(file)).size;
  } catch (error) {
    throw new UsageError(`cannot read ${file}: ${(error as Error).message}`);
  }
}

function addFileNameToError(file: string, error: unknown): unknown {
  if (KvorumError.is(error)) {
    return new KvorumError(error.code, `${file}: ${error.message}`, { details: error.details, cause: error });
  }
  return error instanceof Error ? new UsageError(`cannot read ${file}: ${error.message}`) : error;
}
