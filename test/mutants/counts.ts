// Mutants of counts and the count cache.

import type { Mutant } from './mutant.js';

type Row = readonly [name: string, file: string, find: string, replace: string, test?: string];

const scanTest = 'a count equals a scan at its revision, under any writes, flushes, compactions and restarts';
const memoryTest = 'the cache stays within its memory, and keeps large ranges whole among many small ones';

const rows: readonly Row[] = [
  [
    'a put of an existing key counts as a creation',
    'counts/count-cache.ts',
    'if (!deleted && version > 1) return;',
    '',
    scanTest,
  ],
  [
    'a write to a key between intervals changes the next one',
    'counts/interval-counts.ts',
    'interval !== undefined && interval.start <= key',
    'interval !== undefined',
    scanTest,
  ],
  [
    'a count includes an interval that ends after its range',
    'counts/interval-counts.ts',
    'const to = this.firstEndingAfter(span.end);',
    'const to = partitionPoint(this.intervals, ({ start }) => start < span.end);',
    scanTest,
  ],
  [
    'intervals are merged across a gap',
    'counts/interval-counts.ts',
    'last?.end === interval.start &&',
    'last !== undefined &&',
    scanTest,
  ],
  [
    'the journal undoes the changes of the counted revision',
    'counts/key-journal.ts',
    'Math.abs(signedRevision) <= revision',
    'Math.abs(signedRevision) < revision',
    scanTest,
  ],
  [
    'the journal is used for revisions before a restart',
    'state-machine.ts',
    'this.memtables.countCache.journal.completeAfterRevision = applied.revision;',
    '',
    scanTest,
  ],
  [
    'a slice is counted with a journal that overflowed during its fetch',
    'reading/count.ts',
    'if (this.isRevisionCoveredByJournal()) this.countSpanFromCurrentCount(slice',
    'this.countSpanFromCurrentCount(slice',
    'a count is exact if the journal overflows during its fetch',
  ],
  [
    'a cached count is returned for a compacted revision',
    'reading/count.ts',
    'if (rejection !== undefined) return this.done(rejection);',
    '',
    'a cached count fails once its revision is compacted',
  ],
  [
    'the current counts grow without limit',
    'counts/count-cache.ts',
    'while (this.current.bytes > this.bytesMax) this.current.shrink();',
    '',
    memoryTest,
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
