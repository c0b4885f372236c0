// Lists the limits on watches and connections of a node that listens on real sockets, and how much of each is in use.

import type { EventReporter } from '../../base/env.js';
import type { WebSocketNetwork } from '../../transport/websocket-network.js';
import { anonymousPrincipal } from '../api/caller.js';
import type { NodeEvent } from '../events.js';
import type { ServerNode } from '../node.js';
import { systemClock, systemTimers } from '../platform.js';
import type { Holding } from './inspector.js';
import { LimitMonitor, type LimitUsage } from './limit-monitor.js';
import { usageName } from './meter.js';

export function* listConnections({ clientSlots }: WebSocketNetwork): Iterable<Holding> {
  for (const { address, principalName = anonymousPrincipal.name } of clientSlots.clients())
    yield { principalName, address, count: 1 };
}

export function createLimitMonitor(
  node: () => ServerNode,
  network: WebSocketNetwork,
  streamsMax: number,
  report: EventReporter<NodeEvent>,
): LimitMonitor {
  return new LimitMonitor({
    clock: systemClock,
    timers: systemTimers,
    report,
    listHoldings: (kind) => node().listHoldings(kind),
    listLimits: (kind) =>
      kind === 'watches' ? listWatchLimits(node(), streamsMax) : listConnectionLimits(node(), network),
  });
}

function listWatchLimits(node: ServerNode, streamsMax: number): LimitUsage[] {
  let used = 0;
  let fullest: LimitUsage | undefined;
  for (const { principalName, address, count, countMax = Infinity } of node.listHoldings('watches')) {
    used += count;
    if (fullest !== undefined && count / countMax <= fullest.used / fullest.limit) continue;
    const holder = { user: usageName(principalName), address };
    fullest = { used: count, limit: countMax, scope: 'one connection', setting: 'limits.connectionStreamsMax', holder };
  }
  return [
    { used, limit: streamsMax, scope: 'this node', setting: 'limits.streamsMax' },
    ...(fullest === undefined ? [] : [fullest]),
    ...describeUserLimit(node.access.highestStreamUsage, 'streams'),
  ];
}

function listConnectionLimits(node: ServerNode, { clientSlots }: WebSocketNetwork): LimitUsage[] {
  const { clientsMax, addressClientsMax } = clientSlots.limits;
  const limits: LimitUsage[] = [
    { used: clientSlots.count('client'), limit: clientsMax, scope: 'this node', setting: 'limits.clientsMax' },
    ...describeUserLimit(node.access.connectionLimiter.highestUsage(), 'connections'),
  ];
  const busiest = clientSlots.busiestAddress();
  if (busiest === undefined) return limits;
  const { address, count: used } = busiest;
  const setting = 'limits.addressClientsMax';
  return [...limits, { used, limit: addressClientsMax, scope: 'one address', setting, holder: { address } }];
}

function describeUserLimit(usage: ServerNode['access']['highestStreamUsage'], name: string): LimitUsage[] {
  if (usage === undefined) return [];
  const { user, used, limit } = usage;
  return [{ used, limit, scope: 'one user', setting: `the user's limit ${name}`, holder: { user } }];
}
