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

/** Extensions of formats that `import` does not read either. */
const otherExtensionPattern =
  /^\.(?:toml|ini|properties|xml|xlsx?|ods|sql|sqlite|db|gz|tgz|zst|xz|bz2|zip|tar|backup)$/;

/** Whether a reader would expect something other than JSON lines in a file of this name. */
export function suggestsOtherThanExport(file: string): boolean {
  return (formatFromName(file) ?? 'export') !== 'export' || otherExtensionPattern.test(extname(file).toLowerCase());
}
