// The public surface of the previous release: sorted text files with one item per line.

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

export function writeReport(surface: readonly string[], name: ReportName): void {
  writeFileSync(pathOf(name), `${[...new Set(surface)].sort().join('\n')}\n`);
}
