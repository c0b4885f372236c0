// Gives each node of a test cluster a gateway that runs in virtual time.

import type { Timers } from '../../src/base/env.js';
import type { WaitTracker } from '../../src/gateway/context.js';
import { Gateway } from '../../src/gateway/gateway.js';
import type { ServerNode } from '../../src/server/node.js';
import type { TestCluster } from '../../src/testing/cluster/test-cluster.js';

const gateways = new WeakMap<ServerNode, Gateway>();

/**
 * The backend of the node's current process; call it again after a restart. Virtual time advances while one of
 * its calls is pending. To wait for watch events, or for a timer of `backend.env`, use `cluster.waitFor`. When
 * the process dies, pending calls fail with `UNAVAILABLE`, as they do when a node stops.
 */
export function backendOf(cluster: TestCluster, name: string | undefined): Gateway {
  const { node, process } = cluster.machines.find((machine) => machine.name === name) ?? {};
  if (node === undefined || process === undefined) throw new Error(`node ${name} is not running`);
  const known = gateways.get(node);
  if (known !== undefined) return known;
  const isDead = (): boolean => process.state === 'dead';
  const driver = new TimeDriver(cluster, isDead, () => gateway.close());
  const { clock, entropy } = process;
  const timers: Timers = {
    set: (delayMs, callback) => process.timers.set(delayMs, driver.thenYield(callback)),
    clear: (handle) => process.timers.clear(handle),
    defer: (callback) => process.timers.defer(driver.thenYield(callback)),
  };
  const gateway: Gateway = new Gateway({ node, env: { clock, timers, entropy }, waitTracker: driver });
  gateways.set(node, gateway);
  if (isDead()) gateway.close();
  return gateway;
}

/** A node that is not the leader. */
export function followerOf(cluster: TestCluster): string {
  const follower = cluster.nodes.find((name) => name !== cluster.leader && cluster.status(name).state === 'running');
  if (follower === undefined) throw new Error('the cluster has no running follower');
  return follower;
}

/** Advances time while calls are pending, and pauses it after each step that may have settled a promise. */
class TimeDriver implements WaitTracker {
  private pending = 0;
  private steps = 0;
  private isDriving = false;
  private readonly cluster: TestCluster;
  private readonly isDead: () => boolean;
  private readonly close: () => void;

  constructor(cluster: TestCluster, isDead: () => boolean, close: () => void) {
    this.cluster = cluster;
    this.isDead = isDead;
    this.close = close;
  }

  beginWait(): void {
    this.pending++;
    if (!this.isDriving) void this.drive();
  }

  endWait(): void {
    this.pending--;
    this.steps++;
  }

  thenYield(callback: () => void): () => void {
    return () => {
      this.steps++;
      callback();
    };
  }

  private async drive(): Promise<void> {
    this.isDriving = true;
    try {
      do {
        const { steps } = this;
        const hasMoved = (): boolean => this.steps !== steps || this.pending === 0 || this.isDead();
        await this.cluster.waitFor(hasMoved, { timeoutMs: 2 ** 31 - 1 });
      } while (this.pending > 0 && !this.isDead());
      this.isDriving = false;
      if (this.isDead()) this.close();
    } catch {
      // The cluster was closed, or found a violation, which `cluster.check` reports.
      this.close();
    }
  }
}
