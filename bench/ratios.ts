// Computes ratios from paired measurements: kvorum's result divided by the peer's in each pair, then the
// median over all pairs. The median of ratios tolerates drift in machine speed, unlike the ratio of medians.

import { operationName } from '../src/cli/bench/report.js';
import type { Workload } from '../src/cli/bench/load.js';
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
  /** Each measurement divided by the baseline. */
  readonly ratios: readonly number[];
  /** Each baseline run divided by the previous one, which shows the noise. */
  readonly own: readonly number[];
}

/** Divides each measurement by the baseline run with the same number, which has had as many runs to warm up. */
export function compareRunByRun(earlier: readonly number[], now: readonly number[]): BaselineComparison {
  const at = (position: number): number => earlier[position] ?? NaN;
  return {
    ratios: now.map((cost, i) => cost / at(i)),
    own: earlier.slice(1).map((cost, i) => cost / at(i)),
  };
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  const upper = sorted[middle] ?? NaN;
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? NaN) + upper) / 2;
}

/** A value with its 95% confidence interval. */
export interface Estimate {
  readonly value: number;
  readonly low: number;
  readonly high: number;
}

/** The 97.5th percentile of the standard normal distribution. */
const z95 = 1.96;

/** The median of independent samples. The interval comes from their ranks, so it assumes no distribution. */
export function estimateMedian(samples: readonly number[]): Estimate {
  const sorted = [...samples].sort((a, b) => a - b);
  const outside = Math.max(0, Math.round((sorted.length - z95 * Math.sqrt(sorted.length)) / 2) - 1);
  return { value: median(sorted), low: sorted[outside] ?? NaN, high: sorted.at(-1 - outside) ?? NaN };
}

/**
 * The sum of the second elements divided by the sum of the first. Unlike a median, it includes rare costs such as
 * a full garbage collection. The interval comes from the delta method, and needs about 20 pairs or more.
 */
export function estimateRatioOfSums(pairs: readonly (readonly [divisor: number, dividend: number])[]): Estimate {
  const sum = (term: (divisor: number, dividend: number) => number): number =>
    pairs.reduce((total, pair) => total + term(...pair), 0);
  const divisors = sum((divisor) => divisor);
  const value = sum((_, dividend) => dividend) / divisors;
  const squares = sum((divisor, dividend) => (dividend - value * divisor) ** 2);
  const error = (z95 * Math.sqrt((squares * pairs.length) / (pairs.length - 1))) / divisors;
  return { value, low: value - error, high: value + error };
}

/** The quotient of two independent estimates. Their relative errors add in quadrature. */
export function divideEstimates(dividend: Estimate, divisor: Estimate): Estimate {
  const value = dividend.value / divisor.value;
  const error = (one: number, other: number): number =>
    Math.exp(Math.hypot(Math.log(one / dividend.value), Math.log(other / divisor.value)));
  return {
    value,
    low: value / error(dividend.low, divisor.high),
    high: value * error(dividend.high, divisor.low),
  };
}
