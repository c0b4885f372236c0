// Defines `kvorum export` and `kvorum import`, which transfer keys as JSON lines. Their implementation is
// loaded only when one runs.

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
      'export keys at one revision as JSON lines; binary data is base64 in keyBase64 and valueBase64',
    )
    .argument('[file]', 'output file, replaced only when the export is complete (default: stdout)')
    .option('--revision <revision>', 'export the keys as of this revision', integerParser(1))
    .option('--leased', 'include keys attached to a lease; import writes them without a lease')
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
      'import the keys of an export; keys that already have the value are skipped, so the same command resumes an interrupted import',
    )
    .argument('<file>', 'export file, validated completely before any write; - streams it from stdin')
    .option('--if-absent', 'skip keys that already exist')
    .option('--if-unchanged', 'skip keys that were modified since the export; exit code 4 if there are any')
    .option(
      '--keep-revision',
      "do not raise the cluster's revision past the newest modRevision of the export",
    )
    .action(async (file: string, flags: ImportFlags) => {
      const { ifAbsent, ifUnchanged, keepRevision = false, json = false, timeout: timeoutMs } = flags;
      if (ifAbsent && ifUnchanged) throw new UsageError('--if-absent cannot be used with --if-unchanged');
      const only = ifAbsent ? 'absent' : ifUnchanged ? 'unchanged' : 'all';
      const { importEntries }: typeof Import = await import('../backups/import.js');
      await interruptible(({ signal }) =>
        withClient(flags, (client) =>
          importEntries(client, { file, only, keepRevision, json, timeoutMs, signal }),
        ),
      );
    });
}
