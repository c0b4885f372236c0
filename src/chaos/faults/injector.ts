// Executes the fault plan (the schedule of faults) of a chaos run against real processes and links, and
// records what was actually done. Only one fault at a time controls a node's process, and a fault with no
// available node is recorded as skipped. At most a minority has corrupt disks at any time, and `heal` ends
// every fault.

import { setMaxListeners } from 'node:events';
import { assertNever } from '../../base/assert.js';
import { Prng } from '../../base/prng.js';
import { abortableSleep, type RunClock } from '../clock.js';
import type { ChaosNode, NodeControl } from '../control.js';
import { corruptLog, setSyncsBlocked, corruptTable, setDiskFull, tearWalTail } from './disk-faults.js';
import type { LinkRule, ProxiedLinks } from '../links.js';
import { loseAllNodes, loseMajority, type ClusterLoss, type ClusterLossContext } from './cluster-loss.js';
import { planNetworkFault, type NetworkFault } from './network-faults.js';
import { endStorageFaults, injectStorageFault } from './storage-faults.js';
import type { AppControl } from '../programs.js';
import type { ProgramLeases } from '../program-leases.js';
import type { WriteKinds } from '../write-kinds.js';
import { KillAimer, type KillMoment } from './aimed-kills.js';
import { PacedFaults } from './paced-faults.js';
import { FaultPacer, type Pacing } from './pacer.js';
import { AppFaults } from './app-faults.js';
import { LeaseFaults, type UntestedLease } from './lease-faults.js';
import {
  appFaults,
  faultSpecByName,
  clusterLossFaults,
  type ChaosPlan,
  type FaultName,
  type PlannedFault,
  type FaultScope,
} from '../plan.js';

/** The outcome of a planned fault: one line of faults.jsonl. */
export interface FaultRecord {
  readonly id: number;
  readonly kind: FaultName;
  /** The target nodes. Empty for a fault on a service. */
  readonly nodes: readonly string[];
  /** Pairs of nodes whose traffic was disturbed, in either direction. */
  readonly pairs: readonly (readonly [string, string])[];
  /** A description of what was done. */
  readonly words: string;
  readonly done: 'done' | 'skipped';
  readonly fromNs: number;
  readonly toNs: number;
  /** The user's programs that it met: it hit their process, or their links or a node while they were connected. */
  readonly programs?: readonly string[];
  /** Set if it lasted until a service's lease had expired. */
  readonly outlastedLease?: true;
  /** Set if it was skipped to make way for a fault that outlasts a lease. */
  readonly isDisplaced?: true;
}

/** What a fault did. */
interface FaultEffect extends Pick<FaultRecord, 'words'>, Partial<Pick<FaultRecord, 'pairs'>> {
  /** The service that it hit. */
  readonly appId?: string;
  /** The rule of a network fault. */
  readonly rule?: LinkRule;
}

export interface InjectorOptions {
  readonly nodeIds: readonly string[];
  readonly clientIds: readonly string[];
  /** `undefined` for an external cluster, whose processes the run does not control. */
  readonly control: NodeControl | undefined;
  /** The user's services, if any. */
  readonly apps?: AppControl | undefined;
  /** The user's programs that run during the faults. They are among `clientIds`. */
  readonly programIds?: readonly string[] | undefined;
  /** Enables the faults that outlast the leases of `apps`. */
  readonly leases?: { readonly plan: ChaosPlan; readonly tracker: ProgramLeases } | undefined;
  readonly links: ProxiedLinks;
  readonly clock: RunClock;
  /** The current leader, if known. */
  leader(): string | undefined;
  /** Whether the node's latest status, requested after `afterNs`, showed it as a fully running member. */
  isHealthy(nodeId: string, afterNs: number): boolean;
  onRecord(record: FaultRecord): void;
  /** Called when all nodes are destroyed. The nodes that start afterwards form a new cluster. */
  onLoss(loss: ClusterLoss): void;
}

/** The range for the duration of each up or down phase of flapping. */
const flapPhaseRangeMs = [300, 2_500] as const;
/** The range for the time between blocking syncs and the kill, in a torn-tail fault. */
const killAfterSyncBlockRangeMs = [5, 60] as const;

