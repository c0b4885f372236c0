// `kvorum log retention` and `trim`: set how long a log keeps its events, and delete them.

import { InvalidArgumentError, type Command } from 'commander';
import { escapeControls } from '../../../base/escapes.js';
import { countOf } from '../../../base/plural.js';
import type { Kvorum } from '../../../client/index.js';
import { countDue, type DueCounts } from '../../../kit/log/due.js';
import { LogKeys, parseLogSettings, retentionMsOf, type LogSettings } from '../../../kit/log/layout.js';
import { checkRetentionMs, checkWithinKeepMs, writeRetention } from '../../../kit/log/retention-setting.js';
import { trimAll } from '../../../kit/log/retention.js';
import { tryAdvisoryRead } from '../../advisory-read.js';
import { NonZeroResultError } from '../../terminal/exit-codes.js';
import { parseMilliseconds, withClient, type ClientFlags } from '../../terminal/options.js';
import { printMessage } from '../../terminal/output.js';
import { writeRow } from './shared.js';

const wordByUnit = { d: 'day', h: 'hour', m: 'minute', s: 'second', ms: 'millisecond' } as const;

/** `command` adds a subcommand whose first argument is the log's prefix. */
export function addRetentionCommands(command: (name: string) => Command): void {
  command('retention')
    .description(
      'print or set how long published events and finished streams are kept; it applies to existing events too',
    )
    .argument('[time]', 'the new retention: at least 10m (minutes), such as 30d, or forever', parseRetention)
    .option('--dry-run', 'show what would be due for deletion, and change nothing')
    .action(showOrSetRetention);
  command('trim')
    .description('delete what has expired now, as the processes that use the log do about once a minute')
    .action(trimLog);
}

function parseRetention(text: string): number {
  try {
    return text === 'forever' ? Infinity : checkRetentionMs(parseMilliseconds(text));
  } catch {
    throw new InvalidArgumentError('It must be a duration from 10m to 36500d, for example 12h or 30d, or forever.');
  }
}

/** Uses the largest unit that is exact, so that the text can be passed back to the command. */
function splitDuration(durationMs: number): { readonly count: number; readonly unit: keyof typeof wordByUnit } {
  const unit = (['d', 'h', 'm', 's'] as const).find((name) => durationMs % parseMilliseconds(`1${name}`) === 0) ?? 'ms';
  return { count: durationMs / parseMilliseconds(`1${unit}`), unit };
}

function formatRetention(retentionMs: number): string {
  if (retentionMs === Infinity) return 'forever';
  const { count, unit } = splitDuration(retentionMs);
  return `${count}${unit}`;
}

function describeRetention(retentionMs: number): string {
  if (retentionMs === Infinity) return 'forever';
  const { count, unit } = splitDuration(retentionMs);
  return `for ${countOf(count, wordByUnit[unit])}`;
}

function describeDue(due: DueCounts | undefined): string {
  if (due === undefined) return 'what is due for deletion could not be counted';
  const { events, streams, more } = due;
  if (events + streams === 0 && !more) return 'nothing is due for deletion now';
  const counts = `${countOf(events, 'published event')} and ${countOf(streams, 'finished stream')}`;
  return `${more ? 'at least ' : ''}${counts} are due for deletion now`;
}

export async function readSettings(client: Kvorum, keys: LogKeys): Promise<LogSettings> {
  const entry = await client.get(keys.settingsKey);
  if (entry !== undefined) return parseLogSettings(entry);
  throw new NonZeroResultError('keyNotFound', `there is no log below ${keys.prefix}; its first event creates it`);
}

async function showOrSetRetention(
  prefix: string,
  wantedMs: number | undefined,
  flags: ClientFlags & { readonly dryRun?: boolean },
): Promise<void> {
  const keys = new LogKeys(prefix);
  await withClient(flags, async (client) => {
    const about = await readSettings(client, keys);
    const retentionMs = wantedMs ?? retentionMsOf(about);
    const json = { retentionMs: retentionMs === Infinity ? null : retentionMs };
    if (wantedMs === undefined && !flags.dryRun) return writeRow(flags, json, [formatRetention(retentionMs)]);
    checkWithinKeepMs(keys, about, retentionMs);
    const count = (): Promise<DueCounts> => countDue(client, keys, about, retentionMs);
    const due =
      flags.dryRun || retentionMs === Infinity
        ? await count()
        : await tryAdvisoryRead(client, {
            subject: 'the count of what is due for deletion',
            needs: [{ prefix: keys.eventsPrefix }, { prefix: keys.finishedPrefix }],
            read: count,
          });
    const earlier =
      retentionMs === retentionMsOf(about) ? '' : ` instead of ${describeRetention(retentionMsOf(about))}`;
    const effect = `its events ${describeRetention(retentionMs)}${earlier}; ${describeDue(due)}`;
    if (flags.dryRun)
      return writeRow(flags, { ...json, dryRun: true, due }, [`dry run: ${prefix} would keep ${effect}`]);
    printMessage(escapeControls(`${prefix} will keep ${effect}`));
    if (due === undefined || due.events + due.streams > 0)
      printMessage(
        'if that is a mistake, set the right retention, and then run kvorum log untrim while the history lasts',
      );
    await writeRetention(client, keys, retentionMs);
    // The log may have been deleted meanwhile.
    await readSettings(client, keys);
    await writeRow(flags, json, [formatRetention(retentionMs)]);
  });
}

async function trimLog(prefix: string, flags: ClientFlags): Promise<void> {
  const keys = new LogKeys(prefix);
  const remaining = await withClient(flags, async (client) => {
    await readSettings(client, keys);
    await trimAll(client, keys);
    return client.count({ prefix: keys.eventsPrefix });
  });
  await writeRow(flags, { remaining }, [`remaining events: ${remaining}`]);
}

export async function warnIfDue(client: Kvorum, keys: LogKeys): Promise<void> {
  const about = await readSettings(client, keys);
  const due = await tryAdvisoryRead(client, {
    subject: 'the count of what is due for deletion',
    read: () => countDue(client, keys, about, retentionMsOf(about)),
  });
  if (due === undefined || due.events + due.streams === 0) return;
  printMessage(`warning: the log keeps its events ${describeRetention(retentionMsOf(about))}, so ${describeDue(due)}`);
}
