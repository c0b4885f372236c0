// The checked-in reports of the public surface: sorted text files with one item per line.

import { readFileSync, writeFileSync } from 'node:fs';

export type ReportName = 'runtime' | 'types';

const pathOf = (name: ReportName): URL => new URL(`surface-${name}.txt`, import.meta.url);

function readReport(name: ReportName): string[] {
  return readFileSync(pathOf(name), 'utf8')
    .split(/\r?\n/)
    .filter((line) => line !== '');
}

/** The items of the report that `surface` no longer has. */
export function missingFrom(surface: readonly string[], name: ReportName): string[] {
  const present = new Set(surface);
  return readReport(name).filter((item) => !present.has(item));
}

/** Adds what is new and returns how many items that is. Never removes, so it cannot hide a break. */
export function extendReport(surface: readonly string[], name: ReportName): number {
  const before = readReport(name);
  const after = [...new Set([...before, ...surface])].sort();
  writeFileSync(pathOf(name), `${after.join('\n')}\n`);
  return after.length - before.length;
}
