// Puts a distance between the members of a local cluster, with one proxy from each member to each other member.

import { Prng } from '../base/prng.js';
import type { Distance } from './distance.js';
import type { LocalNode } from './local-cluster.js';
import { Proxy } from './proxy.js';

export interface DelayingProxy {
  /** host:port */
  readonly address: string;
  close(): void;
}

/** Starts a proxy on a free loopback port that reaches the loopback port `targetPort` over `distance`. */
export async function startDelayingProxy(targetPort: number, distance: Distance): Promise<DelayingProxy> {
  // Only faults draw random numbers, and this proxy has none.
  const proxy = new Proxy({ host: '127.0.0.1', port: targetPort }, new Prng(0), distance);
  return { address: `127.0.0.1:${await proxy.listen()}`, close: () => proxy.close() };
}

export interface PeerProxies {
  /** For the option `addressSeenBy` or `dialedAddress` of `LocalCluster`. */
  readonly addressSeenBy: (nodeId: string, other: Pick<LocalNode, 'id'>) => string;
  close(): void;
}

/** Starts the proxies for the members n1, n2, … of a `LocalCluster` on `ports`. */
export async function startPeerProxies(
  ports: readonly number[],
  distanceBetween: (fromId: string, toId: string) => Distance,
): Promise<PeerProxies> {
  const members = ports.map((port, index) => ({ id: `n${index + 1}`, port }));
  const proxyByPair = new Map<string, DelayingProxy>();
  const close = (): void => proxyByPair.forEach((proxy) => proxy.close());
  try {
    for (const from of members) {
      for (const to of members.filter((member) => member !== from)) {
        proxyByPair.set(`${from.id} ${to.id}`, await startDelayingProxy(to.port, distanceBetween(from.id, to.id)));
      }
    }
  } catch (error) {
    close();
    throw error;
  }
  const addressSeenBy: PeerProxies['addressSeenBy'] = (nodeId, other) => {
    const proxy = proxyByPair.get(`${nodeId} ${other.id}`);
    if (proxy === undefined) throw new Error(`there is no proxy from ${nodeId} to ${other.id}`);
    return proxy.address;
  };
  return { addressSeenBy, close };
}
