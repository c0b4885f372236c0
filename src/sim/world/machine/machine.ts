// One machine of the virtual cluster: a persistent disk and store, and the production node that runs on them.
// It starts the node, applies crashes and other faults, and reports any exit that the injected faults do not
// explain.

import type { NodeId } from '../../../base/env.js';
import { KvorumError } from '../../../base/errors.js';
import type { FormatSupport } from '../../../kv/format-level.js';
import type { StoreRecord } from '../../../kv/store.js';
import type { Configuration } from '../../../raft/types.js';
import type { NodeConfig } from '../../../server/config/node-config.js';
import type { NodeEvent, NodeEventKind, ServerEnv } from '../../../server/events.js';
import type { RestoredStore } from '../../../server/backup/restore.js';
import type { StreamTopics } from '../../../server/api/streams.js';
import { ClusterView } from '../../../server/cluster/cluster-view.js';
import { blockingHasher } from '../../../server/access/password-hashers.js';
import { ServerNode } from '../../../server/node.js';
import { EventLog } from '../../../server/observability/event-log.js';
import type { Member } from '../../../wire/clients/responses.js';
import type { Violations } from '../../checkers/violations.js';
import { hashUint32, deriveStreamId } from '../hash-rng.js';
import { outcomeByCorruptionKind } from '../../plan/fault-rules.js';
import { type CrashFault, type CrashPhase, type CorruptionFault, crashLoopFault } from '../../plan/faults.js';
import { corruptDisk, hasCorruptedRecord, type CorruptedRecord } from './corruption.js';
import { clearDiskFaults } from './disk-faults.js';
import type { MachinePlan, Plan } from '../../plan/plan.js';
import type { CounterName } from '../../run/coverage.js';
import type { ScheduledEvent, Scheduler } from '../scheduler.js';
import { type DiskCrash, VirtualDisk } from '../disk/disk.js';
import type { VirtualDirectories } from '../disk/directories.js';
import { virtualClusterName, type VirtualNetwork } from '../network/network.js';
import { type LogSink, type ResumeOrder, VirtualProcess, createVirtualLogger } from './process.js';
import { buildNodeConfig } from './config.js';
import { classifyExit } from './expected-exits.js';
import { isNonRetryable, ensureJoined, type JoiningProcess, type JoinArguments } from './joining.js';
import { restoreFrom, type BootstrapOptions } from './restoring.js';
import { futureFormatLevel, formatSupportAtLevel } from './versions.js';
import { VirtualStores, type RemovedRecord } from '../disk/stores.js';

/** What a machine needs from the simulation. */
export interface MachineContext {
  readonly scheduler: Scheduler;
  readonly network: VirtualNetwork;
  readonly violations: Violations;
  /** The founding members. */
  readonly initialMembers: readonly Member[];
  readonly plan: Plan;
  /** The stream topics that the nodes serve. */
  readonly topics: StreamTopics;
  readonly log: LogSink;
  /** Reports that a process started with support for levels up to `formatLevelMax`. */
  onProcessStarted(machine: Machine, formatLevelMax: number): void;
  /** The highest format level of any state or entry so far. */
  highestFormatLevel(): number;
  /** Reports that an injected fault altered the machine's state. */
  onStateAlteredByFault(machine: Machine): void;
  /** Whether an injected fault may have lost committed entries. */
  mayHaveLostCommits(): boolean;
  /** Reports that a cluster is about to start from a restored store. */
  onStoreRestored(store: RestoredStore): void;
  /** Whether the node's removal is committed. */
  isRemoved(nodeId: NodeId): boolean;
  /** Reports a node event. */
  onNodeEvent(machine: Machine, event: NodeEvent): void;
  countCoverage(name: CounterName): void;
}

interface DiskCopy {
  readonly disk: VirtualDirectories;
  readonly stores: ReturnType<VirtualStores['copy']>;
  /** The node's term and vote at the time of the copy. */
  readonly termAndVote: string;
}

