// Mutants of counts and the count cache.

import type { Mutant } from './mutant.js';

type Row = readonly [name: string, file: string, find: string, replace: string, test?: string];

const scanTest = 'a count equals a scan at its revision, under any writes, flushes, compactions and restarts';

const rows: readonly Row[] = [
  [
    'the journal is used for revisions before a restart',
    'state-machine.ts',
    'this.memtables.countCache.journal.completeAfterRevision = applied.revision;',
    '',
    scanTest,
  ],
  ['a write does not update the current counts', 'counts/count-cache.ts', 'this.current.add(key, change);', ''],
  [
    'the journal is used for revisions that it has dropped',
    'counts/key-journal.ts',
    'this.completeAfterRevision = Math.abs(this.signedRevisions[count - 1] as number);',
    '',
  ],
];

/** The simulator kills those without a test. */
export const countMutants: readonly Mutant[] = rows.map(([name, file, find, replace, test], at) => ({
  id: `CNT${at + 1}`,
  name,
  edits: [{ file: `kv/${file}`, find, replace }],
  ...(test === undefined ? {} : { test: { file: 'test/kv/counts.test.ts', name: test } }),
}));
