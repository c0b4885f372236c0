// Drives one chaos run: starts the nodes, the load and the user's programs, executes the fault plan, heals,
// waits for convergence, reads every key, and stops everything. It collects the evidence that `verdict.ts`
// checks. It stops every process that it started, even after an error or `interrupt`.

import { connect, KvorumError, type KvorumClient, type TlsOptions } from '../client/index.js';
import { assertNever } from '../base/assert.js';
import { Prng } from '../base/prng.js';
import type { HistoryOperation } from '../sim/history/file.js';
import { abortableSleep, RunClock } from './clock.js';
import type {
  LaunchLoad,
  LoadProcess,
  MirrorControl,
  MirrorResult,
  NodeControl,
  DetectedCorruption,
  UnexpectedExit,
} from './control.js';
import { FaultInjector, type FaultRecord } from './faults/injector.js';
import type { UntestedLease } from './faults/lease-faults.js';
import type { KeyHistory } from './key-history.js';
import { ProgramObserver } from './program-observer.js';
import { pacedRequestRateScale } from './program-plan.js';
import type { ClusterLoss } from './faults/cluster-loss.js';
import type { ProxiedLinks } from './links.js';
import { waitForExpiry } from './load/leaseholder.js';
import { toOutcomeFields } from './load/load.js';
import type { LoadReport } from './load/messages.js';
import { readFinalInventory } from './load/shop.js';
import {
  ClusterObserver,
  type LeadershipPeriod,
  type NodeStatePeriod,
  type ObservedNode,
  type NodeWarning,
} from './observer.js';
import type { FinalInventory, OrderRecord } from './order-check.js';
import { clusterLossFaults, type ChaosPlan } from './plan.js';
import type { ProgramControl, ProgramRecord } from './programs.js';
import type { ChaosScenario } from './scenario.js';
import type { LockRecord } from './lock-check.js';
import type { LeaseRecord } from './lease-check.js';
import type { WatcherRecord } from './watch-check.js';
import { formatCount } from './format.js';
import type { KillCoverageByMoment } from './unkilled-writes.js';

export interface ChaosOptions {
  readonly plan: ChaosPlan;
  /** Ids of the load processes, for which `links` has proxies. */
  readonly loadProcessIds: readonly string[];
  /** The total number of logical clients across all load processes. */
  readonly clientCount: number;
  /** The number of keys in use at one time. */
  readonly keyCount: number;
  readonly keyPrefix: string;
  readonly nodes: readonly ObservedNode[];
  readonly links: ProxiedLinks;
  /** The round trip that `links` adds between the nodes. */
  readonly roundTripMs?: number | undefined;
  /** The paths of the clients' TLS files. */
  readonly tls: TlsOptions | undefined;
  /** The access token for a cluster that was already running. */
  readonly token?: string | undefined;
  /** `undefined` for an external cluster that is already running. */
  readonly control: NodeControl | undefined;
  /** `undefined` if the run has no mirror. */
  readonly mirror: MirrorControl | undefined;
  /** `undefined` if the run has no programs of the user. */
  readonly programs: ProgramControl | undefined;
  /** The command line that repeats the plan. */
  readonly repeatCommand: string;
  readonly scenario?: Pick<ChaosScenario, 'run' | 'requestRateScale' | 'statusPollIntervalMs'> | undefined;
  readonly launchLoad: LaunchLoad;
  onOperations(operations: readonly HistoryOperation[]): void;
  onOrders(orders: readonly OrderRecord[]): void;
  onFault(record: FaultRecord): void;
  /** Called with a description of each phase as it begins. */
  onPhase(description: string, isLoad?: boolean): void;
}

export type Convergence =
  | { readonly kind: 'converged'; readonly afterMs: number }
  | { readonly kind: 'not'; readonly reason: string }
  /** The run was interrupted first. */
  | { readonly kind: 'skipped' };

