// Manages the child processes of a chaos run: nodes, which connect to each other through proxies, and load
// processes. All exit with this process. It never signals a process that it did not start.

import { spawn } from 'node:child_process';
import { createWriteStream, mkdirSync, type WriteStream } from 'node:fs';
import { join } from 'node:path';
import type {
  ChaosNode,
  RemovalKind,
  LoadExit,
  LoadProcess,
  NodeControl,
  NodeFailure,
  UnexpectedExit,
} from '../control.js';
import { defaultCertDirectory } from '../../certificates/file-names.js';
import { abortableSleep } from '../clock.js';
import { storagePreloadFlags } from '../faults/storage-faults.js';
import { wildcardDialerId, sharedProgramDialerId, type ProxiedLinks } from '../links.js';
import type { LoadReport } from '../load/messages.js';
import type { NodeEventKind } from '../../server/events.js';
import { usesProcessGroups, LocalCluster, type LocalCertificates } from '../../local/local-cluster.js';
import { parseLogRecord } from '../../local/log-lines.js';
import { cliScriptPath } from '../../local/paths.js';
import { isWatchMessage } from '../../local/watch-messages.js';
import type { ChaosScenario } from '../scenario.js';
import { MemberChurn, removeData } from './member-churn.js';
import { ClusterRestore } from './cluster-restore.js';

/** The hidden command that load processes run. */
export const loadCommandName = 'chaos-load';

/** Polling interval while waiting for all nodes to reload their certificates. */
const pollMs = 50;

/** Small logs and frequent snapshots, so that a one-minute run reaches states that normally take days. */
const nodeConfig = {
  wal: { segmentBytes: 262_144, quotaBytes: 67_108_864 },
  snapshot: { logEntriesMax: 2_000, logBytesMax: 1_048_576, chunkBytes: 16_384 },
};

/** The operations of `kvorum cert` that a run with mutual TLS needs. */
export interface CertificateTools {
  readonly create: (clusterDirectory: string, nodeIds: readonly string[]) => LocalCertificates;
  renewAll(certificateDirectory: string): void;
  /** Takes the next step of a CA rotation. */
  rotateCa(certificateDirectory: string): void;
}

export interface ChaosClusterOptions {
  /** Holds the data of all nodes of this run. */
  readonly directory: string;
  /** Where each node's output goes, as `<id>.log`. */
  readonly logDirectory: string;
  readonly ports: readonly number[];
  readonly links: ProxiedLinks;
  /** Whether the nodes give clients the addresses of the `sharedProgramDialerId` proxies in place of their own. */
  readonly advertisesProxyAddresses: boolean;
  /** Set to use mutual TLS. */
  readonly certificates: CertificateTools | undefined;
  readonly scenario?: Pick<ChaosScenario, 'nodeConfig' | 'adjustLaunch' | 'onNodeEvent'> | undefined;
  onUnexpectedExit(exit: UnexpectedExit): void;
  /** A node logged that it detected disk corruption. */
  onCorruptionDetected(nodeId: string): void;
  /** A node logged a change of leader. */
  onLeaderChanged(nodeId: string, leaderId: string | undefined, term: number): void;
  /** A node's log file or the cluster file could not be written. */
  onLogError(error: Error): void;
}

export class ChaosProcesses implements NodeControl {
  readonly nodes: readonly ChaosNode[];
  private readonly cluster: LocalCluster;
  private readonly memberChurn: MemberChurn;
  private readonly clusterRestore: ClusterRestore;
  private readonly logStreamByNode = new Map<string, WriteStream>();
  private readonly loadProcesses = new Set<LoadProcess>();
  private readonly pausedNodes = new Set<string>();
  /** How many times each node has loaded its certificates, at startup or on reload. */
  private readonly certificateLoadCountByNode = new Map<string, number>();
  private isRenewingCertificates = false;
  /** The fatal error that each node's current process has logged, if any. */
  private readonly failureByNode = new Map<string, NodeFailure>();
  private readonly options: ChaosClusterOptions;

