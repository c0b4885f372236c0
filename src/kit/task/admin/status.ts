// Builds the full status of a task. `stored/locate.ts` has the part that needs no further reads.

import { BlockerFinder } from './blockers.js';
import { parseCancellation } from './cancel.js';
import type { TaskKeys } from '../stored/layout.js';
import { buildStatus, type LocatedTask, type TaskReader } from '../stored/locate.js';
import type { TaskStatus } from '../types.js';

type FoundTask = Pick<LocatedTask, 'record' | 'location'>;

export async function readStatus(
  kv: TaskReader,
  layout: TaskKeys,
  id: string,
  found: FoundTask,
  blockers = new BlockerFinder(kv),
): Promise<TaskStatus> {
  const { record, location } = found;
  const [cancellation, blockedBy] = await Promise.all([
    readCancellation(kv, layout, id, found),
    location && blockers.find({ layout, location, header: record.header }),
  ]);
  const status = { ...buildStatus(id, record, location), ...cancellation };
  if (blockedBy === undefined) return status;
  return { ...status, blockedBy, error: status.error ?? { name: 'Blocked', message: blockedBy.message } };
}

async function readCancellation(
  kv: TaskReader,
  layout: TaskKeys,
  id: string,
  { record, location }: FoundTask,
): Promise<Pick<TaskStatus, 'isCancelling' | 'uncancelledQueues'>> {
  const isDiscarded = record.header.outcome === 'discarded';
  // Any other task ends at once when it is cancelled.
  const mayHaveRequest = location?.state === 'running' || location?.queueEntry.isResumed === true;
  if (!isDiscarded && !mayHaveRequest) return {};
  const entry = await kv.get((isDiscarded ? layout.abandonedPrefix : layout.cancelPrefix) + id);
  if (entry === undefined) return {};
  const { uncancelledQueues } = parseCancellation(entry);
  return { ...(!isDiscarded && { isCancelling: true }), ...(uncancelledQueues && { uncancelledQueues }) };
}