/** Everything recorded during a run. Times are nanoseconds since it began. */
export interface ChaosEvidence {
  readonly plan: ChaosPlan;
  /** The round trip that was added between the nodes. Default: 0. */
  readonly roundTripMs?: number | undefined;
  readonly clientCount: number;
  readonly keyCount: number;
  /**
   * All operations, in the order in which they were reported. The final reads are included, under the client
   * name `final`.
   */
  readonly operations: readonly HistoryOperation[];
  /** The shop's operations, in the order in which they were reported. */
  readonly orders: readonly OrderRecord[];
  /** The records of all watchers, each watcher's in delivery order. */
  readonly watcherRecords: readonly WatcherRecord[];
  /** The records of all lock holders. */
  readonly lockRecords: readonly LockRecord[];
  /** The records of all lease holders. */
  readonly leaseRecords: readonly LeaseRecord[];
  /** Lease keys that did not expire after the faults ended, or `undefined` if they could not be read. */
  readonly unexpiredLeaseKeys: readonly string[] | undefined;
  /** The shop's final state, or `undefined` if it could not be read. */
  readonly finalInventory: FinalInventory | undefined;
  readonly faults: readonly FaultRecord[];
  /** Set if the cluster was lost and restored from a backup. */
  readonly clusterLoss?: ClusterLoss;
  readonly mirrorResult?: MirrorResult;
  /** Set if the run had programs of the user. */
  readonly programs?: readonly ProgramRecord[];
  /** The changes of the programs' keys. */
  readonly keyHistory?: KeyHistory | undefined;
  /** The programs' changes during the faults, without locks and registrations. `undefined` if it is unknown. */
  readonly programChangeCount?: number | undefined;
  /** The kinds of write that the programs made during the faults of a thorough run, and their kills. */
  readonly killCoverage?: KillCoverageByMoment | undefined;
  /** Set if the programs had a lease that no fault outlasted. */
  readonly untestedLease?: UntestedLease | undefined;
  /** The command line that repeats the plan. */
  readonly repeatCommand: string;
  readonly statePeriods: readonly NodeStatePeriod[];
  /** The periods in which each node led, in the order in which they were noticed. */
  readonly leadershipPeriods: readonly LeadershipPeriod[];
  readonly warnings: readonly NodeWarning[];
  /** The violations that the observer found. */
  readonly observerProblems: readonly string[];
  readonly unexpectedExits: readonly UnexpectedExit[];
  readonly detectedCorruptions: readonly DetectedCorruption[];
  readonly convergence: Convergence;
  /** The store's final revision. Set only if the store started empty, only the load wrote, and all nodes agree. */
  readonly finalRevision: number | undefined;
  /** Keys whose final read failed. */
  readonly unreadableKeys: readonly string[];
  readonly isInterrupted: boolean;
  /** Set if a load process of an interrupted run exited unexpectedly, so that some operations are missing. */
  readonly loadFailure?: string;
  readonly loadFromNs: number;
  readonly loadToNs: number;
  readonly endNs: number;
}

const bootstrapTimeoutMs = 60_000;
/** How long the faults wait for the services to connect. A service may connect only when the command calls it. */
const appConnectTimeoutMs = 5_000;
const convergeTimeoutMs = 90_000;
/**
 * How long the run waits for leases to expire. It is many times the longest TTL, because leases do not expire
 * while there is no leader or the leader is starved of CPU.
 */
const expiryTimeoutMs = 90_000;
/** Covers the longest operation timeout plus closing the client. */
const loadStopTimeoutMs = 12_000;
const keyTtlMs = 12_000;
/** The approximate total request rate against a cluster that responds immediately. */
export const targetOperationsPerSecond = 400;
export const finalReadClientId = 'final';