/** The event that starts each phase that a crash can target. */
const startEventByCrashPhase: Readonly<Record<CrashPhase, NodeEventKind>> = {
  install: 'snapshotArrived',
  recovery: 'repairBegins',
  // The node's own snapshot has reached a peer, which is about to install it.
  delivery: 'snapshotDelivered',
};

/** The delay before a node that exited by itself is restarted. */
const restartAfterExitMs = 700;
/**
 * The maximum number of times that a removed node is restarted. This models an operator who is unaware of the
 * removal.
 */
const restartsAfterRemovalMax = 2;

/** A process's identity, and the members that it knows before reading its disk. */
interface NodeIdentity {
  readonly nodeId: NodeId;
  /** The name recorded in its data directory. */
  readonly name: string;
  readonly members: readonly Member[];
}

export class Machine {
  readonly name: string;
  /** Its node's member id, which may differ from `name` after a join. */
  nodeId: NodeId;
  readonly ordinal: number;
  readonly disk: VirtualDisk;
  readonly stores: VirtualStores;
  /** The number of starts so far. */
  incarnation = 0;
  process: VirtualProcess | undefined;
  node: ServerNode | undefined;
  /** The Raft configuration that its node had when it last stopped, with its log index. */
  lastMembership: { readonly configuration: Configuration; readonly index: number } | undefined;
  private readonly context: MachineContext;
  private readonly plan: MachinePlan;
  private readonly config: NodeConfig;
  /** The machine's addresses, newest first. */
  private readonly addresses: string[];
  private wallOffsetMs: number;
  hasWallClockJumped = false;
  private formatSupport: FormatSupport;
  private startEvent: ScheduledEvent | undefined;
  /**
   * For a mid-event crash, the number of effects (writes, syncs, messages and so on) still allowed before the
   * crash.
   */
  private sideEffectsUntilCrash = 0;
  /** Whether this process was asked to shut down gracefully. */
  private isStopping = false;
  private midEventCrash: CrashFault | undefined;
  /** A crash that waits for the node to enter a phase. */
  private crashAwaitingPhase: CrashFault | undefined;
  /** A crash loop: the crash, and the number of effects that each of the next starts is allowed. */
  private crashLoop: { readonly fault: CrashFault; readonly nextStarts: number[] } | undefined;
  private diskCopy: DiskCopy | undefined;
  /** Whether its disk was corrupted or rolled back. */
  private wasCorrupted = false;
  /**
   * Whether the node has yet to recover log entries or store records that corruption destroyed, even if it
   * has not detected the corruption.
   */
  hasLostAckedData = false;
  /** Whether its data may conflict with its peers' data or with its own acknowledgements. */
  private mayDiverge = false;
  /** Whether the node lost its disk, and therefore its identity. */
  isWiped = false;
  /** The corrupted records in its store, with their original values. Corruption is detected on read. */
  readonly corruptedRecords: CorruptedRecord[] = [];
  /** Whether it has stopped permanently and is never restarted. */
  isPermanentlyDown = false;
  /** Whether its latest exit since being wiped was caused by a disk error. */
  didExitOnDiskError = false;
  /** Whether it has ever been a member of a bootstrapped cluster. */
  wasMember = false;
  /** Its join arguments; `undefined` for a founding member or an idle spare. */
  private joinArguments: JoinArguments | undefined;
  private hasJoined = false;
  /** `undefined` unless its node is a founding member. */
  private bootstrapOptions: BootstrapOptions | undefined;
  /** How often its node has exited because it was removed. */
  private exitsAfterRemovalCount = 0;

