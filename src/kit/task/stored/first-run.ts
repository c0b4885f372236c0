// Determines whether a task has run. This file has no Node imports.

import { wasOnlyDeclinedForInput } from './older-records.js';
import type { TaskRecord, TaskQueueEntry } from './records.js';

/** Whether no worker has claimed the task, as far as its queue entry shows. */
export function isUnclaimed({ attempt = 0, isResumed }: TaskQueueEntry): boolean {
  return attempt === 0 && isResumed !== true;
}

/** Whether no handler has been called for the task. */
export function hasNeverRun(queueEntry: TaskQueueEntry, record: TaskRecord): boolean {
  return isUnclaimed(queueEntry) || wasOnlyDeclinedForInput(queueEntry, record);
}
