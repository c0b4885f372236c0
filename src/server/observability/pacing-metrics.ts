// The metrics of a node's background work: its backlogs, and the time that writes have waited for them.

import type { ServerNode } from '../node.js';
import { explanationByDebtCause } from '../space/messages.js';

interface PacingMetricSource {
  readonly node: Pick<ServerNode, 'pacingStats'>;
}

interface CauseSeries {
  readonly label: string;
  readonly value: number;
}

const sourceModule = 'server/replica';

export const pacingMetrics = {
  kvorum_gc_debt_bytes: {
    type: 'gauge',
    help: 'Estimated size of the compacted history that this node has not deleted yet.',
    unit: 'bytes',
    sourceModule,
    read: ({ node }: PacingMetricSource): number => node.pacingStats?.debtBytes ?? 0,
  },
  kvorum_gc_debt_growing: {
    type: 'gauge',
    help: '1 for the cause while that debt has grown for at least four minutes and by 64 MiB: `backup` or `snapshot` if one blocks the deletion, and otherwise `store`.',
    unit: '1',
    sourceModule,
    labelName: 'cause',
    read: ({ node: { pacingStats } }: PacingMetricSource): CauseSeries[] =>
      Object.keys(explanationByDebtCause).map((label) => ({ label, value: Number(pacingStats?.debtCause === label) })),
  },
  kvorum_writes_held_seconds_total: {
    type: 'counter',
    help: 'Time for which this node, as the leader, has held back writes: until compacted history is deleted (`gc`), or until a majority has applied earlier entries (`apply`). Resets when a snapshot is installed.',
    unit: 'seconds',
    sourceModule,
    labelName: 'cause',
    read: ({ node }: PacingMetricSource): CauseSeries[] =>
      Object.entries(node.pacingStats?.heldMsByCause ?? {}).map(([label, ms]) => ({ label, value: ms / 1_000 })),
  },
  kvorum_apply_paused_seconds_total: {
    type: 'counter',
    help: 'Time for which this node, as a follower, has paused applying until compacted history is deleted. Resets when a snapshot is installed.',
    unit: 'seconds',
    sourceModule,
    read: ({ node }: PacingMetricSource): number => (node.pacingStats?.applyPausedMs ?? 0) / 1_000,
  },
  kvorum_apply_lag_bytes: {
    type: 'gauge',
    help: 'Size of the committed entries in the log that this node has not applied. A follower that lags accepts no more above `snapshot.logBytesMax`, or above three times that if commits need it.',
    unit: 'bytes',
    sourceModule,
    read: ({ node }: PacingMetricSource): number => node.pacingStats?.unappliedBytes ?? 0,
  },
} as const;
