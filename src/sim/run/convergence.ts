// Checks liveness in the healed phase at the end of a simulated run, when a majority of the nodes (the core)
// works again and the other nodes stay faulty. The core must soon have a leader, every client must be able to
// read and write, and all core members must reach the same log, applied index and state. After that there
// must be no needless election.

import type { Violations } from '../checkers/violations.js';
import type { Machine } from '../world/machine/machine.js';
import type { ClientWorkload } from '../workloads/workload.js';
import type { Scheduler } from '../world/scheduler.js';

export interface ConvergenceOptions {
  readonly scheduler: Scheduler;
  readonly violations: Violations;
  readonly machines: readonly Machine[];
  /** The machines that must converge, under the current membership. */
  readonly healedQuorumMachines: () => readonly Machine[];
  /** Describes a pending membership change; `undefined` if there is none. */
  readonly describePendingChange: () => string | undefined;
  /** Whether the machine can be a stable leader. A node with flapping links cannot. */
  readonly canBeStableLeader: (machine: Machine) => boolean;
  readonly clients: readonly ClientWorkload[];
  /** The transfers so far that a priority or a stalled store has required. Each of them needs one election. */
  readonly dueTransferCount: () => number;
  readonly healedAtMs: number;
  readonly electionTimeoutMsMax: number;
}

const pollIntervalUs = 100_000;
/** Extra time for everything but elections: detecting a dead link or freed disk space, and reconnecting. */
const graceMs = 4_000;
/** A leader must exist within this many maximum election timeouts. */
const leaderDeadlineInTimeouts = 10;
/** Each client must have read and written within this many maximum election timeouts. */
const responseDeadlineInTimeouts = 20;
/** After convergence, the term must not change for this many maximum election timeouts. */
const stablePeriodInTimeouts = 20;

export class ConvergenceChecker {
  private readonly options: ConvergenceOptions;
  private hasSeenLeader = false;
  private finishedProbeCount = 0;
  private convergedTerm = 0;
  private convergedTransferCount = 0;
  /** When the core first converged. */
  convergedAtUs: number | undefined;

  constructor(options: ConvergenceOptions) {
    this.options = options;
    const { scheduler, healedAtMs } = options;
    scheduler.schedule(healedAtMs * 1000 + pollIntervalUs, 'workload', undefined, () => this.poll());
  }

  /** Whether the core has converged and the quiet period has passed. */
  get hasEnded(): boolean {
    if (this.convergedAtUs === undefined) return false;
    const { scheduler, electionTimeoutMsMax } = this.options;
    return scheduler.nowUs >= this.convergedAtUs + stablePeriodInTimeouts * electionTimeoutMsMax * 1000;
  }

  /** Whether the core is converged right now. A lease expiry can add an entry after the first convergence. */
  get isConverged(): boolean {
    return this.describeNonConvergence() === undefined;
  }

  /** Call at the end of the run. */
  finish(): void {
    const { violations, clients, machines } = this.options;
    if (this.convergedAtUs === undefined) {
      const reason = this.describeNonConvergence() ?? 'requests made after all faults were healed did not complete';
      const id = clients.some(({ isIdle }) => !isIdle) ? 'availability' : 'convergence';
      violations.add(id, 'cluster', `the nodes did not converge after all faults were healed: ${reason}`);
      return;
    }
    const term = this.highestTerm();
    const neededElections = this.options.dueTransferCount() - this.convergedTransferCount;
    if (term < this.convergedTerm || term > this.convergedTerm + neededElections) {
      const message = `an unnecessary election after convergence: term ${term} after ${this.convergedTerm}`;
      violations.add('convergence', 'cluster', message);
    }
    for (const { name, isWiped, isPermanentlyDown, didExitOnDiskError } of machines) {
      if (isWiped && !isPermanentlyDown && !didExitOnDiskError)
        violations.add('identity', name, 'kept running although its disk was wiped');
    }
  }

  private poll(): void {
    const { scheduler, clients } = this.options;
    scheduler.schedule(pollIntervalUs, 'workload', undefined, () => this.poll());
    if (this.convergedAtUs !== undefined) return;
    this.checkDeadlines();
    if (!this.hasSeenLeader) {
      if (this.findAgreedLeader() === undefined) return;
      this.hasSeenLeader = true;
      for (const [i, client] of clients.entries()) this.probe(client, `probe/${i}`);
    }
    if (this.finishedProbeCount < clients.length || clients.some(({ isIdle }) => !isIdle)) return;
    if (this.describeNonConvergence() !== undefined) return;
    this.convergedAtUs = scheduler.nowUs;
    this.convergedTerm = this.highestTerm();
    this.convergedTransferCount = this.options.dueTransferCount();
  }

