// Builds the responses that list leases and their keys. A principal sees only the leases that it may use.

import { KvorumError } from '../../base/errors.js';
import type { StateMachine } from '../../kv/state-machine.js';
import { mayUse } from '../../kv/tables/owner.js';
import type { LeaseFacts, LeaseKeysAnswer, LeasesAnswer } from '../../wire/clients/answers.js';
import type { LeaseKeysRequest, LeasesRequest } from '../../wire/clients/requests.js';
import { wireLimits } from '../../wire/limits.js';
import { anonymous, type Principal } from './caller.js';

type LeaseState = Pick<StateMachine, 'leasesAfter' | 'clusterTimeMs'>;
type Lease = NonNullable<ReturnType<StateMachine['leasesAfter']>>[number];

/** Leases fetched per batch, before those of other principals are filtered out. */
const lookedAtOnce = 1_000;

/** Lists the leases that the principal may use. Returns `undefined` while an entry is partly applied. */
export function leasesAnswer(
  state: LeaseState,
  frame: LeasesRequest,
  principal: Principal,
): LeasesAnswer | undefined {
  const { requestId } = frame;
  const limit = Math.min(frame.limit, wireLimits.pageRecordsMax);
  const leases: LeaseFacts[] = [];
  for (let { after } = frame; ;) {
    const found = state.leasesAfter(after, lookedAtOnce);
    if (found === undefined) return undefined;
    for (const lease of found) {
      if (!isOpenTo(lease, principal)) continue;
      if (leases.length === limit) return { kind: 'leases', requestId, leases, more: true };
      leases.push(factsOf(state, lease));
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
export function leaseKeysAnswer(
  state: LeaseState,
  frame: LeaseKeysRequest,
  principal: Principal,
): LeaseKeysAnswer | undefined {
  const { requestId, leaseId, after } = frame;
  const found = state.leasesAfter(leaseId - 1, 1);
  if (found === undefined) return undefined;
  const [lease] = found;
  if (lease?.id !== leaseId) {
    throw new KvorumError(
      'LEASE_NOT_FOUND',
      `lease ${leaseId} not found (expired, revoked or never granted)`,
    );
  }
  if (!isOpenTo(lease, principal)) {
    throw new KvorumError('DENIED', `lease ${leaseId} belongs to another client identity`);
  }
  const behind = [...lease.keys].filter((key) => key > after).sort((a, b) => (a < b ? -1 : 1));
  const limit = Math.min(frame.limit, wireLimits.pageRecordsMax);
  let bytes = 0;
  const keys = behind
    .slice(0, limit)
    .filter((key) => (bytes += key.length) <= wireLimits.pageBytesMax)
    .map((key) => ({ key }));
  const more = keys.length < behind.length;
  return { kind: 'leaseKeys', requestId, ...factsOf(state, lease), keys, more };
}

function isOpenTo({ owner }: Lease, principal: Principal): boolean {
  return mayUse(owner, principal === anonymous ? undefined : principal.name);
}

function factsOf({ clusterTimeMs }: LeaseState, { id, ttlMs, deadlineMs, keys }: Lease): LeaseFacts {
  const remainingMs = Math.max(0, deadlineMs - clusterTimeMs);
  return { leaseId: id, ttlMs, remainingMs, keyCount: keys.size };
}
