// The outer shell of a node in a process: lock the data folder, open store and sockets, run a `ServerNode`,
// close everything in order. Promises end here.

import { isDeepStrictEqual } from 'node:util';
import type { Disk, Report } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import { thisSoftware } from '../kv/format-level.js';
import { refuseLegacyDirectory } from '../legacy/directory.js';
import { lockDataFolder, type FolderLock } from '../storage/folder/folder-lock.js';
import { makePrivateFolder } from '../storage/folder/modes.js';
import { LevelStores } from '../storage/level/stores.js';
import { Descriptors, spareDescriptors } from '../storage/disk/descriptors.js';
import { NodeDisk } from '../storage/disk/node-disk.js';
import { withSyncNotes } from '../storage/disk/sync-notes.js';
import type { TransportLimits } from '../transport/limits.js';
import type { Member } from '../wire/clients/answers.js';
import { scrubTopic } from '../wire/clients/scrubs.js';
import type { NodeStatus } from '../wire/clients/status.js';
import { isNodeId, nodeIdRule } from '../wire/node-id.js';
import { addressFault } from './config/address.js';
import type { ClusterConfig } from './config/cluster-file.js';
import { completeCluster, type ClusterOptions } from './config/cluster-options.js';
import { changedSettings, type NodeConfig } from './config/node-config.js';
import { checkNoUnfinishedRestore } from './backup/restore-marker.js';
import { checkMayRestore, restoreNode } from './backup/restore-node.js';
import { Entrance, loadTls, type EntranceOptions, type LoadedTls } from './entrance.js';
import type { NodeEvent } from './events.js';
import { EventCounts } from './operate/event-counts.js';
import { ClusterView } from './cluster/cluster-view.js';
import { joinCluster, readOwnFolder, type JoinOptions } from './life/own-folder.js';
import { AnonymousLeases } from './operate/anonymous-leases.js';
import { createRoutes } from './operate/http.js';
import type { LogLevel } from './operate/logger.js';
import { Metrics } from './operate/metrics.js';
import { NodeLog } from './operate/node-log.js';
import { ServerNode } from './node.js';
import { systemClock, systemEntropy, systemTimers } from './platform.js';
import { nodeScrubber } from './scrub/node-scrubber.js';
import type { Scrubber } from './scrub/scrubber.js';
import { planDescriptors, type DescriptorPlan } from './space/descriptor-plan.js';
import { openFilesOfProcess } from './space/open-files.js';
import { packageVersion } from './version.js';

export interface ServerOptions {
  /** Which of the cluster's members this node is. */
  readonly nodeId: string;
  /**
   * All members and the settings of this node: the result of `loadClusterFile` or `parseClusterConfig`, or
   * `{ members, node }` built by hand.
   */
  readonly cluster: ClusterOptions;
  /** This node's own folder, made where it is missing. One process at a time uses it. */
  readonly dataDirectory: string;
  /** Where the node binds, host:port. Default: what the cluster file says, else the member's address. */
  readonly listen?: string;
  /** Where it answers health checks in the open, host:port. Default: what the cluster file says. */
  readonly health?: string;
  /** Listens where others may reach it although nobody has to prove who he is. Default false. */
  readonly insecure?: boolean;
  /**
   * Makes the node a member of a cluster that is there. Without effect once it is one: the data folder is the
   * truth.
   */
  readonly join?: JoinOptions | undefined;
  /**
   * The bytes of a backup: a new cluster begins with them, whose only voter is this node; it takes in the
   * others of `cluster`. The folder must be that of no member, and `nodeId` the smallest id of `cluster`:
   * otherwise the start rejects with `CONFIG`.
   */
  readonly restore?: AsyncIterable<Uint8Array> | undefined;
  /** Of the key of this node, when it is encrypted. */
  readonly passphrase?: string | undefined;
  /** How much is written to stderr. Default `info`. */
  readonly logLevel?: LogLevel;
  /** What stands between the node and its disk; the disk itself when absent. Not under the store. */
  readonly wrapDisk?: (disk: Disk) => Disk;
  /** Only for `kvorum chaos`: the directory where the node records how far each file is synced. */
  readonly chaosFolder?: string;
}

/** The options after the defaults of `cluster` are filled in. */
interface ResolvedOptions extends ServerOptions {
  readonly cluster: ClusterConfig;
}

