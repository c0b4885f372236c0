// Runs a `ServerNode` in a real process: locks the data directory, opens the stores and sockets, and closes
// everything in order. This is the boundary between promises and the node's callback-based code.

import { resolve as resolvePath } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { Clock, Disk, Entropy, EventReporter, Timers } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import type { AccessChange } from '../kv/access/model.js';
import { currentFormatSupport } from '../kv/format-level.js';
import { rejectLegacyDirectory } from '../legacy/directory.js';
import { lockDataDirectory, type DirectoryLock } from '../storage/data-dir/lock.js';
import { makePrivateDirectory } from '../storage/data-dir/permissions.js';
import { LevelStoreManager } from '../storage/leveldb/stores.js';
import { DescriptorReserve, spareDescriptorCount } from '../storage/disk/descriptors.js';
import { NodeDisk } from '../storage/disk/node-disk.js';
import { withSyncTracking } from '../storage/disk/sync-tracking.js';
import type { TransportLimits } from '../transport/limits.js';
import type { Member } from '../wire/clients/responses.js';
import { scrubTopic } from '../wire/clients/scrubs.js';
import type { LocalStatus } from '../wire/clients/status.js';
import { isNodeId, nodeIdRuleText } from '../wire/node-id.js';
import { encodeInitialAccess } from '../wire/commands/access.js';
import { checkFitsBootstrap, checkInitialAccess } from './access/initial-access.js';
import { denyAccessUntilConfirmed } from './access/never-open.js';
import { createJwtVerifier, type JwtVerifier } from './access/jwt-verifier.js';
import { createPasswordHasher } from './access/low-priority-hasher.js';
import { findAddressProblem } from './config/address.js';
import type { AuditConfig } from './config/audit.js';
import { checkBackupSchedule, type BackupConfig } from './config/backup.js';
import type { ClusterConfig } from './config/cluster-file.js';
import { withClusterDefaults, type ClusterOptions } from './config/cluster-options.js';
import { etcdListenAddress } from './config/etcd.js';
import { changedSettings, type NodeConfig } from './config/node-config.js';
import { createNodeBackupScheduler } from './backup/node-scheduler.js';
import type { RestorePlan } from '../kv/backup/types.js';
import type { NodeWarning } from '../wire/clients/warnings.js';
import { checkNoUnfinishedRestore } from './backup/restore-marker.js';
import { checkMayRestore, restoreNode } from './backup/restore-node.js';
import { Listeners, loadTls, type ListenerOptions, type LoadedTls } from './listeners.js';
import { guardTimers } from './error-boundary.js';
import type { NodeEvent } from './events.js';
import { EventCounts } from './observability/event-counts.js';
import { computeAddressState, saveAddressState } from './cluster/address-record.js';
import { readClusterRecord, type ClusterRecord } from './cluster/cluster-record.js';
import { ClusterView } from './cluster/cluster-view.js';
import { findOwnEtcdEndpoint } from './cluster/etcd-addresses.js';
import { JoinAddressCheck } from './cluster/join-addresses.js';
import { createOtherClusterDetector } from './cluster/node-other-clusters.js';
import { joinCluster, readLocalMember, type JoinOptions } from './lifecycle/join.js';
import { checkKeepsSettings, saveStartRecord } from './lifecycle/start-record.js';
import { checkWorkingDirectory, recordWorkingDirectory } from './lifecycle/working-directory.js';
import { AnonymousLeaseRevoker } from './access/anonymous-leases.js';
import { AuditLog } from './observability/audit-log.js';
import { openAuditOutput } from './observability/audit-output.js';
import { createRoutes } from './observability/http.js';
import type { LogLevel } from './observability/logger.js';
import { Metrics, type MetricSource } from './observability/metrics.js';
import { NodeLog } from './observability/node-log.js';
import { isPriority, priorityRuleText } from './config/priority.js';
import { ServerNode, type NodeOptions } from './node.js';
import { eventLoopTimes, systemClock, systemEntropy, systemTimers } from './platform.js';
import { createNodeScrubber } from './scrub/node-scrubber.js';
import { readCgroupMemoryLimit } from './config/cgroup.js';
import { createClientMemoryCheck } from './resources/client-memory.js';
import { planDescriptors, type DescriptorPlan } from './resources/descriptor-plan.js';
import { readOpenFileLimit } from './resources/open-files.js';
import { beginStandaloneCall } from './resources/storage-calls.js';
import { fitToDataDirectory } from './space/volume.js';
import { createLimitMonitor, listConnections } from './usage/node-limits.js';
import { packageVersion } from './version.js';
import { toWarnings } from './warnings.js';

