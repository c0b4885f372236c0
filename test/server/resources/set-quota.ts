// Gives the nodes of a test cluster a store quota, for which it has no option.

import type { NodeConfig } from '../../../src/server/config/node-config.js';
import type { TestCluster } from '../../../src/testing/index.js';

/** A machine keeps its configuration across restarts. */
export function setQuota({ machines }: TestCluster, quotaBytes: number): void {
  for (const machine of machines)
    Object.assign((machine as unknown as { config: NodeConfig }).config.store, { quotaBytes });
}
