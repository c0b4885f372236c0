// Handles keys that sort by time when they are due: delayed tasks, and the timers of schedules. It reads from the
// earliest time that can have a key, so it does not scan those that it has already deleted.

import type { Entry, Step } from '../../../client/index.js';
import { prefixRangeEnd, parseTimedKey, timedKey } from '../stored/layout.js';
import { buildReturnToReady, tasksPerTransactionMax } from '../stored/moves.js';
import { postponeWaitingParents } from '../sagas/parent-check.js';
import { parseQueueEntry } from '../stored/records.js';
import type { QueueContext } from '../queue/settings.js';

/** The longest wait between two checks. It limits how late a task is if the wall clock jumps forward. */
const waitMsMax = 10_000;

/** Must delete all of the keys, or fail. */
type DueHandler = (due: readonly Entry[], nowMs: number) => Promise<void>;

export class Scheduler {
  readonly #queue: QueueContext;
  readonly #timedKeyPrefix: string;
  readonly #onDue: DueHandler;
  /** No entry is due before this time. Infinity if there is none. */
  #earliestDueMs = 0;

  constructor(queue: QueueContext, timedKeyPrefix: string, onDue: DueHandler) {
    this.#queue = queue;
    this.#timedKeyPrefix = timedKeyPrefix;
    this.#onDue = onDue;
  }

  /** Notes that a key was added or, without a key, that any may have been. */
  onKeyAdded(key?: string): void {
    const dueMs = key === undefined ? 0 : parseTimedKey(this.#timedKeyPrefix, key).timeMs;
    this.#earliestDueMs = Math.min(this.#earliestDueMs, dueMs);
  }

  /** Moves one batch. Returns how long to wait before the next call. */
  async processDueEntries(): Promise<number> {
    await this.#queue.clusterClock.sync();
    const fromMs = this.#earliestDueMs;
    const nowMs = this.#queue.clusterClock.wallMs();
    if (fromMs > nowMs) return Math.min(fromMs - nowMs, waitMsMax);
    // Reset it before the await, so that `onKeyAdded` can lower it for keys that are added meanwhile.
    this.#earliestDueMs = Infinity;
    let nextMs = fromMs;
    try {
      nextMs = await this.#processDuePage(fromMs, nowMs);
    } finally {
      this.#earliestDueMs = Math.min(this.#earliestDueMs, nextMs);
    }
    return 0;
  }

  /** Returns the earliest time at which an entry may remain. */
  async #processDuePage(fromMs: number, nowMs: number): Promise<number> {
    const { kv } = this.#queue;
    const start = timedKey(this.#timedKeyPrefix, fromMs);
    const entries = await kv
      .range({ start, end: prefixRangeEnd(this.#timedKeyPrefix), limit: tasksPerTransactionMax })
      .all();
    const times = entries.map(({ keyText }) => parseTimedKey(this.#timedKeyPrefix, keyText).timeMs);
    const due = entries.filter((_, at) => (times[at] ?? 0) <= nowMs);
    if (due.length > 0) await this.#onDue(due, nowMs);
    return times[Math.min(due.length, tasksPerTransactionMax - 1)] ?? Infinity;
  }
}

/** Moves delayed tasks to the ready queue, except parents that still wait for children. */
export async function moveToReady(queue: QueueContext, due: readonly Entry[]): Promise<void> {
  const { kv } = queue;
  const movedIds = new Set<string>();
  const buildMoveStep = (entry: Entry): Step => {
    const { keyText: key, modRevision } = entry;
    const success = [{ delete: key }, ...buildReadySteps(queue, entry, movedIds)];
    return { transaction: { compare: [{ key, modRevision }], success } };
  };
  const woken = await postponeWaitingParents(queue, due);
  if (woken.length > 0) await kv.txn({ success: woken.map(buildMoveStep) });
}

function buildReadySteps({ kv, layout }: QueueContext, entry: Entry, movedIds: Set<string>): Step[] {
  try {
    const queueEntry = parseQueueEntry(entry);
    const [ready, locator] = buildReturnToReady(layout, queueEntry, kv.clock);
    // An import can leave two entries with one id, and a transaction cannot write a key twice.
    if (movedIds.has(queueEntry.id)) return [ready];
    movedIds.add(queueEntry.id);
    return [ready, locator];
  } catch {
    // An entry that cannot be parsed must not block those after it, so it goes to the first partition
    // of the ready queue. Workers report it when they read that partition.
    return [{ putStamped: layout.partitionPrefix(0), value: entry.value }];
  }
}
