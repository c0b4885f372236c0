// Defines the `kvorum backup` commands: save, verify, inspect and restore. Their implementation is loaded only when
// one runs.

import { InvalidArgumentError, Option, type Command } from 'commander';
import type * as Inspection from '../backups/inspection.js';
import { identityOption, recipientOption, recipientsFileOption } from '../backups/key-options.js';
import type { RecipientFlags } from '../backups/keys.js';
import type { RestoreFlags } from './backup-restore.js';
import { addRestoreMomentFlags } from '../backups/moment-options.js';
import type * as Save from '../backups/save.js';
import { UsageError } from '../terminal/exit-codes.js';
import { runInterruptibly } from '../terminal/interruption.js';
import { addClientFlags, fileOption, parseNonEmpty, withClient, type ClientFlags } from '../terminal/options.js';
import { failOnStdoutWriteError } from '../terminal/output.js';
import { initialAccessOption, readInitialAccess } from './start/initial-access.js';

export function addBackupCommands(program: Command): void {
  const backup = program.command('backup').description('save, verify, inspect and restore backups');
  addSaveCommand(backup);
  addVerifyCommand(backup);
  addInspectCommand(backup);
  addRestoreCommand(backup);
}

interface SaveFlags extends ClientFlags, RecipientFlags {
  readonly salvage?: boolean;
  readonly withoutAccessControl?: boolean;
  readonly from?: string;
  readonly currentOnly?: boolean;
  readonly rateLimit?: number;
  readonly dataDir?: string;
  readonly overwrite?: boolean;
}

function addSaveCommand(backup: Command): void {
  addClientFlags(backup.command('save'))
    .description('save a consistent backup to a file while the cluster keeps serving')
    .argument(
      '[file]',
      'output file, replaced only when the backup is complete; - for stdout (default: named after the cluster and date)',
    )
    .option('--from <node>', 'node to take the backup from (default: a follower)')
    .option('--overwrite', 'replace the file even if it is a backup of another cluster, or of a later revision')
    .option('--current-only', 'save only current values, without history')
    .option(
      '--data-dir <directory>',
      'back up the data directory of a stopped node, including the end of its log, instead of a running cluster',
    )
    .option('--salvage', 'with --data-dir: save what is readable from a corrupt directory, and list what is missing')
    .option('--without-access-control', 'with --salvage: save the keys even if users and roles are lost')
    .addOption(
      new Option('--rate-limit <rate>', 'maximum bytes per second to read from the node, such as 20MB').argParser(
        parseRate,
      ),
    )
    .addOption(recipientOption('--recipient <key>', 'encrypt the backup to this age public key'))
    .addOption(recipientsFileOption())
    .action(runSave);
}

async function runSave(file: string | undefined, flags: SaveFlags): Promise<void> {
  const { saveDataDirectory: saveDirectory, rejectTerminalOutput: checkTarget }: typeof Save =
    await import('../backups/save.js');
  const { rateLimit, from, currentOnly, dataDir, timeout: timeoutMs, json = false } = flags;
  if (dataDir !== undefined && from !== undefined) {
    throw new UsageError('--data-dir cannot be used with --from: the directory already determines the node');
  }
  if (flags.salvage === true && dataDir === undefined) {
    throw new UsageError('--salvage needs --data-dir: give the data directory of the stopped node');
  }
  if (flags.withoutAccessControl === true && flags.salvage !== true) {
    throw new UsageError('--without-access-control can be used only with --salvage');
  }
  if (flags.overwrite === true && (file === undefined || file === '-')) {
    throw new UsageError('--overwrite needs the name of the file to replace');
  }
  checkTarget(file);
  await tuneGarbageCollection();
  const recipients = await (await import('../backups/keys.js')).readRecipients(file, flags);
  failOnStdoutWriteError();
  await runInterruptibly(async ({ signal }) => {
    const options = { file, overwrite: flags.overwrite, bytesPerSecondMax: rateLimit, recipients, json, signal };
    if (dataDir !== undefined && flags.salvage === true) {
      return (await import('../backups/salvage.js')).salvageDataDirectory(dataDir, flags, options);
    }
    if (dataDir !== undefined) return saveDirectory(dataDir, currentOnly === true, options);
    const { saveOnlineBackup } = await import('../backups/save-online.js');
    return withClient(flags, (client) => saveOnlineBackup(client, { from, currentOnly, timeoutMs }, options));
  });
}

