// The main loop of an event log's follower while it is the active one. It reads a page of events,
// runs their handlers as one batch, and adapts the size of the next page. Its only durable state is the
// cursor, its stored position in the log. The cursor is read with every page and compared by every commit.

import type { KvorumError } from '../../base/errors.js';
import { backoffMs, sleepUnlessAborted } from '../common/backoff.js';
import { singleKeyRange, waitForChange } from '../common/changes.js';
import { toErrorRecord } from '../common/errors.js';
import { isRefusedForSpace } from '../common/reserve.js';
import { FollowerBatch, type BatchOutcome } from './batch.js';
import type { CrashMarker } from './crash-marker.js';
import { writeCursor, type CursorState } from './cursors.js';
import { EventReader, type EventPage, type PageEvent } from './event-reader.js';
import { isRetentionWaitingAt } from './full-store.js';
import { incompatibleEventError, subscribedTypes, type FollowerSettings } from './plan.js';
import { invalidatePendingTrims, startTrimming } from './retention.js';
import type { StagedShutdown } from './shutdown.js';

const firstRetryDelayMs = 100;
const retryMsMax = 30_000;
/** Conflicts and outages become a failure of the event once they have recurred this often and lasted this long. */
const stallsBeforeFailureMin = 3;
const stallMsMax = 10_000;

export interface FollowLoopHost {
  readonly shutdown: StagedShutdown;
  readonly crashMarker: CrashMarker;
  reportError(error: unknown): void;
  /** Called when the cursor was written by a batch, or no event is waiting. */
  onProgress(): void;
  /** Called only in the first of these cases. */
  onCommitted(): void;
}

/** An event that only other software can handle. */
export interface IncompatibleEvent {
  readonly event: PageEvent;
  readonly error: KvorumError;
}

export class FollowLoop {
  readonly #settings: FollowerSettings;
  readonly #host: FollowLoopHost;
  /** Ends everything but a running batch. */
  readonly #signal: AbortSignal;
  readonly #reader: EventReader;
  #batchSize: number;
  /**
   * How many more batches are limited to one event. After a crash, this isolates an event that kills the
   * process.
   */
  #singleEventBatchesLeft = 0;
  #hasStarted = false;
  #hasReportedIncompatible = false;
  /** Consecutive batches that committed nothing. */
  #retryCount = 0;
  /** Those of them that stalled at the first event. */
  #stallStreak: { readonly count: number; readonly sinceMs: number } | undefined;

  constructor(settings: FollowerSettings, host: FollowLoopHost) {
    this.#settings = settings;
    this.#host = host;
    this.#signal = host.shutdown.drainSignal;
    this.#reader = new EventReader(settings.store, settings.name);
    this.#batchSize = settings.batchSize;
  }

