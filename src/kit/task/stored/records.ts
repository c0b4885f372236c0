// The values that a task queue stores. Each is a line of JSON, which a newline and a payload may follow. This
// file has no Node imports, so a browser can use it.

import { KvorumError } from '../../../base/errors.js';
import type { ErrorDetails, ErrorRecord } from '../../common/errors.js';
import type { StoredTrace } from '../../common/trace-context.js';
import type { ScheduleTiming } from '../schedule-types.js';
import type { SkippedSteps, TaskWait } from '../types.js';
import { backlogOf, type TaskPlacement } from './layout.js';

/**
 * A queue entry is the value of the key that holds an unfinished task in its current state. It is copied to the
 * next key when the state changes.
 */
export interface TaskQueueEntry extends TaskPlacement {
  readonly id: string;
  readonly key?: string | undefined;
  /** The task holds its ordering key, from its first claim until it ends. */
  readonly holdsKey?: boolean | undefined;
  /**
   * The sequential suffix (stamp) of the key under which the task waited for its ordering key. Later waiters
   * have greater stamps.
   */
  readonly waitedAt?: string | undefined;
  /** The claims that count as attempts. */
  readonly attempt?: number | undefined;
  /** How many times its worker died. */
  readonly deaths?: number | undefined;
  /** How many claims in a row have ended in conflicts (`running/conflicts.ts`). */
  readonly conflictDelays?: number | undefined;
  /** Its last claim ended in the worker's death. */
  readonly isOrphan?: boolean | undefined;
  /** It has been claimed before, so it may have a journal. */
  readonly isResumed?: boolean | undefined;
  /** The length of its journal when it got stuck. It is stuck until the journal grows. */
  readonly stuckAt?: number | undefined;
  readonly worker?: string | undefined;
  /** The `code` that it runs with. Absent before its first run, and if a worker of 0.2.0 ran it first. */
  readonly code?: number | undefined;
  /** The workers that claimed it and found that they cannot run it. */
  readonly declinedBy?: readonly string[] | undefined;
  /** A hint that it was suspended in `ctx.children`. The record decides. */
  readonly awaitsChildren?: boolean | undefined;
  /** Its next claim must delete its locator (`locators.ts`). */
  readonly hasLocator?: boolean | undefined;
  /** When it became ready or waiting, by its writer's clock. It only guides a search (`queue-search.ts`). */
  readonly queuedMs?: number | undefined;
}

/** An error as a task stores it. */
export interface TaskFailure extends ErrorDetails {
  /** The name of the step in which it occurred. */
  readonly step?: string | undefined;
}

export type Outcome = 'succeeded' | 'cancelled' | 'discarded' | 'dead';

/**
 * The header of a task's record. The payload that follows it is the input, perhaps in an envelope;
 * after success it is the result, and after a cancel or discard it is empty.
 */
export interface TaskRecord extends TaskPlacement {
  /** The fingerprint of the input. */
  readonly hash: string;
  readonly key?: string | undefined;
  readonly createdMs: number;
  readonly trace?: StoredTrace | undefined;
  /** The time in the key under which it was last delayed. */
  readonly dueMs?: number | undefined;
  /** Its last backoff, or sleep for a duration. Unlike a sleep until a date, it is wrong if the clock was. */
  readonly relativeDelay?: { readonly sinceMs: number; readonly untilMs: number } | undefined;
  /** What it was last suspended for. It still waits only if it is delayed. */
  readonly waitingFor?: TaskWait | undefined;
  /** How many times it was retried after it had been undone. */
  readonly round?: number | undefined;
  readonly decision?: 'confirm' | 'undo' | undefined;
  /** From this index on, the finished steps in its history run again. */
  readonly repeatFrom?: number | undefined;
  readonly error?: TaskFailure | undefined;
  /** The failure that began the undo. `error` is replaced if an undo fails. */
  readonly undoCause?: TaskFailure | undefined;
  readonly skipped?: SkippedSteps | undefined;
  /** Why the handler's result could not be stored. The payload is then that of no result. */
  readonly droppedResult?: string | undefined;
  readonly outcome?: Outcome | undefined;
  readonly endedMs?: number | undefined;
  readonly attempts?: number | undefined;
  /** The `keepMs` of the worker that ended it, or of the `once` that wrote it. */
  readonly keepMs?: number | undefined;
}

/**
 * - `begin`: a step is about to run, so it may take effect from here on. Workers of 0.2.0 write it only for
 *   the first step, and without `step`.
 * - `wait`: a step has suspended the task for the first time.
 * - `run`: a step has finished. The payload is its result.
 * - `decision`: written with the record's decision. The payload is the handler's result or error.
 * - `undo`, `confirm`: that function of a step has finished.
 */
export interface JournalEntry {
  readonly kind: 'begin' | 'wait' | 'run' | 'decision' | 'undo' | 'confirm';
  readonly step?: number | undefined;
  readonly name?: string | undefined;
  /** The queue entry's `attempt` from which the attempts of the next step count. */
  readonly attempt: number;
  /** When it was written. Workers of 0.2.0 leave it out. */
  readonly atMs?: number | undefined;
  /** In the first entry of a step that waits. */
  readonly wait?: TaskWait | undefined;
  /** In the first entry of a step that can have an `undo`. Workers of 0.3.0 leave it out. */
  readonly functions?: StepFunctionNames | undefined;
}

