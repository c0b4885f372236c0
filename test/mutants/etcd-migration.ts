// Mutants of the limit of bulk deletes in old log entries.

import { findTestFile } from '../tiers.js';
import type { Mutant } from './mutant.js';

type Row = readonly [name: string, file: string, find: string, replace: string, testFile: string, test: string];

const rows: readonly Row[] = [
  [
    'log entries below format level 10 get the larger limit of bulk deletes',
    'kv/operations/keys/range-prefetch.ts',
    'formatLevel >= levels.largeBulkDelete',
    'formatLevel >= 0',
    'kv/bulk-delete',
    'entries before the upgrade keep the old limit when the log is replayed',
  ],
];

export const etcdMigrationMutants: readonly Mutant[] = rows.map(([name, file, find, replace, testFile, test], at) => ({
  id: `ET${at + 1}`,
  name,
  edits: [{ file, find, replace }],
  test: { file: findTestFile(`test/${testFile}`), name: test },
}));
