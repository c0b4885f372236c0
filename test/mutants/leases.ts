// Mutants of leases and guards: a lease's lifetime as seen by the cluster and by its client, and which writes
// a lock permits.

import type { Mutant } from './mutant.js';

const executor = 'kv/execute.ts';
const table = 'kv/tables/leases.ts';
const pages = 'kv/tables/deadline-pages.ts';
const clusterClock = 'server/replica/cluster-clock.ts';

export const leaseMutants: readonly Mutant[] = [
  {
    id: 'M33',
    name: 'lease expiry uses the local clock',
    edits: [
      {
        file: clusterClock,
        find: 'this.currentMs = this.newestLoggedMs + Math.max(this.leaderActiveMs, followsOutage ? 1 : 0);',
        replace: 'this.currentMs = Math.max(this.newestLoggedMs + (followsOutage ? 1 : 0), this.clock.nowMs());',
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
      file: 'test/kv/deadline-pages.slow.test.ts',
      name: 'an ended lease leaves no key record behind, and its id can be granted again before the flush',
    },
    edits: [{ file: table, find: 'if (dirtyKeys?.has(key) !== true)', replace: 'if (dirtyKeys === undefined)' }],
  },
  {
    id: 'QP1',
    name: 'a restart loses the deadlines stored in pages',
    test: {
      file: 'test/kv/deadline-pages.slow.test.ts',
      name: 'renewed leases use one record per page and keep their deadlines after a restart',
    },
    edits: [{ file: pages, find: 'lease.deadlineMs = deadlineMs;', replace: '' }],
  },
  {
    id: 'QP2',
    name: 'a lease that has ended stays in its page',
    test: {
      file: 'test/kv/deadline-pages.slow.test.ts',
      name: 'records and their hash do not depend on when flushes and restarts happen',
    },
    edits: [{ file: table, find: 'this.deadlinePages.remove(lease);', replace: '' }],
  },
  {
    id: 'QP3',
    name: 'a lease record stores the deadline as of the time it is written',
    test: {
      file: 'test/kv/deadline-pages.slow.test.ts',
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
    test: { file: 'test/kv/deadline-pages.slow.test.ts', name: 'an earlier format level writes no pages' },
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
      file: 'test/client/fencing.slow.test.ts',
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
];
