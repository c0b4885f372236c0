// `kvorum backup save`: writes a backup of a running node, or of a stopped node's data directory, to a file
// or stdout. The file appears atomically, and only if the backup can be restored.

import { createHash, randomUUID } from 'node:crypto';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { setImmediate as nextTick, setTimeout as sleep } from 'node:timers/promises';
import { estimatedBytesOf } from '../../backup/bodies.js';
import { BackupCompressor } from '../../backup/compressor.js';
import { encryptBackup } from '../../backup/encryption.js';
import { BackupVerifier } from '../../backup/verifier.js';
import { KvorumError, type BackupHeader } from '../../client/index.js';
import { toJsonLine } from '../../base/escapes.js';
import { describeProgress, ProgressMeter } from '../../base/progress-meter.js';
import { formatBytes } from '../../base/units.js';
import { UsageError } from '../terminal/exit-codes.js';
import { printMessage, writeData, writeJson, writeLine } from '../terminal/output.js';
import { Progress } from '../terminal/progress.js';
import { backupToJson, describeContents } from './description.js';
import { AtomicFile } from './atomic-file.js';
import { checkBackupTarget } from './replaced-backup.js';

const progressLineIntervalMs = 5_000;

/** The byte stream of a backup, with its header. */
export interface BackupSource extends AsyncIterable<Uint8Array> {
  readonly header: BackupHeader;
}

export interface SaveOptions {
  /** `-` means stdout. The default is a name made from the cluster and the date. */
  readonly file: string | undefined;
  /** Maximum bytes per second to read from the node. */
  readonly bytesPerSecondMax: number | undefined;
  /** Replace the file even if it is a backup of another cluster, or a newer one. */
  readonly overwrite?: boolean | undefined;
  /** The age public keys to encrypt to. */
  readonly recipients?: readonly string[] | undefined;
  readonly json: boolean;
  readonly signal: AbortSignal;
}

/** Throws `UsageError` if the backup would go to a terminal. Called before any request is sent. */
export function rejectTerminalOutput(file: string | undefined): void {
  if (file === '-' && process.stdout.isTTY) {
    throw new UsageError('cannot write a binary backup to a terminal: give a file name, or pipe the output');
  }
}

export async function saveBackup(source: BackupSource, options: SaveOptions): Promise<void> {
  const { json, recipients, signal } = options;
  const isEncrypted = recipients !== undefined;
  const path = options.file ?? `${defaultBackupFileName(source.header)}${isEncrypted ? '.age' : ''}`;
  const isFile = path !== '-';
  if (isFile && options.overwrite !== true) await checkBackupTarget(path, source.header);
  const target = isFile ? await AtomicFile.create(path) : undefined;
  const write = (bytes: Uint8Array): Promise<void> => target?.write(bytes) ?? writeData(bytes);
  const directory = isFile ? dirname(path) : undefined;
  const verifier = new BackupVerifier({ directory, yieldToEventLoop: () => nextTick(undefined, { signal }) });
  let sizeBytes = 0;
  try {
    const backup = verifyAndCompress(source, verifier, options);
    for await (const chunk of isEncrypted ? encryptBackup(backup, recipients, source.header.clusterId) : backup) {
      await write(chunk);
      sizeBytes += chunk.length;
    }
    await target?.commit();
  } catch (error) {
    await target?.discard();
    throw error;
  } finally {
    await verifier.close();
  }
  const { header } = source;
  const totals = verifier.progress.totalsRead;
  const report = backupToJson({ file: isFile ? resolve(path) : '-', sizeBytes, header, totals, isEncrypted });
  const message =
    `${isFile ? path : 'stdout'}: revision ${header.revision} from node ${header.nodeId}, ` +
    `${describeContents(totals)}; the ${isEncrypted ? 'encrypted ' : ''}file has ${formatBytes(sizeBytes)}`;
  // The backup itself is on stdout, so report on stderr.
  if (!isFile) return printMessage(json ? toJsonLine(report) : message);
  await (json ? writeJson(report) : writeLine(message)).catch((error: unknown) => {
    // The file is complete, so a closed stdout is not a failure.
    if (!KvorumError.is(error) || error.details['errno'] !== 'EPIPE') throw error;
  });
}

