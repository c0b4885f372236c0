// Keeps the view of an interrupted snapshot open, so that no compacted history is removed before the transfer resumes.
// The receiver would otherwise have to discard what it has. Like any view, it expires if it delays that removal for
// too long or the disk is nearly full (replica/history-pins.ts).

import type { Clock, Millis, NodeId, TimerHandle, Timers } from '../../base/env.js';
import type { StoreView } from '../../kv/store.js';

/** How long both sides wait for an interrupted transfer to resume. */
export const resumeTimeoutMs: Millis = 600_000;
const checkIntervalMs: Millis = 1_000;

export interface InterruptedTransfer {
  readonly view: StoreView;
  /** The applied index of the view. */
  readonly index: number;
  /** The `historyId` of the transfer's offer. */
  readonly historyId: number;
}

export interface ResumePinsOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  /** Whether the peer is a member that has not reached this index. */
  isPeerBehind(peer: NodeId, index: number): boolean;
}

export class ResumePins {
  private readonly options: ResumePinsOptions;
  private readonly pinByPeer = new Map<NodeId, InterruptedTransfer & { readonly untilMs: Millis }>();
  private timer: TimerHandle | undefined;

  constructor(options: ResumePinsOptions) {
    this.options = options;
  }

  get hasPins(): boolean {
    return [...this.pinByPeer.values()].some(({ view }) => view.hasEnded !== true);
  }

  /** Takes over the view, and closes any earlier one of the peer. */
  add(peer: NodeId, transfer: InterruptedTransfer): void {
    this.release(peer);
    this.pinByPeer.set(peer, { ...transfer, untilMs: this.options.clock.nowMs() + resumeTimeoutMs });
    this.armTimer();
  }

  /** The id of the peer's interrupted transfer, if no history can have been removed since. */
  historyIdFor(peer: NodeId): number | undefined {
    const pin = this.pinByPeer.get(peer);
    return pin?.view.hasEnded === true ? undefined : pin?.historyId;
  }

  release(peer: NodeId): void {
    this.pinByPeer.get(peer)?.view.close();
    this.pinByPeer.delete(peer);
  }

  releaseAll(): void {
    for (const peer of this.pinByPeer.keys()) this.release(peer);
    if (this.timer !== undefined) this.options.timers.clear(this.timer);
    this.timer = undefined;
  }

  private armTimer(): void {
    this.timer ??= this.options.timers.set(checkIntervalMs, () => {
      this.timer = undefined;
      for (const [peer, { index, untilMs }] of this.pinByPeer) {
        if (this.options.clock.nowMs() >= untilMs || !this.options.isPeerBehind(peer, index)) this.release(peer);
      }
      if (this.pinByPeer.size > 0) this.armTimer();
    });
  }
}
