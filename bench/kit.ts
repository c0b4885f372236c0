// npm run bench:run -- kit: the cost of events, tasks and sagas, with 256 bytes each and 64 in flight.
//
//   npm run bench:run -- kit [--count 5000] [--rounds 3] [--beside pg-boss,dbos,bullmq]
//   npm run bench:run -- kit --workers 1,16 [--seconds 5] [--rounds 3] [--beside bullmq,pg-boss,pg-boss-batches,dbos]
//   npm run bench:run -- kit --long 1000000 [--block 100000]
//
// It reports the median rate and CPU time (three nodes and this process) of each load, also in units of one
// put. A task is its start, claim and finish; a saga has three steps with an undo. --beside adds other systems
// and the ratios to them. It installs their packages outside the repository and needs PostgreSQL and Redis;
// POSTGRES_BIN and REDIS_BIN name the directories of programs that are not on PATH.
//
// --workers runs empty tasks of 100 bytes on one node, with each number of workers and 64 slots in all. In the flow, a
// producer keeps 256 tasks unfinished; the CPU times are per task of that phase. The drain works off a backlog. The
// pick-up is the median time from a start to its handler, at ten tasks a second. Each phase takes --seconds. All servers
// sync before they respond, and keep ended tasks. pg-boss runs each handler in a transaction, as kvorum does, and gets only four
// slots for each core, because each is a process of PostgreSQL. With pg-boss-batches, up to 32 handlers share a transaction,
// and fail together. DBOS runs only with one worker, and has no drain. kit-workers-queues.ts has their settings.
//
// --long runs that many tasks through one queue while ended ones are swept. After each block it reports the
// rate, the CPU time per task, the records that are not swept yet and the disk use of one node. At the end it
// reports the keys and disk space that remain once all are swept and history is compacted.

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { CpuMeter, type NodeProcess } from '../src/cli/bench/processes.js';
import { integerParser } from '../src/cli/terminal/options.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import type { Kvorum } from '../src/client/index.js';
import { createValueSerializer, schemalessSerializer } from '../src/kit/common/values.js';
import { parseRetryOptions } from '../src/kit/task/queue/settings.js';
import { TaskQueueClient } from '../src/kit/task/task.js';
import { cleanUpAll, startCluster } from '../test/e2e/processes.js';
import { countdown, inFlight, kvorumLoads, median, Payload, payload, repeat, type KitLoad } from './kit-loads.js';
import { bullMqLoad, dbosLoad, pgBossLoad, startPostgres } from './kit-peers.js';
import type { QueueSystem } from './kit-workers-queues.js';
import { compareWorkerCounts } from './kit-workers.js';

const { values } = parseArgs({
  options: {
    count: { type: 'string', default: '5000' },
    rounds: { type: 'string', default: '3' },
    beside: { type: 'string', default: '' },
    workers: { type: 'string' },
    seconds: { type: 'string', default: '5' },
    long: { type: 'string' },
    block: { type: 'string', default: '100000' },
  },
});
const size = integerParser(1, 100_000_000);
const [loadSize, rounds, block] = [size(values.count), size(values.rounds), size(values.block)];
const peerNames = ['pg-boss', 'dbos', 'bullmq', ...(values.workers === undefined ? [] : ['pg-boss-batches'])];
const peers = values.beside.split(',').filter(Boolean);
if (peers.some((name) => !peerNames.includes(name))) {
  console.error(`--beside takes ${peerNames.join(', ')}, separated by commas, not ${values.beside}`);
  process.exit(2);
}
if (values.workers !== undefined && values.long !== undefined) {
  console.error('--workers cannot be combined with --long');
  process.exit(2);
}

/** The load of kvorum that each other system is compared with. */
const counterparts: Readonly<Record<string, string>> = {
  'pg-boss job': 'task',
  'BullMQ job': 'task',
  'DBOS saga': 'saga',
};

interface Stats {
  readonly perSecond: number;
  readonly cpuUs: number;
}

async function measure(load: KitLoad, count: number): Promise<Stats> {
  await load.prepare?.(count);
  const [meter, startMs] = [new CpuMeter(load.processes()), performance.now()];
  await load.run(count);
  return {
    perSecond: (1_000 * count) / (performance.now() - startMs),
    cpuUs: meter.read(count).processorMicroseconds,
  };
}

