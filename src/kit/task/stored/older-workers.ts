// The rules for sharing a queue with workers and callers of earlier releases. This file has the conditions that exist
// only for them, and lists where other code allows for them. docs/reference/older-releases.md has the consequences.
// This file has no Node imports.
//
// A worker of 0.2.0, called a legacy worker in the code, runs an older format:
//
// - It ignores unknown fields and journal kinds, and its `retry` drops unknown header fields. A task that it must not
//   run therefore gets an envelope (envelope.ts) first: before it runs with a `code` above 1 (running/execution.ts),
//   before it waits (sagas/steps.ts), and when it becomes a dead letter that keeps steps (attempt/claim.ts).
// - It delays a task that it cannot run, and would claim it again each time. Newer workers claim such a task while it
//   is delayed (claiming/deferred.ts).
// - It ignores limits (queue/limits.ts), and uses its own clock, so it is not relied on for the timers
//   (queue/queue-workers.ts).
// - It records the beginning of only the first step, so the next step of its saga may have begun (running/execution.ts).
// - Its `retry` and `discard` leave histories behind (history.ts), and it can end a child without reporting to the
//   parent (sagas/parent-check.ts).
//
// A worker of 0.3.0 runs the current format, but neither writes nor deletes the keys and fields that came later.
// Readers treat these as optional:
//
// - The hints that name the holder of an ordering key (key-holders.ts), and the notes of messages (messages.ts).
// - The cause of an undo in the record. The journal always has it (attempt/claim.ts, admin/details.ts).
// - The times at which a schedule has fired (schedules/fired-times.ts), and the functions of a step (records.ts).
// - `awaitsChildren` in a queue entry. Its timer also wakes a parent for the periodic check (running/execution.ts).

import type { Kvorum } from '../../../client/index.js';
import type { TaskKeys } from './layout.js';
import type { TaskQueueEntry, TaskRecord } from './records.js';

// ---- 0.2.0

/**
 * The error of a task whose input its worker could not read. The text is part of the stored format, because a legacy
 * worker leaves no other sign that it claimed a task without running it.
 */
export const newerInputMessage =
  'the input has a newer version or type than this worker knows; it waits for a newer worker';

/** A legacy worker registers with an empty value. */
export function isLegacyWorker({ registration }: { readonly registration: object | undefined }): boolean {
  return registration === undefined;
}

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

export function describeIgnoredLimits(prefix: string, ignoredBy: number): string {
  return `workers of kvorum 0.2.0 ignore limits and pauses, and ${prefix} has ${ignoredBy} of them; upgrade or stop them`;
}

// ---- 0.3.0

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
