// Computes the revision at which a cluster continues when it takes over from another cluster, so that clients
// never see the revision go backwards.

import type { Revision } from '../kv/commands.js';
import { marginAfterLoss } from '../kv/revision-gaps.js';

/**
 * Returns a revision above any that the other cluster may have issued after `lastKnown`. Uses the same margin
 * as a restore.
 */
export function takeoverRevision(lastKnown: Revision): Revision {
  return lastKnown + marginAfterLoss(lastKnown, Date.now());
}
