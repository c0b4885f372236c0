// Lowers the cluster's limits on leases for one test, so that a few leases reach them.

import { onTestFinished } from 'vitest';
import { kvLimits } from '../../src/kv/commands.js';

export function lowerLeaseLimits(limits: {
  leasesMax?: number;
  leaseTableBytesMax?: number;
  reservedLeases?: number;
}): void {
  const original = { ...kvLimits };
  Object.assign(kvLimits, limits);
  onTestFinished(() => void Object.assign(kvLimits, original));
}
