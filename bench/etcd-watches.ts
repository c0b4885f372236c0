// npm run bench:run -- etcd-watches: compares the cost of watches with etcd, both through etcd's Go client on three
// nodes. Needs Go, the client and etcd (bench/etcd/etcd.sh install, or ETCD_BIN). Takes about 2 minutes.
//
//   npm run bench:run -- etcd-watches [create] [events] [replay] [--seconds 1] [--rounds 3] [--no-etcd]
//
// create: server CPU time to create 5,000 watches of one key each. The Go client creates those of a stream one
// at a time. Pipelined, a stream sends all its requests at once, as other clients do.
// events: server CPU time per delivered event, puts included. 8 clients put 1,500 values of 256 bytes, while 150
// watches of those keys are created on 50 streams. They start at the first put, or at their creation.
// replay: the put rate of 64 clients while a watch replays 100,000 events, as a share of the rate without it.
// It also reports the speed of the replay, with and without those puts.
// CPU time is the sum of the three nodes. The systems take turns, and each ratio is the median of the rounds.

import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { CpuMeter } from '../src/cli/bench/processes.js';
import { cleanUpAll, onCleanup } from '../test/e2e/processes.js';
import { aWhile } from '../test/waiting.js';
import { alternately, comparisonRow, printComparison, startSystems, type System } from './etcd-systems.js';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seconds: { type: 'string', default: '1' },
    rounds: { type: 'string', default: '3' },
    'no-etcd': { type: 'boolean', default: false },
  },
});

const rounds = Number(values.rounds);
const createdWatches = 5_000;
const connections = 50;
const historyEvents = 100_000;
/** The servers end cancelled watches within this time, so that work is not counted in the next step. */
const settleMs = 300;

interface StepResult {
  /** Watches created, events received or puts. */
  readonly operations: number;
  /** Events of the history received. */
  readonly replayed: number;
  readonly seconds: number;
  readonly serverCpuMs: number;
}

/** Runs one step of bench/etcd/watches.go. */
type RunStep = (step: object) => Promise<StepResult>;

function startClient({ name, addresses, processes }: System): RunStep {
  const script = fileURLToPath(new URL('./etcd/etcd.sh', import.meta.url));
  const flags = [`-endpoints=${addresses.join()}`, `-inexact-start=${String(name !== 'kvorum')}`];
  const child = spawn(script, ['watches', ...flags], { stdio: ['pipe', 'pipe', 'inherit'] });
  onCleanup(() => child.kill());
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return async (step) => {
    const meter = new CpuMeter(processes);
    child.stdin.write(`${JSON.stringify(step)}\n`);
    const line = await lines.next();
    if (line.done === true) throw new Error(`the Go client of ${name} exited during the step ${JSON.stringify(step)}`);
    const { processorMicrosecondsOf } = meter.read(1);
    const serverCpuMs = processes.reduce((sum, { id }) => sum + (processorMicrosecondsOf[id] ?? NaN), 0) / 1_000;
    return { ...(JSON.parse(line.value) as Omit<StepResult, 'serverCpuMs'>), serverCpuMs };
  };
}

/** The first round is not counted, because V8 optimizes by the number of calls. */
async function afterWarmUp<Result>(
  clients: readonly RunStep[],
  measure: (run: RunStep) => Promise<Result>,
): Promise<Result[][]> {
  await alternately(clients, 1, measure);
  return alternately(clients, rounds, measure);
}

async function compareCreation(clients: readonly RunStep[]): Promise<string[][]> {
  const rows: string[][] = [];
  for (const [streams, pipelined] of [
    [connections, false],
    [3, false],
    [3, true],
  ] as const) {
    const results = await afterWarmUp(clients, async (run) => {
      const result = await run({ kind: 'create', streams, pipelined, watches: createdWatches });
      await run({ kind: 'cancel' });
      await aWhile(settleMs);
      return result;
    });
    const label = `CPU ms to create ${createdWatches} watches on ${streams} streams${pipelined ? ', pipelined' : ''}`;
    rows.push(comparisonRow(label, pipelined ? '<= 2' : '<= 3', results, ({ serverCpuMs }) => serverCpuMs));
  }
  return rows;
}

async function compareEvents(clients: readonly RunStep[]): Promise<string[][]> {
  const rows: string[][] = [];
  for (const fromHistory of [true, false]) {
    const step = { kind: 'fanOut', streams: connections, watches: 150, writers: 8, puts: 1_500, fromHistory };
    const results = await afterWarmUp(clients, (run) => run(step));
    const label = `CPU ns per event, watches from ${fromHistory ? 'the first put' : 'their creation'}`;
    rows.push(comparisonRow(label, '<= 2', results, ({ serverCpuMs, operations }) => (1e6 * serverCpuMs) / operations));
  }
  return rows;
}

async function compareReplay(clients: readonly RunStep[]): Promise<string[][]> {
  for (const run of clients) await run({ kind: 'fill', puts: historyEvents });
  const put = { kind: 'put', streams: 9, writers: 64, seconds: Number(values.seconds) };
  const results = await afterWarmUp(clients, async (run) => ({
    idle: await run({ kind: 'replay' }),
    before: await run(put),
    during: await run({ ...put, replay: true }),
    after: await run(put),
  }));
  const putRate = ({ operations, seconds }: StepResult): number => operations / seconds;
  const replayRate = ({ replayed, seconds }: StepResult): number => replayed / seconds;
  return [
    comparisonRow(
      'put rate during a replay, % (goal >= 70)',
      '',
      results,
      ({ before, during, after }) => (200 * putRate(during)) / (putRate(before) + putRate(after)),
    ),
    comparisonRow('  puts per second during a replay', '', results, ({ during }) => putRate(during)),
    comparisonRow('  events replayed per second, during puts', '', results, ({ during }) => replayRate(during)),
    comparisonRow('  events replayed per second, idle', '>= 0.6', results, ({ idle }) => replayRate(idle)),
  ];
}

try {
  const systems = await startSystems(!values['no-etcd']);
  const clients = systems.map(startClient);
  for (const run of clients) await run({ kind: 'connect', streams: connections });
  for (const [name, part] of Object.entries({
    create: compareCreation,
    events: compareEvents,
    replay: compareReplay,
  })) {
    if (positionals.length === 0 || positionals.includes(name)) printComparison(systems, await part(clients));
  }
} finally {
  await cleanUpAll();
}
