// `kvorum dev`: runs a local cluster in the foreground, one process per node. It reports when the cluster is
// ready, and never leaves a process running.

import { Option, type Command } from 'commander';
import { existsSync } from 'node:fs';
import { join, sep } from 'node:path';
import { formatCount } from '../../../chaos/format.js';
import { connect, KvorumError } from '../../../client/index.js';
import type { DevProbeResult, DevRaftStatus } from '../../../gateway/console/dev-link.js';
import type { LocalConsole } from '../../../gateway/console/local-server.js';
import { membersMax } from '../../../server/config/node-config.js';
import { escapeControls } from '../../../base/escapes.js';
import { exitCodes, UsageError } from '../../terminal/exit-codes.js';
import { exportLine } from '../../terminal/export-line.js';
import { makeDirectory } from '../../terminal/directories.js';
import { ignoreInGit } from '../../terminal/git-ignore.js';
import { LocalCluster, findPortInUse, type NodeExit } from '../../../local/local-cluster.js';
import { ensureLocalCertificates } from '../../certificates/local.js';
import { controlFileName, defaultDevDirectory, removeControlFile, writeControlFile } from './control-file.js';
import { readSavedPorts, hasSavedCertificates } from './directory.js';
import { formatLogLine } from '../../../local/log-lines.js';
import { defaultDevPort } from '../../terminal/endpoints.js';
import { integerParser } from '../../terminal/options.js';
import { colorize, printMessage, writeLine } from '../../terminal/output.js';
import { cliScriptPath, displayPath } from '../../../local/paths.js';
import { startPeerProxies, type PeerProxies } from '../../../local/peer-proxies.js';
import { onParentExit } from '../../terminal/parent-exit.js';
import { Progress } from '../../terminal/progress.js';
import { DevFaults } from './dev-faults.js';
import { DevMonitor, formatTimeSince, describeFaultTolerance } from './monitor.js';
import { roundTripOption } from '../round-trip-option.js';
import { assessHealth, statusLines } from '../status.js';

/** Offset of the ports that are suggested when one is in use. */
const suggestedPortOffset = 100;

interface DevFlags {
  readonly nodes?: number;
  readonly dataDir: string;
  readonly port?: number;
  readonly tls?: boolean;
  readonly roundTrip?: number;
  readonly stopWithParent?: boolean;
}

export function addDevCommand(program: Command): void {
  program
    .command('dev')
    .description('run a local development cluster until Ctrl-C')
    .addOption(new Option('--nodes <count>', 'number of nodes (default: 3)').argParser(integerParser(1, membersMax)))
    .addOption(
      new Option('--data-dir <directory>', 'directory for the data of all nodes, which is kept across restarts')
        .env('KVORUM_DATA_DIR')
        .default(defaultDevDirectory),
    )
    .addOption(
      new Option(
        '--port <number>',
        `port of the first node; the others use the following ports (default: ${defaultDevPort})`,
      ).argParser(integerParser(1, 65_535)),
    )
    .option(
      '--tls',
      'use mutual TLS with generated certificates; a data directory that has certificates always uses them',
    )
    .addOption(roundTripOption())
    .option('--stop-with-parent', 'also stop when the parent process exits, such as the shell of an npm script')
    .action(async (flags: DevFlags) => {
      const ports = choosePorts(flags);
      if (ports.length === 1 && (flags.roundTrip ?? 0) > 0)
        throw new UsageError('--round-trip delays the links between nodes, so it needs more than one node');
      await checkPortsFree(ports);
      makeDirectory('--data-dir', flags.dataDir);
      ignoreInGit(flags.dataDir, [
        '/cluster.json',
        '/certs/',
        `/${controlFileName}`,
        ...ports.map((_port, at) => `/n${at + 1}/`),
      ]);
      process.exitCode = await runSession(flags, ports);
    });
}

async function runSession(flags: DevFlags, ports: readonly number[]): Promise<number> {
  const { dataDir, roundTrip: roundTripMs = 0 } = flags;
  const hasTls = flags.tls === true || hasSavedCertificates(dataDir);
  const proxies = roundTripMs === 0 ? undefined : await startPeerProxies(ports, () => ({ roundTripMs }));
  try {
    const session = new DevSession(dataDir, ports, hasTls, proxies && { roundTripMs, proxies });
    if (flags.stopWithParent === true) onParentExit(() => session.stop());
    return await session.run();
  } finally {
    proxies?.close();
  }
}

