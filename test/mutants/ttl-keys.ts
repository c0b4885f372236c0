// Mutants of the rules that keep keys with a TTL from expiring early or becoming permanent.

import type { Mutant } from './mutant.js';

const restore = { file: 'test/kv/ttl-leases.test.ts', name: 'subtracts the time since the backup from each TTL: 0 ms' };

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
    name: 'a backup misses the renewal of a TTL lease',
    test: restore,
    edits: [{ file: 'kv/tables/leases.ts', find: '!lease.holdsTtlKeys && ', replace: '' }],
  },
  {
    id: 'TTL3',
    name: 'a client keeps using an ordinary lease for TTLs after an upgrade',
    test: {
      file: 'test/client/ttl-keys.slow.test.ts',
      name: 'follow the format level, when a cluster is upgraded and when it is restored from an older backup',
    },
    edits: [{ file: 'client/leases/shared-leases.ts', find: 'now.nowMs >= lease.levelCheckAtMs', replace: 'false' }],
  },
  {
    id: 'TTL4',
    name: "a mirror's copy makes a key with a TTL permanent",
    test: {
      file: 'test/cli/mirror-ttl.slow.test.ts',
      name: 'keys keep their time left through the copy, later changes and a failover',
    },
    edits: [{ file: 'mirror/copy.ts', find: '{ ...put, expiresAtMs }', replace: 'put' }],
  },
];
