// npm run bench:run -- rolling-restart: restarts three nodes one at a time under a fixed rate of puts.
//
//   npm run bench:run -- rolling-restart [--rate 5000] [--rounds 3] [--keys 10000] [--settle-ms 1000]
//
// Like a StatefulSet, it sends SIGTERM, starts the node again, and waits for /readyz and then for --settle-ms.
// The load is open-loop: puts are sent on schedule even while earlier ones wait. The pause is the longest time
// without an acknowledgement. Exits with 1 if a put fails or is lost, if a pause exceeds 300 ms, or if the
// load falls below 95% of the rate.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { findFreePorts } from '../src/local/local-cluster.js';
import { connect, type KvorumClient } from '../src/client/index.js';
import {
  cleanUpAll,
  connectTo,
  currentLeader,
  onCleanup,
  startCommand,
  temporaryDirectory,
  type RunningCommand,
} from '../test/e2e/processes.js';
import { AbortWait, aWhile, until } from '../test/waiting.js';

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
  private isRunning = true;

  /** Sends puts until `stop` is called. */
  async run(client: KvorumClient): Promise<void> {
    const startedMs = performance.now();
    let tickMs = startedMs;
    for (; this.isRunning; await aWhile(2)) {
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
    }
  }

  /** Returns the stats since the last call. */
  take(): Interval {
    const { interval } = this;
    interval.pauseMs = Math.max(interval.pauseMs, performance.now() - this.lastResponseMs);
    this.interval = newInterval();
    return interval;
  }

  async stop(): Promise<void> {
    this.isRunning = false;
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
  const percentile = (part: number): string => (sorted[Math.ceil(sorted.length * part) - 1] ?? NaN).toFixed(0);
  const perSecond = Math.round((1_000 * sorted.length) / (performance.now() - startedMs));
  console.log(
    `${label.padEnd(24)} ${((performance.now() - startedMs) / 1_000).toFixed(1)} s, ${perSecond} puts/s, pause ${pauseMs.toFixed(0)} ms, ` +
      `latency p99 ${percentile(0.99)} ms, max ${percentile(1)} ms, generator stall ${stallMs.toFixed(0)} ms`,
  );
}

class SupervisedNode {
  readonly id: string;
  readonly address: string;
  private readonly directory: string;
  private command: RunningCommand | undefined;

  constructor(id: string, address: string, directory: string) {
    this.id = id;
    this.address = address;
    this.directory = directory;
  }

  /** Resolves when the node is ready. */
  async start(): Promise<void> {
    const args = ['start', '--cluster', 'cluster.json', '--node', this.id];
    const command = startCommand(args, { cwd: this.directory });
    this.command = command;
    const isReady = async (): Promise<boolean> => {
      if (command.child.exitCode !== null) throw new AbortWait(`${this.id} exited: ${command.stderr()}`);
      const response = await fetch(`http://${this.address}/readyz`);
      await response.arrayBuffer();
      return response.ok;
    };
    await until(isReady, `${this.id} to be ready`, () => command.stderr());
  }

  async stop(): Promise<void> {
    this.command?.child.kill('SIGTERM');
    const result = await this.command?.result;
    if (result?.code !== 0) throw new Error(`${this.id} did not stop gracefully: ${result?.stderr}`);
  }
}

async function startNodes(): Promise<SupervisedNode[]> {
  const directory = temporaryDirectory();
  const ports = await findFreePorts(3);
  const nodes = ports.map((port, index) => new SupervisedNode(`n${index + 1}`, `127.0.0.1:${port}`, directory));
  const members = nodes.map(({ id, address }) => ({ id, address }));
  writeFileSync(join(directory, 'cluster.json'), JSON.stringify({ members }));
  await Promise.all(nodes.map((node) => node.start()));
  return nodes;
}

async function main(): Promise<void> {
  const nodes = await startNodes();
  const endpoints = nodes.map(({ address }) => address);
  const observer = await connectTo(endpoints);
  // The writer has the default timeout, like an application's client.
  const writer = await connect({ endpoints });
  onCleanup(() => writer.close());
  const first = await writer.put('bench/marker', '');
  const load = new Load();
  void load.run(writer);
  await aWhile(warmUpMs / 2);
  load.take();
  await aWhile(warmUpMs / 2);
  print('no restart', load.take());
  const [startedMs, acknowledgedBefore] = [performance.now(), load.acknowledged];
  let pauseMs = 0;
  for (let round = 1; round <= Number(values.rounds); round++) {
    for (const node of [...nodes].reverse()) {
      const role = (await currentLeader(observer)) === node.id ? 'leader' : 'follower';
      await node.stop();
      await node.start();
      await aWhile(Number(values['settle-ms']));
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
