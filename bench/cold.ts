// npm run bench:run -- cold: compares kvorum with etcd on new clusters, without any warm-up.
//
//   npm run bench:run -- cold [first] [slow] [many] [--rounds 3] [--slow-seconds 20] [--build DIRECTORY]
//
// first: the first 2,000 puts of one client. slow: one client at 20 puts a second, at once and again after
// 6,000 more puts, as many as five minutes at that rate would bring. many: 64 clients put 20,000 keys, and then
// a new client process gets them. The default is all three.
//
// Every run starts three new servers and a new client process, and the systems alternate. The ratio is the
// median over the rounds of kvorum's result divided by etcd's. --build measures the nodes of another built
// tree. For etcd, run `bench/etcd/etcd.sh install` first.
//
// On two cores, NODE_OPTIONS=--v8-pool-size=1 shortens the slowest of the first requests, but lowers the rate.

import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import type { Workload } from '../src/cli/bench/load.js';
import { integerParser } from '../src/cli/terminal/options.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import { cleanUpAll } from '../test/e2e/processes.js';
import { aWhile } from '../test/waiting.js';
import { startBuild } from './builds.js';
import type { LoadProcessOptions } from './load-process.js';
import { cpuSteal, machineName } from './machine.js';
import { median } from './ratios.js';
import { connectionCount, openLoadProcess, startEtcd, type Load, type System } from './systems.js';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '3' },
    'slow-seconds': { type: 'string', default: '20' },
    build: { type: 'string', default: '.' },
  },
});
const rounds = integerParser(1, 100)(values.rounds);
const slowIntervalMs = 50;
const slowPuts = (integerParser(1, 3_600)(values['slow-seconds']) * 1_000) / slowIntervalMs;
const keys = 20_000;

type Results = Record<string, number>;

async function startNewKvorum(): Promise<System> {
  const { processes, endpoints } = await startBuild(values.build);
  const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
  const program = ['--import', pathOf('../test/loader.js'), pathOf('load-process.ts')];
  const open = (workload: Workload): Load => {
    const connections = Math.min(connectionCount, workload.clients);
    const options: LoadProcessOptions = { endpoints, connections, workload, keys };
    return openLoadProcess(processes, process.execPath, [...program, JSON.stringify(options)]);
  };
  return { name: 'kvorum', version: '', open };
}

/** Starts a client process, and waits until it is ready. */
async function openLoad(system: System, operation: 'put' | 'get', clients: number): Promise<Load> {
  const load = system.open({ operation, clients, valueBytes: 256, distribution: 'sequential' }, keys);
  await load.run({ operationsMax: 1 });
  return load;
}

async function firstPuts(system: System): Promise<Results> {
  const load = await openLoad(system, 'put', 1);
  const { p50Ms, p99Ms, processorMicroseconds } = await load.run({ operationsMax: 2_000 });
  return {
    'first 2,000 puts, p50 ms': p50Ms,
    'first 2,000 puts, p99 ms': p99Ms,
    'first 2,000 puts, CPU ms each': processorMicroseconds / 1_000,
  };
}

async function slowRate(system: System): Promise<Results> {
  const load = await openLoad(system, 'put', 1);
  const first = await pacedPuts(load, 'new');
  await load.run({ operationsMax: 6_000 });
  return { ...first, ...(await pacedPuts(load, 'later')) };
}

async function pacedPuts(load: Load, phase: string): Promise<Results> {
  const latenciesMs: number[] = [];
  while (latenciesMs.length < slowPuts) {
    const [{ p50Ms }] = await Promise.all([load.run({ operationsMax: 1 }), aWhile(slowIntervalMs)]);
    latenciesMs.push(p50Ms);
  }
  latenciesMs.sort((a, b) => a - b);
  return {
    [`20 puts a second, ${phase}, p50 ms`]: median(latenciesMs),
    [`20 puts a second, ${phase}, p99 ms`]: latenciesMs[Math.floor(0.99 * (slowPuts - 1))] ?? NaN,
  };
}

async function manyClients(system: System): Promise<Results> {
  const results: Results = {};
  for (const operation of ['put', 'get'] as const) {
    const load = await openLoad(system, operation, 64);
    const { operationsPerSecond } = await load.run({ operationsMax: keys });
    results[`64 clients, ${operation}s per second`] = operationsPerSecond;
    load.close();
  }
  return results;
}

const scenarios = new Map([
  ['first', firstPuts],
  ['slow', slowRate],
  ['many', manyClients],
]);

async function rowsOf(scenario: (system: System) => Promise<Results>): Promise<string[][]> {
  const [own, other]: [Results[], Results[]] = [[], []];
  const stolenShare = cpuSteal();
  for (let round = 1; round <= rounds; round++) {
    own.push(await scenario(await startNewKvorum()));
    await cleanUpAll();
    other.push(await scenario(await startEtcd()));
    await cleanUpAll();
  }
  return Object.keys(own[0] ?? {}).map((name) => {
    const [ours = [], theirs = []] = [own, other].map((runs) => runs.map((run) => run[name] ?? NaN));
    const ratios = ours.map((value, at) => value / (theirs[at] ?? NaN));
    const medians = [ours, theirs, ratios].map((list) => median(list).toFixed(median(list) < 100 ? 2 : 0));
    const each = ratios.map((ratio) => ratio.toFixed(2)).join(' ');
    return [name, ...medians, `${Math.round(100 * stolenShare())}%`, each];
  });
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}
const unknown = positionals.find((name) => !scenarios.has(name));
if (unknown !== undefined) {
  console.error(`unknown workload ${JSON.stringify(unknown)}: use ${[...scenarios.keys()].join(', ')}`);
  process.exit(2);
}
try {
  const rows = [[machineName(), 'kvorum', 'etcd', 'ratio', 'steal', 'ratio of each round']];
  for (const [name, scenario] of scenarios) {
    if (positionals.length === 0 || positionals.includes(name)) rows.push(...(await rowsOf(scenario)));
  }
  console.log(alignColumns(rows, [1, 2, 3, 4]).join('\n'));
} finally {
  await cleanUpAll();
}
