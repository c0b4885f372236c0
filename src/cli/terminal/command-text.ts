// Formats command lines that a user can paste into a POSIX shell.

import type { Command } from 'commander';

/** The connection options that were typed, so that a suggested command reaches the same cluster. */
export function typedConnectionOptions(command: Command): string[] {
  const names = ['endpoints', 'clusterName', 'ca', 'cert', 'key', 'servername', 'timeout'];
  return command.options.flatMap((option) => {
    const name = option.attributeName();
    if (!names.includes(name) || command.getOptionValueSource(name) !== 'cli') return [];
    const value = String(command.getOptionValue(name));
    // The option may hold a private key instead of a file name.
    return [`--${option.name()}`, value.includes('-----BEGIN') ? '<PEM>' : value];
  });
}
