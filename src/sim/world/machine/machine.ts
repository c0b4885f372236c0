// One machine of the virtual cluster: its disk and store, which last, and the production node that runs on
// them, which comes and goes. It starts the node, takes it down in the ways a plan knows, and judges how a
// node ended by itself: a node may stop because its disk failed, never for another reason.

import type { NodeId } from '../../../base/env.js';
import { KvorumError } from '../../../base/errors.js';
import type { Software } from '../../../kv/format-level.js';
import type { StoreRecord } from '../../../kv/store.js';
import type { NodeConfig } from '../../../server/config/node-config.js';
import type { NodeEvent, NodeEventKind, ServerEnv } from '../../../server/events.js';
import type { RestoredStore } from '../../../server/backup/restore.js';
import type { StreamTopics } from '../../../server/front/streams.js';
import { ClusterView } from '../../../server/cluster/cluster-view.js';
import { ServerNode } from '../../../server/node.js';
import { EventLog } from '../../../server/operate/event-log.js';
import type { Member } from '../../../wire/clients/answers.js';
import type { Violations } from '../../checkers/violations.js';
import { roll32, streamOf } from '../dice.js';
import { damageOutcomes } from '../../plan/fault-rules.js';
import { type CrashFault, type CrashPhase, type DamageFault, nextOf } from '../../plan/faults.js';
import { damageDisk, type RottenRecord } from './damage.js';
import { repairDisk } from './disk-faults.js';
import type { MachinePlan, Plan } from '../../plan/plan.js';
import type { CountName } from '../../run/marks.js';
import type { ScheduledEvent, Scheduler } from '../scheduler.js';
import { type DiskCrash, VirtualDisk } from '../disk/disk.js';
import type { VirtualFolders } from '../disk/folders.js';
import { virtualCluster, type VirtualNetwork } from '../network/network.js';
import { type LogSink, type ResumeOrder, VirtualProcess, virtualLogger } from './process.js';
import { nodeConfigOf } from './config.js';
import { endingOf } from './endings.js';
import { isVerdict, joinFrom, type JoiningProcess, type JoinOrder } from './joining.js';
import { restoreFrom, type Founding } from './restoring.js';
import { newerLevel, softwareOf } from './software.js';
import { VirtualStores, type RemovedRecord } from '../disk/stores.js';

/** The world around a machine. */
export interface MachineContext {
  readonly scheduler: Scheduler;
  readonly network: VirtualNetwork;
  readonly violations: Violations;
  /** Who forms the cluster. */
  readonly members: readonly Member[];
  readonly plan: Plan;
  /** What streams of the nodes can be of. */
  readonly topics: StreamTopics;
  readonly log: LogSink;
  /** A process starts with software that knows levels up to this. */
  processStarts(machine: Machine, formatLevelMax: number): void;
  /** Of any state or entry so far. */
  highestLevel(): number;
  /** By a fault of the plan the machine's state is not what its entries make of it. */
  stateChanged(machine: Machine): void;
  /** By a fault of the plan entries that were committed may be gone. */
  isHistoryLost(): boolean;
  /** A cluster is about to begin with the store that a backup gave. */
  restored(store: RestoredStore): void;
  /** Whether an entry that says so was applied somewhere. */
  isRemoved(nodeId: NodeId): boolean;
  /** A node told what happens in it. */
  event(machine: Machine, event: NodeEvent): void;
  count(name: CountName): void;
}

interface OlderDisk {
  readonly disk: VirtualFolders;
  readonly stores: ReturnType<VirtualStores['copy']>;
  /** Term and vote of then, when it had any. */
  readonly promises: string;
}

/** By what a node begins something that a crash may be planned into. */
const phaseBegins: Readonly<Record<CrashPhase, NodeEventKind>> = {
  install: 'snapshotArrived',
  recovery: 'repairBegins',
  // Of its own snapshot, at another node, which is about to put it in place.
  delivery: 'snapshotDelivered',
};

