// npm run bench:run -- watches: measures the cost and latency of watches, on this machine.
//
//   npm run bench:run -- watches [distinct] [idle] [shared] [behind] [range] [--seconds 10] [--events
// 1000000]
//
// distinct: 1,000 watches on distinct prefixes, at 5,000 writes per second.
// idle: the effect of 10,000 idle watches on memory and put rate.
// shared: 1,000 watches on one prefix, over 20 connections in two processes, at 100 and 300 writes per
// second.
// behind: a watch that starts a million events in the past.
// range: a range of a million keys.
//
// Nodes, watchers and writers run in separate processes.

import { fork, type ChildProcess } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { measureMemory, CpuMeter, findLocalProcesses, type NodeProcess } from '../src/cli/bench/processes.js';
import type { KvorumClient, WatchOptions } from '../src/client/index.js';
import { cleanUpAll, onCleanup, startCluster } from '../test/e2e/processes.js';
import { aWhile } from '../test/waiting.js';
import { nowMicroseconds, type WatchClients, type WatchStats } from './watch-clients.js';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seconds: { type: 'string', default: '10' },
    events: { type: 'string', default: '1000000' },
  },
});
const seconds = Number(values.seconds);
const eventCount = Number(values.events);
const mebibyte = 1_048_576;

interface Bench {
  readonly endpoints: readonly string[];
  readonly writer: KvorumClient;
  readonly nodes: readonly NodeProcess[];
}

const stamped = (bytes = 64): string => `${nowMicroseconds()}`.padStart(16, '0').padEnd(bytes, '.');

/** The child processes that hold the watches. */
class Watchers {
  private readonly children: readonly ChildProcess[];

  private constructor(children: readonly ChildProcess[]) {
    this.children = children;
  }

  static async start(all: readonly WatchClients[]): Promise<Watchers> {
    const watchers = await Watchers.load(all);
    await watchers.begin();
    return watchers;
  }

  /**
   * Starts the processes ahead of the measurement, because loading their TypeScript takes seconds of CPU
   * time.
   */
  static async load(all: readonly WatchClients[]): Promise<Watchers> {
    const path = fileURLToPath(new URL('watch-clients.ts', import.meta.url));
    const children = all.map((clients) => fork(path, [JSON.stringify(clients)], { execArgv: process.execArgv }));
    for (const child of children) onCleanup(() => child.kill('SIGKILL'));
    await Promise.all(children.map((child) => responseOf(child)));
    return new Watchers(children);
  }

  async begin(): Promise<void> {
    await this.request('begin');
  }

  async stats(): Promise<readonly WatchStats[]> {
    return (await this.request('figures')) as WatchStats[];
  }

  private request(what: string): Promise<unknown[]> {
    const responses = this.children.map((child) => responseOf(child));
    for (const child of this.children) child.send(what);
    return Promise.all(responses);
  }

  end(): void {
    for (const child of this.children) child.disconnect();
  }
}

function responseOf(child: ChildProcess): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const failed = (code: number | null): void => reject(new Error(`a process of watches ended with ${code}`));
    child.once('exit', failed);
    child.once('message', (response) => {
      child.off('exit', failed);
      resolve(response);
    });
  });
}

/** Writes at a fixed rate regardless of latency. Returns the number of writes. */
async function writeAt(rate: number, keyOf: (at: number) => string, { writer }: Bench): Promise<number> {
  const startedMs = performance.now();
  const writes: Promise<unknown>[] = [];
  for (let written = 0; ;) {
    const elapsedMs = performance.now() - startedMs;
    if (elapsedMs >= seconds * 1_000) {
      await Promise.all(writes);
      return written;
    }
    for (; written < (elapsedMs * rate) / 1_000; written++) writes.push(writer.put(keyOf(written), stamped()));
    await aWhile(5);
  }
}

/**
 * Saturates the cluster with puts from the given number of clients. Returns the rate and the cost per put.
 */
