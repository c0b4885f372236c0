// Opens the backups that `backup restore` and `start --restore` were given, and reports what was restored.

import type { BackupAtMoment } from '../../server/backup/moment-source.js';
import { formatTime } from '../../server/backup/periods.js';
import { openBackupToRestore, type RestoreSource } from '../../server/backup/restore-source.js';
import { printMessage } from '../terminal/output.js';
import type { IdentityFlags } from './key-options.js';
import { readIdentities } from './keys.js';
import type { RestoreMomentFlags } from './moment-options.js';
import { createRestoreReporter } from './restore-progress.js';

export interface RestoreSourceFlags extends IdentityFlags, RestoreMomentFlags {
  readonly acceptDataLoss?: boolean;
}

export async function openRestoreSource(
  paths: readonly string[],
  dataDirectory: string,
  flags: RestoreSourceFlags,
  signal: AbortSignal,
): Promise<RestoreSource> {
  const { revision, time, sourceCluster, shortRevisions, acceptDataLoss } = flags;
  const identities = await readIdentities(flags);
  const warn = (message: string): void => printMessage(`warning: ${message}`);
  const onProgress = createRestoreReporter(printMessage, () => performance.now());
  const options = { revision, time, sourceCluster, shortRevisions, acceptDataLoss, identities, warn, onProgress };
  return openBackupToRestore(paths, dataDirectory, signal, options);
}

/** Prints what the operator should know after a restore, besides its success. */
export function printRestoreNotes({ moment, lengthensRevisions }: RestoreSource): void {
  if (moment !== undefined) for (const line of momentLines(moment)) printMessage(line);
  if (!lengthensRevisions) return;
  printMessage(
    'note: revisions now have more than 14 digits, which etcd clients in Lua, such as APISIX, round; if you have such clients, restore again with --short-revisions before any client connects',
  );
}

export function momentLines({ path, revision, written, uncertain }: BackupAtMoment): string[] {
  const lines = [`the data is that of revision ${revision} in ${path}, written ${describeWriteTime(written)}`];
  if (uncertain === undefined) return lines;
  const { first, last } = uncertain;
  const revisions = first === last ? `revision ${first}` : `revisions ${first} to ${last}`;
  return [
    ...lines,
    `left out ${revisions}, written ${describeWriteTime(uncertain)} and so possibly after --time; --revision chooses an exact revision`,
  ];
}

function describeWriteTime({ earliestMs, latestMs }: BackupAtMoment['written']): string {
  if (earliestMs === undefined) return `no later than ${formatTime(latestMs)}`;
  if (earliestMs === latestMs) return `at ${formatTime(latestMs)}`;
  return `between ${formatTime(earliestMs)} and ${formatTime(latestMs)}`;
}
