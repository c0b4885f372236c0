// The virtual world shared by the simulator and the test cluster: machines running production nodes, the
// network, and the checkers that inspect a node after each of its events. Its owner supplies the faults and
// requests.

import type { Identity } from '../../base/env.js';
import type { Member } from '../../wire/clients/responses.js';
import { decodePeerFrames } from '../../wire/peers/codec.js';
import { checkInvariants, captureState } from '../../raft/invariants.js';
import type { Output } from '../../raft/io.js';
import type { PeerFrame } from '../../wire/peers/frames.js';
import type { Message } from '../../raft/messages.js';
import type { Raft } from '../../raft/raft.js';
import type { NodeEvent } from '../../server/events.js';
import type { StreamTopics } from '../../server/api/streams.js';
import { RaftCheckers } from '../checkers/raft/raft-checkers.js';
import { LeaderLeaseChecker } from '../checkers/raft/leases.js';
import { AttackerChecker } from '../checkers/raft/attacker.js';
import { type InvariantId, Violations } from '../checkers/violations.js';
import { CoverageCounter } from './coverage-counter.js';
import type { CounterName } from './coverage.js';
import { Machine, type MachineContext } from '../world/machine/machine.js';
import type { MachinePlan, Plan } from '../plan/plan.js';
import type { SimulationObserver } from './trace-recorder.js';
import { buildNodeConfig } from '../world/machine/config.js';
import { type ScheduledEvent, Scheduler } from '../world/scheduler.js';
import { Trace } from './trace.js';
import { virtualClusterName, VirtualNetwork } from '../world/network/network.js';
import { attackerName } from '../world/attacker/attacker.js';

/** Ordinals of processes: machines count from 1, clients from here. */
export const firstClientOrdinal = 100;
const basePort = 7401;

/** The invariants that assume a single history, and are suspended once committed entries may be lost. */
const singleHistoryInvariants: readonly InvariantId[] = [
  'leaderCompleteness',
  'stateMachineSafety',
  'durableCommit',
  'readIndex',
  'falseAlarm',
];

export class World {
  readonly scheduler = new Scheduler();
  readonly violations = new Violations(() => this.scheduler.nowUs);
  readonly trace: Trace;
  readonly network: VirtualNetwork;
  /** Replaced when the cluster is restored from a backup. */
  checkers: RaftCheckers;
  /** In plan order, spares last. A machine's process ordinal is its index plus 1. */
  readonly machines: Machine[] = [];
  /** The founding members. */
  readonly initialMembers: readonly Member[];
  readonly plan: Plan;
  private readonly context: MachineContext;
  /** How often each coverage point was reached. */
  readonly coverageCounts = new Map<CounterName, number>();
  private readonly coverageCounter = new CoverageCounter((mark) => this.countCoverage(mark));
  private readonly attackerChecker = new AttackerChecker(this.violations, attackerName, (nodeId) =>
    this.isMember(nodeId),
  );
  /** Set only if leader leases are enabled. */
  private readonly leaderLeaseChecker: LeaderLeaseChecker | undefined;
  private readonly instrumentedRafts = new WeakSet<Raft>();
  /** An injected fault may have lost committed entries. ../README.md lists the guarantees that remain. */
  mayHaveLostCommits = false;
  /** How many transfers have begun for a priority, or for a stall that the plan's stores have even without a fault. */
  dueTransferCount = 0;
  /** Whether Raft's invariants are checked after each event. It may be changed only before the first step. */
  checksRaft = true;
  /** The messages sent during the current event. */
  private messagesSentInEvent: Message[] = [];

