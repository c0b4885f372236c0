// `kvorum top`: shows who uses the cluster now, and which keys they use most.

import { InvalidArgumentError, Option, type Command } from 'commander';
import { setTimeout as pause } from 'node:timers/promises';
import { escapeControls, escapeKey } from '../../base/escapes.js';
import { KvorumError, type KvorumClient } from '../../client/index.js';
import {
  inspectionLimits,
  readClusterUsage,
  usageToJson,
  type CallerFigure,
  type CallerFigures,
  type ClusterUsage,
  type KeyRow,
} from '../../client/usage/cluster-usage.js';
import { inspectionMethod } from '../../client/usage/inspection.js';
import { UsageError } from '../terminal/exit-codes.js';
import { runInterruptibly } from '../terminal/interruption.js';
import {
  addClientFlags,
  durationOption,
  integerParser,
  parseDuration,
  parseNonEmpty,
  withClient,
  type ClientFlags,
} from '../terminal/options.js';
import { alignColumns, formatBytes, outputWidth, writeData, writeJson, writeLine } from '../terminal/output.js';

interface TopFlags extends ClientFlags {
  readonly interval: number;
  readonly limit?: number;
  readonly sort?: string;
  readonly addresses?: boolean;
  readonly user?: string;
  readonly once?: boolean;
}

/** The name of a column is also its value for `--sort`. */
const columns: readonly (readonly [name: string, title: string, figure: CallerFigure])[] = [
  ['reads', 'reads/s', 'reads'],
  ['writes', 'writes/s', 'writes'],
  ['bytes', 'bytes/s', 'bytes'],
  ['failed', 'failed/s', 'failedCompares'],
  ['refused', 'refused/s', 'refusals'],
  ['connections', 'conns', 'connections'],
  ['watches', 'watches', 'watches'],
  ['leases', 'leases', 'leases'],
];

const intervalMsMin = 100;
const defaultLimit = 25;
/** The lines of a screen that are not rows: the heading, notes, titles and blank lines. */
const frameLineCount = 9;
const clearScreen = '\u001b[H\u001b[2J';

export function addTopCommand(program: Command): void {
  addClientFlags(program.command('top'))
    .description(
      'show the users and keys with the most requests, on all nodes and APIs; refreshes in a terminal, and prints once otherwise',
    )
    .addOption(
      durationOption('--interval <time>', 'how long each measurement takes', '2s, from 100ms to 1m')
        .argParser(parseInterval)
        .default(2_000, '2s'),
    )
    .addOption(
      new Option('--sort <column>', 'sort by this column (default: by the sum of the columns)').choices(
        columns.map(([name]) => name),
      ),
    )
    .option('--addresses', 'list the addresses of each user')
    .option('--user <name>', 'show only this user, with its addresses', parseNonEmpty)
    .option(
      '--limit <count>',
      `rows of each table (default: ${defaultLimit}, or what fits the terminal)`,
      integerParser(1, inspectionLimits.callerRowsMax),
    )
    .option('--once', 'print one measurement and exit, also in a terminal')
    .action((flags: TopFlags) => withClient(flags, (client) => showUsage(client, flags)));
}

function parseInterval(text: string): number {
  const intervalMs = parseDuration(text);
  if (intervalMs >= intervalMsMin && intervalMs <= inspectionLimits.windowMsMax) return intervalMs;
  throw new InvalidArgumentError('It must be from 100ms to 1m.');
}

async function showUsage(client: KvorumClient, flags: TopFlags): Promise<void> {
  if (process.stdout.isTTY && !flags.json && !flags.once)
    return runInterruptibly(({ signal }) => refresh(client, flags, signal));
  const usage = await measure(client, flags, flags.limit ?? defaultLimit);
  if (flags.json) await writeJson(usageToJson(usage));
  else await writeLine(usageLines(usage, showsAddresses(flags)).join('\n'));
}

function showsAddresses({ addresses, user }: TopFlags): boolean {
  return addresses === true || user !== undefined;
}

async function measure(
  client: KvorumClient,
  flags: TopFlags,
  limit: number,
  signal?: AbortSignal,
): Promise<ClusterUsage> {
  const { interval: windowMs, user, timeout: timeoutMs } = flags;
  const sort = columns.find(([name]) => name === flags.sort)?.[2];
  const usage = await readClusterUsage(client[inspectionMethod]({ timeoutMs, signal }), {
    windowMs,
    limit,
    sort,
    user,
  });
  if (user !== undefined && usage.groupedBy === 'address')
    throw new UsageError('--user needs access control; without it, the rows are addresses');
  return usage;
}

