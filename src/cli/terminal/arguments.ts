// Checks on the raw command line before it is parsed.

import type { Command } from 'commander';
import { maskCredentials } from '../../base/credentials.js';
import { UsageError } from './exit-codes.js';

/** Node decodes invalid UTF-8 as U+FFFD, and encodes an unpaired surrogate as U+FFFD too. */
const invalidUtf8Pattern = /\ufffd|\p{Surrogate}/u;

/**
 * Throws `UsageError` for an argument that was not valid UTF-8, since different bytes would otherwise become
 * the same key. A literal U+FFFD is indistinguishable from such bytes and is also rejected.
 */
export function checkArguments(argv: readonly string[]): void {
  const broken = argv.find((argument) => invalidUtf8Pattern.test(argument));
  if (broken === undefined) return;
  throw new UsageError(
    `the argument ${JSON.stringify(maskCredentials(broken).slice(0, 100))} contains bytes that are not UTF-8, which cannot be passed intact: in a key, write such a byte as \\xNN; for a value, give - and pass it on stdin`,
  );
}

/** Command names in other stores, and their kvorum equivalents. */
const commandByOtherStoreCommand: Readonly<Record<string, string>> = {
  set: 'put',
  write: 'put',
  add: 'put',
  read: 'get',
  show: 'get',

  del: 'delete',
  rm: 'delete',
  remove: 'delete',
  ls: 'range',
  list: 'range',
  scan: 'range',
  keys: 'range',
};

/** Throws a `UsageError` that suggests the kvorum equivalent of another store's command. */
export function checkCommandName(argv: readonly string[]): void {
  const [name = ''] = argv;
  if (!Object.hasOwn(commandByOtherStoreCommand, name)) return;
  throw new UsageError(`unknown command ${name}: use kvorum ${commandByOtherStoreCommand[name]}`);
}

/** Options that select a range here, in etcdctl or in Consul. */
const rangeOptionNames = [
  '--prefix',
  '--start',
  '--end',
  '--from-key',
  '--keys-only',
  '--limit',
  '--count-only',
  '-recurse',
];

/** Throws a `UsageError` that shows how to select a range, for the ways in which other stores do it. */
export function checkRangeOptions(argv: readonly string[]): void {
  const [name = '', ...words] = argsBeforeDoubleDash(argv);
  const names = words.map(optionName);
  const option = name === 'get' ? names.find((word) => rangeOptionNames.includes(word)) : undefined;
  if (option !== undefined) {
    const command = names.includes('--count-only') ? 'count' : 'range';
    throw new UsageError(`get reads one key and has no ${option}: use kvorum ${command} --prefix <prefix>`);
  }
  if (
    ['range', 'count', 'delete', 'watch'].includes(name) &&
    argv.at(-1) === '--prefix' &&
    words.length === argv.length - 1
  ) {
    // In `--start --prefix` it is a value.
    if (['--prefix', '--start', '--end'].includes(words.at(-2) ?? '')) return;
    throw new UsageError(`--prefix is followed by the prefix: use kvorum ${name} --prefix <prefix>`);
  }
}

/** Throws a `UsageError` for an option that stands before the command or subcommand to which it belongs. */
export function checkOptionPositions(program: Command, argv: readonly string[]): void {
  const hasOption = ({ options }: Command, name: string): boolean =>
    options.some(({ long, short }) => name === long || name === short);
  const path: string[] = [];
  let command = program;
  let early: string | undefined;
  for (const word of argsBeforeDoubleDash(argv)) {
    if (command.commands.length === 0) break;
    const next = command.commands.find((candidate) => [candidate.name(), ...candidate.aliases()].includes(word));
    if (next !== undefined) {
      command = next;
      path.push(word);
    } else if (early === undefined) {
      if (!word.startsWith('-') || hasOption(command, optionName(word))) return;
      early = optionName(word);
    }
  }
  if (early === undefined || !hasOption(command, early)) return;
  throw new UsageError(`options go after the command: use kvorum ${path.join(' ')} ${early} ...`);
}

/** Whether the command line has `--json`. */
export function hasJsonFlag(argv: readonly string[]): boolean {
  return argsBeforeDoubleDash(argv).includes('--json');
}

/** Arguments after `--` are not options. */
function argsBeforeDoubleDash(argv: readonly string[]): readonly string[] {
  const end = argv.indexOf('--');
  return argv.slice(0, end === -1 ? undefined : end);
}

/** Drops the value from `--name=value`. */
function optionName(word: string): string {
  return word.replace(/=.*/s, '');
}