/** Long enough for every running node to report its status. */
const healthPollMs = 1_000;

/**
 * How long a fault waits for a leader. On a busy machine, nodes that another fault has just restarted need
 * seconds to elect one.
 */
const leaderWaitMsMax = 60_000;

/**
 * How long the fault waits for a new member to become a voter. Other faults may delay the join, so the member
 * keeps trying afterwards.
 */
const joinTimeoutMs = 60_000;

/** A postponed fault begins once the services have been left alone for this long, which lets one restart. */
const postponedGapMs = 2_200;
const postponedPollMs = 100;

/** What the faults of a paced plan need from the observer of the programs' keys. */
export interface ObservedWrites {
  readonly kindsByMoment: Readonly<Record<KillMoment, WriteKinds>>;
  /** See `WriteGateOptions`. */
  barrier(timeoutMs: number): Promise<boolean>;
  /** Compacts all history that has been recorded. Resolves with whether that has succeeded. */
  compact(): Promise<boolean>;
}

export class FaultInjector {
  private readonly options: InjectorOptions;
  private readonly stopController = new AbortController();
  /** Nodes whose process is controlled by an active fault. */
  private readonly nodesUnderFault = new Set<string>();
  /** Nodes that lost synced data and have not been seen healthy since, with the time of the loss. */
  private readonly dataLossAtNsByNode = new Map<string, number>();

  private readonly appFaults: AppFaults | undefined;
  private readonly leaseFaults: LeaseFaults | undefined;
  /** The planned faults that have begun. */
  private readonly running: Promise<void>[] = [];
  /** The kinds of which a planned fault has begun, or has been postponed. */
  private readonly dueKinds = new Set<FaultName>();
  private postponedFaultsEnded: Promise<void> = Promise.resolve();
  /** Set only for a paced plan. */
  private writes: ObservedWrites | undefined;
  private readonly killAimers = new Map<KillMoment, KillAimer>();
  /** Faults that the plan does not list are numbered after those that it does. */
  private lastFaultId: number;

  constructor(options: InjectorOptions) {
    this.options = options;
    this.lastFaultId = options.leases?.plan.faults.length ?? 0;
    this.appFaults = options.apps && new AppFaults(options.apps, options.links, options.clock);
    this.leaseFaults = this.createLeaseFaults();
    // Every active fault listens to this signal.
    setMaxListeners(0, this.stopController.signal);
  }

  private createLeaseFaults(): LeaseFaults | undefined {
    const { apps, leases, links, clock, onRecord } = this.options;
    if (apps === undefined || apps.appIds.length === 0 || leases === undefined) return undefined;
    return new LeaseFaults({
      planned: leases.plan.leaseFaults,
      durationMs: leases.plan.durationMs,
      isPaced: leases.plan.isPaced === true,
      leases: leases.tracker,
      apps,
      links,
      clock,
      signal: this.stopController.signal,
      waitForOtherFaults: () => Promise.all(this.running),
      onAttempt: ({ kind, appId, words, fromNs, outlastedLease }) => {
        const targets = { nodes: [], pairs: [], programs: [appId], ...(outlastedLease ? { outlastedLease } : {}) };
        onRecord({ id: ++this.lastFaultId, kind, words, done: 'done', fromNs, toNs: clock.nowNs(), ...targets });
      },
    });
  }

  /** Whether a service that a fault has restarted has yet to connect. */
  get isAppStarting(): boolean {
    return this.appFaults?.isAnyStarting === true;
  }

  /** A lease of the programs that no fault outlasted. Complete after `run`. */
  get untestedLease(): UntestedLease | undefined {
    return this.leaseFaults?.untestedLease;
  }

