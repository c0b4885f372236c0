// The overview of all task queues and event logs: one row each, with the work that needs an operator.

import type { VNode } from 'preact';
import { formatDuration } from '../../base/units.js';
import { getJson } from '../data/api.js';
import { useLoad } from '../data/load.js';
import { linkTo } from '../data/route.js';
import { encodeUtf8, toPrintableLines, type ByteString } from '../text/bytes.js';
import { formatCount } from '../text/format.js';
import { Badge, Card, LoadResultView, Notice, PrintableName, Table, type Tone } from '../ui/parts.js';
import type { TaskState, TaskTab } from './model.js';

type Figure =
  | 'ready'
  | 'stuck'
  | 'dead'
  | 'blocked'
  | 'oldestReadyAgeMs'
  | 'overdueSchedules'
  | 'workers'
  | 'running'
  | 'delayed'
  | 'overdueTasks'
  | 'waiting'
  | 'oldestWaitingAgeMs'
  | 'busyKeyAgeMs';

export interface Summary extends Readonly<Partial<Record<Figure, number>>> {
  readonly kind: 'queue' | 'log';
  readonly prefix: string;
  readonly isPaused?: boolean;
  readonly truncated: readonly Figure[];
}

interface OverviewPage {
  readonly summaries: readonly Summary[];
  readonly unreadable: readonly { readonly prefix: string; readonly message: string }[];
}

interface Column {
  readonly title: string;
  readonly figure: Figure;
  /** The tone of a value above 0. */
  readonly tone?: Tone;
  /** The tab that lists what a queue's figure counts. */
  readonly tab?: TaskTab;
}

/** Two tables, because all columns together do not fit on a laptop's screen. */
const commonColumns: readonly Column[] = [
  { title: 'Ready', figure: 'ready', tab: 'ready' },
  { title: 'Stuck', figure: 'stuck', tab: 'stuck', tone: 'warn' },
  { title: 'Dead', figure: 'dead', tab: 'dead', tone: 'bad' },
  { title: 'Blocked', figure: 'blocked', tab: 'blocked', tone: 'warn' },
  { title: 'Oldest ready', figure: 'oldestReadyAgeMs' },
  { title: 'Overdue schedules', figure: 'overdueSchedules', tone: 'warn' },
  { title: 'Workers', figure: 'workers' },
];
const queueColumns: readonly Column[] = [
  { title: 'Running', figure: 'running', tab: 'running' },
  { title: 'Delayed', figure: 'delayed', tab: 'delayed' },
  { title: 'Overdue tasks', figure: 'overdueTasks', tab: 'delayed', tone: 'warn' },
  { title: 'Waiting', figure: 'waiting', tab: 'waiting' },
  { title: 'Oldest waiting', figure: 'oldestWaitingAgeMs' },
  { title: 'Busy key', figure: 'busyKeyAgeMs' },
];

/** Few enough that the longest prefixes still fit into a URL. */
const prefixBytesPerRequestMax = 3_000;
const prefixesPerRequestMax = 50;

export function Overview({ prefixes }: { readonly prefixes: readonly ByteString[] }): VNode {
  const overview = useLoad((stop) => loadOverview(prefixes, stop), [prefixes], {
    pollIntervalMs: 5_000,
  });
  const queues = overview.data?.summaries.filter(({ kind }) => kind === 'queue') ?? [];
  return (
    <>
      <Card title="Overview">
        <LoadResultView result={overview}>
          {({ summaries, unreadable }) => (
            <>
              {unreadable.map(({ prefix, message }) => (
                <Notice tone="bad">
                  Cannot read <PrintableName text={prefix} />: {toPrintableLines(message)}
                </Notice>
              ))}
              <SummaryTable summaries={summaries} columns={commonColumns} />
            </>
          )}
        </LoadResultView>
      </Card>
      {queues.length > 0 && (
        <Card title="Running and waiting tasks">
          <SummaryTable summaries={queues} columns={queueColumns} />
        </Card>
      )}
    </>
  );
}

function SummaryTable(props: { readonly summaries: readonly Summary[]; readonly columns: readonly Column[] }): VNode {
  const { summaries, columns } = props;
  const isTruncated = summaries.some(({ truncated }) => columns.some(({ figure }) => truncated.includes(figure)));
  return (
    <>
      <Table columnTitles={['Prefix', ...columns.map(({ title }) => title)]}>
        {summaries.map((summary) => (
          <SummaryRow key={summary.prefix} summary={summary} columns={columns} />
        ))}
      </Table>
      {isTruncated && <p class="muted">A figure with + was cut short, and may be higher.</p>}
    </>
  );
}

export async function loadOverview(prefixes: readonly ByteString[], stop: AbortSignal): Promise<OverviewPage> {
  const pages: OverviewPage[] = [];
  for (const left = [...prefixes].sort(); left.length > 0;) {
    const batch = left.splice(0, 1);
    while (left.length > 0 && batch.length < prefixesPerRequestMax && batch.join().length < prefixBytesPerRequestMax)
      batch.push(...left.splice(0, 1));
    pages.push(await getJson<OverviewPage>('/v1/kit/overview', { prefix: batch }, stop));
  }
  // The queue of a follower can be in one response, and its log in another.
  const summaries = new Map(pages.flatMap((page) => page.summaries).map((summary) => [summary.prefix, summary]));
  const unreadable = pages.flatMap((page) => page.unreadable).filter(({ prefix }) => !summaries.has(prefix));
  return { summaries: [...summaries.values()], unreadable };
}

function SummaryRow({ summary, columns }: { readonly summary: Summary; readonly columns: readonly Column[] }): VNode {
  const { kind, prefix, isPaused, dead, stuck } = summary;
  const state: TaskState | undefined = kind === 'queue' && !dead ? (stuck ? 'stuck' : 'ready') : undefined;
  return (
    <tr>
      <td>
        <a href={linkTo('kit', { kind, prefix: encodeUtf8(prefix), state })}>
          <PrintableName text={prefix} />
        </a>{' '}
        {kind === 'log' && <Badge>log</Badge>}
        {isPaused && <Badge tone="warn">paused</Badge>}
      </td>
      {columns.map(({ figure, tone, tab }) => {
        const value = summary[figure];
        const number = figure.endsWith('AgeMs') && value !== undefined ? formatDuration(value) : formatCount(value);
        const text = summary.truncated.includes(figure) ? `${number}+` : number;
        const content = tone && value ? <Badge tone={tone}>{text}</Badge> : text;
        const href = linkTo('kit', { kind, prefix: encodeUtf8(prefix), state: kind === 'queue' ? tab : undefined });
        return <td class="nowrap">{value && (tab ?? tone) ? <a href={href}>{content}</a> : content}</td>;
      })}
    </tr>
  );
}