/** The functions that a step has besides `run`. They are recorded so that a discard can list what it leaves out. */
export type StepFunctionNames = readonly ('undo' | 'confirm')[];

/** What the timeline of a task shows of a step, besides its name and state. */
export interface StepTimes {
  readonly startedMs?: number | undefined;
  readonly endedMs?: number | undefined;
  readonly settledMs?: number | undefined;
  readonly wait?: TaskWait | undefined;
}

/** How a child has ended. The payload that follows it is the child's result. */
export interface StoredOutcome {
  readonly state: Outcome | 'missing';
  readonly error?: ErrorRecord | undefined;
  readonly isResultDropped?: true | undefined;
}

/** A step in the history of a saga. The payload of a `done` step is its result. */
export interface HistoryEntry extends StepTimes {
  readonly state: 'begun' | 'done' | 'undone';
  readonly name: string;
  /** The round in the step's id. */
  readonly round: number;
}

/** The header of a schedule. The payload that follows it is the input of every run. */
export interface ScheduleRecord extends TaskPlacement {
  readonly format: number;
  readonly timing: ScheduleTiming;
  /** The fingerprint of the input. */
  readonly hash: string;
  readonly code: number;
  readonly nextMs: number;
  readonly lastTaskId?: string | undefined;
  readonly skipped: number;
  readonly catchUp?: number | undefined;
  /** See `schedules/fired-times.ts`. */
  readonly fired?: FiredTimes | undefined;
}

/** Closed intervals in ascending order, which do not overlap. */
export type FiredTimes = readonly (readonly [fromMs: number, toMs: number])[];

export interface StoredRecord<Header> {
  readonly header: Header;
  readonly payload: Uint8Array;
}

/** The part of an entry that the parsers need. */
export interface StoredEntry {
  readonly keyText: string;
  readonly value: Uint8Array;
}

export const noPayload: Uint8Array = new Uint8Array(0);

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const newlineByte = 10;
/**
 * Added to the stored `code` of a task that has a backlog. A worker of 0.9.0 moves queue entries whole, and claims none
 * whose `code` is above its own, which is at most half of this.
 */
const backlogCodeOffset = 2_000_000_000;

export function encodeQueueEntry(queueEntry: TaskQueueEntry): string {
  if (backlogOf(queueEntry) === undefined) return JSON.stringify(queueEntry);
  return JSON.stringify({ ...queueEntry, code: backlogCodeOffset + ((queueEntry.code ?? 0) % backlogCodeOffset) });
}

export function encodeStoredRecord(
  header: TaskRecord | JournalEntry | HistoryEntry | ScheduleRecord | StoredOutcome,
  payload: Uint8Array,
): string | Uint8Array {
  const json = JSON.stringify(header);
  if (payload.length === 0) return json;
  const head = encoder.encode(`${json}\n`);
  const bytes = new Uint8Array(head.length + payload.length);
  bytes.set(head);
  bytes.set(payload, head.length);
  return bytes;
}

/** This and the other parsers throw INVALID_VALUE. */
export function parseQueueEntry(entry: StoredEntry): TaskQueueEntry {
  const { header } = parseStoredRecord<TaskQueueEntry>(entry, 'id');
  const { code = 0 } = header;
  return code < backlogCodeOffset ? header : { ...header, code: code - backlogCodeOffset || undefined };
}

export function parseTaskRecord(entry: StoredEntry): StoredRecord<TaskRecord> {
  return parseStoredRecord(entry, 'hash');
}

export function parseJournalEntry(entry: StoredEntry): StoredRecord<JournalEntry> {
  return parseStoredRecord(entry, 'kind');
}

export function parseHistoryEntry(entry: StoredEntry): StoredRecord<HistoryEntry> {
  return parseStoredRecord(entry, 'state');
}

export function parseSchedule(entry: StoredEntry): StoredRecord<ScheduleRecord> {
  return parseStoredRecord(entry, 'hash');
}

export function parseOutcome(entry: StoredEntry): StoredRecord<StoredOutcome> {
  return parseStoredRecord(entry, 'state');
}

function parseStoredRecord<Header>({ keyText, value }: StoredEntry, textField: keyof Header): StoredRecord<Header> {
  const end = value.indexOf(newlineByte);
  let cause: unknown;
  try {
    const header = JSON.parse(decoder.decode(end < 0 ? value : value.subarray(0, end))) as Header;
    const payload = end < 0 ? noPayload : value.subarray(end + 1);
    if (typeof header[textField] === 'string') return { header, payload };
  } catch (error) {
    cause = error;
  }
  const message = `the value of ${JSON.stringify(keyText)} is not a task record; store nothing else below a task's prefix`;
  throw new KvorumError('INVALID_VALUE', message, {
    details: { key: keyText },
    cause,
  });
}
