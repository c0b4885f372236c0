// Evaluates the condition of a conditional put or delete.

import { assertNever } from '../../../base/assert.js';
import type { Condition } from '../../commands.js';
import type { LatestKeyMeta } from '../../records/schema.js';

/** Returns `head`, a key's latest state, unless it is a tombstone. */
export function latestMetaIfLive(head: LatestKeyMeta | undefined): LatestKeyMeta | undefined {
  return head === undefined || head.deleted ? undefined : head;
}

/** `existing` is the key's head, or `undefined` if the key does not exist. */
export function conditionHolds(condition: Condition | undefined, existing: LatestKeyMeta | undefined): boolean {
  if (condition === undefined) return true;
  switch (condition.kind) {
    case 'modRevision':
      return condition.revision === (existing === undefined ? 0 : existing.modRevision);
    default:
      return assertNever(condition.kind);
  }
}
