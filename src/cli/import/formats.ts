// The file formats of `kvorum import`, and the file names that imply them.

import { basename, extname } from 'node:path';

export const importFormats = ['export', 'env', 'json', 'yaml', 'csv', 'consul'] as const;
export type ImportFormat = (typeof importFormats)[number];

const formatByExtension: ReadonlyMap<string, ImportFormat> = new Map([
  ['.ndjson', 'export'],
  ['.jsonl', 'export'],
  ['.env', 'env'],
  ['.json', 'json'],
  ['.jsonc', 'json'],
  ['.yaml', 'yaml'],
  ['.yml', 'yaml'],
  ['.csv', 'csv'],
  ['.tsv', 'csv'],
]);

export function formatFromName(file: string): ImportFormat | undefined {
  const name = basename(file).toLowerCase();
  // Such as `.env` and `.env.production`.
  return formatByExtension.get(extname(name)) ?? (/\.env(\.|$)/.test(name) ? 'env' : undefined);
}
