// The connection of a simulated etcd client to one node at a time. It takes the API at its word: `request timed
// out` and a lost response are unknown outcomes, and any other error means that nothing was changed.

import type { Prng } from '../../../../src/base/prng.js';
import type { Backend } from '../../../../src/gateway/backend.js';
import { etcdErrors } from '../../../../src/gateway/etcd/errors.js';
import type { MethodName } from '../../../../src/gateway/etcd/proto/methods.js';
import type { TestCluster } from '../../../../src/testing/index.js';
import { backendOf } from '../../backends.js';
import { EtcdNode, type Given, type Received } from '../harness.js';

export type Result<Name extends MethodName> = Received<Name> | 'fail' | 'unknown';

/** One process of a node. */
export interface Server {
  readonly node: EtcdNode;
  isAlive(): boolean;
}

const timeoutsMs = [150, 600, 3_000];
const rejections: readonly unknown[] = [
  etcdErrors.noLeader,
  etcdErrors.stopped,
  etcdErrors.leaseNotFound,
  etcdErrors.sessionExpired,
];
const servers = new WeakMap<Backend, Server>();

export class Connection {
  readonly cluster: TestCluster;
  readonly prng: Prng;
  private name: string;

  constructor(cluster: TestCluster, prng: Prng) {
    this.cluster = cluster;
    this.prng = prng;
    this.name = prng.pick(cluster.nodes);
  }

  /** The current process of the node, or `undefined` if it does not accept connections. */
  server(): Server | undefined {
    const { cluster, name } = this;
    const { state, starts } = cluster.status(name);
    if (state !== 'running') return undefined;
    const backend = backendOf(cluster, name);
    const server = servers.get(backend) ?? {
      node: new EtcdNode(cluster, name, { progressMs: 200 }),
      isAlive: () => cluster.status(name).state !== 'down' && cluster.status(name).starts === starts,
    };
    servers.set(backend, server);
    return server;
  }

  reconnect(): void {
    this.name = this.prng.pick(this.cluster.nodes);
  }

  /** Reconnects after a failure. Rejects only for an error that no fault explains. */
  async call<Name extends MethodName>(name: Name, request: Given<Name>): Promise<Result<Name>> {
    const server = this.server();
    const result = server === undefined ? 'fail' : await this.send(server, name, request);
    if (typeof result === 'string') this.reconnect();
    return result;
  }

  /** A node that dies sends no response, and one in thirty is lost on the way. */
  private async send<Name extends MethodName>(server: Server, name: Name, request: Given<Name>): Promise<Result<Name>> {
    const { cluster, prng } = this;
    const timeoutMs = prng.pick(timeoutsMs);
    const deadlineMs = server.node.backend.env.clock.nowMs() + timeoutMs;
    const responded = server.node
      .call(name, request, { deadlineMs, requiresLeader: prng.chance(0.3) })
      .catch((error: unknown) => {
        if (error === etcdErrors.timedOut) return 'unknown' as const;
        if (rejections.includes(error)) return 'fail' as const;
        throw error;
      });
    const gaveUp = cluster.advance(timeoutMs + 50).then(() => 'unknown' as const);
    const result = await Promise.race([responded, gaveUp]);
    return server.isAlive() && !prng.chance(1 / 30) ? result : 'unknown';
  }
}
