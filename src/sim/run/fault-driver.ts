// Injects the faults of a simulation plan at their scheduled times. When the safety phase (the part of the
// run with faults) ends, it heals the core (the majority that must converge), and gives the other nodes their
// permanent faults.

import type { OperatorWorld } from './operator.js';
import { assertNever } from '../../base/assert.js';
import type { KvorumError } from '../../base/errors.js';
import type { Raft } from '../../raft/raft.js';
import type { ServerFrame } from '../../wire/clients/responses.js';
import type {
  PermanentFault,
  Fault,
  FaultByKind,
  MachineFault,
  MemberFault,
  NetworkFault,
  DiskRollbackFault,
  Route,
} from '../plan/faults.js';
import { failNextOperation } from '../world/machine/disk-faults.js';
import type { Machine } from '../world/machine/machine.js';
import type { CounterName } from './coverage.js';
import { hasTwoOtherVoters, MemberFaults } from './member-faults.js';
import { NetworkFaults } from './network-faults.js';
import type { VerdictChecker } from './verdicts.js';
import { bothDirections, routesBetween } from '../plan/topologies.js';
import type { Scheduler } from '../world/scheduler.js';
import { Attacker } from '../world/attacker/attacker.js';
import { SessionHijacker } from '../world/attacker/session-hijacker.js';

/** A client whose process can be stopped for a while. */
export interface PausableClient {
  readonly name: string;
  pause(): void;
  resume(): void;
  /** Makes the client read from the leader, where a timely response is guaranteed. */
  readFromLeader(): void;
  /** Sends a format upgrade to the presumed leader at `address`. `done` receives the error, if any. */
  raiseFormat(address: string, level: number, done: (error: KvorumError | undefined) => void): void;
}

/** The polling interval while a rollback waits for a safe moment. */
const rollbackPollMs = 20;

/** A flapping node that is not healed comes and goes about once per election timeout. */
const flapPeriodMs = 900;
const flapDownMs = 500;

/** Longer than any run. */
const foreverMs = 1e9;

/** The parts of the simulation that faults act on. */
export interface FaultDriverWorld extends OperatorWorld {
  /** In the plan's order. */
  readonly clients: readonly PausableClient[];
  log(what: string): void;
  countCoverage(name: CounterName): void;
  /** Makes the checkers forget the node's votes and acknowledgements after a rollback. */
  forgetVotesAndAcks(nodeId: string): void;
  /** Records that an operator asked to promote the node, whether or not it has caught up. */
  allowPromotion(nodeId: string): void;
  /** Records that committed entries may be lost from now on. */
  allowCommittedEntryLoss(): void;
  /** The checker of verdicts, in the runs that have one. */
  readonly verdictChecker?: Pick<VerdictChecker, 'holdsBackFaults' | 'onFaultStarted'> | undefined;
  /** Reports a response received by the hijacker of this client's session. */
  onHijackResponse(client: string, response: ServerFrame): void;
}

type HandlersByFaultKind = { readonly [K in Fault['kind']]: (fault: FaultByKind<K>) => void };

type DiskFaultKind =
  | 'slowDisk'
  | 'slowStore'
  | 'slowApply'
  | 'diskSpikes'
  | 'stuckDisk'
  | 'hungLog'
  | 'hungStore'
  | 'failDisk'
  | 'fullDisk';
type ProcessFaultKind = Exclude<MachineFault['kind'], DiskFaultKind>;

export class FaultDriver {
  private readonly world: FaultDriverWorld;
  private readonly scheduler: Scheduler;
  private readonly networkFaults: NetworkFaults;
  private readonly machines: readonly Machine[];
  private readonly handlerByFaultKind = this.createHandlers();
  private isHealed = false;
  /** Created only in runs that need them. */
  private attacker: Attacker | undefined;
  private hijacker: SessionHijacker | undefined;
  private memberFaults: MemberFaults | undefined;
  /** The permanent fault of each node outside the core, set when the safety phase ends. */
  readonly permanentFaultByMachine = new Map<Machine, PermanentFault>();

  constructor(world: FaultDriverWorld) {
    const { plan, scheduler, network, machines, log } = world;
    this.world = world;
    this.scheduler = scheduler;
    this.machines = machines;
    const baseline = plan.conditions;
    const leader = (): Machine | undefined => this.findLeader();
    this.networkFaults = new NetworkFaults({ scheduler, network, machines, baseline, log, leader });
    // The hijacker listens from the start in order to learn session ids. A client sends its session id only
    // until the cluster has assigned it a session slot, a short number that replaces the id.
    if (plan.faults.some(({ kind }) => kind === 'theft')) this.getHijacker();
    for (const fault of plan.faults) this.scheduleAt(fault.atMs, () => this.inject(fault));
    this.scheduleAt(plan.safetyMs, () => this.heal());
  }

