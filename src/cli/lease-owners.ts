// Looks up and formats the owners of leases, for the commands that show a lease, a lock or a worker.

import { escapeControls } from '../base/escapes.js';
import { KvorumError, type KvorumClient } from '../client/index.js';
import { inspectionMethod, type LeaseOwner } from '../client/usage/inspection.js';

export type LeaseOwners = ReadonlyMap<number, LeaseOwner>;

/** A lookup waits for every node. Where the owner is only an addition to the output, a hung node must not delay it for long. */
export const ownerLookupTimeoutMs = 1_000;

/** For output that is useful without owners: it has none if the caller is not root, or the nodes are too old. */
export async function tryReadOwners(
  client: KvorumClient,
  leaseIds: readonly number[],
  timeoutMs: number,
  onUnknown: (reason: string) => void = () => undefined,
): Promise<LeaseOwners> {
  try {
    return await client[inspectionMethod]({ timeoutMs }).readLeaseOwners(leaseIds);
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    onUnknown(escapeControls(`the owners are not shown: ${error.message}`));
    return new Map();
  }
}

/** The user and the address, with a hyphen for what is not known. */
export function ownerColumns(owner: LeaseOwner | undefined): string[] {
  return [owner?.user ?? '-', owner?.address ?? '-'].map(escapeControls);
}

export function describeOwner({ user, address, renewedAgoMs = 0 }: LeaseOwner): string {
  const renewal = address === undefined ? '' : ` at ${address}, renewed ${Math.round(renewedAgoMs / 1_000)} s ago`;
  return escapeControls(`user ${user}${renewal}`);
}
