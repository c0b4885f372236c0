// Remembers from which address each lease was last granted or renewed through this node.

import type { Millis } from '../../base/env.js';
import type { LeaseId } from '../../kv/commands.js';

export interface LeaseRenewal {
  readonly address: string;
  readonly atMs: Millis;
}

/** The node remembers at least this many of the latest leases, and at most twice as many. */
export const rememberedLeasesMin = 25_000;

export class LeaseRenewals {
  private newer = new Map<LeaseId, LeaseRenewal>();
  private older = new Map<LeaseId, LeaseRenewal>();

  record(leaseId: LeaseId, renewal: LeaseRenewal): void {
    if (this.newer.size >= rememberedLeasesMin && !this.newer.has(leaseId)) {
      this.older = this.newer;
      this.newer = new Map();
    }
    this.newer.set(leaseId, renewal);
  }

  find(leaseId: LeaseId): LeaseRenewal | undefined {
    return this.newer.get(leaseId) ?? this.older.get(leaseId);
  }

  *entries(): Iterable<readonly [LeaseId, LeaseRenewal]> {
    yield* this.newer;
    for (const entry of this.older) if (!this.newer.has(entry[0])) yield entry;
  }
}