/** After a node stopped by itself, an operator starts it again. */
const operatorDelayMs = 700;
/** Who was removed is started again so often, by somebody who does not know it. */
const vainStartsMax = 2;

/** Which node a process is, and whom it knows before its disk tells it more. */
interface Place {
  readonly nodeId: NodeId;
  /** In its data folder. */
  readonly name: string;
  readonly members: readonly Member[];
}

export class Machine {
  readonly name: string;
  /** Of its node among the members; who joined from here may be called otherwise. */
  nodeId: NodeId;
  readonly ordinal: number;
  readonly disk: VirtualDisk;
  readonly stores: VirtualStores;
  /** Starts so far. */
  incarnation = 0;
  process: VirtualProcess | undefined;
  node: ServerNode | undefined;
  private readonly context: MachineContext;
  private readonly plan: MachinePlan;
  private readonly config: NodeConfig;
  /** Newest first. */
  private readonly addresses: string[];
  private wallOffsetMs: number;
  private software: Software;
  private startEvent: ScheduledEvent | undefined;
  /** A crash in the middle of an event: how many effects are still let through before it. */
  private effectsLeft = 0;
  /** An orderly stop was asked of this process. */
  private isStopping = false;
  private midwayCrash: CrashFault | undefined;
  /** A crash that waits for the node to begin something. */
  private phaseCrash: CrashFault | undefined;
  /** A crash loop: the crash, and before which effect of each of the next starts it comes again. */
  private loop: { readonly fault: CrashFault; readonly nextStarts: number[] } | undefined;
  private olderDisk: OlderDisk | undefined;
  /** Something other than a crash befell its disk. */
  private wasDamaged = false;
  /** … and it does not yet hold again what it had acknowledged, whether it knows that or not. */
  lacksAcknowledged = false;
  /** What it holds may contradict what the others hold, or what it has acknowledged. */
  private mayDiverge = false;
  /** It lost its disk, and with it its identity. */
  isWiped = false;
  /** Records that rotted in its store, as they were written; the rot shows when one is read. */
  readonly rotten: RottenRecord[] = [];
  /** It ended by itself as it must, and is not started again. */
  isGone = false;
  /** Since it was wiped, its disk was why it ended by itself last. */
  isStoppedByDisk = false;
  /** It was a member of a formed cluster once. */
  wasMember = false;
  /** How its node joins, or has joined; `undefined`: it forms the cluster, or nothing runs here. */
  private order: JoinOrder | undefined;
  private hasJoined = false;
  /** `undefined`: its node is none of those with which the cluster begins. */
  private founding: Founding | undefined;
  /** So often its node has stopped because it was removed. */
  private vainStarts = 0;

  constructor(context: MachineContext, plan: MachinePlan, ordinal: number, address: string) {
    const { scheduler } = context;
    const { seed, disk, store } = context.plan;
    this.context = context;
    this.plan = plan;
    this.name = plan.name;
    this.nodeId = plan.name;
    const { members } = context;
    if (members.some(({ nodeId }) => nodeId === plan.name)) this.founding = { members };
    this.ordinal = ordinal;
    this.addresses = [address];
    this.wallOffsetMs = plan.wallOffsetMs;
    this.config = nodeConfigOf(context.plan.knobs, plan.snapshotLogEntriesMax);
    this.software = softwareOf(plan.formatLevelMax);
    this.disk = new VirtualDisk(scheduler, seed, plan.name, disk);
    this.stores = new VirtualStores(scheduler, seed, plan.name, store);
    this.disk.onEffect = () => this.onEffect();
    this.stores.onEffect = () => this.onEffect();
  }

  get isUp(): boolean {
    return this.process !== undefined;
  }

  /** What the node's own store holds, ascending; nothing when it is down. */
  records(): StoreRecord[] {
    return this.node === undefined ? [] : this.stores.records(this.node.storeName);
  }

  /** What its stores ever held of history that compaction has made superfluous. */
  removedHistory(): Iterable<RemovedRecord> {
    return this.stores.removedHistory();
  }