/** Options of `startServer`. */
export interface ServerOptions {
  /** The id of this node in `cluster`. */
  readonly nodeId: string;
  /**
   * All members and the settings of this node: the result of `loadClusterFile` or `parseClusterConfig`, or
   * `{ members, node }` built by hand.
   */
  readonly cluster: ClusterOptions;
  /**
   * This node's data directory, created if missing. Only one process can use it at a time. Make it absolute unless
   * `cluster` comes from `loadClusterFile`: only then does the node notice that the working directory has changed.
   */
  readonly dataDirectory: string;
  /** The host:port to bind. Default: the member's `listen` in the cluster file, or else its address. */
  readonly listen?: string;
  /** The host:port for health checks without TLS. Default: the member's `health` in the cluster file. */
  readonly health?: string;
  /**
   * This member's priority for leadership, a whole number from 0 to 1,000. The leader hands over to an available voter
   * of higher priority. Default: the member's `priority` in the cluster file, or else 0.
   */
  readonly priority?: number | undefined;
  /** Allows a non-loopback address without TLS. Default: `false`. */
  readonly insecure?: boolean;
  /**
   * Which member addresses to use if the node cannot determine whether `cluster` or its log is newer. Default:
   * the log, but a start whose `cluster` changes every address rejects with `CONFIG`.
   */
  readonly addresses?: 'file' | 'logged' | undefined;
  /**
   * Serves even if a cluster that was restored from this cluster's data runs at a member's address. Default:
   * the start then fails with `IDENTITY`.
   */
  readonly ignoreRestoredCluster?: boolean | undefined;
  /** Joins an existing cluster. Ignored if the data directory already belongs to a member. */
  readonly join?: JoinOptions | undefined;
  /**
   * The addresses (host:port) through which the node was told to join. A member stops with `IDENTITY` if another cluster
   * responds at one of them soon after the start.
   */
  readonly joinAddresses?: readonly string[] | undefined;
  /**
   * Lets a member start without the TLS, scheduled backups, audit log or longer history of its last start. Default: the
   * start rejects with `CONFIG`, unless the setting was removed from the same cluster file.
   */
  readonly dropSettings?: boolean | undefined;
  /** Only for `kvorum start`: the node was given initial access, whose file a member does not read. @internal */
  readonly hasInitialAccess?: boolean | undefined;
  /**
   * A backup to restore. It starts a new cluster, which adds the other members of `cluster`, and accepts writes
   * once a majority has the data. The start rejects with `CONFIG` if the data directory belongs to a member or
   * `nodeId` is not the smallest id in `cluster`.
   */
  readonly restore?: AsyncIterable<Uint8Array> | undefined;
  /** Lets `restore` be a salvaged backup, which is incomplete. Default: `false`. */
  readonly acceptDataLoss?: boolean | undefined;
  /** Only for `kvorum start`, which verifies the backup first: the moment and revisions of `restore`. @internal */
  readonly restorePlan?: RestorePlan | undefined;
  /** Overrides the settings of scheduled backups in `cluster`, one by one. */
  readonly backup?: BackupConfig | undefined;
  /**
   * Once the cluster has a quorum, writes a root token that is valid for one hour to `recovery.token` in the data
   * directory. Does nothing while access control is off. Default: `false`.
   */
  readonly recoverAccess?: boolean | undefined;
  /** The passphrase of the node's private key, if it is encrypted. */
  readonly passphrase?: string | undefined;
  /** The minimum level of log lines written to stderr. Default: `info`. */
  readonly logLevel?: LogLevel;
  /**
   * Overrides the audit settings of `cluster`. If neither has any, the `logLevel` `silent` turns the audit log
   * off.
   */
  readonly audit?: AuditConfig | undefined;
  /**
   * Wraps the node's disk access, for example to inject faults. Does not affect the LevelDB store. A wrapped file
   * without `writeIfSmall` receives all writes of the log through `write`.
   */
  readonly wrapDisk?: (disk: Disk) => Disk;
  /** Only for `kvorum chaos`: the directory where the node records how far each file is synced. */
  readonly chaosFolder?: string;
  /** Only for `kvorum chaos`: by node name, the addresses that clients are given. @internal */
  readonly clientProxies?: ReadonlyMap<string, string> | undefined;
  /** Only for `kvorum dev`: by member id, the addresses that are dialed in place of the members' own. @internal */
  readonly peerProxies?: ReadonlyMap<string, string> | undefined;
}