  constructor(context: MachineContext, plan: MachinePlan, ordinal: number, address: string) {
    const { scheduler } = context;
    const { seed, disk, store } = context.plan;
    this.context = context;
    this.plan = plan;
    this.name = plan.name;
    this.nodeId = plan.name;
    const { initialMembers } = context;
    if (initialMembers.some(({ nodeId }) => nodeId === plan.name)) this.bootstrapOptions = { members: initialMembers };
    this.ordinal = ordinal;
    this.addresses = [address];
    this.wallOffsetMs = plan.wallOffsetMs;
    this.config = buildNodeConfig(context.plan.knobs, plan.snapshotLogEntriesMax);
    this.formatSupport = formatSupportAtLevel(plan.formatLevelMax);
    this.disk = new VirtualDisk(scheduler, seed, plan.name, disk);
    this.stores = new VirtualStores(scheduler, seed, plan.name, store);
    this.disk.beforeSideEffect = () => this.beforeSideEffect();
    this.stores.beforeSideEffect = () => this.beforeSideEffect();
  }

  get isUp(): boolean {
    return this.process !== undefined;
  }

  /** The records in the node's store, ascending; empty while it is down. */
  records(): StoreRecord[] {
    return this.node === undefined ? [] : this.stores.records(this.node.storeName);
  }

  /** All history records that compaction has removed from its stores. */
  removedHistory(): Iterable<RemovedRecord> {
    return this.stores.removedHistory();
  }

  /** Schedules a start. With `Infinity` the node stays down until it is started explicitly. */
  scheduleStart(delayMs: number): void {
    if (this.startEvent !== undefined) this.startEvent.cancelled = true;
    if (delayMs === Infinity) return;
    this.startEvent = this.context.scheduler.schedule(delayMs * 1000, 'fault', undefined, () => this.start());
  }

  /** Starts the node from its disk and store, unless it is already running. */
  start(): void {
    if (this.startEvent !== undefined) this.startEvent.cancelled = true;
    this.startEvent = undefined;
    if (this.process !== undefined || this.isPermanentlyDown || this.isSpare) return;
    const { scheduler, plan } = this.context;
    this.incarnation++;
    const process = new VirtualProcess(scheduler, {
      ...this.plan,
      ordinal: this.ordinal,
      wallOffsetMs: this.wallOffsetMs,
      // A restarted process has another monotonic clock.
      clockStartMs: this.plan.clockStartMs + 7_919 * this.incarnation,
      seed: hashUint32(plan.seed, deriveStreamId(`process ${this.name}`), this.incarnation),
    });
    if (this.joinArguments !== undefined) this.startJoining(process, this.joinArguments);
    else if (this.bootstrapOptions !== undefined) this.startAsInitialMember(process, this.bootstrapOptions);
  }

  /** Its current address. */
  get address(): string {
    return this.addresses[0] ?? '';
  }

  /** Whether the machine is idle until a node joins from it. */
  get isSpare(): boolean {
    return this.bootstrapOptions === undefined && this.joinArguments === undefined;
  }

  /** Whether its node is trying to join, and has been neither accepted nor rejected. */
  get isJoining(): boolean {
    return this.joinArguments !== undefined && !this.hasJoined && !this.isPermanentlyDown;
  }

  /** Whether its node is a member, or was one until its removal. */
  get isMember(): boolean {
    return this.joinArguments === undefined ? this.wasMember : this.hasJoined;
  }

  /**
   * Wipes the disk and starts a new node that joins the cluster. Returns false, and does nothing, if the
   * machine hosts a member.
   */
  join(order: JoinArguments): boolean {
    if (!this.isSpare && !this.isPermanentlyDown && !this.context.isRemoved(this.nodeId)) return false;
    this.wipe();
    this.joinArguments = order;
    // Its certificate is issued for the node's name.
    const { plan, network } = this.context;
    const identity = { cluster: virtualClusterName, kind: 'node', name: order.name } as const;
    if (plan.knobs.certificates === true) network.identityByHost.set(this.name, identity);
    this.context.log(this.name, 'world', `will join as node ${order.name}`, {});
    this.scheduleStart(0);
    return true;
  }

  /** Wipes the machine and makes it a founding member of a new cluster. */
  resetAsInitialMember(founding: BootstrapOptions): void {
    this.wipe();
    this.joinArguments = undefined;
    this.wasMember = false;
    this.bootstrapOptions = founding;
    this.scheduleStart(0);
  }

