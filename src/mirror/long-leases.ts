// Grants the leases for copied keys whose time left exceeds the longest `ttlMs`, as that of an etcd lease can. They are
// etcd leases too, so later copies carry them.

import { copyCalls } from '../client/copy-calls.js';
import type { CallOptions, Kvorum, KvorumClient } from '../client/index.js';
import { copiedEtcdLeaseTtlMsMin, kvLimits, type LeaseId } from '../kv/commands.js';

/** Keys that expire on the same day share a lease, which delays them by less than the 5% that a `ttlMs` allows. */
const dayMs = 86_400_000;
/** The number of keys that a lease can always hold, even if all have the maximum length. */
const keysPerLease = 1_000;

export function isCopiedEtcdLease(grantedTtlMs: number): boolean {
  return grantedTtlMs >= copiedEtcdLeaseTtlMsMin;
}

export function needsLongLease(ttlMs: number): boolean {
  return ttlMs > kvLimits.leaseTtlMsMax;
}

export class LongLeases {
  private readonly client: KvorumClient;
  private readonly newestByDay = new Map<number, { readonly id: LeaseId; keyCount: number }>();

  constructor(client: Kvorum) {
    this.client = client as KvorumClient;
  }

  /** A lease for one more key, which lasts until `expiresAtMs`. All times of all calls must be of one clock. */
  async leaseFor(expiresAtMs: number, nowMs: number, options: CallOptions): Promise<LeaseId> {
    const day = Math.ceil(expiresAtMs / dayMs);
    let lease = this.newestByDay.get(day);
    if (lease === undefined || lease.keyCount >= keysPerLease) {
      const ttlMs = Math.min(kvLimits.sharedLeaseTtlMsMax, Math.ceil(day * dayMs - nowMs));
      lease = { id: await this.client[copyCalls]().grantSharedLease(ttlMs, options), keyCount: 0 };
      this.newestByDay.set(day, lease);
    }
    lease.keyCount++;
    return lease.id;
  }
}
