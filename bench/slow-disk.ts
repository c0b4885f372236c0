// npm run bench:run -- slow-disk: the latency of cached gets while other gets miss the page cache.
//
//   npm run bench:run -- slow-disk [--rounds 5] [--seconds 3] [--rate 400] [--writes] [--build DIR]
//
// One node holds 200 MB. One connection gets a key from the node's key cache every millisecond. Another gets
// --rate random keys a second, in bursts; with --writes it overwrites them instead. Rounds alternate between
// tables that are in the page cache and tables that are evicted five times a second. Only the node's own tables
// are evicted. --build measures another built tree. Needs Linux, a C compiler, and a temporary directory on a disk.

import { execFileSync, fork } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { benchKey } from '../src/cli/bench/keys.js';
import { integerParser } from '../src/cli/terminal/options.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import type { KvorumClient } from '../src/client/index.js';
import { findFreePorts } from '../src/local/local-cluster.js';
import { cleanUpAll, connectTo, onCleanup, temporaryDirectory } from '../test/e2e/processes.js';
import { aWhile } from '../test/waiting.js';
import { machineName } from './machine.js';
import { median } from './ratios.js';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '3' },
    rate: { type: 'string', default: '400' },
    writes: { type: 'boolean', default: false },
    build: { type: 'string', default: '.' },
  },
});
const rounds = integerParser(1, 100)(values.rounds);
const durationMs = 1_000 * integerParser(1, 600)(values.seconds);
const burstIntervalMs = 20;
const burstSize = Math.ceil((integerParser(1, 100_000)(values.rate) * burstIntervalMs) / 1_000);
const keys = 100_000;
const value = Buffer.alloc(2_048, 'x');
const putsPerTransaction = 250;
const cachedKey = 'cached';

const directory = temporaryDirectory();
const dataDirectory = join(directory, 'n1');
const evictionMarker = join(directory, 'evict');

/** What the node has measured since the previous request. */
interface NodeStats {
  readonly loopDelayMsMax: number;
  readonly majorFaults: number;
  readonly cpuMs: number;
}

/** Preloaded into the node. It responds to any message with `NodeStats`. */
const probeSource = `
const delays = require('node:perf_hooks').monitorEventLoopDelay({ resolution: 1 });
delays.enable();
let before = process.resourceUsage();
process.on('message', () => {
  const now = process.resourceUsage();
  const cpuMs = (now.userCPUTime + now.systemCPUTime - before.userCPUTime - before.systemCPUTime) / 1e3;
  process.send({ loopDelayMsMax: delays.max / 1e6, majorFaults: now.majorPageFault - before.majorPageFault, cpuMs });
  before = now;
  delays.reset();
});`;

async function startNode(address: string): Promise<() => Promise<NodeStats>> {
  const library = join(directory, 'evict-tables.so');
  const source = fileURLToPath(new URL('evict-tables.c', import.meta.url));
  execFileSync('cc', ['-shared', '-fPIC', '-pthread', '-o', library, source]);
  const [probe, file] = [join(directory, 'probe.cjs'), join(directory, 'cluster.json')];
  writeFileSync(probe, probeSource);
  writeFileSync(file, JSON.stringify({ members: [{ id: 'n1', address }], store: { cacheBytesMax: 4_194_304 } }));
  const flags = ['--cluster', file, '--node', 'n1', '--data-dir', dataDirectory, '--log-level', 'error'];
  const child = fork(resolve(values.build, 'bin/kvorum.js'), ['start', ...flags], {
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    execArgv: ['--require', probe],
    env: { ...process.env, LD_PRELOAD: library, EVICT_TABLES_WHILE: evictionMarker },
  });
  const exited = once(child, 'exit');
  onCleanup(async () => {
    child.kill('SIGKILL');
    await exited;
  });
  await once(child, 'spawn');
  return () =>
    new Promise((received) => {
      const listener = (message: object): void => {
        if (!('loopDelayMsMax' in message)) return;
        child.off('message', listener);
        received(message as NodeStats);
      };
      child.on('message', listener).send({});
    });
}