/** By default, the buffers that pass through these commands start one full collection after another. */
async function tuneGarbageCollection(): Promise<void> {
  if ('Bun' in globalThis || 'Deno' in globalThis) return;
  (await import('../../server/resources/heap-growth.js')).limitHeapGrowth(process.execArgv);
}

const filesHelp = 'backup files, or directories of them; backups of the same cluster are listed newest first';

function addVerifyCommand(backup: Command): void {
  backup
    .command('verify')
    .description('read backups completely and verify their checksums')
    .argument('<files...>', filesHelp)
    .option(
      '--rehearse <directory>',
      'also test a restore of each backup in this directory, which needs space for all the data, and delete the result',
    )
    .addOption(identityOption())
    .option('--json', 'print JSON: one line per intact backup')
    .action(async (names: string[], flags: Inspection.VerifyFlags) => {
      const { runVerify: verify }: typeof Inspection = await import('../backups/inspection.js');
      await verify(names, flags);
    });
}

function addInspectCommand(backup: Command): void {
  backup
    .command('inspect')
    .description(
      'show the metadata of backups, the period that each covers and the gaps between them; does not verify them',
    )
    .argument('<files...>', filesHelp)
    .addOption(identityOption())
    .option('--json', 'print JSON: one line per backup')
    .action(async (names: string[], flags: Inspection.InspectFlags) => {
      const { runInspect: inspect }: typeof Inspection = await import('../backups/inspection.js');
      await inspect(names, flags);
    });
}

function addRestoreCommand(backup: Command): void {
  const command = backup
    .command('restore')
    .description('restore a backup as `kvorum start --restore` does, but without starting the node')
    .argument('<file>', 'the backup; with --time or --revision, also a directory of backups to choose from')
    .requiredOption('--cluster <file>', 'the cluster file of the new cluster', parseNonEmpty)
    .requiredOption('--node <id>', 'ID of this node, the smallest in the cluster file', parseNonEmpty)
    .requiredOption('--data-dir <directory>', 'empty data directory of this node', parseNonEmpty)
    .addOption(identityOption('decrypt the backup'))
    .option('--accept-data-loss', 'accept a salvaged backup, which is incomplete')
    .addOption(initialAccessOption())
    .option(
      '--once <record-file>',
      'for use before every start of every node: restore only on the first node, while this file is missing and all other nodes run empty; then create the file',
      parseNonEmpty,
    )
    .option('--join-token-file <file>', 'with --once: do nothing if this file holds a join token', parseNonEmpty)
    .addOption(fileOption('--ca <file>', 'with --once: the CA certificates of the other nodes', 'KVORUM_CA'))
    .addOption(fileOption('--cert <file>', 'with --once: a client certificate for the other nodes', 'KVORUM_CERT'))
    .addOption(fileOption('--key <file>', 'the private key of --cert', 'KVORUM_CERT_KEY'));
  addRestoreMomentFlags(command).action(async (path: string, flags: RestoreFlags) => {
    await tuneGarbageCollection();
    const { runRestore: restore } = await import('./backup-restore.js');
    await runInterruptibly(({ signal }) => restore([path], flags, signal, readInitialAccess));
  });
}

const bytesByUnit = new Map([
  ['kB', 1e3],
  ['MB', 1e6],
  ['GB', 1e9],
]);

/** Returns bytes per second. */
function parseRate(text: string): number {
  const [, number, unit = ''] = /^(\d+(?:\.\d+)?)(kB|MB|GB)$/.exec(text) ?? [];
  const bytes = Number(number) * (bytesByUnit.get(unit) ?? Number.NaN);
  if (bytes >= 1_000) return bytes;
  throw new InvalidArgumentError('It must be a number with its unit (kB, MB or GB), such as 500kB or 20MB.');
}
