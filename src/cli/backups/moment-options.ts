// The options that choose a moment in backups and the revisions of a restored cluster.

import { Option, type Command } from 'commander';
import { integerParser, parseNonEmpty } from '../terminal/options.js';
import { refuseFutureTime } from '../terminal/times.js';

export interface MomentFlags {
  readonly revision?: number;
  readonly time?: string;
  readonly sourceCluster?: string;
}

export interface RestoreMomentFlags extends MomentFlags {
  readonly shortRevisions?: boolean;
}

/** `condition` precedes each description, such as `with --restore: `. */
export function addRestoreMomentFlags(command: Command, condition = ''): Command {
  return command
    .option(
      '--revision <revision>',
      `${condition}restore the keys and history as of this revision of the backed-up cluster`,
      integerParser(1),
    )
    .addOption(timeOption(`${condition}restore the keys and history`))
    .addOption(sourceClusterOption(condition))
    .addOption(shortRevisionsOption(condition));
}

export function timeOption(action: string): Option {
  const text = `${action} as of this time, which needs a zone, such as 2026-01-31T14:06:00+01:00; no later write is included`;
  return new Option('--time <date>', text).argParser(parseTime).conflicts('revision');
}

/** A time that is not in the future is validated once the backups have been read, so that the error can list their periods. */
function parseTime(text: string): string {
  refuseFutureTime(Date.parse(text));
  return parseNonEmpty(text);
}

export function sourceClusterOption(condition: string): Option {
  const text = `${condition}if the backups are from several clusters, the one to use: its name, its ID or the start of its ID`;
  return new Option('--source-cluster <cluster>', text).argParser(parseNonEmpty);
}

export function shortRevisionsOption(condition: string): Option {
  const text = `${condition}keep revisions below 10^14, as etcd clients in Lua need; unsafe once this data has been restored or switched over without this option, because fencing tokens would fall`;
  return new Option('--short-revisions', text);
}
