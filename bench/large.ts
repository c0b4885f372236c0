// npm run bench:run -- large: the life of a large store on kvorum and on etcd, through etcd's Go client.
//
//   npm run bench:run -- large [--systems kvorum,etcd] [--keys 1000000] [--value-bytes 1024] [--rounds 1]
//                              [--steps put,get,...] [--members 3] [--seconds 15] [--build DIRECTORY]
//
// The steps run in this order. The default is all of them, and a chosen step brings those that it needs.
//
//   fill             8 clients write the keys in random order, in transactions of 100 puts
//   settle           20 s with only the writer
//   put, get, page   64 clients for --seconds each, on random keys and with a warm page cache; a page has 20 keys
//   hot-get          the same on 10,000 of the keys
//   light            10 s with only the writer
//   count, list      count all keys; list a sixteenth in pages of 1,000
//   backup           save a backup
//   restart          restart a killed follower, until it serves a linearizable read
//   replace          replace a lost follower, likewise
//   replace-busy     the same beside 64 writers at full speed
//   delete-part      delete a sixteenth of the keys with one request
//   delete-all       delete all keys with one request; kvorum rejects it above 250,000 keys
//   restore          restore one member from the backup
//   count-restored   count its keys
//
// The backup, the restart, the replacements and the restore also begin with a warm page cache.
//
// Each step prints a line of JSON. "writer" is what a client that puts 200 keys a second saw meanwhile. CPU time is
// the sum over the members. Memory is the peak anonymous RSS of the largest member and of the largest command,
// sampled ten times a second. The last table has the medians over the rounds, and kvorum's figures divided by etcd's.
// A step that fails is reported and left out of the table; the run continues, and exits with 1.
//
// Each round starts new clusters, one system at a time. A round with a million keys takes about 20 minutes. The data
// is under TMPDIR. --build measures another built tree. It needs Linux; run `bench/etcd/etcd.sh install` first.

import { execFileSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { integerParser } from '../src/cli/terminal/options.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import { cleanUpAll } from '../test/e2e/processes.js';
import { freePorts } from '../test/ports.js';
import { alternately } from './etcd-systems.js';
import { EtcdCluster, KvorumCluster } from './managed-cluster.js';
import { steps, type StepResult } from './large-steps.js';
import { machineName } from './machine.js';
import { parseChoices } from './options.js';
import { median } from './ratios.js';
import { recordFigure } from './report/record.js';
import { etcdScript } from './systems.js';

const { values } = parseArgs({
  options: {
    systems: { type: 'string' },
    keys: { type: 'string', default: '1000000' },
    'value-bytes': { type: 'string', default: '1024' },
    rounds: { type: 'string', default: '1' },
    steps: { type: 'string' },
    members: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '15' },
    build: { type: 'string', default: '.' },
  },
});
const systems = parseChoices('--systems', values.systems, ['kvorum', 'etcd']);
const keys = integerParser(100, 100_000_000)(values.keys);
if (keys % 100 !== 0) throw new Error(`--keys must be a multiple of 100, got ${keys}`);
const valueBytes = integerParser(64, 8_192)(values['value-bytes']);
const roundCount = integerParser(1, 100)(values.rounds);
const memberCount = integerParser(1, 3)(values.members);
const rateSeconds = integerParser(1, 3_600)(values.seconds);
const timeScale = Math.ceil(keys / 1_000_000);
const chosenSteps = new Set(['fill', ...parseChoices('--steps', values.steps, Object.keys(steps))]);
if (chosenSteps.has('count-restored')) chosenSteps.add('restore');
if (chosenSteps.has('restore')) chosenSteps.add('backup');
if (memberCount < 3 && ['restart', 'replace', 'replace-busy'].some((step) => chosenSteps.has(step)))
  throw new Error('restarting or replacing a follower needs --members 3; choose other steps with --steps');

/** The completed steps of one system in one round. */
type Round = Map<string, StepResult>;

