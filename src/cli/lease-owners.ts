// Looks up and formats the owners of leases, for the commands that show a lease, a lock or a worker.

import { escapeControls } from '../base/escapes.js';
import type { CallOptions, KvorumClient } from '../client/index.js';
import { inspectionMethod, type LeaseOwner } from '../client/usage/inspection.js';
import { tryAdvisoryRead } from './advisory-read.js';

export type LeaseOwners = ReadonlyMap<number, LeaseOwner>;

/** A lookup waits for every node, so it must give up on a hung one in time to return what the others know. */
const ownerLookupShare = 0.75;

const ownerLookup = { subject: 'the lookup of owners', needs: 'root' } as const;

function readOwners(
  client: KvorumClient,
  leaseIds: readonly number[],
  { signal, timeoutMs }: { readonly signal: AbortSignal; readonly timeoutMs: number },
): Promise<LeaseOwners> {
  const options = { signal, timeoutMs: Math.ceil(ownerLookupShare * timeoutMs) };
  return client[inspectionMethod](options).readLeaseOwners(leaseIds);
}

/** For a listing with columns of owners. They stay empty if the caller is not root, or the nodes are too old. */
export async function tryReadOwners(
  client: KvorumClient,
  leaseIds: readonly number[],
  timeoutMs: number,
): Promise<LeaseOwners> {
  if (leaseIds.length === 0) return new Map();
  const owners = await tryAdvisoryRead(client, {
    ...ownerLookup,
    timeoutMs,
    read: (options) => readOwners(client, leaseIds, options),
  });
  return owners ?? new Map();
}

/** For output to which an owner is only an addition. `findLease` returns `undefined` if the lease has ended. */
export function tryFindOwner(
  client: KvorumClient,
  findLease: (options: CallOptions) => Promise<number | undefined>,
): Promise<{ readonly lease: number; readonly owner: LeaseOwner | undefined } | undefined> {
  return tryAdvisoryRead(client, {
    ...ownerLookup,
    isQuietWithoutRights: true,
    read: async (options) => {
      const deadlineMs = client.clock.nowMs() + options.timeoutMs;
      const lease = await findLease(options);
      if (lease === undefined) return undefined;
      const timeoutMs = Math.max(1, deadlineMs - client.clock.nowMs());
      return { lease, owner: (await readOwners(client, [lease], { ...options, timeoutMs })).get(lease) };
    },
  });
}

/** The user and the address, with a hyphen for what is not known. */
export function ownerColumns(owner: LeaseOwner | undefined): string[] {
  return [owner?.user ?? '-', owner?.address ?? '-'].map(escapeControls);
}

export function describeOwner({ user, address, renewedAgoMs = 0 }: LeaseOwner): string {
  const renewal = address === undefined ? '' : ` at ${address}, renewed ${Math.round(renewedAgoMs / 1_000)} s ago`;
  return escapeControls(`user ${user}${renewal}`);
}
