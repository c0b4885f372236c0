// Mutants of the rules that keep keys with a TTL from expiring early or becoming permanent.

import type { Mutant } from './mutant.js';

const restore = { file: 'test/kv/ttl-leases.test.ts', name: 'subtracts the time since the backup from each TTL: 0 ms' };
const outages = 'test/server/replica/outages.test.ts';

export const ttlKeyMutants: readonly Mutant[] = [
  {
    id: 'TTL1',
    name: "a restore's jump of cluster time counts against each TTL",
    test: restore,
    edits: [
      {
        file: 'kv/backup/writer.ts',
        find: 'this.clusterTimeMs + this.timeLeftMs',
        replace: 'this.savedState.clusterTimeMs + this.timeLeftMs',
      },
    ],
  },
  {
    id: 'TTL2',
    name: 'a backup misses the renewal of a lease',
    test: { ...restore, name: 'keeps etcd leases of ten minutes or more as etcd leases, with their renewals' },
    edits: [
      { file: 'kv/backup/lease-records.ts', find: 'of record.deadlines)', replace: 'of record.deadlines.slice(0, 0))' },
    ],
  },
  {
    id: 'TTL5',
    name: 'leases are evicted before every member knows the rule',
    test: { file: 'test/kv/lease-eviction.test.ts', name: 'the rules begin with format level 12' },
    edits: [{ file: 'kv/format-level.ts', find: 'ttlLeaseEviction: 12', replace: 'ttlLeaseEviction: 11' }],
  },
  {
    id: 'TTL6',
    name: "a user's limit evicts the leases of another user",
    test: {
      file: 'test/kv/lease-eviction.test.ts',
      name: 'grants and revocations at the limits match the model, also after a snapshot',
    },
    edits: [
      {
        file: 'kv/tables/leases.ts',
        find: 'evictionQueue.firstIdOfUser(lease.owner)',
        replace: 'evictionQueue.firstId',
      },
    ],
  },
  {
    id: 'TTL7',
    name: 'the order of eviction depends on how a replica was loaded',
    test: {
      file: 'test/kv/lease-eviction.test.ts',
      name: 'grants and revocations at the limits match the model, also after a snapshot',
    },
    edits: [{ file: 'kv/tables/eviction-queue.ts', find: ' || a.id - b.id', replace: '' }],
  },
  {
    id: 'TTL8',
    name: 'the owner of a TTL lease deletes keys that it may not write',
    test: { file: 'test/kv/lease-eviction.test.ts', name: 'the rules begin with format level 12' },
    edits: [
      {
        file: 'kv/operations/lease-access.ts',
        find: 'checksTtlKeys && lease.holdsTtlKeys',
        replace: 'checksTtlKeys && !lease.holdsTtlKeys',
      },
    ],
  },
  {
    id: 'TTL9',
    name: "a saver's slow clock makes a restore delete live keys",
    test: {
      file: 'test/kv/ttl-leases.test.ts',
      name: "measures the age of the backup when the saver's clock was behind",
    },
    edits: [{ file: 'kv/backup/ttl-leases.ts', find: ' && nowMs < wallTimeMs', replace: '' }],
  },
  {
    id: 'OUT1',
    name: 'the clock of one voter ends a TTL',
    test: {
      file: outages,
      name: 'a TTL counts the outage that a majority has measured: one of two clocks is far ahead',
    },
    edits: [
      {
        file: 'server/replica/outages/counter.ts',
        find: "return { kind: 'countOutage', byMs, throughMs };",
        replace:
          "return { kind: 'countOutage', byMs: Math.max(byMs, ...this.reportByVoter.values().map((each) => each.byMs)), throughMs };",
      },
    ],
  },
  {
    id: 'OUT2',
    name: 'an outage ages the keys that were written after it',
    test: { file: outages, name: 'an outage ends a TTL, but neither a lease nor a key that was written afterwards' },
    edits: [{ file: 'kv/tables/leases.ts', find: 'lease.ttlMs > throughMs', replace: 'lease.ttlMs > throughMs + 1e9' }],
  },
  {
    id: 'OUT3',
    name: 'a voter reports an outage that is already counted',
    test: { file: outages, name: 'consecutive outages add up' },
    edits: [
      {
        file: 'server/replica/outages/counter.ts',
        find: 'ttlLeasesAgedAtIndex > index',
        replace: 'ttlLeasesAgedAtIndex < 0',
      },
    ],
  },
  {
    id: 'OUT4',
    name: 'setting the wall clocks of running nodes ends a TTL',
    test: {
      file: outages,
      name: 'a clock that was wrong before the outage, or is set while the nodes run, ends no TTL',
    },
    edits: [
      {
        file: 'server/replica/outages/meter.ts',
        find: 'arrival.wallMs, monotonicMs)',
        replace: 'arrival.wallMs, monotonicMs + 1e12)',
      },
    ],
  },
  {
    id: 'OUT5',
    name: 'the leader accepts the report of a voter that has not applied the last count',
    test: { file: outages, name: 'the leader ignores a report that was sent before the outage was counted' },
    edits: [
      {
        file: 'server/replica/outages/counter.ts',
        find: 'appliedIndex < this.agedThroughIndex',
        replace: 'appliedIndex < 0 * this.agedThroughIndex',
      },
    ],
  },
  {
    id: 'OUT6',
    name: 'revoking the lease of one key with a TTL deletes the others',
    test: {
      file: 'test/client/ttl-lease-sharing.test.ts',
      name: 'a TTL lease with keys can be neither revoked nor renewed',
    },
    edits: [
      { file: 'kv/operations/leases/revoke-lease.ts', find: 'lease.keys.size > 0', replace: 'lease.keys.size > 2' },
    ],
  },
];