export class ChaosRun {
  private readonly options: ChaosOptions;
  private readonly clock = new RunClock();
  private observer: ClusterObserver;
  /** The observer of the cluster before it was lost. */
  private observerBeforeLoss: ClusterObserver | undefined;
  private clusterLoss: ClusterLoss | undefined;
  private mirrorResult: MirrorResult | undefined;
  private killCoverage: KillCoverageByMoment | undefined;
  private readonly injector: FaultInjector;
  private readonly programObserver: ProgramObserver | undefined;
  private readonly interruptController = new AbortController();
  /** Aborted when the faults must end before their time. */
  private readonly stopFaultsController = new AbortController();
  private readonly operations: HistoryOperation[] = [];
  private readonly orders: OrderRecord[] = [];
  private readonly watcherRecords: WatcherRecord[] = [];
  private readonly lockRecords: LockRecord[] = [];
  private readonly leaseRecords: LeaseRecord[] = [];
  private unexpiredLeaseKeys: readonly string[] | undefined;
  private finalInventory: FinalInventory | undefined;
  private readonly faults: FaultRecord[] = [];
  private readonly unexpectedExits: UnexpectedExit[] = [];
  private readonly detectedCorruptions: DetectedCorruption[] = [];
  private pendingObserverSwap: Promise<unknown> = Promise.resolve();
  private readonly loadProcesses: LoadProcess[] = [];
  private fatalLoadError: string | undefined;
  /** Set if a load process exited unexpectedly. Its last operations are missing. */
  private loadFailure: string | undefined;
  /** How long the run waited for the cluster before the programs finished. It is part of the convergence time. */
  private recoveryWaitNs = 0;
  /** When the latest acknowledged request of the built-in load was sent. */
  private lastServedCallNs = -Infinity;
  private faultsEndedNs = Infinity;
  private isInterrupted = false;
  private isStopping = false;

  constructor(options: ChaosOptions) {
    this.options = options;
    const { nodes, loadProcessIds, control, links, programs } = options;
    this.observer = new ClusterObserver(
      nodes,
      options.tls,
      this.clock,
      options.scenario?.statusPollIntervalMs,
      options.token,
    );
    // A scenario has its own faults and checks, and measures the cluster under exactly its own load.
    if (programs !== undefined && options.scenario === undefined) {
      this.programObserver = new ProgramObserver({
        endpoints: nodes.map(({ address }) => address),
        tls: options.tls,
        loadKeyPrefix: options.keyPrefix,
        listsLeases: programs.appIds.length > 0,
        clock: this.clock,
      });
    }
    this.injector = new FaultInjector({
      nodeIds: nodes.map(({ id }) => id),
      clientIds: [...loadProcessIds, ...(programs?.dialerIds ?? [])],
      control,
      apps: programs,
      programIds: programs?.dialerIds,
      leases: this.programObserver && { plan: options.plan, tracker: this.programObserver.leases },
      links,
      clock: this.clock,
      leader: () => this.observer.leader,
      isHealthy: (node, afterNs) => this.observer.isHealthy(node, afterNs),
      onRecord: (record) => this.recordFault(record),
      onLoss: (loss) => this.onClusterLoss(loss),
    });
  }

  /** A progress line with the counts so far. */
  get progressText(): string {
    const done = this.faults.filter((record) => record.done === 'done').length;
    const { isPaced, faults: planned } = this.options.plan;
    const faults = isPaced === true ? formatCount(done, 'fault') : `${done} of ${formatCount(planned.length, 'fault')}`;
    return `${formatCount(this.operations.length, 'operation')}, ${faults}`;
  }

  /** Ends the run early. `run` resolves soon with the evidence so far. */
  interrupt(): void {
    this.isInterrupted = true;
    this.abortRun();
  }

  /** Records an unexpected exit of a node and restarts it, so that the run continues. */
  onUnexpectedExit(exit: UnexpectedExit): void {
    this.unexpectedExits.push(exit);
    void abortableSleep(500, this.interruptController.signal).then(() => {
      if (!this.isStopping && !this.interruptController.signal.aborted) this.options.control?.start(exit.nodeId);
    });
  }

