// npm run bench:run -- report: measures the tables of the README and of the performance and capacity pages, and draws
// their chart. It takes about 45 minutes on two slow cores, and needs the machine to itself.
//
//   npm run bench:run -- report [--only fleet,large,...] [--render] [--trial]
//
// bench/report/plan.ts has the name and the command of each run. The figures are saved after every run, and the pages
// are rewritten at the end. If a run fails, the others continue, and the report exits with 1.
//
//   --only     repeats these runs and keeps the other figures; the pages say so if their versions or machines differ
//   --render   rewrites the pages and the chart from the stored figures, without measuring
//   --trial    checks the runs at small sizes, and writes its files under TMPDIR instead of into the repository
//
// It needs root on Debian, cgroup v1, two cores, `ulimit -n 20000`, Redis, PostgreSQL and `bench/etcd/etcd.sh install`.
// The task queues and NATS are downloaded on first use. Afterwards, check that the text beside each table still holds.

import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { isDeepStrictEqual, parseArgs } from 'node:util';
import { format } from 'prettier';
import { root } from '../test/docs/markdown.js';
import { cpuSteal, machineName } from './machine.js';
import { parseChoices } from './options.js';
import { renderFiles } from './report/pages.js';
import { figuresOf, runs, type RunName } from './report/plan.js';
import { figuresVariable, type Samples } from './report/record.js';
import { incompleteRuns, resultsPath, type Results, type RunResult, type Setup } from './report/results.js';
import { etcdScript } from './systems.js';

const { values } = parseArgs({
  options: {
    only: { type: 'string' },
    render: { type: 'boolean', default: false },
    trial: { type: 'boolean', default: false },
  },
});
if (values.render && values.only !== undefined) throw new Error('--render measures nothing, so it takes no --only');
const names = values.render ? [] : (parseChoices('--only', values.only, Object.keys(runs)) as RunName[]);
const outputDirectory = values.trial ? join(tmpdir(), 'kvorum-report-trial') : root;
const manifest = JSON.parse(readFileSync(`${root}package.json`, 'utf8')) as { version: string; prettier: object };

function write(path: string, text: string): void {
  mkdirSync(dirname(join(outputDirectory, path)), { recursive: true });
  writeFileSync(join(outputDirectory, path), text);
}

function readSetup(): Setup {
  const etcd = execFileSync(etcdScript, ['version'], { encoding: 'utf8' }).trim();
  return { kvorum: manifest.version, node: process.versions.node, etcd, machine: machineName() };
}

function openResults(): Results {
  const path = join(outputDirectory, resultsPath);
  const keepsFigures = values.render || (values.only !== undefined && existsSync(path));
  return keepsFigures ? (JSON.parse(readFileSync(path, 'utf8')) as Results) : { setup: readSetup(), runs: {} };
}

function measure(name: RunName): { result: RunResult; hasFailed: boolean } {
  const command = `${runs[name].command} ${values.trial ? runs[name].trial : ''}`.trim();
  console.log(`\n== ${name}: ${command}`);
  const file = join(mkdtempSync(join(tmpdir(), 'kvorum-report-')), 'figures');
  writeFileSync(file, '');
  const [startMs, stolenShare] = [performance.now(), cpuSteal()];
  const args = [...process.execArgv, 'bench/run.ts', ...command.split(' '), '--no-build'];
  const env = { ...process.env, [figuresVariable]: file };
  const { status, signal } = spawnSync(process.execPath, args, { cwd: root, env, stdio: 'inherit' });
  const [seconds, stealPercent] = [Math.round((performance.now() - startMs) / 1_000), Math.round(100 * stolenShare())];
  const lines = readFileSync(file, 'utf8').split('\n').slice(0, -1);
  rmSync(dirname(file), { recursive: true });
  const needed = figuresOf(name);
  const recorded = lines.map((line) => JSON.parse(line) as [string, Samples]);
  const figures = Object.fromEntries(recorded.filter(([label]) => needed.includes(label)));
  const missing = needed.filter((label) => !(label in figures));
  console.log(`== ${name} exited with ${signal ?? status} after ${seconds} s, with ${stealPercent}% CPU steal`);
  for (const label of missing) console.error(`== ${name} did not record "${label}"`);
  return { result: { command, seconds, stealPercent, figures }, hasFailed: status !== 0 || missing.length > 0 };
}

const results = openResults();
const failed: string[] = [];
for (const name of names) {
  const { result, hasFailed } = measure(name);
  const setup = readSetup();
  if (hasFailed) failed.push(name);
  else results.runs[name] = isDeepStrictEqual(setup, results.setup) ? result : { ...result, setup };
  write(resultsPath, await format(JSON.stringify(results), { ...manifest.prettier, parser: 'json' }));
}
for (const [path, text] of renderFiles(results)) write(path, text);
console.log(`wrote the pages and the chart in ${outputDirectory}`);
const toRepeat = new Set([...failed, ...(values.trial ? [] : incompleteRuns(results))]);
if (toRepeat.size > 0) {
  console.error(`some runs have failed or are missing: repeat them with --only ${[...toRepeat].join()}`);
  process.exitCode = 1;
}