/**
 * The ports of the existing cluster in the data directory, or new ones from the flags. An existing cluster
 * keeps its size and ports.
 */
export function choosePorts(flags: DevFlags): number[] {
  const saved = readSavedPorts(flags.dataDir);
  const first = saved?.[0] ?? flags.port ?? defaultDevPort;
  const count = saved?.length ?? flags.nodes ?? 3;
  if (saved !== undefined && existsSync(join(flags.dataDir, 'n1'))) {
    const holds = `${flags.dataDir} holds a cluster of ${formatCount(count, 'node')}, starting at port ${first}`;
    if ((flags.nodes ?? count) !== count)
      throw new UsageError(`${holds}: to use --nodes ${flags.nodes}, give a different --data-dir`);
    if ((flags.port ?? first) !== first)
      throw new UsageError(`${holds}: to use --port ${flags.port}, give a different --data-dir`);
    return saved;
  }
  const from = flags.port ?? defaultDevPort;
  const nodes = flags.nodes ?? 3;
  if (from + nodes - 1 > 65_535)
    throw new UsageError(`--port ${from} is too high for ${nodes} nodes: all ports must be below 65536`);
  return Array.from({ length: nodes }, (_, index) => from + index);
}

/** Throws `UsageError` when one of the ports is taken, before anything is started or written. */
async function checkPortsFree(ports: readonly number[]): Promise<void> {
  const taken = await findPortInUse(ports);
  if (taken === undefined) return;
  const { port, code } = taken;
  const why = code === 'EADDRINUSE' ? 'is in use, perhaps by another kvorum dev' : `cannot be used (${code})`;
  const first = ports[0] ?? defaultDevPort;
  const other =
    first + suggestedPortOffset + ports.length > 65_536 ? first - suggestedPortOffset : first + suggestedPortOffset;
  throw new UsageError(
    `port ${port} of 127.0.0.1 ${why}: stop the process that uses it, or run a second cluster with --port ${other} --data-dir ${join('.kvorum', `dev-${other}`)}`,
  );
}

/**
 * A signal that follows the first one within this time is not a second Ctrl-C. Under `npm start`, one key press
 * arrives twice: from the terminal, and forwarded by npm.
 */
const duplicateSignalMs = 1_000;

/** The round trip between the nodes, and the proxies that add it. */
interface DevDistance {
  readonly roundTripMs: number;
  readonly proxies: PeerProxies;
}

/** One run of `dev`, from the first process to the last. */
class DevSession {
  private readonly cluster: LocalCluster;
  private readonly faults: DevFaults;
  private readonly monitor: DevMonitor;
  private readonly roundTripMs: number | undefined;
  private localConsole: LocalConsole | undefined;
  private readonly startedAtMs = performance.now();
  private progress: Progress | undefined;
  private isReady = false;
  private exitCode: number | undefined;
  private firstSignalAtMs = -Infinity;
  /** Resolves `stopRequested`. Assigned in the constructor. */
  private requestStop: (code: number) => void = () => undefined;
  private readonly stopRequested: Promise<void>;

  constructor(directory: string, ports: readonly number[], tls: boolean, distance: DevDistance | undefined) {
    this.roundTripMs = distance?.roundTripMs;
    this.stopRequested = new Promise((resolve) => {
      this.requestStop = (code) => {
        this.exitCode ??= code;
        resolve();
      };
    });
    this.cluster = new LocalCluster({
      directory,
      ports,
      certificates: tls ? ensureLocalCertificates : undefined,
      dialedAddress: distance?.proxies.addressSeenBy,
      onLine: (nodeId, line) => this.onLogLine(nodeId, line),
      onExit: (nodeId, exit) => this.onExit(nodeId, exit),
      onStart: (nodeId) => this.faults.onNodeStarted(nodeId),
      onMessage: (nodeId, message) => this.onMessage(nodeId, message as DevRaftStatus | DevProbeResult),
      extraFlags: () => ['--dev-origin', this.localConsole?.origin ?? ''],
    });
    this.faults = new DevFaults(this.cluster, (nodeId) => this.restart(nodeId), printMessage);
    this.monitor = new DevMonitor(this.cluster, printMessage);
  }

