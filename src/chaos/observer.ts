// Polls each node's status during a chaos run, bypassing the fault-injecting proxies. It records leaders,
// node states and warnings, and checks that no term has two leaders and no index has two state hashes. Nodes
// that the run started also report leader changes between polls. A node that does not respond is not a
// violation.

import { connect, KvorumError, type KvorumClient, type NodeReport, type TlsOptions } from '../client/index.js';
import { abortableSleep, type RunClock } from './clock.js';
import { toTlsProvider } from './control.js';

export interface ObservedNode {
  readonly id: string;
  /** host:port */
  readonly address: string;
}

/** A period in which a node's state did not change. */
export interface NodeStatePeriod {
  readonly node: string;
  /**
   * `down` (no response), a role (`leader`, `follower`, `candidate` …), or a lifecycle state such as
   * `catchingUp`.
   */
  readonly state: string;
  readonly term: number;
  readonly fromNs: number;
  toNs: number;
}

export interface LeadershipPeriod {
  readonly term: number;
  readonly node: string;
  /** `fromNs` and `toNs` are when the node was first and last seen as leader. */
  readonly fromNs: number;
  toNs: number;
  /** When the node was first known to have lost leadership, from its own report or from a new leader. */
  lostAtNs?: number;
}

/** A warning in a node's status, and the period in which it was reported. */
export interface NodeWarning {
  readonly node: string;
  readonly message: string;
  readonly fromNs: number;
  toNs: number;
}

const statusPollIntervalMs = 100;
const statusTimeoutMs = 400;
/** The number of indexes whose state hash is remembered. The oldest are evicted first. */
const stateHashesMax = 50_000;
const statePeriodsMax = 200_000;
const warningsMax = 50_000;
const problemsMax = 20;

export class ClusterObserver {
  readonly statePeriods: NodeStatePeriod[] = [];
  readonly leadershipPeriods: LeadershipPeriod[] = [];
  readonly warnings: NodeWarning[] = [];
  /** Messages for the first violations found. */
  readonly problems: string[] = [];
  private readonly nodes: readonly ObservedNode[];
  private readonly tls: TlsOptions | undefined;
  private readonly token: string | undefined;
  private readonly clock: RunClock;
  private readonly pollIntervalMs: number;
  private readonly clientByNode = new Map<string, KvorumClient>();
  private readonly latestReportByNode = new Map<string, NodeReport>();
  /** When each node's latest status was requested. */
  private readonly statusRequestedAtNsByNode = new Map<string, number>();
  private readonly latestStatePeriodByNode = new Map<string, NodeStatePeriod>();
  private readonly latestWarningByNode = new Map<string, NodeWarning>();
  private readonly stateHashByLogIndex = new Map<number, { readonly hash: string; readonly node: string }>();
  private readonly stopController = new AbortController();
  private pollingPromise: Promise<unknown> = Promise.resolve();

  constructor(
    nodes: readonly ObservedNode[],
    tls: TlsOptions | undefined,
    clock: RunClock,
    pollIntervalMs: number = statusPollIntervalMs,
    token?: string,
  ) {
    this.nodes = nodes;
    this.tls = tls;
    this.token = token;
    this.clock = clock;
    this.pollIntervalMs = pollIntervalMs;
  }

  /** Starts polling, until `stop`. */
  async start(): Promise<void> {
    for (const { id, address } of this.nodes) {
      const limits = { dialTimeoutMs: 500, reconnectMsMax: 200, pingAfterMs: 500, pongTimeoutMs: 500 };
      const tls = toTlsProvider(this.tls);
      const client = await connect({
        endpoints: [address],
        tls,
        token: this.token,
        endpointsOnly: true,
        lazy: true,
        limits,
      });
      this.clientByNode.set(id, client);
    }
    this.pollingPromise = Promise.all(this.nodes.map(({ id }) => this.pollNode(id)));
  }

  async stop(): Promise<void> {
    this.stopController.abort();
    await Promise.all([...this.clientByNode.values()].map((client) => client.close()));
    await this.pollingPromise;
  }

  /** The reachable node that claims leadership in the highest term. */
  get leader(): string | undefined {
    const leaders = [...this.latestReportByNode.entries()].filter(
      ([, { reachable, role }]) => reachable && role === 'leader',
    );
    leaders.sort(([, a], [, b]) => (b.term ?? 0) - (a.term ?? 0));
    return leaders[0]?.[0];
  }

  /** The newest report of a node; `undefined` before the first. */
  latestReport(nodeId: string): NodeReport | undefined {
    return this.latestReportByNode.get(nodeId);
  }

  /** Records a node's report of a new leader: another node, itself, or none. */
  onLeaderChanged(nodeId: string, leaderId: string | undefined, term: number): void {
    if (this.stopController.signal.aborted) return;
    const nowNs = this.clock.nowNs();
    if (leaderId !== nodeId) this.recordLeaderLoss(nodeId, nowNs);
    else if (!this.leadershipPeriods.some((known) => known.term === term && known.node === nodeId)) {
      this.recordLeader(nodeId, term, nowNs);
    }
  }

  /** Whether the node's latest status was requested after `afterNs` and shows it as running. */
  isHealthy(nodeId: string, afterNs: number): boolean {
    const report = this.latestReportByNode.get(nodeId);
    const requestedNs = this.statusRequestedAtNsByNode.get(nodeId) ?? 0;
    return requestedNs > afterNs && report?.reachable === true && report.state === 'running';
  }