  /** `Infinity`: stays down until somebody starts it. */
  startIn(delayMs: number): void {
    if (this.startEvent !== undefined) this.startEvent.cancelled = true;
    if (delayMs === Infinity) return;
    this.startEvent = this.context.scheduler.schedule(delayMs * 1000, 'fault', undefined, () => this.start());
  }

  /** Starts the node on what the disk and the store hold; without effect when it runs. */
  start(): void {
    if (this.startEvent !== undefined) this.startEvent.cancelled = true;
    this.startEvent = undefined;
    if (this.process !== undefined || this.isGone || this.isSpare) return;
    const { scheduler, plan } = this.context;
    this.incarnation++;
    const process = new VirtualProcess(scheduler, {
      ...this.plan,
      ordinal: this.ordinal,
      wallOffsetMs: this.wallOffsetMs,
      // A restarted process has another monotonic clock.
      clockStartMs: this.plan.clockStartMs + 7_919 * this.incarnation,
      seed: roll32(plan.seed, streamOf(`process ${this.name}`), this.incarnation),
    });
    if (this.order !== undefined) this.enter(process, this.order);
    else if (this.founding !== undefined) this.found(process, this.founding);
  }

  /** Where it is reached. */
  get address(): string {
    return this.addresses[0] ?? '';
  }

  /** Nothing runs here before a node joins. */
  get isSpare(): boolean {
    return this.founding === undefined && this.order === undefined;
  }

  /** Its node is to join, has no answer yet, and was not turned away. */
  get isJoining(): boolean {
    return this.order !== undefined && !this.hasJoined && !this.isGone;
  }

  /** Whether its node has a part in the cluster, or had one before it was removed. */
  get isMember(): boolean {
    return this.order === undefined ? this.wasMember : this.hasJoined;
  }

  /**
   * A node that belongs to no cluster begins here, with an empty disk, and joins one. False, without effect,
   * where there is a member.
   */
  join(order: JoinOrder): boolean {
    if (!this.isSpare && !this.isGone && !this.context.isRemoved(this.nodeId)) return false;
    this.empty();
    this.order = order;
    // Its certificate is for what it is called.
    const { plan, network } = this.context;
    const identity = { cluster: virtualCluster, kind: 'node', name: order.name } as const;
    if (plan.knobs.certificates === true) network.identities.set(this.name, identity);
    this.context.log(this.name, 'world', `is to join, as node ${order.name}`, {});
    this.startIn(0);
    return true;
  }

  /** The machine is another one from here on, with an empty disk, and one of those that begin a cluster. */
  beginAgain(founding: Founding): void {
    this.empty();
    this.order = undefined;
    this.wasMember = false;
    this.founding = founding;
    this.startIn(0);
  }

  /** Nothing is left of what was here. */
  private empty(): void {
    this.takeDown({ kind: 'kill' });
    damageDisk('wipe', 0, this.disk, this.stores);
    this.olderDisk = undefined;
    this.isGone = false;
    this.isWiped = false;
    this.hasJoined = false;
    this.wasDamaged = false;
    this.lacksAcknowledged = false;
    this.vainStarts = 0;
  }

  /** It is reached at this address as well, and its node says so from its next start on. */
  moveTo(address: string): void {
    this.context.network.alsoAt(this.address, address);
    this.addresses.unshift(address);
  }

  /** Everybody knows where it is: other nodes reach it at its newest address only. */
  leaveOldAddresses(): void {
    for (const address of this.addresses.slice(1)) this.context.network.leaveToClients(address);
  }

  private enter(process: VirtualProcess, order: JoinOrder): void {
    const { context, address } = this;
    this.process = process;
    const joining: JoiningProcess = {
      process,
      disk: this.disk.attach(process),
      network: context.network,
      own: { address, formatLevelMax: this.software.formatLevelMax },
      joined: ({ nodeId, name }) => {
        if (!this.hasJoined) context.count('node joined');
        this.hasJoined = true;
        this.run(process, { nodeId, name, members: [{ nodeId: name, address }] });
      },
      refused: (error) => {
        context.log(this.name, 'world', `does not join: ${error.message}`, {});
        context.count(isVerdict(error) ? 'join refused' : 'join tried again');
        this.isGone = isVerdict(error);
        this.endAfterEvent(process, 'kill');
      },
      failed: (error) => this.onStopped(process, error),
    };
    joinFrom(joining, order);
  }

