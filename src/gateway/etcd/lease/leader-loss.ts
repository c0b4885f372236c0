// Notifies keep-alive streams when this node has had no leader for an election timeout. An ordinary election is over
// by then, so the node is probably cut off, and its clients still have time to renew their leases on another one.

import type { TimerHandle } from '../../../base/env.js';
import type { EtcdContext } from '../context.js';

const checksPerElectionTimeout = 10;

export class LeaderLossMonitor {
  private readonly context: EtcdContext;
  private readonly callbacks = new Set<() => void>();
  private timer: TimerHandle | undefined;

  constructor(context: EtcdContext) {
    this.context = context;
  }

  /** Calls back once, and at once if the leader is already lost. Returns a function that cancels this. */
  onLoss(callback: () => void): () => void {
    this.callbacks.add(callback);
    this.check();
    return () => {
      this.callbacks.delete(callback);
      if (this.callbacks.size > 0 || this.timer === undefined) return;
      this.context.backend.env.timers.clear(this.timer);
      this.timer = undefined;
    };
  }

  private check(): void {
    const { backend, settings } = this.context;
    if ((backend.cluster()?.leaderlessMs ?? Infinity) >= settings.electionTimeoutMs) {
      for (const callback of this.callbacks) callback();
      this.callbacks.clear();
      return;
    }
    this.timer ??= backend.env.timers.set(settings.electionTimeoutMs / checksPerElectionTimeout, () => {
      this.timer = undefined;
      if (this.callbacks.size > 0) this.check();
    });
  }
}