  /** Stops the node, wipes the disk and resets the fault state. */
  private wipe(): void {
    this.takeDown({ kind: 'kill' });
    corruptDisk('wipe', 0, this.disk, this.stores);
    this.diskCopy = undefined;
    this.lastMembership = undefined;
    this.isPermanentlyDown = false;
    this.isWiped = false;
    this.hasJoined = false;
    this.wasCorrupted = false;
    this.hasLostAckedData = false;
    this.exitsAfterRemovalCount = 0;
  }

  /** Adds an address, which the node advertises from its next start. */
  moveTo(address: string): void {
    this.context.network.addAlias(this.address, address);
    this.addresses.unshift(address);
  }

  /** Makes the old addresses unreachable for peers, once they all know the new one. */
  closeOldAddressesToPeers(): void {
    for (const address of this.addresses.slice(1)) this.context.network.closeToPeers(address);
  }

  private startJoining(process: VirtualProcess, order: JoinArguments): void {
    const { context, address, formatSupport } = this;
    this.process = process;
    const joining: JoiningProcess = {
      process,
      disk: this.disk.attach(process),
      network: context.network,
      localNode: { address, formatLevelMax: formatSupport.formatLevelMax },
      onJoined: ({ nodeId, name }) => {
        if (!this.hasJoined) context.countCoverage('node joined');
        this.hasJoined = true;
        this.startNode(process, { nodeId, name, members: [{ nodeId: name, address }] });
      },
      onRejected: (error) => {
        context.log(this.name, 'world', `failed to join: ${error.message}`, {});
        context.countCoverage(isNonRetryable(error) ? 'join refused' : 'join tried again');
        this.isPermanentlyDown = isNonRetryable(error);
        this.takeDownAfterEvent(process, 'kill');
      },
      onFailed: (error) => this.onStopped(process, formatSupport, error),
    };
    ensureJoined(joining, order);
  }

  private startAsInitialMember(process: VirtualProcess, { members, backup, issuedRevision }: BootstrapOptions): void {
    const { name, address, context, formatSupport } = this;
    const run = (): void => this.startNode(process, { nodeId: name, name, members });
    if (backup === undefined) return run();
    this.process = process;
    restoreFrom(backup, {
      process,
      disk: this.disk.attach(process),
      stores: this.stores.attach(process),
      formatSupport,
      localMember: { nodeId: name, address },
      members,
      issuedRevision,
      onRestored: (store) => context.onStoreRestored(store),
      onDone: run,
      onFailed: (error) => this.onStopped(process, formatSupport, error),
    });
  }

  private startNode(process: VirtualProcess, { nodeId, name, members }: NodeIdentity): void {
    const { network, plan, log } = this.context;
    this.nodeId = nodeId;
    const nodeNetwork = network.attachNode(
      process,
      this.address,
      () => node.networkHandler,
      () => this.beforeSideEffect(),
    );
    for (const former of this.addresses.slice(1)) network.addAlias(this.address, former);
    const { clock, timers } = process;
    const eventLog = new EventLog({ logger: createVirtualLogger(this.name, log), clock, timers });
    const env: ServerEnv = {
      clock,
      timers,
      entropy: process.entropy,
      disk: this.disk.attach(process),
      network: nodeNetwork,
      eventLoopTimes: () => process.eventLoopTimes(plan.knobs.saturatedUntilMs),
      report: (event) => {
        eventLog.write(event);
        this.onEvent(event);
      },
    };
    // The installed software can be replaced while this process still runs.
    const { formatSupport } = this;
    const node: ServerNode = new ServerNode({
      env,
      nodeId,
      name,
      view: new ClusterView(nodeId, members, name),
      config: this.config,
      stores: this.stores.attach(process),
      topics: this.context.topics,
      certificateClusterName: plan.knobs.certificates === true ? virtualClusterName : undefined,
      priority: this.plan.priority,
      hashPassword: blockingHasher,
      formatSupport,
      version: 'simulated',
      pid: this.incarnation,
      onStopped: (error) => this.onStopped(process, formatSupport, error),
    });
    this.process = process;
    this.node = node;
    log(this.name, 'world', `starts (incarnation ${this.incarnation})`, {});
    this.context.onProcessStarted(this, this.formatSupport.formatLevelMax);
    const again = this.crashLoop?.nextStarts.shift();
    if (again === undefined) this.crashLoop = undefined;
    else if (this.crashLoop !== undefined) this.armCrash(this.crashLoop.fault, again);
    node.start();
  }