  private found(process: VirtualProcess, { members, backup }: Founding): void {
    const { name, address, context } = this;
    const run = (): void => this.run(process, { nodeId: name, name, members });
    if (backup === undefined) return run();
    this.process = process;
    restoreFrom(backup, {
      process,
      disk: this.disk.attach(process),
      stores: this.stores.attach(process),
      software: this.software,
      own: { nodeId: name, address },
      members,
      restored: (store) => context.restored(store),
      done: run,
      failed: (error) => this.onStopped(process, error),
    });
  }

  private run(process: VirtualProcess, { nodeId, name, members }: Place): void {
    const { network, plan, log } = this.context;
    this.nodeId = nodeId;
    const nodeNetwork = network.attachNode(
      process,
      this.address,
      () => node.handler,
      () => this.onEffect(),
    );
    for (const former of this.addresses.slice(1)) network.alsoAt(this.address, former);
    const { clock, timers } = process;
    const eventLog = new EventLog({ logger: virtualLogger(this.name, log), clock, timers });
    const env: ServerEnv = {
      clock,
      timers,
      entropy: process.entropy,
      disk: this.disk.attach(process),
      network: nodeNetwork,
      report: (event) => {
        eventLog.write(event);
        this.onEvent(event);
      },
    };
    const node: ServerNode = new ServerNode({
      env,
      nodeId,
      name,
      view: new ClusterView(nodeId, members, name),
      config: this.config,
      stores: this.stores.attach(process),
      topics: this.context.topics,
      certifiedCluster: plan.knobs.certificates === true ? virtualCluster : undefined,
      software: this.software,
      version: 'simulated',
      pid: this.incarnation,
      onStopped: (error) => this.onStopped(process, error),
    });
    this.process = process;
    this.node = node;
    log(this.name, 'world', `starts, for the ${this.incarnation}. time`, {});
    this.context.processStarts(this, this.software.formatLevelMax);
    const again = this.loop?.nextStarts.shift();
    if (again === undefined) this.loop = undefined;
    else if (this.loop !== undefined) this.arm(this.loop.fault, again);
    node.start();
  }

  /** The plan's crash; one that is to come midway waits for its effect. */
  crash(fault: CrashFault): void {
    if (this.process === undefined) return;
    const { nextStarts } = fault;
    if (nextStarts !== undefined) this.loop = { fault: nextOf(fault), nextStarts: [...nextStarts] };
    if (fault.during !== undefined) this.phaseCrash = fault;
    else if (fault.afterEffects === 0) this.crashNow(fault);
    else this.arm(fault, fault.afterEffects);
  }

  /**
   * Damage that no crash does: the machine goes down, and starts on what is left of its disk. Without effect
   * before it was a member: nothing is there yet.
   */
  damage({ damage, position, downMs }: DamageFault): void {
    if (!this.wasMember || this.isWiped) return;
    // In some runs nobody tells the others, who still hear what is on its way from before.
    this.takeDown({ kind: 'kill' }, Math.floor(position * 64) % 2 === 1);
    const done = damageDisk(damage, position, this.disk, this.stores);
    this.context.log(this.name, 'world', done?.words ?? 'there is nothing to damage', {});
    if (done !== undefined) {
      this.wasDamaged = true;
      this.lacksAcknowledged = true;
      this.context.count(`damage: ${damage}`);
    }
    if (done !== undefined && damage === 'otherState') {
      this.mayDiverge = true;
      this.context.stateChanged(this);
    }
    if (done?.rotten !== undefined) this.rotten.push(done.rotten);
    this.isWiped = damageOutcomes[damage] === 'stops';
    this.isStoppedByDisk = false;
    this.startIn(downMs);
  }

