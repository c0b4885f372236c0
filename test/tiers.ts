// Assigns each test file to its tiers; vitest.config.ts makes a project of each. A file that no rule names is
// in the quick tier, so none can be forgotten.

import { readFileSync, readdirSync } from 'node:fs';
import { sep } from 'node:path';

/** Files outside test/e2e that take too much CPU time for the quick tier, or that need the build. */
export const slowFiles: readonly string[] = ['test/mutants/hunt.test.ts', 'test/server/tls-cluster.test.ts'];

const root = new URL('..', import.meta.url);

export const testFiles: readonly string[] = readdirSync(new URL('test', root), {
  recursive: true,
  encoding: 'utf8',
})
  .filter((path) => path.endsWith('.test.ts'))
  .map((path) => `test/${path.replaceAll(sep, '/')}`)
  .sort();

const sourceOf = (path: string): string => readFileSync(new URL(path, root), 'utf8');

/** Files that the quick tier runs with fewer iterations, and the e2e tier in full. */
export const randomizedFiles = testFiles.filter((path) =>
  /from '[./]+\/iterations\.js'/.test(sourceOf(path)),
);

/** Files that replace modules, and so cannot share a process with others. */
export const mockingFiles = testFiles.filter((path) => /\bvi\.mock\(/.test(sourceOf(path)));