export interface RunningServer {
  /** host:port of peers, clients and HTTP, as others are told. */
  readonly address: string;
  /** Where it is bound. */
  readonly listen: string;
  /**
   * Resolves when the node has ended: `undefined` after `stop`, otherwise what ended it. That is also how its
   * data is refused, soon after the start: `IDENTITY` (the folder of another node or cluster), `FORMAT` (of
   * newer software), `DIVERGED` (another history than that of the others), `CORRUPT` or `DISK`. Never
   * rejects.
   */
  readonly stopped: Promise<Error | undefined>;
  /** Hands leadership over, writes what was applied and closes. Idempotent. */
  stop(): Promise<void>;
  /** The node as it sees itself now. */
  status(): NodeStatus;
  /**
   * Bytes of snapshots that it has received, for the progress of `kvorum start`.
   * @internal
   */
  snapshotBytes(): number;
  /**
   * Takes the addresses of members from a cluster file that is read again; the rest of it waits for the next
   * start, which an event says. Never throws: a file that cannot be taken changes nothing, which an event
   * says too. Certificates are read again as well.
   */
  reload(read: () => ClusterOptions): void;
}

const systemEnv = { clock: systemClock, timers: systemTimers, entropy: systemEntropy };

/** When it is said that the end of a node waits for its disk. */
const slowDiskMs = 5_000;

/**
 * Starts one node and resolves once it listens; forming the cluster and electing a leader go on from there.
 * Rejects with `CONFIG` (unknown node id, port in use, too few descriptors), `IDENTITY` (the folder is in
 * use) or `DISK` (it cannot be made or locked). What is in the folder is read after that: see `stopped`.
 */
export async function startServer(given: ServerOptions): Promise<RunningServer> {
  const options: ResolvedOptions = { ...given, cluster: completeCluster(given.cluster) };
  const { nodeId, cluster, insecure: isInsecure = false, passphrase } = options;
  const { address } = findMember(options);
  // Before the lock is taken, which writes to the directory.
  refuseLegacyDirectory(options.dataDirectory);
  if (options.restore !== undefined) checkMayRestore(nodeId, cluster.members);
  const listen = listenOf(options, address);
  const health = options.health ?? cluster.healthOf?.get(nodeId);
  const reached = { nodeId, listen, health, tls: cluster.tls, passphrase, isInsecure };
  const tls = loadTls(reached);
  const log = new NodeLog(options.logLevel ?? 'info', options.nodeId);
  try {
    const plan = planOf(options.cluster, log.report);
    makePrivateFolder(options.dataDirectory, log.report);
    return await startInFolder(options, { address, reached, tls }, plan, log);
  } catch (error) {
    await log.end();
    throw error;
  }
}

/** How the descriptors of this process are divided; says so. Throws `CONFIG`. */
function planOf({ members, node }: ClusterConfig, report: Report<NodeEvent>): DescriptorPlan {
  const openFiles = openFilesOfProcess();
  const plan = planDescriptors({
    openFiles,
    otherMembers: members.length - 1,
    clientsMax: node.limits.clientsMax,
  });
  const { clientsMax, strangersMax, reserved } = plan;
  const { limit, source: limitFrom } = openFiles;
  const isWhole = clientsMax === node.limits.clientsMax;
  report({ kind: 'descriptorsPlanned', clientsMax, isWhole, strangersMax, reserved, limit, limitFrom });
  return plan;
}

/** Where the node is. */
interface Place {
  /** As others are told. */
  readonly address: string;
  readonly reached: EntranceOptions;
  readonly tls: LoadedTls | undefined;
}

