// The commands that work with history: history, diff, undo, revision-at and compact.

import type { Command } from 'commander';
import type { Change, Difference, Entry } from '../../client/index.js';
import { inspectionMethod } from '../../client/usage/inspection.js';
import { escapeBytes, escapeKey, parseKey } from '../../base/escapes.js';
import { countOf } from '../../base/plural.js';
import { NonZeroResultError } from '../terminal/exit-codes.js';
import { parseDate } from '../terminal/moment.js';
import { invalidateIndexesOption } from '../terminal/index-option.js';
import { addClientFlags, integerParser, withClient, type ClientFlags } from '../terminal/options.js';
import { entryToJson, printMessage, writeJson, writeLine } from '../terminal/output.js';
import { addRangeFlags, keyHelp, rangeFromFlags, type RangeFlags } from './keys.js';

export function addHistoryCommands(program: Command): void {
  addHistoryCommand(program);
  addDiffCommand(program);
  addUndoCommand(program);
  addRevisionAtCommand(program);
  addCompactCommand(program);
}

interface HistoryFlags extends ClientFlags {
  readonly limit?: number;
  readonly revision?: number;
  readonly times?: boolean;
}

function addHistoryCommand(program: Command): void {
  addClientFlags(program.command('history'))
    .description('show the changes of a key, newest first; each line has the revision, a tab and the value')
    .argument('<key>', keyHelp, parseKey)
    .option('--limit <count>', 'maximum number of changes (default: all)', integerParser(1))
    .option('--revision <revision>', "start from the key's state at this revision", integerParser(1))
    .option('--times', 'also show about when each change was written, in a column after the revision')
    .action(async (key: Uint8Array, { limit, revision, times, ...flags }: HistoryFlags) => {
      const options = { limit, timeoutMs: flags.timeout, ...(revision === undefined ? {} : { revision }) };
      const { changes, timesMs } = await withClient(flags, async (client) => {
        const changes = await client.history(key, options);
        const revisions = times === true ? changes.map((change) => change.revision) : [];
        return { changes, timesMs: await client[inspectionMethod]().readRevisionTimes(revisions) };
      });
      for (const change of changes) {
        const timeMs = timesMs.get(change.revision);
        const time = times === true ? [timeMs === undefined ? '-' : new Date(timeMs).toISOString()] : [];
        if (flags.json) await writeJson({ ...changeToJson(change), timeMs });
        else await writeLine([change.revision, ...time, formatValue(change.entry)].join('\t'));
      }
    });
}

function changeToJson({ revision, entry }: Change): Record<string, unknown> {
  return { revision, deleted: entry === undefined, entry: entryToJsonOrNull(entry) };
}

function entryToJsonOrNull(entry: Entry | undefined): Record<string, unknown> | null {
  return entry === undefined ? null : entryToJson(entry);
}

/** `\deleted` cannot be confused with a value, because a backslash in a value is printed doubled. */
export function formatValue(entry: Entry | undefined): string {
  return entry === undefined ? '\\deleted' : escapeBytes(entry.value);
}

function addDiffCommand(program: Command): void {
  addRangeFlags(addClientFlags(program.command('diff')))
    .description('show the keys that differ between two revisions: - marks the old value, + the new value')
    .argument('<from>', 'the earlier revision; 0 means before the first write', integerParser(0))
    .argument('[to]', 'the later revision (default: the latest)', integerParser(1))
    .action(async (from: number, to: number | undefined, flags: ClientFlags & RangeFlags) => {
      const options = { ...rangeFromFlags(flags), timeoutMs: flags.timeout };
      const differences = await withClient(flags, (client) => client.diff(from, to, options));
      for (const difference of differences) {
        if (flags.json) await writeJson(differenceToJson(difference));
        else for (const line of differenceLines(difference)) await writeLine(line);
      }
    });
}

function differenceToJson({ before, after }: Difference): Record<string, unknown> {
  return { before: entryToJsonOrNull(before), after: entryToJsonOrNull(after) };
}

function differenceLines({ key, before, after }: Difference): string[] {
  const lineOf = (sign: string, entry: Entry | undefined): string[] =>
    entry === undefined ? [] : [`${sign} ${escapeKey(key)}\t${escapeBytes(entry.value)}`];
  return [...lineOf('-', before), ...lineOf('+', after)];
}

interface UndoFlags {
  readonly invalidateIndexes?: boolean;
}

function addUndoCommand(program: Command): void {
  addRangeFlags(addClientFlags(program.command('undo')))
    .description(
      'restore the keys that a revision changed to their previous state, all or none; fails if any was modified since',
    )
    .argument('<revision>', 'the revision to undo', integerParser(1))
    .addOption(invalidateIndexesOption())
    .action(async (revision: number, flags: ClientFlags & RangeFlags & UndoFlags) => {
      const { invalidateIndexes } = flags;
      const options = { ...rangeFromFlags(flags), invalidateIndexes, timeoutMs: flags.timeout };
      const done = await withClient(flags, (client) => client.undo(revision, options));
      if (flags.json) await writeJson(done);
      else await writeLine(`wrote ${countOf(done.keys, 'key')}, revision ${done.revision}`);
      if (invalidateIndexes) printMessage('call reindex() on the indexed collections whose records were restored');
      if (done.skipped.length === 0) return;
      // Every key is listed, because the command cannot be repeated to see the rest.
      const names = done.skipped.map((key) => escapeKey(Buffer.from(key))).join(', ');
      const count = countOf(done.skipped.length, 'key');
      throw new NonZeroResultError('keysKept', `skipped ${count} that had a lease, or a TTL that has ended: ${names}`);
    });
}

function addRevisionAtCommand(program: Command): void {
  addClientFlags(program.command('revision-at'))
    .description('print the latest revision at a given time, for use with --revision')
    .argument('<date>', 'a date such as 2026-01-31T12:00:00Z, or a duration before now: 90s, 10m, 2h, 1d', parseDate)
    .action(async (date: Date, flags: ClientFlags) => {
      const options = { timeoutMs: flags.timeout };
      const revision = await withClient(flags, (client) => client.revisionAt(date, options));
      if (flags.json) await writeJson({ revision });
      else await writeLine(String(revision));
    });
}

function addCompactCommand(program: Command): void {
  addClientFlags(program.command('compact'))
    .description('permanently discard the history before a revision; current values are kept')
    .argument('<revision>', 'the oldest revision that stays readable', integerParser(1))
    .action(async (revision: number, flags: ClientFlags) => {
      await withClient(flags, (client) => client.compact(revision, { timeoutMs: flags.timeout }));
      if (flags.json) await writeJson({ revision });
      else await writeLine(`compacted the history before revision ${revision}`);
    });
}
