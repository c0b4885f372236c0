// npm run bench:run -- sustained: writes at full speed for a long time, and reports each interval.
//
//   npm run bench:run -- sustained [--minutes 30] [--interval-seconds 60] [--clients 256] [--keys 100000]
//                                  [--value-bytes 256] [--distribution sequential] [--build DIRECTORY]
//
// Automatic compaction starts after about a minute. From then on the slowest put should stay short, and the
// memory and disk use should level off. Memory (anonymous RSS) and sizes are those of the largest node.
// `sync ms` is the slowest of the benchmark's own small synced writes, ten a second, on the same file system.
// No put can be faster than the disk is at that moment. --build measures another built tree.

import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { keyDistributions } from '../src/cli/bench/keys.js';
import { measureMemory } from '../src/cli/bench/processes.js';
import { integerParser } from '../src/cli/terminal/options.js';
import { runLoad } from '../src/cli/bench/load.js';
import { cleanUpAll, connectTo, temporaryDirectory } from '../test/e2e/processes.js';
import { aWhile } from '../test/waiting.js';
import { startBuild } from './builds.js';
import { cpuSteal, machineName } from './machine.js';
import { connectionCount } from './systems.js';

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '30' },
    'interval-seconds': { type: 'string', default: '60' },
    clients: { type: 'string', default: '256' },
    keys: { type: 'string', default: '100000' },
    'value-bytes': { type: 'string', default: '256' },
    distribution: { type: 'string', default: 'sequential' },
    build: { type: 'string', default: '.' },
  },
});
const intervalSeconds = integerParser(1, 3_600)(values['interval-seconds']);
const intervals = Math.ceil((integerParser(1, 1_440)(values.minutes) * 60) / intervalSeconds);
const clients = integerParser(1, 10_000)(values.clients);
const keys = integerParser(1)(values.keys);
const mebibyte = 1_048_576;
const valueBytes = integerParser(1, mebibyte)(values['value-bytes']);
const distribution = keyDistributions.find((name) => name === values.distribution);
if (distribution === undefined) throw new Error(`--distribution must be one of ${keyDistributions.join(', ')}`);
const head = [
  'second',
  'puts/s',
  'p99 ms',
  'max ms',
  'sync ms',
  'failed',
  'term',
  'RSS MiB',
  'db MiB',
  'WAL MiB',
  'steal %',
];

function printRow(cells: readonly (string | number)[]): void {
  const texts = cells.map((cell) => (typeof cell === 'number' ? cell.toFixed(0) : cell));
  console.log(texts.map((text) => text.padStart(8)).join(' '));
}

/** Scrapes every node, and returns a function that gives a metric's largest value. */
async function scrape(endpoints: readonly string[]): Promise<(name: string) => number> {
  const pages = await Promise.all(
    endpoints.map(async (endpoint) => await (await fetch(`http://${endpoint}/metrics`)).text()),
  );
  return (name) => Math.max(...pages.map((page) => Number(new RegExp(`^${name} (.+)$`, 'm').exec(page)?.[1])));
}

/** The slowest synced write of one byte until `end` settles. */
async function slowestSyncMs(path: string, end: Promise<unknown>): Promise<number> {
  const over = new AbortController();
  const stop = (): void => over.abort();
  end.then(stop, stop);
  const file = await open(path, 'w');
  let slowestMs = 0;
  while (!over.signal.aborted) {
    const startedMs = performance.now();
    await file.write('x', 0);
    await file.datasync();
    slowestMs = Math.max(slowestMs, performance.now() - startedMs);
    await aWhile(100);
  }
  await file.close();
  return slowestMs;
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}

try {
  const probePath = join(temporaryDirectory(), 'probe');
  const { processes, endpoints } = await startBuild(values.build);
  const connections = await Promise.all(Array.from({ length: connectionCount }, () => connectTo(endpoints)));
  const workload = { operation: 'put', clients, valueBytes, distribution } as const;
  const limits = { keys, operationsMax: Infinity, durationMs: intervalSeconds * 1_000, timeoutMs: 30_000 };
  console.log(`${clients} writers over ${keys} keys of ${valueBytes} bytes, ${machineName()}`);
  printRow(head);
  for (let interval = 1; interval <= intervals; interval++) {
    const stolenShare = cpuSteal();
    const load = runLoad(connections, workload, limits);
    const [{ operationsPerSecond, p99Ms, maxMs, failed }, syncMs] = await Promise.all([
      load,
      slowestSyncMs(probePath, load),
    ]);
    const largest = await scrape(endpoints);
    const rssBytes = Math.max(...measureMemory(processes).map(({ rssAnonBytes }) => rssAnonBytes));
    const sizes = [rssBytes, largest('kvorum_db_bytes'), largest('kvorum_log_bytes')];
    printRow([
      interval * intervalSeconds,
      operationsPerSecond,
      p99Ms,
      maxMs,
      syncMs,
      failed,
      largest('kvorum_raft_term'),
      ...sizes.map((bytes) => bytes / mebibyte),
      100 * stolenShare(),
    ]);
  }
} finally {
  await cleanUpAll();
}
