// Writes the shell command that sets an environment variable, for the user to paste.

import { shellCommand } from '../../base/printed-command.js';

/** The command for a POSIX shell, or for PowerShell on Windows. The shell expands nothing in `value`. */
export function exportLine(name: string, value: string, platform: NodeJS.Platform = process.platform): string {
  if (platform === 'win32') return `$env:${name} = '${value.replaceAll("'", "''")}'`;
  return shellCommand`export ${name}=${value}`;
}
