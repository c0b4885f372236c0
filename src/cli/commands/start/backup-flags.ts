// The flags of `kvorum start` for scheduled backups, and those that accompany `--restore`.

import { InvalidArgumentError, Option, type Command } from 'commander';
import type { BackupConfig } from '../../../server/config/backup.js';
import { identityOption, recipientOption, type IdentityFlags } from '../../backups/key-options.js';
import { addRestoreMomentFlags, type RestoreMomentFlags } from '../../backups/moment-options.js';
import { UsageError } from '../../terminal/exit-codes.js';
import { parseDuration } from '../../terminal/options.js';

export interface BackupFlags extends IdentityFlags, RestoreMomentFlags {
  readonly restore?: string;
  readonly backupDir?: string;
  /** Milliseconds. */
  readonly backupInterval?: number;
  readonly backupKeep?: number;
  readonly backupRecipient?: readonly string[];
  readonly acceptDataLoss?: boolean;
}

export function addBackupFlags(command: Command): void {
  const fromFile = 'default: "backup" in the cluster file, else';
  const directory = `save verified backups to this directory on a schedule (${fromFile} off)`;
  const interval = `time between scheduled backups: a number with its unit (ms, s, m, h or d), such as 30m (${fromFile} 1h)`;
  const keep = `number of scheduled backups that this node keeps (${fromFile} 24)`;
  command
    .addOption(new Option('--backup-dir <directory>', directory).env('KVORUM_BACKUP_DIR'))
    .addOption(
      new Option('--backup-interval <duration>', interval).env('KVORUM_BACKUP_INTERVAL').argParser(parseDuration),
    )
    .addOption(new Option('--backup-keep <count>', keep).env('KVORUM_BACKUP_KEEP').argParser(parseRetainedCount))
    .addOption(recipientOption('--backup-recipient <key>', 'encrypt scheduled backups to this age public key'))
    .addOption(identityOption('with --restore: decrypt the backup'))
    .option('--accept-data-loss', 'with --restore: accept a salvaged backup, which is incomplete');
  addRestoreMomentFlags(command, 'with --restore: ');
}

/** Without this check, a forgotten `--restore` would bootstrap an empty cluster. */
export function checkRestoreFlags({ restore, revision, time, sourceCluster, shortRevisions }: BackupFlags): void {
  if (restore !== undefined || (revision ?? time ?? sourceCluster ?? shortRevisions) === undefined) return;
  throw new UsageError('--revision, --time, --source-cluster and --short-revisions need --restore');
}

/** The options of `startServer` that these flags set. The server checks their bounds. */
export function backupConfigFromFlags(flags: BackupFlags): { backup: BackupConfig; acceptDataLoss: boolean } {
  const { backupDir: directory, backupInterval: intervalMs, backupKeep: keep, acceptDataLoss = false } = flags;
  return { backup: { directory, intervalMs, keep, recipients: flags.backupRecipient }, acceptDataLoss };
}

function parseRetainedCount(text: string): number {
  if (/^\d+$/.test(text)) return Number(text);
  throw new InvalidArgumentError('It must be a whole number, such as 24.');
}