  private checkDeadlines(): void {
    const { scheduler, violations, clients, healedAtMs, electionTimeoutMsMax } = this.options;
    const spentMs = scheduler.nowUs / 1000 - healedAtMs;
    if (!this.hasSeenLeader && spentMs > leaderDeadlineInTimeouts * electionTimeoutMsMax + graceMs) {
      const message = `no leader ${Math.floor(spentMs)} ms after healing: ${this.describeNonConvergence() ?? ''}`;
      violations.add('availability', 'cluster', message);
    }
    if (this.finishedProbeCount === clients.length) return;
    if (spentMs <= responseDeadlineInTimeouts * electionTimeoutMsMax + graceMs) return;
    const message = `${this.finishedProbeCount} of ${clients.length} clients could read and write ${Math.floor(spentMs)} ms after healing: ${this.describeNonConvergence() ?? 'the nodes have converged'}`;
    violations.add('availability', 'cluster', message);
  }

  /** Reads, writes a new value and reads it back, retrying until all three succeed. */
  private probe(client: ClientWorkload, key: string): void {
    client.run({ kind: 'get', key }, (early) => {
      if (early.result?.kind !== 'read') return this.probe(client, key);
      client.run(client.uniquePut(key), (put) => {
        if (put.result?.kind !== 'written') return this.probe(client, key);
        client.run({ kind: 'get', key }, (late) => {
          if (late.result?.kind !== 'read' || late.result.records.length !== 1) return this.probe(client, key);
          this.finishedProbeCount++;
        });
      });
    });
  }

  private highestTerm(): number {
    return Math.max(...this.options.healedQuorumMachines().map(({ node }) => node?.raft?.currentTerm ?? 0));
  }

  /** The leader that the whole core follows. It may be outside the core. */
  private findAgreedLeader(): Machine | undefined {
    const { machines, healedQuorumMachines } = this.options;
    const followed = new Set(healedQuorumMachines().map(({ node }) => node?.raft?.leaderId));
    const [leaderId] = followed;
    if (followed.size !== 1 || leaderId === undefined) return undefined;
    const leader = machines.find(({ nodeId, isUp }) => nodeId === leaderId && isUp);
    return leader?.node?.raft?.role === 'leader' ? leader : undefined;
  }

  /** Describes why the core has not converged; `undefined` if it has. */
  private describeNonConvergence(): string | undefined {
    const core = this.options.healedQuorumMachines();
    const leader = this.findAgreedLeader();
    if (leader === undefined) {
      const views = core.map(({ name, node }) => {
        const { role = 'down', currentTerm = 0, leaderId = 'no leader' } = node?.raft ?? {};
        return `${name} is ${role} in term ${currentTerm} and follows ${leaderId}`;
      });
      return views.join(', ');
    }
    if (!this.options.canBeStableLeader(leader)) return `${leader.name} leads, but has a permanent fault`;
    if (leader.node?.raft?.isTransferring === true) return `${leader.name} is transferring the leadership`;
    const changing = this.options.describePendingChange();
    if (changing !== undefined) return changing;
    const { raft: first, stateMachine: firstState } = leader.node ?? {};
    const expected =
      `${first?.currentTerm}/${first?.lastIndex}/${first?.lastIndex}/${first?.lastIndex}/` + `${firstState?.stateHash}`;
    for (const { name, node } of core) {
      const { raft, stateMachine: state } = node ?? {};
      if (raft === undefined || state === undefined) return `${name} is not up`;
      const log =
        `${raft.currentTerm}/${raft.lastIndex}/${raft.commitIndex}/` + `${state.appliedIndex}/${state.stateHash}`;
      if (log !== expected) {
        return `${name} has term/lastIndex/commitIndex/appliedIndex/stateHash ${log}, but the leader ${leader.name} has ${expected}`;
      }
      if (state.durableAppliedIndex !== state.appliedIndex) return `${name} has not flushed its state to the store`;
      if (state.contentHash !== firstState?.contentHash) return `${name} has different contents from the leader`;
    }
    return undefined;
  }
}
