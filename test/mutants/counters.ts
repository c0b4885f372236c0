// Mutants of bounded increments, the rate limiter and long TTLs.

import { mutant, type Mutant } from './mutant.js';

const bounded = 'test/client/bounded-increments.test.ts';
const longTtls = 'test/client/long-ttls.slow.test.ts';

export const counterMutants: readonly Mutant[] = [
  mutant(
    'BND1',
    'an increment passes its max by one',
    ['kv/commands.ts', 'value >= min && value <= max', 'value >= min && value <= max + 1n'],
    [bounded, 'a missing counter counts as 0, and a refusal does not create it'],
  ),
  mutant(
    'BND2',
    'a later increment of a transaction drops the bounds of an earlier one',
    ['client/transactions/write-buffer.ts', 'mergeBounds(key, before.bounds, by, bounds)', 'bounds'],
    [bounded, 'transact checks each bound where it stands, and does not run again: before a decrement'],
  ),
  mutant(
    'BND3',
    'a follower commits a bounded increment in a batch with the writes of other events',
    ['client/transactions/attempt.ts', ' + buffer.boundedIncrementCount', ''],
    [bounded, 'a follower commits a bounded increment by itself, so a later event may delete the counter'],
  ),
  mutant(
    'BND4',
    "the rate limiter follows the process's own clock",
    [
      'kit/rate/windows.ts',
      'const nowMs = this.#clock.leaderMs(); const ttlMs',
      'const nowMs = Math.floor(this.#kv.clock.wallMs()); const ttlMs',
    ],
    ['test/kit/rate-limiter.slow.test.ts', 'a process whose clock is ahead does not end a window early'],
  ),
  mutant(
    'BND5',
    'a TTL lease of more than 30 days can be renewed',
    ['kv/operations/lease-access.ts', 'lease.ttlMs !== kvLimits.leaseTtlMsMax', 'lease.ttlMs < kvLimits.leaseTtlMsMax'],
    [longTtls, 'keys with the longest TTL share a lease that cannot be renewed, and a longer TTL is refused'],
  ),
  mutant(
    'BND6',
    'a backup with a long TTL has a version whose readers drop its key',
    ['backup/header.ts', '&& byte === 1', '&& byte === 2'],
    [
      'test/kv/ttl-leases.test.ts',
      'fit into the header, which needs a new version only if it is large or has a long TTL lease: longLeases 2',
    ],
  ),
  mutant(
    'BND7',
    'a copy shortens a deadline to the longest ttlMs',
    ['client/leases/copied-ttl.ts', 'storeLimits.longLeaseTtlMsMax', 'storeLimits.keyTtlMsMax'],
    [
      'test/cli/mirror-deadlines.slow.test.ts',
      'the longest deadlines are not shortened, and rewriting their keys takes no more leases',
    ],
  ),
  mutant(
    'BND8',
    'a count includes the entry of a record that was deleted and written again with another key',
    ['client/collections/indexes/snapshot.ts', "'<': sinceRevision + 1", "'<': sinceRevision + 1_000"],
    ['test/client/indexes/admin-queries.test.ts', 'count leaves out stale entries'],
  ),
];