async function putRate(
  clients: number,
  bench: Bench,
  until: Promise<unknown> = aWhile(seconds * 1_000),
): Promise<[number, number]> {
  const meter = new CpuMeter(bench.nodes);
  const startedMs = performance.now();
  let [written, isOver] = [0, false];
  const one = async (client: number): Promise<void> => {
    while (!isOver) await bench.writer.put(`load/${client}/${written++ % 1_000}`, stamped());
  };
  const end = until.finally(() => (isOver = true));
  await Promise.all([end, ...Array.from({ length: clients }, (_, client) => one(client))]);
  return [(1_000 * written) / (performance.now() - startedMs), meter.read(written).processorMicroseconds];
}

async function distinct(bench: Bench): Promise<void> {
  const watches: WatchOptions[] = Array.from({ length: 1_000 }, (_, at) => ({ prefix: `w/${at}/` }));
  const watchers = await Watchers.start([{ endpoints: bench.endpoints, connections: 1, watches }]);
  const keyOf = (at: number): string => `w/${(at * 7) % 1_000}/${at % 50}`;
  await follow('1,000 watches of a prefix each', 5_000, keyOf, 1, watchers, bench);
  watchers.end();
}

async function shared(bench: Bench): Promise<void> {
  const watches: WatchOptions[] = Array.from({ length: 50 }, () => ({ prefix: 's/' }));
  const clients = { endpoints: bench.endpoints, connections: 10, watches };
  const watchers = await Watchers.start([clients, clients]);
  for (const rate of [100, 300]) {
    await follow('1,000 watches of one prefix', rate, (at) => `s/${at % 100}`, 1_000, watchers, bench);
  }
  watchers.end();
}

/**
 * Writes at a fixed rate and prints how the watches kept up. `each` is the number of watches that receive a
 * write.
 */
async function follow(
  what: string,
  rate: number,
  keyOf: (at: number) => string,
  each: number,
  watchers: Watchers,
  bench: Bench,
): Promise<void> {
  // Warm up the JIT.
  await writeAt(rate, keyOf, bench);
  await aWhile(1_000);
  await watchers.stats();
  const meter = new CpuMeter(bench.nodes);
  const written = await writeAt(rate, keyOf, bench);
  await aWhile(1_000);
  await report(`${what}, ${Math.round(written / seconds)} writes/s`, written * each, watchers, meter);
}

/** Prints what the watches received since the previous report. */
async function report(what: string, expected: number, watchers: Watchers, meter: CpuMeter): Promise<void> {
  const stats = await watchers.stats();
  const events = stats.reduce((sum, one) => sum + one.events, 0);
  const [p50Ms, p99Ms, maxMs] = (['p50Ms', 'p99Ms', 'maxMs'] as const).map((name) =>
    Math.max(...stats.map((one) => one[name])).toFixed(1),
  );
  const cost = stats.reduce((sum, one) => sum + one.processorMicroseconds, 0) / events;
  const nodeCost = meter.read(events).processorMicrosecondsOf;
  const ofNodes = Object.entries(nodeCost).flatMap(([id, one]) => (id === 'bench' ? [] : [one.toFixed(1)]));
  console.log(
    `${what}: ${events} of ${expected} events; p50 ${p50Ms} ms, p99 ${p99Ms} ms, max ${maxMs} ms; ` +
      `processor time per event ${cost.toFixed(1)} µs at the watches, ${ofNodes.join(', ')} µs at the nodes`,
  );
}

