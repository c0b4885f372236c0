// Notifies keep-alive streams when this node has had no leader for an election timeout. An ordinary election is over
// by then, so the node is probably cut off, and its clients still have time to renew their leases on another one.

import type { TimerHandle } from '../../../base/env.js';
import { drainedPerTickMax } from '../../context.js';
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
    if (this.isLeaderLost()) {
      callback();
      return () => undefined;
    }
    this.callbacks.add(callback);
    this.check();
    return () => {
      this.callbacks.delete(callback);
      if (this.callbacks.size > 0 || this.timer === undefined) return;
      this.context.backend.env.timers.clear(this.timer);
      this.timer = undefined;
    };
  }

  private isLeaderLost(): boolean {
    const { backend, settings } = this.context;
    return (backend.cluster()?.leaderlessMs ?? Infinity) >= settings.electionTimeoutMs;
  }

  private check(): void {
    const { backend, settings } = this.context;
    const isLost = this.isLeaderLost();
    for (const callback of isLost ? [...this.callbacks].slice(0, drainedPerTickMax) : []) {
      this.callbacks.delete(callback);
      callback();
    }
    if (this.callbacks.size === 0) return;
    this.timer ??= backend.env.timers.set(isLost ? 1 : settings.electionTimeoutMs / checksPerElectionTimeout, () => {
      this.timer = undefined;
      if (this.callbacks.size > 0) this.check();
    });
  }
}