/** The options after the defaults of `cluster` are filled in. */
interface ResolvedOptions extends ServerOptions {
  /** The roles, users and tokens of a cluster that starts closed. */
  readonly accessChanges: readonly AccessChange[] | undefined;
  readonly cluster: ClusterConfig;
}

/** A node that `startServer` has started. */
export interface RunningServer {
  /** The advertised host:port for peers, clients and HTTP. */
  readonly address: string;
  /** The bound host:port. */
  readonly listen: string;
  /**
   * Resolves when the node has stopped: with `undefined` after `stop`, otherwise with the fatal error. Never
   * rejects. An unusable data directory is also reported here, soon after the start: `IDENTITY` (it belongs
   * to another node or cluster), `FORMAT` (written by newer software), `DIVERGED` (its history differs from
   * the other members'), `CORRUPT` or `DISK`.
   */
  readonly stopped: Promise<Error | undefined>;
  /**
   * Waits up to 4 s for the HTTP and etcd requests in flight, then transfers leadership, flushes the applied state and
   * closes the node. Idempotent.
   */
  stop(): Promise<void>;
  /** The node's current local status. */
  status(): LocalStatus;
  /** Snapshot bytes received, for the progress display of `kvorum start`. @internal */
  snapshotBytes(): number;
  /** How far the arriving snapshot is, for the same display. @internal */
  snapshotProgress(): ServerNode['snapshotStats']['progress'];
  /**
   * Reloads the certificates, and adopts the member addresses of the configuration that `read` returns. Other
   * changed settings are logged and take effect at the next start. An invalid configuration is logged and
   * changes nothing; it does not throw.
   */
  reload(read: () => ClusterOptions): void;
}

/** The parts of a node that is about to listen, for the services above it. */
export interface NodeParts {
  readonly node: ServerNode;
  readonly env: { readonly clock: Clock; readonly timers: Timers; readonly entropy: Entropy };
  readonly listeners: Listeners;
  readonly metrics: Metrics;
  /** The options, with the defaults of `cluster` filled in. */
  readonly options: ServerOptions & { readonly cluster: ClusterConfig };
  readonly report: EventReporter<NodeEvent>;
}

/** Adds services to a node. They are stopped after the node, and before its listeners close. */
export type MountServices = (parts: NodeParts) => MountedServices;

interface MountedServices extends Stoppable {
  /** Called at the start of a graceful stop, while the node still serves. Ends the requests that have no end of their own. */
  beginDrain?(): void;
}

interface Stoppable {
  stop(): void | Promise<void>;
}

const systemEnv = {
  clock: systemClock,
  timers: systemTimers,
  entropy: systemEntropy,
  requestClock: systemClock,
  eventLoopTimes,
};

/** Shutdown logs a warning after waiting this long for the disk. */
const slowDiskThresholdMs = 5_000;

/** Starts a node with the services that `mountServices` adds. The options and errors are those of `startServer`. */
export async function startNode(
  given: ServerOptions,
  mountServices: MountServices,
  accessChanges?: readonly AccessChange[],
): Promise<RunningServer> {
  const options: ResolvedOptions = {
    ...given,
    accessChanges,
    hasInitialAccess: accessChanges !== undefined || given.hasInitialAccess,
    priority: resolvePriority(given),
    cluster: withClusterDefaults(given.cluster),
  };
  const { nodeId, cluster, insecure: isInsecure = false, passphrase } = options;
  const { address } = requireOwnMember(options);
  // Check this first, because taking the lock writes to the directory.
  rejectLegacyDirectory(options.dataDirectory);
  if (options.restore !== undefined) checkMayRestore(nodeId, cluster.members);
  if ((options.restore ?? options.join) === undefined)
    checkWorkingDirectory(options.dataDirectory, nodeId, cluster.file);
  // Reject invalid settings before anything is opened.
  await checkBackupSchedule(options.backup, cluster.backup);
  if (accessChanges !== undefined) checkInitialAccess(accessChanges, cluster);
  if (accessChanges !== undefined && (options.restore ?? options.join) === undefined)
    checkFitsBootstrap(accessChanges, nodeId, cluster);
  const listenAddress = resolveListenAddress(options, address);
  const healthAddress = options.health ?? cluster.healthOf?.get(nodeId);
  const extraListenAddress = etcdListenAddress(cluster.etcd, listenAddress);
  const listenerOptions = {
    nodeId,
    listenAddress,
    extraListenAddress,
    healthAddress,
    tls: cluster.tls,
    passphrase,
    isInsecure,
  };
  const tls = loadTls(listenerOptions);
  const log = new NodeLog(options.logLevel ?? 'info', options.nodeId);
  let audit: AuditLog | undefined;
  try {
    const jwtVerifier = await loadJwtVerifier(cluster, log.report);
    const plan = allocateDescriptors(options.cluster, log.report);
    makePrivateDirectory(options.dataDirectory, log.report);
    audit = openAuditLog(options);
    return await startInDirectory(options, { address, listenerOptions, tls, jwtVerifier, mountServices }, plan, {
      log,
      audit,
    });
  } catch (error) {
    await audit?.stop();
    await log.end();
    throw error;
  }
}