  stop(): void {
    this.requestStop(exitCodes.ok);
  }

  /** Resolves with the exit code when every node has ended. */
  async run(): Promise<number> {
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => this.onSignal());
    this.localConsole = await this.serveConsole();
    this.cluster.startAll();
    const { directory, endpoints } = this.cluster;
    const { origin, ownerSessionToken: session } = this.localConsole;
    writeControlFile(directory, { origin, session, pid: process.pid, endpoints });
    this.progress = new Progress(
      `starting ${formatCount(this.cluster.nodes.length, 'node')}`,
      () => `(${formatTimeSince(this.startedAtMs)}, waiting for a leader)`,
    );
    await Promise.race([this.waitUntilReady(), this.stopRequested]);
    const stopListening = this.listenForKeyPresses();
    await this.stopRequested;
    this.monitor.stop();
    this.progress.end();
    stopListening();
    this.localConsole.close();
    removeControlFile(directory);
    if (this.isReady) printMessage('stopping all nodes (press Ctrl-C again to exit immediately)');
    await this.cluster.stopAll();
    if (this.isReady) printMessage(`stopped; the data stays in ${displayPath(this.cluster.directory)}`);
    else if (this.exitCode === exitCodes.ok) printMessage('stopped before the cluster was ready');
    return this.exitCode ?? exitCodes.ok;
  }

  /**
   * Serves the fault controls, and the HTTP API for a page whose node is down. With TLS it serves the whole console,
   * because a browser has no client certificate.
   */
  private async serveConsole(): Promise<LocalConsole> {
    const { startLocalConsole } = await import('../../../gateway/console/local-server.js');
    const { endpoints, tls } = this.cluster;
    const hosts = endpoints.flatMap((address) => [address, address.replace('127.0.0.1', 'localhost')]);
    return startLocalConsole({
      port: 0,
      addresses: () => this.faults.addresses,
      tls,
      controls: this.faults,
      origins: tls === undefined ? hosts.map((host) => `http://${host}`) : [],
      onNewLoginUrl: tls && ((url) => printMessage(`console for another tab: ${url}`)),
    });
  }

  private async waitUntilReady(): Promise<void> {
    const leader = await this.monitor.waitForLeader();
    if (this.exitCode !== undefined || leader === undefined) return;
    this.isReady = true;
    const { length } = this.cluster.nodes;
    this.progress?.end();
    const message = `ready after ${formatTimeSince(this.startedAtMs)}: ${formatCount(length, 'node')}, leader ${leader}`;
    await writeLine(colorize('green', message));
    await writeLine(describeFaultTolerance(length));
    for (const line of this.usageLines()) await writeLine(line);
  }

  private usageLines(): string[] {
    const endpoints = this.cluster.endpoints.join(',');
    const command = commandName();
    const keys = 'keys: k kill the leader with SIGKILL, r restart stopped nodes, s status, q quit';
    return [
      `endpoints ${endpoints}`,
      ...(this.roundTripMs === undefined ? [] : [`a round trip between the nodes takes ${this.roundTripMs} ms`]),
      `data in ${displayPath(this.cluster.directory)}`,
      `console ${this.cluster.tls === undefined ? `http://${this.cluster.endpoints[0]}/console/` : this.localConsole?.url()}`,
      '',
      'try in another terminal:',
      ...this.variableLines().map((line) => `  ${line}`),
      `  ${command} put greeting hello`,
      `  ${command} get greeting`,
      `  ${command} status`,
      '',
      process.stdin.isTTY ? keys : 'Ctrl-C stops the cluster',
    ];
  }

  /** The shell commands that point `connect()` and the command line at this cluster. */
  private variableLines(): string[] {
    const { endpoints, tls } = this.cluster;
    const files = tls === undefined ? {} : { KVORUM_CA: tls.ca, KVORUM_CERT: tls.cert, KVORUM_CERT_KEY: tls.key };
    const variables = { KVORUM_ENDPOINTS: endpoints.join(','), ...files };
    return Object.entries(variables).map(([name, value]) => exportLine(name, value));
  }

  private onSignal(): void {
    if (this.exitCode === undefined) {
      this.requestStop(exitCodes.ok);
      this.firstSignalAtMs = performance.now();
      return;
    }
    if (performance.now() - this.firstSignalAtMs < duplicateSignalMs) return;
    this.cluster.killAll();
    process.exit(exitCodes.interrupted);
  }

  private onMessage(nodeId: string, message: DevRaftStatus | DevProbeResult): void {
    if ('probeId' in message) this.monitor.onProbeResult(nodeId, message);
    else this.faults.onStatusReported(nodeId, message);
  }

  private onLogLine(nodeId: string, line: string): void {
    if (this.exitCode !== undefined) return;
    const text = `${nodeId}: ${formatLogLine(line)}`;
    if (this.progress === undefined || this.isReady) printMessage(text);
    else this.progress.printAbove(text);
  }

  private onExit(nodeId: string, exit: NodeExit): void {
    this.faults.onNodeExited(nodeId);
    if (this.exitCode !== undefined) return;
    const how = exit.signal === null ? `with code ${exit.code}` : `by ${exit.signal}`;
    if (!this.isReady) {
      this.progress?.end();
      printMessage(colorize('red', `${nodeId} ended ${how} before the cluster was ready`));
      this.requestStop(exit.code ?? exitCodes.failure);
      return;
    }
    printMessage(colorize('yellow', `${nodeId} ended ${how}${process.stdin.isTTY ? '; press r to restart it' : ''}`));
    this.reportIfRejected(this.monitor.reportLeaderAfterExit());
  }

  /** Handles single key presses if stdin is a terminal. Returns a function that restores the terminal. */
  private listenForKeyPresses(): () => void {
    const { stdin } = process;
    if (!stdin.isTTY || this.exitCode !== undefined) return () => undefined;
    const onData = (data: Buffer): void => {
      for (const key of data.toString('latin1')) this.onKeyPress(key);
    };
    stdin.setRawMode(true);
    stdin.on('data', onData);
    stdin.resume();
    return () => {
      stdin.off('data', onData);
      stdin.setRawMode(false);
      stdin.pause();
      // Outside raw mode, Ctrl-C is a signal again rather than a byte.
    };
  }

  private onKeyPress(key: string): void {
    switch (key) {
      case 'k':
        this.reportIfRejected(this.killLeader());
        break;
      case 'r':
        this.restartStoppedNodes();
        break;
      case 's':
        this.reportIfRejected(this.showStatus());
        break;
      case 'q':
      case '\u0003':
      case '\u0004':
        this.onSignal();
        break;
      default:
        printMessage('keys: k kill the leader, r restart stopped nodes, s status, q quit');
    }
  }

  private reportIfRejected(work: Promise<void>): void {
    work.catch((error: unknown) =>
      printMessage(colorize('red', escapeControls(error instanceof Error ? error.message : String(error)))),
    );
  }

  private async killLeader(): Promise<void> {
    const leader = await this.monitor.findLeader();
    if (leader === undefined) {
      printMessage('there is no leader to kill at the moment');
      return;
    }
    this.cluster.signal(leader, 'SIGKILL');
  }

  private restartStoppedNodes(): void {
    const down = this.cluster.nodes.filter((node) => !this.cluster.isRunning(node.id));
    if (down.length === 0) printMessage('all nodes are running');
    for (const { id } of down) this.restart(id);
  }

  private restart(nodeId: string): void {
    printMessage(`restarting ${nodeId}`);
    this.cluster.start(nodeId);
    this.reportIfRejected(this.monitor.reportWhenCaughtUp(nodeId));
  }

  private async showStatus(): Promise<void> {
    const { endpoints, tls } = this.cluster;
    await using client = await connect({ endpoints, tls, lazy: true, timeoutMs: 1_000 });
    try {
      const status = await client.status();
      for (const line of [...statusLines(status), assessHealth(status).summary]) await writeLine(line);
    } catch (error) {
      if (!KvorumError.is(error, 'DENIED')) throw error;
      for (const { node, role, term } of this.faults.state().nodes) await writeLine(`${node}: ${role}, term ${term}`);
      await writeLine(`access control is on, so run ${commandName()} status as a user to see more`);
    }
  }
}

/** How to invoke this program: with npx if it is installed as a package, otherwise by its path. */
function commandName(): string {
  if (cliScriptPath.split(sep).includes('node_modules')) return 'npx kvorum';
  return `node ${displayPath(cliScriptPath)}`;
}
