// Interprets the tasks that early releases have stored, which lack fields that came later. A worker of 0.2.0 is called
// a legacy worker in the code. This file has no Node imports.

import type { Kvorum } from '../../../client/index.js';
import type { TaskKeys } from './layout.js';
import type { TaskQueueEntry, TaskRecord } from './records.js';

/**
 * The error of a task whose input its worker could not read. The text is part of the stored format, because a legacy
 * worker leaves no other sign that it claimed a task without running it.
 */
export const newerInputMessage =
  'the input has a newer version or type than this worker knows; it waits for a newer worker';

/** Whether the task was claimed only by workers that could not read its input. They gave it back without an attempt. */
export function wasOnlyDeclinedForInput({ code, attempt }: TaskQueueEntry, { error }: TaskRecord): boolean {
  return code === undefined && attempt === 0 && error?.message === newerInputMessage;
}

/** Whether the task's last worker could not run it. A legacy worker shows that only in the task's error. */
export function needsOtherCodeVersion({ error }: TaskRecord): boolean {
  return error?.name === 'JournalMismatch' || error?.message === newerInputMessage;
}

/** Whether a legacy worker was the first to run a task that has run. It stores a `code` in neither place. */
export function wasStartedByLegacyWorker({ code }: TaskQueueEntry, hasEnvelope: boolean): boolean {
  return code === undefined && !hasEnvelope;
}

/**
 * Recognizes a suspended parent whose queue entry lacks `awaitsChildren`. Its record can be large, so this reads the
 * first key of its mailbox, where the keys of the children sort first.
 */
export async function hasChildKeys(
  kv: Pick<Kvorum, 'range'>,
  layout: TaskKeys,
  { id, isResumed }: TaskQueueEntry,
): Promise<boolean> {
  if (isResumed !== true) return false;
  const prefix = `${layout.mailboxesPrefix}${id}\0`;
  const [first] = await kv.range({ prefix, limit: 1, keysOnly: true }).all();
  return /^\d+\/c\//.test(first?.keyText.slice(prefix.length) ?? '');
}
