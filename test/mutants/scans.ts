// Mutants of the defences against failed system calls that LevelDB hides.

import type { KillingTest, Mutant } from './mutant.js';

const pages = 'storage/leveldb/pages.ts';
const database = 'storage/leveldb/database.ts';
const onLevel = (name: string): KillingTest => ({ file: 'test/storage/leveldb-pages.e2e.test.ts', name });

export const scanMutants: readonly Mutant[] = [
  {
    id: 'SCAN1',
    name: 'a page is used without a check of its iterator',
    test: onLevel('fails a page however it is cut, and the next attempt is complete'),
    edits: [
      { file: pages, find: 'if (await abortAndCheckIterator(iterator, signal)) lastChunkBytes = 0;', replace: '' },
    ],
  },
  {
    id: 'SCAN2',
    name: 'the memory of a closed iterator is hidden from V8',
    test: onLevel('are charged to V8 for the page with which they ended'),
    edits: [{ file: pages, find: 'slots * nativeBytesPerRecord + lastChunkBytes', replace: '0' }],
  },
  {
    id: 'SCAN3',
    name: 'a log that LevelDB could not open is lost',
    test: onLevel('keeps the batches of a log that LevelDB cannot open'),
    edits: [{ file: database, find: 'await replay(database, logs);', replace: 'await replay(database, []);' }],
  },
  {
    id: 'SCAN4',
    name: 'a log that LevelDB could not read to its end is lost',
    test: onLevel('keeps the batches of a log that LevelDB cannot read'),
    edits: [{ file: database, find: 'hasOpenedAll && !/ignoring error/i.test(text)', replace: 'hasOpenedAll' }],
  },
  {
    id: 'SCAN5',
    name: 'reads go to a database that is being reopened',
    test: { file: 'test/storage/leveldb-reopen.e2e.test.ts', name: 'is reopened' },
    edits: [
      {
        file: 'storage/leveldb/gated-database.ts',
        find: '(this.standbyDatabase ?? this.database)',
        replace: 'this.database',
      },
    ],
  },
  {
    id: 'SCAN6',
    name: 'closing a database does not wait for the check of an iterator',
    test: onLevel('while its status is checked'),
    edits: [
      {
        file: pages,
        find: 'await iterator.nextv(1);',
        replace: "await Reflect.get(iterator, '_nextv').call(iterator, 1);",
      },
    ],
  },
];
