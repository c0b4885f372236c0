// Warns in the node's status before leases and keys with a TTL reach a limit.

import type { LeaseUsage } from '../../kv/tables/lease-capacity.js';

/** The alert KvorumLeasesNearLimit has the same threshold. */
const warningRatio = 0.8;

export function leaseUsageRatio(usage: LeaseUsage | undefined): number {
  return usage === undefined ? 0 : usage.used / usage.limit;
}

/** Empty if no limit is near. */
export function leaseUsageWarning(usage: LeaseUsage | undefined): string {
  if (usage === undefined || leaseUsageRatio(usage) < warningRatio) return '';
  const { used, limit, unit, user } = usage;
  const holder = user === undefined ? 'the cluster' : `the user ${user}`;
  return `leases and keys with a TTL use ${used} of the ${limit} ${unit} that ${holder} may have; at the limit, writes with a TTL fail with LEASE_LIMIT`;
}
