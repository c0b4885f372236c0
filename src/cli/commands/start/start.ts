// `kvorum start`: runs one node in this process until a signal or a fatal error stops it.

import { Option, type Command } from 'commander';
import { KvorumError } from '../../../client/index.js';
import { isatty } from 'node:tty';
import type { startServer as StartServer } from '../../../embedded/start.js';
import type { RestoreSource } from '../../../server/backup/restore-source.js';
import type { AuditConfig } from '../../../server/config/audit.js';
import type { ClusterConfig } from '../../../server/config/cluster-file.js';
import { priorityMax } from '../../../server/config/priority.js';
import type { RunningServer, ServerOptions } from '../../../server/server.js';
import { limitBufferPool } from '../../../server/resources/buffer-pool.js';
import { limitHeapGrowth } from '../../../server/resources/heap-growth.js';
import { readOpenFileLimit, describeLowFileLimit } from '../../../server/resources/open-files.js';
import { escapeControls } from '../../../base/escapes.js';
import { exitCodeForError, exitCodes, UsageError } from '../../terminal/exit-codes.js';
import { integerParser, parseSize } from '../../terminal/options.js';
import { printMessage } from '../../terminal/output.js';
import { exitDespiteFileCalls, flushAndForceExit, forceExit } from './forced-exit.js';
import { initialAccessOption, loadInitialAccess } from './initial-access.js';
import { addBackupFlags, backupConfigFromFlags, checkRestoreFlags, type BackupFlags } from './backup-flags.js';
import { superviseJoin, resolveStartConfig, type StartConfigFlags } from './config.js';

const logLevels = ['debug', 'info', 'warn', 'error', 'silent'] as const;

interface StartFlags extends BackupFlags, StartConfigFlags {
  readonly listen?: string;
  readonly health?: string;
  readonly priority?: number;
  readonly insecure?: boolean;
  readonly audit?: AuditConfig['level'];
  readonly auditFile?: string;
  readonly recoverAccess?: boolean;
  readonly initialAccess?: string;
  readonly ignoreRestoredCluster?: boolean;
  readonly logLevel: (typeof logLevels)[number];
  /**
   * Set by `kvorum chaos`: the directory where the node records the synced offsets of its WAL, which disk
   * faults use.
   */
  readonly chaosFolder?: string;
  /** Set by `kvorum chaos`: the addresses that clients are given, as `n1=host:port,n2=host:port`. */
  readonly chaosProxies?: ReadonlyMap<string, string>;
  /** Set by `kvorum dev`: the origin at which it serves its fault controls. */
  readonly devOrigin?: string;
  /** Set by `kvorum dev --round-trip`: the addresses at which the other nodes are dialed, like `chaosProxies`. */
  readonly peerProxies?: ReadonlyMap<string, string>;
}

/**
 * Time limit for a graceful stop. After it the process exits anyway, which the write-ahead log makes safe.
 */
const stopTimeoutMs = 7_000;

