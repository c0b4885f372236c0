// Mutants of leases and guards: a lease's lifetime as seen by the cluster and by its client, and which writes
// a lock permits.

import type { Mutant } from './mutant.js';

const executor = 'kv/execute.ts';
const table = 'kv/tables/leases.ts';
const pages = 'kv/tables/deadline-pages.ts';
const clusterClock = 'server/replica/cluster-clock.ts';
const keeper = 'client/leases/renewer.ts';
const line = 'client/recipes/wait-queue.ts';
const openLease = 'client/leases/open-lease.ts';

export const leaseMutants: readonly Mutant[] = [
  {
    id: 'Q4',
    name: 'a lease is extended from the time of the reply',
    test: {
      file: 'test/client/leases.slow.test.ts',
      name: 'counts its TTL from when the renewal was sent, however late the response is',
    },
    edits: [
      {
        file: keeper,
        find: 'for (const lease of alive) lease.onRenewed(sent);',
        replace: 'for (const lease of alive) lease.onRenewed(this.#engine.readClocks());',
      },
    ],
  },
  {
    id: 'M33',
    name: 'lease expiry uses the local clock',
    edits: [
      {
        file: clusterClock,
        find: 'this.currentMs = this.newestLoggedMs + this.leaderActiveMs;',
        replace: 'this.currentMs = Math.max(this.newestLoggedMs, this.clock.nowMs());',
      },
    ],
  },
  {
    id: 'M34',
    name: "an old leader's time counts in a later term",
    test: {
      file: 'test/server/replica/cluster-clock.test.ts',
      name: 'a timestamp that was truncated from the log does not count',
    },
    edits: [{ file: clusterClock, find: 'this.currentMs = this.newestLoggedMs + this.leaderActiveMs;', replace: '' }],
  },
  {
    id: 'M34b',
    name: 'time already included in a timestamp is added again',
    test: {
      file: 'test/server/replica/cluster-clock.test.ts',
      name: 'a new leader adds only the time it heard its predecessor after the newest timestamp',
    },
    edits: [{ file: clusterClock, find: '    this.leaderActiveMs = 0;\n', replace: '' }],
  },
  {
    id: 'M34c',
    name: 'time that elapsed before a timestamp arrived is added to it',
    test: {
      file: 'test/server/replica/cluster-clock.test.ts',
      name: 'a new leader adds only the time it heard its predecessor after the newest timestamp',
    },
    edits: [
      {
        file: clusterClock,
        find: 'if (!this.isLeading) this.lastAdvancedMs = this.clock.nowMs();',
        replace: '',
      },
    ],
  },
  {
    id: 'M35',
    name: 'a lock is released by key, regardless of its holder',
    test: {
      file: 'test/client/locks.slow.test.ts',
      name: 'survives the late release of an earlier attempt with the same lease',
    },
    edits: [{ file: line, find: 'compare: [{ key, createRevision: token }]', replace: 'compare: []' }],
  },
  {
    id: 'Q1',
    name: 'the loss of a lease is noticed only when its renewal is due',
    test: {
      file: 'test/client/leases.slow.test.ts',
      name: 'has expired for a paused client as soon as it resumes',
    },
    edits: [
      {
        file: openLease,
        find: 'return this.remainingMs > 0;',
        replace: 'return this.#endError === undefined;',
      },
    ],
  },
  {
    id: 'Q2',
    name: 'an ended lease can be renewed',
    test: {
      file: 'test/kv/leases.test.ts',
      name: 'renewal restarts a lease’s TTL, and an ended lease cannot be renewed',
    },
    edits: [
      {
        file: 'kv/operations/leases/renew-leases.ts',
        find: 'const lease = tables.leases.get(id);',
        replace: 'const lease = tables.leases.get(id); if (lease === undefined) renewed++;',
      },
    ],
  },
  {
    id: 'Q3',
    name: 'renewing a lease does not extend its deadline',
    edits: [
      {
        file: table,
        find: 'this.setDeadline(lease, Math.max(lease.deadlineMs, nowMs + lease.ttlMs));',
        replace: '',
      },
    ],
  },
  {
    id: 'QE1',
    name: 'leases with one deadline expire in the order of their grants, which a restart loses',
    test: {
      file: 'test/kv/leases.test.ts',
      name: 'leases expire by deadline and then by id, as many as fit into a command',
    },
    edits: [{ file: table, find: 'of new Float64Array(ids).sort())', replace: 'of ids)' }],
  },
  {
    id: 'QE2',
    name: 'the key records of an ended lease stay in the store',
    test: {
      file: 'test/kv/deadline-pages.test.ts',
      name: 'an ended lease leaves no key record behind, and its id can be granted again before the flush',
    },
    edits: [{ file: table, find: 'if (dirtyKeys?.has(key) !== true)', replace: 'if (dirtyKeys === undefined)' }],
  },
  {
    id: 'QP1',
    name: 'a restart loses the deadlines stored in pages',
    test: {
      file: 'test/kv/deadline-pages.test.ts',
      name: 'renewed leases use one record per page and keep their deadlines after a restart',
    },
    edits: [{ file: pages, find: 'lease.deadlineMs = deadlineMs;', replace: '' }],
  },
  {
    id: 'QP2',
    name: 'a lease that has ended stays in its page',
    test: {
      file: 'test/kv/deadline-pages.test.ts',
      name: 'records and their hash do not depend on when flushes and restarts happen',
    },
    edits: [{ file: table, find: 'this.deadlinePages.remove(lease);', replace: '' }],
  },
  {
    id: 'QP3',
    name: 'a lease record stores the deadline as of the time it is written',
    test: {
      file: 'test/kv/deadline-pages.test.ts',
      name: 'records and their hash do not depend on when flushes and restarts happen',
    },
    edits: [
      {
        file: table,
        find: 'encodeLeaseFields(lease, lease.recordDeadlineMs)',
        replace: 'encodeLeaseFields(lease, lease.deadlineMs)',
      },
    ],
  },
  {
    id: 'QP4',
    name: 'pages are written at a level that older software reads',
    test: { file: 'test/kv/deadline-pages.test.ts', name: 'an earlier format level writes no pages' },
    edits: [
      {
        file: table,
        find: 'hasPages && this.deadlinePages.update(lease)',
        replace: 'this.deadlinePages.update(lease)',
      },
    ],
  },
  {
    id: 'G6',
    name: 'a holder trusts only its monotonic clock',
    test: {
      file: 'test/client/fencing.test.ts',
      name: 'a holder whose clock was suspended with it writes nothing more (Jepsen, etcd 3.4.3)',
    },
    edits: [{ file: 'client/engine/liveness.ts', find: ', now.wallMs - since.wallMs)', replace: ')' }],
  },
  {
    id: 'G1',
    name: 'a guard checks that the lock is held, but not by whom',
    test: {
      file: 'test/kv/leases.test.ts',
      name: 'a guarded write is applied only while the lock has the named holder',
    },
    edits: [
      {
        file: executor,
        find: '?.createRevision === guard.createRevision;',
        replace: ' !== undefined;',
      },
    ],
  },
  {
    id: 'G2',
    name: 'a guard is not checked when the write is applied',
    test: {
      file: 'test/kv/leases.test.ts',
      name: 'a guarded write is applied only while the lock has the named holder',
    },
    edits: [
      {
        file: executor,
        find: 'if (guard === undefined) return true;',
        replace: 'if (guard !== null) return true;',
      },
    ],
  },
  {
    id: 'G3',
    name: 'fencing tokens restart after a lock was free',
    test: {
      file: 'test/client/fencing.test.ts',
      name: 'a token is larger than those before, also when the lock was free in between',
    },
    edits: [
      {
        file: line,
        find: 'if (isAlone) return { token: revision,',
        replace: 'if (isAlone) return { token: 1,',
      },
    ],
  },
  {
    id: 'G4',
    name: 'a fencing token belongs to the holder, not to its term',
    test: {
      file: 'test/client/fencing.test.ts',
      name: 'reacquiring a lock gives a new token, and the old one fails as a guard',
    },
    edits: [
      {
        file: 'client/recipes/open-lock.ts',
        find: 'this.token = held.token;',
        replace: 'this.token = (held.lease as { token?: number }).token ??= held.token;',
      },
    ],
  },
  {
    id: 'G5',
    name: 'a guard is checked in a separate step before the write',
    test: {
      file: 'test/client/fencing.test.ts',
      name: 'no guarded write is applied after its lock has ended, however close the two are',
    },
    edits: [
      {
        file: 'client/client.ts',
        find: 'if (guard === undefined) return writeResultOrThrow(',
        replace:
          'if (guard === undefined || (await this.get(guard.key))?.createRevision === guard.createRevision)' +
          ' return writeResultOrThrow(',
      },
    ],
  },
];
