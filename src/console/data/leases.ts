// Leases as the HTTP API lists them, and the time left of TTL leases.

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

/** The time left of those of the leases that are running TTL leases, and that the user may see. */
export async function readRunningTtls(leaseIds: readonly number[]): Promise<Map<number, number>> {
  const wanted = new Set(leaseIds);
  const remainingMsById = new Map<number, number>();
  let lastListedId = 0;
  for (const first of [...wanted].sort((a, b) => a - b)) {
    if (first <= lastListedId) continue;
    const { leases, more } = await getJson<LeasePage>('/v1/leases', { kind: 'ttl', after: first - 1 });
    for (const { id, remainingMs } of leases) {
      if (wanted.has(id) && remainingMs > 0) remainingMsById.set(id, remainingMs);
      lastListedId = id;
    }
    if (!more) break;
  }
  return remainingMsById;
}