  /** Resolves when all faults have ended, or after `stop`. */
  async run(faults: readonly PlannedFault[]): Promise<void> {
    const { signal } = this.stopController;
    const { running, leaseFaults } = this;
    const startNs = this.options.clock.nowNs();
    const leaseFaultsEnded = leaseFaults?.run(startNs);
    for (const fault of faults) {
      await abortableSleep(fault.atMs - (this.options.clock.nowNs() - startNs) / 1e6, signal);
      if (signal.aborted) break;
      // A fatal fault affects every node, so no other fault may overlap it.
      const isAlone = clusterLossFaults.includes(fault.kind);
      if (isAlone) await Promise.all(running);
      // A run has only one fatal fault, so it waits for a lease fault instead of being skipped.
      while (isAlone && leaseFaults?.isActive === true) await abortableSleep(healthPollMs);
      if (leaseFaults?.displaces(fault.kind) === true) this.displace(fault, startNs);
      else this.begin(fault);
      if (isAlone) await Promise.all(running);
    }
    await Promise.all([leaseFaultsEnded, this.postponedFaultsEnded]);
    await Promise.all(running);
  }

  /** Like `run`, but with one fault at a time, each after the programs have recovered, until the time is up. */
  async runPaced(
    { faults, isThorough }: Pick<ChaosPlan, 'faults' | 'isThorough'>,
    pacing: Pacing,
    writes?: ObservedWrites,
  ): Promise<void> {
    const { clock, nodeIds, isHealthy } = this.options;
    this.writes = writes;
    const pacer = new FaultPacer({
      ...pacing,
      clock,
      signal: this.stopController.signal,
      areNodesHealthy: (afterNs) => nodeIds.every((node) => isHealthy(node, afterNs)),
      isAppStarting: () => this.isAppStarting,
    });
    const paced = new PacedFaults({
      pacer,
      leaseFaults: this.leaseFaults,
      isThorough: isThorough === true,
      inject: async (fault) => {
        this.begin(fault);
        await this.running.at(-1);
      },
      recordDisplaced: (fault) => this.recordDisplaced(fault),
      // The repetition may hit any service, because the write that is due may be another one's.
      repeatKill: (fault) =>
        this.aimerFor(fault)?.hasUntestedKind === true
          ? { ...fault, id: ++this.lastFaultId, appId: undefined }
          : undefined,
    });
    let isOpening = faults.some((fault) => fault.isOpening);
    const leaseFaultsEnded = this.leaseFaults?.run(clock.nowNs(), () => isOpening);
    await paced.runOpening(faults);
    isOpening = false;
    await paced.run(faults);
    await leaseFaultsEnded;
  }

  /** Returns `undefined` for a fault that is not aimed at a write. */
  private aimerFor({ kind, compacts, precedesWrite }: PlannedFault): KillAimer | undefined {
    const { writes } = this;
    if (writes === undefined || kind !== 'app-kill' || compacts === true) return undefined;
    const moment = precedesWrite === true ? 'beforeWrite' : 'afterWrite';
    const { links, clock } = this.options;
    const { signal } = this.stopController;
    const barrier = (timeoutMs: number): Promise<boolean> => writes.barrier(timeoutMs);
    const aimer =
      this.killAimers.get(moment) ??
      new KillAimer({ moment, kinds: writes.kindsByMoment[moment], links, clock, signal, barrier });
    this.killAimers.set(moment, aimer);
    return aimer;
  }

  /** Counts as skipped if the compaction has failed. */
  private async killAndCompact(
    fault: PlannedFault,
    prng: Prng,
    wait: () => Promise<void>,
  ): Promise<FaultEffect | undefined> {
    const compaction = { isDone: false };
    const waitAndCompact = async (): Promise<void> => {
      await wait();
      compaction.isDone = (await this.writes?.compact()) === true;
    };
    const effect = await this.appFaults?.inject('app-kill', prng, waitAndCompact, undefined, fault);
    if (effect === undefined || !compaction.isDone) return undefined;
    return { ...effect, words: `${effect.words}, and a compaction while it was down` };
  }

  private begin(fault: PlannedFault): void {
    this.dueKinds.add(fault.kind);
    this.running.push(this.inject(fault));
  }

