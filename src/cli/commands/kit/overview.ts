// `kvorum kit overview`: one table of the task queues and event logs, with the work that needs an operator.

import type { Command } from 'commander';
import { escapeControls } from '../../../base/escapes.js';
import { formatDuration } from '../../../base/units.js';
import { KvorumError, type Kvorum } from '../../../client/index.js';
import { createKeyTree } from '../../../kit/overview/client-key-tree.js';
import { discoverKit } from '../../../kit/overview/discovery.js';
import { overviewPrefixesMax, readOverview } from '../../../kit/overview/overview.js';
import { explainRetentionBehind } from '../../../kit/overview/retention-lag.js';
import type { KitOverview, KitSummary, TruncatedFigure } from '../../../kit/overview/types.js';
import { typedConnectionOptions } from '../../terminal/command-text.js';
import { NonZeroResultError } from '../../terminal/exit-codes.js';
import { addClientFlags, withClient, type ClientFlags } from '../../terminal/options.js';
import { alignColumns, printMessage, writeJson, writeLine } from '../../terminal/output.js';
import { parsePrefix } from './shared.js';

type Figure = TruncatedFigure | 'dead' | 'running' | 'delayed' | 'overdueTasks';

const columns: readonly (readonly [title: string, figure: Figure])[] = [
  ['ready', 'ready'],
  ['stuck', 'stuck'],
  ['dead', 'dead'],
  ['blocked', 'blocked'],
  ['oldest ready', 'oldestReadyAgeMs'],
  ['overdue schedules', 'overdueSchedules'],
  ['workers', 'workers'],
  ['running', 'running'],
  ['delayed', 'delayed'],
  ['overdue tasks', 'overdueTasks'],
  ['waiting', 'waiting'],
  ['oldest waiting', 'oldestWaitingAgeMs'],
  ['busy key', 'busyKeyAgeMs'],
];

export function addKitCommands(program: Command): void {
  const kit = program.command('kit').description('show the state of all task queues and event logs of kvorum/kit');
  addClientFlags(kit.command('overview'))
    .description('count the ready, stuck, dead and blocked work of queues and logs, and their overdue schedules')
    .argument(
      '[prefixes...]',
      'the prefixes of queues and logs (default: search the keys for them)',
      (text: string, earlier: string[] = []) => [...earlier, parsePrefix(text)],
    )
    .action(printOverview);
}

async function printOverview(given: readonly string[], flags: ClientFlags, command: Command): Promise<void> {
  const { summaries, unreadable, more } = await withClient(flags, async (client) => {
    const { prefixes, more } = given.length > 0 ? { prefixes: given, more: false } : await findPrefixes(client);
    return { ...(await readInBatches(client, prefixes)), more };
  });
  if (flags.json) await writeJson({ summaries, unreadable, more });
  else {
    if (summaries.length > 0) await writeLine(formatTable(summaries).join('\n'));
    else if (unreadable.length === 0) printMessage('no task queues or logs were found');
    if (summaries.some(({ truncated }) => truncated.length > 0))
      printMessage('a figure with + was cut short, and may be higher');
    for (const summary of summaries) warnIfRetentionIsBehind(summary, typedConnectionOptions(command));
    if (more) printMessage('some directories were not searched; give the prefixes of their queues and logs');
    for (const { prefix, message } of unreadable) printMessage(escapeControls(`${prefix}: ${message}`));
  }
  summaries.filter(({ prefix }) => given.includes(prefix)).forEach(warnIfUnused);
  if (unreadable.length === 0) return;
  const kind = unreadable.every(({ code }) => code === 'DENIED') ? 'denied' : 'failure';
  throw new NonZeroResultError(kind, `${unreadable.length} of the prefixes could not be read`);
}

/** The figures do not cover ended tasks, so they cannot tell an idle queue from a prefix without keys. */
function warnIfUnused(summary: KitSummary): void {
  if (summary.kind !== 'queue' || summary.isPaused === true) return;
  if (columns.some(([, figure]) => (summary[figure] ?? 0) > 0)) return;
  printMessage(
    escapeControls(
      `warning: found no log, no open task and no worker below ${summary.prefix}; check its spelling, because a prefix without keys shows as an empty queue`,
    ),
  );
}

function warnIfRetentionIsBehind(
  { prefix, retentionOverdueMs = 0, retentionBehind }: KitSummary,
  connection: readonly string[],
): void {
  if (retentionBehind === undefined) return;
  const { reason, advice } = explainRetentionBehind(prefix, retentionBehind, connection);
  const age = formatDuration(retentionOverdueMs);
  printMessage(escapeControls(`warning: ${prefix} still has events that expired ${age} ago: ${reason}; ${advice}`));
}

async function findPrefixes(client: Kvorum): Promise<{ prefixes: string[]; more: boolean }> {
  const { items, more } = await discoverKit(createKeyTree(client)).catch((error: unknown) => {
    if (!KvorumError.is(error, 'DENIED')) throw error;
    const message = `the search for queues and logs reads all keys, so give their prefixes instead: ${error.message}`;
    throw new KvorumError('DENIED', message, { cause: error });
  });
  return { prefixes: items.flatMap(({ kind, prefix }) => (kind === 'service' ? [] : [prefix])).sort(), more };
}

async function readInBatches(client: Kvorum, prefixes: readonly string[]): Promise<KitOverview> {
  const batches: KitOverview[] = [];
  for (let at = 0; at < prefixes.length; at += overviewPrefixesMax)
    batches.push(await readOverview(client, prefixes.slice(at, at + overviewPrefixesMax)));
  // The queue of a follower can be in one batch, and its log in another.
  const summaries = new Map(batches.flatMap((batch) => batch.summaries).map((summary) => [summary.prefix, summary]));
  const unreadable = batches.flatMap((batch) => batch.unreadable).filter(({ prefix }) => !summaries.has(prefix));
  return { summaries: [...summaries.values()], unreadable };
}

function formatTable(summaries: readonly KitSummary[]): string[] {
  const rows = summaries.map((summary) => [
    escapeControls(summary.prefix),
    summary.isPaused === true ? 'queue (paused)' : summary.kind,
    ...columns.map(([, figure]) => formatFigure(summary, figure)),
  ]);
  const figureColumns = columns.map((_, at) => at + 2);
  return alignColumns([['prefix', 'kind', ...columns.map(([title]) => title)], ...rows], figureColumns);
}

function formatFigure(summary: KitSummary, figure: Figure): string {
  const value = summary[figure];
  if (value === undefined) return '-';
  const text = figure.endsWith('AgeMs') ? formatDuration(value) : String(value);
  return summary.truncated.some((one) => one === figure) ? `${text}+` : text;
}
