// The --workers form of `npm run bench:run -- kit`. It starts a new server and a new client process for each run, and
// reports the medians. `kit-workers-client.ts` has the load.

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { alignColumns } from '../src/cli/terminal/output.js';
import { cleanUpAll, onCleanup, startCluster } from '../test/e2e/processes.js';
import { median } from './kit-loads.js';
import { startRedis } from './kit-peers.js';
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
  if (system === 'BullMQ') return startRedis();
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
  systems: readonly System[],
  rounds: number,
  phaseMs: number,
): Promise<void> {
  const rows = [['', 'workers', ...columns.map(([title]) => title), 'flow of kvorum / this']];
  for (const workers of counts) {
    const runs: Record<System, WorkersStats[]> = { kvorum: [], BullMQ: [] };
    for (let round = 0; round < rounds; round++)
      for (const system of systems) runs[system].push(await measure(system, workers, phaseMs));
    for (const [title, field] of columns) {
      const samples = systems.map((system) => runs[system].map((run) => run[field]));
      recordFigure(`workers ${workers}: ${title}`, samples);
    }
    for (const system of systems) {
      const figures = columns.map(([, field, digits]) => median(runs[system].map((run) => run[field])).toFixed(digits));
      const ratios = runs[system].map((run, at) => (runs.kvorum[at]?.flowPerSecond ?? NaN) / run.flowPerSecond);
      rows.push([
        system,
        `${workers}`,
        ...figures,
        system === 'kvorum' ? '' : ratios.map((ratio) => ratio.toFixed(2)).join(' '),
      ]);
    }
  }
  console.log(alignColumns(rows, [1, 2, 3, 4, 5, 6, 7]).join('\n'));
}
