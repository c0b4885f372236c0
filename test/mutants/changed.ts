// Selects the mutants that a change can have affected.

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { Mutant } from './mutant.js';

/** The files that differ from the commit, including uncommitted and untracked ones. Throws if git does not know it. */
export function filesChangedSince(commit: string, cwd: string | URL = new URL('../..', import.meta.url)): string[] {
  const list = (...args: string[]): string[] =>
    execFileSync('git', args, { cwd, encoding: 'utf8', stdio: 'pipe' }).split('\0').slice(0, -1);
  return [
    ...list('diff', '-z', '--name-only', '--no-renames', '--end-of-options', commit, '--'),
    ...list('ls-files', '-z', '--others', '--exclude-standard'),
  ];
}

/** The mutants that patch one of the files, or whose killing test is in one. */
export function mutantsOfFiles(mutants: readonly Mutant[], files: readonly string[]): Mutant[] {
  const changed = new Set(files);
  return mutants.filter(
    ({ edits, test }) => edits.some(({ file }) => changed.has(`src/${file}`)) || changed.has(test?.file ?? ''),
  );
}

/** The mutants that one of the files exports. Only the modules of the list are loaded, because others are programs. */
export async function mutantsDefinedIn(mutants: readonly Mutant[], files: readonly string[]): Promise<Mutant[]> {
  const list = readFileSync(new URL('list.ts', import.meta.url), 'utf8');
  const exported = new Set<unknown>();
  for (const file of files) {
    const name = /^test\/mutants\/([\w-]+)\.ts$/.exec(file)?.[1];
    if (name === undefined || !list.includes(`'./${name}.js'`)) continue;
    const module = (await import(new URL(`${name}.ts`, import.meta.url).href)) as Record<string, unknown>;
    for (const value of Object.values(module).flat()) exported.add(value);
  }
  return mutants.filter((mutant) => exported.has(mutant));
}
