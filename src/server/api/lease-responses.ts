// Builds the responses that list leases, their keys and their renewals. A principal sees only the leases that it may use.

import { KvorumError } from '../../base/errors.js';
import type { LeaseId } from '../../kv/commands.js';
import { isCopiedLease } from '../../kv/copied-leases.js';
import type { StateMachine } from '../../kv/state-machine.js';
import { isSharedOwner, mayUseOwned } from '../../kv/tables/owner.js';
import type {
  LeaseSummary,
  LeaseKeysResponse,
  LeasesResponse,
  LeaseTime,
  LeaseTimesResponse,
  Renewal,
} from '../../wire/clients/responses.js';
import {
  afterAllKeys,
  type LeaseKeysRequest,
  type LeasesRequest,
  type LeaseTimesRequest,
} from '../../wire/clients/requests.js';
import { wireLimits } from '../../wire/limits.js';
import { loggedName, type Principal } from './caller.js';
import type { ScanLimits } from './scans.js';

/** On the leader, `clusterTimeMs` is its running clock, which is ahead of the applied time. */
export type LeaseSource = Pick<StateMachine, 'leasesAfter' | 'mayRenew' | 'clusterTimeMs'>;
type Lease = NonNullable<ReturnType<StateMachine['leasesAfter']>>[number];

/** Whether the caller may see the lease. */
type LeaseFilter = (lease: Lease) => boolean;

/** Leases fetched per batch, before those of other principals are filtered out. */
const leaseBatchSize = 1_000;

/** Lists the leases that the principal may use. Returns `undefined` while an entry is partly applied. */
export function buildLeasesResponse(
  state: LeaseSource,
  frame: LeasesRequest & { readonly scanLimits?: ScanLimits },
  principal: Principal,
  isVisible: LeaseFilter = (lease) => isAccessibleTo(lease, principal),
): LeasesResponse | undefined {
  const { requestId } = frame;
  const limit = Math.min(frame.limit, wireLimits.pageRecordsMax);
  const leaseKind = frame.scanLimits?.leaseKind;
  const leases: LeaseSummary[] = [];
  for (let { after } = frame; ;) {
    const found = state.leasesAfter(after, leaseBatchSize);
    if (found === undefined) return undefined;
    for (const lease of found) {
      if (leaseKind !== undefined && lease.holdsTtlKeys !== (leaseKind === 'ttl')) continue;
      if (!isVisible(lease)) continue;
      if (leases.length === limit) return { kind: 'leases', requestId, leases, more: true };
      leases.push(toLeaseSummary(state, lease));
    }
    const last = found.at(-1);
    if (last === undefined) return { kind: 'leases', requestId, leases, more: false };
    after = last.id;
  }
}

/**
 * Lists a lease's keys. Returns `undefined` while an entry is partly applied. Throws `LEASE_NOT_FOUND`, or
 * `DENIED` for another principal's lease.
 */
export function buildLeaseKeysResponse(
  state: LeaseSource,
  frame: LeaseKeysRequest,
  principal: Principal,
  isVisible: LeaseFilter = (lease) => isAccessibleTo(lease, principal),
): LeaseKeysResponse | undefined {
  const { requestId, leaseId, after } = frame;
  const found = state.leasesAfter(leaseId - 1, 1);
  if (found === undefined) return undefined;
  const [lease] = found;
  if (lease?.id !== leaseId) {
    throw new KvorumError('LEASE_NOT_FOUND', `lease ${leaseId} not found (expired, revoked or never granted)`);
  }
  // The time left of a TTL lease needs no rights to the other keys that share it.
  const revealed = lease.holdsTtlKeys && after === afterAllKeys ? { ...lease, keys: new Set<string>() } : lease;
  if (!isVisible(revealed)) {
    const reason =
      isSharedOwner(lease.owner) || (lease.holdsTtlKeys && isAccessibleTo(lease, principal))
        ? 'has keys that this user may not read'
        : 'belongs to another client identity';
    throw new KvorumError('DENIED', `lease ${leaseId} ${reason}`);
  }
  const remaining = [...lease.keys].filter((key) => key > after).sort((a, b) => (a < b ? -1 : 1));
  const limit = Math.min(frame.limit, wireLimits.pageRecordsMax);
  let bytes = 0;
  const keys = remaining
    .slice(0, limit)
    .filter((key) => (bytes += key.length) <= wireLimits.pageBytesMax)
    .map((key) => ({ key }));
  const more = keys.length < remaining.length;
  return { kind: 'leaseKeys', requestId, ...toLeaseSummary(state, lease), keys, more };
}

/**
 * Returns the remaining time of each requested lease, without checking its owner. An ordinary lease must hold the given
 * key. A TTL lease need not, because a mirror asks about past versions; its id is random, so the caller can only have
 * read it from a key. With `onlyCopied`, neither need a long etcd lease, whose time left etcd shows to every user too.
 * Returns `undefined` while an entry is partly applied.
 */
export function buildLeaseTimesResponse(
  state: LeaseSource,
  frame: LeaseTimesRequest,
  formatLevel: number,
): LeaseTimesResponse | undefined {
  const leases: LeaseTime[] = [];
  for (const { leaseId, key } of frame.leases) {
    const found = state.leasesAfter(leaseId - 1, 1);
    if (found === undefined) return undefined;
    const [lease] = found;
    if (lease?.id !== leaseId) continue;
    if (!(frame.onlyCopied === true ? isCopiedLease(lease) : lease.holdsTtlKeys || lease.keys.has(key))) continue;
    leases.push({ leaseId, remainingMs: toLeaseSummary(state, lease).remainingMs, holdsTtlKeys: lease.holdsTtlKeys });
  }
  return { kind: 'leaseTimes', requestId: frame.requestId, formatLevel, leases };
}

/** The state of each lease after a renewal was applied. No entry may be partly applied. */
export function buildRenewals(state: LeaseSource, leaseIds: readonly LeaseId[], principal: Principal): Renewal[] {
  return leaseIds.map((id) => {
    const lease = state.leasesAfter(id - 1, 1)?.[0];
    if (lease?.id !== id) return { state: 'missing', remainingMs: 0 };
    if (!state.mayRenew(lease, loggedName(principal))) return { state: 'denied', remainingMs: 0 };
    return { state: 'alive', remainingMs: toLeaseSummary(state, lease).remainingMs };
  });
}

function isAccessibleTo({ owner }: Lease, principal: Principal): boolean {
  return mayUseOwned(owner, loggedName(principal));
}

function toLeaseSummary({ clusterTimeMs }: LeaseSource, { id, ttlMs, deadlineMs, keys }: Lease): LeaseSummary {
  const remainingMs = Math.max(0, deadlineMs - clusterTimeMs);
  return { leaseId: id, ttlMs, remainingMs, keyCount: keys.size };
}
