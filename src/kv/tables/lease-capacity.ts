// Counts leases and their bytes against the limits of the cluster and of each user. TTL leases may fill a limit. An
// ordinary lease is admitted as if a reserve of them did not exist, so expiring keys cannot use up the locks. Without TTL
// leases the limits are those of the earlier format levels. These rules are part of the format: replicas must agree.

import { kvLimits, type PrincipalName } from '../commands.js';
import { OwnerCounts } from './owner.js';
import { highestUsage, type TableUsage } from './usage.js';

export interface CountedLease {
  readonly owner: PrincipalName | undefined;
  readonly holdsTtlKeys: boolean;
}

interface Totals {
  count: number;
  bytes: number;
  readonly owners: OwnerCounts;
}

export class LeaseCapacity {
  private readonly all: Totals = { count: 0, bytes: 0, owners: new OwnerCounts() };
  private readonly ttl: Totals = { count: 0, bytes: 0, owners: new OwnerCounts() };

  countOfKind(holdsTtlKeys: boolean): number {
    return holdsTtlKeys ? this.ttl.count : this.all.count - this.ttl.count;
  }

  /** See `OwnerCounts.entries`. */
  countsByUser(): Iterable<[string | undefined, number]> {
    return this.all.owners.entries();
  }

  addLease({ owner, holdsTtlKeys }: CountedLease, by: 1 | -1): void {
    this.all.count += by;
    this.all.owners.add(owner, by);
    if (!holdsTtlKeys) return;
    this.ttl.count += by;
    this.ttl.owners.add(owner, by);
  }

  addBytes({ holdsTtlKeys }: CountedLease, bytes: number): void {
    this.all.bytes += bytes;
    if (holdsTtlKeys) this.ttl.bytes += bytes;
  }

  clusterAdmits(lease: CountedLease, addedBytes = 0): boolean {
    const count = this.all.count - reserveFor(lease, this.ttl.count, kvLimits.reservedLeases);
    return count < kvLimits.leasesMax && this.hasBytesFor(lease, addedBytes);
  }

  userAdmits(lease: CountedLease, userLimit: number): boolean {
    const reserve = reserveFor(lease, this.ttl.owners.countFor(lease.owner), kvLimits.reservedUserLeases);
    return this.all.owners.countFor(lease.owner) - reserve < userLimit;
  }

  /** Whether the table is below its limit on bytes, even with `addedBytes` more. */
  hasBytesFor(lease: CountedLease, addedBytes = 0): boolean {
    const reserve = reserveFor(lease, this.ttl.bytes, kvLimits.reservedLeaseBytes);
    return this.all.bytes + addedBytes - reserve < kvLimits.leaseTableBytesMax;
  }

  /** The limit of which the largest share is in use. */
  highestUsage(limitOfUser: (user: string) => number): TableUsage {
    const usages: TableUsage[] = [
      { used: this.all.count, limit: kvLimits.leasesMax, unit: 'leases' },
      { used: this.all.bytes, limit: kvLimits.leaseTableBytesMax, unit: 'bytes' },
    ];
    for (const [user, used] of this.all.owners.entries()) {
      if (user !== undefined) usages.push({ used, limit: limitOfUser(user), unit: 'leases', user });
    }
    return highestUsage(usages);
  }
}

function reserveFor({ holdsTtlKeys }: CountedLease, usedByTtlLeases: number, reserve: number): number {
  return holdsTtlKeys ? 0 : Math.min(usedByTtlLeases, reserve);
}