  /** Why the nodes have not converged, or `undefined` if they all have the same state and a leader. */
  describeDisagreement(): string | undefined {
    const reports = this.nodes.map(({ id }) => ({ id, report: this.latestReportByNode.get(id) }));
    const missing = reports.filter(({ report }) => report?.reachable !== true);
    if (missing.length > 0) return `no response from ${missing.map(({ id }) => id).join(', ')}`;
    const busy = reports.filter(({ report }) => report?.state !== 'running');
    if (busy.length > 0) return busy.map(({ id, report }) => `${id} is ${report?.state ?? '?'}`).join(', ');
    if (this.leader === undefined) return 'no leader';
    const states = reports.map(({ report }) => JSON.stringify([report?.stateHashIndex, report?.stateHash]));
    if (new Set(states).size > 1) return `applied indexes or state hashes differ: ${this.describeAppliedIndexes()}`;
    if (new Set(reports.map(({ report }) => report?.revision)).size > 1) return 'revisions differ';
    return undefined;
  }

  private describeAppliedIndexes(): string {
    return this.nodes.map(({ id }) => `${id} ${this.latestReportByNode.get(id)?.appliedIndex ?? '?'}`).join(', ');
  }

  private async pollNode(nodeId: string): Promise<void> {
    const { signal } = this.stopController;
    while (!signal.aborted) {
      const requestedNs = this.clock.nowNs();
      const report = await this.fetchStatus(nodeId);
      if (signal.aborted) return;
      this.latestReportByNode.set(nodeId, report);
      this.statusRequestedAtNsByNode.set(nodeId, requestedNs);
      this.recordReport(nodeId, report);
      await abortableSleep(this.pollIntervalMs, signal);
    }
  }

  private async fetchStatus(nodeId: string): Promise<NodeReport> {
    const down: NodeReport = { id: nodeId, address: '', reachable: false };
    try {
      const status = await this.clientByNode.get(nodeId)?.status({ timeoutMs: statusTimeoutMs });
      return status?.nodes[0] ?? down;
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      return down;
    }
  }

  private recordReport(nodeId: string, report: NodeReport): void {
    const nowNs = this.clock.nowNs();
    const { reachable, role, state, term = 0 } = report;
    const condition = !reachable ? 'down' : state === 'running' ? (role ?? 'down') : (state ?? 'down');
    const latest = this.latestStatePeriodByNode.get(nodeId);
    if (latest?.state === condition && (latest.term === term || !reachable)) {
      latest.toNs = nowNs;
    } else if (this.statePeriods.length < statePeriodsMax) {
      if (latest !== undefined) latest.toNs = nowNs;
      const phase = { node: nodeId, state: condition, term, fromNs: nowNs, toNs: nowNs };
      this.statePeriods.push(phase);
      this.latestStatePeriodByNode.set(nodeId, phase);
    }
    if (!reachable) {
      this.latestWarningByNode.delete(nodeId);
      return;
    }
    if (role === 'leader') this.recordLeader(nodeId, term, nowNs);
    else this.recordLeaderLoss(nodeId, nowNs);
    this.recordWarning(nodeId, report.trouble ?? '', nowNs);
    this.recordStateHash(nodeId, report);
  }

  private recordLeader(node: string, term: number, nowNs: number): void {
    const known = this.leadershipPeriods.find((leadership) => leadership.term === term);
    if (known?.node === node) {
      known.toNs = nowNs;
      return;
    }
    if (known !== undefined) {
      this.addProblem(`${known.node} and ${node} both lead in term ${term}`);
      return;
    }
    this.recordLeaderLoss(node, nowNs);
    this.leadershipPeriods.push({ term, node, fromNs: nowNs, toNs: nowNs });
  }

  /** Ends the node's last recorded leadership. */
  private recordLeaderLoss(node: string, nowNs: number): void {
    const last = this.leadershipPeriods.findLast((leadership) => leadership.node === node);
    if (last !== undefined) last.lostAtNs ??= nowNs;
  }

  private recordWarning(node: string, description: string, nowNs: number): void {
    const latest = this.latestWarningByNode.get(node);
    if (latest !== undefined) latest.toNs = nowNs;
    if (latest?.message === description) return;
    this.latestWarningByNode.delete(node);
    if (description === '' || this.warnings.length >= warningsMax) return;
    const warning = { node, message: description, fromNs: nowNs, toNs: nowNs };
    this.warnings.push(warning);
    this.latestWarningByNode.set(node, warning);
  }

  /** The state hash at an index must be the same on every node and at all times. */
  private recordStateHash(node: string, { stateHash, stateHashIndex }: NodeReport): void {
    if (stateHash === undefined || stateHashIndex === undefined) return;
    const known = this.stateHashByLogIndex.get(stateHashIndex);
    if (known === undefined) {
      this.stateHashByLogIndex.set(stateHashIndex, { hash: stateHash, node });
      const oldest =
        this.stateHashByLogIndex.size > stateHashesMax ? this.stateHashByLogIndex.keys().next().value : undefined;
      if (oldest !== undefined) this.stateHashByLogIndex.delete(oldest);
    } else if (known.hash !== stateHash) {
      this.addProblem(
        `state hashes differ at index ${stateHashIndex}: ${known.node} has ${known.hash}, ${node} has ${stateHash}`,
      );
    }
  }

  private addProblem(problem: string): void {
    if (this.problems.length < problemsMax && !this.problems.includes(problem)) this.problems.push(problem);
  }
}