  /** Records that a node reported disk corruption. */
  onCorruptionDetected(nodeId: string): void {
    this.detectedCorruptions.push({ nodeId, atNs: this.clock.nowNs() });
  }

  /** Records a node's report of a new leader. */
  onLeaderChanged(nodeId: string, leaderId: string | undefined, term: number): void {
    this.observer.onLeaderChanged(nodeId, leaderId, term);
  }

  /**
   * Starts a new observer, because the terms and hashes of the restored cluster are unrelated to those of the
   * lost one.
   */
  private onClusterLoss(clusterLoss: ClusterLoss): void {
    this.clusterLoss = clusterLoss;
    this.observerBeforeLoss = this.observer;
    const { nodes, tls } = this.options;
    this.observer = new ClusterObserver(nodes, tls, this.clock);
    this.pendingObserverSwap = Promise.all([this.observerBeforeLoss.stop(), this.observer.start()]);
  }

  /**
   * Rejects with `UNAVAILABLE` if the cluster does not start, and with `INTERNAL` if a load process fails.
   */
  async run(): Promise<ChaosEvidence> {
    const { mirror, programs, onPhase } = this.options;
    const { signal } = this.interruptController;
    try {
      await this.startNodes();
      if (mirror !== undefined) onPhase('starting the mirror');
      await mirror?.start(signal);
      onPhase('running the load and injecting faults', true);
      const loadFromNs = this.clock.nowNs();
      if (!signal.aborted) await this.startLoadProcesses();
      await this.startPrograms();
      await this.injectFaults();
      this.faultsEndedNs = this.clock.nowNs();
      onPhase('healing');
      this.injector.heal();
      await this.stopLoadProcesses();
      const loadToNs = this.clock.nowNs();
      await this.finishPrograms();
      const problem = this.fatalLoadError ?? (this.isInterrupted ? undefined : this.loadFailure);
      if (problem !== undefined) throw new KvorumError('INTERNAL', problem);
      const convergence = await this.measureConvergence();
      const revision = this.observer.latestReport(this.firstNodeId)?.revision;
      await this.programObserver?.catchUp(convergence.kind === 'converged' ? revision : undefined, signal);
      const unreadableKeys = convergence.kind === 'skipped' ? [] : await this.readBackAllKeys(convergence);
      if (convergence.kind === 'converged') await this.switchOverToMirror();
      // A restore shifts revisions, and programs write without a record, so revisions no longer count the writes.
      const isOwn = this.options.control !== undefined && this.clusterLoss === undefined && programs === undefined;
      const isCounted = convergence.kind === 'converged' && isOwn;
      const finalRevision = isCounted ? this.observer.latestReport(this.firstNodeId)?.revision : undefined;
      return this.collectEvidence({ convergence, finalRevision, unreadableKeys, loadFromNs, loadToNs });
    } finally {
      await this.stopAll();
    }
  }

  private async injectFaults(): Promise<void> {
    const { plan, scenario, control, programs, tls } = this.options;
    const { injector, observer, clock, faults } = this;
    const { signal } = this.stopFaultsController;
    const recordFault = (record: FaultRecord): void => this.recordFault(record);
    const context = { control, programs, tls, injector, faults, recordFault, observer, clock, signal };
    if (scenario === undefined) await Promise.all([this.runPlan(), abortableSleep(plan.durationMs, signal)]);
    else if (!signal.aborted) await scenario.run(context);
  }

  private async runPlan(): Promise<void> {
    const { isPaced, faults, durationMs } = this.options.plan;
    if (isPaced !== true) return this.injector.run(faults);
    const pacing = {
      durationMs,
      hasServed: (afterNs: number) => this.lastServedCallNs > afterNs,
      changeCount: () => this.programObserver?.activity.changeCount ?? 0,
    };
    await this.injector.runPaced(this.options.plan, pacing, this.programObserver);
    this.killCoverage = this.measureKillCoverage();
  }