  /** Skips a fault, but only postpones the first of each kind on services, so that a short run still has each. */
  private displace(fault: PlannedFault, startNs: number): void {
    if (!appFaults.includes(fault.kind) || this.dueKinds.has(fault.kind)) return this.recordDisplaced(fault);
    this.dueKinds.add(fault.kind);
    const { clock, leases } = this.options;
    const { signal } = this.stopController;
    const lastStartNs = startNs + ((leases?.plan.durationMs ?? 0) - fault.durationMs) * 1e6;
    this.postponedFaultsEnded = this.postponedFaultsEnded.then(async () => {
      for (let freeMs = 0; freeMs < postponedGapMs;) {
        await abortableSleep(postponedPollMs, signal);
        if (signal.aborted || clock.nowNs() >= lastStartNs) return this.recordDisplaced(fault);
        const isBlocked = this.leaseFaults?.displaces(fault.kind) === true || this.appFaults?.isBusy === true;
        freeMs = isBlocked ? 0 : freeMs + postponedPollMs;
      }
      this.begin(fault);
    });
  }

  private recordDisplaced({ id, kind }: PlannedFault): void {
    const nowNs = this.options.clock.nowNs();
    const words = 'it would have disturbed the fault that outlasts a lease';
    const times = { fromNs: nowNs, toNs: nowNs };
    this.options.onRecord({ id, kind, nodes: [], pairs: [], words, done: 'skipped', isDisplaced: true, ...times });
  }

  /** Ends the active faults early and starts no more. `run` resolves soon after. */
  stop(): void {
    this.stopController.abort();
  }

  /** Restores all links and disks, and resumes or starts every process. */
  heal(): void {
    const { links, control } = this.options;
    links.heal();
    for (const node of control?.nodes ?? []) {
      setDiskFull(node, false);
      setSyncsBlocked(node, false);
      endStorageFaults(node);
      control?.signal(node.id, 'SIGCONT');
      control?.start(node.id);
    }
  }

  /** Starts a fault now. Resolves when it has ended. */
  async inject(fault: PlannedFault): Promise<void> {
    const { clock, onRecord } = this.options;
    const { id, kind, nodeId } = fault;
    const fromNs = clock.nowNs();
    const prng = new Prng(fault.dice);
    const usesProcess = faultSpecByName[kind].exclusiveResource === 'process';
    const isOnApp = appFaults.includes(kind);
    const nodes = isOnApp ? [] : nodeId === undefined ? this.chooseNodes(kind, fault.scope, prng).sort() : [nodeId];
    const findProgramsMet = this.trackPrograms();
    const record = (done: FaultRecord['done'], effect: FaultEffect): void => {
      const { words, pairs = [] } = effect;
      const programs = done === 'done' ? findProgramsMet(effect) : [];
      const met = programs.length === 0 ? {} : { programs };
      onRecord({ id, kind, nodes, pairs, words, done, fromNs, toNs: clock.nowNs(), ...met });
    };
    if (nodes.length === 0 && !isOnApp) {
      record('skipped', { words: 'no target node was available because of other faults' });
      return;
    }
    if (usesProcess) for (const node of nodes) this.nodesUnderFault.add(node);
    try {
      const effect = await this.applyFault(fault, nodes, prng);
      if (effect !== undefined) record('done', effect);
      else record('skipped', { words: 'the fault could not be applied at that time' });
    } finally {
      if (usesProcess) for (const node of nodes) this.nodesUnderFault.delete(node);
    }
  }

  /** Call it when a fault begins. Returns a function that lists the programs that the fault has met since. */
  private trackPrograms(): (effect: FaultEffect) => string[] {
    const { programIds = [], nodeIds, links } = this.options;
    const before = programIds.map((id) => ({ id, wasConnected: links.isConnected(id), dials: links.dialCount(id) }));
    return ({ appId, rule, pairs = [] }) => {
      if (appId !== undefined) return [appId];
      const isOnLinksOf = (id: string): boolean =>
        nodeIds.some(
          (node) =>
            rule?.trafficShape?.(id, node) ?? rule?.trafficShape?.(node, id) ?? rule?.refusesConnection?.(id, node),
        );
      // A fault on the nodes, or on the links between them, affects every client.
      const isOnCluster = rule === undefined || pairs.length > 0;
      return before
        .filter(({ id, wasConnected, dials }) => wasConnected || links.dialCount(id) > dials)
        .map(({ id }) => id)
        .filter((id) => isOnCluster || isOnLinksOf(id));
    };
  }

