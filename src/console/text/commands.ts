// The commands that the console recommends for work that is too large for one transaction.

import { quoteForShell } from '../../base/shell.js';
import { formatKey, type ByteString } from './bytes.js';

/** The command line would take a leading hyphen for an option, and refuses an empty prefix. */
function prefixOption(prefix: ByteString): string {
  return `--prefix ${prefix === '' ? '<prefix>' : quoteForShell(formatKey(prefix).replace(/^-/, '\\x2d'))}`;
}

export function revertCommand(prefix: ByteString, revision: number): string {
  return `kvorum revert ${prefixOption(prefix)} --from ${revision}`;
}

export function deleteCommand(prefix: ByteString): string {
  return `kvorum delete ${prefixOption(prefix)}`;
}
