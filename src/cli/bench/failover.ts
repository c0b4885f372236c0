// `kvorum bench --failover`: measures how long writes stall when the leader is killed or stopped gracefully.

import { setTimeout as sleep } from 'node:timers/promises';
import { KvorumError, type KvorumClient } from '../../client/index.js';
import { benchKey } from './keys.js';
import type { LocalCluster } from '../../local/local-cluster.js';

export interface FailoverOptions {
  /** Number of closed-loop writers, at least 1. */
  readonly writers: number;
  readonly rounds: number;
  readonly keys: number;
  readonly valueBytes: number;
}

export interface FailoverResult {
  readonly round: number;
  /** `kill`: SIGKILL to the leader. `handOver`: SIGTERM to the leader. */
  readonly event: 'kill' | 'handOver';
  readonly leader: string;
  /** Longest time between two acknowledgements, of any writer, that ended after the event. */
  readonly longestGapMs: number;
  /** Longest latency of a single write that was acknowledged after the event. */
  readonly longestWriteMs: number;
  readonly failedWrites: number;
}

/** How long writes run before and after the event. */
const writeBeforeAndAfterMs = 2_000;
const recoverTimeoutMs = 60_000;

/**
 * Alternately kills and stops the leader under write load, `rounds` times each, and restarts it each time.
 */
export async function runFailover(
  cluster: LocalCluster,
  connections: readonly KvorumClient[],
  options: FailoverOptions,
  report: (line: string) => void,
): Promise<FailoverResult[]> {
  const results: FailoverResult[] = [];
  for (let round = 1; round <= options.rounds; round++) {
    for (const event of ['kill', 'handOver'] as const) {
      const observer = connections[0];
      if (observer === undefined) return results;
      const leader = await waitUntilHealthy(cluster, observer);
      const signal = event === 'kill' ? 'SIGKILL' : 'SIGTERM';
      report(`round ${round} of ${options.rounds}: ${signal} to the leader ${leader}`);
      const writers = new FailoverWriters(connections, options);
      await sleep(writeBeforeAndAfterMs);
      writers.startMeasuring();
      cluster.signal(leader, signal);
      await sleep(writeBeforeAndAfterMs);
      const stats = await writers.stop();
      results.push({ round, event, leader, ...stats });
      await cluster.waitForExit(leader);
      cluster.start(leader);
    }
  }
  return results;
}

/** Closed-loop writers that record their acknowledgement times. Everything before `startMeasuring` is warm-up. */
class FailoverWriters {
  private isRunning = true;
  private isMeasuring = false;
  private lastResponseAtMs = performance.now();
  private longestGapMs = 0;
  private longestWriteMs = 0;
  private failedWriteCount = 0;
  private nextWriteNumber = 0;
  private readonly writerLoops: Promise<void>[] = [];

  constructor(connections: readonly KvorumClient[], options: FailoverOptions) {
    const value = 'x'.repeat(options.valueBytes);
    for (let index = 0; index < options.writers; index++) {
      const client = connections[index % connections.length];
      if (client !== undefined) this.writerLoops.push(this.runWriteLoop(client, options.keys, value));
    }
  }

  startMeasuring(): void {
    this.isMeasuring = true;
  }

  /** Waits for the writes in flight, and returns the stats since `startMeasuring`. */
  async stop(): Promise<{ longestGapMs: number; longestWriteMs: number; failedWrites: number }> {
    this.isRunning = false;
    await Promise.all(this.writerLoops);
    const { longestGapMs, longestWriteMs, failedWriteCount } = this;
    return { longestGapMs, longestWriteMs, failedWrites: failedWriteCount };
  }

  private async runWriteLoop(client: KvorumClient, keys: number, value: string): Promise<void> {
    while (this.isRunning) {
      const sentAt = performance.now();
      try {
        await client.put(benchKey(this.nextWriteNumber++ % keys), value, { timeoutMs: 30_000 });
      } catch (error) {
        if (!KvorumError.is(error)) throw error;
        this.failedWriteCount += 1;
        await sleep(10);
        continue;
      }
      const now = performance.now();
      if (this.isMeasuring) {
        this.longestGapMs = Math.max(this.longestGapMs, now - this.lastResponseAtMs);
        this.longestWriteMs = Math.max(this.longestWriteMs, now - sentAt);
      }
      this.lastResponseAtMs = now;
    }
  }
}

/**
 * Waits until every node runs, is reachable and has applied what the leader had committed; returns the
 * leader.
 */
export async function waitUntilHealthy(
  cluster: LocalCluster,
  client: KvorumClient,
  timeoutMs = recoverTimeoutMs,
): Promise<string> {
  const giveUpAt = performance.now() + timeoutMs;
  let message = 'no status yet';
  while (performance.now() < giveUpAt) {
    try {
      const { nodes } = await client.status({ timeoutMs: 5_000 });
      const leader = nodes.find((node) => node.reachable && node.role === 'leader');
      const behind = nodes.filter(
        (node) => !node.reachable || (node.appliedIndex ?? 0) < (leader?.commitIndex ?? Number.MAX_SAFE_INTEGER),
      );
      if (leader !== undefined && behind.length === 0 && nodes.length === cluster.nodes.length) return leader.id;
      message = leader === undefined ? 'no leader' : `not caught up: ${behind.map((node) => node.id).join(', ')}`;
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      message = error.message;
    }
    await sleep(100);
  }
  throw new KvorumError('UNAVAILABLE', `the cluster is not healthy after ${timeoutMs} ms: ${message}`);
}
