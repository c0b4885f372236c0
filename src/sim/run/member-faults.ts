// Injects the membership faults of a simulation plan: joins, operator requests and permanent machine losses.
// The cluster must be able to survive them. A machine is lost only if a majority remains however the pending
// changes end, and no member is removed if the corrupted nodes would then stop being a minority.

import { assertNever } from '../../base/assert.js';
import type { Configuration } from '../../raft/types.js';
import type { MemberJoin, MemberFault, MemberRequest } from '../plan/faults.js';
import { buildNodeConfig } from '../world/machine/config.js';
import { isNonRetryable } from '../world/machine/joining.js';
import type { Machine } from '../world/machine/machine.js';
import { Operator, type OperatorWorld } from './operator.js';

/** The operator's request timeout. */
const requestTimeoutMs = 5_000;
/** Extra time, beyond election timeouts, for the leader to notice a lost machine. */
const lossDetectionMarginMs = 500;

export interface MemberFaultsWorld extends OperatorWorld {
  log(what: string): void;
  /** Records that an operator asked to promote the node, whether or not it has caught up. */
  allowPromotion(nodeId: string): void;
}

export class MemberFaults {
  private readonly world: MemberFaultsWorld;
  private readonly operator: Operator;
  private lastJoinToken: string | undefined;
  /** The number of requests that may still take effect. */
  private undecidedRequestCount = 0;
  /** The nodes that those requests would remove. */
  private readonly pendingRemovals: string[] = [];
  /** The number of requests that the operator is still waiting for. */
  private pendingRequestCount = 0;
  /**
   * Until this time the leader may believe that a lost machine is alive, and may start a change that needs
   * that machine.
   */
  private lossUndetectedUntilUs = 0;

  constructor(world: MemberFaultsWorld) {
    this.world = world;
    this.operator = new Operator(world);
  }

  /** Whether a request is pending. Its retries may continue into the healed phase. */
  get isRequestPending(): boolean {
    return this.pendingRequestCount > 0;
  }

  /** Members whose removal was requested and may take effect at any time. */
  get leavingMembers(): readonly string[] {
    return this.pendingRemovals;
  }

  /** `machine` is the fault's target. */
  inject(fault: MemberFault, machine: Machine): void {
    switch (fault.kind) {
      case 'join':
        this.join(fault, machine);
        return;
      case 'changeMember':
        this.requestChange(fault, machine);
        return;
      case 'loss':
        if (this.mayLoseMachine(machine)) this.loseMachine(machine);
        return;
      default:
        assertNever(fault);
    }
  }

  private join({ name, replaces, isLearner = false, sharesToken }: MemberJoin, machine: Machine): void {
    const { machines } = this.world;
    const shared = sharesToken === true ? this.lastJoinToken : undefined;
    const token = shared ?? this.operator.createJoinToken();
    if (token === undefined) return;
    this.lastJoinToken = token;
    const others = machines.filter((other) => other !== machine);
    const endpoints = (): string[] => others.map(({ address }) => address);
    const replaced = replaces === undefined ? undefined : machines[replaces]?.nodeId;
    machine.join({ name, token, isLearner, replacedNodeId: replaced, endpoints });
  }

  private loseMachine(machine: Machine): void {
    const { scheduler, plan } = this.world;
    machine.destroy();
    const { electionTimeoutMsMax } = buildNodeConfig(plan.knobs).raft;
    this.lossUndetectedUntilUs = scheduler.nowUs + (2 * electionTimeoutMsMax + lossDetectionMarginMs) * 1000;
  }

