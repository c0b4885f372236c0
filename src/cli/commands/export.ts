// Defines `kvorum export` and `kvorum import`, which transfer keys to and from files. Their implementation is
// loaded only when one runs.

import { InvalidArgumentError, Option, type Command } from 'commander';
import { parseKey } from '../../base/escapes.js';
import type * as Export from '../backups/export.js';
import type { BackupExportFlags } from '../backups/export-backup.js';
import type * as Import from '../backups/import.js';
import { identityOption } from '../backups/key-options.js';
import { sourceClusterOption, timeOption } from '../backups/moment-options.js';
import type * as EtcdImport from '../etcd/import.js';
import type * as Source from '../etcd/source.js';
import { importFormats, type ImportFormat } from '../import/formats.js';
import { UsageError } from '../terminal/exit-codes.js';
import { runInterruptibly } from '../terminal/interruption.js';
import { invalidateIndexesOption } from '../terminal/index-option.js';
import {
  addClientFlags,
  fileOption,
  integerParser,
  parseNonEmpty,
  withClient,
  type ClientFlags,
} from '../terminal/options.js';
import { compactOption, historyChoiceFromFlags, keepHistoryOption, type HistoryFlags } from './history-choice.js';
import { addRangeFlags, rangeFromFlags, type RangeFlags } from './keys.js';

export function addExportCommands(program: Command): void {
  addExportCommand(program);
  addImportCommand(program);
}

interface ExportFlags extends ClientFlags, RangeFlags, BackupExportFlags {
  readonly fromBackup?: string;
}

function addExportCommand(program: Command): void {
  addRangeFlags(addClientFlags(program.command('export')))
    .description(
      'export keys at one revision as JSON lines, with the deadlines of those that expire; binary data is base64 in keyBase64 and valueBase64',
    )
    .argument('[file]', 'output file, replaced only when the export is complete (default: stdout)')
    .option('--revision <revision>', 'export the keys as of this revision', integerParser(1))
    .option(
      '--from-backup <backup>',
      'read the keys from this backup file instead of a cluster; with --time or --revision, also a directory of backups',
      parseNonEmpty,
    )
    .addOption(timeOption('with --from-backup: export the keys'))
    .addOption(sourceClusterOption('with --from-backup: '))
    .addOption(identityOption('with --from-backup: decrypt the backup'))
    .option('--accept-data-loss', 'with --from-backup: accept a salvaged backup, which is incomplete')
    .action(async (file: string | undefined, flags: ExportFlags) => {
      const { fromBackup, revision, json = false, timeout: timeoutMs } = flags;
      const range = rangeFromFlags(flags);
      (await import('../backups/keys.js')).checkExportName(file);
      if (fromBackup !== undefined) {
        const { exportFromBackup } = await import('../backups/export-backup.js');
        const output = { file, json };
        return runInterruptibly(({ signal }) => exportFromBackup(fromBackup, range, flags, output, signal));
      }
      if ((flags.time ?? flags.sourceCluster ?? flags.acceptDataLoss) !== undefined) {
        throw new UsageError(
          '--time, --source-cluster and --accept-data-loss need --from-backup; in a running cluster, kvorum revision-at finds the revision of a time',
        );
      }
      const { exportEntries }: typeof Export = await import('../backups/export.js');
      await runInterruptibly(({ signal }) =>
        withClient(flags, (client) => exportEntries(client, { range, revision, file, json, timeoutMs, signal })),
      );
    });
}

interface ImportFlags extends ClientFlags, HistoryFlags {
  readonly format?: ImportFormat;
  readonly prefix?: string;
  readonly keyColumn?: string;
  readonly delimiter?: string;
  readonly document?: number;
  readonly dryRun?: boolean;
  readonly ifAbsent?: boolean;
  readonly overwrite?: boolean;
  readonly keepRevision?: boolean;
  readonly invalidateIndexes?: boolean;
  readonly fromEtcd?: string;
  readonly etcdCa?: string;
  readonly etcdCert?: string;
  readonly etcdKey?: string;
  readonly etcdUser?: string;
  readonly etcdPassword?: string;
  readonly force?: boolean;
}

