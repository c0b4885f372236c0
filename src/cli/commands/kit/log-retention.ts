// `kvorum log retention` and `trim`: set how long a log keeps its events, and delete them.

import { InvalidArgumentError, type Command } from 'commander';
import { escapeControls } from '../../../base/escapes.js';
import { countOf } from '../../../base/plural.js';
import { keyArgument, shellCommand } from '../../../base/printed-command.js';
import { hasReadRights } from '../../../client/access/read-rights.js';
import type { Kvorum } from '../../../client/index.js';
import { countDue, type DueCounts } from '../../../kit/log/due.js';
import { LogKeys, parseLogSettings, retentionMsOf, type LogSettings } from '../../../kit/log/layout.js';
import { checkRetentionMs, checkWithinKeepMs, writeRetention } from '../../../kit/log/retention-setting.js';
import { trimAll } from '../../../kit/log/retention.js';
import { tryAdvisoryRead } from '../../advisory-read.js';
import { typedConnectionOptions } from '../../terminal/command-text.js';
import { NonZeroResultError, UsageError } from '../../terminal/exit-codes.js';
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
    .option('--yes', 'set a shorter retention although existing events become due for deletion at once')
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

function describeDue({ events, streams, more }: DueCounts): string {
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
  flags: ClientFlags & { readonly yes?: boolean },
  command: Command,
): Promise<void> {
  if (wantedMs === undefined && flags.yes) throw new UsageError('--yes needs a new retention, such as 30d');
  const keys = new LogKeys(prefix);
  await withClient(flags, async (client) => {
    const about = await readSettings(client, keys);
    const retentionMs = wantedMs ?? retentionMsOf(about);
    const json = { retentionMs: retentionMs === Infinity ? null : retentionMs };
    if (wantedMs === undefined) return writeRow(flags, json, [formatRetention(retentionMs)]);
    checkWithinKeepMs(keys, about, retentionMs);
    const earlier =
      retentionMs === retentionMsOf(about) ? '' : ` instead of ${describeRetention(retentionMsOf(about))}`;
    const effect = `its events ${describeRetention(retentionMs)}${earlier}`;
    const needsCheck = retentionMs < retentionMsOf(about) && !flags.yes;
    const loss = needsCheck ? await describeLoss(client, keys, about, retentionMs) : undefined;
    if (loss !== undefined) {
      const confirmed = shellCommand`kvorum log retention ${typedConnectionOptions(command)} ${keyArgument(prefix)} ${formatRetention(retentionMs)} --yes`;
      throw new UsageError(
        `nothing was changed: ${escapeControls(prefix)} would keep ${effect}; ${loss}; to delete them, run: ${confirmed}`,
      );
    }
    printMessage(escapeControls(`${prefix} will keep ${effect}`));
    await writeRetention(client, keys, retentionMs);
    // The log may have been deleted meanwhile.
    await readSettings(client, keys);
    await writeRow(flags, json, [formatRetention(retentionMs)]);
  });
}

/** Returns `undefined` only if the retention certainly makes nothing due now. */
async function describeLoss(
  client: Kvorum,
  keys: LogKeys,
  about: LogSettings,
  retentionMs: number,
): Promise<string | undefined> {
  if (!(await hasReadRights(client.access, [{ prefix: keys.eventsPrefix }, { prefix: keys.finishedPrefix }])))
    return 'this user may not read the events, so any of them may be due for deletion now';
  const due = await countDue(client, keys, about, retentionMs);
  return due.events + due.streams > 0 || due.more ? describeDue(due) : undefined;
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
