// Flushes the applied state to the store, off the response path. One batch is written at a time, and each
// ends with the record that holds the applied index, so the store always holds exactly the state at its
// applied index. A failed batch stops the node, because the store's contents are then unknown.
//
// Between flushes the writer removes compacted history in small batches, and pauses so that views can be
// captured. A view is the store as of one applied index, which a backup or an outgoing snapshot reads.
// Nothing is removed while a view is open. Removal also pauses while the store frees the space of earlier removals.

import { assert } from '../../base/assert.js';
import type { DoneCallback, Millis, NodeEnv, TimerHandle } from '../../base/env.js';
import type { ViewTable } from '../../kv/pinned-view.js';
import type { StoreOperation, StoreView } from '../../kv/store.js';
import type { LogIndex } from '../../raft/types.js';
import { flushBacklogFactor, type NodeConfig } from '../config/node-config.js';
import type { GcLag, GcObstacle } from '../space/core/io.js';
import type { ReplicaContext } from './context.js';
import { HistoryPins } from './history-pins.js';

/** After a GC batch, pause twice as long as it took, and at least `gcPauseMsMin`. */
const gcPauseToWorkRatio = 2;
const gcPauseMsMin: Millis = 5;
/**
 * After the last view has closed, the removal of compacted history has priority over new views for at most
 * this long. Otherwise back-to-back backups would starve the removal.
 */
export const gcPriorityWindowMs: Millis = 3_000;

export interface StoreWriterContext extends Pick<ReplicaContext, 'stateMachine' | 'store' | 'fail'> {
  readonly env: Pick<NodeEnv, 'clock' | 'timers'>;
  readonly config: { readonly store: Omit<NodeConfig['store'], 'quotaBytes' | 'quotaWarningPercent'> };
}

/** What the writer needs of its replica. */
export interface StoreWriterHost {
  /** Whether no entry is partly applied, so that the memtable holds the state at an applied index. */
  mayFreezeMemtable(): boolean;
  /** Called after each batch, so that a waiting applier can resume. */
  onProgress(): void;
  /** Whether compacted history may be removed from the store now. */
  mayCollectGarbage(): boolean;
  /** Default: `none`. */
  gcLag?(): GcLag;
}

export class StoreWriter {
  private readonly context: StoreWriterContext;
  private readonly host: StoreWriterHost;
  private readonly pins: HistoryPins;
  /** A batch or the capture of a view is in progress. */
  private isWriting = false;
  private timer: TimerHandle | undefined;
  private isHalted = false;
  private isDraining = false;
  private drainCallback: (() => void) | undefined;
  /** A GC batch is prepared and waits for the current batch to finish. */
  private isGcBatchReady = false;
  private isPreparingGcBatch = false;
  private gcPriorityUntilMs: Millis = 0;
  private gcTimer: TimerHandle | undefined;
  private gcStartedMs: Millis = 0;
  /** Flush without delay until the store holds this index. */
  private flushThroughIndex: LogIndex = 0;

  constructor(context: StoreWriterContext, host: StoreWriterHost) {
    this.context = context;
    this.host = host;
    const { store, env } = context;
    this.pins = new HistoryPins(store, env.clock, () => {
      this.gcPriorityUntilMs = env.clock.nowMs() + gcPriorityWindowMs;
    });
  }

  /** Whether applying must wait for the store to catch up. */
  get mustPauseApplying(): boolean {
    const { stateMachine, config } = this.context;
    return this.isWriting && stateMachine.activeMemtableBytes > flushBacklogFactor * config.store.groupBytesMax;
  }

  /** `undefined` if nothing keeps the removal from proceeding. */
  get gcObstacle(): GcObstacle | undefined {
    if (this.pins.isPinned || !this.mayCollectGarbage) return 'view';
    // A waiting view will block GC, so GC must use the rest of its priority window now.
    return this.context.store.delaysDeletions?.() === true && !this.pins.hasViewRequests ? 'reclaiming' : undefined;
  }

  /** A slice that has begun must end, because views wait for that. */
  private get mayCollectGarbage(): boolean {
    return this.context.stateMachine.gc.isMidSlice || this.host.mayCollectGarbage();
  }

  /**
   * Whether the store lags the applied index. Entries without effects count too, so that an idle node's store
   * catches up.
   */
  private get lagsAppliedIndex(): boolean {
    const { appliedIndex, durableAppliedIndex } = this.context.stateMachine;
    return durableAppliedIndex < appliedIndex;
  }

  /**
   * Called after applying. Flushes now if the memtable is large enough, and otherwise when the interval ends.
   */
  onEntriesApplied(): void {
    if (this.isHalted || this.isWriting) return;
    const { stateMachine, config, env } = this.context;
    const isUrgent = stateMachine.durableAppliedIndex < this.flushThroughIndex;
    if (isUrgent || stateMachine.activeMemtableBytes >= config.store.groupBytesMax) this.write();
    else this.timer ??= env.timers.set(config.store.groupIntervalMs, () => this.onInterval());
  }

  /** Flushes everything applied so far without waiting for the interval. */
  flushSoon(): void {
    this.flushThroughIndex = this.context.stateMachine.appliedIndex;
    this.onEntriesApplied();
  }

  /**
   * Opens a view that contains at least what is durable now, including the tables with these key prefixes.
   * Its first read waits for a pause between two batches.
   */
  openView(tables: readonly ViewTable[]): StoreView {
    const view = this.pins.requestView(tables);
    this.runMaintenance();
    return view;
  }

  /**
   * Expires the views that delay the removal of compacted history, if they have done so for too long or the
   * disk is nearly full. Called once per heartbeat.
   */
  checkPins(mustRelease: boolean): void {
    if (this.isGcPending) this.pins.expireOverdue(mustRelease);
  }