async function loadJwtVerifier(
  { jwt, tls }: ClusterConfig,
  report: EventReporter<NodeEvent>,
): Promise<JwtVerifier | undefined> {
  if (jwt === undefined) return undefined;
  return createJwtVerifier({ config: jwt, certificateClusterName: tls?.cluster, clock: systemClock, report });
}

/** Opens the audit log, unless it is off. Throws `CONFIG` if the audit file cannot be opened. */
function openAuditLog({ audit, cluster, logLevel, nodeId, dataDirectory }: ResolvedOptions): AuditLog | undefined {
  const level = audit?.level ?? cluster.audit?.level;
  const file = audit?.file ?? cluster.audit?.file;
  if (logLevel === 'silent' && level === undefined && file === undefined) return undefined;
  const output = openAuditOutput(file === undefined ? undefined : resolvePath(dataDirectory, file));
  return new AuditLog({ ...systemEnv, level: level ?? 'denied', nodeId, output });
}

interface NodeLogs {
  readonly log: NodeLog;
  readonly audit: AuditLog | undefined;
}

/** Divides the process's file descriptors and logs the result. Throws `CONFIG`. */
function allocateDescriptors({ members, node }: ClusterConfig, report: EventReporter<NodeEvent>): DescriptorPlan {
  const openFiles = readOpenFileLimit();
  const plan = planDescriptors({
    openFiles,
    peerCount: members.length - 1,
    clientsMax: node.limits.clientsMax,
  });
  const { clientsMax, unauthenticatedMax, reservedCount } = plan;
  const { limit, source: limitFrom } = openFiles;
  const isWhole = clientsMax === node.limits.clientsMax;
  report({
    kind: 'descriptorsPlanned',
    clientsMax,
    isWhole,
    strangersMax: unauthenticatedMax,
    reserved: reservedCount,
    limit,
    limitFrom,
  });
  return plan;
}

/** The node's addresses and TLS policy, and what is served there. */
interface ServingOptions {
  /** The advertised address. */
  readonly address: string;
  readonly listenerOptions: ListenerOptions;
  readonly tls: LoadedTls | undefined;
  readonly jwtVerifier: JwtVerifier | undefined;
  readonly mountServices: MountServices;
}

async function startInDirectory(
  given: ResolvedOptions,
  { address, listenerOptions, tls, jwtVerifier, mountServices }: ServingOptions,
  plan: DescriptorPlan,
  logs: NodeLogs,
): Promise<RunningServer> {
  const { dataDirectory } = given;
  const config = await fitToDataDirectory(given.cluster.node, dataDirectory);
  const options = { ...given, cluster: { ...given.cluster, node: config } };
  const { listenAddress } = listenerOptions;
  const events = new EventCounts();
  const report = createEventReporter(events, logs.log);
  let shed = (): void => undefined;
  const directory = await openDataDir(options, plan, report, () => shed());
  const member = await prepareMember(directory, options, address, report);
  const limits = transportLimits(plan, options.cluster);
  const isAccessEnabled = (): boolean => node.access.isEnabled === true;
  const listeners = new Listeners(listenerOptions, tls, { limits, report, routes: () => routes, isAccessEnabled });
  const { network } = listeners;
  shed = () => network.freeDescriptors();
  const { promise: ended, resolve: onStopped } = Promise.withResolvers<Error | undefined>();
  const checks = createBackgroundChecks(options, member, listeners, directory, () => node, report);
  const { scrubber, pendingRepair, otherClusters, joinAddresses, limitMonitor } = checks;
  const node: ServerNode = new ServerNode({
    env: { ...systemEnv, disk: applyDiskWrappers(directory, options), network, report: logs.log.report },
    events,
    ...staticNodeOptions(options),
    warnings: () => [...listeners.warnings, ...findings(jwtVerifier?.warning, backups?.stats.failure, checks)],
    listConnections: () => listConnections(network),
    avoidsLeading: () => pendingRepair.warning !== '',
    onReplicaStarted: () => pendingRepair.onReplicaStarted(),
    otherClusterWarning: () => otherClusters.otherClusterWarning,
    accessObserver: logs.audit?.observer,
    jwtAuthenticator: jwtVerifier,
    hashPassword: createPasswordHasher(report),
    nodeId: member.view.nodeId,
    view: member.view,
    config,
    stores: directory.stores,
    topics: { [scrubTopic]: scrubber },
    onStopped,
  });
  const backups = createNodeBackupScheduler(node, options, report);
  const metrics = createMetrics(node, listeners, logs, { ...checks, backups }, config);
  const routes = createRoutes(node, metrics, options.cluster.etcd?.enabled !== false, () => otherClusters.lineagePage);
  const leases = createAnonymousLeaseRevoker(listenerOptions, directory, node, report);
  const env = { ...systemEnv, timers: createServiceTimers(node) };
  const mounted = mountServices({ node, env, listeners, metrics, options, report });
  const close = (): Promise<Error | undefined> =>
    closeAll([metrics, jwtVerifier, leases, ...Object.values(checks), backups, mounted], listeners, directory, report);
  network.setHandler(node.networkHandler);
  const listening = otherClusters.checkBeforeStart(config.raft.electionTimeoutMsMin).then(() => listeners.listen());
  await listening.catch((error: unknown) => abortStart(error, close, report));
  for (const each of [node, otherClusters, joinAddresses, scrubber, backups, limitMonitor]) each?.start();
  jwtVerifier?.start(env.timers);
  const stopped = ended.then((error) => closeAndFlushLogs(error, close, logs));
  report({ kind: 'nodeStarted', address, listen: listenAddress, dataDirectory });
  return {
    address,
    listen: listenAddress,
    stopped,
    stop: runOnce(() => stopNode(node, listeners, mounted, backups, stopped)),
    ...statsAccessors(node),
    reload: (read) => {
      listeners.certificates?.reloadAndReport();
      const cluster = reload({ ...given, listen: listenAddress }, node, directory.disk, read, report);
      if (cluster?.tls?.clients === 'required') leases.warnBeforeRestart();
    },
  };
}

