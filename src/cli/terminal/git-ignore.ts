// Keeps private keys and local data out of Git by writing a `.gitignore` beside them.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { paint, printMessage } from './output.js';

/**
 * Call before writing to `directory`. An empty directory is ignored as a whole. In any other, which may be
 * the root of a project, only `patterns` are. An existing `.gitignore` is the user's and is not changed.
 * Never throws: it warns instead.
 */
export function ignoreInGit(directory: string, patterns: readonly string[]): void {
  const path = join(directory, '.gitignore');
  try {
    const names = readdirSync(directory);
    if (!names.includes('.gitignore')) {
      const lines = [
        '# Written by kvorum: do not commit keys or data.',
        ...(names.length > 0 ? patterns : ['*']),
      ];
      writeFileSync(path, `${lines.join('\n')}\n`, { flag: 'wx' });
      return;
    }
    const lines = readFileSync(path, 'utf8').split(/\s+/);
    const missing = lines.includes('*') ? [] : patterns.filter((pattern) => !lines.includes(pattern));
    if (missing.length > 0) warn(`${path} may let Git add keys or data: add ${missing.join(' ')} to it`);
  } catch (error) {
    // Another process has just written it.
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return;
    warn(`cannot write ${path}, so Git may add keys or data: ${(error as Error).message}`);
  }
}

function warn(message: string): void {
  printMessage(`${paint('yellow', 'warning')}: ${message}`);
}
