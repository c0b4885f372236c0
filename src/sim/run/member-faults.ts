// Carries out what a plan says of members that come and go: tells machines to join, asks the cluster for
// other members, as an operator does, and loses machines for good. Must never ask for what nobody can
// survive: a machine is lost only while those that are left can go on, whatever is being decided, and none
// is removed where that makes a minority that was damaged one no more.

import { assertNever } from '../../base/assert.js';
import type { Join, MemberFault, MemberRequest } from '../plan/faults.js';
import { nodeConfigOf } from '../world/machine/config.js';
import { isVerdict } from '../world/machine/joining.js';
import type { Machine } from '../world/machine/machine.js';
import { Operator, type OperatedWorld } from './operator.js';

/** An operator who hears nothing for so long asks later, if at all. */
const requestTimeoutMs = 5_000;
/** Beside the timeouts of elections. */
const noticeMs = 500;

export interface MemberFaultsWorld extends OperatedWorld {
  log(what: string): void;
  /** Somebody has asked for it, whatever the node has of the log. */
  letVote(nodeId: string): void;
}

export class MemberFaults {
  private readonly world: MemberFaultsWorld;
  private readonly operator: Operator;
  private lastToken: string | undefined;
  /** Requests that may still have an effect. */
  private undecided = 0;
  /** Whom those of them name that are removals. */
  private readonly removals: string[] = [];
  /** Requests that the operator still waits for. */
  private awaited = 0;
  /** A leader counts on who is lost for as long as on anybody: what it decides meanwhile may need him. */
  private unnoticedUntilUs = 0;

  constructor(world: MemberFaultsWorld) {
    this.world = world;
    this.operator = new Operator(world);
  }

  /** A change that was asked for is tried again for some time, also beyond the healing. */
  get isAsking(): boolean {
    return this.awaited > 0;
  }

  /** Members that may be removed at any moment, though no log tells of it yet. */
  get leaving(): readonly string[] {
    return this.removals;
  }

  /** `machine`: that of the fault. */
  begin(fault: MemberFault, machine: Machine): void {
    switch (fault.kind) {
      case 'join':
        this.join(fault, machine);
        return;
      case 'changeMember':
        this.ask(fault, machine);
        return;
      case 'loss':
        if (this.mayLose(machine)) this.lose(machine);
        return;
      default:
        assertNever(fault);
    }
  }

  private join({ name, replaces, isLearner = false, sharesToken }: Join, machine: Machine): void {
    const { machines } = this.world;
    const shared = sharesToken === true ? this.lastToken : undefined;
    const token = shared ?? this.operator.makeToken();
    if (token === undefined) return;
    this.lastToken = token;
    const others = machines.filter((other) => other !== machine);
    const endpoints = (): string[] => others.map(({ address }) => address);
    const replaced = replaces === undefined ? undefined : machines[replaces]?.nodeId;
    machine.join({ name, token, isLearner, replaces: replaced, endpoints });
  }

  private lose(machine: Machine): void {
    const { scheduler, plan } = this.world;
    machine.bury();
    const { electionTimeoutMsMax } = nodeConfigOf(plan.knobs).raft;
    this.unnoticedUntilUs = scheduler.nowUs + (2 * electionTimeoutMsMax + noticeMs) * 1000;
  }

  private ask(fault: MemberRequest, machine: Machine): void {
    const { machines, scheduler, log } = this.world;
    if (scheduler.nowUs < this.unnoticedUntilUs) {
      scheduler.scheduleAt(this.unnoticedUntilUs, 'fault', undefined, () => this.ask(fault, machine));
      return;
    }
    const { change, by } = fault;
    const { nodeId } = machine;
    if (change === 'remove' && !this.mayRemove(machine)) return;
    const heir = by === undefined ? undefined : machines[by]?.nodeId;
    const address = change === 'move' ? this.newAddress(machine) : undefined;
    const words = [change, nodeId, heir, address].filter((word) => word !== undefined).join(' ');
    log(`the cluster is asked to ${words}`);
    this.undecided++;
    this.awaited++;
    if (change === 'remove') this.removals.push(nodeId);
    if (change === 'promote' || change === 'replace') this.world.letVote(heir ?? nodeId);
    this.operator.ask({ change, nodeId, by: heir, address }, requestTimeoutMs, (error) => {
      log(`${words}: ${error?.message ?? 'done'}`);
      this.awaited--;
      // What was not answered in time may yet be decided, and nobody will tell.
      const isDecided = error === undefined || isVerdict(error);
      if (isDecided) this.undecided--;
      if (isDecided && change === 'remove') this.removals.splice(this.removals.indexOf(nodeId), 1);
      const isKnown = error === undefined && this.undecided === 0 && machine.address === address;
      if (isKnown) machine.leaveOldAddresses();
    });
  }

  /** Of two that are left neither may have lost what it acknowledged. */
  private mayRemove(removed: Machine): boolean {
    const { machines } = this.world;
    if (!machines.some((machine) => machine.lacksAcknowledged && machine !== removed)) return true;
    const configurations = machines.flatMap(({ node }) => node?.raft?.configuration ?? []);
    return configurations.every(({ voters }) => voters.length - this.undecided - 1 >= 3);
  }

  /** Where the machine is reached from now on, beside where it was. */
  private newAddress(machine: Machine): string {
    const address = `${machine.name}-${this.world.scheduler.eventCount}.sim:7400`;
    machine.moveTo(address);
    return address;
  }

  /**
   * Whether a majority is left without the machine, in every configuration that may come to be: nothing is
   * asked for, nobody waits for a vote, and all go by the same members.
   */
  private mayLose(lost: Machine): boolean {
    const { machines } = this.world;
    if (this.undecided > 0 || machines.some(({ isJoining }) => isJoining)) return false;
    const rafts = machines.flatMap(({ node }) => (node?.raft === undefined ? [] : [node.raft]));
    const [first] = rafts;
    if (first === undefined || !rafts.some(({ nodeId }) => nodeId === lost.nodeId)) return false;
    const { voters } = first.configuration;
    const isCalm = rafts.every(({ configuration, configurationIndex, commitIndex }) => {
      const isSettled = configuration.outgoingVoters === undefined && configuration.learners.length === 0;
      return (
        isSettled && configurationIndex === first.configurationIndex && configurationIndex <= commitIndex
      );
    });
    const left = machines.filter(({ nodeId, isGone }) => voters.includes(nodeId) && !isGone);
    return isCalm && 2 * left.filter((machine) => machine !== lost).length > voters.length;
  }
}

/**
 * Whether two others vote besides the node, as far as anybody knows: each of its entries has another copy.
 * Those who are `leaving` do not count.
 */
export function hasTwoOthers(
  { nodeId }: Machine,
  machines: readonly Machine[],
  leaving: readonly string[],
): boolean {
  const stays = (voter: string): boolean => voter !== nodeId && !leaving.includes(voter);
  const configurations = machines.flatMap(({ node }) => node?.raft?.configuration ?? []);
  const haveTwoOthers = configurations.every(({ voters, outgoingVoters = voters }) =>
    [voters, outgoingVoters].every((all) => all.filter(stays).length >= 2),
  );
  // While nobody is up nobody knows.
  return configurations.length > 0 && haveTwoOthers;
}