/** Once a measurement has succeeded, an outage is shown on the screen and does not end the command. */
async function refresh(client: KvorumClient, flags: TopFlags, signal: AbortSignal): Promise<void> {
  await writeLine('measuring…');
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    const rowCount = Math.max(6, (process.stdout.rows || 24) - frameLineCount);
    try {
      const usage = await measure(client, flags, flags.limit ?? rowCount, signal);
      const lines = usageLines(usage, showsAddresses(flags), flags.limit === undefined ? rowCount : Infinity);
      await writeData(`${clearScreen}${lines.join('\n')}\n`);
    } catch (error) {
      if (isFirst || !KvorumError.is(error, 'UNAVAILABLE')) throw error;
      await writeData(`${clearScreen}${escapeControls(error.message)}; retrying\n`);
      await pause(flags.interval, undefined, { signal });
    }
  }
}

/** Formats the report. Both tables together have at most `rowCount` rows. */
export function usageLines(
  usage: ClusterUsage,
  withAddresses: boolean,
  rowCount = Infinity,
  width = outputWidth(),
): string[] {
  const { windowMs, groupedBy, nodes, callers, keys, more } = usage;
  const counted = nodes.filter(({ state }) => state === 'counted').map(({ id }) => id);
  const missing = nodes
    .filter(({ state }) => state !== 'counted')
    .map(({ id, state, reason }) => `not counted: ${id} is ${state === 'down' ? 'unavailable' : 'too old'}: ${reason}`);
  const callerRows = callers.flatMap((caller) => [
    [escapeControls(caller.name), ...formatFigures(caller)],
    ...(withAddresses ? caller.addresses : []).map((row) => [
      `  ${escapeControls(row.address)}`,
      ...formatFigures(row),
    ]),
  ]);
  const keyRowCount = Math.min(keys.length, Math.max(Math.floor(rowCount / 3), rowCount - callerRows.length));
  const shownCallers = callerRows.slice(0, rowCount === Infinity ? Infinity : rowCount - keyRowCount);
  const keyRows = keys.slice(0, keyRowCount).map(formatKeyRow);
  const keyTitles = ['key', 'reads/s', 'writes/s', 'failed/s', `top ${groupedBy}`];
  return [
    ...[`requests to ${counted.join(', ')} in the last ${windowMs / 1_000} s`, ...missing].map(escapeControls),
    '',
    ...formatTable([[groupedBy, ...columns.map(([, title]) => title)], ...shownCallers], columns.length, width),
    ...(more || shownCallers.length < callerRows.length ? ['(less active rows are left out)'] : []),
    '',
    ...(keys.length === 0 ? ['no keys were used'] : formatTable([keyTitles, ...keyRows], 3, width)),
  ];
}

function formatFigures(figures: CallerFigures): string[] {
  return columns.map(([, , figure]) =>
    figure === 'bytes' ? formatBytes(Math.round(figures.bytes)) : formatRate(figures[figure]),
  );
}

function formatRate(rate: number): string {
  return String(rate >= 10 ? Math.round(rate) : Number(rate.toPrecision(2)));
}

function formatKeyRow({ kind, key, end, reads, writes, failedCompares, topCaller }: KeyRow): string[] {
  const start = escapeKey(key);
  const names = {
    key: start,
    prefix: key.length === 0 ? '(all keys)' : `${start} (prefix)`,
    range: `${start} to ${end === undefined ? 'the last key' : escapeKey(end)} (range)`,
  };
  return [names[kind], ...[reads, writes, failedCompares].map(formatRate), escapeControls(topCaller)];
}

/** Shortens the names in the first column, so that a row fits the width. `figureCount` numeric columns follow it. */
function formatTable(rows: readonly (readonly string[])[], figureCount: number, width: number): string[] {
  const figureColumns = Array.from({ length: figureCount }, (_, at) => at + 1);
  const figuresWidth = Math.max(...alignColumns(rows.map((row) => row.slice(1))).map(({ length }) => length));
  const nameWidth = Math.max(16, width - figuresWidth - 2);
  const shorten = (name: string): string =>
    name.length <= nameWidth ? name : `${name.slice(0, nameWidth - 9)}…${name.slice(-8)}`;
  return alignColumns(
    rows.map(([name = '', ...rest]) => [shorten(name), ...rest]),
    figureColumns,
  );
}