  /** Applies a crash fault, either now or when its phase and effect count are reached. */
  crash(fault: CrashFault): void {
    if (this.process === undefined) return;
    const { nextStarts } = fault;
    if (nextStarts !== undefined) this.crashLoop = { fault: crashLoopFault(fault), nextStarts: [...nextStarts] };
    if (fault.during !== undefined) this.crashAwaitingPhase = fault;
    else if (fault.afterEffects === 0) this.crashNow(fault);
    else this.armCrash(fault, fault.afterEffects);
  }

  /**
   * Stops the machine, corrupts its disk and restarts it. Does nothing before it has been a member, when it
   * has no data.
   */
  corrupt({ damage: corrupt, position, downMs }: CorruptionFault): void {
    if (!this.wasMember || this.isWiped) return;
    // In some runs peers are not notified, and still receive the old process's messages in flight.
    this.takeDown({ kind: 'kill' }, Math.floor(position * 64) % 2 === 1);
    const done = corruptDisk(corrupt, position, this.disk, this.stores);
    this.context.log(this.name, 'world', done?.description ?? 'there is nothing to corrupt', {});
    if (done !== undefined) {
      this.wasCorrupted = true;
      this.hasLostAckedData = true;
      this.context.countCoverage(`damage: ${corrupt}`);
    }
    if (done !== undefined && corrupt === 'otherState') {
      this.mayDiverge = true;
      this.context.onStateAlteredByFault(this);
    }
    if (done?.corruptedRecord !== undefined) this.corruptedRecords.push(done.corruptedRecord);
    this.isWiped = outcomeByCorruptionKind[corrupt] === 'stops';
    this.didExitOnDiskError = false;
    this.scheduleStart(downMs);
  }

  /** Saves a copy of the disk for `rollBack`. */
  saveDiskCopy(): void {
    if (!this.wasMember) return;
    this.diskCopy = { disk: this.disk.copy(), stores: this.stores.copy(), termAndVote: this.termAndVote };
  }

  /** Whether its term and vote are unchanged since `saveDiskCopy`, so that a rollback loses only entries. */
  get isHardStateUnchanged(): boolean {
    return this.node?.raft !== undefined && this.diskCopy?.termAndVote === this.termAndVote;
  }

  private get termAndVote(): string {
    return `${this.node?.raft?.currentTerm} ${this.node?.raft?.votedFor}`;
  }

  /** Restarts the machine on the disk saved by `saveDiskCopy`. Returns false if there is no copy. */
  rollBack(downMs: number): boolean {
    const { diskCopy } = this;
    if (diskCopy === undefined || this.isWiped) return false;
    this.takeDown({ kind: 'kill' });
    this.disk.restore(diskCopy.disk);
    this.stores.restore(diskCopy.stores);
    this.diskCopy = undefined;
    this.wasCorrupted = true;
    this.mayDiverge = true;
    this.context.log(this.name, 'world', 'its disk is rolled back', {});
    this.context.countCoverage('rolled back');
    this.scheduleStart(downMs);
    return true;
  }

  /** Takes the machine down permanently. */
  destroy(): void {
    this.isPermanentlyDown = true;
    this.scheduleStart(Infinity);
    this.takeDown({ kind: 'power', unsynced: 'none', entries: 'none' });
    this.context.log(this.name, 'world', 'is down permanently', {});
  }