async function idle(bench: Bench): Promise<void> {
  await putRate(64, bench);
  const before = await putRate(64, bench);
  const rssBefore = measureMemory(bench.nodes);
  const watches: WatchOptions[] = Array.from({ length: 1_000 }, (_, at) => ({ prefix: `idle/${at}/` }));
  const watchers = await Watchers.start([{ endpoints: bench.endpoints, connections: 10, watches }]);
  await aWhile(3_000);
  const grownBytes = measureMemory(bench.nodes).map(
    ({ rssAnonBytes }, at) => rssAnonBytes - (rssBefore[at]?.rssAnonBytes ?? 0),
  );
  const during = await putRate(64, bench);
  watchers.end();
  await aWhile(2_000);
  const after = await putRate(64, bench);
  const shown = ([rate, cost]: readonly [number, number]): string => `${Math.round(rate)}/s at ${cost} µs`;
  const grown = grownBytes.map((bytes) => Math.round(bytes / mebibyte)).join(', ');
  console.log(
    `10,000 idle watches: nodes grow by ${grown} MiB; ` +
      `puts ${shown(before)} before, ${shown(during)} during, ${shown(after)} after`,
  );
}

async function behind(bench: Bench): Promise<void> {
  const startRevision = (await bench.writer.put('b/first', stamped())).revision + 1;
  for (let written = 0; written < eventCount;) {
    const batches = Array.from({ length: 200 }, () =>
      bench.writer.batch(Array.from({ length: 10 }, () => ({ put: `b/${written++ % 5_000}`, value: stamped() }))),
    );
    await Promise.all(batches);
  }
  const watches = [{ prefix: 'b/', startRevision }];
  const watchers = await Watchers.load([{ endpoints: bench.endpoints, connections: 1, watches }]);
  const catchUp = async (): Promise<void> => {
    await watchers.begin();
    for (let events = 0; events < eventCount;) {
      await aWhile(100);
      for (const stats of await watchers.stats()) events += stats.events;
    }
  };
  await putRate(64, bench);
  const [before] = await putRate(64, bench);
  const startedMs = performance.now();
  const [during] = await putRate(64, bench, catchUp());
  const tookSeconds = (performance.now() - startedMs) / 1_000;
  watchers.end();
  const [after] = await putRate(64, bench);
  console.log(
    `${eventCount} events behind: ${Math.round(eventCount / tookSeconds)} events/s; puts ` +
      `${Math.round(before)}/s before, ${Math.round(during)}/s during ` +
      `(${Math.round((200 * during) / (before + after))} %), ${Math.round(after)}/s after`,
  );
}

async function range(bench: Bench): Promise<void> {
  for (let written = 0; written < eventCount;) {
    const steps = Array.from({ length: 1_000 }, () => ({
      put: `r/${written++}`.padEnd(20, '.'),
      value: stamped(),
    }));
    await bench.writer.batch(steps);
  }
  await aWhile(3_000);
  const own = (): number => process.memoryUsage().rss;
  const [before, ownBefore] = [measureMemory(bench.nodes), own()];
  const most = before.map(({ rssAnonBytes }) => rssAnonBytes);
  let ownMost = ownBefore;
  const startedMs = performance.now();
  let entries = 0;
  for await (const { version } of bench.writer.range({ prefix: 'r/' })) {
    entries += version;
    if (entries % 10_000 !== 0) continue;
    measureMemory(bench.nodes).forEach(({ rssAnonBytes }, at) => (most[at] = Math.max(most[at] ?? 0, rssAnonBytes)));
    ownMost = Math.max(ownMost, own());
  }
  const grown = most.map((bytes, at) => Math.round((bytes - (before[at]?.rssAnonBytes ?? 0)) / mebibyte));
  const tookSeconds = (performance.now() - startedMs) / 1_000;
  console.log(
    `a range of ${entries} keys: ${Math.round(entries / tookSeconds)}/s; nodes grow by ${grown.join(', ')} ` +
      `MiB, the client by ${Math.round((ownMost - ownBefore) / mebibyte)} MiB`,
  );
}

const parts = { distinct, idle, shared, behind, range } as const;
const chosen = Object.entries(parts).filter(([name]) => positionals.length === 0 || positionals.includes(name));
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}
for (const [, part] of chosen) {
  const { cluster, client: writer } = await startCluster();
  await part({ endpoints: cluster.endpoints, writer, nodes: await findLocalProcesses(writer) });
  await cleanUpAll();
}
