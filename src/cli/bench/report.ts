// The results of `kvorum bench`: the JSON document, its table form, and the comparison of two runs.

import { readFileSync } from 'node:fs';
import { cpus, totalmem } from 'node:os';
import { formatBytes } from '../../base/units.js';
import { UsageError } from '../terminal/exit-codes.js';
import { alignColumns } from '../terminal/output.js';
import type { FailoverResult } from './failover.js';
import type { LoadResult, Workload } from './load.js';
import type { ProcessMemory, CpuUsage } from './processes.js';

export interface BenchResult extends LoadResult, CpuUsage {}

export interface BenchReport {
  readonly machine: Readonly<Record<string, string | number>>;
  readonly settings: Readonly<Record<string, string | number>>;
  readonly memory: readonly ProcessMemory[];
  readonly results: readonly BenchResult[];
  readonly failover: readonly FailoverResult[];
  readonly comparison?: readonly Comparison[];
}

/** One workload in two runs. Each ratio is the current value divided by the earlier one. */
export interface Comparison extends Workload {
  readonly before: BenchResult;
  readonly rateRatio: number;
  readonly p99Ratio: number;
  readonly processorRatio: number;
}

export function describeMachine(): BenchReport['machine'] {
  const processors = cpus();
  return {
    processor: processors[0]?.model.trim() ?? 'unknown',
    cores: processors.length,
    memoryBytes: totalmem(),
    platform: `${process.platform} ${process.arch}`,
    node: process.version,
  };
}

/** What a comparison needs of an earlier run. */
export type BaselineReport = Pick<BenchReport, 'machine' | 'settings' | 'results'>;

/** Reads the `--json` output of an earlier run. Throws `UsageError` if the file is not such a report. */
export function readReport(path: string): BaselineReport {
  const reject = (reason: string): UsageError =>
    new UsageError(`--compare: ${path} ${reason}; give the output of "kvorum bench --json"`);
  let report: Partial<BenchReport> | null;
  try {
    report = JSON.parse(readFileSync(path, 'utf8')) as Partial<BenchReport> | null;
  } catch (error) {
    throw reject(`cannot be read (${(error as Error).message})`);
  }
  if (!Array.isArray(report?.results)) throw reject('has no "results"');
  const { machine, settings, results } = report;
  if (!machine || !settings) throw reject('has no "machine" and "settings"');
  for (const [index, result] of results.entries()) {
    const { operationsPerSecond, p99Ms, processorMicroseconds } = (result ?? {}) as Partial<BenchResult>;
    if (![operationsPerSecond, p99Ms, processorMicroseconds].every(Number.isFinite)) {
      throw reject(`has an invalid result at results[${index}]`);
    }
  }
  return { machine, settings, results };
}

export function hasWorkload(report: BaselineReport, workload: Workload): boolean {
  return report.results.some((result) => workloadKey(result) === workloadKey(workload));
}

/** Compares every workload that both runs contain. */
export function compareReports(before: BaselineReport, now: BenchReport): Comparison[] {
  return now.results.flatMap((result) => {
    const earlier = before.results.find((candidate) => workloadKey(candidate) === workloadKey(result));
    if (earlier === undefined) return [];
    return [
      {
        ...pickWorkloadFields(result),
        before: earlier,
        rateRatio: roundedRatio(result.operationsPerSecond, earlier.operationsPerSecond),
        p99Ratio: roundedRatio(result.p99Ms, earlier.p99Ms),
        processorRatio: roundedRatio(result.processorMicroseconds, earlier.processorMicroseconds),
      },
    ];
  });
}

/** Lists differences in machine and settings, which make the ratios less meaningful. */
export function setupDifferences(before: BaselineReport, now: BenchReport): string[] {
  return (['machine', 'settings'] as const).flatMap((part) =>
    Object.entries(now[part]).flatMap(([name, value]) => {
      const earlier = before[part][name];
      return earlier === value ? [] : [`${name}: ${earlier ?? 'unknown'} in the earlier run, ${value} in this one`];
    }),
  );
}

