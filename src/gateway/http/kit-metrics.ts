// Formats the kit's overview in the text format of Prometheus.

import type { KitOverview, KitSummary, TruncatedFigure } from '../../kit/internal.js';

interface KitGauge {
  readonly name: string;
  readonly help: string;
  /** The figure of the overview, if it can be cut short. */
  readonly figure?: TruncatedFigure;
  /** `undefined` if the gauge does not apply. */
  readonly read: (summary: KitSummary) => number | undefined;
}

const gauges: readonly KitGauge[] = [
  {
    name: 'ready',
    help: 'Tasks that wait for a worker, or the largest lag of a follower.',
    figure: 'ready',
    read: ({ ready }) => ready,
  },
  {
    name: 'stuck',
    help: 'Sagas that no worker fits, or whose undo or confirm keeps failing.',
    figure: 'stuck',
    read: ({ stuck }) => stuck,
  },
  { name: 'running', help: 'Tasks that a worker has claimed.', read: ({ running }) => running },
  { name: 'delayed', help: 'Tasks that wait for a time, a message or their children.', read: ({ delayed }) => delayed },
  {
    name: 'overdue_tasks',
    help: 'Delayed tasks whose time passed more than a minute ago.',
    read: ({ overdueTasks }) => overdueTasks,
  },
  { name: 'dead', help: 'Dead letters.', read: ({ dead }) => dead },
  {
    name: 'blocked',
    help: 'Tasks that cannot go on without an operator, or followers that an event blocks.',
    figure: 'blocked',
    read: ({ blocked }) => blocked,
  },
  {
    name: 'oldest_ready_age_seconds',
    help: 'How long the oldest ready or due task or unhandled event has waited.',
    figure: 'oldestReadyAgeMs',
    read: ({ oldestReadyAgeMs }) => oldestReadyAgeMs / 1_000,
  },
  {
    name: 'waiting',
    help: 'Tasks that wait for their ordering key.',
    figure: 'waiting',
    read: ({ waiting }) => waiting,
  },
  {
    name: 'oldest_waiting_age_seconds',
    help: 'The longest that a task has waited for its ordering key.',
    figure: 'oldestWaitingAgeMs',
    read: ({ oldestWaitingAgeMs }) => oldestWaitingAgeMs && oldestWaitingAgeMs / 1_000,
  },
  {
    name: 'busy_key_age_seconds',
    help: 'The longest that a task has waited for an ordering key whose holder is ready or running.',
    figure: 'busyKeyAgeMs',
    read: ({ busyKeyAgeMs }) => busyKeyAgeMs && busyKeyAgeMs / 1_000,
  },
  {
    name: 'overdue_schedules',
    help: 'Schedules whose time passed more than a minute ago.',
    figure: 'overdueSchedules',
    read: ({ overdueSchedules }) => overdueSchedules,
  },
  {
    name: 'workers',
    help: 'Live workers, or followers that have a live process.',
    figure: 'workers',
    read: ({ workers }) => workers,
  },
  {
    name: 'paused',
    help: '1 if the queue is paused.',
    read: ({ isPaused }) => (isPaused === undefined ? undefined : Number(isPaused)),
  },
  {
    name: 'retention_overdue_seconds',
    help: 'How long ago the oldest stored event or finished stream of a log expired.',
    read: ({ retentionOverdueMs }) => retentionOverdueMs && retentionOverdueMs / 1_000,
  },
];

const retentionCauses = ['follower', 'slow', 'unused'] as const;

type Sample = readonly [labels: Readonly<Record<string, string>>, value: number | undefined];

export function formatKitMetrics({ summaries, unreadable }: KitOverview): string {
  const truncation = summaries.flatMap((summary) =>
    gauges.flatMap(({ name, figure, read }): Sample[] =>
      figure === undefined || read(summary) === undefined
        ? []
        : [[{ ...labelsOf(summary), figure: name }, Number(summary.truncated.includes(figure))]],
    ),
  );
  const retention = summaries
    .filter(({ retentionOverdueMs }) => retentionOverdueMs !== undefined)
    .flatMap((summary) =>
      retentionCauses.map((cause): Sample => [
        { ...labelsOf(summary), cause },
        Number(summary.retentionBehind?.cause === cause),
      ]),
    );
  const readability = [
    ...summaries.map(({ prefix }): Sample => [{ prefix }, 1]),
    ...unreadable.map(({ prefix }): Sample => [{ prefix }, 0]),
  ];
  return [
    ...gauges.map(({ name, help, read }) =>
      formatGauge(
        name,
        help,
        summaries.map((summary) => [labelsOf(summary), read(summary)]),
      ),
    ),
    formatGauge(
      'retention_behind',
      '1 if the retention of a log is more than five minutes overdue for this cause.',
      retention,
    ),
    formatGauge('truncated', '1 if a limit cut the figure short, so that its true value may be higher.', truncation),
    formatGauge('readable', '0 if the prefix could not be read. It then has no other series.', readability),
  ].join('');
}

function labelsOf({ kind, prefix }: KitSummary): Sample[0] {
  return { kind, prefix };
}

function formatGauge(shortName: string, help: string, samples: readonly Sample[]): string {
  const name = `kvorum_kit_${shortName}`;
  const lines = samples.flatMap(([labels, value]) => {
    const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escapeLabelValue(text)}"`);
    return value === undefined ? [] : [`${name}{${pairs.join(',')}} ${value}\n`];
  });
  return `# HELP ${name} ${help}\n# TYPE ${name} gauge\n${lines.join('')}`;
}

function escapeLabelValue(text: string): string {
  return text.replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n');
}
