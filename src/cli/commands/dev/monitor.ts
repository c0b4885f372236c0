// Monitors the cluster of `kvorum dev`. Reports the leader after a node exits, when a restarted node has
// caught up, and when the majority is lost. It asks the nodes over their IPC channels, so it needs no credentials, and
// cannot mistake another cluster on the same ports for its own.

import { setTimeout as sleep } from 'node:timers/promises';
import { formatDuration } from '../../../base/units.js';
import type { DevCommand, DevProbeResult } from '../../../gateway/console/dev-link.js';
import type { LocalCluster } from '../../../local/local-cluster.js';
import { hasNodeName } from '../../../wire/node-id.js';

const pollMs = 50;
const probeTimeoutMs = 1_000;

export class DevMonitor {
  private readonly cluster: LocalCluster;
  private readonly report: (line: string) => void;
  private readonly onResultByProbeId = new Map<number, (nodeId: string, leader: string | undefined) => void>();
  private nextProbeId = 0;
  private leader: string | undefined;
  private isPolling = false;
  private isStopped = false;

  /** `report` prints a line for the user. */
  constructor(cluster: LocalCluster, report: (line: string) => void) {
    this.cluster = cluster;
    this.report = report;
  }

  /** Stops polling and reporting. */
  stop(): void {
    this.isStopped = true;
  }

  onProbeResult(nodeId: string, { probeId, leaderId = '' }: DevProbeResult): void {
    // A replacement member's ID has a suffix.
    this.onResultByProbeId.get(probeId)?.(nodeId, this.cluster.nodes.find(({ id }) => hasNodeName(leaderId, id))?.id);
  }

  /** The node that leads a quorum now, or `undefined` if none confirms that within a second. */
  findLeader(): Promise<string | undefined> {
    return this.probe((nodeId, leader) => nodeId === leader);
  }

  /**
   * Waits for a leader that serves requests. Returns `undefined` if the majority is down or the monitor has
   * stopped.
   */
  async waitForLeader(): Promise<string | undefined> {
    while (!this.isStopped && this.hasMajority) {
      const leader = await this.findLeader();
      if (leader !== undefined) return (this.leader = leader);
    }
    return undefined;
  }

  /** Reports the leader after a node has exited. */
  async reportLeaderAfterExit(): Promise<void> {
    // The poll in progress also covers this exit.
    if (this.isPolling) return;
    this.isPolling = true;
    const [before, startedAt] = [this.leader, performance.now()];
    const leader = await this.waitForLeader();
    this.isPolling = false;
    if (this.isStopped) return;
    if (leader === undefined) this.report(this.describeLostQuorum());
    else if (leader === before) this.report(`${leader} is still the leader`);
    else this.report(`${leader} is the leader after ${formatTimeSince(startedAt)}`);
  }

  /** Reports when a restarted node has applied everything that the leader has committed. */
  async reportWhenCaughtUp(nodeId: string): Promise<void> {
    const startedAt = performance.now();
    while (!this.isStopped && this.cluster.isRunning(nodeId)) {
      const leader = await this.probe((respondingId) => respondingId === nodeId);
      if (leader === undefined) continue;
      this.leader = leader;
      return this.report(`${nodeId} is ready again after ${formatTimeSince(startedAt)}; ${leader} is the leader`);
    }
  }

  private get hasMajority(): boolean {
    return this.runningCount > this.cluster.nodes.length / 2;
  }

  private get runningCount(): number {
    return this.cluster.nodes.filter(({ id }) => this.cluster.isRunning(id)).length;
  }

  private describeLostQuorum(): string {
    return `${this.runningCount} of ${this.cluster.nodes.length} nodes are running, which is not a majority: reads and writes wait until more are restarted`;
  }

  /** The leader in the first result that `isWanted`. The probe is repeated, because a starting node misses it. */
  private async probe(isWanted: (nodeId: string, leader: string) => boolean): Promise<string | undefined> {
    const probeId = this.nextProbeId++;
    const { promise, resolve } = Promise.withResolvers<string>();
    this.onResultByProbeId.set(probeId, (nodeId, leader) => {
      if (leader !== undefined && isWanted(nodeId, leader)) resolve(leader);
    });
    let leader: string | undefined;
    for (let leftMs = probeTimeoutMs; leftMs > 0 && leader === undefined && !this.isStopped; leftMs -= pollMs) {
      for (const { id } of this.cluster.nodes)
        this.cluster.send(id, { probeId, timeoutMs: leftMs } satisfies DevCommand);
      leader = await Promise.race([promise, sleep(pollMs, undefined)]);
    }
    this.onResultByProbeId.delete(probeId);
    return leader;
  }
}

/** Formats the time since a `performance.now()` value, such as `1.3 s`. */
export function formatTimeSince(startedAt: number): string {
  return formatDuration(performance.now() - startedAt);
}

/** Describes how many failures a cluster of this size tolerates. */
export function describeFaultTolerance(nodes: number): string {
  const failures = Math.ceil(nodes / 2) - 1;
  if (failures === 0) return `${nodes === 1 ? '1 node tolerates' : '2 nodes tolerate'} no failure; 3 tolerate one`;
  const others = nodes % 2 === 0 ? `, the same as ${nodes - 1}` : '';
  return `${nodes} nodes tolerate ${failures === 1 ? 'one failure' : `${failures} failures`}${others}`;
}
