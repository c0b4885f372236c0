// Refuses to replace a backup file by one that lacks its data, such as the backup of a node that has started empty.

import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { findClusterId, isEncrypted, readFileStart } from '../../backup/age-header.js';
import { backupMagic } from '../../backup/frames.js';
import { escapeControls } from '../../base/escapes.js';
import { KvorumError, type BackupHeader } from '../../client/index.js';
import { readHeader } from '../../server/backup/keys-at-revision.js';
import { UsageError } from '../terminal/exit-codes.js';

/** Throws `UsageError` if the file at `path` is a backup that `header`'s backup does not supersede. */
export async function checkBackupTarget(path: string, header: BackupHeader): Promise<void> {
  const reason = await findLoss(path, header).catch((error: unknown) =>
    // Nothing can be restored from a file whose header is corrupt.
    KvorumError.is(error, 'CORRUPT') ? undefined : `cannot be checked (${(error as Error).message})`,
  );
  if (reason !== undefined)
    throw new UsageError(`${path} ${reason}; give another file, or add --overwrite to replace it`);
}

/** Throws `UsageError` if the file at `path` is a backup. */
export async function checkExportTarget(path: string): Promise<void> {
  const start = await readStart(path).catch(() => undefined);
  if (start !== undefined && (isEncrypted(start) || isPlainBackup(start)))
    throw new UsageError(`the export would replace the backup ${path}: give another output file`);
}

async function findLoss(path: string, header: BackupHeader): Promise<string | undefined> {
  const start = await readStart(path);
  if (start === undefined) return undefined;
  const old = isPlainBackup(start) ? await readHeader(createReadStream(path)) : undefined;
  const clusterId = old?.clusterId ?? findClusterId(start) ?? header.clusterId;
  if (clusterId !== header.clusterId)
    return `is a backup of cluster ${escapeControls(clusterId)}, but this is cluster ${header.clusterId}`;
  if (old === undefined) return undefined;
  if (old.revision > header.revision)
    return `holds revision ${old.revision}, but the new backup only revision ${header.revision}`;
  return header.salvage !== undefined && old.salvage === undefined
    ? 'is complete, but the new backup is not'
    : undefined;
}

/** `undefined` unless there is a regular file. */
async function readStart(path: string): Promise<Buffer | undefined> {
  if ((await stat(path).catch(() => undefined))?.isFile() !== true) return undefined;
  await using stream = createReadStream(path);
  return await readFileStart(stream[Symbol.asyncIterator]());
}

function isPlainBackup(start: Buffer): boolean {
  return start.subarray(0, backupMagic.length).equals(backupMagic);
}
