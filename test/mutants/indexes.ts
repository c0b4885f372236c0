// Mutants of the rules that keep a collection's indexes complete and unique.

import type { Mutant } from './mutant.js';

const directory = 'client/collections/indexes';
const file = 'test/client/indexes/indexes.test.ts';
const likePlain = 'test/client/indexes/like-plain.test.ts';

export const indexMutants: readonly Mutant[] = [
  {
    id: 'IX1',
    name: 'a commit does not compare the range of a unique key',
    test: { file, name: 'of concurrent claims of a unique key, one succeeds' },
    edits: [
      {
        file: 'client/transactions/attempt.ts',
        find: 'if (fetched !== undefined) this.spansRead.push({ start, end });',
        replace: '',
      },
    ],
  },
  {
    id: 'IX2',
    name: 'a query trusts an entry without checking its record',
    test: { file: 'test/client/indexes/model.slow.test.ts', name: 'at every revision, indexes agree with the records' },
    edits: [{ file: `${directory}/reader.ts`, find: ' && !index.isStale(entry, record)', replace: '' }],
  },
  {
    id: 'IX3',
    name: 'a repair deletes an entry whose record has changed',
    test: { file, name: 'a repair keeps a stale entry that a writer has made valid again' },
    edits: [
      {
        file: `${directory}/reindex.ts`,
        find: 'modRevision: record?.modRevision ?? 0',
        replace: "modRevision: { '<': 1e15 }",
      },
    ],
  },
  {
    id: 'IX4',
    name: 'a build declares a dropped index built',
    test: { file, name: 'a drop leaves nothing, and fails a build that runs meanwhile' },
    edits: [{ file: `${directory}/reindex.ts`, find: 'compare: this.#notDropped.get(index)', replace: 'compare: []' }],
  },
  {
    id: 'IX5',
    name: 'a transaction commits after a refusal that nothing has observed',
    test: { file: likePlain, name: 'fails it if the function returns at once, or only passes the refusal on' },
    edits: [
      { file: 'client/collections/scope-calls.ts', find: 'failure !== undefined && !isObserved', replace: 'false' },
    ],
  },
  {
    id: 'IX6',
    name: "one client's writes of a record overtake each other",
    test: { file: likePlain, name: 'apply in the order of their calls, across the collection objects of a client' },
    edits: [{ file: `${directory}/write-queues.ts`, find: 'this.#queuesByKey.set(key, queue);', replace: ';' }],
  },
  {
    id: 'IX7',
    name: 'a dry run commits its write',
    test: { file: likePlain, name: 'write nothing in a dry run' },
    edits: [{ file: `${directory}/record-change.ts`, find: "value: { '<': '' }", replace: "version: { '<': 100 }" }],
  },
  {
    id: 'IX8',
    name: 'a write is skipped on a dry run from before an earlier write',
    test: { file: likePlain, name: 'use no dry run from before an earlier write' },
    edits: [
      {
        file: `${directory}/write-queue.ts`,
        find: 'own.latest?.round === this.#round',
        replace: 'own.latest !== undefined',
      },
    ],
  },
  {
    id: 'IX10',
    name: 'a write overtakes an earlier change of the TTL',
    test: { file: likePlain, name: 'wait for an earlier change of the TTL, until their timeout' },
    edits: [{ file: `${directory}/record-change.ts`, find: 'queue.isBlockedByTtlChanges()', replace: 'false' }],
  },
];
