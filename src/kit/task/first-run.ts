// Determines whether a task has run, and whether it only waits for other code. Both must also hold for the queue
// entries and records that workers of 0.2.0 write. This file has no Node imports.

import type { TaskRecord, TaskQueueEntry } from './records.js';

/**
 * The error of a task whose input its worker could not read. The text is part of the stored format: 0.2.0 leaves
 * no other sign that it claimed a task without running it.
 */
export const newerInputMessage =
  'the input has a newer version or type than this worker knows; it waits for a newer worker';

/** Whether no worker has claimed the task, as far as its queue entry shows. */
export function isUnclaimed({ attempt = 0, isResumed }: TaskQueueEntry): boolean {
  return attempt === 0 && isResumed !== true;
}

/** Whether no handler has been called for the task. */
export function hasNeverRun(queueEntry: TaskQueueEntry, { error }: TaskRecord): boolean {
  if (isUnclaimed(queueEntry)) return true;
  return queueEntry.code === undefined && queueEntry.attempt === 0 && error?.message === newerInputMessage;
}

/** Whether the task's last worker could not run it. */
export function needsOtherCodeVersion({ error }: TaskRecord): boolean {
  return error?.name === 'JournalMismatch' || error?.message === newerInputMessage;
}
