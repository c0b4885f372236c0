// Runs the nodes of a cluster as local child processes, for `dev`, `bench`, `chaos` and the end-to-end tests.
// A child stops when its IPC channel closes, so none outlives this process.

import { spawn, type ChildProcess } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { hasSignals } from '../base/platform.js';
import { nodeEnvironment } from './node-environment.js';
import { cliScriptPath } from './paths.js';
import { isWatchMessage } from './watch-messages.js';

export interface LocalNode {
  readonly id: string;
  /** host:port */
  readonly address: string;
  readonly dataDirectory: string;
}

/** How a child ended: its exit code, or the signal that killed it. */
export interface NodeExit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  /** The exit was requested with `signal`, `stop` or `stopAll`. */
  readonly wasExpected: boolean;
  /** The last lines it wrote to stderr, at most 20. */
  readonly lastLogLines: readonly string[];
}

export interface LocalCertificates {
  /** The TLS settings for the cluster file. */
  readonly config: Readonly<Record<string, unknown>>;
  /** The files with which a client connects. */
  readonly client: { readonly ca: string; readonly cert: string; readonly key: string };
  /** The same files as environment variables, for commands and joining nodes. */
  readonly environment: Readonly<Record<string, string>>;
}

/** What a node's process is started with. */
export interface NodeLaunch {
  /** The `kvorum` executable. */
  readonly commandPath: string;
  /** The flags of `kvorum start`. */
  readonly flags: readonly string[];
  readonly env: NodeJS.ProcessEnv;
}

export interface LocalClusterOptions {
  /** Holds `cluster.json` and one data directory per node. Created if missing. */
  readonly directory: string;
  /** One node per port, named n1, n2, …; 1 to 9. */
  readonly ports: readonly number[];
  readonly logLevel?: 'debug' | 'info' | 'warn' | 'error' | 'silent';
  /** Creates the certificates for mutual TLS. Default: no TLS. */
  readonly certificates?: ((directory: string, nodeIds: readonly string[]) => LocalCertificates) | undefined;
  /** Additional fields of the cluster file, such as `raft`. */
  readonly config?: Readonly<Record<string, unknown>>;
  /** The address that a node uses to reach another, such as that of a proxy. */
  addressSeenBy?(nodeId: string, other: LocalNode): string;
  /** Like `addressSeenBy`, but the cluster file, the log and the clients keep the real addresses. */
  readonly dialedAddress?: ((nodeId: string, other: LocalNode) => string) | undefined;
  /** More flags for a node's process. */
  extraFlags?(nodeId: string): readonly string[];
  /** Options for Node itself, such as a module to preload. */
  readonly nodeOptions?: readonly string[];
  /** Changes a start of a node, for example to run another release. */
  readonly adjustLaunch?: ((nodeId: string, launch: NodeLaunch) => NodeLaunch) | undefined;
  /** One line that a node wrote to stderr. */
  onLine?(nodeId: string, line: string): void;
  onExit?(nodeId: string, exit: NodeExit): void;
  onStart?(nodeId: string): void;
  /** A message that a node sent over its IPC channel. */
  onMessage?(nodeId: string, message: unknown): void;
}

interface RunningNode {
  readonly child: ChildProcess;
  readonly exitPromise: Promise<NodeExit>;
  readonly lastLogLines: string[];
  isExitExpected: boolean;
}

/**
 * Children run in their own process groups, so that Ctrl-C cannot kill one before it installs its handlers,
 * and the parent can stop them gracefully. Not on Windows, where a detached process opens its own window.
 */
export const usesProcessGroups = process.platform !== 'win32';

/** How long a node gets to transfer leadership and shut down before it is killed. */
const stopGraceMs = 8_000;
const lastLinesMax = 20;
const portAttemptsMax = 1_000;

export class LocalCluster {
  readonly directory: string;
  readonly clusterFile: string;
  readonly nodes: readonly LocalNode[];
  /** The TLS files for clients, or `undefined` without TLS. */
  readonly tls: LocalCertificates['client'] | undefined;
  private readonly certificates: LocalCertificates | undefined;
  private readonly options: LocalClusterOptions;
  private readonly runningById = new Map<string, RunningNode>();
  private readonly killOnExit = (): void => this.killAll();
  private isStopping = false;