/** Backs up the data directory of a stopped node. The temporary copy of its store is always removed. */
export async function saveDataDirectory(
  dataDirectory: string,
  currentOnly: boolean,
  options: SaveOptions,
): Promise<void> {
  const { openOfflineBackup } = await import('../../server/backup/offline.js');
  const { json } = options;
  const scratchDirectory = chooseScratchDirectory(options, dataDirectory);
  // LevelDB creates its files with the process's umask.
  process.umask(0o077);
  if (!json) printMessage(`reading ${dataDirectory} to the end of its log`);
  await using source = await openOfflineBackup({ dataDirectory, scratchDirectory, currentOnly });
  await saveBackup(source, options);
  if (json) return;
  const { term, index, commitIndex } = source.header;
  printMessage(`the node's log ends with entry ${index} of term ${term}; its commit index is ${commitIndex}`);
  if (source.mayLackWrites)
    printMessage("the node's disk was corrupt, and its repair from the other members had not finished");
  printMessage("to find the most up-to-date of several nodes' backups, run kvorum backup verify FILES");
}

/**
 * The directory for the temporary copy of the store. The copy may lie next to the output file. Its name is
 * derived from the data directory, which only one backup command can lock at a time. Backups of other data
 * directories therefore never touch the copy, and the next backup of the same data directory removes what a
 * killed command left behind. The copy is not encrypted, so it is kept away from an encrypted backup.
 */
export function chooseScratchDirectory({ file = 'kvorum', recipients }: SaveOptions, dataDirectory: string): string {
  if (file === '-' || recipients !== undefined) return join(tmpdir(), `kvorum-backup-${randomUUID()}`);
  return `${file}.partial.${createHash('sha256').update(resolve(dataDirectory)).digest('hex').slice(0, 8)}`;
}

/** From 0 to 1. Revisions are a poor measure, because they differ in size, so they serve only if the size is unknown. */
export function estimateShareRead(
  { estimatedBytes, revision, compactedRevision, currentOnly }: BackupHeader,
  { totalsRead, lastRevisionRead }: Omit<BackupVerifier['progress'], 'bytesRead'>,
): number {
  if (estimatedBytes !== undefined) return estimatedBytesOf(totalsRead) / Math.max(1, estimatedBytes);
  const first = currentOnly ? 0 : compactedRevision;
  return Math.max(0, lastRevisionRead - first) / Math.max(1, revision - first);
}

/** Yields the compressed backup. It rejects before the last frame if the backup cannot be restored. */
async function* verifyAndCompress(
  source: BackupSource,
  verifier: BackupVerifier,
  { bytesPerSecondMax, json, signal }: SaveOptions,
): AsyncGenerator<Uint8Array, void> {
  const read = verifier.progress;
  const packer = new BackupCompressor();
  const startedMs = performance.now();
  const { header } = source;
  const meter = new ProgressMeter();
  meter.update(0, 1, startedMs);
  const detail = (): string =>
    `is at ${describeProgress(meter.update(estimateShareRead(header, read), 1, performance.now()))}, ${formatBytes(read.bytesRead)}`;
  const progress = json
    ? undefined
    : new Progress(`revision ${header.revision} of node ${header.nodeId}`, detail, progressLineIntervalMs);
  try {
    for await (const given of source) {
      // A source that reads a data directory does not observe the signal itself.
      signal.throwIfAborted();
      for await (const frame of verifier.pushWithFrames(given)) yield* await packer.compressFrame(frame);
      if (bytesPerSecondMax === undefined) continue;
      const aheadMs = (1_000 * read.bytesRead) / bytesPerSecondMax - (performance.now() - startedMs);
      if (aheadMs > 1) await sleep(aheadMs, undefined, { signal });
    }
    verifier.end();
  } finally {
    progress?.end();
  }
}

/**
 * For example `shop-2026-01-31T120000Z.backup`. A backup of a data directory also includes the node ID,
 * because different nodes may be saved in the same second.
 */
function defaultBackupFileName({ clusterName, clusterId, savedMs, source, nodeId, salvage }: BackupHeader): string {
  const date = new Date(savedMs)
    .toISOString()
    .replace(/\.\d+Z$/, 'Z')
    .replaceAll(':', '');
  const node = source === 'folder' ? `-${nodeId}` : '';
  return `${clusterName ?? clusterId.slice(0, 8)}${node}-${date}${salvage === undefined ? '' : '-salvaged'}.backup`;
}