const runEtcdScript = (...args: string[]): string => execFileSync(etcdScript, args, { encoding: 'utf8' }).trim();
const rounded = (value: number): number => (value >= 1_000 ? Math.round(value) : Number(value.toPrecision(3)));

function report(system: string, step: string, result: StepResult): void {
  if (result.error !== undefined) process.exitCode = 1;
  const shorten = (_: string, value: unknown): unknown => (typeof value === 'number' ? rounded(value) : value);
  console.log(JSON.stringify({ system, step, ...result }, shorten));
}

async function runRound(system: string): Promise<Round> {
  const round: Round = new Map();
  const options = { ports: await freePorts(12), timeoutMs: 600_000 * timeScale };
  const cluster =
    system === 'kvorum'
      ? new KvorumCluster({ ...options, programDirectory: values.build })
      : new EtcdCluster({ ...options, programDirectory: runEtcdScript('programs') });
  try {
    await cluster.bootstrap(memberCount);
    for (const [name, step] of Object.entries(steps)) {
      if (!chosenSteps.has(name)) continue;
      const result = await step({ cluster, keys, valueBytes, rateSeconds, timeScale }).catch((error: unknown) => ({
        error: String(error),
      }));
      report(system, name, result);
      if (result.error === undefined) round.set(name, result);
      else if (name === 'fill') break;
    }
  } catch (error) {
    report(system, 'start', { error: String(error) });
  }
  await cluster.destroy(cluster.members);
  await cleanUpAll();
  return round;
}

const countFailures = ({ failures = {} }: StepResult = {}): number =>
  Object.values(failures).reduce((sum, count) => sum + count, 0);

const figures: Readonly<Record<string, (result: StepResult) => number | undefined>> = {
  seconds: (result) => result.seconds,
  'requests/s': (result) => result.perSecond,
  'p99 ms': (result) => result.p99Ms,
  'CPU seconds': (result) => result.cpuSeconds,
  'node peak MiB': (result) => result.nodePeakMiB,
  'command peak MiB': (result) => result.commandPeakMiB,
  'disk MiB': (result) => result.diskMiB,
  'writer puts/s': (result) => result.writer?.perSecond,
  'writer p99 ms': (result) => result.writer?.p99Ms,
  'writer max ms': (result) => result.writer?.maxMs,
  'failed requests': (result) => countFailures(result) + countFailures(result.writer),
};

function formatMedian(samples: readonly number[]): string {
  const valid = samples.filter(Number.isFinite);
  return valid.length === 0 ? '-' : String(rounded(median(valid)));
}

function printTable(roundsBySystem: readonly Round[][]): void {
  const rows = [['step', 'figure', ...systems, ...(systems.length > 1 ? ['ratio', 'rounds'] : [])]];
  for (const step of Object.keys(steps)) {
    for (const [figure, pick] of Object.entries(figures)) {
      const columns = roundsBySystem.map((rounds) =>
        rounds.map((round) => round.get(step)).map((result) => (result && pick(result)) ?? NaN),
      );
      if (!columns.flat().some((value) => value > 0)) continue;
      recordFigure(`${step}: ${figure}`, columns);
      const [ours = [], theirs] = columns;
      const ratios = theirs?.map((value, round) => (ours[round] ?? NaN) / value);
      const comparison = ratios && [formatMedian(ratios), ratios.map((ratio) => formatMedian([ratio])).join(' ')];
      rows.push([step, figure, ...columns.map(formatMedian), ...(comparison ?? [])]);
    }
  }
  console.log(`\n${alignColumns(rows).join('\n')}`);
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}
// An empty run compiles the load generator before anything is timed.
runEtcdScript('large', '-op=none');
const etcdVersion = systems.includes('etcd') ? `, etcd ${runEtcdScript('version')}` : '';
console.log(`${keys} keys of ${valueBytes} bytes; ${machineName()}, Node ${process.version}${etcdVersion}`);
printTable(await alternately(systems, roundCount, runRound));