  private async applyFault(
    fault: PlannedFault,
    nodes: readonly string[],
    prng: Prng,
  ): Promise<FaultEffect | undefined> {
    const { id, kind, durationMs } = fault;
    const { signal } = this.stopController;
    const wait = (): Promise<void> => abortableSleep(durationMs, signal);
    const names = nodes.join(', ');
    switch (kind) {
      case 'kill':
        await this.forEachNode(nodes, (node, control) => control.kill(node.id));
        await wait();
        await this.forEachNode(nodes, (node, control) => control.start(node.id));
        return { words: `SIGKILL to ${names}` };
      case 'restart':
        await this.forEachNode(nodes, (node, control) => control.stop(node.id));
        await wait();
        await this.forEachNode(nodes, (node, control) => control.start(node.id));
        return { words: `SIGTERM to ${names}` };
      case 'pause':
        await this.forEachNode(nodes, (node, control) => control.signal(node.id, 'SIGSTOP'));
        await wait();
        await this.forEachNode(nodes, (node, control) => control.signal(node.id, 'SIGCONT'));
        return { words: `SIGSTOP to ${names}` };
      case 'members':
        return this.replaceMembers(nodes, prng, wait);
      case 'loss':
        return this.destroyCluster((context) => loseAllNodes(context, durationMs));
      case 'rescue':
        // Give nodes that other faults disturbed time to follow the leader again.
        await wait();
        return this.destroyCluster((context) => this.loseQuorum(context, prng));
      case 'torn-tail':
      case 'damage':
      case 'rot':
        return this.injectDiskFault(kind, nodes, prng, wait);
      case 'disk-full':
        await this.forEachNode(nodes, (node) => setDiskFull(node, true));
        await wait();
        await this.forEachNode(nodes, (node) => setDiskFull(node, false));
        return { words: `disk full on ${names}` };
      case 'hung-log':
      case 'hung-store':
      case 'slow-disk':
        return toFaultEffect(await injectStorageFault({ id, kind }, this.managedNodes(nodes), prng, wait));
      case 'certificates':
        return toFaultEffect(await this.options.control?.renewCertificates(prng.chance(0.5), durationMs, signal));
      case 'app-kill':
      case 'app-restart':
      case 'app-pause':
        if (fault.compacts === true) return this.killAndCompact(fault, prng, wait);
        return this.appFaults?.inject(kind, prng, wait, this.aimerFor(fault), fault);
      case 'reset':
        return this.resetConnections(nodes);
      case 'one-way':
      case 'isolate':
      case 'split':
      case 'ring':
      case 'flapping':
      case 'slow':
      case 'lossy':
      case 'drop':
      case 'clients':
        return this.injectNetworkFault(kind, nodes, prng, fault);
      default:
        return assertNever(kind);
    }
  }

  private resetConnections(nodes: readonly string[]): FaultEffect {
    const isTheirs = (from: string, to: string): boolean => nodes.includes(from) || nodes.includes(to);
    const count = this.options.links.resetConnections(isTheirs);
    return { words: `${count} connections of ${nodes.join(', ')} reset`, pairs: this.affectedPairs(isTheirs) };
  }

  /** Replaces members with new, empty nodes. */
  private async replaceMembers(nodes: readonly string[], prng: Prng, wait: () => Promise<void>): Promise<FaultEffect> {
    const departure = prng.chance(0.5) ? 'lost' : 'removed';
    // Until the replacements are voters, the quorum depends on the other nodes, so the replaced nodes count
    // as recovering.
    for (const node of nodes) this.dataLossAtNsByNode.set(node, Infinity);
    await this.forEachNode(nodes, (node, control) => control.removeNode(node.id, departure));
    await wait();
    let votes = false;
    const joined = this.forEachNode(nodes, (node, control) => control.join(node.id)).then(() => {
      for (const node of nodes) this.dataLossAtNsByNode.set(node, this.options.clock.nowNs());
      votes = true;
    });
    await Promise.race([joined, abortableSleep(joinTimeoutMs, this.stopController.signal)]);
    const names = nodes.join(', ');
    const how =
      departure === 'lost' ? `${names} lost with its data and replaced` : `${names} removed and a new member added`;
    return {
      words: votes ? how : `${how}; note: the replacement node was still catching up when the fault ended`,
    };
  }

