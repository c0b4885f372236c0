// npm run bench:run -- compare: what a change costs. Loads a cluster of an earlier commit and one of this tree in
// turns, and says how their processor time per request compares, beside how the earlier commit compares with
// itself: what is within that says nothing. And how the median time of a request compares.
//
//   npm run bench:run -- compare [COMMIT] [--rounds 5] [--total 100000] [--clients 64,1000] [--keep]
//
// Without a commit only this tree is measured, and its workloads are compared with each other: beside
// baseline.json, which holds what they were. `--keep` writes them there. Rates and times are never kept: they
// are of a machine and its day.

import { readFileSync, writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import type { Workload } from '../../src/cli/bench/load.js';
import { integerListParser, integerParser } from '../../src/cli/terminal/options.js';
import { alignColumns } from '../../src/cli/terminal/output.js';
import { endAll } from '../e2e/processes.js';
import { checkOut, startBuild } from './builds.js';
import { besideItself, median, type Beside } from './ratios.js';
import type { Figures } from './systems.js';

type Measure = (workload: Workload) => Promise<Figures>;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '5' },
    total: { type: 'string', default: '100000' },
    clients: { type: 'string', default: '64,1000' },
    keep: { type: 'boolean', default: false },
  },
});
const rounds = integerParser(1, 100)(values.rounds);
/** Requests of one run, and keys. */
const total = integerParser(1)(values.total);
/** A run of few clients ends before its total. */
const runSecondsMax = 5;
const baselinePath = new URL('baseline.json', import.meta.url);

const shape = { valueBytes: 256, distribution: 'sequential' } as const;
const workloads = (['put', 'get'] as const).flatMap((operation) =>
  integerListParser(
    1,
    100_000,
  )(values.clients).map((clients): Workload => ({ ...shape, operation, clients })),
);

const nameOf = ({ operation, clients }: Workload): string =>
  `${operation}, ${clients} ${clients === 1 ? 'client' : 'clients'}`;

/** Its cluster has all keys, and has met each workload: V8 compiles for long. */
async function prepared(build: string): Promise<Measure> {
  const { open } = await startBuild(build);
  await open({ ...shape, operation: 'put', clients: 256 }, total).run({ operationsMax: total });
  const measure: Measure = (workload) =>
    open(workload, total).run({ operationsMax: total, seconds: runSecondsMax });
  for (const workload of workloads) await measure(workload);
  return measure;
}

/** Earlier, now, earlier, now, …, earlier: whatever the machine does meanwhile, both have the same of it. */
async function compare(commit: string): Promise<string[]> {
  console.error(`building ${commit}`);
  const [measureEarlier, measureNow] = [await prepared(checkOut(commit)), await prepared('.')];
  const rows: string[][] = [];
  for (const workload of workloads) {
    console.error(nameOf(workload));
    const before = [await measureEarlier(workload)];
    const now: Figures[] = [];
    for (let round = 1; round <= rounds; round++) {
      now.push(await measureNow(workload));
      before.push(await measureEarlier(workload));
    }
    const beside = (field: keyof Figures): Beside => {
      const of = (figures: Figures): number => figures[field];
      return besideItself(before.map(of), now.map(of));
    };
    const p50 = median(beside('p50Ms').ratios).toFixed(2);
    rows.push([nameOf(workload), ...cells(beside('processorMicroseconds')), p50]);
  }
  const head = ['processor time per request', 'this tree', 'from', 'to', `${commit} with itself, from`, 'to'];
  return alignColumns([[...head, 'p50'], ...rows], [1, 2, 3, 4, 5, 6]);
}

function cells({ ratios, own }: Beside): string[] {
  const numbers = [
    median(ratios),
    Math.min(...ratios),
    Math.max(...ratios),
    Math.min(...own),
    Math.max(...own),
  ];
  return numbers.map((number) => number.toFixed(2));
}

/** Each workload through the first one. */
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
  await endAll();
}
