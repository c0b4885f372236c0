// Compares two configurations in many short slices of load. The speed of a shared machine drifts within a
// second, so only slices that are adjacent or simultaneous can resolve a difference of a few percent.

import { readdirSync, readFileSync } from 'node:fs';
import { runLoad, type LoadClient, type Workload } from '../src/cli/bench/load.js';
import { estimateMedian, estimateRatioOfSums, median, type Estimate } from './ratios.js';

export interface Side {
  readonly connections: readonly LoadClient[];
  /** The processes whose CPU time counts. */
  readonly pids: readonly number[];
  /** Puts the configuration in place, whenever the other side ran last. It is not measured. */
  prepare?(): Promise<unknown>;
}

export interface SliceOptions {
  readonly workload: Workload;
  readonly keys: number;
  readonly timeoutMs: number;
  /** Requests per slice. */
  readonly sliceSize: number;
  /** How long to repeat the slices. */
  readonly durationMs: number;
}

export interface Comparison {
  readonly rounds: number;
  /** The medians of the baseline. */
  readonly baseline: Speed;
  /** The medians, over all rounds, of the candidate divided by the baseline. */
  readonly rate: Estimate;
  readonly cpu: Estimate;
}

interface Speed {
  readonly perSecond: number;
  /** Per request. */
  readonly cpuMicroseconds: number;
}

interface Slice {
  readonly operations: number;
  readonly seconds: number;
  readonly cpuMicroseconds: number;
}

/** Runs rounds of four slices, in the order ABBA. */
export async function alternate(baseline: Side, candidate: Side, options: SliceOptions): Promise<Comparison> {
  let last: Side | undefined;
  const run = async (side: Side): Promise<Slice> => {
    if (side !== last) {
      await side.prepare?.();
      // The background work that the other side has left must not count for this one.
      await runSlice(side, { ...options, sliceSize: options.workload.clients });
    }
    last = side;
    return runSlice(side, options);
  };
  const rounds: (readonly [baseline: Speed, candidate: Speed])[] = [];
  for (const endMs = performance.now() + options.durationMs; performance.now() < endMs;) {
    const first = await run(baseline);
    const inner = speedOf(await run(candidate), await run(candidate));
    rounds.push([speedOf(first, await run(baseline)), inner]);
  }
  const medianOf = (field: keyof Speed): number => median(rounds.map(([one]) => one[field]));
  const ratioOf = (field: keyof Speed): Estimate =>
    estimateMedian(rounds.map(([one, other]) => other[field] / one[field]));
  return {
    rounds: rounds.length,
    baseline: { perSecond: medianOf('perSecond'), cpuMicroseconds: medianOf('cpuMicroseconds') },
    rate: ratioOf('perSecond'),
    cpu: ratioOf('cpuMicroseconds'),
  };
}

/**
 * Loads `reference` and one of the `candidates` at the same time and with the same number of requests, so that a
 * change in the machine's speed affects both. The candidates take turns in the order ABBA. Returns the CPU time of
 * each candidate divided by that of the reference. Rates mean nothing here, because both share the load generator.
 */
export async function compareCpu(
  reference: Side,
  candidates: readonly Side[],
  options: SliceOptions,
): Promise<Estimate[]> {
  const rounds = candidates.map((side) => ({ side, pairs: [] as [number, number][] }));
  const runBoth = (side: Side, sliceSize: number): Promise<[Slice, Slice]> =>
    Promise.all([runSlice(reference, { ...options, sliceSize }), runSlice(side, { ...options, sliceSize })]);
  let last: Side | undefined;
  for (const endMs = performance.now() + options.durationMs; performance.now() < endMs;) {
    for (const { side, pairs } of [...rounds, ...[...rounds].reverse()]) {
      if (side !== last) {
        await side.prepare?.();
        await runBoth(side, options.workload.clients);
      }
      last = side;
      // Background work continues after a side's last response, so both are read when both have finished.
      const before = [cpuMicrosecondsOf(reference.pids), cpuMicrosecondsOf(side.pids)] as const;
      await runBoth(side, options.sliceSize);
      pairs.push([cpuMicrosecondsOf(reference.pids) - before[0], cpuMicrosecondsOf(side.pids) - before[1]]);
    }
  }
  return rounds.map(({ pairs }) => estimateRatioOfSums(pairs));
}

async function runSlice({ connections, pids }: Side, options: SliceOptions): Promise<Slice> {
  const { workload, keys, timeoutMs, sliceSize } = options;
  const before = cpuMicrosecondsOf(pids);
  const { operations, seconds, failed, firstFailure } = await runLoad(connections, workload, {
    keys,
    operationsMax: sliceSize,
    durationMs: Infinity,
    timeoutMs,
  });
  if (failed > 0) throw new Error(`${failed} requests failed: ${firstFailure}`);
  return { operations, seconds, cpuMicroseconds: cpuMicrosecondsOf(pids) - before };
}

function speedOf(one: Slice, other: Slice): Speed {
  const operations = one.operations + other.operations;
  return {
    perSecond: operations / (one.seconds + other.seconds),
    cpuMicroseconds: (one.cpuMicroseconds + other.cpuMicroseconds) / operations,
  };
}

/** Sums `schedstat` over all threads, because the 10 ms ticks of `/proc/PID/stat` are too coarse for a slice. */
function cpuMicrosecondsOf(pids: readonly number[]): number {
  let nanoseconds = 0;
  for (const pid of pids) {
    for (const thread of readdirSync(`/proc/${pid}/task`))
      nanoseconds += parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8'), 10);
  }
  return nanoseconds / 1_000;
}
