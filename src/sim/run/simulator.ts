// The simulator's entry point. It runs a plan (machines, clients, operations and faults): executes its
// events, checks invariants after each one, and verifies the client history at the end. Nodes and client
// engines are unmodified production code. The same plan always gives the same result and the same hash.

import { kvLimits } from '../../kv/commands.js';
import { checkReadConsistency } from '../checkers/clients/read-levels.js';
import { checkRunLinearizability } from '../checkers/clients/black-box.js';
import type { Violation } from '../checkers/violations.js';
import type { StoredVersion } from '../checkers/clients/timeline.js';
import { checkRunTransactions } from '../checkers/transactions/simulated-run.js';
import { checkHijackResponse } from '../checkers/clients/session-hijack.js';
import { checkHistory } from '../checkers/clients/replay.js';
import { checkNoDivergence } from '../checkers/raft/divergence.js';
import { ConvergenceChecker } from './convergence.js';
import { createClient, type StartedClient } from '../world/client.js';
import { FaultDriver } from './fault-driver.js';
import { History } from '../history/history.js';
import type { Machine } from '../world/machine/machine.js';
import type { CounterName } from './coverage.js';
import { describePendingChange, memberMachines } from './current-members.js';
import type { ClientPlan, Plan } from '../plan/plan.js';
import type { SimulationObserver } from './trace-recorder.js';
import { AvailabilityChecker } from './availability.js';
import { checkStores } from './store-check.js';
import { buildNodeConfig } from '../world/machine/config.js';
import { wrapWithCountChecks, type CountCheckContext } from '../workloads/count-checks.js';
import { ClientWorkload } from '../workloads/workload.js';
import { LeaseholderRunner } from './leaseholders.js';
import { VerdictChecker } from './verdicts.js';
import { WatcherRunner } from './watches.js';
import { firstClientOrdinal, World } from './world.js';
import { virtualClusterName } from '../world/network/network.js';

/**
 * The result of `runSimulation`. The run passed if `violations` is empty.
 *
 * @experimental
 */
export interface SimulationResult {
  readonly seed: number;
  /** A hash of all events and the final state, as 16 hexadecimal digits. Equal plans give equal hashes. */
  readonly hash: string;
  readonly events: number;
  readonly virtualMs: number;
  readonly violations: readonly Violation[];
  /** How often each coverage point was reached, by name. */
  readonly coverage: Readonly<Record<string, number>>;
  /** The most recent trace lines, oldest first. */
  readonly trace: readonly string[];
}

/**
 * Options of `runSimulation`.
 *
 * @experimental
 */
export interface SimulationOptions {
  /**
   * `words` (the default) keeps the most recent significant events. `full` keeps everything, including
   * messages.
   */
  readonly trace?: 'words' | 'full';
  /** Is notified of everything that happens, and must not modify it. */
  readonly observer?: SimulationObserver;
}

/**
 * Runs the plan to its end, or to the first invariant violation.
 *
 * @experimental
 * @example
 * ```ts
 * import { planOf, runSimulation } from 'kvorum/testing';
 *
 * const { violations, hash } = runSimulation(planOf(42));
 * ```
 */
export function runSimulation(plan: Plan, options: SimulationOptions = {}): SimulationResult {
  return new Simulation(plan, options).run();
}

class Simulation {
  private readonly plan: Plan;
  private readonly world: World;
  private readonly observer: SimulationObserver | undefined;
  private readonly history = new History();
  private readonly clients: readonly ClientWorkload[];
  private readonly watcherRunner: WatcherRunner;
  private readonly leaseholderRunner: LeaseholderRunner;
  private readonly convergenceChecker: ConvergenceChecker;