  /** Call after each event of the machine. Completes a crash that happened during the event. */
  afterEvent(): void {
    if (this.node?.raft !== undefined) {
      this.wasMember = true;
      if (this.isWiped)
        this.context.violations.add('identity', this.name, 'rejoined the cluster although its disk was wiped');
    }
    if (this.process?.isCrashing === true && this.midEventCrash !== undefined) this.crashNow(this.midEventCrash);
  }

  restart(downMs: number): void {
    const { process, node } = this;
    if (process?.state !== 'running' || node === undefined) return;
    this.context.log(this.name, 'world', 'is asked to stop', {});
    this.isStopping = true;
    node.stop(() => {
      if (this.process !== process) return;
      this.takeDown({ kind: 'kill' });
      this.context.countCoverage('stopped in order');
      this.scheduleStart(downMs);
    });
  }

  /** Restarts the machine with software that supports levels up to `formatLevelMax`. */
  replaceSoftware(formatLevelMax: number, downMs: number): void {
    this.formatSupport = formatSupportAtLevel(formatLevelMax);
    this.context.log(this.name, 'world', `switches to a version that supports format level ${formatLevelMax}`, {});
    if (this.isUp) this.restart(downMs);
    else this.scheduleStart(downMs);
  }

  /** In a mixed-version run, switches to the newest version. */
  private upgradeSoftware(): void {
    const isOld = this.plan.formatLevelMax !== undefined && this.formatSupport.formatLevelMax < futureFormatLevel;
    if (!isOld) return;
    this.formatSupport = formatSupportAtLevel(futureFormatLevel);
    this.takeDown({ kind: 'kill' });
  }

  pause(): void {
    this.context.log(this.name, 'world', 'is paused', {});
    this.process?.pause();
  }

  resume(order: ResumeOrder): void {
    this.context.log(this.name, 'world', `resumes, ${order}`, {});
    this.process?.resume(order);
  }

  jumpWallClock(byMs: number): void {
    this.hasWallClockJumped = true;
    this.wallOffsetMs += byMs;
    if (this.process !== undefined) this.process.wallOffsetMs = this.wallOffsetMs;
  }

  /** Takes effect in the running node, from its next tick. Only a node without peers bears a longer interval. */
  setHeartbeatInterval(heartbeatIntervalMs: number): void {
    Object.assign(this.config.raft, { heartbeatIntervalMs });
  }

  /** Takes effect in the running node, from its next batch of progress notifications for watches. */
  setProgressBatchCount(progressBatchCount: number): void {
    Object.assign(this.config, { progressBatchCount });
  }

  /** Adds `byUs` of CPU time to each event; 0 restores the normal cost. */
  slowDownCpu(byUs: number): void {
    if (this.process !== undefined) this.process.eventCostUs = this.plan.eventCostUs + byUs;
  }

  /** Clears all of the machine's faults and makes sure that the node runs. */
  heal(): void {
    this.midEventCrash = undefined;
    this.crashAwaitingPhase = undefined;
    this.crashLoop = undefined;
    clearDiskFaults(this.disk, this.stores);
    this.slowDownCpu(0);
    this.resume('messagesFirst');
    this.upgradeSoftware();
    this.start();
  }

  private crashNow(fault: CrashFault): void {
    const { machine, unsynced, entries, downMs } = fault;
    this.context.log(this.name, 'world', machine === 'kill' ? 'is killed' : 'loses power', {
      unsynced,
      entries,
    });
    this.context.countCoverage(fault.afterEffects > 0 ? `${machine} midway` : machine);
    if (this.node?.raft === undefined) this.context.countCoverage('crash during start');
    if (fault.during !== undefined) this.context.countCoverage(`crash during ${fault.during}`);
    this.takeDown(machine === 'kill' ? { kind: 'kill' } : { kind: 'power', unsynced, entries });
    this.scheduleStart(downMs);
  }

