// Checks a simulated run for linearizability by replay, with revisions as the witness order. Each response
// must match the store's state at its revision, each value must appear in history as often as its outcome
// allows, and revisions must respect real time. The check is sound and runs in near-linear time.

import type { OperationRecord } from '../../history/history.js';
import { checkAcknowledged } from '../raft/durability.js';
import { checkWrittenOnce, UniqueRevisionChecker } from './exactly-once.js';
import { checkClientErrors } from '../raft/client-errors.js';
import { checkResponses, checkRevisionSequence, checkRevisionsRealTime } from './revisions.js';
import { StoreTimeline, type StoredVersion } from './timeline.js';
import type { Violations } from '../violations.js';

/** Checks a whole run. `facts`: the complete history of the store, by ascending revision. */
export function checkHistory(
  operations: readonly OperationRecord[],
  facts: readonly StoredVersion[],
  violations: Violations,
): void {
  const timeline = new StoreTimeline(facts);
  checkRevisionSequence(timeline, violations);
  const revisions = new UniqueRevisionChecker(violations);
  for (const operation of operations) {
    checkWrittenOnce(operation, timeline, violations);
    revisions.check(operation);
    checkAcknowledged(operation, timeline, violations);
    checkResponses(operation, timeline, violations);
    checkClientErrors(operation, violations);
  }
  checkRevisionsRealTime(operations, violations);
}
