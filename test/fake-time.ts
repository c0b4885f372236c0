// Clocks and timers that a test drives itself.

import type { Clock, NodeTimers } from '../src/base/env.js';

/** Runs timers in the order of their deadlines, as the test advances the time. */
export class VirtualTime {
  nowMs = 0;
  private readonly tasks: { readonly atMs: number; readonly order: number; readonly run: () => void }[] = [];
  private order = 0;

  readonly clock: Clock = { nowMs: () => this.nowMs, wallMs: () => this.nowMs };
  readonly timers: NodeTimers = {
    set: (delayMs, callback) => this.after(delayMs, callback),
    clear: (handle) => {
      const at = this.tasks.findIndex((task) => task === handle);
      if (at >= 0) this.tasks.splice(at, 1);
    },
    defer: (callback) => void this.after(0, callback),
    atTickEnd: (callback) => void this.after(0, callback),
  };

  get pendingCount(): number {
    return this.tasks.length;
  }

  after(delayMs: number, run: () => void): unknown {
    const task = { atMs: this.nowMs + delayMs, order: this.order++, run };
    this.tasks.push(task);
    return task;
  }

  /** Runs timers until `isDone` or the time has passed. Returns whether it is done. */
  run(forMs: number, isDone: () => boolean = () => false): boolean {
    const untilMs = this.nowMs + forMs;
    while (!isDone()) {
      let next = -1;
      for (const [at, task] of this.tasks.entries()) {
        const best = this.tasks[next];
        const isEarlier =
          best === undefined || task.atMs < best.atMs || (task.atMs === best.atMs && task.order < best.order);
        if (isEarlier) next = at;
      }
      const [task] = next < 0 || (this.tasks[next]?.atMs ?? 0) > untilMs ? [] : this.tasks.splice(next, 1);
      if (task === undefined) {
        this.nowMs = untilMs;
        return isDone();
      }
      this.nowMs = Math.max(this.nowMs, task.atMs);
      task.run();
    }
    return true;
  }
}

/** Timers that fire only when the test says so, whatever their delay. Deferred calls run at once. */
export class ManualTimers implements NodeTimers {
  /** The timers that have neither fired nor been cleared, oldest first. */
  pending: { readonly delayMs: number; readonly callback: () => void }[] = [];

  set(delayMs: number, callback: () => void): unknown {
    const timer = { delayMs, callback };
    this.pending.push(timer);
    return timer;
  }

  clear(handle: unknown): void {
    this.pending = this.pending.filter((timer) => timer !== handle);
  }

  defer(callback: () => void): void {
    callback();
  }

  atTickEnd(callback: () => void): void {
    callback();
  }

  fireOldest(): void {
    this.pending.shift()?.callback();
  }

  fireNewest(): void {
    this.pending.pop()?.callback();
  }
}