/** The options of a node that depend only on its configuration and process. */
function staticNodeOptions(
  options: ResolvedOptions,
): Pick<
  NodeOptions,
  | 'priority'
  | 'peerProxies'
  | 'clusterName'
  | 'certificateClusterName'
  | 'initialAccess'
  | 'hasInitialAccess'
  | 'formatSupport'
  | 'version'
  | 'pid'
  | 'etcdEndpoint'
  | 'countsUsers'
  | 'name'
> {
  const { cluster, accessChanges, peerProxies, priority } = options;
  const own = requireOwnMember(options);
  return {
    peerProxies,
    priority,
    name: options.nodeId,
    countsUsers: cluster.metrics?.users,
    clusterName: cluster.name,
    certificateClusterName: cluster.tls?.cluster,
    initialAccess: accessChanges && encodeInitialAccess(accessChanges),
    hasInitialAccess: options.hasInitialAccess,
    formatSupport: currentFormatSupport,
    version: packageVersion,
    pid: process.pid,
    etcdEndpoint: findOwnEtcdEndpoint(cluster.etcd, own, resolveListenAddress(options, own.address)),
  };
}

/** The warnings about what the background work has found, in this process or an earlier one. */
function findings(
  jwtKeysWarning: string | undefined,
  backupFailure: string | undefined,
  { pendingRepair, otherClusters, limitMonitor }: ReturnType<typeof createBackgroundChecks>,
): NodeWarning[] {
  return [
    ...toWarnings('jwtKeys', jwtKeysWarning),
    ...toWarnings('backupFailed', backupFailure),
    ...toWarnings('pendingRepair', pendingRepair.warning),
    ...toWarnings('superseded', otherClusters.supersededWarning),
    ...limitMonitor.warnings,
  ];
}

/** The background checks of the node's data, its members' addresses and its limits. */
function createBackgroundChecks(
  { dataDirectory, cluster, ignoreRestoredCluster = false, joinAddresses = [] }: ResolvedOptions,
  { view, record }: PreparedMember,
  { network }: Listeners,
  { disk }: DataDir,
  node: () => ServerNode,
  report: EventReporter<NodeEvent>,
) {
  const shared = { node, view, disk, report, fetchPage: network.fetchFromPeer.bind(network) };
  return {
    ...createNodeScrubber({ ...shared, dataDirectory, config: cluster.node }),
    otherClusters: createOtherClusterDetector({ ...shared, record, ignoresRestoredCluster: ignoreRestoredCluster }),
    joinAddresses: new JoinAddressCheck({
      timers: systemTimers,
      addresses: joinAddresses,
      lineage: record?.bootstrap,
      fetchPage: shared.fetchPage,
      fail: (error) => node().abort(error),
    }),
    limitMonitor: createLimitMonitor(node, network, cluster.node.limits.streamsMax, report),
  };
}