  private requestChange(fault: MemberRequest, machine: Machine): void {
    const { machines, scheduler, log } = this.world;
    if (scheduler.nowUs < this.lossUndetectedUntilUs) {
      scheduler.scheduleAt(this.lossUndetectedUntilUs, 'fault', undefined, () => this.requestChange(fault, machine));
      return;
    }
    const { change, by } = fault;
    const { nodeId } = machine;
    if (change === 'remove' && !this.mayRemove(machine)) return;
    const replacement = by === undefined ? undefined : machines[by]?.nodeId;
    const address = change === 'move' ? this.assignNewAddress(machine) : undefined;
    const description = [change, nodeId, replacement, address].filter((part) => part !== undefined).join(' ');
    log(`the operator requests: ${description}`);
    this.undecidedRequestCount++;
    this.pendingRequestCount++;
    if (change === 'remove') this.pendingRemovals.push(nodeId);
    if (change === 'promote' || change === 'replace') this.world.allowPromotion(replacement ?? nodeId);
    this.operator.requestChange({ change, nodeId, by: replacement, address }, requestTimeoutMs, (error) => {
      log(`${description}: ${error?.message ?? 'done'}`);
      this.pendingRequestCount--;
      // A request that timed out may still take effect, without any notification.
      const isDecided = error === undefined || isNonRetryable(error);
      if (isDecided) this.undecidedRequestCount--;
      if (isDecided && change === 'remove') this.pendingRemovals.splice(this.pendingRemovals.indexOf(nodeId), 1);
      const isKnown = error === undefined && this.undecidedRequestCount === 0 && machine.address === address;
      if (isKnown) machine.closeOldAddressesToPeers();
    });
  }

  /** While another member has a corrupt log or store, at least three voters must remain. */
  private mayRemove(removed: Machine): boolean {
    const { machines } = this.world;
    if (!machines.some((machine) => machine.hasLostAckedData && machine !== removed)) return true;
    const configurations = knownConfigurations(machines);
    return configurations.every(({ voters }) => voters.length - this.undecidedRequestCount - 1 >= 3);
  }

  /** Gives the machine a new address. The old ones keep working. */
  private assignNewAddress(machine: Machine): string {
    const address = `${machine.name}-${this.world.scheduler.eventCount}.sim:7400`;
    machine.moveTo(address);
    return address;
  }

  /**
   * Whether a majority remains without the machine in every possible configuration: no request is pending, no
   * learner awaits promotion, all running nodes have the same committed configuration, and no stopped node has
   * a newer one.
   */
  private mayLoseMachine(lost: Machine): boolean {
    const { machines } = this.world;
    if (this.undecidedRequestCount > 0 || machines.some(({ isJoining }) => isJoining)) return false;
    const rafts = machines.flatMap(({ node }) => (node?.raft === undefined ? [] : [node.raft]));
    const [first] = rafts;
    if (first === undefined || !rafts.some(({ nodeId }) => nodeId === lost.nodeId)) return false;
    const { voters } = first.configuration;
    const hasNewer = ({ node, isPermanentlyDown, lastMembership }: Machine): boolean =>
      node?.raft === undefined && !isPermanentlyDown && (lastMembership?.index ?? 0) > first.configurationIndex;
    if (machines.some(hasNewer)) return false;
    const isStable = rafts.every(({ configuration, configurationIndex, commitIndex }) => {
      const isSettled = configuration.outgoingVoters === undefined && configuration.learners.length === 0;
      return isSettled && configurationIndex === first.configurationIndex && configurationIndex <= commitIndex;
    });
    const left = machines.filter(({ nodeId, isPermanentlyDown }) => voters.includes(nodeId) && !isPermanentlyDown);
    return isStable && 2 * left.filter((machine) => machine !== lost).length > voters.length;
  }
}

/**
 * Whether every known configuration has two other voters, so that each of the node's entries has another
 * copy. Members in `leaving` do not count.
 */
export function hasTwoOtherVoters(
  { nodeId }: Machine,
  machines: readonly Machine[],
  leaving: readonly string[],
): boolean {
  const stays = (voter: string): boolean => voter !== nodeId && !leaving.includes(voter);
  const configurations = knownConfigurations(machines);
  const haveTwoOthers = configurations.every(({ voters, outgoingVoters = voters }) =>
    [voters, outgoingVoters].every((all) => all.filter(stays).length >= 2),
  );
  return configurations.length > 0 && haveTwoOthers;
}

/** Stopped nodes count too, because all running nodes may have missed the latest membership change. */
function knownConfigurations(machines: readonly Machine[]): Configuration[] {
  return machines.flatMap(
    ({ node, isPermanentlyDown, lastMembership }) =>
      node?.raft?.configuration ?? (isPermanentlyDown ? undefined : lastMembership?.configuration) ?? [],
  );
}