  /** Writes the cluster file; starts nothing. */
  constructor(options: LocalClusterOptions) {
    this.options = options;
    this.directory = resolve(options.directory);
    this.clusterFile = join(this.directory, 'cluster.json');
    this.nodes = options.ports.map((port, index) => ({
      id: `n${index + 1}`,
      address: `127.0.0.1:${port}`,
      dataDirectory: join(this.directory, `n${index + 1}`),
    }));
    mkdirSync(this.directory, { recursive: true, mode: 0o700 });
    const ids = this.nodes.map(({ id }) => id);
    this.certificates = options.certificates?.(this.directory, ids);
    this.tls = this.certificates?.client;
    this.writeClusterFile(this.clusterFile, ({ address }) => address);
    const { addressSeenBy } = options;
    if (addressSeenBy !== undefined) {
      for (const { id } of this.nodes) {
        const seen = (other: LocalNode): string => (other.id === id ? other.address : addressSeenBy(id, other));
        this.writeClusterFile(this.clusterFilePathFor(id), seen);
      }
    }
    process.on('exit', this.killOnExit);
  }

  get endpoints(): string[] {
    return this.nodes.map((node) => node.address);
  }

  startAll(): void {
    for (const node of this.nodes) this.start(node.id);
  }

  /** Starts a node. Does nothing if it is running, or if the cluster is stopping. */
  start(nodeId: string): void {
    const node = this.node(nodeId);
    if (this.isStopping || this.runningById.has(nodeId)) return;
    const flags = ['--cluster', this.clusterFilePathFor(nodeId), '--node', node.id, '--data-dir', node.dataDirectory];
    flags.push(...(this.options.extraFlags?.(nodeId) ?? []), '--log-level', this.options.logLevel ?? 'warn');
    flags.push(...this.peerProxyFlags(nodeId));
    const usual = { commandPath: cliScriptPath, flags, env: { ...process.env, ...this.certificates?.environment } };
    const launch = this.options.adjustLaunch?.(nodeId, usual) ?? usual;
    const child = spawn(
      process.execPath,
      [...(this.options.nodeOptions ?? []), launch.commandPath, 'start', ...launch.flags],
      {
        stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
        detached: usesProcessGroups,
        // A node with an IPC channel cannot restart itself to get these variables.
        env: { ...launch.env, ...nodeEnvironment(launch.env) },
      },
    );
    const lastLogLines: string[] = [];
    const exitPromise = new Promise<NodeExit>((finish) => {
      const end = (code: number | null, signal: NodeJS.Signals | null): void => {
        if (this.runningById.get(nodeId)?.child === child) this.runningById.delete(nodeId);
        const exit = { code, signal, wasExpected: entry.isExitExpected, lastLogLines };
        finish(exit);
        this.options.onExit?.(nodeId, exit);
      };
      onceClosed(child, end);
      child.once('error', (error) => {
        lastLogLines.push(error.message);
        if (child.pid === undefined) end(1, null);
      });
    });
    const entry: RunningNode = { child, exitPromise, lastLogLines, isExitExpected: false };
    this.runningById.set(nodeId, entry);
    if (child.stderr !== null) this.readLines(nodeId, child.stderr, lastLogLines);
    child.on('message', (message) => {
      if (!isWatchMessage(message)) this.options.onMessage?.(nodeId, message);
    });
    this.options.onStart?.(nodeId);
  }

  /** Sends a message over a node's IPC channel. It is lost if the node is not running. */
  send(nodeId: string, message: object): void {
    this.runningById.get(nodeId)?.child.send(message, () => undefined);
  }

  isRunning(nodeId: string): boolean {
    return this.runningById.has(nodeId);
  }

  pid(nodeId: string): number | undefined {
    return this.runningById.get(nodeId)?.child.pid;
  }

  /**
   * Signals a node's process. Any signal but SIGSTOP and SIGCONT marks its exit as expected. On Windows, closing
   * the IPC channel takes the place of SIGTERM, SIGCONT does nothing, and SIGSTOP throws.
   */
  signal(nodeId: string, signal: NodeJS.Signals): void {
    const entry = this.runningById.get(nodeId);
    if (entry === undefined) return;
    if (signal !== 'SIGSTOP' && signal !== 'SIGCONT') entry.isExitExpected = true;
    const { child } = entry;
    if (hasSignals || (signal !== 'SIGTERM' && signal !== 'SIGCONT')) child.kill(signal);
    else if (signal === 'SIGTERM' && child.connected) child.disconnect();
  }

  /** Waits for the node's current process to exit. Returns `undefined` if it is not running. */
  async waitForExit(nodeId: string): Promise<NodeExit | undefined> {
    return this.runningById.get(nodeId)?.exitPromise;
  }

  /** Sends SIGKILL and waits for the exit. */
  async kill(nodeId: string): Promise<void> {
    const ended = this.waitForExit(nodeId);
    this.signal(nodeId, 'SIGKILL');
    await ended;
  }

