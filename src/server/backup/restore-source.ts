// Opens what a restore was asked for, a whole backup or a past moment, and rejects bad input before a store is created.

import { existsSync, rmdirSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { restoreRevisionOffset } from '../../kv/backup/revision-offset.js';
import type { RestorePlan } from '../../kv/backup/types.js';
import { fitsShortRevisions } from '../../kv/revision-gaps.js';
import { makePrivateDirectory } from '../../storage/data-dir/permissions.js';
import { NodeDisk } from '../../storage/disk/node-disk.js';
import { systemClock } from '../platform.js';
import { openBackupFile, type BackupFile } from './file.js';
import { isOneFile, openBackupAtMoment, type BackupAtMoment, type MomentOptions } from './moment-source.js';
import { markRestore, unmarkRestore } from './restore-marker.js';

export type RestoreSourceOptions = MomentOptions;

export interface RestoreSource {
  readonly path: string;
  /** The caller must close it. */
  readonly backup: BackupFile;
  readonly plan: RestorePlan;
  /** `undefined` if the whole backup is restored. */
  readonly moment: BackupAtMoment | undefined;
  /** Whether the restore makes the revisions long, although `shortRevisions` could have kept them short. */
  readonly lengthensRevisions: boolean;
}

/**
 * Writes the restore marker first: verifying a large file is slow, and an interruption must leave the marker. If the
 * input is rejected, the data directory is left as it was. Rejects as `openBackupAtMoment` does.
 */
export async function openBackupToRestore(
  paths: readonly string[],
  dataDirectory: string,
  signal: AbortSignal,
  options: RestoreSourceOptions = {},
): Promise<RestoreSource> {
  const newDirectories = missingDirectories(dataDirectory);
  if (newDirectories.length > 0) makePrivateDirectory(dataDirectory, () => undefined);
  const disk = new NodeDisk(dataDirectory);
  const isNewMarker = markRestore(disk);
  try {
    // In a container, the data directory may be the only writable one.
    return await openSource(paths, signal, { ...options, scratchDirectory: dataDirectory });
  } catch (error) {
    if (isNewMarker && !signal.aborted) {
      unmarkRestore(disk);
      removeEmptyDirectories(newDirectories);
    }
    throw error;
  }
}

/** The directory and its parents, as far as they do not exist, innermost first. */
function missingDirectories(directory: string): string[] {
  const missing: string[] = [];
  for (let path = resolve(directory); !existsSync(path) && path !== dirname(path); path = dirname(path)) {
    missing.push(path);
  }
  return missing;
}

function removeEmptyDirectories(directories: readonly string[]): void {
  try {
    for (const directory of directories) rmdirSync(directory);
  } catch {
    // Another node has put its own data directory there in the meantime.
  }
}

async function openSource(
  paths: readonly string[],
  signal: AbortSignal,
  options: RestoreSourceOptions,
): Promise<RestoreSource> {
  const { revision, time, sourceCluster, shortRevisions = false } = options;
  const hasMoment = (revision ?? time) !== undefined;
  const needsChoice = hasMoment || sourceCluster !== undefined || !(await isOneFile(paths));
  const chosen = needsChoice ? await openBackupAtMoment(paths, signal, options) : undefined;
  const path = chosen?.path ?? paths[0] ?? '';
  const backup = chosen ?? (await openBackupFile(path, signal, options));
  const moment = hasMoment ? chosen : undefined;
  const plan: RestorePlan = { revision: moment?.revision, newestRevision: moment?.newestRevision, shortRevisions };
  const { header } = backup;
  // The header of a pipe is not known yet. The restore itself then checks the bound of short revisions.
  if (header === undefined) return { path, backup, plan, moment, lengthensRevisions: !shortRevisions };
  try {
    const offset = restoreRevisionOffset(header, systemClock.wallMs(), plan);
    const lengthensRevisions =
      fitsShortRevisions(moment?.newestRevision ?? header.revision) &&
      !fitsShortRevisions((moment ?? header).revision + offset);
    return { path, backup, plan, moment, lengthensRevisions };
  } catch (error) {
    await backup.close();
    throw error;
  }
}