/**
 * Timers for the services beside the node. An error in a callback stops the node instead of reaching the host
 * process. Unlike the node's own timers they still fire after it has stopped, while the services close.
 */
function createServiceTimers(node: ServerNode): Timers {
  return guardTimers(systemTimers, (run) => {
    try {
      run();
    } catch (error) {
      node.abort(error instanceof Error ? error : new Error(String(error)));
    }
  });
}

function statsAccessors(node: ServerNode): Pick<RunningServer, 'status' | 'snapshotBytes' | 'snapshotProgress'> {
  return {
    status: () => node.status(),
    snapshotBytes: () => node.snapshotStats.bytesReceived,
    snapshotProgress: () => node.snapshotStats.progress,
  };
}

function runOnce(run: () => Promise<void>): () => Promise<void> {
  let running: Promise<void> | undefined;
  return () => (running ??= run());
}

async function stopNode(
  node: ServerNode,
  { network }: Listeners,
  mounted: MountedServices,
  backups: Stoppable | undefined,
  stopped: Promise<unknown>,
): Promise<void> {
  // A scheduled backup is aborted first. Otherwise the stopping node would fail it, which raises an alert.
  const backupEnded = backups?.stop();
  // The node stays a full member meanwhile, because the APIs need it for the results of their requests.
  node.beginDrain();
  await network.drain(() => mounted.beginDrain?.());
  node.stop(() => undefined);
  await Promise.all([backupEnded, stopped]);
}

function applyDiskWrappers(
  { disk, descriptors }: DataDir,
  { chaosFolder, wrapDisk = (own) => own }: ServerOptions,
): Disk {
  return wrapDisk(chaosFolder === undefined ? disk : withSyncTracking(disk, chaosFolder, descriptors));
}

/** Counts and logs events from outside the `ServerNode`, which counts its own. */
function createEventReporter(events: EventCounts, log: NodeLog): EventReporter<NodeEvent> {
  return (event) => {
    events.record(event);
    log.report(event);
  };
}

/** Closes everything after a failed start and rethrows the error. */
async function abortStart(
  error: unknown,
  close: () => Promise<Error | undefined>,
  report: EventReporter<NodeEvent>,
): Promise<never> {
  const closeError = await close();
  if (closeError !== undefined) report({ kind: 'folderNotClosed', error: closeError.message });
  throw error;
}

function createMetrics(
  node: ServerNode,
  listeners: Listeners,
  { log, audit }: NodeLogs,
  jobs: Pick<MetricSource, 'scrubber' | 'pendingRepair' | 'otherClusters' | 'backups' | 'limitMonitor'>,
  { raft, history }: NodeConfig,
): Metrics {
  return new Metrics({
    node,
    listeners,
    ...jobs,
    audit,
    clock: systemClock,
    timers: createServiceTimers(node),
    electionTimeoutMs: raft.electionTimeoutMsMin,
    historyKeepMs: history.keepMs,
    version: packageVersion,
    lostLogLineCount: () => log.lostLineCount,
  });
}

function createAnonymousLeaseRevoker(
  { tls }: ListenerOptions,
  { disk }: DataDir,
  node: ServerNode,
  report: EventReporter<NodeEvent>,
): AnonymousLeaseRevoker {
  const allowsAnonymous = tls?.clients !== 'required';
  return new AnonymousLeaseRevoker({
    timers: createServiceTimers(node),
    entropy: systemEntropy,
    report,
    disk,
    node,
    allowsAnonymous,
  });
}

/** Closes everything and flushes the log, then resolves with the error that stopped the node, if any. */
async function closeAndFlushLogs(
  error: Error | undefined,
  close: () => Promise<Error | undefined>,
  { log, audit }: NodeLogs,
): Promise<Error | undefined> {
  const closeError = await close();
  await audit?.stop();
  await log.end();
  return error ?? closeError;
}

/** Resolves with the error if closing failed. */
async function closeAll(
  services: readonly (Stoppable | undefined)[],
  listeners: Listeners,
  directory: DataDir,
  report: EventReporter<NodeEvent>,
): Promise<Error | undefined> {
  try {
    for (const each of services) await each?.stop();
    await listeners.close();
    await closeDataDir(directory, report);
    return undefined;
  } catch (error) {
    return error as Error;
  }
}