  /** Leaves out the writes before the first fault, which only set up the test. */
  private measureKillCoverage(): KillCoverageByMoment | undefined {
    const { isThorough, faults } = this.options.plan;
    const hasKills = isThorough === true && faults.some(({ kind }) => kind === 'app-kill');
    if (!hasKills || this.programObserver === undefined) return undefined;
    const { afterWrite, beforeWrite } = this.programObserver.kindsByMoment;
    const fromNs = this.faults[0]?.fromNs ?? 0;
    return { afterWrite: afterWrite.measureCoverage(fromNs), beforeWrite: beforeWrite.measureCoverage(fromNs) };
  }

  /** Counts from the first fault on, because what a service writes at its first start does not show that it worked. */
  private countProgramChanges(): number | undefined {
    if (this.programObserver === undefined) return undefined;
    const { activity, history } = this.programObserver;
    const done = this.faults.filter((fault) => fault.done === 'done');
    const firstNs = done.reduce((earliest, { fromNs }) => Math.min(earliest, fromNs), Infinity);
    const count = done.length === 0 ? activity.changeCount : activity.countBetween(firstNs, this.faultsEndedNs);
    return count === 0 && history.gaps.length > 0 ? undefined : count;
  }

  private recordFault(record: FaultRecord): void {
    this.faults.push(record);
    this.options.onFault(record);
  }

  private collectEvidence(
    part: Pick<ChaosEvidence, 'convergence' | 'finalRevision' | 'unreadableKeys' | 'loadFromNs' | 'loadToNs'>,
  ): ChaosEvidence {
    const { plan, clientCount, keyCount, programs, repeatCommand } = this.options;
    const seen = this.observerBeforeLoss === undefined ? [this.observer] : [this.observerBeforeLoss, this.observer];
    const {
      operations,
      orders,
      watcherRecords,
      lockRecords,
      leaseRecords,
      finalInventory,
      faults,
      unexpectedExits,
      detectedCorruptions,
    } = this;
    return {
      ...part,
      plan,
      roundTripMs: this.options.roundTripMs,
      clientCount,
      keyCount,
      operations,
      orders,
      watcherRecords,
      lockRecords,
      leaseRecords,
      unexpiredLeaseKeys: this.unexpiredLeaseKeys,
      finalInventory,
      faults,
      ...(this.clusterLoss === undefined ? {} : { clusterLoss: this.clusterLoss }),
      ...(this.mirrorResult === undefined ? {} : { mirrorResult: this.mirrorResult }),
      ...(programs === undefined ? {} : { programs: programs.records() }),
      keyHistory: this.programObserver?.history,
      programChangeCount: this.countProgramChanges(),
      killCoverage: this.killCoverage,
      untestedLease: this.injector.untestedLease,
      repeatCommand,
      statePeriods: seen.flatMap(({ statePeriods }) => statePeriods),
      leadershipPeriods: seen.flatMap(({ leadershipPeriods }) => leadershipPeriods),
      warnings: seen.flatMap(({ warnings }) => warnings),
      observerProblems: seen.flatMap(({ problems }) => problems),
      unexpectedExits,
      detectedCorruptions,
      ...(this.loadFailure === undefined ? {} : { loadFailure: this.loadFailure }),
      isInterrupted: this.interruptController.signal.aborted,
      endNs: this.clock.nowNs(),
    };
  }

  private get firstNodeId(): string {
    return this.options.nodes[0]?.id ?? '';
  }

  private async startNodes(): Promise<void> {
    const { control, onPhase, nodes } = this.options;
    onPhase(control === undefined ? 'connecting to the cluster' : `starting ${nodes.length} nodes`);
    for (const { id } of control?.nodes ?? []) control?.start(id);
    await this.observer.start();
    const reason = await this.waitForConvergence(bootstrapTimeoutMs);
    if (reason === undefined || this.interruptController.signal.aborted) return;
    throw new KvorumError('UNAVAILABLE', `the cluster was not ready after ${bootstrapTimeoutMs} ms: ${reason}`);
  }

