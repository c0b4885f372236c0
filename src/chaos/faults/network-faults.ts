// Turns a planned network fault of a chaos run and its target nodes into a rule for the proxied links.
// Details that the plan leaves open come from the fault's own PRNG.

import { assertNever } from '../../base/assert.js';
import type { Prng } from '../../base/prng.js';
import { formatBytes } from '../../base/units.js';
import type { LinkRule } from '../links.js';
import type { FaultName } from '../plan.js';

export type NetworkFault = Extract<
  FaultName,
  'one-way' | 'isolate' | 'split' | 'ring' | 'flapping' | 'slow' | 'lossy' | 'drop' | 'clients'
>;

export interface NetworkFaultContext {
  /** All nodes. */
  readonly nodes: readonly string[];
  /** All load processes and programs. */
  readonly clients: readonly string[];
  /** The target nodes. Never empty. */
  readonly targetNodes: readonly string[];
  readonly prng: Prng;
  /** As in `PlannedFault`. */
  readonly blocksResponses?: true | undefined;
}

/** A link rule and its description. */
export interface NetworkFaultEffect {
  readonly rule: LinkRule;
  readonly description: string;
}

const blockedTrafficShape = { mode: 'hold' } as const;

export function planNetworkFault(kind: NetworkFault, situation: NetworkFaultContext): NetworkFaultEffect {
  const { nodes, targetNodes, prng } = situation;
  const isNode = (id: string): boolean => nodes.includes(id);
  const isVictim = (id: string): boolean => targetNodes.includes(id);
  const names = targetNodes.join(', ');
  switch (kind) {
    case 'one-way': {
      const isInboundCut = prng.chance(0.5);
      return {
        rule: {
          trafficShape: (from, to) =>
            isNode(from) && isNode(to) && isVictim(isInboundCut ? to : from) ? blockedTrafficShape : undefined,
        },
        description: isInboundCut
          ? `${names} can send to the other nodes but not receive from them`
          : `${names} can receive from the other nodes but not send to them`,
      };
    }
    case 'isolate':
    case 'flapping':
      return {
        rule: {
          trafficShape: (from, to) =>
            isNode(from) && isNode(to) && isVictim(from) !== isVictim(to) ? blockedTrafficShape : undefined,
        },
        description: `${names} cut off from the other nodes${kind === 'flapping' ? ', intermittently' : ''}`,
      };
    case 'split':
      return splitNetwork(situation);
    case 'ring':
      return partitionAsRing(situation);
    case 'slow':
    case 'lossy':
    case 'drop':
      return impairNetwork(kind, situation);
    case 'clients':
      return partitionClients(situation);
    default:
      return assertNever(kind);
  }
}

function splitNetwork({ nodes, clients, prng }: NetworkFaultContext): NetworkFaultEffect {
  const order = prng.shuffle(nodes);
  const size = prng.integer(1, nodes.length - 1);
  const inFirst = new Set(order.slice(0, size));
  for (const client of clients) if (prng.chance(0.5)) inFirst.add(client);
  const side = (first: boolean): string => [...nodes, ...clients].filter((id) => inFirst.has(id) === first).join(', ');
  return {
    rule: { trafficShape: (from, to) => (inFirst.has(from) === inFirst.has(to) ? undefined : blockedTrafficShape) },
    description: `${side(true)} | ${side(false)}`,
  };
}

function partitionAsRing({ nodes, prng }: NetworkFaultContext): NetworkFaultEffect {
  const order = prng.shuffle(nodes);
  const distance = (from: string, to: string): number =>
    (order.indexOf(to) - order.indexOf(from) + order.length) % order.length;
  const isNode = (id: string): boolean => order.includes(id);
  // With three nodes every node neighbors every other, so allow only one direction around the ring.
  const reaches = (steps: number): boolean => steps === 1 || (order.length > 3 && steps === order.length - 1);
  return {
    rule: {
      trafficShape: (from, to) =>
        isNode(from) && isNode(to) && !reaches(distance(from, to)) ? blockedTrafficShape : undefined,
    },
    description: `${[...order, order[0]].join(order.length > 3 ? ' – ' : ' → ')}, all other links cut`,
  };
}

function impairNetwork(
  kind: 'slow' | 'lossy' | 'drop',
  { nodes, targetNodes, prng }: NetworkFaultContext,
): NetworkFaultEffect {
  const withClients = nodes.length < 2 || prng.chance(0.4);
  const touches = (from: string, to: string): boolean =>
    (withClients || (nodes.includes(from) && nodes.includes(to))) &&
    (targetNodes.includes(from) || targetNodes.includes(to));
  const where = `links of ${targetNodes.join(', ')}${withClients ? ', including client links' : ''}`;
  if (kind === 'drop') {
    return {
      rule: {
        trafficShape: (from, to) => (touches(from, to) && targetNodes.includes(from) ? { mode: 'drop' } : undefined),
      },
      description: `traffic from ${targetNodes.join(', ')} dropped${withClients ? ', including to clients' : ''}`,
    };
  }
  if (kind === 'lossy') {
    const lossProbability = prng.integer(2, 20) / 100;
    return {
      rule: { trafficShape: (from, to) => (touches(from, to) ? { lossProbability } : undefined) },
      description: `${where}: ${Math.round(lossProbability * 100)} % packet loss, with retransmission`,
    };
  }
  if (prng.chance(0.5)) {
    const delayMs = prng.integer(5, 150);
    return {
      rule: { trafficShape: (from, to) => (touches(from, to) ? { delayMs } : undefined) },
      description: `${where}: ${delayMs} to ${2 * delayMs} ms delay`,
    };
  }
  const bytesPerSecond = prng.integer(10_000, 200_000);
  return {
    rule: { trafficShape: (from, to) => (touches(from, to) ? { bytesPerSecond } : undefined) },
    description: `${where}: ${formatBytes(bytesPerSecond)} per second`,
  };
}

function partitionClients({ clients, targetNodes, prng, blocksResponses }: NetworkFaultContext): NetworkFaultEffect {
  const names = targetNodes.join(', ');
  const between = (client: string, node: string): boolean => clients.includes(client) && targetNodes.includes(node);
  switch (blocksResponses === true ? 1 : prng.integer(0, 2)) {
    case 0:
      return {
        rule: {
          trafficShape: (from, to) => (between(from, to) || between(to, from) ? blockedTrafficShape : undefined),
        },
        description: `clients cut off from ${names}`,
      };
    case 1:
      return {
        rule: { trafficShape: (from, to) => (between(to, from) ? blockedTrafficShape : undefined) },
        description: `requests reach ${names}, but its responses are blocked`,
      };
    default:
      return {
        rule: { refusesConnection: (from, to) => between(from, to) },
        description: `${names} refuses new client connections`,
      };
  }
}