  constructor(plan: Plan, options: SimulationOptions) {
    this.plan = plan;
    this.observer = options.observer;
    const world = new World(plan, options.trace ?? 'words', options.observer);
    this.world = world;
    const { scheduler, network, machines, violations, trace } = world;
    const processes = this.startClients(world.endpoints);
    this.clients = processes.map((client, i) => this.createWorkload(client, i));
    this.watcherRunner = new WatcherRunner(world, plan, processes);
    this.leaseholderRunner = new LeaseholderRunner(world, plan, processes);
    const { clients } = this;
    const driver = new FaultDriver({
      plan,
      scheduler,
      network,
      machines,
      clients,
      verdictChecker: this.createVerdictChecker(),
      log: (what) => trace.addAction('world', what),
      countCoverage: (mark) => world.countCoverage(mark),
      forgetVotesAndAcks: (nodeId) => world.checkers.forgetNode(nodeId),
      allowPromotion: (nodeId) => world.checkers.membersChecker.allowPromotion(nodeId),
      allowCommittedEntryLoss: () => world.allowCommittedEntryLoss(),
      onHijackResponse: (client, response) => {
        if (checkHijackResponse(client, response, violations)) world.countCoverage('session denied to another');
      },
    });
    if (plan.steady !== undefined) {
      new AvailabilityChecker({
        scheduler,
        violations,
        history: this.history,
        goal: plan.steady,
        machines,
        quietClient: plan.clients[0]?.name,
        lostLeaseCount: () => world.coverageCounts.get('lease lost') ?? 0,
        untilMs: plan.safetyMs,
        electionCount: () => world.checkers.electionChecker.electionCount,
      });
    }
    this.convergenceChecker = new ConvergenceChecker({
      scheduler,
      violations,
      machines,
      clients,
      healedAtMs: plan.safetyMs,
      electionTimeoutMsMax: buildNodeConfig(plan.knobs).raft.electionTimeoutMsMax,
      healedQuorumMachines: () => this.healedQuorumMachines,
      dueTransferCount: () => this.world.dueTransferCount,
      describePendingChange: () => this.describePendingChange(driver),
      canBeStableLeader: (machine) => ['sick', undefined].includes(driver.permanentFaultByMachine.get(machine)),
    });
  }

  private createVerdictChecker(): VerdictChecker | undefined {
    const { plan, world, history } = this;
    if (plan.verdicts === undefined) return undefined;
    const { scheduler, violations, machines, trace } = world;
    return new VerdictChecker({
      plan,
      goal: plan.verdicts,
      scheduler,
      violations,
      history,
      machines,
      log: (what) => trace.addAction('world', what),
      countCoverage: (mark) => world.countCoverage(mark),
    });
  }

  private describePendingChange(driver: FaultDriver): string | undefined {
    const { plan, world } = this;
    if (plan.spares === undefined) return undefined;
    if (driver.isMemberRequestPending) return 'a membership request is pending';
    return describePendingChange(world.machines, world.checkers.membersChecker.latestMembers);
  }

  /** The machines that must converge in the healed phase. */
  private get healedQuorumMachines(): Machine[] {
    const { plan, world } = this;
    if (plan.spares !== undefined) return memberMachines(world.machines, world.checkers.membersChecker.latestMembers);
    return world.machines.filter((_, i) => plan.core === undefined || plan.core.nodes.includes(i));
  }

  run(): SimulationResult {
    const { world, convergenceChecker } = this;
    const isOver = (): boolean =>
      convergenceChecker.hasEnded &&
      this.leaseholderRunner.hasEnded &&
      this.watcherRunner.hasEnded &&
      convergenceChecker.isConverged;
    let endUs = this.plan.safetyMs * 1000;
    let [backlog, earlierBacklog] = [Infinity, Infinity];
    // A leader whose disk stays slow may need more than one healed phase for the operations that queued up.
    // The last of them may start at the very end of a phase, so one more follows.
    do {
      endUs += this.plan.healMs * 1000;
      while (!world.violations.hasAny && !isOver() && this.step(endUs));
      [earlierBacklog, backlog] = [backlog, this.clients.reduce((sum, client) => sum + client.backlogCount, 0)];
    } while (backlog < earlierBacklog && (backlog > 0 || earlierBacklog !== Infinity));
    if (!world.violations.hasAny) this.verify();
    for (const violation of world.violations.list) world.trace.addViolation(violation);
    return this.buildResult();
  }

  /** Runs one event. Returns false if none is due by `endUs`. */
  private step(endUs: number): boolean {
    const { world, observer } = this;
    const event = world.step(endUs);
    if (event !== undefined && event !== 'escaped') {
      this.watcherRunner.onEvent(event);
      this.leaseholderRunner.onEvent(event);
    }
    if (observer !== undefined) {
      if (event !== undefined && event !== 'escaped') {
        observer.event?.(event, () => world.scheduler.hash());
      }
      observer.asked?.(world.scheduler.nowUs, this.history.operations);
    }
    return event !== undefined;
  }

  /** Runs the end-of-run checks. */
  private verify(): void {
    const { machines, violations, scheduler } = this.world;
    this.convergenceChecker.finish();
    if (violations.hasAny) return;
    const holders = machines.map(({ name, node }) => ({ name, raft: node?.raft }));
    checkNoDivergence(holders, violations);
    const facts = checkStores(this.healedQuorumMachines, machines, violations);
    this.verifyResponses(facts);
    for (const { name, node } of machines) {
      scheduler.addToRunHash(`${name} ${node?.stateMachine?.stateHash} ${node?.stateMachine?.contentHash}`);
    }
  }