  /** Flushes everything applied so far, then calls `done`. Called once, when the node closes. */
  drain(done: () => void): void {
    this.isDraining = true;
    this.drainCallback = done;
    this.finishGc();
    if (!this.isWriting) this.write();
  }

  halt(): void {
    this.isHalted = true;
    this.clearTimer();
    this.finishGc();
  }

  /** Starts the work that is due between flushes: capturing a view, or removing compacted history. */
  runMaintenance(): void {
    const { env, stateMachine } = this.context;
    if (!this.isWriting) this.tryStartMaintenance();
    if (this.isStopping || this.gcTimer !== undefined || !stateMachine.gc.isCollectionDue) return;
    if (this.gcObstacle !== undefined) return;
    this.gcStartedMs = env.clock.nowMs();
    this.isPreparingGcBatch = true;
    stateMachine.gc.readSlice((error) => {
      this.isPreparingGcBatch = false;
      if (this.isStopping) return;
      if (error !== undefined) {
        this.context.fail(error);
        return;
      }
      this.isGcBatchReady = true;
      if (!this.isWriting) this.tryStartMaintenance();
    });
  }

  private get isGcPending(): boolean {
    return this.isPreparingGcBatch || this.isGcBatchReady || this.context.stateMachine.gc.isCollectionDue;
  }

  private get hasGcPriority(): boolean {
    // Two views with the same stored progress must have the same history (snapshots/outgoing.ts).
    if (this.context.stateMachine.gc.isMidSlice) return true;
    const isWithinPriority = this.context.env.clock.nowMs() < this.gcPriorityUntilMs;
    return isWithinPriority && !this.pins.isPinned && this.isGcPending && this.host.mayCollectGarbage();
  }

  /** Returns false if there is nothing to start. Requires that no batch is in progress. */
  private tryStartMaintenance(): boolean {
    if (this.isStopping) return false;
    if (this.isGcBatchReady && !this.pins.isPinned) this.writeGcBatch();
    else if (this.pins.hasViewRequests && !this.hasGcPriority) this.captureView();
    else return false;
    return true;
  }

  /** Batches that overlap could reach the store out of order, and a view must lie between two batches. */
  private beginWrite(): void {
    assert(!this.isWriting, 'a batch or view is started while another is in progress');
    this.isWriting = true;
  }

  private captureView(): void {
    this.beginWrite();
    this.pins.pinNextView(() => {
      this.isWriting = false;
      if (!this.isHalted) this.onBatchWritten();
    });
  }

  /** No optional work starts once this is true. */
  private get isStopping(): boolean {
    return this.isHalted || this.isDraining;
  }

  private onInterval(): void {
    this.timer = undefined;
    // If an entry is partly applied or a batch is in progress, the flush stays due until that has ended.
    this.flushThroughIndex = this.context.stateMachine.appliedIndex;
    if (!this.isHalted && !this.isWriting) this.write();
  }

  private write(): void {
    this.clearTimer();
    // `onEntriesApplied` is called again when the entry is fully applied.
    if (!this.host.mayFreezeMemtable()) return;
    const operations = this.context.stateMachine.freeze();
    if (operations === undefined) {
      this.onDrained();
      return;
    }
    this.beginWrite();
    this.writeBatch(operations, (error) => {
      this.isWriting = false;
      if (this.isHalted) return;
      if (error !== undefined) {
        this.context.fail(error);
        return;
      }
      this.context.stateMachine.onFlushCompleted();
      this.onBatchWritten();
    });
  }

  private writeGcBatch(): void {
    const { stateMachine, env } = this.context;
    this.isGcBatchReady = false;
    this.beginWrite();
    this.writeBatch(stateMachine.gc.takeDeletions(), (error) => {
      this.isWriting = false;
      if (this.isHalted) return;
      if (error !== undefined) {
        this.context.fail(error);
        return;
      }
      stateMachine.gc.onBatchWritten();
      // Use the shortest pause while a view waits for the GC batch, or while writes produce garbage faster than
      // it is removed. The store would otherwise grow without bound under a full write load.
      const isBehind = stateMachine.gc.hasGarbage && (this.host.gcLag?.() ?? 'none') !== 'none';
      const isUrgent = this.pins.hasViewRequests || isBehind;
      const pauseMs = isUrgent ? 0 : gcPauseToWorkRatio * (env.clock.nowMs() - this.gcStartedMs);
      if (!this.isStopping) {
        this.gcTimer = env.timers.set(Math.max(pauseMs, gcPauseMsMin), () => {
          this.gcTimer = undefined;
          this.runMaintenance();
        });
      }
      this.onBatchWritten();
    });
  }

  /** A flush is urgent too, because the next GC batch waits for it. */
  private writeBatch(operations: Iterable<StoreOperation>, done: DoneCallback): void {
    this.context.store.writeBatch(operations, done, this.host.gcLag?.() === 'urgent');
  }

  /** Starts the next piece of work after a batch has finished. */
  private onBatchWritten(): void {
    if (this.isDraining) this.write();
    else if (!this.tryStartMaintenance() && this.lagsAppliedIndex) this.onEntriesApplied();
    this.host.onProgress();
  }

  private finishGc(): void {
    this.isGcBatchReady = false;
    if (this.gcTimer !== undefined) this.context.env.timers.clear(this.gcTimer);
    this.gcTimer = undefined;
  }

  private onDrained(): void {
    const done = this.drainCallback;
    this.drainCallback = undefined;
    done?.();
  }

  private clearTimer(): void {
    if (this.timer !== undefined) this.context.env.timers.clear(this.timer);
    this.timer = undefined;
  }
}
