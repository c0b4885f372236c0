// Monitors the cluster of `kvorum dev`. Reports the leader after a node exits, when a restarted node has
// caught up, and when the majority is lost.

import { formatDuration } from '../../../base/units.js';
import { KvorumError, type ClusterStatus, type KvorumClient } from '../../../client/index.js';
import type { LocalCluster } from '../../../local/local-cluster.js';
import { hasNodeName } from '../../../wire/node-id.js';

const pollMs = 50;
const callTimeoutMs = 1_000;

export class DevMonitor {
  private readonly cluster: LocalCluster;
  private readonly client: KvorumClient;
  private readonly report: (line: string) => void;
  private leader: string | undefined;
  private isPolling = false;
  private isStopped = false;

  /** `report` prints a line for the user. */
  constructor(cluster: LocalCluster, client: KvorumClient, report: (line: string) => void) {
    this.cluster = cluster;
    this.client = client;
    this.report = report;
  }

  /** Stops polling and reporting. */
  stop(): void {
    this.isStopped = true;
  }

  /**
   * Waits for a leader that serves requests. Returns `undefined` if the majority is down or the monitor has
   * stopped.
   */
  async waitForLeader(): Promise<string | undefined> {
    while (!this.isStopped && this.hasMajority) {
      const leader = await this.pollOnce(async () => {
        // A linearizable read proves that the leader has a quorum and has applied all committed entries.
        await this.client.get('kvorum dev', { timeoutMs: callTimeoutMs });
        return this.findLocalLeader(await this.client.status({ timeoutMs: callTimeoutMs }));
      });
      if (leader === undefined) continue;
      this.leader = leader;
      return leader;
    }
    return undefined;
  }

  /** Reports the leader after a node has exited. */
  async reportLeaderAfterExit(): Promise<void> {
    // The poll in progress also covers this exit.
    if (this.isPolling) return;
    this.isPolling = true;
    const [before, startedAt] = [this.leader, performance.now()];
    try {
      const leader = await this.waitForLeader();
      if (this.isStopped) return;
      if (leader === undefined) this.report(this.describeLostQuorum());
      else if (leader === before) this.report(`${leader} is still the leader`);
      else this.report(`${leader} is the leader after ${formatTimeSince(startedAt)}`);
    } finally {
      this.isPolling = false;
    }
  }

  /** Reports when a restarted node has applied everything that the leader has committed. */
  async reportWhenCaughtUp(nodeId: string): Promise<void> {
    const startedAt = performance.now();
    while (!this.isStopped && this.cluster.isRunning(nodeId)) {
      const leader = await this.pollOnce(async () => {
        const status = await this.client.status({ timeoutMs: callTimeoutMs });
        const own = status.nodes.find(({ id }) => hasNodeName(id, nodeId));
        const leading = status.nodes.find(({ id }) => id === status.leader);
        const isNew = own?.pid === this.cluster.pid(nodeId) && own?.state === 'running';
        const isCaughtUp = (own?.appliedIndex ?? 0) >= (leading?.commitIndex ?? Number.POSITIVE_INFINITY);
        return isNew && isCaughtUp ? this.findLocalLeader(status) : undefined;
      });
      if (leader === undefined) continue;
      this.leader = leader;
      this.report(`${nodeId} is ready again after ${formatTimeSince(startedAt)}; ${leader} is the leader`);
      return;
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

  /**
   * The leader, if it is one of our processes. Another cluster may hold the ports, in which case our nodes
   * are about to exit with an error. It is returned by its name, since a replacement member's ID has a suffix.
   */
  findLocalLeader({ leader, nodes }: ClusterStatus): string | undefined {
    const name = this.cluster.nodes.find(({ id }) => hasNodeName(leader ?? '', id))?.id;
    if (name === undefined) return undefined;
    return nodes.some(({ id, pid }) => id === leader && pid === this.cluster.pid(name)) ? name : undefined;
  }

  /** Returns the result of `attempt`. If it has none or fails, waits briefly and returns `undefined`. */
  private async pollOnce(attempt: () => Promise<string | undefined>): Promise<string | undefined> {
    try {
      const found = await attempt();
      if (found !== undefined) return found;
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, pollMs));
    return undefined;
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