export function addStartCommand(program: Command): void {
  const command = program
    .command('start')
    .description('run one node until SIGTERM or Ctrl-C')
    .addOption(
      new Option(
        '--cluster <file>',
        'JSON file with the initial members and the settings (default: that of the last start)',
      ).env('KVORUM_CLUSTER'),
    )
    .addOption(new Option('--node <id>', 'ID of this node (default: read from the data directory)').env('KVORUM_NODE'))
    .addOption(
      new Option(
        '--data-dir <directory>',
        'data directory of this node (default: .kvorum/<id> beside the cluster file)',
      ).env('KVORUM_DATA_DIR'),
    )
    .addOption(new Option('--join <host:port>', 'join the existing cluster at this address').env('KVORUM_JOIN'))
    .addOption(
      new Option('--token <token>', 'with --join: the token printed by `kvorum member token`').env('KVORUM_JOIN_TOKEN'),
    )
    .option('--replace <id>', 'with --join: the member to replace once this node has caught up')
    .option('--learner', 'with --join: replicate the data and serve reads, but do not vote unless promoted by hand')
    .addOption(joinTokenFileOption())
    .option(
      '--restore <backup>',
      'create a new cluster from this backup, or with --time or --revision from a directory of backups; use it on the node with the smallest ID in the cluster file, and start the others empty',
    )
    .addOption(
      new Option(
        '--address <host:port>',
        'address advertised to peers and clients (default: from the membership or the cluster file)',
      ).env('KVORUM_ADDRESS'),
    )
    .addOption(
      new Option(
        '--listen <host:port>',
        'address to bind, such as 0.0.0.0:7401 (default: "listen" in the cluster file, else the advertised address)',
      ).env('KVORUM_LISTEN'),
    )
    .addOption(
      new Option(
        '--health <host:port>',
        'serve /livez, /readyz and /health at this address, without TLS or authentication (default: "health" in the cluster file)',
      ).env('KVORUM_HEALTH'),
    )
    .addOption(
      new Option('--insecure', 'allow a non-loopback address without TLS or client authentication').env(
        'KVORUM_INSECURE',
      ),
    )
    .addOption(priorityOption())
    .addOption(initialAccessOption())
    .addOption(addressesOption())
    .addOption(dropSettingsOption())
    .addOption(ignoreRestoredClusterOption())
    .addOption(recoverAccessOption())
    .addOption(memoryBudgetOption())
    .addOption(auditOption())
    .addOption(auditFileOption())
    .addOption(logLevelOption())
    .addOption(new Option('--chaos-folder <directory>').hideHelp())
    .addOption(new Option('--chaos-proxies <list>').argParser(parseProxies).hideHelp())
    .addOption(new Option('--peer-proxies <list>').argParser(parseProxies).hideHelp())
    .addOption(new Option('--dev-origin <origin>').hideHelp())
    .action(runStart);
  addBackupFlags(command);
}

function parseProxies(text: string): Map<string, string> {
  return new Map(new URLSearchParams(text.replaceAll(',', '&')));
}

function priorityOption(): Option {
  const text = `leadership moves to the available voter with the highest priority, 0 to ${priorityMax} (default: "priority" in the cluster file, else 0)`;
  return new Option('--priority <number>', text).env('KVORUM_PRIORITY').argParser(integerParser(0, priorityMax));
}

function addressesOption(): Option {
  const text =
    'which member addresses to use if the node cannot determine whether the cluster file or its log is newer';
  return new Option('--addresses <source>', text).env('KVORUM_ADDRESSES').choices(['file', 'logged']);
}

function dropSettingsOption(): Option {
  const text = 'start even without the cluster file, TLS, scheduled backups or audit log of the last start';
  return new Option('--drop-settings', text);
}

function ignoreRestoredClusterOption(): Option {
  const text = "serve even if a cluster restored from this cluster's data runs at a member's address";
  return new Option('--ignore-restored-cluster', text);
}

function logLevelOption(): Option {
  return new Option('--log-level <level>', 'minimum level of the messages logged to stderr')
    .env('KVORUM_LOG_LEVEL')
    .choices(logLevels)
    .default('info');
}

function joinTokenFileOption(): Option {
  const text =
    'if the data directory is empty and this file holds a join token: join the members of the cluster file, replacing the one with the name of this node';
  return new Option('--join-token-file <file>', text).env('KVORUM_JOIN_TOKEN_FILE');
}

/**
 * This option has no environment variable, because a variable that is left set would create a token at every
 * start.
 */
function recoverAccessOption(): Option {
  const text =
    'if no root user can log in: write a root token, valid for one hour, to recovery.token in the data directory';
  return new Option('--recover-access', text);
}

function memoryBudgetOption(): Option {
  const text =
    'memory budget for data, such as 1GiB (default: "memory" in the cluster file, else 112MiB, or a quarter of the cgroup limit if that is less)';
  return new Option('--memory-budget <size>', text).env('KVORUM_MEMORY_BUDGET').argParser(parseSize);
}

function auditOption(): Option {
  const text =
    'what the audit log records besides logins and access changes (default: "audit" in the cluster file, else denied)';
  return new Option('--audit <level>', text).env('KVORUM_AUDIT').choices(['denied', 'writes', 'all']);
}

function auditFileOption(): Option {
  const text =
    'append the audit log to this file, relative to the data directory (default: "audit" in the cluster file, else stderr)';
  return new Option('--audit-file <file>', text).env('KVORUM_AUDIT_FILE');
}