function transportLimits(
  plan: DescriptorPlan,
  { node: { limits }, memoryClientsMax }: ClusterConfig,
): Partial<TransportLimits> {
  const { clientsMax, memberLinksMax, unauthenticatedMax } = plan;
  const addressClientsMax = Math.max(1, Math.floor((clientsMax * limits.addressClientsPercent) / 100));
  const { bufferedBytesMax } = limits;
  const hasMemoryForClient =
    memoryClientsMax === undefined ? undefined : createClientMemoryCheck(memoryClientsMax, readCgroupMemoryLimit());
  return {
    clientsMax,
    addressClientsMax,
    hasMemoryForClient,
    membersMax: memberLinksMax,
    unauthenticatedMax,
    bufferedBytesMax,
  };
}

interface DataDir {
  readonly descriptors: DescriptorReserve;
  readonly lock: DirectoryLock;
  readonly disk: NodeDisk;
  readonly stores: LevelStoreManager;
}

/** `freeDescriptors` closes connections to free descriptors for files. */
async function openDataDir(
  { dataDirectory, cluster }: ResolvedOptions,
  plan: DescriptorPlan,
  report: EventReporter<NodeEvent>,
  freeDescriptors: () => void,
): Promise<DataDir> {
  const descriptors = new DescriptorReserve({ report, spareCount: spareDescriptorCount, freeDescriptors });
  // Taking the lock is the first call that syncs, so a start on a hung disk waits here.
  const timing = { ...systemEnv, report, hungAfterMs: cluster.node.raft.diskHungMs };
  const endCall = beginStandaloneCall(timing, 'opening of', 'the lock of the data directory');
  try {
    const lock = await lockDataDirectory(dataDirectory, descriptors).finally(endCall);
    const disk = new NodeDisk(dataDirectory, undefined, descriptors);
    const stores = new LevelStoreManager(dataDirectory, {
      descriptors,
      filesMax: plan.storeFilesMax,
      onFullVerification: (store) => report({ kind: 'storeVerificationStarted', store }),
    });
    return { lock, disk, stores, descriptors };
  } catch (error) {
    descriptors.close();
    throw error;
  }
}

interface PreparedMember {
  readonly view: ClusterView;
  /** `undefined` if the node belongs to no cluster yet. */
  readonly record: ClusterRecord | undefined;
}

/** Restores or joins if requested, and adopts the cluster file's addresses. Closes the directory on failure. */
async function prepareMember(
  directory: DataDir,
  options: ResolvedOptions,
  address: string,
  report: EventReporter<NodeEvent>,
): Promise<PreparedMember> {
  const { disk, stores } = directory;
  const { nodeId: name, join, restore: backup, restorePlan, acceptDataLoss, accessChanges } = options;
  const { cluster, addresses, clientProxies } = options;
  try {
    const before = readLocalMember(disk);
    // A restore refuses the directory of a member, which is the more useful error.
    const record = backup === undefined ? before?.record : undefined;
    const state = computeAddressState(disk, record, cluster.fileMembers ?? cluster.members, addresses, address);
    // A start on another node's directory fails later, and must change nothing in it.
    if (before === undefined || (before.name === name && backup === undefined)) {
      if (before !== undefined) checkKeepsSettings(disk, options);
      if (options.hasInitialAccess === true) denyAccessUntilConfirmed(disk);
      saveStartRecord(disk, options);
      recordWorkingDirectory(options.dataDirectory, name, cluster.file);
    }
    if (backup !== undefined) {
      const otherMemberIds = cluster.members.map(({ nodeId }) => nodeId).filter((nodeId) => nodeId !== name);
      const leasedKeyCounts = await restoreNode({
        disk,
        stores,
        entropy: systemEntropy,
        nodeId: name,
        address,
        otherMemberIds,
        backup,
        acceptDataLoss,
        initialAccess: accessChanges,
        plan: restorePlan,
      });
      report({ kind: 'backupRestored', ...leasedKeyCounts });
    }
    checkNoUnfinishedRestore(disk);
    if (join !== undefined && readLocalMember(disk) === undefined) {
      const own = { address, formatLevelMax: currentFormatSupport.formatLevelMax };
      await joinCluster({ disk, entropy: systemEntropy, name }, own, join);
    }
    const local = readLocalMember(disk);
    // The start of another node on this directory fails later, and its file must not count as an edit.
    if ((local?.name ?? name) === name) saveAddressState(disk, state);
    for (const entry of state.undecided ?? []) {
      report({ kind: 'addressUndecided', member: entry.nodeId, listed: entry.address });
    }
    for (const member of state.unconfirmed ?? []) report({ kind: 'memberUnconfirmed', member });
    const save = saveAddressState.bind(undefined, disk);
    const view = new ClusterView(local?.nodeId ?? name, cluster.members, name, clientProxies, { state, save });
    return { view, record: local?.record };
  } catch (error) {
    await closeDataDir(directory, report);
    throw error;
  }
}

