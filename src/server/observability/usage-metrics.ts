// The metrics of who uses a node. Those of single users have series only with the setting `metrics.users`.

import type { CallerFigure } from '../../wire/clients/inspection.js';
import type { ServerNode } from '../node.js';
import type { HoldingKind } from '../usage/inspector.js';
import type { LimitMonitor } from '../usage/limit-monitor.js';
import { usageName } from '../usage/meter.js';

export interface UsageMetricSource {
  readonly node: ServerNode;
  /** Absent if the node does not listen on real sockets. */
  readonly limitMonitor?: Pick<LimitMonitor, 'usageRatio'>;
}

interface UserSeries {
  readonly label: string;
  readonly value: number;
}

const sourceModule = 'server/usage';
const needsSetting = 'Needs the setting `metrics.users`.';

function userCounter(figure: CallerFigure, help: string) {
  return {
    type: 'counter',
    help: `${help} ${needsSetting}`,
    unit: figure === 'bytes' ? 'bytes' : '1',
    sourceModule,
    labelName: 'user',
    read: ({ node }: UsageMetricSource): UserSeries[] =>
      [...(node.usageMeter.totals ?? [])].map((totals) => ({ label: totals.user, value: totals[figure] })),
  } as const;
}

function userGauge(kind: HoldingKind) {
  const help = `The ${kind} that each user has open on this node. ${needsSetting}`;
  const read = ({ node }: UsageMetricSource): UserSeries[] => countByLabel(node, kind);
  return { type: 'gauge', help, unit: '1', sourceModule, labelName: 'user', read } as const;
}

function countByLabel(node: ServerNode, kind: HoldingKind): UserSeries[] {
  const { usageMeter } = node;
  if (usageMeter.totals === undefined) return [];
  const counts = new Map<string, number>();
  for (const { principalName, count } of node.listHoldings(kind)) {
    const label = usageMeter.labelFor(usageName(principalName));
    counts.set(label, (counts.get(label) ?? 0) + count);
  }
  return [...counts].map(([label, value]) => ({ label, value }));
}

function limitGauge(kind: HoldingKind, scopes: string) {
  const help = `The largest share in use of a limit on ${kind}: that of ${scopes}. At 1, new ${kind} are refused.`;
  const read = ({ limitMonitor }: UsageMetricSource): number => limitMonitor?.usageRatio(kind) ?? 0;
  return { type: 'gauge', help, unit: '1', sourceModule, read } as const;
}

export const usageMetrics = {
  kvorum_watch_usage_ratio: limitGauge('watches', 'the node, a connection or a user'),
  kvorum_connection_usage_ratio: limitGauge('connections', 'the node, an address or a user'),
  kvorum_user_reads_total: userCounter('reads', 'Reads that each user has sent to this node.'),
  kvorum_user_writes_total: userCounter('writes', 'Writes that each user has sent to this node.'),
  kvorum_user_bytes_total: userCounter('bytes', 'Keys and values that this node has exchanged with each user.'),
  kvorum_user_failed_compares_total: userCounter('failedCompares', 'Requests of each user whose comparison failed.'),
  kvorum_user_refusals_total: userCounter('refusals', 'Requests of each user that a limit or access control refused.'),
  kvorum_user_connections: userGauge('connections'),
  kvorum_user_watches: userGauge('watches'),
} as const;
