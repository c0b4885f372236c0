// Checks across files: no import cycles, and every path that a README or a comment names exists.

import { posix } from 'node:path';
import { importsOf, target, type Source } from './sources.js';

/** A text file that is not source code, such as a README. */
export interface Page {
  readonly path: string;
  readonly text: string;
}

/** Reports each import cycle among the files of src once. Type imports count. */
export function checkImportCycles(sources: readonly Source[]): string[] {
  const own = sources.filter(({ path }) => path.startsWith('src/'));
  const paths = new Set(own.map(({ path }) => path));
  const nextOf = new Map<string, string[]>();
  for (const source of own) {
    const targets = importsOf(source).map(({ specifier }) => target(source, specifier) ?? '');
    nextOf.set(
      source.path,
      targets.filter((path) => paths.has(path)),
    );
  }
  return cyclesIn(nextOf).map((cycle) => `circle of imports: ${cycle.join(' -> ')}`);
}

/**
 * Cycles of imports between sibling directories at any depth of src, imports of types included. A directory
 * stands for all files below it. A file that lies beside the directories belongs to none of them.
 */
export function checkDirectoryCycles(sources: readonly Source[]): string[] {
  const nextOf = new Map<string, Set<string>>();
  const examples = new Map<string, string>();
  for (const source of sources.filter(({ path }) => path.startsWith('src/'))) {
    for (const { specifier } of importsOf(source)) {
      const imported = target(source, specifier);
      const siblings = imported === undefined ? undefined : siblingsOf(source.path, imported);
      if (siblings === undefined) continue;
      const [from, to] = siblings;
      nextOf.set(from, (nextOf.get(from) ?? new Set<string>()).add(to));
      examples.set(`${from} ${to}`, `${source.path} imports ${imported}`);
    }
  }
  return cyclesIn(nextOf).map((cycle) => {
    const imports = cycle.slice(1).map((to, index) => examples.get(`${cycle[index]} ${to}`));
    return `cycle of directories: ${cycle.join(' -> ')} (${imports.join('; ')})`;
  });
}

/** The two directories at which the paths of two files diverge, if both are directories. */
function siblingsOf(first: string, second: string): [string, string] | undefined {
  const from = posix.dirname(first).split('/');
  const to = posix.dirname(second).split('/');
  const depth = from.findIndex((name, index) => name !== to[index]);
  if (depth < 0 || depth >= to.length) return undefined;
  return [from.slice(0, depth + 1).join('/'), to.slice(0, depth + 1).join('/')];
}

/** One cycle for each back edge of a depth-first search. Its first vertex is repeated at the end. */
function cyclesIn(nextOf: ReadonlyMap<string, Iterable<string>>): string[][] {
  const cycles: string[][] = [];
  const done = new Set<string>();
  const follow = (vertex: string, path: readonly string[]): void => {
    const position = path.indexOf(vertex);
    if (position >= 0) cycles.push([...path.slice(position), vertex]);
    if (position >= 0 || done.has(vertex)) return;
    for (const next of nextOf.get(vertex) ?? []) follow(next, [...path, vertex]);
    done.add(vertex);
  };
  for (const vertex of nextOf.keys()) follow(vertex, []);
  return cycles;
}

/**
 * Finds paths in pages and source comments that do not exist. A path includes its extension and is relative
 * to `src`, the repository root, or an ancestor directory of the file that mentions it. A bare name may refer
 * to a file in a subdirectory. File tables in a README omit `.ts`. `existing` holds all files and
 * directories, relative to the root.
 */
export function checkPaths(texts: readonly Page[], existing: ReadonlySet<string>): string[] {
  return texts.flatMap(({ path, text }) => {
    const isPage = path.endsWith('.md');
    const directory = `${posix.dirname(path)}/`;
    const isOneBelow = (name: string): boolean =>
      !name.includes('/') &&
      [...existing].filter((other) => other.startsWith(directory) && other.endsWith(`/${name}`)).length === 1;
    const exists = (name: string): boolean =>
      basesOf(path).some((base) => existing.has(posix.join(base, name))) || isOneBelow(name);
    const isThere = (name: string): boolean => exists(name) || exists(`${name}.ts`);
    const violations = text.split('\n').flatMap((line, index) => {
      if (!isPage && !/^\s*(\/\/|\/?\*)|\s\/\/ /.test(line)) return [];
      const missing = [...line.matchAll(fileName)].map(([name]) => name).filter((name) => !exists(name));
      if (isPage) missing.push(...pathsInCode(line, existing).filter((name) => !isThere(name)));
      return missing.map((name) => `${path}:${index + 1}: there is no ${name}`);
    });
    if (!isPage) return violations;
    const missing = filesOfTables(text).filter((name) => !name.endsWith('.ts') && !isThere(name));
    return [...violations, ...missing.map((name) => `${path}: there is no ${name}, which its table names`)];
  });
}

const fileName = /(?<![\w/.@*<-])(?:[\w-]+\/)*[\w-]+(?:\.[\w-]+)?\.ts(?![\w/-])/g;

/** The directory of a file, its ancestors, and `src`. */
function basesOf(path: string): string[] {
  const bases = ['src'];
  for (let directory = posix.dirname(path); ; directory = posix.dirname(directory)) {
    bases.push(directory);
    if (directory === '.') return bases;
  }
}

/** Backticked text that contains a slash and starts with a directory of src. */
function pathsInCode(line: string, existing: ReadonlySet<string>): string[] {
  return [...line.matchAll(/`([\w-]+(?:\/[\w-]+)+)\/?`/g)]
    .map(([, name]) => name ?? '')
    .filter((name) => existing.has(`src/${name.split('/')[0] ?? ''}`));
}

/** The names in the first column of tables whose first column is called `file`. */
function filesOfTables(text: string): string[] {
  const names: string[] = [];
  let isTable = false;
  for (const line of text.split('\n')) {
    const cell = /^\|([^|]*)\|/.exec(line)?.[1]?.trim();
    if (cell === undefined) isTable = false;
    else if (cell === 'file') isTable = true;
    else if (isTable) names.push(...[...cell.matchAll(/`([^`]+?)\/?`/g)].map(([, name]) => name ?? ''));
  }
  return names.filter((name) => !/[*{]/.test(name));
}