export function reportLines(report: BenchReport): string[] {
  const { machine } = report;
  const lines = [`${machine['cores']} cores, ${machine['processor']}, Node ${machine['node']}`];
  if (report.memory.length > 0) {
    const parts = report.memory.map(({ id, rssAnonBytes }) => `${id} ${formatBytes(rssAnonBytes)}`);
    lines.push(`anonymous resident memory after writing ${report.settings['keys']} keys: ${parts.join(', ')}`);
  }
  if (report.results.length > 0) lines.push(...resultLines(report.results));
  if (report.failover.length > 0) lines.push(...failoverLines(report.failover));
  if (report.comparison !== undefined) lines.push('', ...comparisonLines(report.comparison));
  return lines;
}

function resultLines(results: readonly BenchResult[]): string[] {
  const head = ['operation', 'clients', 'bytes', 'per second', 'p50 ms', 'p99 ms', 'p99.9 ms', 'max ms', 'failed'];
  const rows = results.map((result) => [
    operationName(result),
    String(result.clients),
    String(result.valueBytes),
    String(result.operationsPerSecond),
    ...[result.p50Ms, result.p99Ms, result.p999Ms, result.maxMs].map((value) => value.toFixed(2)),
    String(result.failed),
    formatCpuCell(result),
  ]);
  const lines = alignColumns([[...head, 'CPU µs per operation'], ...rows], [1, 2, 3, 4, 5, 6, 7, 8]);
  for (const result of results.filter(({ unsent }) => unsent > 0)) {
    lines.push(
      `${operationName(result)}: ${result.unsent} scheduled requests were not sent, because the limit of ${result.clients} in flight was reached: the cluster could not sustain --rate, so the latencies are lower bounds`,
    );
  }
  const failure = results.find((result) => result.firstFailure !== undefined)?.firstFailure;
  return failure === undefined ? lines : [...lines, `first failure: ${failure}`];
}

function failoverLines(results: readonly FailoverResult[]): string[] {
  const head = ['round', 'event', 'leader', 'longest gap ms', 'longest write ms', 'failed'];
  const rows = results.map((result) => [
    String(result.round),
    result.event === 'kill' ? 'SIGKILL' : 'SIGTERM',
    result.leader,
    result.longestGapMs.toFixed(0),
    result.longestWriteMs.toFixed(0),
    String(result.failedWrites),
  ]);
  return alignColumns([head, ...rows], [0, 3, 4, 5]);
}

function comparisonLines(comparison: readonly Comparison[]): string[] {
  if (comparison.length === 0) return ['the earlier report has none of these workloads'];
  const head = ['now / then', 'clients', 'bytes', 'per second', 'p99', 'CPU per operation'];
  const rows = comparison.map((entry) => [
    operationName(entry),
    String(entry.clients),
    String(entry.valueBytes),
    entry.rateRatio.toFixed(2),
    entry.p99Ratio.toFixed(2),
    entry.processorRatio.toFixed(2),
  ]);
  return alignColumns([head, ...rows], [1, 2, 3, 4, 5]);
}

/** A short label for a workload. */
export function operationName({ operation, distribution, readPercent, rate }: Workload): string {
  const mix = readPercent === undefined ? '' : ` ${readPercent}/${100 - readPercent}`;
  const keys = distribution === 'sequential' ? '' : ` ${distribution}`;
  return `${operation}${mix}${keys}${rate === undefined ? '' : ` at ${rate}/s`}`;
}

function pickWorkloadFields({ operation, clients, valueBytes, distribution, readPercent, rate }: Workload): Workload {
  return {
    operation,
    clients,
    valueBytes,
    distribution,
    ...(readPercent === undefined ? {} : { readPercent }),
    ...(rate === undefined ? {} : { rate }),
  };
}

const workloadKey = (workload: Workload): string => JSON.stringify(pickWorkloadFields(workload));

const roundedRatio = (now: number, before: number): number => Number((now / before).toFixed(3));

/** For example `412 = bench 80 + n1 150 + …`. */
function formatCpuCell({ processorMicroseconds, processorMicrosecondsOf: readCpuMicroseconds }: BenchResult): string {
  const parts = Object.entries(readCpuMicroseconds).map(([id, one]) => `${id} ${one.toFixed(0)}`);
  return [processorMicroseconds.toFixed(0), ...(parts.length === 0 ? [] : [parts.join(' + ')])].join(' = ');
}