  /** Sends SIGTERM, then SIGKILL after 8 s. Resolves when the node has exited. */
  async stop(nodeId: string): Promise<void> {
    const ended = this.waitForExit(nodeId);
    this.signal(nodeId, 'SIGTERM');
    // A process paused by SIGSTOP would never handle the SIGTERM.
    this.signal(nodeId, 'SIGCONT');
    const timer = setTimeout(() => this.signal(nodeId, 'SIGKILL'), stopGraceMs);
    await ended;
    clearTimeout(timer);
  }

  /** Stops every node and prevents further starts. Idempotent. */
  async stopAll(): Promise<void> {
    this.isStopping = true;
    await Promise.all(this.nodes.map((node) => this.stop(node.id)));
    process.off('exit', this.killOnExit);
  }

  /** Kills every node synchronously, for use when this process exits. */
  killAll(): void {
    this.isStopping = true;
    for (const node of this.nodes) this.signal(node.id, 'SIGKILL');
  }

  /**
   * Prepares the data of a stopped cluster that used `addressSeenBy` for a start with `cluster.json` alone. A node
   * trusts the file over the addresses in its log only if the file changes them all, so each gets its neighbor's port.
   */
  relocate(): void {
    const next = (node: LocalNode): LocalNode => this.nodes[(this.nodes.indexOf(node) + 1) % this.nodes.length] ?? node;
    this.writeClusterFile(this.clusterFile, (node) => next(node).address);
  }

  private peerProxyFlags(nodeId: string): string[] {
    const { dialedAddress } = this.options;
    const others = this.nodes.filter(({ id }) => id !== nodeId);
    if (dialedAddress === undefined || others.length === 0) return [];
    return ['--peer-proxies', others.map((other) => `${other.id}=${dialedAddress(nodeId, other)}`).join()];
  }

  private clusterFilePathFor(nodeId: string): string {
    if (this.options.addressSeenBy === undefined) return this.clusterFile;
    return join(this.directory, `cluster-${nodeId}.json`);
  }

  private writeClusterFile(path: string, addressOf: (node: LocalNode) => string): void {
    const members = this.nodes.map((node) => ({ id: node.id, address: addressOf(node) }));
    const content = { ...this.certificates?.config, members, ...this.options.config };
    writeFileSync(path, `${JSON.stringify(content, null, 2)}\n`);
  }

  private node(nodeId: string): LocalNode {
    const node = this.nodes.find((candidate) => candidate.id === nodeId);
    if (node === undefined) throw new Error(`there is no node ${nodeId} in ${this.clusterFile}`);
    return node;
  }

  private readLines(nodeId: string, stream: NodeJS.ReadableStream, lastLines: string[]): void {
    createInterface({ input: stream }).on('line', (line) => {
      lastLines.push(line);
      if (lastLines.length > lastLinesMax) lastLines.shift();
      this.options.onLine?.(nodeId, line);
    });
  }
}

/** Calls back when the process has exited and its output has been read. */
function onceClosed(child: ChildProcess, callback: (code: number | null, signal: NodeJS.Signals | null) => void): void {
  if (hasSignals) return void child.once('close', callback);
  // Node emits no `close` event once the parent has closed the IPC channel.
  child.once('exit', (code, signal) => {
    if (child.stderr?.closed === false) child.stderr.once('close', () => callback(code, signal));
    else callback(code, signal);
  });
}

/**
 * Finds consecutive loopback ports that are currently free. They are below the ephemeral range (from 32768 or
 * 49152), where an outgoing connection could take a port before its node listens or while it is down.
 */
export async function findFreePorts(count: number): Promise<number[]> {
  for (let tries = 0; tries < portAttemptsMax; tries++) {
    const first = randomInt(22_000, 32_000);
    const ports = Array.from({ length: count }, (_, i) => first + i);
    if ((await findPortInUse(ports)) === undefined) return ports;
  }
  throw new Error(`cannot find ${count} consecutive free ports on 127.0.0.1 after ${portAttemptsMax} attempts`);
}

/** The first of `ports` that cannot be bound on loopback, with the errno. */
export async function findPortInUse(ports: readonly number[]): Promise<{ port: number; code: string } | undefined> {
  for (const port of ports) {
    const code = await new Promise<string | undefined>((finish) => {
      const server = createServer();
      server.once('error', (error: NodeJS.ErrnoException) => finish(error.code ?? error.message));
      server.listen(port, '127.0.0.1', () => server.close(() => finish(undefined)));
    });
    if (code !== undefined) return { port, code };
  }
  return undefined;
}
