// Checks on the raw command line before it is parsed.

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
    `the argument ${JSON.stringify(broken.slice(0, 100))} contains bytes that are not UTF-8, which cannot be passed intact: in a key, write such a byte as \\xNN; for a value, give - and pass it on stdin`,
  );
}

/** Command names in other stores, and their kvorum equivalents. */
const foreignCommandNames: Readonly<Record<string, string>> = {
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
  if (!Object.hasOwn(foreignCommandNames, name)) return;
  throw new UsageError(`unknown command ${name}: use kvorum ${foreignCommandNames[name]}`);
}

/** Whether the command line has `--json`. Arguments after `--` are not options. */
export function asksForJson(argv: readonly string[]): boolean {
  const end = argv.indexOf('--');
  return argv.slice(0, end === -1 ? undefined : end).includes('--json');
}