  /** Destroys a majority. The survivors are chosen only from nodes that were healthy under a leader. */
  private async loseQuorum(context: ClusterLossContext, prng: Prng): Promise<string | undefined> {
    const healthy = await this.waitForHealthyLeader();
    if (healthy.length === 0) return undefined;
    const minority = Math.floor((this.options.nodeIds.length - 1) / 2);
    while (healthy.length > minority) healthy.splice(prng.integer(0, healthy.length - 1), 1);
    return loseMajority(context, healthy);
  }

  /** Waits for a leader and returns the healthy nodes. Returns none on a timeout or when the run stops. */
  private async waitForHealthyLeader(): Promise<string[]> {
    const { nodeIds, clock, isHealthy, leader } = this.options;
    const { signal } = this.stopController;
    const endNs = clock.nowNs() + leaderWaitMsMax * 1e6;
    for (let nowNs = clock.nowNs(); nowNs < endNs; nowNs = clock.nowNs()) {
      await abortableSleep(healthPollMs, signal);
      if (signal.aborted) break;
      const healthy = nodeIds.filter((node) => isHealthy(node, nowNs));
      if (healthy.length > 0 && leader() !== undefined) return healthy;
    }
    return [];
  }

  /** Runs `destroy`, which replaces the cluster by a restored one, and returns its description. */
  private async destroyCluster(
    destroy: (context: ClusterLossContext) => Promise<string | undefined>,
  ): Promise<FaultEffect | undefined> {
    const { control, clock } = this.options;
    if (control === undefined) return undefined;
    const { signal } = this.stopController;
    const onLoss = (loss: ClusterLoss): void => {
      this.dataLossAtNsByNode.clear();
      this.options.onLoss(loss);
    };
    return toFaultEffect(await destroy({ control, clock, signal, onLoss }));
  }

  /** Kills the nodes, modifies their files while they are down, and restarts them. */
  private async injectDiskFault(
    kind: keyof typeof diskFaultByName,
    nodes: readonly string[],
    prng: Prng,
    wait: () => Promise<void>,
  ): Promise<FaultEffect | undefined> {
    const actions: string[] = [];
    if (kind === 'torn-tail') {
      // Make sure that some data is written but not synced.
      await this.forEachNode(nodes, (node) => setSyncsBlocked(node, true));
      await abortableSleep(
        prng.integer(killAfterSyncBlockRangeMs[0], killAfterSyncBlockRangeMs[1]),
        this.stopController.signal,
      );
    }
    await this.forEachNode(nodes, (node, control) => control.kill(node.id));
    await this.forEachNode(nodes, (node) => setSyncsBlocked(node, false));
    await this.forEachNode(nodes, (node) => {
      const done = diskFaultByName[kind](node, prng);
      if (done === undefined) return;
      if (faultSpecByName[kind].destroysData) this.dataLossAtNsByNode.set(node.id, this.options.clock.nowNs());
      actions.push(`${node.id} ${done}`);
    });
    await wait();
    await this.forEachNode(nodes, (node, control) => control.start(node.id));
    return actions.length === 0 ? undefined : { words: actions.join('; ') };
  }

  private async injectNetworkFault(
    kind: NetworkFault,
    targetNodes: readonly string[],
    prng: Prng,
    { durationMs, blocksResponses }: PlannedFault,
  ): Promise<FaultEffect> {
    const { nodeIds: nodes, clientIds: clients, links, clock } = this.options;
    const { rule, description } = planNetworkFault(kind, { nodes, clients, targetNodes, prng, blocksResponses });
    const pairs = this.affectedPairs((from, to) => rule.trafficShape?.(from, to) !== undefined);
    const { signal } = this.stopController;
    if (kind !== 'flapping') {
      await this.applyRuleTemporarily(rule, durationMs);
      return { words: description, pairs, rule };
    }
    const endNs = clock.nowNs() + durationMs * 1e6;
    while (clock.nowNs() < endNs && !signal.aborted) {
      await this.applyRuleTemporarily(rule, prng.integer(flapPhaseRangeMs[0], flapPhaseRangeMs[1]));
      await abortableSleep(prng.integer(flapPhaseRangeMs[0], flapPhaseRangeMs[1]), signal);
    }
    links.removeRule(rule);
    return { words: description, pairs, rule };
  }

