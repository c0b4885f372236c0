// The main loop of an event log consumer (a follower) while it is the active one. It reads a page of events,
// runs their handlers as one batch, and adapts the size of the next page. Its only durable state is the
// cursor, its stored position in the log. The cursor is read with every page and compared by every commit.

import { KvorumError } from '../../base/errors.js';
import { backoffMs, pause } from '../common/backoff.js';
import { onlyKey, waitForChange } from '../common/changes.js';
import { Batch, blockedCursor, type BatchOutcome } from './batch.js';
import { writeCursor, type CursorState } from './cursors.js';
import { EventReader, type Page, type PageEvent } from './event-reader.js';
import { missingTypes, type FollowerPlan } from './plan.js';
import { fenceTrims, startTrimming } from './retention.js';

const retryMsFirst = 100;
const retryMsMax = 30_000;

export class FollowLoop {
  readonly #plan: FollowerPlan;
  readonly #signal: AbortSignal;
  readonly #report: (error: unknown) => void;
  readonly #reader: EventReader;
  #size: number;
  /**
   * How many more batches are limited to one event. After a crash, this isolates an event that kills the
   * process.
   */
  #singles = 0;
  #hasStarted = false;
  /** Consecutive batches that committed nothing. */
  #retries = 0;

  constructor(plan: FollowerPlan, signal: AbortSignal, report: (error: unknown) => void) {
    this.#plan = plan;
    this.#signal = signal;
    this.#report = report;
    this.#reader = new EventReader(plan.store, plan.name, (type) => plan.types.includes(type));
    this.#size = plan.batch;
  }

  /**
   * Handles events until the cursor changes kind, or lists event types for which this process has no handler.
   */
  async run(): Promise<void> {
    const { store, kind, types } = this.#plan;
    const { kv, keys } = store;
    const signal = this.#signal;
    for (let next: Page | undefined; ;) {
      const page: Page = next ?? (await this.#reader.read(this.#singles > 0 ? 1 : this.#size, signal));
      next = undefined;
      const { cursor } = page.state;
      if (cursor?.kind !== kind || missingTypes(this.#plan, cursor).length > 0) return;
      const state = { ...page.state, cursor };
      const [first, ...rest] = page.events;
      startTrimming(store);
      if (JSON.stringify(cursor.types) !== JSON.stringify(types)) {
        await writeCursor(kv, state, { ...cursor, types }, signal);
      } else if (first === undefined) {
        const ranges = [keys.eventsAfter(cursor.position), onlyKey(state.key)];
        await waitForChange(kv, ranges, state.revision, signal);
      } else if (!this.#hasStarted) {
        await this.#start(state, first);
      } else {
        next = await this.#runBatch(state, [first, ...rest]);
      }
    }
  }

  /** Runs a batch. While the follower catches up, it reads the next page meanwhile and returns it. */
  async #runBatch(
    state: CursorState,
    events: readonly [PageEvent, ...PageEvent[]],
  ): Promise<Page | undefined> {
    const { work, batch } = this.#plan;
    const end = events.at(-1)?.position ?? '';
    const isFull = batch > 1 && events.length === batch;
    const reading = isFull ? this.#reader.readAhead(end, batch, this.#signal) : undefined;
    const outcome = await new Batch(work, state, events, this.#signal).run();
    await this.#after(outcome, state);
    if (outcome.kind !== 'moved' || outcome.cursor.position !== end) return undefined;
    const { cursor, revision } = outcome;
    const ahead = await reading;
    if (revision === undefined || ahead === undefined || ahead.events.length === 0) return undefined;
    // Any other revision means that the cursor was changed by another process, or renumbered by a restore.
    if (ahead.cursorRevision !== state.modRevision && ahead.cursorRevision !== revision) return undefined;
    return { state: { key: state.key, cursor, modRevision: revision, revision }, events: ahead.events };
  }

  /**
   * Increments the cursor's `starts`, the number of processes that have started at this position. This
   * detects a crash loop, since a handler that kills its process cannot record an error.
   */
  async #start(state: CursorState, event: PageEvent): Promise<void> {
    const { kv, keys, keepMs } = this.#plan.store;
    const { starts = 0, position, blocked } = state.cursor;
    if (keepMs !== undefined && position === '') await fenceTrims(kv, keys, this.#signal);
    const message = `${starts} processes in a row ended or lost their lock while handling this event`;
    const failure = { event, error: new KvorumError('LOCK_LOST', message) };
    const cursor = starts < 2 ? state.cursor : blockedCursor(state.cursor, failure, kv.clock.wallMs());
    await writeCursor(kv, state, { ...cursor, starts: starts + 1 }, this.#signal);
    if (starts > 0) this.#singles = this.#plan.batch;
    if (blocked !== undefined) this.#size = 1;
    this.#hasStarted = true;
  }

  async #after(outcome: BatchOutcome, { key }: CursorState): Promise<void> {
    const { kv } = this.#plan.store;
    if (outcome.kind === 'retry') {
      this.#size = outcome.size;
      if (++this.#retries > 1)
        await pause(kv.clock, backoffMs(kv.clock, this.#retries, 1, 200), this.#signal);
      return;
    }
    const { cursor, failure } = outcome;
    this.#reader.expectCursorAt(cursor.position);
    this.#retries = 0;
    this.#singles = Math.max(0, this.#singles - 1);
    this.#size = failure === undefined ? Math.min(this.#size * 2, this.#plan.batch) : 1;
    if (failure === undefined) return;
    this.#report(failure.error);
    // A `skip` changes the cursor, and ends the wait.
    const { entry, revision } = await kv.getWithRevision(key, { signal: this.#signal });
    if (entry?.text() !== JSON.stringify(cursor)) return;
    const delayMs = backoffMs(kv.clock, cursor.blocked?.attempts ?? 1, retryMsFirst, retryMsMax);
    await waitForChange(kv, [onlyKey(key)], revision, this.#signal, delayMs);
  }
}
