// The path of the `kvorum` executable, and the display form of paths.

import { relative } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The program that child processes run. */
export const cliScriptPath = fileURLToPath(new URL('../../bin/kvorum.js', import.meta.url));

/** The path relative to the working directory if it is inside it, otherwise unchanged. */
export function displayPath(path: string): string {
  const below = relative('', path);
  return below === '' || below.startsWith('..') ? path : below;
}