/** Opens the file of `--restore`, if the flag is given and this node may restore it. */
async function openRestoreFlagFile(
  flags: StartFlags,
  name: string,
  { members }: Pick<ClusterConfig, 'members'>,
  dataDirectory: string,
  signal: AbortSignal,
): Promise<RestoreSource | undefined> {
  const { restore } = flags;
  if (restore === undefined) return undefined;
  // Check before reading what may be a large file.
  (await import('../../../server/backup/restore-node.js')).checkMayRestore(name, members);
  (await import('../../../server/local-data-dir.js')).checkNotMemberDirectoryAt(dataDirectory);
  const { openRestoreSource } = await import('../../backups/restore-source.js');
  return openRestoreSource([restore], dataDirectory, flags, signal);
}

function configureProcess(): void {
  // LevelDB creates its files with the process's umask. Keep the data private to this account.
  process.umask(0o077);
  limitHeapGrowth(process.execArgv);
  limitBufferPool();
}

/** The options of `startServer` that follow from the flags alone. */
function serverOptionsFromFlags(flags: StartFlags): Partial<ServerOptions> {
  return {
    ...backupConfigFromFlags(flags),
    hasInitialAccess: flags.initialAccess !== undefined,
    dropSettings: flags.dropSettings,
    recoverAccess: flags.recoverAccess,
    ignoreRestoredCluster: flags.ignoreRestoredCluster,
    logLevel: flags.logLevel,
    audit: { level: flags.audit, file: flags.auditFile },
    ...(flags.listen === undefined ? {} : { listen: flags.listen }),
    ...(flags.health === undefined ? {} : { health: flags.health }),
    priority: flags.priority,
    insecure: flags.insecure ?? false,
    // Not a flag, because every user on the machine can read command lines.
    passphrase: process.env['KVORUM_KEY_PASSPHRASE'],
    ...(flags.chaosFolder === undefined ? {} : { chaosFolder: flags.chaosFolder }),
    clientProxies: flags.chaosProxies,
    peerProxies: flags.peerProxies,
  };
}

async function runStart(flags: StartFlags): Promise<void> {
  checkRestoreFlags(flags);
  configureProcess();
  const stopRequested = waitForStopSignal();
  const stopping = new AbortController();
  let server: RunningServer | undefined = undefined;
  void stopRequested.then(() => {
    stopping.abort();
    setTimeout(() => {
      printMessage(`kvorum ${flags.node ?? ''}: stopping took more than ${stopTimeoutMs} ms; exiting immediately`);
      void flushAndForceExit(exitCodes.failure);
    }, stopTimeoutMs).unref();
  });
  const tooFew = describeLowFileLimit(readOpenFileLimit());
  if (tooFew !== undefined) throw new UsageError(tooFew);
  const { startServer } = await loadServer(flags.devOrigin);
  const config = await resolveStartConfig(flags, stopping.signal);
  const { name, dataDirectory, readCluster, addresses, join, joinAddresses, joinFlags } = config;
  const enableReloads = reloadOnSighup(() => server?.reload(readCluster));
  const cluster = readCluster();
  const { limitMappingsToMemory } = await import('../../../server/resources/table-mappings.js');
  limitMappingsToMemory(cluster.node.memory.budgetBytes);
  let source: RestoreSource | undefined;
  try {
    const initialAccess = await loadInitialAccess(flags.initialAccess, dataDirectory);
    source = await openRestoreFlagFile(flags, name, cluster, dataDirectory, stopping.signal);
    server = await startServer({
      nodeId: name,
      cluster,
      dataDirectory,
      addresses,
      join,
      joinAddresses,
      restore: source?.backup,
      restorePlan: source?.plan,
      initialAccess,
      ...serverOptionsFromFlags(flags),
    });
  } catch (error) {
    if (!stopping.signal.aborted || !KvorumError.is(error, 'ABORTED')) throw error;
    // A join or restore was interrupted. The next start begins it again.
    if (flags.restore !== undefined) printMessage(`kvorum ${name}: ${error.message}`);
    return await exitDespiteFileCalls(exitCodes.ok);
  } finally {
    await source?.backup.close();
  }
  reportListening(name, dataDirectory, server);
  enableReloads();
  if (source !== undefined) await reportRestore(name, source);
  let joinError: Error | undefined;
  void superviseJoin(joinFlags, server, stopping.signal).then((error) => (joinError = error) && server?.stop());
  void stopRequested.then(() => server?.stop());
  const fatal = (await server.stopped) ?? joinError;
  if (fatal !== undefined) reportFatal(fatal, name, flags);
  // Exit explicitly, so that an open handle cannot keep a stopped node's process alive.
  await exitDespiteFileCalls(fatal === undefined ? exitCodes.ok : exitCodeForError(fatal));
}

