// Calls that need a format level. Each must be rejected below that level, and work at or above it.

import { allowLargeValue } from '../../src/client/keys/copied-value.js';
import type { KvorumClient } from '../../src/client/index.js';
import { kvLimits } from '../../src/kv/commands.js';
import { commandLevels } from '../../src/kv/format-level.js';

/** A call that is accepted from a given format level on. */
export interface Probe {
  readonly name: string;
  readonly level: number;
  readonly request: (kv: KvorumClient) => Promise<unknown>;
  /** The expected error code once the call is supported, because it names a missing lease or lock. */
  readonly code?: string;
}

/** The key that a probe writes with a value above 1 MiB. */
export const largeKey = 'large';

export const probes: readonly Probe[] = [
  {
    name: 'txn',
    level: commandLevels.transaction,
    request: (kv) => kv.txn({ success: [{ put: 'new', value: '1' }] }),
  },
  { name: 'access change', level: commandLevels.changeAccess, request: (kv) => kv.access.putRole({ name: 'r' }) },
  { name: 'compact', level: commandLevels.compact, request: (kv) => kv.compact(1) },
  { name: 'grantLease', level: commandLevels.grantLease, request: (kv) => kv.grantLease({ ttlMs: 1_000 }) },
  {
    name: 'keepLease',
    level: commandLevels.keepLeases,
    request: (kv) => kv.keepLeaseAlive(7),
    code: 'LEASE_NOT_FOUND',
  },
  {
    name: 'revokeLease',
    level: commandLevels.revokeLease,
    request: (kv) => kv.revokeLease(7),
    code: 'LEASE_NOT_FOUND',
  },
  {
    name: 'put under a lease',
    level: commandLevels.putWithLease,
    request: (kv) => kv.put('new', '1', { lease: 7 }),
    code: 'LEASE_NOT_FOUND',
  },
  {
    name: 'guard',
    level: commandLevels.guard,
    request: (kv) => kv.put('new', '1', { guard: { key: 'none', token: 1 } }),
    code: 'GUARD_FAILED',
  },
  {
    name: 'lock',
    level: commandLevels.guard,
    request: (kv) => kv.withLock('lock', (guard) => kv.put('new', '1', { guard })),
  },
  {
    name: 'raiseRevision',
    level: commandLevels.raiseRevision,
    request: async (kv) => kv.raiseRevision((await kv.put('new', '1')).revision + 1_000_000),
  },
  {
    name: 'large value',
    level: commandLevels.etcdOption,
    request: (kv) => kv.put(largeKey, allowLargeValue(new Uint8Array(kvLimits.largeValueBytesMax))),
  },
  { name: 'put with a TTL', level: commandLevels.ttlLease, request: (kv) => kv.put('hit', '1', { ttlMs: 60_000 }) },
  {
    name: 'increment step with a TTL',
    level: commandLevels.ttlLease,
    request: (kv) => kv.batch([{ increment: 'hits', ttlMs: 86_400_000 }]),
  },
  {
    name: 'a TTL of 30 days',
    level: commandLevels.ttlLease,
    request: (kv) => kv.put('month', '1', { ttlMs: kvLimits.leaseTtlMsMax }),
  },
  {
    name: 'a TTL of 400 days',
    level: commandLevels.longTtl,
    request: (kv) => kv.put('cookie', '1', { ttlMs: kvLimits.keyTtlMsMax }),
  },
  {
    name: 'a bounded increment',
    level: commandLevels.boundedIncrement,
    request: (kv) => kv.increment('seats', 1, { max: 0 }),
    code: 'CONFLICT',
  },
];