  /** Remembers what the disk holds now, for `rollBack`. */
  keepCopy(): void {
    if (!this.wasMember) return;
    this.olderDisk = { disk: this.disk.copy(), stores: this.stores.copy(), promises: this.promises };
  }

  /** It has neither voted nor heard of a term since `keepCopy`: only entries can be forgotten. */
  get hasOldPromises(): boolean {
    return this.node?.raft !== undefined && this.olderDisk?.promises === this.promises;
  }

  private get promises(): string {
    return `${this.node?.raft?.currentTerm} ${this.node?.raft?.votedFor}`;
  }

  /** The machine goes down, and starts on the disk that it had at `keepCopy`. False: there is no copy. */
  rollBack(downMs: number): boolean {
    const { olderDisk } = this;
    if (olderDisk === undefined || this.isWiped) return false;
    this.takeDown({ kind: 'kill' });
    this.disk.restore(olderDisk.disk);
    this.stores.restore(olderDisk.stores);
    this.olderDisk = undefined;
    this.wasDamaged = true;
    this.mayDiverge = true;
    this.context.log(this.name, 'world', 'its disk is what it was some time ago', {});
    this.context.count('rolled back');
    this.startIn(downMs);
    return true;
  }

  /** The machine goes down and does not come back. */
  bury(): void {
    this.isGone = true;
    this.startIn(Infinity);
    this.takeDown({ kind: 'power', unsynced: 'none', entries: 'none' });
    this.context.log(this.name, 'world', 'is down for ever', {});
  }

  /** To be called after each event of the machine: completes a crash that came in the middle of it. */
  afterEvent(): void {
    if (this.node?.raft !== undefined) {
      this.wasMember = true;
      if (this.isWiped)
        this.context.violations.add('identity', this.name, 'takes part again after its disk was wiped');
    }
    if (this.process?.doomed === true && this.midwayCrash !== undefined) this.crashNow(this.midwayCrash);
  }

  restart(downMs: number): void {
    const { process, node } = this;
    if (process?.state !== 'running' || node === undefined) return;
    this.context.log(this.name, 'world', 'is asked to stop', {});
    this.isStopping = true;
    node.stop(() => {
      if (this.process !== process) return;
      this.takeDown({ kind: 'kill' });
      this.context.count('stopped in order');
      this.startIn(downMs);
    });
  }

  /** The machine goes on with software that knows levels up to this. */
  replaceSoftware(formatLevelMax: number, downMs: number): void {
    this.software = softwareOf(formatLevelMax);
    this.context.log(this.name, 'world', `gets software for format level ${formatLevelMax}`, {});
    if (this.isUp) this.restart(downMs);
    else this.startIn(downMs);
  }

  /** In a run in which versions meet, it is of the newest one from here on. */
  private renewSoftware(): void {
    const isOld = this.plan.formatLevelMax !== undefined && this.software.formatLevelMax < newerLevel;
    if (!isOld) return;
    this.software = softwareOf(newerLevel);
    this.takeDown({ kind: 'kill' });
  }

  pause(): void {
    this.context.log(this.name, 'world', 'is paused', {});
    this.process?.pause();
  }

  resume(order: ResumeOrder): void {
    this.context.log(this.name, 'world', `goes on, ${order}`, {});
    this.process?.resume(order);
  }

  jumpWallClock(byMs: number): void {
    this.wallOffsetMs += byMs;
    if (this.process !== undefined) this.process.wallOffsetMs = this.wallOffsetMs;
  }

  /** Each event takes so much more processor time; 0: as little as ever. */
  slowProcessor(byUs: number): void {
    if (this.process !== undefined) this.process.eventCostUs = this.plan.eventCostUs + byUs;
  }

  /** Everything about the machine works from now on, and the node runs. */
  heal(): void {
    this.midwayCrash = undefined;
    this.phaseCrash = undefined;
    this.loop = undefined;
    repairDisk(this.disk, this.stores);
    this.slowProcessor(0);
    this.resume('messagesFirst');
    this.renewSoftware();
    this.start();
  }