  /** Writes the nodes' cluster files; starts nothing yet. */
  constructor(options: ChaosClusterOptions) {
    this.options = options;
    const { directory, logDirectory, ports, links, certificates, scenario } = options;
    mkdirSync(logDirectory, { recursive: true, mode: 0o700 });
    const syncLogDirectory = (id: string): string => join(directory, `${id}-notes`);
    this.cluster = new LocalCluster({
      directory,
      ports,
      certificates: certificates?.create,
      logLevel: 'info',
      config: scenario?.nodeConfig ?? nodeConfig,
      nodeOptions: storagePreloadFlags(),
      adjustLaunch: scenario?.adjustLaunch,
      addressSeenBy: (nodeId, other) => links.addressSeenBy(nodeId, other.id),
      extraFlags: (nodeId) => [
        '--chaos-folder',
        syncLogDirectory(nodeId),
        '--listen',
        this.advertisedAddress(nodeId),
        ...this.proxyFlags(),
        ...this.memberChurn.extraStartFlags(nodeId),
        ...this.clusterRestore.extraStartFlags(nodeId),
      ],
      onLine: (nodeId, line) => {
        this.writeNodeLog(nodeId, line);
        this.handleLogLine(nodeId, line);
      },
      onExit: (nodeId, { code, signal, wasExpected, lastLogLines }) => {
        const exitDescription = signal ?? `code ${code}`;
        this.writeNodeLog(nodeId, `-- ended with ${exitDescription}${wasExpected ? '' : ', unexpectedly'}`);
        const failure = this.failureByNode.get(nodeId);
        this.failureByNode.delete(nodeId);
        if (wasExpected || this.memberChurn.isExitExpected(nodeId)) return;
        const lastLogLine = lastLogLines.at(-1) ?? '';
        options.onUnexpectedExit({
          nodeId,
          exitDescription,
          lastLogLine,
          ...(failure === undefined ? {} : { failure }),
        });
      },
    });
    for (const { id } of this.cluster.nodes) {
      const log = createWriteStream(join(logDirectory, `${id}.log`), { flags: 'a' });
      log.on('error', (error) => options.onLogError(error));
      this.logStreamByNode.set(id, log);
    }
    this.nodes = this.cluster.nodes.map((node) => ({ ...node, syncLogDirectory: syncLogDirectory(node.id) }));
    for (const node of this.nodes) mkdirSync(node.syncLogDirectory, { recursive: true, mode: 0o700 });
    this.memberChurn = new MemberChurn({
      nodes: this.nodes,
      tls: this.tls,
      advertisedAddress: (nodeId) => links.addressSeenBy(wildcardDialerId, nodeId),
      start: (nodeId) => this.start(nodeId),
      kill: (nodeId) => this.kill(nodeId),
    });
    this.clusterRestore = new ClusterRestore({
      nodes: this.nodes,
      tls: this.tls,
      backupPath: join(directory, 'last.backup'),
    });
  }

  private proxyFlags(): string[] {
    const { advertisesProxyAddresses, links } = this.options;
    if (!advertisesProxyAddresses) return [];
    return [
      '--chaos-proxies',
      this.nodes.map(({ id }) => `${id}=${links.addressSeenBy(sharedProgramDialerId, id)}`).join(),
    ];
  }

  private advertisedAddress(nodeId: string): string {
    return this.nodes.find(({ id }) => id === nodeId)?.address ?? '';
  }

  /** The TLS files for clients. */
  get tls(): LocalCluster['tls'] {
    return this.cluster.tls;
  }

  start(nodeId: string): void {
    this.cluster.start(nodeId);
  }

  async kill(nodeId: string): Promise<void> {
    await this.cluster.kill(nodeId);
  }

  async stop(nodeId: string): Promise<void> {
    await this.cluster.stop(nodeId);
  }

  signal(nodeId: string, signal: 'SIGSTOP' | 'SIGCONT'): void {
    if (signal === 'SIGSTOP') this.pausedNodes.add(nodeId);
    else this.pausedNodes.delete(nodeId);
    const pids = [...this.pausedNodes].map((id) => this.cluster.pid(id)).filter((pid) => pid !== undefined);
    for (const load of this.loadProcesses) load.send({ kind: 'paused', pids });
    this.cluster.signal(nodeId, signal);
  }

  isRunning(nodeId: string): boolean {
    return this.cluster.isRunning(nodeId);
  }

  pid(nodeId: string): number | undefined {
    return this.cluster.pid(nodeId);
  }

  async renewCertificates(rotatesCa: boolean, pauseMs: number, signal: AbortSignal): Promise<string | undefined> {
    const { certificates } = this.options;
    if (certificates === undefined || this.isRenewingCertificates) return undefined;
    this.isRenewingCertificates = true;
    const directory = join(this.cluster.directory, defaultCertDirectory);
    const steps = rotatesCa ? 3 : 1;
    try {
      for (let step = 1; step <= steps; step++) {
        const before = new Map(this.certificateLoadCountByNode);
        if (rotatesCa) certificates.rotateCa(directory);
        else certificates.renewAll(directory);
        while (!signal.aborted && !this.haveReloadedCertificates(before)) await abortableSleep(pollMs, signal);
        if (signal.aborted) return undefined;
        if (step < steps) await abortableSleep(pauseMs, signal);
      }
    } finally {
      this.isRenewingCertificates = false;
    }
    return rotatesCa ? 'CA rotated in three steps' : 'all certificates renewed';
  }

