// npm run bench:run -- rolling-restart: restarts three nodes one at a time under a fixed rate of puts.
//
//   npm run bench:run -- rolling-restart [--rate 5000] [--rounds 3] [--keys 10000] [--settle-ms 1000]
//
// Like a StatefulSet, it sends SIGTERM, starts the node again, and waits for /readyz and then for --settle-ms.
// The load is open-loop: puts are sent on schedule even while earlier ones wait. The pause is the longest time
// without an acknowledgement. Exits with 1 if a put fails or is lost, if a pause exceeds 300 ms, or if the
// load falls below 95% of the rate.

import { parseArgs } from 'node:util';
import type { LocalNode } from '../../src/cli/local-cluster.js';
import { connect, type KvorumClient } from '../../src/client/index.js';
import { cleanUpAll, currentLeader, onCleanup, startCluster, type TestCluster } from '../e2e/processes.js';
import { AbortWait, aWhile, until } from '../waiting.js';

const { values } = parseArgs({
  options: {
    rate: { type: 'string', default: '5000' },
    rounds: { type: 'string', default: '3' },
    keys: { type: 'string', default: '10000' },
    'settle-ms': { type: 'string', default: '1000' },
  },
});
const rate = Number(values.rate);
const pauseMsMax = 300;
const warmUpMs = 4_000;
const value = 'x'.repeat(256);

interface Interval {
  readonly startedMs: number;
  readonly latenciesMs: number[];
  pauseMs: number;
  /** The longest time for which the load generator itself did not run. */
  stallMs: number;
}

const newInterval = (): Interval => ({
  startedMs: performance.now(),
  latenciesMs: [],
  pauseMs: 0,
  stallMs: 0,
});

class Load {
  readonly failures: unknown[] = [];
  sent = 0;
  acknowledged = 0;
  private interval = newInterval();
  private lastResponseMs = performance.now();
  private readonly timer: NodeJS.Timeout;

  constructor(client: KvorumClient) {
    const startedMs = performance.now();
    let tickMs = startedMs;
    this.timer = setInterval(() => {
      this.interval.stallMs = Math.max(this.interval.stallMs, performance.now() - tickMs);
      tickMs = performance.now();
      const due = Math.floor(((performance.now() - startedMs) * rate) / 1_000);
      for (; this.sent < due; this.sent++) {
        const dueMs = startedMs + (this.sent * 1_000) / rate;
        client.put(`bench/${this.sent % Number(values.keys)}`, value).then(
          () => this.record(dueMs),
          (error: unknown) => this.failures.push(error),
        );
      }
    }, 2);
  }

  /** Returns the stats since the last call. */
  take(): Interval {
    const { interval } = this;
    interval.pauseMs = Math.max(interval.pauseMs, performance.now() - this.lastResponseMs);
    this.interval = newInterval();
    return interval;
  }

  async stop(): Promise<void> {
    clearInterval(this.timer);
    await until(() => this.acknowledged + this.failures.length === this.sent, 'the last responses');
  }

  private record(dueMs: number): void {
    const nowMs = performance.now();
    this.acknowledged++;
    this.interval.latenciesMs.push(nowMs - dueMs);
    this.interval.pauseMs = Math.max(this.interval.pauseMs, nowMs - this.lastResponseMs);
    this.lastResponseMs = nowMs;
  }
}

function print(label: string, { startedMs, latenciesMs, pauseMs, stallMs }: Interval): void {
  const sorted = latenciesMs.sort((a, b) => a - b);
  const percentile = (part: number): string =>
    (sorted[Math.ceil(sorted.length * part) - 1] ?? NaN).toFixed(0);
  const perSecond = Math.round((1_000 * sorted.length) / (performance.now() - startedMs));
  console.log(
    `${label.padEnd(24)} ${perSecond} puts/s, pause ${pauseMs.toFixed(0)} ms, ` +
      `latency p99 ${percentile(0.99)} ms, max ${percentile(1)} ms, generator stall ${stallMs.toFixed(0)} ms`,
  );
}

async function restart({ cluster }: TestCluster, { id, address }: LocalNode): Promise<void> {
  await cluster.stop(id);
  cluster.start(id);
  await until(async () => {
    if (!cluster.isRunning(id)) throw new AbortWait(`${id} exited after its restart`);
    const response = await fetch(`http://${address}/readyz`);
    await response.arrayBuffer();
    return response.ok;
  }, `${id} to be ready`);
  await aWhile(Number(values['settle-ms']));
}

async function main(): Promise<void> {
  const running = await startCluster();
  // The writer has the default timeout, like an application's client.
  const writer = await connect({ endpoints: running.cluster.endpoints });
  onCleanup(() => writer.close());
  const first = await writer.put('bench/marker', '');
  // The first call of `fetch` loads its implementation, which would stall the load.
  await (await fetch(`http://${running.cluster.endpoints[0]}/livez`)).arrayBuffer();
  const load = new Load(writer);
  await aWhile(warmUpMs / 2);
  load.take();
  await aWhile(warmUpMs / 2);
  print('no restart', load.take());
  const [startedMs, acknowledgedBefore] = [performance.now(), load.acknowledged];
  let pauseMs = 0;
  for (let round = 1; round <= Number(values.rounds); round++) {
    for (const node of [...running.cluster.nodes].reverse()) {
      const role = (await currentLeader(running.client)) === node.id ? 'leader' : 'follower';
      await restart(running, node);
      const interval = load.take();
      pauseMs = Math.max(pauseMs, interval.pauseMs);
      print(`round ${round}, ${node.id} (${role})`, interval);
    }
  }
  const perSecond = (1_000 * (load.acknowledged - acknowledgedBefore)) / (performance.now() - startedMs);
  await load.stop();
  const applied = (await writer.put('bench/marker', '')).revision - first.revision - 1;
  console.log(
    `${load.sent} puts at ${Math.round(perSecond)}/s: ${load.failures.length} failed, ${applied} applied; ` +
      `longest pause ${pauseMs.toFixed(0)} ms (limit ${pauseMsMax} ms)`,
  );
  if (load.failures.length > 0) console.log('first failure:', load.failures[0]);
  const isComplete = load.failures.length === 0 && applied === load.sent;
  if (!isComplete || pauseMs > pauseMsMax || perSecond < 0.95 * rate) process.exitCode = 1;
}

try {
  await main();
} finally {
  await cleanUpAll();
}
