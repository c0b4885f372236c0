// Leases as the HTTP API lists them.

import { getJson } from './api.js';

export interface Lease {
  readonly id: number;
  readonly ttlMs: number;
  readonly remainingMs: number;
  readonly keys: number;
  readonly holdsTtlKeys?: boolean;
  readonly owner?: { readonly user: string; readonly address?: string } | undefined;
}

export interface LeasePage {
  readonly leases: readonly Lease[];
  readonly more: boolean;
}

/** Those of the leases that exist, and that the user may see, by id. */
export async function readLeases(leaseIds: readonly number[]): Promise<Map<number, Lease>> {
  const leaseById = new Map<number, Lease>();
  let lastListedId = 0;
  for (const first of [...leaseIds].sort((a, b) => a - b)) {
    if (first <= lastListedId) continue;
    const { leases, more } = await getJson<LeasePage>('/v1/leases', { after: first - 1 });
    for (const lease of leases) leaseById.set(lease.id, lease);
    if (!more) break;
    lastListedId = leases.at(-1)?.id ?? first;
  }
  return leaseById;
}
