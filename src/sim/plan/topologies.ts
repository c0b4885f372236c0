// Builds the simulator's network partitions as lists of directed routes to cut. A run may cut any list of
// routes; the topologies here are those that have broken real systems. No side effects.

import { assertNever } from '../../base/assert.js';
import type { Prng } from '../../base/prng.js';
import { followersPlaceholder, leaderPlaceholder, type Route } from './faults.js';

/** The host names from which a partition is built. */
export interface Hosts {
  readonly nodes: readonly string[];
  readonly clients: readonly string[];
}

/** Splits the hosts into two random sides that cannot reach each other. */
export function randomPartition(random: Prng, hosts: readonly string[]): Route[] {
  const left = hosts.filter(() => random.chance(0.5));
  const right = hosts.filter((name) => !left.includes(name));
  return left.flatMap((a) => right.flatMap((b) => bothDirections(a, b)));
}

/** Like `randomPartition`, but the size of the smaller side is uniformly distributed. */
export function uniformSizePartition(random: Prng, hosts: readonly string[]): Route[] {
  const shuffled = random.shuffle(hosts);
  const size = random.integer(1, Math.max(1, Math.floor(hosts.length / 2)));
  return shuffled.slice(0, size).flatMap((a) => shuffled.slice(size).flatMap((b) => bothDirections(a, b)));
}

/** Isolates one node from the other nodes. Clients still reach it. */
export function isolateNode(isolated: string, nodes: readonly string[]): Route[] {
  return nodes.filter((name) => name !== isolated).flatMap((name) => bothDirections(isolated, name));
}

/** One node cannot receive from some others, or cannot send to them. */
export function oneWayPartition(random: Prng, nodes: readonly string[]): Route[] {
  const node = random.pick(nodes);
  const others = nodes.filter((name) => name !== node && random.chance(0.8));
  const outward = random.chance(0.5);
  return others.map((name) => (outward ? [node, name] : [name, node]));
}

/** Cuts each route independently at random. */
export function randomCuts(random: Prng, nodes: readonly string[]): Route[] {
  return nodes.flatMap((a) => nodes.filter((b) => a !== b && random.chance(0.25)).map((b): Route => [a, b]));
}

/**
 * Isolates the leader, or with five or more nodes the leader and one follower. Each client reaches one side
 * or both.
 */
export function isolateLeader(random: Prng, hosts: Hosts): Route[] {
  const { nodes, clients } = hosts;
  if (nodes.length > 4 && random.chance(0.7)) return isolateLeaderWithPeer(random, hosts);
  const sides = clients.map((name) => ({ name, side: random.pick(['leader', 'followers', 'both']) }));
  const outward = random.chance(0.2);
  return [
    ...nodes.flatMap((name): Route[] =>
      outward ? [[leaderPlaceholder.name, name]] : bothDirections(leaderPlaceholder.name, name),
    ),
    ...sides.flatMap(({ name, side }) => (side === 'followers' ? bothDirections(leaderPlaceholder.name, name) : [])),
    ...sides.flatMap(({ name, side }) => (side === 'leader' ? bothDirections(followersPlaceholder, name) : [])),
  ];
}

/** Isolates the leader and one random node, which may be the leader itself. */
function isolateLeaderWithPeer(random: Prng, { nodes, clients }: Hosts): Route[] {
  const companion = random.pick(nodes);
  const others = nodes.filter((name) => name !== companion);
  const cutOff = clients.filter(() => random.chance(0.3));
  return [
    ...routesBetween([leaderPlaceholder.name], others),
    ...bothDirections(companion, followersPlaceholder),
    ...routesBetween(cutOff, [leaderPlaceholder.name, companion]),
  ];
}

/** Cuts the leader off from clients, but not from its followers. */
export function isolateLeaderFromClients(random: Prng, { clients }: Hosts): Route[] {
  const cutOff = clients.filter(() => random.chance(0.7));
  return cutOff.flatMap((name): Route[] => {
    if (random.chance(0.7)) return bothDirections(leaderPlaceholder.name, name);
    return random.chance(0.5) ? [[leaderPlaceholder.name, name]] : [[name, leaderPlaceholder.name]];
  });
}

export type Topology = 'star' | 'ring' | 'chain' | 'bridge';

export const topologies: readonly Topology[] = ['star', 'ring', 'chain', 'bridge'];

/**
 * `star`: each node reaches only the hub. `ring`, `chain`: each reaches only its neighbours. `bridge`: two
 * groups share one node. Positions are random.
 */
export function topologyRoutes(random: Prng, topology: Topology, nodes: readonly string[]): Route[] {
  const order = random.shuffle(nodes);
  const count = order.length;
  const middle = Math.floor(count / 2);
  const isOpen = (a: number, b: number): boolean => {
    const distance = Math.abs(a - b);
    switch (topology) {
      case 'star':
        return a === 0 || b === 0;
      case 'chain':
        return distance === 1;
      case 'ring':
        return distance === 1 || distance === count - 1;
      case 'bridge':
        return a === middle || b === middle || a < middle === b < middle;
      default:
        return assertNever(topology);
    }
  };
  return order.flatMap((from, a) => order.flatMap((to, b): Route[] => (a === b || isOpen(a, b) ? [] : [[from, to]])));
}

/** All routes between two lists of hosts, in both directions. */
export function routesBetween(left: readonly string[], right: readonly string[]): Route[] {
  return left.flatMap((a) => right.filter((b) => b !== a).flatMap((b) => bothDirections(a, b)));
}

/**
 * Picks at least one route between nodes. Client routes are sometimes included, and always in a single-node
 * cluster.
 */
export function pickRandomRoutes(random: Prng, { nodes, clients }: Hosts): Route[] {
  const all = [
    ...nodes.flatMap((a) => nodes.filter((b) => a !== b).map((b): Route => [a, b])),
    ...(random.chance(0.3) || nodes.length === 1 ? routesBetween(nodes, clients) : []),
  ];
  const share = random.pick([0.1, 0.3, 1]);
  const chosen = all.filter(() => random.chance(share));
  return chosen.length > 0 ? chosen : all.slice(0, 1);
}

export function bothDirections(a: string, b: string): Route[] {
  return [
    [a, b],
    [b, a],
  ];
}
