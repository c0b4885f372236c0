// Computes ratios from paired measurements: kvorum's result divided by the peer's in each pair, then the
// median over all pairs. The median of ratios tolerates drift in machine speed, unlike the ratio of medians.

import { operationName } from '../../src/cli/bench/report.js';
import type { Workload } from '../../src/cli/bench/load.js';
import type { Stats } from './systems.js';

export interface Pair {
  readonly kvorum: Stats;
  readonly peer: Stats;
}

/** One workload, with all its pairs. */
export interface Row {
  readonly workload: Workload;
  readonly keys: number;
  readonly pairs: readonly Pair[];
  /** The ratio of requests per second in each pair. Above 1, kvorum is faster. */
  readonly rateRatios: readonly number[];
  readonly rateRatio: number;
  /** Below 1, kvorum has the lower p99 latency. */
  readonly p99Ratio: number;
  readonly processorRatio: number;
  readonly medians: Pair;
}

export function rowOf(workload: Workload, keys: number, pairs: readonly Pair[]): Row {
  const ratios = (field: keyof Stats): number[] =>
    pairs.map(({ kvorum, peer }) => Number((kvorum[field] / peer[field]).toFixed(3)));
  const rateRatios = ratios('operationsPerSecond');
  return {
    workload,
    keys,
    pairs,
    rateRatios,
    rateRatio: median(rateRatios),
    p99Ratio: median(ratios('p99Ms')),
    processorRatio: median(ratios('processorMicroseconds')),
    medians: { kvorum: medianStats(pairs, 'kvorum'), peer: medianStats(pairs, 'peer') },
  };
}

/** The label of a row. */
export function rowName({ workload, keys }: Row): string {
  const { clients, valueBytes } = workload;
  const who = clients === 1 ? '1 client' : `${clients} clients`;
  return `${operationName(workload)}, ${who}, ${valueBytes} bytes, ${keys} keys`;
}

function medianStats(pairs: readonly Pair[], name: keyof Pair): Stats {
  const of = (field: keyof Stats): number => median(pairs.map((pair) => pair[name][field]));
  return {
    operations: of('operations'),
    failed: pairs.reduce((sum, pair) => sum + pair[name].failed, 0),
    operationsPerSecond: of('operationsPerSecond'),
    p50Ms: of('p50Ms'),
    p99Ms: of('p99Ms'),
    p999Ms: of('p999Ms'),
    processorMicroseconds: of('processorMicroseconds'),
  };
}

/** The result of measurements interleaved with those of a baseline. */
export interface BaselineComparison {
  /** Each measurement divided by the mean of the baseline runs just before and after it. */
  readonly ratios: readonly number[];
  /** Each baseline run divided by the previous one, which shows the noise. */
  readonly own: readonly number[];
}

/** `earlier` has one more element than `now`, because the series starts and ends with it. */
export function compareWithBaseline(earlier: readonly number[], now: readonly number[]): BaselineComparison {
  const at = (position: number): number => earlier[position] ?? NaN;
  return {
    ratios: now.map((cost, i) => (2 * cost) / (at(i) + at(i + 1))),
    own: earlier.slice(1).map((cost, i) => cost / at(i)),
  };
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  const upper = sorted[middle] ?? NaN;
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? NaN) + upper) / 2;
}
