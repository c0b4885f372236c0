// `kvorum backup`: everything a cluster holds in one file, taken while it runs, and looked at. What these
// commands do is loaded when one of them runs.

import { InvalidArgumentError, Option, type Command } from 'commander';
import type * as Inspection from '../backups/inspection.js';
import type * as Save from '../backups/save.js';
import { UsageError } from '../terminal/exit-codes.js';
import { interruptible } from '../terminal/interruption.js';
import { addClientFlags, withClient, type ClientFlags } from '../terminal/options.js';
import { needWholeOutput } from '../terminal/output.js';

export function addBackupCommands(program: Command): void {
  const backup = program.command('backup').description('everything a cluster holds, in one file');
  addSave(backup);
  addVerify(backup);
  addInspect(backup);
}

interface SaveFlags extends ClientFlags {
  readonly from?: string;
  readonly currentOnly?: boolean;
  readonly rateLimit?: number;
  readonly dataDir?: string;
}

function addSave(backup: Command): void {
  addClientFlags(backup.command('save'))
    .description('write everything there is at one revision to a file, while the cluster serves')
    .argument(
      '[file]',
      'replaced once the backup is whole; - is stdout; by default named by cluster and date',
    )
    .option('--from <node>', 'which node gives it; by default a follower')
    .option('--current-only', 'leave history out')
    .option(
      '--data-dir <folder>',
      'instead of a cluster: the data folder of a node that is stopped, with the end of its log',
    )
    .addOption(
      new Option(
        '--rate-limit <rate>',
        'take at most so much from the node in a second, such as 20MB',
      ).argParser(parseRate),
    )
    .action(async (file: string | undefined, flags: SaveFlags) => {
      const { save, saveFolder, checkTarget }: typeof Save = await import('../backups/save.js');
      const { rateLimit, from, currentOnly, dataDir, timeout: timeoutMs, json = false } = flags;
      if (dataDir !== undefined && from !== undefined) {
        throw new UsageError('--data-dir names the node already: it does not go together with --from');
      }
      checkTarget(file);
      needWholeOutput();
      await interruptible(async ({ signal }) => {
        const options = { file, rateLimit, json, signal };
        if (dataDir !== undefined) return saveFolder(dataDir, currentOnly === true, options);
        return withClient(flags, async (client) => {
          await using source = await client.backup({ from, currentOnly, timeoutMs, signal });
          await save(source, options);
        });
      });
    });
}

const files = 'of several backups of one cluster the one that holds the most comes first';

function addVerify(backup: Command): void {
  backup
    .command('verify')
    .description('read backups to their end, and compare every byte with its check')
    .argument('<files...>', files)
    .option(
      '--rehearse <folder>',
      'restore each as well, in a folder with room for all its data, and remove that again',
    )
    .option('--json', 'print JSON: one line per backup')
    .action(async (names: string[], flags: Inspection.VerifyFlags) => {
      const { verify }: typeof Inspection = await import('../backups/inspection.js');
      await verify(names, flags);
    });
}

function addInspect(backup: Command): void {
  backup
    .command('inspect')
    .description('say what backups are of, at once: only what they say of themselves is read')
    .argument('<files...>', files)
    .option('--json', 'print JSON: one line per backup')
    .action(async (names: string[], flags: Inspection.InspectFlags) => {
      const { inspect }: typeof Inspection = await import('../backups/inspection.js');
      await inspect(names, flags);
    });
}

const unitBytes = new Map([
  ['kB', 1e3],
  ['MB', 1e6],
  ['GB', 1e9],
]);

/** Bytes. */
function parseRate(text: string): number {
  const [, number, unit = ''] = /^(\d+(?:\.\d+)?)(kB|MB|GB)$/.exec(text) ?? [];
  const bytes = Number(number) * (unitBytes.get(unit) ?? Number.NaN);
  if (bytes >= 1_000) return bytes;
  throw new InvalidArgumentError('It must be a number with its unit (kB, MB or GB), such as 500kB or 20MB.');
}
