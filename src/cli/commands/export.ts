// `kvorum export` and `kvorum import`: keys as lines of JSON, for people. What these commands do is loaded
// when one of them runs.

import type { Command } from 'commander';
import type * as Export from '../backups/export.js';
import type * as Import from '../backups/import.js';
import { UsageError } from '../terminal/exit-codes.js';
import { interruptible } from '../terminal/interruption.js';
import { addClientFlags, integerParser, withClient, type ClientFlags } from '../terminal/options.js';
import { addRangeFlags, rangeOf, type RangeFlags } from './keys.js';

export function addExportCommands(program: Command): void {
  addExport(program);
  addImport(program);
}

interface ExportFlags extends ClientFlags, RangeFlags {
  readonly revision?: number;
  readonly leased?: boolean;
}

function addExport(program: Command): void {
  addRangeFlags(addClientFlags(program.command('export')))
    .description(
      'keys as lines of JSON, all as of one revision: text as it is, other bytes as base64 in ' +
        'keyBase64 and valueBase64',
    )
    .argument('[file]', 'replaced once all is there; by default stdout')
    .option('--revision <revision>', 'as the store was at this revision', integerParser(1))
    .option('--leased', 'also keys that end with a lease; import writes them without one')
    .action(async (file: string | undefined, flags: ExportFlags) => {
      const { exportEntries }: typeof Export = await import('../backups/export.js');
      const { revision, leased = false, json = false, timeout: timeoutMs } = flags;
      const range = rangeOf(flags);
      await interruptible(({ signal }) =>
        withClient(flags, (client) =>
          exportEntries(client, { range, revision, leased, file, json, timeoutMs, signal }),
        ),
      );
    });
}

interface ImportFlags extends ClientFlags {
  readonly ifAbsent?: boolean;
  readonly ifUnchanged?: boolean;
  readonly keepRevision?: boolean;
}

function addImport(program: Command): void {
  addClientFlags(program.command('import'))
    .description(
      'write the keys of an export; those that have their value already are left alone, so that what was ' +
        'interrupted is begun again by the same command',
    )
    .argument('<file>', 'checked as a whole before anything is written; - reads it from stdin, line by line')
    .option('--if-absent', 'leave keys as they are that exist')
    .option(
      '--if-unchanged',
      'leave keys as they are that were written since the export; exit code 4 if any was',
    )
    .option(
      '--keep-revision',
      "do not raise the cluster's revision past the newest modRevision of the export",
    )
    .action(async (file: string, flags: ImportFlags) => {
      const { ifAbsent, ifUnchanged, keepRevision = false, json = false, timeout: timeoutMs } = flags;
      if (ifAbsent && ifUnchanged) throw new UsageError('--if-absent and --if-unchanged exclude each other');
      const only = ifAbsent ? 'absent' : ifUnchanged ? 'unchanged' : 'all';
      const { importEntries }: typeof Import = await import('../backups/import.js');
      await interruptible(({ signal }) =>
        withClient(flags, (client) =>
          importEntries(client, { file, only, keepRevision, json, timeoutMs, signal }),
        ),
      );
    });
}
