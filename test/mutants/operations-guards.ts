// Mutants of encrypted scheduled backups.

import type { Mutant } from './mutant.js';

type Row = readonly [name: string, file: string, find: string, replace: string, testFile: string, test: string];

const backupTests = 'test/server/backup/scheduled-backups.test.ts';

const rows: readonly Row[] = [
  [
    'an encrypted backup is trusted without its digest',
    'server/backup/encrypted-file.ts',
    'if (name.endsWith(digest.nameSuffix(savedMs))) return;',
    'return;',
    backupTests,
    'retention counts only intact encrypted backups, and spares those of other clusters',
  ],
];

export const operationsGuardMutants: readonly Mutant[] = rows.map(
  ([name, file, find, replace, testFile, test], at) => ({
    id: `CH${at + 1}`,
    name,
    edits: [{ file, find, replace }],
    test: { file: testFile, name: test },
  }),
);
