// npm run bench:run -- compare: measures the cost of a change. Alternates load between a cluster of an
// earlier commit and one of this tree, and compares their CPU time per request, median latency and rate. It also
// compares the earlier commit with itself: differences within that range are noise or warm-up.
//
//   npm run bench:run -- compare [COMMIT | DIRECTORY] [--rounds 5] [--total 100000] [--clients 64,1000] [--keep]
//     [--operations put,get] [--round-trip-ms 0] [--seconds 5]
//
// A directory must hold a built tree, and saves the time to check out and build a commit.
//
// Without either, only this tree is measured, and the ratios between its workloads are compared with
// baseline.json. `--keep` updates that file. Absolute rates and times are never saved, because they depend on
// the machine.

import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { Workload } from '../src/cli/bench/load.js';
import { integerListParser, integerParser } from '../src/cli/terminal/options.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import { cleanUpAll } from '../test/e2e/processes.js';
import { checkOut, startBuild } from './builds.js';
import { compareRunByRun, median, type BaselineComparison } from './ratios.js';
import type { Stats } from './systems.js';

type Measure = (workload: Workload) => Promise<Stats>;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '5' },
    total: { type: 'string', default: '100000' },
    clients: { type: 'string', default: '64,1000' },
    operations: { type: 'string', default: 'put,get' },
    'round-trip-ms': { type: 'string', default: '0' },
    seconds: { type: 'string', default: '5' },
    keep: { type: 'boolean', default: false },
  },
});
const rounds = integerParser(1, 100)(values.rounds);
/** The number of requests per run, and of keys. */
const total = integerParser(1)(values.total);
/** A run with few clients stops at this limit before reaching `total`. */
const runSecondsMax = integerParser(1, 600)(values.seconds);
const baselinePath = new URL('baseline.json', import.meta.url);

const shape = { valueBytes: 256, distribution: 'sequential' } as const;
const operations = (['put', 'get'] as const).filter((name) => values.operations.split(',').includes(name));
const workloads = operations.flatMap((operation) =>
  integerListParser(1, 100_000)(values.clients).map((clients): Workload => ({ ...shape, operation, clients })),
);

const nameOf = ({ operation, clients }: Workload): string =>
  `${operation}, ${clients} ${clients === 1 ? 'client' : 'clients'}`;

/** Starts a cluster, writes all keys and runs each workload once, because JIT warm-up is slow. */
async function prepared(build: string): Promise<Measure> {
  const { open } = await startBuild(build, integerParser(0, 1_000)(values['round-trip-ms']));
  await open({ ...shape, operation: 'put', clients: 256 }, total).run({ operationsMax: total });
  const measure: Measure = (workload) => open(workload, total).run({ operationsMax: total, seconds: runSecondsMax });
  for (const workload of workloads) await measure(workload);
  return measure;
}

function findOrBuild(commitOrDirectory: string): string {
  if (existsSync(join(commitOrDirectory, 'dist/client/index.js'))) return commitOrDirectory;
  console.error(`building ${commitOrDirectory}`);
  return checkOut(commitOrDirectory);
}

/**
 * Each round runs both builds, which take turns to go first, so that background load affects them equally. Only the
 * runs of one round are compared, because a cluster changes with every run: gets, for example, fill its caches.
 */
async function compare(commit: string): Promise<string[]> {
  const [measureEarlier, measureNow] = [await prepared(findOrBuild(commit)), await prepared('.')];
  const rows: string[][] = [];
  for (const workload of workloads) {
    console.error(nameOf(workload));
    const before: Stats[] = [];
    const now: Stats[] = [];
    for (let round = 1; round <= rounds; round++) {
      if (round % 2 === 0) now.push(await measureNow(workload));
      before.push(await measureEarlier(workload));
      if (round % 2 === 1) now.push(await measureNow(workload));
    }
    const beside = (field: keyof Stats): BaselineComparison => {
      const of = (stats: Stats): number => stats[field];
      return compareRunByRun(before.map(of), now.map(of));
    };
    const p50 = median(beside('p50Ms').ratios).toFixed(2);
    const rate = median(beside('operationsPerSecond').ratios).toFixed(2);
    rows.push([nameOf(workload), ...cells(beside('processorMicroseconds')), p50, rate]);
  }
  const head = ['processor time per request', 'this tree', 'from', 'to', `${commit} with itself, from`, 'to'];
  return alignColumns([[...head, 'p50', 'rate'], ...rows], [1, 2, 3, 4, 5, 6, 7]);
}

function cells({ ratios, own }: BaselineComparison): string[] {
  const numbers = [median(ratios), Math.min(...ratios), Math.max(...ratios), Math.min(...own), Math.max(...own)];
  return numbers.map((number) => (Number.isFinite(number) ? number.toFixed(2) : '-'));
}

/** Reports each workload as a ratio to the first. */
async function compareWorkloads(): Promise<string[]> {
  const measure = await prepared('.');
  const runs: number[][] = [];
  for (let round = 1; round <= rounds; round++) {
    const costs: number[] = [];
    for (const workload of workloads) costs.push((await measure(workload)).processorMicroseconds);
    runs.push(costs);
  }
  const baseline = JSON.parse(readFileSync(baselinePath, 'utf8')) as Record<string, number>;
  const found = workloads.map((workload, at) => {
    const ratios = runs.map((costs) => (costs[at] ?? NaN) / (costs[0] ?? NaN));
    return [nameOf(workload), Number(median(ratios).toFixed(2))] as const;
  });
  if (values.keep) writeFileSync(baselinePath, `${JSON.stringify(Object.fromEntries(found), null, 2)}\n`);
  const rows = found.map(([name, ratio]) => [name, ratio.toFixed(2), baseline[name]?.toFixed(2) ?? 'new']);
  const head = [`processor time per request / ${found[0]?.[0]}`, 'this tree', 'baseline'];
  return alignColumns([head, ...rows], [1, 2]);
}

const [commit] = positionals;
try {
  console.log((await (commit === undefined ? compareWorkloads() : compare(commit))).join('\n'));
} finally {
  await cleanUpAll();
}
