// `kvorum backup save`: takes a backup from a node, or from the folder of one that is stopped, to a file or
// to stdout. What is written was read back from its own bytes; and a file is there whole or not at all.

import { createHash, randomUUID } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { BackupTotals } from '../../backup/bodies.js';
import { BackupDecoder } from '../../backup/decoder.js';
import { BackupPacker } from '../../backup/packer.js';
import { KvorumError, type BackupHeader } from '../../client/index.js';
import { jsonOf } from '../terminal/escapes.js';
import { UsageError } from '../terminal/exit-codes.js';
import { formatBytes, say, writeData, writeJson, writeLine } from '../terminal/output.js';
import { bar, Progress } from '../terminal/progress.js';
import { backupToJson, contentsOf } from './description.js';
import { WholeFile } from './whole-file.js';

/** Where a backup comes from. */
export interface BackupSource extends AsyncIterable<Uint8Array> {
  readonly header: BackupHeader;
}

export interface SaveOptions {
  /** `-`: stdout; `undefined`: a name by cluster and date. */
  readonly file: string | undefined;
  /** Bytes a second, as they come from the node. */
  readonly rateLimit: number | undefined;
  readonly json: boolean;
  readonly signal: AbortSignal;
}

/** Throws `UsageError` for a target that cannot be one, before anything is asked of a node. */
export function checkTarget(file: string | undefined): void {
  if (file === '-' && process.stdout.isTTY) {
    throw new UsageError('cannot write a binary backup to a terminal: give a file name, or pipe the output');
  }
}

export async function save(source: BackupSource, options: SaveOptions): Promise<void> {
  const { json } = options;
  const path = options.file ?? defaultName(source.header);
  const isFile = path !== '-';
  const target = isFile ? await WholeFile.create(path) : undefined;
  const write = (bytes: Uint8Array): Promise<void> => target?.write(bytes) ?? writeData(bytes);
  let saved: Saved;
  try {
    saved = await copy(source, write, options);
    await target?.finish();
  } catch (error) {
    await target?.discard();
    throw error;
  }
  const { header } = source;
  const { bytes, totals } = saved;
  const report = backupToJson({ file: isFile ? resolve(path) : '-', bytes, header, totals });
  const words =
    `${isFile ? path : 'stdout'}: revision ${header.revision} from node ${header.nodeId}, ` +
    `${contentsOf(totals)}; the file has ${formatBytes(bytes)}`;
  // Stdout has the backup itself.
  if (!isFile) return say(json ? jsonOf(report) : words);
  await (json ? writeJson(report) : writeLine(words)).catch((error: unknown) => {
    // The file is whole, whether or not anybody listens.
    if (!KvorumError.is(error) || error.details['errno'] !== 'EPIPE') throw error;
  });
}

/** Of a node that is stopped. What the copy of its store takes is given back in any case. */
export async function saveFolder(
  dataDirectory: string,
  currentOnly: boolean,
  options: SaveOptions,
): Promise<void> {
  const { openFolderBackup } = await import('../../server/backup/folder.js');
  const { file = 'kvorum', json } = options;
  const scratchDirectory = scratchOf(file, dataDirectory);
  // LevelDB makes its files by the process's rules.
  process.umask(0o077);
  if (!json) say(`reading ${dataDirectory} to the end of its log`);
  await using source = await openFolderBackup({ dataDirectory, scratchDirectory, currentOnly });
  await save(source, options);
  if (json) return;
  const { term, index, commitIndex } = source.header;
  say(`the node's log ends with entry ${index} of term ${term}; its commit index is ${commitIndex}`);
  if (source.isBehind)
    say("the node's disk was corrupt, and its repair from the other members had not finished");
  say("to find the most up-to-date of several nodes' backups, run kvorum backup verify FILES");
}

/**
 * Where the copy of a store is made. Beside a file it is named by the data folder, which one run at a time
 * can lock: runs for other folders leave it alone, and the next for this one removes what a killed one left.
 */
function scratchOf(file: string, dataDirectory: string): string {
  if (file === '-') return join(tmpdir(), `kvorum-backup-${randomUUID()}`);
  return `${file}.partial.${createHash('sha256').update(resolve(dataDirectory)).digest('hex').slice(0, 8)}`;
}

interface Saved {
  /** Written. */
  readonly bytes: number;
  readonly totals: BackupTotals;
}

async function copy(
  source: BackupSource,
  write: (bytes: Uint8Array) => Promise<void>,
  { rateLimit, json, signal }: SaveOptions,
): Promise<Saved> {
  const decoder = new BackupDecoder();
  const packer = new BackupPacker();
  const startedMs = performance.now();
  const { header } = source;
  let bytes = 0;
  const detail = (): string =>
    `${bar(decoder.revisionRead, header.revision)} ${formatBytes(decoder.bytesRead)}`;
  const progress = json
    ? undefined
    : new Progress(`revision ${header.revision} of node ${header.nodeId}`, detail);
  try {
    for await (const given of source) {
      // A folder goes on giving, whatever the user wants.
      signal.throwIfAborted();
      for (const frame of decoder.check(given)) {
        for (const packed of await packer.pack(frame)) {
          await write(packed);
          bytes += packed.length;
        }
      }
      if (rateLimit === undefined) continue;
      const aheadMs = (1_000 * decoder.bytesRead) / rateLimit - (performance.now() - startedMs);
      if (aheadMs > 1) await sleep(aheadMs, undefined, { signal });
    }
    decoder.end();
  } finally {
    progress?.end();
  }
  return { bytes, totals: decoder.found };
}

/**
 * Such as `shop-2026-01-31T120000Z.backup`, in the current folder. That of a data folder names its node too:
 * several are saved in the same second, and differ.
 */
function defaultName({ clusterName, clusterId, savedMs, source, nodeId }: BackupHeader): string {
  const date = new Date(savedMs)
    .toISOString()
    .replace(/\.\d+Z$/, 'Z')
    .replaceAll(':', '');
  const node = source === 'folder' ? `-${nodeId}` : '';
  return `${clusterName ?? clusterId.slice(0, 8)}${node}-${date}.backup`;
}