async function startInFolder(
  options: ResolvedOptions,
  { address, reached, tls }: Place,
  plan: DescriptorPlan,
  log: NodeLog,
): Promise<RunningServer> {
  const { listen } = reached;
  const { nodeId, dataDirectory } = options;
  const { members, node: config } = options.cluster;
  const events = new EventCounts();
  const report = countedReport(events, log);
  let shed = (): void => undefined;
  const folder = await openFolder(dataDirectory, plan, report, () => shed());
  const memberId = await memberIdIn(folder, options, address, report);
  const view = new ClusterView(memberId, members, nodeId);
  const limits = transportLimits(plan, config);
  const entrance = new Entrance(reached, tls, { limits, report, routes: () => routes });
  const { network } = entrance;
  shed = () => network.shed();
  let resolveStopped: (error: Error | undefined) => void = () => undefined;
  const ended = new Promise<Error | undefined>((resolve) => (resolveStopped = resolve));
  const scrubber = nodeScrubber(() => node, dataDirectory, config, report);
  const node: ServerNode = new ServerNode({
    env: { ...systemEnv, disk: wrappedDisk(folder.disk, options), network, report: log.report },
    events,
    clusterName: options.cluster.name,
    certifiedCluster: options.cluster.tls?.cluster,
    trouble: () => entrance.trouble,
    software: thisSoftware,
    nodeId: memberId,
    name: nodeId,
    view,
    config,
    stores: folder.stores,
    topics: { [scrubTopic]: scrubber },
    version: packageVersion,
    pid: process.pid,
    onStopped: (error) => resolveStopped(error),
  });
  const metrics = metricsOf(node, entrance, log, scrubber);
  const routes = createRoutes(node, metrics);
  const leases = anonymousLeasesOf(reached, folder, node, report);
  const close = (): Promise<Error | undefined> =>
    closeAll([metrics, leases, scrubber], entrance, folder, report);
  network.setHandler(node.handler);
  await entrance.listen().catch((error: unknown) => endEarly(error, close, report));
  node.start();
  scrubber.start();
  const stopped = ended.then((error) => afterClose(error, close, log));
  report({ kind: 'nodeStarted', address, listen, dataDirectory });
  return {
    address,
    listen,
    stopped,
    stop: async () => {
      node.stop(() => undefined);
      await stopped;
    },
    status: () => node.status(),
    snapshotBytes: () => node.snapshotFigures.bytesReceived,
    reload: (read) => {
      entrance.certificates?.read();
      const cluster = reload({ ...options, listen }, node, read, report);
      if (cluster?.tls?.clients === 'required') leases.foretell();
    },
  };
}

function wrappedDisk(disk: Disk, { chaosFolder, wrapDisk = (own) => own }: ServerOptions): Disk {
  return wrapDisk(chaosFolder === undefined ? disk : withSyncNotes(disk, chaosFolder));
}

/** Of what is around a node, which counts its own. */
function countedReport(events: EventCounts, log: NodeLog): Report<NodeEvent> {
  return (event) => {
    events.count(event);
    log.report(event);
  };
}

/** Closes what was opened, and throws what was in the way. */
async function endEarly(
  error: unknown,
  close: () => Promise<Error | undefined>,
  report: Report<NodeEvent>,
): Promise<never> {
  const closeError = await close();
  if (closeError !== undefined) report({ kind: 'folderNotClosed', error: closeError.message });
  throw error;
}

function metricsOf(node: ServerNode, entrance: Entrance, log: NodeLog, scrubber: Scrubber): Metrics {
  return new Metrics({
    node,
    entrance,
    scrubber,
    clock: systemClock,
    timers: systemTimers,
    version: packageVersion,
    lostLogLines: () => log.lostLines,
  });
}

function anonymousLeasesOf(
  { tls }: EntranceOptions,
  { disk }: Folder,
  node: ServerNode,
  report: Report<NodeEvent>,
): AnonymousLeases {
  const areLetIn = tls?.clients !== 'required';
  return new AnonymousLeases({
    ...{ timers: systemTimers, entropy: systemEntropy, report, disk, node, areLetIn },
  });
}

/** What ended the node, once all is closed and its log was written. */
async function afterClose(
  error: Error | undefined,
  close: () => Promise<Error | undefined>,
  log: NodeLog,
): Promise<Error | undefined> {
  const closeError = await close();
  await log.end();
  return error ?? closeError;
}

/** Resolves with what went wrong, if anything did. */
async function closeAll(
  watching: readonly { stop(): void }[],
  entrance: Entrance,
  folder: Folder,
  report: Report<NodeEvent>,
): Promise<Error | undefined> {
  for (const each of watching) each.stop();
  try {
    await entrance.close();
    await giveUpFolder(folder, report);
    return undefined;
  } catch (error) {
    return error as Error;
  }
}

function transportLimits(plan: DescriptorPlan, { limits }: NodeConfig): Partial<TransportLimits> {
  const { clientsMax, membersMax, strangersMax } = plan;
  const addressClientsMax = Math.max(1, Math.floor((clientsMax * limits.addressClientsPercent) / 100));
  const { bufferedBytesMax } = limits;
  return { clientsMax, addressClientsMax, membersMax, strangersMax, bufferedBytesMax };
}