async function fill(client: KvorumClient): Promise<void> {
  await client.put(cachedKey, value);
  for (let next = 0; next < keys;) {
    await client.txn({ success: Array.from({ length: putsPerTransaction }, () => ({ put: benchKey(next++), value })) });
  }
}

async function fillPageCache(): Promise<void> {
  for (const path of readdirSync(dataDirectory, { recursive: true, encoding: 'utf8' })) {
    // A LevelDB compaction may have deleted the table since it was listed.
    if (path.endsWith('.ldb')) await readFile(join(dataDirectory, path)).catch(() => undefined);
  }
}

/** Sends bursts on a timer, so that a blocked node delays every request that falls due. Returns sorted latencies. */
async function measureLatenciesMs(intervalMs: number, size: number, send: () => Promise<unknown>): Promise<number[]> {
  const requests: Promise<number>[] = [];
  const timer = setInterval(() => {
    const startedMs = performance.now();
    for (let count = 0; count < size; count++) requests.push(send().then(() => performance.now() - startedMs));
  }, intervalMs);
  await aWhile(durationMs);
  clearInterval(timer);
  return (await Promise.all(requests)).sort((a, b) => a - b);
}

function percentile(sorted: readonly number[], share: number): number {
  return sorted[Math.floor(sorted.length * share)] ?? NaN;
}

try {
  const address = `127.0.0.1:${(await findFreePorts(1)).join()}`;
  const takeNodeStats = await startNode(address);
  const [reader, other] = [await connectTo([address]), await connectTo([address])];
  await fill(other);
  const useRandomKey = (): Promise<unknown> => {
    const key = benchKey(Math.floor(Math.random() * keys));
    return values.writes ? other.put(key, value) : other.get(key);
  };
  const measure = async (isEvicting: boolean): Promise<Record<string, number>> => {
    if (isEvicting) writeFileSync(evictionMarker, '');
    else await fillPageCache();
    await aWhile(600);
    await takeNodeStats();
    const [cached, others] = await Promise.all([
      measureLatenciesMs(1, 1, () => reader.get(cachedKey)),
      measureLatenciesMs(burstIntervalMs, burstSize, useRandomKey),
    ]);
    const { loopDelayMsMax, majorFaults, cpuMs } = await takeNodeStats();
    rmSync(evictionMarker, { force: true });
    await aWhile(300);
    return {
      'cached gets, p50 ms': percentile(cached, 0.5),
      'cached gets, p99 ms': percentile(cached, 0.99),
      'other requests, p50 ms': percentile(others, 0.5),
      'other requests, p99 ms': percentile(others, 0.99),
      'longest event-loop delay, ms': loopDelayMsMax,
      'CPU ms per second': (1_000 * cpuMs) / durationMs,
      'major page faults per second': (1_000 * majorFaults) / durationMs,
    };
  };
  // The first round warms up V8 and the key cache.
  const names = Object.keys(await measure(false));
  const runs: Record<'hits' | 'misses', Record<string, number>>[] = [];
  while (runs.length < rounds) runs.push({ hits: await measure(false), misses: await measure(true) });
  const rows = names.map((name) => {
    const pairs = runs.map(({ hits, misses }) => [hits[name] ?? NaN, misses[name] ?? NaN] as const);
    const ratio = median(pairs.map(([hits, misses]) => misses / hits));
    const medians = [median(pairs.map(([hits]) => hits)), median(pairs.map(([, misses]) => misses)), ratio];
    return [name, ...medians.map((each) => (Number.isFinite(each) ? each.toFixed(2) : ''))];
  });
  console.log(alignColumns([[machineName(), 'no misses', 'misses', 'ratio'], ...rows], [1, 2, 3]).join('\n'));
} finally {
  await cleanUpAll();
}
