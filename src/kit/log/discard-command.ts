// Formats the command that deletes a sealed stream, for the errors that name it.

import { escapeKey } from '../../base/escapes.js';
import { quoteForShell } from '../../base/shell.js';

/** `options` go before the arguments. The command reads both names with the escapes of a key. */
export function formatDiscardCommand(prefix: string, stream: string, options: readonly string[] = []): string {
  const names = [prefix, stream].map((name) => escapeKey(Buffer.from(name)));
  return ['kvorum', 'log', 'discard-partial', ...options, ...names].map(quoteForShell).join(' ');
}