interface Folder {
  readonly lock: FolderLock;
  readonly disk: NodeDisk;
  readonly stores: LevelStores;
}

/** `shed`: gives up descriptors of connections, for those that the folder needs. */
async function openFolder(
  dataDirectory: string,
  plan: DescriptorPlan,
  report: Report<NodeEvent>,
  shed: () => void,
): Promise<Folder> {
  const descriptors = new Descriptors({ report, spares: spareDescriptors, shed });
  try {
    const lock = await lockDataFolder(dataDirectory, descriptors);
    const disk = new NodeDisk(dataDirectory, undefined, descriptors);
    const stores = new LevelStores(dataDirectory, { descriptors, filesMax: plan.storeFilesMax });
    return { lock, disk, stores };
  } catch (error) {
    descriptors.close();
    throw error;
  }
}

/**
 * Which member the folder belongs to, after it has joined if it is to. Gives the folder up when that fails.
 */
async function memberIdIn(
  folder: Folder,
  { nodeId: name, join, restore: backup, cluster }: ServerOptions,
  address: string,
  report: Report<NodeEvent>,
): Promise<string> {
  const { disk, stores } = folder;
  try {
    if (backup !== undefined) {
      const others = cluster.members.map(({ nodeId }) => nodeId).filter((nodeId) => nodeId !== name);
      await restoreNode({ disk, stores, entropy: systemEntropy, nodeId: name, address, others, backup });
    }
    checkNoUnfinishedRestore(disk);
    if (join !== undefined && readOwnFolder(disk) === undefined) {
      const own = { address, formatLevelMax: thisSoftware.formatLevelMax };
      await joinCluster({ disk, entropy: systemEntropy, name }, own, join);
    }
    return readOwnFolder(disk)?.nodeId ?? name;
  } catch (error) {
    await giveUpFolder(folder, report);
    throw error;
  }
}

/** The lock goes last: by then nothing of this node's can reach the disk any more. */
async function giveUpFolder({ stores, disk, lock }: Folder, report: Report<NodeEvent>): Promise<void> {
  const stuck = setTimeout(() => report({ kind: 'diskUnanswered' }), slowDiskMs);
  try {
    await stores.closeAll();
  } finally {
    await disk.closeAll();
    clearTimeout(stuck);
    await lock.release();
  }
}

function findMember({ nodeId, cluster }: ServerOptions): Member {
  if (!isNodeId(nodeId)) {
    throw new KvorumError('CONFIG', `${JSON.stringify(nodeId)} is no node id: it must be ${nodeIdRule}`);
  }
  const own = cluster.members.find((member) => member.nodeId === nodeId);
  if (own !== undefined) return own;
  const known = cluster.members.map((member) => member.nodeId).join(', ');
  throw new KvorumError('CONFIG', `node ${nodeId} is not in the cluster file, which lists ${known}`);
}

function listenOf({ listen, nodeId, cluster }: ResolvedOptions, address: string): string {
  const fault = listen === undefined ? undefined : addressFault(listen);
  if (fault !== undefined) throw new KvorumError('CONFIG', `listen ${fault}, not ${JSON.stringify(listen)}`);
  return listen ?? cluster.listenOf.get(nodeId) ?? address;
}

/** Returns what was read; `undefined`: it cannot be taken. */
function reload(
  started: ResolvedOptions,
  node: ServerNode,
  read: () => ClusterOptions,
  report: Report<NodeEvent>,
): ClusterConfig | undefined {
  try {
    const cluster = completeCluster(read());
    node.moveMembers(cluster.members);
    const settings = changedSettings(started.cluster.node, cluster.node);
    const own = findMember({ ...started, cluster });
    if (cluster.listenOf.get(started.nodeId) !== started.cluster.listenOf.get(started.nodeId))
      settings.push('listen');
    else if (started.listen === findMember(started).address && own.address !== started.listen)
      settings.push('address');
    if (cluster.healthOf?.get(started.nodeId) !== started.cluster.healthOf?.get(started.nodeId))
      settings.push('health');
    if (cluster.name !== started.cluster.name) settings.push('name');
    if (!isDeepStrictEqual(cluster.tls, started.cluster.tls)) settings.push('tls');
    report({ kind: 'clusterFileRead' });
    if (settings.length > 0) report({ kind: 'settingsNeedRestart', settings });
    return cluster;
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    report({ kind: 'clusterFileRefused', error: error.message });
    return undefined;
  }
}