  /** Builds the plan's network and machines, and starts the nodes. The owner adds clients and faults. */
  constructor(plan: Plan, traceDetail: 'words' | 'full', observer?: SimulationObserver, topics: StreamTopics = {}) {
    const { scheduler, violations } = this;
    this.plan = plan;
    this.trace = new Trace(() => scheduler.nowUs, traceDetail, observer);
    this.network = new VirtualNetwork(scheduler, plan.seed, plan.peerMode, { ...plan.conditions });
    this.checkers = this.createCheckers();
    if (plan.knobs.leaderLease === true) {
      this.leaderLeaseChecker = new LeaderLeaseChecker(violations, () =>
        this.machines.map(({ nodeId: name, node }) => ({ name, raft: node?.raft })),
      );
    }
    this.network.peerTap = (from, to, message) => this.observePeerMessage(from, to, message);
    this.network.linkObserver = this.attackerChecker;
    if (plan.knobs.certificates === true) this.issueCertificates(plan);
    this.initialMembers = plan.machines.map(({ name }, i) => ({
      nodeId: name,
      address: `${name}.sim:${basePort + i}`,
    }));
    this.context = {
      scheduler,
      violations,
      plan,
      topics,
      initialMembers: this.initialMembers,
      network: this.network,
      log: (who, level, message, fields) => this.trace.log(who, level, message, fields),
      onProcessStarted: ({ nodeId }, formatLevelMax) =>
        this.checkers.formatLevelChecker.onProcessStarted(nodeId, formatLevelMax),
      highestFormatLevel: () => this.checkers.formatLevelChecker.highestLevel,
      onStateAlteredByFault: ({ nodeId }) => this.checkers.committedChecker.markStateAltered(nodeId),
      mayHaveLostCommits: () => this.mayHaveLostCommits,
      onStoreRestored: ({ index, term }) => this.checkers.startRestoredLogAfter(index, term),
      isRemoved: (nodeId) => this.checkers.membersChecker.isRemoved(nodeId),
      onNodeEvent: (machine, event) => this.onEvent(machine, event),
      countCoverage: (mark) => this.countCoverage(mark),
    };
    for (const machine of [...plan.machines, ...(plan.spares ?? [])]) this.addMachine(machine);
    for (const [i, { startAtMs }] of plan.machines.entries()) this.machines[i]?.scheduleStart(startAtMs);
  }

  /** The addresses of all machines, including spares. */
  get endpoints(): string[] {
    return this.machines.map(({ address }) => address);
  }

  /** Adds an idle machine. */
  addMachine(plan: MachinePlan): Machine {
    const position = this.machines.length;
    const address = `${plan.name}.sim:${basePort + position}`;
    const machine = new Machine(this.context, plan, position + 1, address);
    this.machines.push(machine);
    return machine;
  }

  /**
   * Wipes these machines and starts a new cluster on them. The first restores the backup, and the others
   * replicate from it.
   */
  restore(machines: readonly Machine[], backup: readonly Uint8Array[], issuedRevision?: number): void {
    const members = machines.map(({ name: nodeId, address }) => ({ nodeId, address }));
    this.checkers = this.createCheckers();
    for (const [i, machine] of machines.entries())
      machine.resetAsInitialMember({ members, backup: i === 0 ? backup : undefined, issuedRevision });
  }

  private createCheckers(): RaftCheckers {
    const { knobs } = this.plan;
    const { electionTimeoutMsMax } = buildNodeConfig(knobs).raft;
    return new RaftCheckers(this.violations, { inFlight: knobs, electionTimeoutMsMax });
  }

  /**
   * Gives members their certificates. The attacker gets none, or that of a user, another cluster or an
   * unknown node.
   */
  private issueCertificates({ machines, seed }: Plan): void {
    const { identityByHost } = this.network;
    const cluster = virtualClusterName;
    for (const { name } of machines) identityByHost.set(name, { cluster, kind: 'node', name });
    const name = machines[0]?.name ?? '';
    const others: Identity[] = [
      { cluster, kind: 'user', name },
      { cluster: 'elsewhere', kind: 'node', name },
      { cluster, kind: 'node', name: 'n98' },
    ];
    const shown = others[seed % (others.length + 1)];
    if (shown !== undefined) identityByHost.set(attackerName, shown);
    this.attackerChecker.usesMutualTls = true;
  }

  /**
   * Runs one event, checks its node and returns the event; `undefined` if none is due by `untilUs`. An
   * uncaught exception is recorded as a violation and ends only that event.
   */
  step(untilUs: number): ScheduledEvent | 'escaped' | undefined {
    let event: ScheduledEvent | undefined;
    // Most events send nothing.
    if (this.messagesSentInEvent.length > 0) this.messagesSentInEvent = [];
    this.attackerChecker.onEventStart();
    try {
      event = this.scheduler.step(untilUs);
    } catch (error) {
      this.reportException(error);
      return 'escaped';
    }
    const machine = event?.process === undefined ? undefined : this.machines[event.process.ordinal - 1];
    if (machine !== undefined) this.checkMachine(machine);
    return event;
  }

