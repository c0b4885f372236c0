// The client process of one run of `kit-workers.ts`. It holds the producer and all workers, each with connections of its own.

import { setTimeout as sleep } from 'node:timers/promises';
import { CpuMeter } from '../src/cli/bench/processes.js';
import { connect } from '../src/client/index.js';
import { task, type Task } from '../src/kit/index.js';
import { until } from '../test/waiting.js';
import { median } from './kit-loads.js';
import { loadBullMq } from './kit-peers.js';

export interface WorkersRun {
  readonly system: 'kvorum' | 'BullMQ';
  readonly workers: number;
  readonly phaseMs: number;
  readonly port: number;
  readonly pid: number;
}

export type WorkersStats = Readonly<
  Record<'flowPerSecond' | 'serverCpuUs' | 'clientCpuUs' | 'drainPerSecond' | 'pickUpMs', number>
>;

interface Job {
  readonly n: number;
  readonly text: string;
}

interface JobQueue {
  start(job: Job): Promise<unknown>;
  pause(): Promise<void>;
  resume(): Promise<void>;
  counts(): Promise<{ readonly ended: number }>;
}

const run = JSON.parse(process.argv[2] ?? '') as WorkersRun;
const parallel = Math.ceil(64 / run.workers);
const unfinishedJobs = 256;
const text = 'x'.repeat(80);
const pickUpListeners = new Map<number, (atMs: number) => void>();
let [startedCount, handledCount] = [0, 0];

function handle({ n }: Job): void {
  handledCount++;
  pickUpListeners.get(n)?.(performance.now());
  pickUpListeners.delete(n);
}

async function openKvorum(): Promise<JobQueue> {
  // BullMQ validates nothing either.
  const input = { '~standard': { version: 1, vendor: 'bench', validate: (value: unknown) => ({ value }) } } as const;
  const open = async (): Promise<Task<unknown>> =>
    task(await connect({ endpoints: [`127.0.0.1:${run.port}`] }), 'jobs/', { input });
  for (let at = 0; at < run.workers; at++) (await open()).work((job) => handle(job as Job), { parallel });
  const jobs = await open();
  await until(async () => (await jobs.counts()).workers === run.workers, 'the workers to register');
  return jobs;
}

async function openBullMq(): Promise<JobQueue> {
  const { Queue, Worker } = await loadBullMq();
  const connection = { host: '127.0.0.1', port: run.port };
  for (let at = 0; at < run.workers; at++)
    await new Worker('jobs', ({ data }) => Promise.resolve(handle(data as Job)), {
      connection,
      concurrency: parallel,
    }).waitUntilReady();
  const jobs = new Queue('jobs', { connection, defaultJobOptions: { attempts: 5, removeOnComplete: { age: 86_400 } } });
  return {
    start: (job) => jobs.add('job', job),
    pause: () => jobs.pause(),
    resume: () => jobs.resume(),
    counts: async () => ({ ended: await jobs.getCompletedCount() }),
  };
}

process.on('disconnect', () => process.exit(1));
const queue = await (run.system === 'kvorum' ? openKvorum() : openBullMq());
const startJob = (): Promise<unknown> => queue.start({ n: startedCount++, text });

/** Starts a job, and returns the time until its handler ran. */
async function timePickUp(): Promise<number> {
  const startMs = performance.now();
  const pickedUp = new Promise<number>((resolve) => pickUpListeners.set(startedCount, resolve));
  await startJob();
  return (await pickedUp) - startMs;
}

async function repeatWhile(callers: number, goesOn: () => boolean, act: () => Promise<unknown>): Promise<void> {
  const call = async (): Promise<void> => {
    while (goesOn()) await act();
  };
  await Promise.all(Array.from({ length: callers }, call));
}

function forOnePhase(): () => boolean {
  const endMs = performance.now() + run.phaseMs;
  return () => performance.now() < endMs;
}

async function measure(act: () => Promise<void>): Promise<{ perSecond: number; cpuUs: Record<string, number> }> {
  const [meter, startMs, handledBefore] = [
    new CpuMeter([{ id: 'server', pid: run.pid }]),
    performance.now(),
    handledCount,
  ];
  await act();
  const count = handledCount - handledBefore;
  const stats = {
    perSecond: (1_000 * count) / (performance.now() - startMs),
    cpuUs: meter.read(count).processorMicrosecondsOf,
  };
  await until(async () => (await queue.counts()).ended === startedCount, 'all jobs to end');
  return stats;
}

const runFlow = (): Promise<void> => repeatWhile(unfinishedJobs, forOnePhase(), timePickUp);
// The first flow only warms up.
await measure(runFlow);
const flow = await measure(runFlow);

await queue.pause();
await repeatWhile(unfinishedJobs, () => startedCount - handledCount < (flow.perSecond * run.phaseMs) / 1_000, startJob);
const drain = await measure(async () => {
  await queue.resume();
  while (handledCount < startedCount) await sleep(5);
});

const pickUpsMs: number[] = [];
await repeatWhile(1, forOnePhase(), async () => {
  await sleep(50 + 100 * Math.random());
  pickUpsMs.push(await timePickUp());
});
if (handledCount !== startedCount) throw new Error(`${startedCount} jobs ran ${handledCount} times`);

const stats: WorkersStats = {
  flowPerSecond: flow.perSecond,
  serverCpuUs: flow.cpuUs['server'] ?? NaN,
  clientCpuUs: flow.cpuUs['bench'] ?? NaN,
  drainPerSecond: drain.perSecond,
  pickUpMs: median(pickUpsMs),
};
process.send?.(stats, () => process.exit(0));
