// The revision at which a cluster continues when it takes over from another one.

import type { Revision } from '../../kv/commands.js';
import { marginAfterLoss } from '../../kv/revision-gaps.js';

/** Above every revision that the other cluster may have issued after `lastKnown`, by a restore's margin. */
export function takeoverRevision(lastKnown: Revision): Revision {
  return lastKnown + marginAfterLoss(lastKnown, Date.now());
}