  /** Waits for the nodes to converge. On a timeout, returns the reason why they have not. */
  private async waitForConvergence(timeoutMs: number): Promise<string | undefined> {
    const isConverged = await this.waitUntil(() => this.describeDisagreement() === undefined, timeoutMs);
    return isConverged ? undefined : this.describeDisagreement();
  }

  /** Returns false on a timeout, or if the run is interrupted first. */
  private async waitUntil(condition: () => boolean | Promise<boolean>, timeoutMs: number): Promise<boolean> {
    const { signal } = this.interruptController;
    const endNs = this.clock.nowNs() + timeoutMs * 1e6;
    while (!(await condition())) {
      if (signal.aborted || this.clock.nowNs() >= endNs) return false;
      await abortableSleep(50, signal);
    }
    return true;
  }

  private async startPrograms(): Promise<void> {
    const { programs } = this.options;
    if (programs === undefined) return;
    // A command may exit at once, and a history without a successful operation would be inconclusive.
    await this.waitUntil(() => this.operations.some(({ out }) => out.st === 'ok'), bootstrapTimeoutMs);
    await this.programObserver?.start();
    const { signal } = this.stopFaultsController;
    if (signal.aborted) return;
    programs.startApps(this.clock, () => this.stopFaults());
    // Faults that begin while a service is still loading do not test it, and can keep it from ever doing its work.
    const hasDialed = (id: string): boolean => this.options.links.dialCount(id) > 0;
    await this.waitUntil(() => signal.aborted || programs.appIds.every(hasDialed), appConnectTimeoutMs);
    if (!signal.aborted) programs.startCommand();
  }

  /**
   * Lets the programs finish on a recovered cluster, so that a slow recovery does not count against them. They
   * must then stop, because the nodes' states cannot be compared while a service writes.
   */
  private async finishPrograms(): Promise<void> {
    const { programs, onPhase } = this.options;
    if (programs === undefined) return;
    const healedNs = this.clock.nowNs();
    const hasRecovered = await this.waitForRecovery(healedNs);
    this.recoveryWaitNs = this.clock.nowNs() - healedNs;
    // The check may call a service that the last fault has killed.
    await this.waitUntil(() => !this.injector.isAppStarting, appConnectTimeoutMs);
    if (hasRecovered) await programs.finish(this.interruptController.signal, onPhase);
    onPhase('stopping the programs');
    await programs.stopAll();
  }

  /** Waits until the cluster serves reads and every node is a running voter. */
  private async waitForRecovery(healedNs: number): Promise<boolean> {
    const { nodes, tls, token, control, keyPrefix } = this.options;
    const { signal } = this.interruptController;
    const client = await connect({ endpoints: nodes.map(({ address }) => address), tls, token, lazy: true });
    try {
      return await this.waitUntil(async () => {
        if (!(await canRead(client, keyPrefix, signal))) return false;
        return control?.nonVoters.length === 0 && nodes.every(({ id }) => this.observer.isHealthy(id, healedNs));
      }, convergeTimeoutMs);
    } finally {
      await client.close();
    }
  }

  private describeDisagreement(): string | undefined {
    const { nonVoters: withoutVote = [] } = this.options.control ?? {};
    if (withoutVote.length > 0) return `${withoutVote.join(', ')} not yet promoted to voter`;
    return this.observer.describeDisagreement();
  }

  /**
   * How the load uses the HTTP API. It does not use it on an external cluster, which may not serve HTTP and
   * must not get idempotency records. A run with a restore uses no idempotency keys: a request that is
   * retried across the restore may rightly be applied in both clusters, and a history cannot express that as
   * one operation.
   */
  private chooseHttpLoadMode(): 'plain' | 'idempotent' | undefined {
    const { control, plan } = this.options;
    if (control === undefined) return undefined;
    return plan.faults.some(({ kind }) => clusterLossFaults.includes(kind)) ? 'plain' : 'idempotent';
  }

