// The client process of one run of `kit-workers.ts`. It holds the producer and all workers, each with connections of its own.

import { setTimeout as sleep } from 'node:timers/promises';
import { CpuMeter, type CpuUsage } from '../src/cli/bench/processes.js';
import { until } from '../test/waiting.js';
import { median } from './kit-loads.js';
import { withChildren } from './kit-peers.js';
import { queueOpeners, type Job, type QueueSystem } from './kit-workers-queues.js';

export interface WorkersRun {
  readonly system: QueueSystem;
  readonly workers: number;
  readonly phaseMs: number;
  readonly port: number;
  readonly pid: number;
}

export type WorkersStats = Readonly<
  Record<'flowPerSecond' | 'serverCpuUs' | 'clientCpuUs' | 'drainPerSecond' | 'pickUpMs', number>
>;

const run = JSON.parse(process.argv[2] ?? '') as WorkersRun;
const unfinishedJobs = 256;
const warmUpJobsMin = 3_000;
const text = 'x'.repeat(80);
const pickUpListeners = new Map<number, (atMs: number) => void>();
let [startedCount, handledCount] = [0, 0];

function handle({ n }: Job): void {
  handledCount++;
  pickUpListeners.get(n)?.(performance.now());
  pickUpListeners.delete(n);
}

process.on('disconnect', () => process.exit(1));
const queue = await queueOpeners[run.system]({ port: run.port, workers: run.workers, handle });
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

async function measure(act: () => Promise<void>): Promise<{ perSecond: number; cpu: CpuUsage }> {
  const meter = new CpuMeter(withChildren(run.pid));
  const [startMs, handledBefore] = [performance.now(), handledCount];
  await act();
  const count = handledCount - handledBefore;
  const stats = {
    perSecond: (1_000 * count) / (performance.now() - startMs),
    cpu: meter.read(count),
  };
  await until(async () => (await queue.countEnded()) === startedCount, 'all jobs to end');
  return stats;
}

const runFlow = (): Promise<void> => repeatWhile(unfinishedJobs, forOnePhase(), timePickUp);

/** Returns NaN for a queue that cannot be paused. */
async function measureDrain(jobs: number): Promise<number> {
  if (queue.pause === undefined) return NaN;
  const resume = await queue.pause();
  await repeatWhile(unfinishedJobs, () => startedCount - handledCount < jobs, startJob);
  const { perSecond } = await measure(async () => {
    await resume();
    while (handledCount < startedCount) await sleep(5);
  });
  return perSecond;
}

// A slow queue needs several phases to warm up.
while (handledCount < warmUpJobsMin) await measure(runFlow);
const flow = await measure(runFlow);
const drainPerSecond = await measureDrain((flow.perSecond * run.phaseMs) / 1_000);

await queue.tuneForLatency?.();
const pickUpsMs: number[] = [];
await repeatWhile(1, forOnePhase(), async () => {
  await sleep(50 + 100 * Math.random());
  pickUpsMs.push(await timePickUp());
});
if (handledCount !== startedCount) throw new Error(`${startedCount} jobs ran ${handledCount} times`);

const clientCpuUs = flow.cpu.processorMicrosecondsOf['bench'] ?? NaN;
const stats: WorkersStats = {
  flowPerSecond: flow.perSecond,
  serverCpuUs: flow.cpu.processorMicroseconds - clientCpuUs,
  clientCpuUs,
  drainPerSecond,
  pickUpMs: median(pickUpsMs),
};
process.send?.(stats, () => process.exit(0));
