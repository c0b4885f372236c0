// The --workers form of `npm run bench:run -- kit`. It starts a new server and a new client process for each run, and
// reports the medians. `kit-workers-client.ts` has the load.

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { alignColumns } from '../src/cli/terminal/output.js';
import { cleanUpAll, onCleanup, startCluster } from '../test/e2e/processes.js';
import { median } from './kit-loads.js';
import { startPostgres, startRedis } from './kit-peers.js';
import type { WorkersRun, WorkersStats } from './kit-workers-client.js';
import { recordFigure } from './report/record.js';

type System = WorkersRun['system'];

const columns: readonly (readonly [title: string, field: keyof WorkersStats, digits: number])[] = [
  ['flow per second', 'flowPerSecond', 0],
  ['server CPU µs', 'serverCpuUs', 0],
  ['client CPU µs', 'clientCpuUs', 0],
  ['drain per second', 'drainPerSecond', 0],
  ['pick-up ms', 'pickUpMs', 1],
];

async function startServer(system: System): Promise<{ port: number; pid: number }> {
  if (system === 'bullmq') return startRedis();
  if (system !== 'kvorum') return startPostgres();
  const { cluster } = await startCluster({}, 1);
  return { port: Number(cluster.endpoints[0]?.split(':').at(-1)), pid: cluster.pid(cluster.nodes[0]?.id ?? '') ?? 0 };
}

async function measure(system: System, workers: number, phaseMs: number): Promise<WorkersStats> {
  const run: WorkersRun = { system, workers, phaseMs, ...(await startServer(system)) };
  const child = fork(new URL('kit-workers-client.ts', import.meta.url), [JSON.stringify(run)]);
  onCleanup(() => void child.kill('SIGKILL'));
  const messages: WorkersStats[] = [];
  child.on('message', (stats: WorkersStats) => messages.push(stats));
  await once(child, 'close');
  await cleanUpAll();
  if (messages[0] === undefined) throw new Error(`the run of ${system} with ${workers} workers failed`);
  return messages[0];
}

export async function compareWorkerCounts(
  counts: readonly number[],
  peers: readonly System[],
  rounds: number,
  phaseMs: number,
): Promise<void> {
  const rows = [['', 'workers', ...columns.map(([title]) => title), 'flow of kvorum / this']];
  for (const workers of counts) {
    // DBOS has one worker in a process.
    const systems = ['kvorum' as const, ...peers.filter((peer) => peer !== 'dbos' || workers === 1)];
    const results = systems.map((system) => ({ system, runs: [] as WorkersStats[] }));
    for (let round = 0; round < rounds; round++)
      for (const { system, runs } of results) runs.push(await measure(system, workers, phaseMs));
    const ownRuns = results[0]?.runs ?? [];
    for (const { system, runs } of results) {
      const isPeer = system !== 'kvorum';
      const figures = columns.map(([title, field, digits]) => {
        const samples = [ownRuns, runs].map((ofSystem) => ofSystem.map((run) => run[field]));
        return {
          title,
          samples,
          text: formatMedian(
            runs.map((run) => run[field]),
            digits,
          ),
        };
      });
      if (isPeer)
        for (const { title, samples } of figures) recordFigure(`${system}, workers ${workers}: ${title}`, samples);
      const ratios = runs.map((run, at) => ((ownRuns[at]?.flowPerSecond ?? NaN) / run.flowPerSecond).toFixed(2));
      rows.push([system, `${workers}`, ...figures.map(({ text }) => text), isPeer ? ratios.join(' ') : '']);
    }
  }
  console.log(alignColumns(rows, [1, 2, 3, 4, 5, 6, 7]).join('\n'));
}

function formatMedian(values: readonly number[], digits: number): string {
  return values.every(Number.isFinite) ? median([...values]).toFixed(digits) : '-';
}
