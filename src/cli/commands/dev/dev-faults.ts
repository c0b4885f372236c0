// The fault controls of `kvorum dev`, and its timeline of terms and leaders. Both live in the parent process,
// so they work no matter which nodes are down.

import { assertNever } from '../../../base/assert.js';
import type { DevCommand, DevRaftStatus } from '../../../gateway/console/dev-link.js';
import type { Fault, FaultControls } from '../../../gateway/console/local-server.js';
import type { LocalCluster } from '../../../local/local-cluster.js';

/** `waiting`: the node runs, but knows no leader. */
type Role = 'leader' | 'follower' | 'waiting' | 'starting' | 'stopped';

/** A node's state from `atMs` until its next sample. */
export interface NodeStateSample {
  readonly atMs: number;
  readonly node: string;
  readonly role: Role;
  readonly term: number;
  readonly isPartitioned: boolean;
}

/** What the controls respond with. */
export interface DevState {
  readonly nowMs: number;
  /** The `kvorum dev` process. */
  readonly pid: number;
  readonly nodes: readonly NodeStateSample[];
  readonly timeline: readonly NodeStateSample[];
}

const samplesMax = 500;

export class DevFaults implements FaultControls {
  readonly nodeIds: readonly string[];
  private readonly cluster: LocalCluster;
  private readonly restart: (nodeId: string) => void;
  private readonly report: (line: string) => void;
  private readonly latestSampleByNode = new Map<string, NodeStateSample>();
  private samples: NodeStateSample[] = [];

  /** `restart` starts a stopped node, and `report` prints a line for the user. */
  constructor(cluster: LocalCluster, restart: (nodeId: string) => void, report: (line: string) => void) {
    this.nodeIds = cluster.nodes.map(({ id }) => id);
    this.cluster = cluster;
    this.restart = restart;
    this.report = report;
  }

  /** The addresses of the nodes that are best placed to serve requests. */
  get addresses(): string[] {
    const rankOf = (id: string): number => {
      const { role = 'stopped', isPartitioned = false } = this.latestSampleByNode.get(id) ?? {};
      if (role === 'stopped' || role === 'starting') return 0;
      return isPartitioned ? 1 : 2;
    };
    const best = Math.max(...this.nodeIds.map(rankOf));
    return this.cluster.nodes.filter(({ id }) => rankOf(id) === best).map(({ address }) => address);
  }

  state(): DevState {
    const nodes = this.nodeIds.flatMap((id) => this.latestSampleByNode.get(id) ?? []);
    return { nowMs: Date.now(), pid: process.pid, nodes, timeline: this.samples };
  }

  inject(fault: Fault, nodeId: string): void {
    switch (fault) {
      case 'kill':
        return this.cluster.signal(nodeId, 'SIGKILL');
      case 'restart':
        return this.cluster.isRunning(nodeId) ? undefined : this.restart(nodeId);
      case 'partition':
      case 'heal':
        return this.setPartitioned(nodeId, fault === 'partition');
      default:
        return assertNever(fault);
    }
  }

  onNodeStarted(nodeId: string): void {
    this.recordSample(nodeId, { role: 'starting' });
  }

  /** Records that the node's process exited, which also ends any partition of that node. */
  onNodeExited(nodeId: string): void {
    this.recordSample(nodeId, { role: 'stopped', isPartitioned: false });
  }

  onStatusReported(nodeId: string, { term, leaderId }: DevRaftStatus): void {
    const before = this.latestSampleByNode.get(nodeId);
    // Send the partition state again, because a node that was still starting may have missed it.
    if (before?.role === 'starting') this.sendIsolationCommand(nodeId, before.isPartitioned);
    const role = leaderId === undefined ? 'waiting' : leaderId === nodeId ? 'leader' : 'follower';
    this.recordSample(nodeId, { role, term: Math.max(term, before?.term ?? 0) });
  }

  private setPartitioned(nodeId: string, isPartitioned: boolean): void {
    if (!this.cluster.isRunning(nodeId) || this.latestSampleByNode.get(nodeId)?.isPartitioned === isPartitioned) return;
    this.sendIsolationCommand(nodeId, isPartitioned);
    this.recordSample(nodeId, { isPartitioned });
    this.report(isPartitioned ? `${nodeId} is cut off from the other nodes` : `${nodeId} is reconnected`);
  }

  private sendIsolationCommand(nodeId: string, isIsolated: boolean): void {
    this.cluster.send(nodeId, { isIsolated } satisfies DevCommand);
  }

  private recordSample(node: string, change: Partial<NodeStateSample>): void {
    const before = this.latestSampleByNode.get(node) ?? { node, role: 'stopped', term: 0, isPartitioned: false };
    const sample = { ...before, ...change, atMs: Date.now() };
    this.latestSampleByNode.set(node, sample);
    this.samples.push(sample);
    if (this.samples.length <= samplesMax) return;
    // A node's latest sample stays, however old it is.
    const oldest = this.samples.find((one) => this.latestSampleByNode.get(one.node) !== one);
    this.samples = this.samples.filter((one) => one !== oldest);
  }
}