function reportListening(name: string, dataDirectory: string, { listen, address }: RunningServer): void {
  const where = listen === address ? address : `${listen}, advertised as ${address}`;
  const text = `kvorum ${name} listens on ${where}, data in ${dataDirectory}, process ${process.pid}`;
  process.stdout.write(`${escapeControls(text)}\n`);
}

async function reportRestore(name: string, source: RestoreSource): Promise<void> {
  printMessage(`kvorum ${name} restored ${source.path} as a new cluster`);
  (await import('../../backups/restore-source.js')).printRestoreNotes(source);
}

function reportFatal(error: Error, name: string, { joinTokenFile }: StartFlags): void {
  printMessage(`kvorum ${name} stopped: ${error.message}`);
  if (joinTokenFile === undefined || !KvorumError.is(error, 'IDENTITY') || 'isSuperseded' in error.details) return;
  printMessage(
    `to join as a new member, move any data of ${name} aside, and start it with an empty data directory and a token from \`kvorum member token\` in ${joinTokenFile}`,
  );
}

/**
 * SIGHUP reloads the configuration. The kernel also sends it when the terminal closes, and the node then
 * stops as on SIGTERM rather than running on unnoticed. A node with an IPC channel to its parent ignores
 * SIGHUP (`waitForStopSignal`). A reload during the start is postponed until the returned function is called.
 */
function reloadOnSighup(reload: () => void): () => void {
  const startedInTerminal = isatty(2);
  if (process.send !== undefined) return () => undefined;
  let [isEnabled, isPending] = [false, false];
  process.on('SIGHUP', () => {
    if (startedInTerminal && !isatty(2)) process.kill(process.pid, 'SIGTERM');
    else if (isEnabled) reload();
    else isPending = true;
  });
  return () => {
    isEnabled = true;
    if (isPending) reload();
  };
}

/**
 * Resolves on the first SIGTERM or SIGINT; a second one exits immediately. A node started by `dev` or `bench`
 * stops when its IPC channel closes, and leaves keyboard signals to the parent.
 */
function waitForStopSignal(): Promise<void> {
  return new Promise((resolve) => {
    let count = 0;
    const stop = (code: number): void => {
      count += 1;
      if (count > 1) forceExit(code);
      resolve();
    };
    process.on('SIGTERM', () => stop(143));
    const managed = process.send !== undefined;
    process.on('SIGINT', () => {
      if (!managed) stop(exitCodes.interrupted);
    });
    if (managed) {
      process.on('SIGHUP', () => undefined);
      process.on('disconnect', () => stop(exitCodes.failure));
      // Otherwise the channel would keep the process alive after a failed start.
      process.channel?.unref();
      if (!process.connected) stop(exitCodes.failure);
    }
  });
}

/**
 * Loads the server layer by layer. Node opens all new imports of a module graph concurrently, so a single
 * import would need more than `startupFileLimitMin` file descriptors.
 */
async function loadServer(devOrigin: string | undefined): Promise<{ startServer: typeof StartServer }> {
  await import('../../../server/replica/replica.js');
  await import('../../../server/services.js');
  await import('../../../server/listeners.js');
  await import('../../../server/node.js');
  await import('../../../server/server.js');
  await import('../../../gateway/gateway.js');
  const server = await import('../../../embedded/start.js');
  if (devOrigin === undefined) return server;
  if (process.send === undefined) throw new UsageError('--dev-origin is only for the nodes of kvorum dev');
  const { createDevExtension: devExtension } = await import('../../../gateway/console/dev-link.js');
  return { startServer: (options) => server.startWithAdapters(options, devExtension(devOrigin)) };
}