  /** The affected pairs of nodes. Empty for an external cluster, whose peer links are not proxied. */
  private affectedPairs(touches: (from: string, to: string) => boolean): FaultRecord['pairs'] {
    const { nodeIds, control } = this.options;
    if (control === undefined) return [];
    return nodeIds.flatMap((one, position) =>
      nodeIds
        .slice(position + 1)
        .filter((other) => touches(one, other) || touches(other, one))
        .map((other) => [one, other] as const),
    );
  }

  private async applyRuleTemporarily(rule: LinkRule, durationMs: number): Promise<void> {
    this.options.links.addRule(rule);
    await abortableSleep(durationMs, this.stopController.signal);
    this.options.links.removeRule(rule);
  }

  /** Runs an action on the nodes concurrently. Does nothing for an external cluster. */
  private async forEachNode(
    ids: readonly string[],
    run: (node: ChaosNode, control: NodeControl) => unknown,
  ): Promise<void> {
    const { control } = this.options;
    if (control === undefined) return;
    await Promise.all(this.managedNodes(ids).map((node) => run(node, control)));
  }

  private managedNodes(ids: readonly string[]): ChaosNode[] {
    return this.options.control?.nodes.filter(({ id }) => ids.includes(id)) ?? [];
  }

  // ---- target selection

  private chooseNodes(kind: FaultName, scope: FaultScope, prng: Prng): string[] {
    const { nodeIds } = this.options;
    const minority = Math.floor((nodeIds.length - 1) / 2);
    for (const [node, atNs] of [...this.dataLossAtNsByNode]) {
      if (this.options.isHealthy(node, atNs)) this.dataLossAtNsByNode.delete(node);
    }
    const { destroysData, targetSelection } = faultSpecByName[kind];
    if (destroysData) {
      const isHealthy = (node: string): boolean => this.options.isHealthy(node, 0);
      const free = this.availableNodes(kind).filter((node) => isHealthy(node) && !this.dataLossAtNsByNode.has(node));
      return this.dataLossAtNsByNode.size < minority ? this.pickNode(scope, free, prng) : [];
    }
    if (targetSelection === 'all') return [...nodeIds];
    const free = this.availableNodes(kind);
    if (scope !== 'all' && scope !== 'majority') return this.pickNode(scope, free, prng);
    const count = scope === 'all' ? nodeIds.length : nodeIds.length - minority;
    const chosen: string[] = [];
    while (chosen.length < count && free.length > 0) {
      chosen.push(...free.splice(prng.integer(0, free.length - 1), 1));
    }
    return chosen;
  }

  private availableNodes(kind: FaultName): string[] {
    const { nodeIds } = this.options;
    const isFree = (node: string): boolean =>
      faultSpecByName[kind].exclusiveResource === 'nothing' || !this.nodesUnderFault.has(node);
    return nodeIds.filter(isFree);
  }

  /** Picks an available node with the wanted role, or else any available node. */
  private pickNode(scope: FaultScope, free: readonly string[], prng: Prng): string[] {
    if (free.length === 0) return [];
    const leader = this.options.leader();
    if (scope === 'leader' && leader !== undefined && free.includes(leader)) return [leader];
    const others = free.filter((node) => node !== leader);
    return [prng.pick(scope === 'follower' && others.length > 0 ? others : free)];
  }
}

function toFaultEffect(description: string | undefined): FaultEffect | undefined {
  return description === undefined ? undefined : { words: description };
}

const diskFaultByName = { 'torn-tail': tearWalTail, damage: corruptLog, rot: corruptTable } as const;