  /**
   * Whether every running node has reloaded its certificates since `before`. A stopped node loads them at
   * startup.
   */
  private haveReloadedCertificates(before: ReadonlyMap<string, number>): boolean {
    return this.nodes.every(({ id }) => {
      return !this.cluster.isRunning(id) || (this.certificateLoadCountByNode.get(id) ?? 0) > (before.get(id) ?? 0);
    });
  }

  removeNode(nodeId: string, removalKind: RemovalKind): Promise<void> {
    return this.memberChurn.removeNode(nodeId, removalKind);
  }

  join(nodeId: string): Promise<void> {
    return this.memberChurn.join(nodeId);
  }

  get nonVoters(): string[] {
    return this.memberChurn.nonVoters;
  }

  saveBackup(signal: AbortSignal): Promise<number | undefined> {
    return this.clusterRestore.saveBackup(signal);
  }

  async backUpNewestNode(nodeIds: readonly string[]): Promise<{ nodeId: string; revision: number }> {
    await this.terminateAll();
    return this.clusterRestore.saveNewestBackup(nodeIds);
  }

  private async terminateAll(): Promise<void> {
    // Cancel the joins first, because they keep restarting their nodes.
    this.memberChurn.abandonJoins();
    await Promise.all(this.nodes.map(({ id }) => this.kill(id)));
  }

  async destroyAll(): Promise<void> {
    await this.terminateAll();
    for (const node of this.nodes) removeData(node);
  }

  async restore(): Promise<void> {
    this.clusterRestore.beginRestore();
    await Promise.all(this.nodes.map(({ id }) => this.memberChurn.join(id)));
  }

  async stopAll(): Promise<void> {
    await this.memberChurn.stop();
    await this.cluster.stopAll();
    try {
      // The log has the addresses of proxies, which are gone when `kvorum dev` opens the kept data.
      this.cluster.relocate();
    } catch (error) {
      this.options.onLogError(error as Error);
    }
    await Promise.all([...this.logStreamByNode.values()].map((log) => new Promise<void>((done) => log.end(done))));
  }

  /** Handles a node's log line by its event kind, never by its message text. */
  private handleLogLine(nodeId: string, line: string): void {
    const record = parseLogRecord(line) ?? {};
    this.options.scenario?.onNodeEvent(nodeId, record);
    const { event, code, isOutOfSpace, leaderId, term } = record;
    if (event === ('damageFound' satisfies NodeEventKind)) this.options.onCorruptionDetected(nodeId);
    const isReading =
      event === ('certificatesRead' satisfies NodeEventKind) || event === ('nodeStarted' satisfies NodeEventKind);
    if (isReading) this.certificateLoadCountByNode.set(nodeId, (this.certificateLoadCountByNode.get(nodeId) ?? 0) + 1);
    if (event === ('leaderChanged' satisfies NodeEventKind)) {
      // A replacement member's ID is its name plus a suffix, such as `n3.1f0c77ab`.
      const leader = typeof leaderId === 'string' ? leaderId.replace(/\..*/, '') : undefined;
      this.options.onLeaderChanged(nodeId, leader, Number(term));
    }
    if (event !== ('nodeFailed' satisfies NodeEventKind)) return;
    this.failureByNode.set(nodeId, { code: String(code), isOutOfSpace: isOutOfSpace === true });
  }

  private writeNodeLog(nodeId: string, line: string): void {
    const log = this.logStreamByNode.get(nodeId);
    if (log?.destroyed === false) log.write(`${line}\n`);
  }

  /** Like `launchLoad`. The load process also resumes paused nodes if this process dies. */
  launchLoad(onReport: (report: LoadReport) => void): LoadProcess {
    const load = launchLoad(onReport);
    this.loadProcesses.add(load);
    return load;
  }
}

/** Starts a load process, which exits when its IPC channel closes. */
export function launchLoad(onReport: (report: LoadReport) => void): LoadProcess {
  const child = spawn(process.execPath, [cliScriptPath, loadCommandName], {
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    detached: usesProcessGroups,
  });
  const kill = (): void => void child.kill('SIGKILL');
  process.on('exit', kill);
  const exitPromise = new Promise<LoadExit>((resolve) => {
    const end = (isCleanExit: boolean, exitDescription: string): void => {
      process.off('exit', kill);
      resolve({ isCleanExit, exitDescription });
    };
    // The channel may close after the process exits. Wait for it, so that all reports are received first.
    const channelClosed = new Promise((closed) => child.once('disconnect', closed));
    child.once('exit', (code, signal) => {
      void channelClosed.then(() => end(code === 0, signal ?? `code ${code}`));
    });
    child.once('error', (error) => {
      if (child.pid === undefined) end(false, error.message);
    });
  });
  child.on('message', (message) => {
    if (!isWatchMessage(message)) onReport(message as LoadReport);
  });
  return {
    send: (command) => {
      if (child.connected) child.send(command, () => undefined);
    },
    exitPromise,
    kill,
  };
}