async function compare(loads: readonly KitLoad[]): Promise<void> {
  const runs = new Map(loads.map(({ name }) => [name, [] as Stats[]]));
  // The loads alternate, so that all see the same machine. The first round only warms up.
  for (let round = 0; round <= rounds; round++) {
    for (const load of loads) {
      // A pool closes idle connections, and the meter misses the PostgreSQL processes of new ones.
      if (load.name in counterparts) await measure(load, inFlight);
      const stats = await measure(load, loadSize);
      if (round > 0) runs.get(load.name)?.push(stats);
    }
  }
  const of = (name: string, field: keyof Stats): number => median((runs.get(name) ?? []).map((run) => run[field]));
  const rows = loads.map(({ name }) => {
    const [perSecond, cpuUs, own] = [of(name, 'perSecond'), of(name, 'cpuUs'), counterparts[name]];
    const ratios =
      own === undefined
        ? [(of('put', 'perSecond') / perSecond).toFixed(2), (cpuUs / of('put', 'cpuUs')).toFixed(2), '', '']
        : ['', '', (of(own, 'perSecond') / perSecond).toFixed(2), (cpuUs / of(own, 'cpuUs')).toFixed(2)];
    return [name, perSecond.toFixed(0), cpuUs.toFixed(0), ...ratios];
  });
  const head = [
    '',
    'per second',
    'CPU µs',
    'puts by rate',
    'puts by CPU',
    'rate of kvorum / this',
    'CPU of this / kvorum',
  ];
  console.log(alignColumns([head, ...rows], [1, 2, 3, 4, 5, 6]).join('\n'));
}

function bytesIn(path: string): number {
  const stat = statSync(path, { throwIfNoEntry: false });
  if (stat?.isDirectory() !== true) return stat?.size ?? 0;
  return readdirSync(path).reduce((sum, name) => sum + bytesIn(join(path, name)), 0);
}

function describeSpace(dataDirectory: string): string {
  const directories = readdirSync(dataDirectory, { withFileTypes: true }).filter((entry) => entry.isDirectory());
  return directories
    .map(({ name }) => `${name} ${(bytesIn(join(dataDirectory, name)) / 2 ** 20).toFixed(0)} MiB`)
    .join(', ');
}

async function runLong(kv: Kvorum, nodes: readonly NodeProcess[], total: number, dataDirectory: string): Promise<void> {
  // `keepMs` is below the public minimum, so that the rate includes sweeping.
  const settings = { ...parseRetryOptions({}), keepMs: 5_000 };
  const jobs = new TaskQueueClient(
    kv,
    'long/',
    { inputFormat: createValueSerializer(Payload, 'input'), outputFormat: schemalessSerializer },
    settings,
  );
  let ticks = countdown(0);
  const worker = jobs.work(() => ticks.tick(), { parallel: inFlight });
  const load: KitLoad = {
    name: 'task',
    processes: () => nodes,
    async run(count) {
      ticks = countdown(count);
      await repeat(count, () => jobs.start(payload));
      await ticks.done;
    },
  };
  for (let done = 0; done < total; done += block) {
    const tasks = Math.min(block, total - done);
    const { perSecond, cpuUs } = await measure(load, tasks);
    const records = await kv.count({ prefix: 'long/t/' });
    console.log(
      `${done + tasks} tasks: ${perSecond.toFixed(0)} per second, ${cpuUs.toFixed(0)} CPU µs per task, ${records} records not swept; one node has ${describeSpace(dataDirectory)}`,
    );
  }
  while ((await kv.count({ prefix: 'long/t/' })) > 0) await kv.clock.sleep(2_000);
  await worker.close();
  await kv.compact((await kv.put('compaction', '')).revision);
  // Space is freed in the background, so wait until it has stopped changing.
  for (let before = ''; before !== describeSpace(dataDirectory);) {
    before = describeSpace(dataDirectory);
    await kv.clock.sleep(Math.min(2_000 + total / 30, 30_000));
  }
  console.log(
    `after sweeping: ${await kv.count({ prefix: 'long/' })} keys; one node has ${describeSpace(dataDirectory)}`,
  );
}

async function runOnThreeNodes(): Promise<void> {
  const { cluster, client } = await startCluster();
  const nodes = cluster.nodes.map(({ id }) => ({ id, pid: cluster.pid(id) ?? 0 }));
  if (values.long === undefined) {
    const loads = kvorumLoads(client, nodes);
    const postgres = peers.some((name) => name !== 'bullmq') ? await startPostgres() : undefined;
    if (postgres !== undefined && peers.includes('pg-boss')) loads.push(await pgBossLoad(postgres));
    if (postgres !== undefined && peers.includes('dbos')) loads.push(await dbosLoad(postgres));
    if (peers.includes('bullmq')) loads.push(await bullMqLoad());
    await compare(loads);
  } else {
    await runLong(client, nodes, size(values.long), cluster.nodes[0]?.dataDirectory ?? '');
  }
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}
try {
  const counts = values.workers?.split(',').map((text) => integerParser(1, 1_000)(text));
  if (counts === undefined) await runOnThreeNodes();
  else await compareWorkerCounts(counts, peers as QueueSystem[], rounds, 1_000 * size(values.seconds));
} finally {
  await cleanUpAll();
}