  private crashNow(fault: CrashFault): void {
    const { machine, unsynced, entries, downMs } = fault;
    this.context.log(this.name, 'world', machine === 'kill' ? 'is killed' : 'loses power', {
      unsynced,
      entries,
    });
    this.context.count(fault.afterEffects > 0 ? `${machine} midway` : machine);
    if (this.node?.raft === undefined) this.context.count('crash during start');
    if (fault.during !== undefined) this.context.count(`crash during ${fault.during}`);
    this.takeDown(machine === 'kill' ? { kind: 'kill' } : { kind: 'power', unsynced, entries });
    this.startIn(downMs);
  }

  private onStopped(process: VirtualProcess, error: Error | undefined): void {
    if (!process.effective || this.process !== process || error === undefined) return;
    const { context, isWiped } = this;
    const ending = endingOf(error, {
      isTooOld: this.software.formatLevelMax < context.highestLevel(),
      isWiped,
      isRemoved: context.isRemoved(this.nodeId),
      isRotten: this.rotten.length > 0,
      mayDiverge: this.mayDiverge || context.isHistoryLost(),
      isStopping: this.isStopping,
    });
    if (ending === 'as removed') this.vainStarts++;
    if (ending === 'without its identity' || this.vainStarts > vainStartsMax) this.isGone = true;
    this.isStoppedByDisk = KvorumError.is(error, 'DISK');
    if (ending === undefined)
      context.violations.add('unexpectedStop', this.name, error.stack ?? error.message);
    context.count(`stopped ${ending ?? 'by an error'}`);
    // After a failed sync the kernel may have dropped pages that the program believes written: worst case,
    // all.
    this.endAfterEvent(process, ending === undefined ? 'kill' : 'power');
  }

  /** For calls from inside the program: it ends with the event, and nothing more leaves it. */
  private endAfterEvent(process: VirtualProcess, machine: 'power' | 'kill'): void {
    process.doomed = true;
    const fates = { unsynced: 'none', entries: 'all', afterEffects: 0 } as const;
    const fault = { kind: 'crash', atMs: 0, node: this.ordinal, downMs: operatorDelayMs } as const;
    this.midwayCrash = { ...fault, machine, ...fates };
  }

  /** `isSilent`: its links do not break at once, as if there were no power; the disk loses nothing by it. */
  private takeDown(crash: DiskCrash, isSilent = crash.kind === 'power'): void {
    const { process } = this;
    if (process === undefined) return;
    this.midwayCrash = undefined;
    this.isStopping = false;
    process.kill();
    for (const former of this.addresses.slice(1)) this.context.network.vacate(former);
    this.context.network.detach(process, this.address, isSilent ? 'power' : 'kill');
    this.disk.crash(crash);
    this.stores.crash();
    this.process = undefined;
    this.node = undefined;
  }

  private arm(fault: CrashFault, afterEffects: number): void {
    this.midwayCrash = fault;
    this.effectsLeft = afterEffects;
  }

  private onEvent(event: NodeEvent): void {
    this.context.event(this, event);
    if (event.kind === 'votesAgain') this.lacksAcknowledged = false;
    if (event.kind === 'damageFound' && !this.wasDamaged) {
      // Nobody would miss what the others give back, but a crash must never cost a member its log.
      const { message } = event.damage;
      this.context.violations.add('falseDamage', this.name, `nothing damaged its disk: ${message}`);
    }
    const fault = this.phaseCrash;
    if (fault?.during === undefined || phaseBegins[fault.during] !== event.kind) return;
    this.phaseCrash = undefined;
    this.arm(fault, fault.afterEffects);
  }

  private onEffect(): void {
    if (this.midwayCrash === undefined || this.process === undefined || this.process.doomed) return;
    this.effectsLeft--;
    if (this.effectsLeft < 0) this.process.doomed = true;
  }
}