  /** Once committed entries may be lost, only the requests made after healing must see the surviving history. */
  private mayHaveReadLostHistory(calledUs: number): boolean {
    return this.world.mayHaveLostCommits && calledUs < this.plan.safetyMs * 1000;
  }

  private verifyResponses(facts: StoredVersion[]): void {
    const { mayHaveLostCommits, violations } = this.world;
    const { operations } = this.history;
    if (mayHaveLostCommits) {
      const late = operations.filter(({ calledUs }) => !this.mayHaveReadLostHistory(calledUs));
      checkHistory(late, facts, violations);
      return;
    }
    checkHistory(operations, facts, violations);
    const frozenMs = this.plan.faults.map((fault) => (fault.kind === 'freezeClock' ? fault.forMs : 0));
    checkReadConsistency(
      operations,
      frozenMs.reduce((sum, ms) => sum + ms, 0),
      violations,
    );
    checkRunLinearizability(operations, facts, violations);
    checkRunTransactions(operations, facts, violations);
    this.watcherRunner.verify(operations, facts);
    this.leaseholderRunner.verify(facts);
  }

  private startClients(endpoints: readonly string[]): StartedClient[] {
    const { scheduler, network } = this.world;
    const { clients, seed } = this.plan;
    const cluster = virtualClusterName;
    return clients.map(({ name, user }, i) => {
      if (user !== undefined) network.identityByHost.set(name, { cluster, kind: 'user', name: user });
      return createClient(scheduler, network, seed, name, firstClientOrdinal + i, endpoints);
    });
  }

  private createWorkload({ process, engine }: StartedClient, position: number): ClientWorkload {
    const { scheduler } = this.world;
    const { history } = this;
    const plan = this.plan.clients[position] as ClientPlan;
    const operations = this.plan.operations.filter(({ client }) => client === position);
    const onCounted = (mismatch: string | undefined): void => {
      this.world.countCoverage('count checked');
      if (mismatch !== undefined) this.world.violations.add('readValue', plan.name, mismatch);
    };
    const context: CountCheckContext = {
      nowUs: () => scheduler.nowUs,
      mayHaveReadLostHistory: (calledUs) => this.mayHaveReadLostHistory(calledUs),
      onCounted,
    };
    const submitter = plan.checksCounts === true ? wrapWithCountChecks(engine, context) : engine;
    return new ClientWorkload({ scheduler, history, process, engine: submitter }, plan, operations);
  }

  private buildResult(): SimulationResult {
    const { operations } = this.history;
    const { world } = this;
    for (const { result } of operations) {
      if (result?.kind === 'transacted') world.countCoverage('transaction done');
      if (result?.kind === 'transacted' && result.code === 'CONFLICT') world.countCoverage('transaction overtaken');
      if (result?.kind !== 'failed') continue;
      world.countCoverage(`failed with ${result.code}, ${result.outcome}`);
      if (result.outcome === 'unknown') world.countCoverage('write with unknown outcome');
      if (result.code === 'CONFLICT') world.countCoverage('increment refused');
      if (result.code === 'NO_SPACE') world.countCoverage('no space');
    }
    for (const fault of this.plan.faults) {
      const isLong = fault.kind === 'pauseClient' && fault.forMs > kvLimits.sessionTtlMs;
      if (isLong) world.countCoverage('client silent beyond its session');
    }
    const others = this.plan.core?.others ?? [];
    if (others.length > 0) world.countCoverage('core without a node');
    if (others.some(({ state }) => state === 'deaf')) world.countCoverage('node heard and deaf for ever');
    const sums = {
      elections: world.checkers.electionChecker.electionCount,
      truncations: world.checkers.logChecker.truncationCount,
      committed: world.checkers.committedChecker.highestCommitIndex,
      operations: operations.length,
      failedOperations: operations.filter(({ result }) => result?.kind === 'failed').length,
      starts: world.machines.reduce((sum, { incarnation }) => sum + incarnation, 0),
    } satisfies Partial<Record<CounterName, number>>;
    return {
      seed: this.plan.seed,
      hash: world.scheduler.hash(),
      events: world.scheduler.eventCount,
      virtualMs: world.scheduler.nowUs / 1000,
      violations: world.violations.list,
      coverage: { ...Object.fromEntries(world.coverageCounts), ...sums },
      trace: world.trace.recentLines,
    };
  }
}
