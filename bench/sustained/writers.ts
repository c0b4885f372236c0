// Runs the writers of a workload in closed loops, and counts what they complete.

import { setTimeout as sleep } from 'node:timers/promises';
import type { RunningWorkload } from './workloads.js';

export class Writers {
  operationCount = 0;
  failureCount = 0;
  firstError: unknown;
  private latenciesMs: number[] = [];
  private isStopped = false;

  constructor(workload: RunningWorkload) {
    for (let writer = 0; writer < workload.writers; writer++) void this.run(workload, writer);
  }

  /** The latencies since the previous call. */
  takeLatencies(): { readonly p99Ms: number; readonly maxMs: number } {
    const sorted = Float64Array.from(this.latenciesMs).sort();
    this.latenciesMs = [];
    return { p99Ms: sorted[Math.floor(0.99 * sorted.length)] ?? NaN, maxMs: sorted.at(-1) ?? NaN };
  }

  stop(): void {
    this.isStopped = true;
  }

  private async run(workload: RunningWorkload, writer: number): Promise<void> {
    while (!this.isStopped) {
      const startedMs = performance.now();
      try {
        const count = await workload.step(writer);
        this.operationCount += count;
        this.latenciesMs.push(performance.now() - startedMs);
      } catch (error) {
        this.failureCount++;
        this.firstError ??= error;
        await sleep(100);
      }
    }
  }
}