  private async startLoadProcesses(): Promise<void> {
    const { plan, loadProcessIds, clientCount, keyCount, keyPrefix, nodes, links, tls, launchLoad } = this.options;
    const { requestRateScale = plan.isPaced === true ? pacedRequestRateScale : 1 } = this.options.scenario ?? {};
    const seeds = new Prng(plan.seed ^ 0x10ad);
    const hasLongTimeouts = plan.faults.length > 0 && plan.faults.every(({ kind }) => kind === 'certificates');
    await Promise.all(
      loadProcessIds.map((id, index) => {
        const share =
          Math.floor(clientCount / loadProcessIds.length) + (index < clientCount % loadProcessIds.length ? 1 : 0);
        const settings = {
          id,
          keys: keyCount,
          keyPrefix,
          keyTtlMs,
          clients: share,
          endpoints: nodes.map((node) => links.addressSeenBy(id, node.id)),
          tls,
          token: this.options.token,
          hasLongTimeouts,
          http: hasLongTimeouts ? undefined : this.chooseHttpLoadMode(),
          seed: seeds.uint32(),
          clockBase: this.clock.serializedOrigin,
          pauseMs: (clientCount / targetOperationsPerSecond / requestRateScale) * 1_000,
          pauseScale: 1 / requestRateScale,
          // Compaction would also remove the history of the programs' keys.
          compacts: this.options.control !== undefined && this.options.programs === undefined,
        };
        return new Promise<void>((resolve) => {
          const load = launchLoad((report) => {
            if (report.kind !== 'ready') {
              this.handleReport(id, report);
              return;
            }
            load.send({ kind: 'start', settings });
            resolve();
          });
          this.loadProcesses.push(load);
          void load.exitPromise.then(({ isCleanExit, exitDescription }) => {
            if (!this.isStopping && !isCleanExit) this.onLoadExit(`load process ${id} ended with ${exitDescription}`);
            resolve();
          });
        });
      }),
    );
  }

  private handleReport(id: string, report: Exclude<LoadReport, { kind: 'ready' }>): void {
    switch (report.kind) {
      case 'operations':
        for (const operation of report.operations) {
          this.operations.push(operation);
          if (operation.out.st === 'ok') this.lastServedCallNs = Math.max(this.lastServedCallNs, operation.call);
        }
        this.options.onOperations(report.operations);
        return;
      case 'orders':
        for (const order of report.orders) this.orders.push(order);
        this.options.onOrders(report.orders);
        return;
      case 'watched':
        for (const record of report.watcherRecords) this.watcherRecords.push(record);
        return;
      case 'held':
        for (const record of report.lockRecords) this.lockRecords.push(record);
        return;
      case 'leased':
        for (const record of report.leaseRecords) this.leaseRecords.push(record);
        return;
      case 'failed':
        this.failRun(`load process ${id} failed: ${report.message}`);
        return;
      default:
        assertNever(report);
    }
  }

  /** Fails the run, because an incomplete history proves nothing. */
  private failRun(problem: string): void {
    this.fatalLoadError ??= problem;
    this.abortRun();
  }

  /**
   * Like `failRun`, unless the run is interrupted. A service manager that stops this process may stop the load
   * processes at the same moment, and the evidence is then still worth checking.
   */
  private onLoadExit(description: string): void {
    this.loadFailure ??= description;
    this.abortRun();
  }

  private abortRun(): void {
    this.interruptController.abort();
    this.stopFaults();
  }

  private stopFaults(): void {
    this.stopFaultsController.abort();
    this.injector.stop();
  }