  /** Whether the operator is waiting for the response to a membership change. */
  get isMemberRequestPending(): boolean {
    return this.memberFaults?.isRequestPending === true;
  }

  private inject(fault: Fault): void {
    const { verdictChecker } = this.world;
    if (this.isHealed || verdictChecker?.holdsBackFaults === true) return;
    const target = 'node' in fault ? (this.machines[fault.node] ?? this.findLeader()) : undefined;
    if (target !== undefined) verdictChecker?.onFaultStarted(target, fault);
    const hosts = 'ways' in fault ? fault.ways.flat() : [];
    for (const end of this.machines.filter(({ name }) => hosts.includes(name)))
      verdictChecker?.onFaultStarted(end, fault);
    this.world.countCoverage(`fault: ${fault.kind}`);
    const drive = this.handlerByFaultKind[fault.kind] as (fault: Fault) => void;
    drive(fault);
  }

  /** Builds the handler for each fault kind. */
  private createHandlers(): HandlersByFaultKind {
    const network = (fault: NetworkFault): void => this.networkFaults.inject(fault);
    const member = (fault: MemberFault): void => {
      const machine = this.machines[fault.node] ?? this.findLeader();
      this.memberFaults ??= new MemberFaults(this.world);
      if (machine !== undefined) this.memberFaults.inject(fault, machine);
    };
    return {
      cut: network,
      flap: network,
      clog: network,
      halfOpen: network,
      reset: network,
      throttle: network,
      wrongTerm: network,
      conditions: network,
      join: member,
      changeMember: member,
      loss: member,
      ...this.processFaultHandlers(),
      ...this.diskFaultHandlers(),
      pauseClient: ({ client: position, atMs, forMs }) => {
        const client = this.world.clients[position];
        if (client === undefined) return;
        this.world.log(`${client.name} is paused`);
        client.pause();
        this.scheduleUnlessHealed(atMs + forMs, () => client.resume());
      },
      raiseFormat: ({ level }) => {
        const leader = this.findLeader();
        this.world.log(`upgrade to format level ${level} requested from ${leader?.name ?? 'no node'}`);
        this.world.clients[0]?.raiseFormat(leader?.address ?? '', level, (error) => {
          this.world.log(
            error === undefined ? `upgraded to format level ${level}` : `upgrade failed: ${error.message}`,
          );
        });
      },
      visit: ({ node, name, says }) => {
        const { name: to, address } = this.machines[node] ?? this.findLeader() ?? {};
        if (to === undefined || address === undefined || to === name) return;
        this.world.log(`an attacker connects to ${to} as ${name}: ${says}`);
        this.getAttacker().dialAs(name, to, address, says);
      },
      impostor: ({ node, untilMs, says }) => {
        const { name, address } = this.machines[node] ?? this.findLeader() ?? {};
        // Skip this fault during bootstrap, when nodes cannot authenticate their peers yet and have to trust
        // addresses.
        if (name === undefined || address === undefined || !this.isBootstrapped) return;
        this.world.log(`an attacker impersonates ${name} while it is unreachable: ${says}`);
        this.getAttacker().impersonate(name, address, says);
        this.scheduleUnlessHealed(untilMs, () => this.attacker?.stopImpersonating(name));
      },
      theft: ({ client: position }) => {
        const client = this.world.plan.clients[position];
        // An anonymous client's session has no owner to protect.
        if (client?.user === undefined) return;
        this.world.log(`another user hijacks the session of ${client.name}`);
        this.getHijacker().hijack(client.name, () => this.findLeader()?.address ?? '');
      },
      rollback: (fault) => {
        this.machines[fault.node]?.saveDiskCopy();
        this.scheduleUnlessHealed(fault.backAtMs, () => this.rollBack(fault));
      },
    };
  }

  private get isBootstrapped(): boolean {
    const founders = this.machines.slice(0, this.world.plan.machines.length);
    return founders.every(({ wasMember, isPermanentlyDown }) => wasMember || isPermanentlyDown);
  }

  private getAttacker(): Attacker {
    this.attacker ??= new Attacker(this.world.network, this.world.plan.seed);
    return this.attacker;
  }

  private getHijacker(): SessionHijacker {
    const { network, plan, onHijackResponse } = this.world;
    this.hijacker ??= new SessionHijacker(network, plan.seed, onHijackResponse);
    return this.hijacker;
  }

