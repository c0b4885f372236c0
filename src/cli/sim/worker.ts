// A worker thread of `kvorum sim`, which runs jobs one at a time. Simulations run here so that the main
// thread can show progress and respond to Ctrl-C.

import { closeSync, openSync, writeSync } from 'node:fs';
import { parentPort } from 'node:worker_threads';
import { assertNever } from '../../base/assert.js';
import { findDivergence } from '../../sim/run/determinism.js';
import { planOf } from '../../sim/plan/generate.js';
import type { Plan } from '../../sim/plan/plan.js';
import { TraceRecorder } from '../../sim/run/trace-recorder.js';
import { shrinkPlan } from '../../sim/run/shrink.js';
import { runSimulation, type SimulationResult } from '../../sim/run/simulator.js';
import type { WorkerResponse, Job, RunReport } from './jobs.js';

/** The trace is written in chunks of about this size. */
const traceChunkLength = 1_048_576;
/** Interval between progress reports while shrinking. */
const progressIntervalMs = 100;

const parentMessagePort = parentPort;
parentMessagePort?.on('message', (job: Job) => {
  try {
    parentMessagePort.postMessage(run(job));
  } catch (error) {
    parentMessagePort.postMessage({ kind: 'error', message: describeError(error) } satisfies WorkerResponse);
  }
});

/** Includes the stack trace, except for system errors such as ENOSPC. */
function describeError(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return 'syscall' in error ? error.message : (error.stack ?? error.message);
}

function run(job: Job): WorkerResponse {
  switch (job.kind) {
    case 'seed': {
      const plan = planOf(job.seed, job.options);
      const result = runSimulation(plan);
      const isFailed = result.violations.length > 0;
      const divergence = isFailed || job.verify ? findDivergence(plan, result) : undefined;
      const isShown = isFailed || divergence !== undefined;
      const report = { ...buildRunReport(plan, result), ...(divergence === undefined ? {} : { divergence }) };
      return { kind: 'ran', report: isShown ? { ...report, plan, trace: result.trace } : report };
    }
    case 'plan': {
      const { plan, detail } = job;
      const result = runSimulation(plan, { trace: detail });
      const divergence = findDivergence(plan, result);
      const report = { ...buildRunReport(plan, result), plan, trace: result.trace };
      return { kind: 'ran', report: divergence === undefined ? report : { ...report, divergence } };
    }
    case 'record':
      return { kind: 'ran', report: buildRunReport(job.plan, recordTrace(job.plan, job.path)) };
    case 'shrink':
      return shrink(job.plan, job.secondsMax);
    default:
      return assertNever(job);
  }
}

function buildRunReport(plan: Plan, { trace: _trace, ...facts }: SimulationResult): RunReport {
  const { families, machines } = plan;
  return { ...facts, families, nodes: machines.length };
}

function recordTrace(plan: Plan, path: string): SimulationResult {
  const file = openSync(path, 'w');
  try {
    let piece = '';
    const flush = (): void => {
      writeSync(file, piece);
      piece = '';
    };
    const observer = new TraceRecorder((event) => {
      piece += `${JSON.stringify(event)}\n`;
      if (piece.length >= traceChunkLength) flush();
    });
    const result = runSimulation(plan, { observer });
    flush();
    return result;
  } finally {
    closeSync(file);
  }
}

function shrink(plan: Plan, secondsMax: number): WorkerResponse {
  const overAtMs = performance.now() + secondsMax * 1000;
  let reportedAtMs = 0;
  const { plan: small, runs } = shrinkPlan(plan, {
    isOver: () => performance.now() >= overAtMs,
    onProgress: (progress) => {
      if (performance.now() - reportedAtMs < progressIntervalMs) return;
      reportedAtMs = performance.now();
      parentMessagePort?.postMessage({ kind: 'shrinking', progress } satisfies WorkerResponse);
    },
  });
  const result = runSimulation(small, { trace: 'full' });
  const report = { ...buildRunReport(small, result), trace: result.trace };
  return { kind: 'shrunk', shrunk: { plan: small, report, runs } };
}
