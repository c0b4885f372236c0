// What a shell and its surroundings do to arguments before a command sees them.

import { UsageError } from './exit-codes.js';

/** What Node makes of bytes that are not UTF-8, and half characters, which it would make into the same. */
const lostBytes = /\ufffd|\p{Surrogate}/u;

/**
 * Throws `UsageError` for an argument that does not hold what was typed: different bytes would become one
 * key. What was typed in UTF-8 passes, apart from U+FFFD itself, which cannot be told from them.
 */
export function checkArguments(argv: readonly string[]): void {
  const broken = argv.find((argument) => lostBytes.test(argument));
  if (broken === undefined) return;
  throw new UsageError(
    `the argument ${JSON.stringify(broken.slice(0, 100))} contains bytes that are not UTF-8, which cannot be passed intact: in a key, write such a byte as \\xNN; for a value, give - and pass it on stdin`,
  );
}

/** What other stores call our commands. */
const otherNames: Readonly<Record<string, string>> = {
  ...{ set: 'put', write: 'put', add: 'put', read: 'get', show: 'get' },
  ...{
    del: 'delete',
    rm: 'delete',
    remove: 'delete',
    ls: 'range',
    list: 'range',
    scan: 'range',
    keys: 'range',
  },
};

/** Throws `UsageError` for the name that a command has elsewhere. */
export function checkCommandName(argv: readonly string[]): void {
  const [name = ''] = argv;
  if (!Object.hasOwn(otherNames, name)) return;
  throw new UsageError(`unknown command ${name}: use kvorum ${otherNames[name]}`);
}

/** Whether a command line asks for JSON. What follows `--` is no option. */
export function asksForJson(argv: readonly string[]): boolean {
  const end = argv.indexOf('--');
  return argv.slice(0, end === -1 ? undefined : end).includes('--json');
}
