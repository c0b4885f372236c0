// Refuses to delete or grant a prefix that ends inside a name, because `tenants/1` also covers `tenants/10/`.

import { Buffer } from 'node:buffer';
import { Option, type Command } from 'commander';
import { keyArgument, shellCommand } from '../../base/printed-command.js';
import { UsageError } from './exit-codes.js';
import { correctedCommand } from './typed-line.js';

export interface LiteralPrefixFlags {
  readonly literalPrefix?: boolean;
}

export function literalPrefixOption(): Option {
  return new Option(
    '--literal-prefix',
    'accept a prefix that ends in a letter or digit, although tenants/1 also covers tenants/10/',
  );
}

/** Throws `UsageError` for a prefix that ends in a letter or digit, unless the command has `--literal-prefix`. */
export function checkPrefixEnds(command: Command, prefixes: readonly (string | Uint8Array)[]): void {
  if (command.opts<LiteralPrefixFlags>().literalPrefix === true) return;
  for (const prefix of prefixes.map((given) => Buffer.from(given))) {
    const text = prefix.toString();
    if (!/[\p{L}\p{M}\p{N}]$/u.test(text)) continue;
    const separator = text.match(/[/:]/g)?.at(-1) ?? '/';
    const show = (end: string): string => shellCommand`${keyArgument(Buffer.concat([prefix, Buffer.from(end)]))}`;
    const insisting = correctedCommand(command, { add: ['--literal-prefix'] });
    throw new UsageError(
      `the prefix ${show('')} ends in a letter or digit, so it also covers ${show(`0${separator}`)}; end it with its separator, as in ${show(separator)}, or if you mean every key that begins so, run: ${insisting}`,
    );
  }
}