  private onStopped(process: VirtualProcess, software: FormatSupport, error: Error | undefined): void {
    if (!process.canCauseSideEffects || this.process !== process || error === undefined) return;
    const { context, isWiped } = this;
    const exitReason = classifyExit(error, {
      isSoftwareTooOld: software.formatLevelMax < context.highestFormatLevel(),
      isWiped,
      isRemoved: context.isRemoved(this.nodeId),
      hasCorruptedRecord: this.corruptedRecords.length > 0,
      mayDiverge: this.mayDiverge || context.mayHaveLostCommits(),
      isStopping: this.isStopping,
    });
    if (exitReason === 'as removed') this.exitsAfterRemovalCount++;
    if (exitReason === 'without its identity' || this.exitsAfterRemovalCount > restartsAfterRemovalMax)
      this.isPermanentlyDown = true;
    this.didExitOnDiskError = KvorumError.is(error, 'DISK');
    if (exitReason === undefined) context.violations.add('unexpectedStop', this.name, error.stack ?? error.message);
    context.countCoverage(`stopped ${exitReason ?? 'by an error'}`);
    // After a failed sync the kernel may have dropped dirty pages. Assume the worst case, that it dropped
    // all.
    this.takeDownAfterEvent(process, exitReason === undefined ? 'kill' : 'power');
  }

  /**
   * Ends the process when the current event ends, and suppresses its output until then. For use within that
   * event.
   */
  private takeDownAfterEvent(process: VirtualProcess, machine: 'power' | 'kill'): void {
    process.isCrashing = true;
    const fates = { unsynced: 'none', entries: 'all', afterEffects: 0 } as const;
    const fault = { kind: 'crash', atMs: 0, node: this.ordinal, downMs: restartAfterExitMs } as const;
    this.midEventCrash = { ...fault, machine, ...fates };
  }

  /**
   * With `isSilent`, peers do not see the connections close, as after a power loss. It does not affect the
   * disk.
   */
  private takeDown(crash: DiskCrash, isSilent = crash.kind === 'power'): void {
    const { process } = this;
    if (process === undefined) return;
    this.midEventCrash = undefined;
    this.isStopping = false;
    process.kill();
    for (const former of this.addresses.slice(1)) this.context.network.stopListening(former);
    this.context.network.detach(process, this.address, isSilent ? 'power' : 'kill');
    this.disk.crash(crash);
    this.stores.crash();
    this.process = undefined;
    const raft = this.node?.raft;
    if (raft !== undefined) this.lastMembership = { configuration: raft.configuration, index: raft.configurationIndex };
    this.node = undefined;
  }

  private armCrash(fault: CrashFault, afterEffects: number): void {
    this.midEventCrash = fault;
    this.sideEffectsUntilCrash = afterEffects;
  }

  private onEvent(event: NodeEvent): void {
    this.context.onNodeEvent(this, event);
    // A repair of the log keeps the store, with any corruption that is still undetected.
    if (event.kind === 'votesAgain') this.hasLostAckedData = hasCorruptedRecord(this.records(), this.corruptedRecords);
    if (event.kind === 'damageFound' && !this.wasCorrupted) {
      // A crash alone must never cost a member its log. Report the violation here, because the repair that
      // follows would hide the bug.
      const { message } = event.damage;
      this.context.violations.add(
        'falseDamage',
        this.name,
        `reported corruption although none was injected: ${message}`,
      );
    }
    // The node survives a failed assertion in the source of a stream, but it is still a bug.
    if (event.kind === 'streamFailed')
      this.context.violations.add('unexpectedStop', this.name, `a stream of ${event.topic} failed: ${event.reason}`);
    const fault = this.crashAwaitingPhase;
    if (fault?.during === undefined || startEventByCrashPhase[fault.during] !== event.kind) return;
    this.crashAwaitingPhase = undefined;
    this.armCrash(fault, fault.afterEffects);
  }

  private beforeSideEffect(): void {
    if (this.midEventCrash === undefined || this.process === undefined || this.process.isCrashing) return;
    this.sideEffectsUntilCrash--;
    if (this.sideEffectsUntilCrash < 0) this.process.isCrashing = true;
  }
}
