// Formats the command that deletes a sealed stream, for the errors that name it.

import { keyArgument, shellCommand } from '../../base/printed-command.js';

/** `options` go before the arguments. The command reads both names with the escapes of a key. */
export function formatDiscardCommand(prefix: string, stream: string, options: readonly string[] = []): string {
  return shellCommand`kvorum log discard-partial ${options} ${keyArgument(prefix)} ${keyArgument(stream)}`;
}
