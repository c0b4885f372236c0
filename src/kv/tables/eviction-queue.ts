// Orders the empty TTL leases for eviction, for the whole cluster and for each user.
//
// The order is by the time of the grant or the last renewal, and then by id. It is part of the format. It uses only
// stored fields, so a replica that was loaded from a snapshot evicts the same lease as one that applied the whole log.

import { IndexedHeap } from '../../base/indexed-heap.js';
import type { LeaseId, PrincipalName } from '../commands.js';
import { quotaKey } from './owner.js';

interface QueuedLease {
  readonly id: LeaseId;
  readonly owner: PrincipalName | undefined;
  readonly ttlMs: number;
  /** It must not change while the lease is queued. */
  readonly deadlineMs: number;
}

export class EvictionQueue {
  private readonly all = new IndexedHeap(compareGrants);
  private readonly byQuotaKey = new Map<string | undefined, IndexedHeap<QueuedLease>>();

  get firstId(): LeaseId | undefined {
    return this.all.first?.id;
  }

  /** The first of the leases that count against the same user as those of `owner`. */
  firstIdOfUser(owner: PrincipalName | undefined): LeaseId | undefined {
    return this.byQuotaKey.get(quotaKey(owner))?.first?.id;
  }

  add(lease: QueuedLease): void {
    const key = quotaKey(lease.owner);
    const ofUser = this.byQuotaKey.get(key) ?? new IndexedHeap(compareGrants);
    this.byQuotaKey.set(key, ofUser);
    ofUser.add(lease);
    this.all.add(lease);
  }

  delete(lease: QueuedLease): void {
    const key = quotaKey(lease.owner);
    const ofUser = this.byQuotaKey.get(key);
    ofUser?.delete(lease);
    if (ofUser?.first === undefined) this.byQuotaKey.delete(key);
    this.all.delete(lease);
  }
}

function compareGrants(a: QueuedLease, b: QueuedLease): number {
  return a.deadlineMs - a.ttlMs - (b.deadlineMs - b.ttlMs) || a.id - b.id;
}
