// Moves forward (raises) the revision of a cluster that receives another cluster's keys, so that revisions
// and fencing tokens do not go backwards when clients switch to that cluster. `kvorum import` and `kvorum
// mirror` use this.

import { KvorumError, type Kvorum, type WriteOptions } from '../client/index.js';
import type { Revision } from '../kv/commands.js';
import { checkShortRevision, revisionMarginAfterLoss, shortRevisionMarginAfterLoss } from '../kv/revision-gaps.js';

/**
 * Raises the cluster's revision, or returns a warning if its format level does not support that. This is not
 * an error: in an emergency the keys matter more, and the operator can raise the revision afterwards.
 */
export async function bumpRevisionOrWarn(
  client: Pick<Kvorum, 'raiseRevision'>,
  revision: number,
  options: WriteOptions,
): Promise<string | undefined> {
  try {
    await client.raiseRevision(revision, options);
    return undefined;
  } catch (error) {
    if (!KvorumError.is(error, 'UNSUPPORTED')) throw error;
    return `warning: the target is below format level 7, so its revisions and fencing tokens may be lower than the source's. Before clients write to it, run "kvorum upgrade" and "kvorum raise-revision ${revision}" there`;
  }
}

/**
 * Returns a revision above any that the other cluster may have issued after `lastKnown`. Uses the same margin
 * as a restore. Throws `CONFIG` if `shortRevisions` is not possible.
 */
export function takeoverRevision(lastKnown: Revision, shortRevisions = false): Revision {
  if (shortRevisions) {
    const revision = lastKnown + shortRevisionMarginAfterLoss(lastKnown, Date.now());
    checkShortRevision(revision);
    return revision;
  }
  return lastKnown + revisionMarginAfterLoss(lastKnown, Date.now());
}