/** The lock is released last, when none of this node's I/O can still reach the disk. */
async function closeDataDir({ stores, disk, lock }: DataDir, report: EventReporter<NodeEvent>): Promise<void> {
  const stuck = setTimeout(() => report({ kind: 'diskUnanswered' }), slowDiskThresholdMs);
  try {
    await stores.closeAll();
  } finally {
    await disk.closeAll();
    clearTimeout(stuck);
    await lock.release();
  }
}

function requireOwnMember({ nodeId, cluster }: ServerOptions): Member {
  if (!isNodeId(nodeId)) {
    throw new KvorumError('CONFIG', `${JSON.stringify(nodeId)} is not a valid node id: it must be ${nodeIdRuleText}`);
  }
  const members: unknown = cluster.members;
  if (!Array.isArray(members) || !members.some((member: Partial<Member> | null) => member?.nodeId !== undefined)) {
    throw new KvorumError(
      'CONFIG',
      "cluster lists no member with a nodeId; create it with loadClusterFile(path), or with parseClusterConfig({ members: [{ id: 'n1', address: '127.0.0.1:7401' }] }, 'my config')",
    );
  }
  const own = cluster.members.find((member) => member.nodeId === nodeId);
  if (own !== undefined) return own;
  const known = cluster.members.map((member) => member.nodeId).join(', ');
  throw new KvorumError('CONFIG', `node ${nodeId} is not in the cluster file, which lists ${known}`);
}

function resolvePriority({ priority, nodeId, cluster }: ServerOptions): number {
  const resolved = priority ?? cluster.priorityOf?.get(nodeId) ?? 0;
  if (isPriority(resolved)) return resolved;
  throw new KvorumError('CONFIG', `priority must be ${priorityRuleText}, not ${JSON.stringify(resolved)}`);
}

function resolveListenAddress({ listen, nodeId, cluster }: ResolvedOptions, address: string): string {
  const fault = listen === undefined ? undefined : findAddressProblem(listen);
  if (fault !== undefined) throw new KvorumError('CONFIG', `listen ${fault}, not ${JSON.stringify(listen)}`);
  return listen ?? cluster.listenOf.get(nodeId) ?? address;
}

/** Returns the reloaded configuration, or `undefined` if it is invalid. */
function reload(
  started: ResolvedOptions,
  node: ServerNode,
  disk: Disk,
  read: () => ClusterOptions,
  report: EventReporter<NodeEvent>,
): ClusterConfig | undefined {
  try {
    const cluster = withClusterDefaults(read());
    const file = cluster.fileMembers ?? cluster.members;
    node.updateMemberAddresses(
      cluster.members,
      computeAddressState(disk, readClusterRecord(disk), file, started.addresses),
    );
    const settings = changedSettings(started.cluster.node, cluster.node);
    const own = requireOwnMember({ ...started, cluster });
    if (cluster.listenOf.get(started.nodeId) !== started.cluster.listenOf.get(started.nodeId)) settings.push('listen');
    else if (started.listen === requireOwnMember(started).address && own.address !== started.listen)
      settings.push('address');
    if (cluster.healthOf?.get(started.nodeId) !== started.cluster.healthOf?.get(started.nodeId))
      settings.push('health');
    if (cluster.priorityOf?.get(started.nodeId) !== started.cluster.priorityOf?.get(started.nodeId))
      settings.push('priority');
    if (cluster.name !== started.cluster.name) settings.push('name');
    if (!isDeepStrictEqual(cluster.tls, started.cluster.tls)) settings.push('tls');
    if (!isDeepStrictEqual(cluster.http, started.cluster.http)) settings.push('http');
    if (!isDeepStrictEqual(cluster.etcd, started.cluster.etcd)) settings.push('etcd');
    if (!isDeepStrictEqual(cluster.jwt, started.cluster.jwt)) settings.push('jwt');
    if (!isDeepStrictEqual(cluster.metrics, started.cluster.metrics)) settings.push('metrics');
    if (!isDeepStrictEqual(cluster.audit, started.cluster.audit)) settings.push('audit');
    if (!isDeepStrictEqual(cluster.backup, started.cluster.backup)) settings.push('backup');
    report({ kind: 'clusterFileRead' });
    if (settings.length > 0) report({ kind: 'settingsNeedRestart', settings });
    return cluster;
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    report({ kind: 'clusterFileRefused', error: error.message });
    return undefined;
  }
}