function addImportCommand(program: Command): void {
  addClientFlags(program.command('import'))
    .description(
      'import the keys of a file (.env, JSON, YAML, CSV, or an export of kvorum or Consul) or of a running etcd; keys that already have the value are skipped, so the same command resumes an interrupted import',
    )
    .usage('[options] <file>\n       kvorum import [options] --from-etcd <endpoints>')
    .argument('[file]', 'validated completely before any write; - reads stdin, from which an export is streamed')
    .addOption(
      new Option('--format <format>', "the file's format, if its name or content does not show it").choices(
        importFormats,
      ),
    )
    .option(
      '--prefix <prefix>',
      'put this before every key of the file; with --from-etcd, copy only the keys that begin with it',
    )
    .option(
      '--key-column <name>',
      'for CSV and JSON rows: the column with the keys; each row becomes a JSON value',
      parseNonEmpty,
    )
    .option('--delimiter <character>', 'for CSV: the delimiter (default: a comma, semicolon, tab or |)', parseDelimiter)
    .option(
      '--document <number>',
      'for YAML with several documents: the one to import, counting from 1',
      integerParser(1),
    )
    .option('--dry-run', 'print the keys and values instead of writing them')
    .option('--if-absent', 'skip keys that already exist')
    .addOption(
      new Option(
        '--overwrite',
        'also replace keys that have changed since the export; by default they are skipped, with exit code 4',
      ).conflicts('ifAbsent'),
    )
    .addOption(invalidateIndexesOption())
    .option('--keep-revision', "do not raise the cluster's revision past the newest modRevision of the export")
    .option(
      '--from-etcd <endpoints>',
      'instead of a file, copy the keys from etcd at these host:port or URLs',
      parseNonEmpty,
    )
    .addOption(fileOption('--etcd-ca <file>', 'connect to etcd with TLS, and trust these CA certificates'))
    .addOption(fileOption('--etcd-cert <file>', 'client certificate for etcd'))
    .addOption(fileOption('--etcd-key <file>', 'the private key of --etcd-cert'))
    .option('--etcd-user <name>', 'log in to etcd as this user; also takes name:password', parseNonEmpty)
    .addOption(new Option('--etcd-password <password>', 'the password of --etcd-user').env('KVORUM_ETCD_PASSWORD'))
    .option('--force', 'with --from-etcd: succeed even if the copied keys change in etcd meanwhile')
    .addOption(keepHistoryOption('--from-etcd'))
    .addOption(compactOption('--from-etcd').conflicts('keepRevision'))
    .action((file: string | undefined, flags: ImportFlags) =>
      flags.fromEtcd === undefined ? runFileImport(file, flags) : runEtcdImport(file, flags.fromEtcd, flags),
    );
}

async function runFileImport(file: string | undefined, flags: ImportFlags): Promise<void> {
  if (file === undefined) throw new UsageError("missing required argument 'file'; or use --from-etcd");
  if ((flags.force ?? flags.etcdCa ?? flags.etcdCert ?? flags.etcdKey ?? flags.etcdUser) !== undefined) {
    throw new UsageError('--force and the --etcd options need --from-etcd');
  }
  if (historyChoiceFromFlags(flags) !== undefined)
    throw new UsageError('--keep-history and --compact need --from-etcd');
  const { keepRevision = false, json = false, timeout: timeoutMs } = flags;
  const { importEntries }: typeof Import = await import('../backups/import.js');
  const { format, keyColumn, delimiter, document: documentNumber, dryRun: isDryRun = false } = flags;
  const prefix = flags.prefix === undefined ? undefined : parseKey(flags.prefix);
  const options = {
    file,
    format,
    prefix,
    keyColumn,
    delimiter,
    documentNumber,
    isDryRun,
    writeCondition: writeConditionFromFlags(flags),
    keepRevision,
    invalidateIndexes: flags.invalidateIndexes === true,
    json,
    timeoutMs,
  } as const;
  await runInterruptibly(({ signal }) => withClient(flags, (client) => importEntries(client, { ...options, signal })));
}

function writeConditionFromFlags({ ifAbsent, overwrite }: ImportFlags): Import.ImportOptions['writeCondition'] {
  if (ifAbsent) return 'absent';
  return overwrite ? 'all' : 'unchanged';
}

function parseDelimiter(text: string): string {
  if (text === '\\t') return '\t';
  if (/^[^"\r\n]$/.test(text)) return text;
  throw new InvalidArgumentError('It must be one character other than a quote or line break, or \\t for a tab.');
}

async function runEtcdImport(file: string | undefined, endpoints: string, flags: ImportFlags): Promise<void> {
  const { keepRevision = false, force = false, json = false, timeout: timeoutMs } = flags;
  if (file !== undefined) throw new UsageError('give either a file or --from-etcd, not both');
  if ((flags.format ?? flags.keyColumn ?? flags.delimiter) !== undefined) {
    throw new UsageError('--format, --key-column and --delimiter cannot be used with --from-etcd');
  }
  if (flags.document !== undefined) throw new UsageError('--document cannot be used with --from-etcd');
  const [, user, password = flags.etcdPassword] = /^([^:]+)(?::(.*))?$/s.exec(flags.etcdUser ?? '') ?? [];
  if (flags.etcdUser !== undefined && (user === undefined || password === undefined)) {
    throw new UsageError('--etcd-user needs a name, and a password in KVORUM_ETCD_PASSWORD or --etcd-password');
  }
  const { EtcdSource }: typeof Source = await import('../etcd/source.js');
  const { importFromEtcd }: typeof EtcdImport = await import('../etcd/import.js');
  const tls = { ca: flags.etcdCa, cert: flags.etcdCert, key: flags.etcdKey };
  await runInterruptibly(async ({ signal }) => {
    const source = new EtcdSource({ endpoints, ...tls, user, password, timeoutMs, signal });
    const options = {
      writeCondition: writeConditionFromFlags(flags),
      keepRevision,
      invalidateIndexes: flags.invalidateIndexes === true,
      prefix: flags.prefix,
      isDryRun: flags.dryRun === true,
      force,
      history: historyChoiceFromFlags(flags),
      json,
      timeoutMs,
      signal,
    } as const;
    await withClient(flags, (client) => importFromEtcd(client, source, options)).finally(() => source.close());
  });
}
