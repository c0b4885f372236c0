// Watches the source after the mirror's initial copy, and replicates each change to the target. Changes that
// arrive during a write are merged into the next one, which is sent early only if it is large. If the source has
// compacted changes that are still needed, the follower fails rather than skip them.

import type { Kvorum, RangeSelection, Watch, WatchBatch, WatchStatus } from '../client/index.js';
import { Backlog, type BacklogBatch } from './backlog.js';
import type { MirrorEnv } from './outages.js';

export interface FollowOptions {
  readonly source: Kvorum;
  readonly range: RangeSelection | undefined;
  /** The source revision that the target already matches. */
  readonly fromRevision: number;
  /** Stop when the target reaches this revision. `undefined` means never. */
  readonly untilRevision: number | undefined;
  readonly env: MirrorEnv;
  readonly signal: AbortSignal;
  /**
   * Advances the target to the step's revision. A step without writes updates only the mirror record
   * (record.ts).
   */
  readonly write: (step: BacklogBatch) => Promise<void>;
  /** Whether `write` may be called while earlier calls are pending. They must end in order. Default: never. */
  readonly hasCapacity?: () => boolean;
  /** Sees each batch before it is merged into a step. An exception stops the follower. */
  readonly onBatch?: (batch: WatchBatch) => void;
}

const pollMs = 200;
/**
 * While no mirrored key changes, the mirror record is advanced this often. This keeps the recorded revision
 * within the source's history, which is kept for at least a minute.
 */
const idleCheckpointMs = 10_000;

export class SourceFollower {
  private readonly options: FollowOptions;
  private readonly watch: Watch;
  private readonly backlog = new Backlog();
  /** The writes in flight, oldest first. They never reject. */
  private readonly writesInFlight: Promise<void>[] = [];
  /** The error that stopped further writes. */
  private failure: unknown;
  private mirroredRevision: number;
  private lastWriteMs: number;
  private peakLagMs = 0;
  /** The watch's position at the previous poll. */
  private watchPositionAtLastPoll = 0;

  constructor(options: FollowOptions) {
    this.options = options;
    const { source, range, fromRevision, signal, env } = options;
    this.mirroredRevision = fromRevision;
    this.lastWriteMs = env.nowMs();
    this.watch = source.watch({ ...range, startAfter: fromRevision, resync: false, signal });
  }

  /** The newest known source revision, and whether the watch is up to date. */
  get sourceStatus(): WatchStatus {
    return this.watch.status;
  }

  /** The longest time from a change's arrival to its write, since the previous call. */
  takePeakLagMs(): number {
    const nowMs = this.options.env.nowMs();
    const lagMs = Math.max(this.peakLagMs, nowMs - (this.backlog.oldestArrivalMs ?? nowMs));
    this.peakLagMs = 0;
    return lagMs;
  }

  async run(): Promise<void> {
    const { env } = this.options;
    const stopPolling = env.setInterval(pollMs, () => this.poll());
    try {
      for await (const batch of this.watch) {
        this.options.onBatch?.(batch);
        this.backlog.add(batch, env.nowMs());
        this.writeNext();
        while (this.backlog.isFull && this.isWriting) await this.writesInFlight[0];
      }
    } finally {
      stopPolling();
      // Write the buffered changes, regardless of why the watch ended.
      while (this.isWriting) await this.writesInFlight[0];
    }
    if (this.failure !== undefined) throw this.failure;
  }

  private get isWriting(): boolean {
    return this.writesInFlight.length > 0;
  }

  private writeNext(): void {
    while (this.failure === undefined) {
      if (this.isWriting && !(this.backlog.hasLargeStep && this.options.hasCapacity?.() === true)) return;
      const step = this.backlog.take();
      if (step === undefined) return;
      this.write(step);
    }
  }

  private write(step: BacklogBatch): void {
    const { env, write, untilRevision } = this.options;
    const done = (): void => {
      void this.writesInFlight.shift();
      this.mirroredRevision = step.revision;
      this.lastWriteMs = env.nowMs();
      this.peakLagMs = Math.max(this.peakLagMs, this.lastWriteMs - step.arrivedMs);
      if (untilRevision !== undefined && this.mirroredRevision >= untilRevision) this.watch.close();
      this.writeNext();
    };
    const failed = (error: unknown): void => {
      void this.writesInFlight.shift();
      this.failure ??= error;
      this.watch.close();
    };
    this.writesInFlight.push(write(step).then(done, failed));
  }

  /** Advances the mirror record when the source's revision has grown but no mirrored key has changed. */
  private poll(): void {
    // Use the position from the previous poll. The current position may include a batch that the watch is
    // still delivering, and that is not yet in the backlog.
    const revision = this.watchPositionAtLastPoll;
    const { revision: position = 0, sub } = this.watch.position ?? {};
    this.watchPositionAtLastPoll = sub === undefined ? position : position - 1;
    const { env, untilRevision } = this.options;
    const isIdle = !this.isWriting && this.backlog.isEmpty && this.failure === undefined;
    if (!isIdle || revision <= this.mirroredRevision) return;
    const nowMs = env.nowMs();
    const isEnd = untilRevision !== undefined && revision >= untilRevision;
    if (isEnd || nowMs - this.lastWriteMs >= idleCheckpointMs) this.write({ revision, writes: [], arrivedMs: nowMs });
  }
}