  /** Allows a majority to continue without committed entries from now on. */
  allowCommittedEntryLoss(): void {
    this.mayHaveLostCommits = true;
    this.violations.suspend(singleHistoryInvariants);
  }

  countCoverage(name: CounterName): void {
    this.coverageCounts.set(name, (this.coverageCounts.get(name) ?? 0) + 1);
  }

  private checkMachine(machine: Machine): void {
    const { process, node } = machine;
    if (this.checksRaft && process?.isCrashing === false && node?.raft !== undefined) {
      this.instrumentRaftSteps(machine.nodeId, node.raft);
      const change = this.checkers.observe(
        machine.nodeId,
        // Installing a snapshot starts a new replica in the same process, so the fraction counts replicas.
        machine.incarnation + node.storageGeneration / 1_000,
        node.raft,
        node.stateMachine,
      );
      if (change !== undefined) this.trace.onRaftStateChanged(change.now, change.before);
      const member = { name: machine.nodeId, raft: node.raft };
      if (this.leaderLeaseChecker?.observe(member, node.leaderLeaseReadCount) === true)
        this.countCoverage('read by a lease');
    }
    for (const message of this.messagesSentInEvent) this.checkers.onMessageSent(message, process?.isCrashing !== false);
    machine.afterEvent();
  }

  /** Wraps `raft.step` to check Raft's internal invariants around each step. A violation stops the node. */
  private instrumentRaftSteps(name: string, raft: Raft): void {
    if (this.instrumentedRafts.has(raft)) return;
    this.instrumentedRafts.add(raft);
    this.checkers.onReplicaStarted(name, raft);
    const step = raft.step.bind(raft);
    // Only a step changes Raft's state, so one step's `after` is the next one's `before`.
    let before = captureState(raft);
    raft.step = (input): Output => {
      const output = step(input);
      const after = captureState(raft);
      checkInvariants(before, after);
      this.coverageCounter.onRaftStep(raft, before, input, output);
      before = after;
      this.checkers.onRaftStep(name, input, output, raft);
      this.attackerChecker.onRaftStep(name, input);
      return output;
    };
  }

  private reportException(error: unknown): void {
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.violations.add('exception', 'world', text);
  }

  private observePeerMessage(from: string, to: string, bytes: Uint8Array): void {
    if (from === attackerName || !this.checksRaft) return;
    for (const frame of decodePeerFrames(bytes)) {
      if (to === attackerName) {
        this.onSentToAttacker(from, frame);
        continue;
      }
      if (frame.kind === 'bootstrap') this.attackerChecker.recordSecrets(frame);
      this.coverageCounter.onFrameSent(from, to, frame);
      if (frame.kind !== 'raft') continue;
      this.messagesSentInEvent.push(frame.message);
      this.trace.onMessageSent(frame.message);
    }
  }

  private onSentToAttacker(from: string, frame: PeerFrame): void {
    this.attackerChecker.onSentToAttacker(from, frame);
    if (frame.kind === 'refusal') this.countCoverage('stranger refused');
    // Only the dialing side sends a hello without a proof.
    if (frame.kind === 'hello' && frame.proof === undefined && this.isMember(from))
      this.countCoverage('stranger dialed');
  }

  private isMember(nodeId: string): boolean {
    return this.machines.some(({ name, wasMember, isWiped }) => name === nodeId && wasMember && !isWiped);
  }

  private onEvent(machine: Machine, event: NodeEvent): void {
    const isStateOther = event.kind === 'stateHashesDiffer' && !this.checkers.committedChecker.hasAlteredState;
    if (event.kind === 'historiesDiffer' || isStateOther) {
      // This report is a false alarm, because disk rollbacks normally happen only when no committed entry can
      // be lost. A rollback that may lose entries suspends this invariant.
      this.violations.add('falseAlarm', machine.name, JSON.stringify(event));
    }
    if (event.kind === 'handsOverForPriority') this.dueTransferCount++;
    if (event.kind === 'handsOverForStore' && event.forMs < longestBatchMs(this.plan)) this.dueTransferCount++;
    if (event.kind === 'repairBegins') this.checkers.onRepairStarted(machine.nodeId);
    this.coverageCounter.onEvent(event, machine.node?.raft);
  }
}

/** The duration of a batch is exponentially distributed, so it practically never exceeds 20 times its mean. */
function longestBatchMs({ store }: Plan): number {
  return (store.batchUsMin + 20 * store.batchUsMean) / 1_000;
}