  /** Handles events until the follower stops, the cursor changes kind, or the next event needs other software. */
  async run(): Promise<IncompatibleEvent | undefined> {
    const { store, kind } = this.#settings;
    const { kv, keys } = store;
    const signal = this.#signal;
    for (let next: EventPage | undefined; !signal.aborted;) {
      const page: EventPage =
        next ?? (await this.#reader.read(this.#singleEventBatchesLeft > 0 ? 1 : this.#batchSize, signal));
      next = undefined;
      const { cursor } = page.state;
      if (cursor?.kind !== kind) break;
      const state = { ...page.state, cursor };
      const types = subscribedTypes(this.#settings, cursor);
      startTrimming(store);
      if (JSON.stringify(cursor.types) !== JSON.stringify(types)) {
        await writeCursor(kv, state, { ...cursor, types }, signal);
        continue;
      }
      const mismatch = this.#findIncompatibleEvent(page.events);
      const [first, ...rest] = page.events.slice(0, mismatch && page.events.indexOf(mismatch.event));
      if (first === undefined && mismatch !== undefined) {
        await this.#recordIncompatibleEvent(state, mismatch);
        return mismatch;
      } else if (first === undefined) {
        this.#host.onProgress();
        const ranges = [keys.eventRangeAfter(cursor.position), singleKeyRange(state.key)];
        // An idle follower must notice that a retention is set.
        ranges.push(singleKeyRange(keys.settingsKey));
        await waitForChange(kv, ranges, state.revision, signal);
      } else if (!this.#hasStarted) {
        await this.#markFirstAttempt(state, first);
      } else {
        next = await this.#runBatch(state, [first, ...rest]);
      }
    }
    signal.throwIfAborted();
    return undefined;
  }

  /** Returns the first event that this process must not pass. */
  #findIncompatibleEvent(events: readonly PageEvent[]): IncompatibleEvent | undefined {
    const isOn = this.#settings.kind === 'on';
    if (isOn && this.#hasReportedIncompatible) return undefined;
    for (const event of events) {
      const error = incompatibleEventError(this.#settings, event);
      if (error === undefined) continue;
      if (!isOn) return { event, error };
      // `on` only starts the event's task, and that task waits for a worker that can run it.
      this.#hasReportedIncompatible = true;
      this.#host.reportError(error);
      break;
    }
    return undefined;
  }

  /** Shows the event to operators as blocking, so that they can skip it. No attempt is counted. */
  async #recordIncompatibleEvent(state: CursorState, { event, error }: IncompatibleEvent): Promise<void> {
    const { kv } = this.#settings.store;
    const { id, type, position } = event;
    // This keeps the error of a handler that has tried the event, which says more.
    if (state.cursor.blocked?.position === position) return;
    const sinceMs = Math.floor(kv.clock.wallMs());
    const blocked = { id, type, position, error: toErrorRecord(error), attempts: 0, sinceMs };
    await writeCursor(kv, state, { ...state.cursor, blocked }, this.#signal);
  }

  /** Runs a batch. While the follower catches up, it reads the next page meanwhile and returns it. */
  async #runBatch(state: CursorState, events: readonly [PageEvent, ...PageEvent[]]): Promise<EventPage | undefined> {
    const { store, handler, batchSize } = this.#settings;
    const end = events.at(-1)?.position ?? '';
    const isFull = batchSize > 1 && events.length === batchSize;
    const reading = isFull ? this.#reader.readAhead(end, batchSize, this.#signal) : undefined;
    const conditions = { store, shutdown: this.#host.shutdown, isStalledTooLong: this.#isStalledTooLong() };
    const outcome = await new FollowerBatch(handler, state, events, conditions).run();
    await this.#handleOutcome(outcome, state);
    if (outcome.kind !== 'moved' || outcome.cursor.position !== end) return undefined;
    const { cursor, revision } = outcome;
    const ahead = await reading;
    if (revision === undefined || ahead === undefined || ahead.events.length === 0) return undefined;
    // Any other revision means that the cursor was changed by another process, or renumbered by a restore.
    if (ahead.cursorRevision !== state.modRevision && ahead.cursorRevision !== revision) return undefined;
    // The page may lack the data of types that were registered during the batch.
    if (cursor.types !== state.cursor.types) return undefined;
    return { state: { ...state, cursor, modRevision: revision, revision }, events: ahead.events };
  }

  #isStalledTooLong(): boolean {
    if (this.#stallStreak === undefined || this.#stallStreak.count < stallsBeforeFailureMin) return false;
    const { kv, timeoutMs } = this.#settings.handler;
    return kv.clock.nowMs() - this.#stallStreak.sinceMs >= Math.min(timeoutMs, stallMsMax);
  }

  async #markFirstAttempt(state: CursorState, event: PageEvent): Promise<void> {
    const { kv, keys, needsTrimming } = this.#settings.store;
    const { starts = 0, position, blocked } = state.cursor;
    if (needsTrimming && position === '') await invalidatePendingTrims(kv, keys, this.#signal);
    // A close waits for this write, because only a write that is known to have happened can be withdrawn.
    await this.#host.crashMarker.markAttempt(state, event, this.#host.shutdown.endSignal);
    if (starts > 0) this.#singleEventBatchesLeft = this.#settings.batchSize;
    if (blocked !== undefined) this.#batchSize = 1;
    this.#hasStarted = true;
  }

  async #handleOutcome(outcome: BatchOutcome, { key }: CursorState): Promise<void> {
    const { kv } = this.#settings.store;
    if (outcome.kind === 'stalled') {
      const { count = 0, sinceMs = kv.clock.nowMs() } = this.#stallStreak ?? {};
      this.#stallStreak = { count: count + 1, sinceMs };
      if (outcome.outageError !== undefined && count === 0) this.#host.reportError(outcome.outageError);
    }
    if (outcome.kind !== 'moved') {
      this.#batchSize = outcome.kind === 'retry' ? outcome.batchSize : 1;
      if (++this.#retryCount > 1)
        await sleepUnlessAborted(kv.clock, backoffMs(kv.clock, this.#retryCount, 1, 200), this.#signal);
      return;
    }
    this.#host.crashMarker.onProgress();
    this.#host.onCommitted();
    this.#host.onProgress();
    this.#stallStreak = undefined;
    const { cursor, failure } = outcome;
    this.#reader.expectCursorAt(cursor.position);
    this.#retryCount = 0;
    this.#singleEventBatchesLeft = Math.max(0, this.#singleEventBatchesLeft - 1);
    this.#batchSize = failure === undefined ? Math.min(this.#batchSize * 2, this.#settings.batchSize) : 1;
    if (failure === undefined) return;
    this.#host.reportError(failure.error);
    // A `skip` changes the cursor, and ends the wait.
    const { entry, revision } = await kv.getWithRevision(key, { signal: this.#signal });
    if (entry?.text() !== JSON.stringify(cursor)) return;
    const delayMs = backoffMs(kv.clock, cursor.blocked?.attempts ?? 1, firstRetryDelayMs, retryMsMax);
    await waitForChange(kv, [singleKeyRange(key)], revision, this.#signal, delayMs);
    // Only one batch gets the whole reserve until the next trim, so it should be a full one.
    if (isRefusedForSpace(failure.error) && (await isRetentionWaitingAt(this.#settings.store, failure.event.position)))
      [this.#batchSize, this.#singleEventBatchesLeft] = [this.#settings.batchSize, 0];
  }
}