  private processFaultHandlers(): Pick<HandlersByFaultKind, ProcessFaultKind> {
    return {
      crash: (fault) => this.resolveMachine(fault)?.crash(fault),
      damage: this.withTargetMachine((machine, fault) => {
        // Corrupt a disk only after bootstrap, and only while other voters have copies of its data.
        const leaving = this.memberFaults?.leavingMembers ?? [];
        const isSafe = this.world.plan.spares === undefined || hasTwoOtherVoters(machine, this.machines, leaving);
        if (this.isBootstrapped && isSafe) machine.corrupt(fault);
      }),
      restart: this.withTargetMachine((machine, { downMs }) => machine.restart(downMs)),
      pause: this.withTargetMachine((machine, { atMs, forMs, resume }) => {
        machine.pause();
        this.scheduleUnlessHealed(atMs + forMs, () => machine.resume(resume));
      }),
      slowProcessor: this.withTargetMachine((machine, { untilMs, eventCostUs }) => {
        machine.slowDownCpu(eventCostUs);
        this.scheduleUnlessHealed(untilMs, () => machine.slowDownCpu(0));
      }),
      wallJump: this.withTargetMachine((machine, { byMs }) => machine.jumpWallClock(byMs)),
      replaceSoftware: this.withTargetMachine((machine, { formatLevelMax, downMs }) =>
        machine.replaceSoftware(formatLevelMax, downMs),
      ),
      freezeClock: this.withTargetMachine((machine, { forMs }) => machine.process?.freezeClock(forMs * 1000)),
    };
  }

  private diskFaultHandlers(): Pick<HandlersByFaultKind, DiskFaultKind> {
    return {
      slowDisk: this.withTargetMachine((machine, { untilMs, factor }) => {
        machine.disk.slowdownFactor = factor;
        machine.stores.slowdownFactor = factor;
        this.scheduleUnlessHealed(untilMs, () => {
          machine.disk.slowdownFactor = 1;
          machine.stores.slowdownFactor = 1;
        });
      }),
      slowStore: this.withTargetMachine(({ stores }, { untilMs, writeMsPerKiB, deleteMsPerKiB }) => {
        stores.historyCosts = { writeMsPerKiB, deleteMsPerKiB };
        this.scheduleUnlessHealed(untilMs, () => (stores.historyCosts = undefined));
      }),
      slowApply: this.withTargetMachine(({ stores }, { untilMs, rangeReadMs }) => {
        stores.rangeReadMs = rangeReadMs;
        this.scheduleUnlessHealed(untilMs, () => (stores.rangeReadMs = 0));
      }),
      diskSpikes: this.withTargetMachine((machine, { untilMs, chance, spikeMs }) => {
        machine.disk.latencySpikes = { chance, spikeUs: spikeMs * 1000 };
        this.scheduleUnlessHealed(untilMs, () => {
          machine.disk.latencySpikes = undefined;
        });
      }),
      stuckDisk: this.withTargetMachine((machine, { forMs }) => this.stallDisk(machine, forMs)),
      hungLog: this.withTargetMachine(({ disk }, { forMs }) => {
        disk.stuckUntilUs = this.scheduler.nowUs + forMs * 1000;
      }),
      hungStore: this.withTargetMachine(({ stores }, { forMs }) => {
        stores.stuckUntilUs = this.scheduler.nowUs + forMs * 1000;
      }),
      failDisk: this.withTargetMachine(({ disk, stores }, { operation }) => failNextOperation(operation, disk, stores)),
      fullDisk: this.withTargetMachine(({ disk }, { untilMs, freeBytes }) => {
        disk.capacityBytes = disk.usedBytes() + freeBytes;
        this.scheduleUnlessHealed(untilMs, () => {
          disk.capacityBytes = Number.POSITIVE_INFINITY;
        });
      }),
    };
  }

  /** Stalls all disk and store operations for `forMs`. */
  private stallDisk({ disk, stores }: Machine, forMs: number): void {
    disk.stuckUntilUs = this.world.scheduler.nowUs + forMs * 1000;
    stores.stuckUntilUs = disk.stuckUntilUs;
  }

  /** Wraps a handler to look up the fault's machine and trace the fault. Skips machines that are gone. */
  private withTargetMachine<F extends MachineFault>(run: (machine: Machine, fault: F) => void): (fault: F) => void {
    return (fault) => {
      const machine = this.resolveMachine(fault);
      if (machine === undefined) return;
      this.world.log(`${machine.name}: ${JSON.stringify(fault)}`);
      run(machine, fault);
    };
  }

  private resolveMachine({ node }: MachineFault): Machine | undefined {
    const machine = this.machines[node] ?? this.findLeader();
    return machine?.isPermanentlyDown === true ? undefined : machine;
  }

  /** Rolls the machine back once the cluster no longer depends on what it would forget; see `isSafeToRollBack`. */
  private rollBack(fault: DiskRollbackFault): void {
    const machine = this.machines[fault.node];
    if (machine === undefined || machine.isPermanentlyDown) return;
    if (fault.atOnce === true) {
      if (!machine.isHardStateUnchanged) return;
      this.world.allowCommittedEntryLoss();
    } else if (!this.isSafeToRollBack(machine)) {
      this.scheduleUnlessHealed(this.scheduler.nowUs / 1000 + rollbackPollMs, () => this.rollBack(fault));
      return;
    }
    if (machine.rollBack(fault.downMs)) this.world.forgetVotesAndAcks(machine.name);
  }

