// Keeps private keys and local data out of Git by writing a `.gitignore` beside them.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { colorize, printMessage } from './output.js';

/**
 * Writes a `.gitignore` into `directory`. Call it before writing any other file there. If the directory is
 * empty, everything in it is ignored. Otherwise only `patterns` are ignored, because the directory may be the
 * root of a project. An existing `.gitignore` belongs to the user and is not changed. A failure prints a
 * warning instead of throwing.
 */
export function ignoreInGit(directory: string, patterns: readonly string[]): void {
  const path = join(directory, '.gitignore');
  try {
    const names = readdirSync(directory);
    if (!names.includes('.gitignore')) {
      const lines = ['# Written by kvorum: do not commit keys or data.', ...(names.length > 0 ? patterns : ['*'])];
      writeFileSync(path, `${lines.join('\n')}\n`, { flag: 'wx' });
      return;
    }
    const lines = readFileSync(path, 'utf8').split(/\s+/);
    const missing = lines.includes('*') ? [] : patterns.filter((pattern) => !lines.includes(pattern));
    if (missing.length > 0) warn(`${path} may let Git add keys or data: add ${missing.join(' ')} to it`);
  } catch (error) {
    // Another process has just created the `.gitignore`.
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return;
    warn(`cannot write ${path}, so Git may add keys or data: ${(error as Error).message}`);
  }
}

function warn(message: string): void {
  printMessage(`${colorize('yellow', 'warning')}: ${message}`);
}
