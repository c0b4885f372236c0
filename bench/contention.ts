// What contention costs: a lock hand-over with few and with many callers, and a job with one and many workers.
//
//   npm run bench:run -- contention [--callers 1000] [--workers 100] [--jobs 2000] [--clients 100]
//
// Each figure is measured with all callers on one client, and spread over `--clients` clients.

import { parseArgs } from 'node:util';
import type { Kvorum, Queue } from '../src/client/index.js';
import { RequestCounts } from '../test/client/request-counts.js';
import { connectTo, cleanUpAll, startCluster } from '../test/e2e/processes.js';
import { until } from '../test/waiting.js';

const { values } = parseArgs({
  options: {
    callers: { type: 'string', default: '1000' },
    workers: { type: 'string', default: '100' },
    jobs: { type: 'string', default: '2000' },
    clients: { type: 'string', default: '100' },
  },
});
const [callers, workers, jobs] = [Number(values.callers), Number(values.workers), Number(values.jobs)];
const fewCallers = 10;
const counts = new RequestCounts();
let names = 0;

const times = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at));
const clientAt = (clients: readonly Kvorum[], at: number): Kvorum => clients[at % clients.length] as Kvorum;

/** Makes `callers` hand-overs, in rounds of `concurrent` calls. Returns the cost of one. */
async function handOver(clients: readonly Kvorum[], concurrent: number): Promise<Record<string, number>> {
  const name = `locks/${++names}`;
  const rounds = Math.ceil(callers / concurrent);
  const [beganMs, { requests, entries }] = [performance.now(), counts];
  for (let round = 0; round < rounds; round++) {
    await Promise.all(times(concurrent, (at) => clientAt(clients, at).withLock(name, () => undefined)));
  }
  const iterations = rounds * concurrent;
  return {
    ms: (performance.now() - beganMs) / iterations,
    requests: (counts.requests - requests) / iterations,
    entries: (counts.entries - entries) / iterations,
  };
}

/** `hasBacklog`: the jobs are there before the workers; otherwise each is pushed when the last one is done. */
async function transactionsPerJob(
  producer: Kvorum,
  clients: readonly Kvorum[],
  count: number,
  hasBacklog: boolean,
): Promise<number> {
  const name = `queues/${++names}`;
  const push = (): Promise<unknown> => producer.queue(name).push('job');
  if (hasBacklog) await Promise.all(times(jobs, push));
  const { transactions } = counts;
  let done = 0;
  const work = async (queue: Queue): Promise<never> => {
    for (;;) {
      await (await queue.take()).done();
      if (++done < jobs && !hasBacklog) void push();
    }
  };
  const queues = times(count, (at) => clientAt(clients, at).queue(name));
  const working = Promise.allSettled(queues.map(work));
  if (!hasBacklog) await push();
  await until(() => done === jobs, 'all jobs to be done');
  const cost = (counts.transactions - transactions) / jobs;
  await Promise.all(queues.map((queue) => queue[Symbol.asyncDispose]()));
  await working;
  return cost;
}

function compared(few = NaN, many = NaN): string {
  return `${few.toFixed(2)} -> ${many.toFixed(2)} (${(many / few).toFixed(2)}x)`;
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}
try {
  const { cluster, client: producer } = await startCluster();
  const all = await Promise.all(
    times(Number(values.clients), async () => counts.observe(await connectTo(cluster.endpoints))),
  );
  await Promise.all(all.map((client) => client.put('connected', '')));
  // Lets V8 compile what is measured.
  await handOver(all.slice(0, 1), fewCallers);
  for (const clients of [all.slice(0, 1), all]) {
    console.log(`${clients.length} client(s)`);
    const [few, many] = [await handOver(clients, fewCallers), await handOver(clients, callers)];
    const costs = Object.keys(few).map((unit) => `${unit} ${compared(few[unit], many[unit])}`);
    console.log(`  per hand-over, ${fewCallers} -> ${callers} callers: ${costs.join(', ')}`);
    for (const hasBacklog of [true, false]) {
      const one = await transactionsPerJob(producer, clients, 1, hasBacklog);
      const several = await transactionsPerJob(producer, clients, workers, hasBacklog);
      const load = hasBacklog ? 'backlog' : 'idle workers';
      console.log(`  transactions per job, 1 -> ${workers} workers, ${load}: ${compared(one, several)}`);
    }
  }
} finally {
  await cleanUpAll();
}