  /**
   * Whether a rollback is safe: all nodes follow one leader (not the victim) in one term, and all others hold
   * the whole log, committed and durable. No forgotten vote can then count, and a majority without the victim
   * holds every forgotten entry.
   */
  private isSafeToRollBack(victim: Machine): boolean {
    const rafts = this.machines.map(({ node, process }) => (process?.state === 'running' ? node?.raft : undefined));
    const leader = rafts.find((raft) => raft?.role === 'leader');
    if (leader === undefined || leader.nodeId === victim.name || leader.commitIndex < leader.lastIndex) return false;
    const isWithLeader = (raft: Raft | undefined): boolean =>
      raft?.currentTerm === leader.currentTerm && raft.leaderId === leader.nodeId && !raft.isCatchingUp;
    const others = rafts.filter((raft) => raft?.nodeId !== victim.name);
    const holdsAll = (raft: Raft | undefined): boolean => raft?.durableIndex === leader.lastIndex;
    return rafts.every(isWithLeader) && others.every(holdsAll);
  }

  /** The leader with the highest term; the first machine if there is none. */
  private findLeader(): Machine | undefined {
    let leader = this.machines[0];
    let term = 0;
    for (const machine of this.machines) {
      const raft = machine.node?.raft;
      if (raft?.role !== 'leader' || raft.currentTerm <= term) continue;
      [leader, term] = [machine, raft.currentTerm];
    }
    return leader;
  }

  private heal(): void {
    this.isHealed = true;
    this.networkFaults.heal();
    this.attacker?.disconnect();
    for (const client of this.world.clients) client.resume();
    // A cluster that has not bootstrapped needs all its members.
    const others = this.isBootstrapped ? (this.world.plan.core?.others ?? []) : [];
    // A client's nearest node may be one that never responds again.
    if (others.length > 0) for (const client of this.world.clients) client.readFromLeader();
    for (const [position, machine] of this.machines.entries()) {
      const state = others.find(({ node }) => node === position)?.state;
      if (state === undefined) machine.heal();
      else this.applyPermanentFault(machine, state);
    }
    this.world.log(others.length === 0 ? 'all nodes are healed' : 'the faults on a majority of the nodes are healed');
  }

  /** Applies the permanent fault of a node outside the core. */
  private applyPermanentFault(machine: Machine, state: PermanentFault): void {
    const { name } = machine;
    this.permanentFaultByMachine.set(machine, state);
    this.world.log(`${name} stays ${state} permanently`);
    const nodes = this.machines.map((other) => other.name).filter((other) => other !== name);
    if (state === 'dead') machine.destroy();
    // Restore its CPU: a leader that is alive but too slow for its clients is never deposed.
    machine.slowDownCpu(0);
    // A wiped node must stop by itself, which it cannot do while paused.
    if (state === 'sick' && machine.isWiped) machine.resume('messagesFirst');
    if (state === 'dead' || state === 'sick') return;
    machine.heal();
    const outward = nodes.map((other): Route => [name, other]);
    const inward = nodes.map((other): Route => [other, name]);
    const clients = this.world.clients.map((client) => client.name);
    switch (state) {
      case 'stuck':
        this.stallDisk(machine, foreverMs);
        return;
      case 'cut':
        this.world.network.block([...outward, ...inward, ...routesBetween([name], clients)]);
        return;
      case 'deaf':
        this.world.network.block(inward);
        return;
      case 'mute':
        this.world.network.block(outward);
        return;
      case 'flapping': {
        const routes = nodes.flatMap((other) => bothDirections(name, other));
        this.networkFaults.flap(routes, flapPeriodMs, flapDownMs, Infinity);
        // Outages shorter than an election timeout need not depose a leader, so a lucky one is cut off in the end.
        const cutIfLeader = (): void => {
          if (machine.node?.raft?.role === 'leader') this.world.network.block(routes);
          else this.scheduleAt(this.scheduler.nowUs / 1000 + flapPeriodMs, cutIfLeader);
        };
        this.scheduleAt(this.scheduler.nowUs / 1000 + this.world.plan.healMs / 2, cutIfLeader);
        return;
      }
      default:
        assertNever(state);
    }
  }

  private scheduleAt(timeMs: number, action: () => void): void {
    this.scheduler.scheduleAt(Math.max(timeMs * 1000, this.scheduler.nowUs), 'fault', undefined, action);
  }

  /** Like `scheduleAt`, but skipped after healing, which has already ended the fault. */
  private scheduleUnlessHealed(timeMs: number, action: () => void): void {
    this.scheduleAt(timeMs, () => {
      if (!this.isHealed) action();
    });
  }
}