  private async stopLoadProcesses(): Promise<void> {
    const abort = this.interruptController.signal.aborted;
    for (const load of this.loadProcesses) load.send({ kind: 'stop', abort });
    const ended = Promise.all(this.loadProcesses.map((load) => load.exitPromise)).then(() => true);
    if (await Promise.race([ended, abortableSleep(loadStopTimeoutMs, this.interruptController.signal)])) return;
    for (const load of this.loadProcesses) load.send({ kind: 'stop', abort: true });
    if (await Promise.race([ended, abortableSleep(loadStopTimeoutMs)])) return;
    this.fatalLoadError ??= 'a load process did not exit when asked to stop';
  }

  private async measureConvergence(): Promise<Convergence> {
    this.options.onPhase('waiting for the nodes to converge');
    const startNs = this.clock.nowNs();
    const reason = await this.waitForConvergence(convergeTimeoutMs);
    if (this.interruptController.signal.aborted) return { kind: 'skipped' };
    if (reason !== undefined) return { kind: 'not', reason: `after ${convergeTimeoutMs} ms: ${reason}` };
    return { kind: 'converged', afterMs: (this.recoveryWaitNs + this.clock.nowNs() - startNs) / 1e6 };
  }

  /**
   * Reads every key that the load used and returns those that could not be read. If the cluster did not
   * converge, it gives up at the first failure.
   */
  private async readBackAllKeys({ kind }: Convergence): Promise<string[]> {
    const { nodes, tls, token, keyPrefix, onPhase, onOperations } = this.options;
    const keys = [...new Set(this.operations.map(({ k }) => k))].sort();
    onPhase(`reading ${formatCount(keys.length, 'key')} for the final check`);
    const unread: string[] = [];
    const client = await connect({ endpoints: nodes.map(({ address }) => address), tls, token, lazy: true });
    try {
      for (const [index, k] of keys.entries()) {
        const call = this.clock.nowNs();
        try {
          const entry = await client.get(k, { signal: this.interruptController.signal });
          const out = { st: 'ok', ...toOutcomeFields(entry) } as const;
          const operation = { c: finalReadClientId, op: 'get', k, call, ret: this.clock.nowNs(), out } as const;
          this.operations.push(operation);
          onOperations([operation]);
        } catch (error) {
          if (!KvorumError.is(error)) throw error;
          unread.push(k);
          if (kind !== 'converged') return keys.slice(index);
        }
      }
      this.finalInventory = await this.readInventory(client);
      if (kind === 'converged') {
        const { signal } = this.interruptController;
        this.unexpiredLeaseKeys = await waitForExpiry(client, `${keyPrefix}leased/`, expiryTimeoutMs, signal);
      }
    } finally {
      await client.close();
    }
    return unread;
  }

  private async readInventory(client: KvorumClient): Promise<FinalInventory | undefined> {
    try {
      return await readFinalInventory(client, `${this.options.keyPrefix}shop/`, this.interruptController.signal);
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      return undefined;
    }
  }

  private async switchOverToMirror(): Promise<void> {
    const { mirror, onPhase } = this.options;
    if (mirror === undefined) return;
    onPhase('switching over to the mirror');
    this.mirrorResult = await mirror.finish(this.interruptController.signal);
  }

  private async stopAll(): Promise<void> {
    const { control, links, mirror, programs, onPhase } = this.options;
    this.isStopping = true;
    onPhase('stopping');
    for (const load of this.loadProcesses) load.kill();
    await Promise.all(this.loadProcesses.map((load) => load.exitPromise));
    await programs?.stopAll();
    await this.programObserver?.stop();
    await this.pendingObserverSwap;
    await this.observer.stop();
    await mirror?.stop();
    links.heal();
    await control?.stopAll();
    links.close();
  }
}

/** Throws `CONFIG` if access control denies the read, which must not be reported as a cluster that is down. */
async function canRead(client: KvorumClient, key: string, signal: AbortSignal): Promise<boolean> {
  try {
    await client.get(key, { signal });
    return true;
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    if (error.code !== 'DENIED') return false;
    throw new KvorumError(
      'CONFIG',
      'a program turned access control on, and kvorum chaos can no longer check the cluster: pass --tls, and give the user "me" the role root first',
    );
  }
}
