// npm run bench:run -- scale: compares a cluster of ten million keys with one of a million.
//
//   npm run bench:run -- scale [--keys 10000000] [--rounds 3] [--seconds 10] [--directory DIR] [--uncached]
//
// The smaller cluster has a tenth of --keys. Both run at once and are loaded alternately, by 256 clients that
// choose keys at random. Also reports the memory (anonymous RSS) of the largest node, and the time from
// restarting all nodes after SIGKILL to a linearizable read. The default size needs 15 GB of disk. With
// --directory, the data stays there and the next run does not load it again.
//
// The files that a workload uses are read into the page cache first, which needs 6 GB of free memory.
// --uncached skips that.

import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { benchKey } from '../src/cli/bench/keys.js';
import { measureMemory } from '../src/cli/bench/processes.js';
import { findFreePorts, LocalCluster } from '../src/local/local-cluster.js';
import { readSavedPorts } from '../src/cli/commands/dev/directory.js';
import { integerParser } from '../src/cli/terminal/options.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import type { KvorumClient } from '../src/client/index.js';
import { cleanUpAll, connectTo, onCleanup, temporaryDirectory, untilAllCaughtUp } from '../test/e2e/processes.js';
import { machineName } from './machine.js';
import { median } from './ratios.js';
import { connectionCount, loadedFromHere } from './systems.js';

const { values } = parseArgs({
  options: {
    keys: { type: 'string', default: '10000000' },
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '10' },
    directory: { type: 'string' },
    uncached: { type: 'boolean', default: false },
  },
});
const keysMax = integerParser(10_000, 99_999_999)(values.keys);
const rounds = integerParser(1, 100)(values.rounds);
const seconds = integerParser(1, 3_600)(values.seconds);
const valueBytes = 256;
const putsPerTransaction = 500;
const transactionsInFlight = 4;

interface Loaded {
  readonly keys: number;
  readonly cluster: LocalCluster;
  readonly client: KvorumClient;
  readonly connections: readonly KvorumClient[];
}

async function fill(client: KvorumClient, keys: number): Promise<void> {
  if ((await client.get('loaded')) !== undefined) return;
  console.error(`loading ${keys} keys`);
  const value = Buffer.alloc(valueBytes, 'x');
  let next = 0;
  const writer = async (): Promise<void> => {
    while (next < keys) {
      const length = Math.min(putsPerTransaction, keys - next);
      await client.txn({ success: Array.from({ length }, () => ({ put: benchKey(next++), value })) });
    }
  };
  await Promise.all(Array.from({ length: transactionsInFlight }, writer));
  await client.put('loaded', '');
}

async function startLoaded(keys: number): Promise<Loaded> {
  const directory = join(values.directory ?? temporaryDirectory(), String(keys));
  const ports = readSavedPorts(directory) ?? (await findFreePorts(3));
  const cluster = new LocalCluster({ directory, ports, logLevel: 'error' });
  onCleanup(() => cluster.stopAll());
  cluster.startAll();
  const client = await connectTo(cluster.endpoints);
  await untilAllCaughtUp(cluster, client);
  await fill(client, keys);
  const connections = Array.from({ length: connectionCount }, () => connectTo(cluster.endpoints));
  return { keys, cluster, client, connections: await Promise.all(connections) };
}

/** Puts read the main database of every node. Gets also read history, but only on the leader. */
async function fillPageCache(
  { cluster, client }: Pick<Loaded, 'cluster' | 'client'>,
  operation: 'put' | 'get',
): Promise<void> {
  const leader = await untilAllCaughtUp(cluster, client);
  for (const { id, dataDirectory } of cluster.nodes) {
    if (operation === 'get' && id !== leader) continue;
    for (const path of await readdir(join(dataDirectory, 'db'), { recursive: operation === 'get' })) {
      // A LevelDB compaction may have deleted the table since it was listed.
      if (path.endsWith('.ldb')) await readFile(join(dataDirectory, 'db', path)).catch(() => undefined);
    }
  }
}

async function measure({ keys, cluster, client, connections }: Loaded): Promise<Record<string, number>> {
  const processes = cluster.nodes.map(({ id }) => ({ id, pid: cluster.pid(id) ?? 0 }));
  const results: Record<string, number> = {};
  for (const operation of ['put', 'get'] as const) {
    const workload = { operation, clients: 256, valueBytes, distribution: 'uniform' } as const;
    const load = loadedFromHere(connections, processes)(workload, keys);
    if (!values.uncached) await fillPageCache({ cluster, client }, operation);
    await load.run({ seconds });
    const { operationsPerSecond, processorMicroseconds } = await load.run({ seconds });
    results[`${operation}s per second`] = operationsPerSecond;
    results[`CPU µs per ${operation}`] = processorMicroseconds;
    await untilAllCaughtUp(cluster, client);
  }
  const rssBytes = Math.max(...measureMemory(processes).map(({ rssAnonBytes }) => rssAnonBytes));
  return { ...results, 'RSS, MiB': rssBytes / 1_048_576 };
}

async function restartMs({ cluster }: Loaded): Promise<number> {
  await Promise.all(cluster.nodes.map(({ id }) => cluster.kill(id)));
  const startedMs = performance.now();
  cluster.startAll();
  await (await connectTo(cluster.endpoints)).get('loaded');
  return performance.now() - startedMs;
}

function rowOf(name: string, small: readonly number[], large: readonly number[]): string[] {
  const ratio = median(large.map((value, at) => value / (small[at] ?? NaN)));
  return [name, median(small).toFixed(0), median(large).toFixed(0), ratio.toFixed(2)];
}

try {
  const [large, small] = [await startLoaded(keysMax), await startLoaded(Math.floor(keysMax / 10))];
  const runs: { small: Record<string, number>; large: Record<string, number> }[] = [];
  while (runs.length < rounds) runs.push({ small: await measure(small), large: await measure(large) });
  const rows = Object.keys(runs[0]?.small ?? {}).map((name) => {
    const of = (side: 'small' | 'large'): number[] => runs.map((run) => run[side][name] ?? NaN);
    return rowOf(name, of('small'), of('large'));
  });
  rows.push(rowOf('restart, ms', [await restartMs(small)], [await restartMs(large)]));
  const head = [machineName(), `${small.keys} keys`, `${large.keys} keys`, 'ratio'];
  console.log(alignColumns([head, ...rows], [1, 2, 3]).join('\n'));
} finally {
  await cleanUpAll();
}
