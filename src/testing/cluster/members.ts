// Adds, removes and replaces the members of a test cluster through the operator API, and restores it from a
// backup. Each method resolves when the change is complete.

import { BackupDecoder } from '../../backup/decoder.js';
import { KvorumError } from '../../base/errors.js';
import { membersMax } from '../../server/config/node-config.js';
import { Operator } from '../../sim/run/operator.js';
import type { World } from '../../sim/run/world.js';
import type { Machine } from '../../sim/world/machine/machine.js';
import { faultFreeMachine } from './plan.js';

/** Lets virtual time pass until the condition holds. */
export type WaitUntil = (condition: () => boolean) => Promise<unknown>;

/**
 * The most machines that a test cluster creates in total. Process ordinals are limited, and no reasonable
 * test needs more.
 */
const machinesMax = 90;
/** A change may wait for other changes, and for a learner to catch up. */
const changeTimeoutMs = 30_000;

export class Membership {
  private readonly world: World;
  private readonly roundTripMs: number;
  private readonly waitUntil: WaitUntil;
  private readonly removedMachines = new Set<Machine>();
  private operator: Operator | undefined;
  private wallJumpMs = 0;
  /** The revision at which the last restore left the cluster. */
  private restoredRevision: number | undefined;

  constructor(world: World, roundTripMs: number, waitUntil: WaitUntil) {
    this.world = world;
    this.roundTripMs = roundTripMs;
    this.waitUntil = waitUntil;
    for (const machine of world.machines) this.placeAtDistance(machine);
  }

  /** The machines whose nodes are members, or about to be. */
  get machines(): Machine[] {
    return this.world.machines.filter((machine) => !this.removedMachines.has(machine));
  }

  /** Moves the wall clocks of all nodes, including those that are added later. */
  jumpWallClocks(byMs: number): void {
    this.wallJumpMs += byMs;
    for (const machine of this.machines) machine.jumpWallClock(byMs);
  }

  /** Resolves with the new machine once its node has caught up. */
  async add(replaced?: Machine): Promise<Machine> {
    const { world, machines } = this;
    if (replaced === undefined && machines.length >= membersMax) {
      throw new KvorumError(
        'INVALID_ARGUMENT',
        `the cluster has ${machines.length} nodes, and the limit is ${membersMax}: remove one first, or replace it`,
      );
    }
    if (world.machines.length >= machinesMax) {
      throw new KvorumError(
        'INVALID_ARGUMENT',
        `a test cluster can create at most ${machinesMax} nodes in total: start a new cluster`,
      );
    }
    const token = this.getOperator().createJoinToken(this.wallJumpMs);
    const machine = world.addMachine(faultFreeMachine(world.machines.length));
    this.placeAtDistance(machine);
    machine.jumpWallClock(this.wallJumpMs);
    const endpoints = (): string[] => machines.map(({ address }) => address);
    const order = { name: machine.name, isLearner: false, replacedNodeId: replaced?.nodeId, endpoints };
    machine.join({ ...order, token: token ?? '' });
    try {
      await this.waitUntil(() => (replaced === undefined ? isCaughtUp(machine) : this.isVoter(machine)));
    } catch (error) {
      this.destroyMachine(machine);
      throw error;
    }
    if (replaced !== undefined) await this.destroyAfterLeaderChange(replaced);
    return machine;
  }

  /**
   * Resolves once all nodes have the backup's data and all promotions are done. Throws `CORRUPT` or `FORMAT`.
   */
  async restore(backup: readonly Uint8Array[]): Promise<void> {
    const { world, machines } = this;
    checkBackup(backup);
    // The operator knows the old cluster's secret and id.
    this.operator?.close();
    this.operator = undefined;
    // In production the clock keeps the revisions of two restores apart. A test restores many times in one second, and
    // clients refuse a cluster that reuses revisions. The margin of a restore covers the writes since the last one.
    const issuedRevision = this.restoredRevision && Math.max(this.restoredRevision, newestRevision(machines));
    world.restore(machines, backup, issuedRevision);
    const voters = Math.min(machines.length, membersMax);
    const isWhole = (): boolean => machines.filter((machine) => this.isVoter(machine)).length === voters;
    await this.waitUntil(() => machines.every(isCaughtUp) && (machines.length === 1 || isWhole()));
    this.restoredRevision = newestRevision(machines);
  }

  /** Resolves once the node is removed and its machine is destroyed. */
  async remove(machine: Machine): Promise<void> {
    let response: { readonly error: KvorumError | undefined } | undefined;
    const change = { change: 'remove', nodeId: machine.nodeId, by: undefined, address: undefined } as const;
    this.getOperator().requestChange(change, changeTimeoutMs, (error) => (response = { error }));
    await this.waitUntil(() => response !== undefined);
    if (response?.error !== undefined) throw response.error;
    await this.destroyAfterLeaderChange(machine);
  }

  /** Adds the round trip to the routes between this machine and all others. */
  private placeAtDistance({ name }: Machine): void {
    if (this.roundTripMs === 0) return;
    const { network } = this.world;
    const conditions = { ...network.conditions, latencyUsMin: (this.roundTripMs * 1_000) / 2 };
    for (const other of this.machines.filter((machine) => machine.name !== name)) {
      network.routeBetween(name, other.name).conditions = conditions;
      network.routeBetween(other.name, name).conditions = conditions;
    }
  }

  /** Waits for another node to lead, then destroys the machine. */
  private async destroyAfterLeaderChange(machine: Machine): Promise<void> {
    const others = this.machines.filter((other) => other !== machine);
    await this.waitUntil(() => others.some(({ node }) => node?.raft?.role === 'leader'));
    this.destroyMachine(machine);
  }

  private destroyMachine(machine: Machine): void {
    this.removedMachines.add(machine);
    machine.destroy();
  }

  private isVoter({ nodeId }: Machine): boolean {
    const { latestMembers } = this.world.checkers.membersChecker;
    return latestMembers?.members.some((member) => member.nodeId === nodeId && member.role === 'voter') ?? false;
  }

  private getOperator(): Operator {
    this.operator ??= new Operator(this.world);
    return this.operator;
  }
}

/** Validates the backup before any data is destroyed. */
function checkBackup(backup: readonly Uint8Array[]): void {
  const decoder = new BackupDecoder();
  for (const piece of backup) for (const part of decoder.push(piece)) void part;
  decoder.end();
}

function newestRevision(machines: readonly Machine[]): number {
  return Math.max(...machines.map(({ node }) => node?.stateMachine?.revision ?? 0));
}

/** Whether the node knows a leader and has applied its whole log. */
function isCaughtUp({ node }: Machine): boolean {
  const raft = node?.raft;
  return raft?.leaderId !== undefined && raft.commitIndex > 1 && raft.appliedIndex === raft.lastIndex;
}
