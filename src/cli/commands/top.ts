// `kvorum top`: shows who uses the cluster now, and which keys they use most.

import { InvalidArgumentError, Option, type Command } from 'commander';
import { setTimeout as pause } from 'node:timers/promises';
import { escapeControls } from '../../base/escapes.js';
import { KvorumError, type KvorumClient } from '../../client/index.js';
import {
  inspectionLimits,
  readClusterUsage,
  usageToJson,
  type ClusterUsage,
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
import { outputWidth, writeData, writeJson, writeLine } from '../terminal/output.js';
import { columns, usageLines } from './top-output.js';

interface TopFlags extends ClientFlags {
  readonly interval: number;
  readonly limit?: number;
  readonly sort?: string;
  readonly addresses?: boolean;
  readonly user?: string;
  readonly once?: boolean;
}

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
    .option('--user <name>', 'show only this user, with its addresses and its keys', parseNonEmpty)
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
  else await writeLine(formatUsage(usage, flags, Infinity));
}

function formatUsage(usage: ClusterUsage, { addresses, user, sort }: TopFlags, rowCount: number): string {
  const withAddresses = addresses === true || user !== undefined;
  return usageLines(usage, { withAddresses, rowCount, width: outputWidth(), sort }).join('\n');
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
      const report = formatUsage(usage, flags, flags.limit === undefined ? rowCount : Infinity);
      await writeData(`${clearScreen}${report}\n`);
    } catch (error) {
      if (isFirst || !KvorumError.is(error, 'UNAVAILABLE')) throw error;
      await writeData(`${clearScreen}${escapeControls(error.message)}; retrying\n`);
      await pause(flags.interval, undefined, { signal });
    }
  }
}
