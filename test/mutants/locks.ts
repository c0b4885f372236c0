// Mutants of the recipes: when a lock or job may be taken, and when a holder releases it.

import type { KillingTest, Mutant } from './mutant.js';

const waiter = 'client/recipes/waiter.ts';
const leases = 'client/leases/leases.ts';
const inWaiters = (name: string): KillingTest => ({ file: 'test/client/lock-waiters.slow.test.ts', name });
const inEndings = (name: string): KillingTest => ({ file: 'test/client/lock-loss.slow.test.ts', name });
const keepsWaiting = inWaiters('keeps waiting for the holders when all between them give up');
const noSuccessor = inEndings('has no successor until it returns');

export const lockMutants: readonly Mutant[] = [
  {
    id: 'LK1',
    name: 'a waiter takes the lock when its predecessor gives up',
    test: keepsWaiting,
    edits: [{ file: waiter, find: '} else if (this.#knowsAllBlockers) {', replace: '} else if (this.#token > 0) {' }],
  },
  {
    id: 'LK2',
    name: 'a sample of a long wait queue counts as the whole queue',
    test: keepsWaiting,
    edits: [
      {
        file: 'client/recipes/wait-queue.ts',
        find: 'isComplete: !more',
        replace: 'isComplete: more || true',
      },
    ],
  },
  {
    id: 'LK3',
    name: 'a waiter forgets the blockers that it does not follow',
    test: keepsWaiting,
    edits: [{ file: waiter, find: 'all.length > this.#permitCount ?', replace: 'all.length < 0 ?' }],
  },
  {
    id: 'LK4',
    name: 'the search for older contenders stops at the first digit',
    test: inWaiters('finds a holder among other keys that begin like its own'),
    edits: [{ file: 'client/recipes/earlier-contenders.ts', find: 'return more;', replace: 'return false;' }],
  },
  {
    id: 'LK5',
    name: 'a waiter whose key was deleted takes the lock',
    test: inWaiters('does not take the lock after its own key was deleted'),
    edits: [{ file: waiter, find: 'compare: [{ key, createRevision: this.#token }]', replace: 'compare: []' }],
  },
  {
    id: 'LK6',
    name: 'a shared holder reports to its client that it has no predecessor',
    test: inWaiters('waits for shared holders that a shared waiter of its client has passed'),
    edits: [{ file: waiter, find: "if (mode !== 'shared')", replace: 'if (mode.length > 0)' }],
  },
  {
    id: 'LK7',
    name: 'an aborted leader releases before its function has returned',
    test: noSuccessor,
    edits: [
      {
        file: 'client/recipes/elections.ts',
        find: 'term.markLost(aborted(cause))',
        replace: 'void term.release().catch(() => cause)',
      },
    ],
  },
  {
    id: 'LK8',
    name: 'close revokes a lease under which a function still runs',
    test: noSuccessor,
    edits: [{ file: leases, find: 'returns.get(id);', replace: 'returns.get(-id);' }],
  },
  {
    id: 'LK9',
    name: 'withLock ignores that the release found no key',
    test: inEndings('fails when the lock was taken away, although the client has not noticed'),
    edits: [{ file: 'client/recipes/open-lock.ts', find: '= !existed &&', replace: '= !existed && existed &&' }],
  },
  {
    id: 'LK10',
    name: 'close forgets leases whose grant or revocation is under way',
    test: inEndings('at any moment ends the call and leaves nothing'),
    edits: [{ file: leases, find: '[...this.#inFlightLeases, ', replace: '[' }],
  },
  {
    id: 'LK11',
    name: 'a worker claims an item that is claimed',
    test: {
      file: 'test/client/queue-workers.slow.test.ts',
      name: 'with waitMs 0 gets a free job, also beside others, and TIMEOUT otherwise',
    },
    edits: [{ file: 'client/recipes/queue/claimer.ts', find: '        { key, exists: false },\n', replace: '' }],
  },
];
