// Tracks the open views of a replica's store. A view is the store as of one applied index, which a backup or
// an outgoing snapshot reads. Each view pins history: compacted history is not removed while a view is open.
// A view can expire only while it delays such a removal, and the backup or snapshot that reads it then fails.

import type { Clock, Millis } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { PinnedView, type ViewTable } from '../../kv/pinned-view.js';
import type { OrderedStore } from '../../kv/store.js';

/** A view that is not read for this long expires. */
export const pinIdleMsMax: Millis = 600_000;
/** All views expire when they have delayed a removal for this long without a break. */
export const gcDelayMsMax: Millis = 6 * 3_600_000;

interface PinUsage {
  readonly readCount: number;
  readonly sinceMs: Millis;
}

export class HistoryPins {
  private readonly store: OrderedStore;
  private readonly clock: Clock;
  private readonly onUnpinned: () => void;
  /** Views that wait for a pause between two write batches of the store. They pin nothing yet. */
  private readonly requestedViews = new Set<PinnedView>();
  private readonly usageByPinnedView = new Map<PinnedView, PinUsage>();
  private gcDelayedSinceMs: Millis | undefined;

  /** `onUnpinned` is called when the last pin has ended. */
  constructor(store: OrderedStore, clock: Clock, onUnpinned: () => void) {
    this.store = store;
    this.clock = clock;
    this.onUnpinned = onUnpinned;
  }

  get isPinned(): boolean {
    return this.usageByPinnedView.size > 0;
  }

  get hasViewRequests(): boolean {
    return this.requestedViews.size > 0;
  }

  /** Requests a new view. Its reads wait until `pinNextView` has pinned it. */
  requestView(tables: readonly ViewTable[]): PinnedView {
    const view: PinnedView = new PinnedView(this.store, tables, () => {
      this.requestedViews.delete(view);
      if (!this.usageByPinnedView.delete(view) || this.isPinned) return;
      this.gcDelayedSinceMs = undefined;
      this.onUnpinned();
    });
    this.requestedViews.add(view);
    return view;
  }

  /** Pins the oldest requested view. No batch may be in progress until `done`. */
  pinNextView(done: () => void): void {
    const [view] = this.requestedViews;
    if (view === undefined) return done();
    this.requestedViews.delete(view);
    this.usageByPinnedView.set(view, { readCount: view.readCount, sinceMs: this.clock.nowMs() });
    view.captureTables(done);
  }

  /**
   * Expires the views that are idle or have delayed the removal of compacted history for too long, or all
   * views if the disk is nearly full. Call it regularly while a removal is waiting.
   */
  expireOverdue(isDiskLow: boolean): void {
    if (!this.isPinned) return;
    const nowMs = this.clock.nowMs();
    this.gcDelayedSinceMs ??= nowMs;
    const delayMs = nowMs - this.gcDelayedSinceMs;
    for (const [view, usage] of [...this.usageByPinnedView]) {
      const { readCount } = view;
      if (readCount !== usage.readCount) this.usageByPinnedView.set(view, { readCount, sinceMs: nowMs });
      const idleMs = readCount === usage.readCount ? nowMs - usage.sinceMs : 0;
      const error = expiryError(isDiskLow, idleMs, delayMs);
      if (error !== undefined) view.expire(error);
    }
  }
}

function expiryError(isDiskLow: boolean, idleMs: Millis, delayMs: Millis): KvorumError | undefined {
  if (isDiskLow) {
    const message =
      'the backup or snapshot transfer was cancelled: the disk is nearly full and the transfer blocks the garbage collection of compacted history; retry';
    return new KvorumError('UNAVAILABLE', message);
  }
  if (idleMs >= pinIdleMsMax) {
    const message = `the backup or snapshot transfer was cancelled: it was idle for ${pinIdleMsMax} ms while blocking the garbage collection of compacted history; retry`;
    return new KvorumError('UNAVAILABLE', message);
  }
  if (delayMs < gcDelayMsMax) return undefined;
  const message = `the backup or snapshot transfer was cancelled: transfers have blocked the garbage collection of compacted history for ${gcDelayMsMax} ms; retry`;
  return new KvorumError('UNAVAILABLE', message);
}
