// Mutants of the rules that keep conflicting transactions from blocking or starving each other.

import type { Mutant } from './mutant.js';

const queues = 'client/transactions/conflict-queues.ts';
const file = 'test/client/transact-contention.slow.test.ts';

export const conflictQueueMutants: readonly Mutant[] = [
  {
    id: 'US1',
    name: 'a nested transaction waits for a permit',
    test: { file, name: 'a nested transaction does not wait for the permit that the outer one holds' },
    edits: [{ file: queues, find: 'enclosingAttempt.getStore()?.isRunning === true', replace: 'false' }],
  },
  {
    id: 'US2',
    name: 'a transaction that hangs keeps its permit',
    test: { file, name: 'a transaction that hangs, throws or always conflicts passes its permit on' },
    edits: [
      { file: queues, find: 'const attemptOverrunGraceMs = 100;', replace: 'const attemptOverrunGraceMs = 100_000;' },
    ],
  },
  {
    id: 'US3',
    name: 'new transactions commit ahead of the queue',
    test: { file, name: 'a new transaction does not overtake the queue' },
    edits: [
      { file: queues, find: 'this.#queues.size === 0 || isInsideRunningAttempt()', replace: 'this.#queues.size >= 0' },
    ],
  },
  {
    id: 'RU1',
    name: 'quick transactions wait behind a slow one that cannot commit',
    test: { file, name: 'a quick transaction does not time out behind slow ones that cannot commit' },
    edits: [
      { file: queues, find: 'if (attemptMs <= attemptOverrunGraceMs) return', replace: 'if (attemptMs >= 0) return' },
    ],
  },
];
