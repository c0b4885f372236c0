// `kvorum bench`: measures reads and writes against a cluster, by default a temporary local one. Results go
// to stdout and progress to stderr.

import type { Command } from 'commander';
import { countOf } from '../../base/plural.js';
import { connect, type KvorumClient } from '../../client/index.js';
import type { LocalCluster } from '../../local/local-cluster.js';
import { exitCodes, UsageError } from '../terminal/exit-codes.js';
import { tlsOptionsFromFlags } from '../terminal/options.js';
import { printMessage, writeJson, writeLine } from '../terminal/output.js';
import { tokenOptions } from '../terminal/token.js';
import { progressBar, Progress } from '../terminal/progress.js';
import { runFailover, waitUntilHealthy } from '../bench/failover.js';
import { runLoad, type LoadOptions, type LoadResult, type Workload } from '../bench/load.js';
import { addBenchOptions, checkBenchFlags, type BenchFlags } from '../bench/options.js';
import { startTemporaryCluster } from '../bench/temporary-cluster.js';
import { findLocalProcesses, measureMemory, CpuMeter } from '../bench/processes.js';
import {
  compareReports,
  describeMachine,
  setupDifferences,
  operationName,
  readReport,
  hasWorkload,
  reportLines,
  type BenchReport,
  type BenchResult,
} from '../bench/report.js';

const unlimitedOperations = Number.POSITIVE_INFINITY;
/** Limit on the bytes of values in flight while the key space is filled. */
const prefillInFlightBytesMax = 8 * 1_048_576;

export function addBenchCommand(program: Command): void {
  const command = program
    .command('bench')
    .description('benchmark a cluster (by default, a temporary three-node cluster on this machine)');
  addBenchOptions(command);
  command.action(runBench);
}

async function runBench(flags: BenchFlags): Promise<void> {
  checkBenchFlags(flags);
  const earlier = flags.compare === undefined ? undefined : readReport(flags.compare);
  const workloads = flags.valueBytes.flatMap((valueBytes) => workloadsFromFlags(flags, valueBytes));
  for (const workload of workloads) {
    if (earlier === undefined || hasWorkload(earlier, workload)) continue;
    printMessage(`warning: ${flags.compare} has no result for ${workloadName(workload)}, so it is not compared`);
  }
  const own = flags.endpoints === undefined ? await startTemporaryCluster(flags) : undefined;
  const connections: KvorumClient[] = [];
  try {
    const endpoints = flags.endpoints ?? own?.cluster.endpoints ?? [];
    const connectionCount = Math.min(flags.connections, Math.max(...flags.clients));
    for (let index = 0; index < connectionCount; index++) {
      const tls = own === undefined ? tlsOptionsFromFlags(flags) : own.cluster.tls;
      const token = own === undefined ? tokenOptions() : {};
      connections.push(await connect({ endpoints, tls, ...token, lazy: true, timeoutMs: flags.timeout }));
    }
    const first = connections[0];
    if (first === undefined) throw new UsageError('--connections must be at least 1');
    if (own !== undefined) await waitUntilHealthy(own.cluster, first);
    let report = flags.failover
      ? await measureFailover(flags, own?.cluster, connections)
      : await measureLoads(flags, first, connections);
    if (earlier !== undefined) {
      for (const difference of setupDifferences(earlier, report))
        printMessage(`the setup differs from ${flags.compare}: ${difference}`);
      report = { ...report, comparison: compareReports(earlier, report) };
    }
    if (flags.json) await writeJson(report);
    else for (const line of reportLines(report)) await writeLine(line);
    if (report.results.some((result) => result.failed > 0)) process.exitCode = exitCodes.failure;
  } finally {
    await Promise.all(connections.map((client) => client.close()));
    await own?.stopAndRemove();
  }
}

async function measureLoads(
  flags: BenchFlags,
  first: KvorumClient,
  connections: readonly KvorumClient[],
): Promise<BenchReport> {
  const options = { keys: flags.keys, timeoutMs: flags.timeout };
  const results: BenchResult[] = [];
  let memory: BenchReport['memory'] = [];
  for (const valueBytes of flags.valueBytes) {
    const clients = Math.max(1, Math.min(256, Math.floor(prefillInFlightBytesMax / valueBytes)));
    const fill = { operation: 'put', clients, valueBytes, distribution: 'sequential' } as const;
    const once = { ...options, operationsMax: flags.keys, durationMs: unlimitedOperations };
    await runWithProgress(`fill ${flags.keys} keys`, connections, fill, once);
    const processes = await findLocalProcesses(first);
    if (memory.length === 0) memory = measureMemory(processes);
    for (const workload of workloadsFromFlags(flags, valueBytes)) {
      const name = workloadName(workload);
      const warmUp = { ...options, operationsMax: unlimitedOperations, durationMs: flags.warmUp * 1_000 };
      if (flags.warmUp > 0) await runWithProgress(`${name}, warm-up`, connections, workload, warmUp);
      const meter = new CpuMeter(processes);
      const result = await runWithProgress(name, connections, workload, {
        ...options,
        operationsMax: flags.total ?? unlimitedOperations,
        durationMs: flags.total === undefined ? flags.seconds * 1_000 : unlimitedOperations,
      });
      results.push({ ...result, ...meter.read(result.operations) });
    }
  }
  return { machine: describeMachine(), settings: settingsFromFlags(flags), memory, results, failover: [] };
}

function workloadsFromFlags(flags: BenchFlags, valueBytes: number): Workload[] {
  const { distribution, rate } = flags;
  return flags.ops.flatMap((operation) =>
    flags.clients.map((clients) => ({
      operation,
      clients,
      valueBytes,
      distribution,
      ...(operation === 'mixed' ? { readPercent: flags.reads } : {}),
      ...(rate === undefined ? {} : { rate }),
    })),
  );
}

function workloadName(workload: Workload): string {
  const clients = countOf(workload.clients, 'client');
  return `${operationName(workload)}, ${clients}, ${workload.valueBytes} bytes`;
}

async function measureFailover(
  flags: BenchFlags,
  cluster: LocalCluster | undefined,
  connections: readonly KvorumClient[],
): Promise<BenchReport> {
  if (cluster === undefined) throw new UsageError('--failover needs a cluster that bench starts itself');
  const options = {
    writers: 16,
    rounds: flags.rounds,
    keys: flags.keys,
    valueBytes: flags.valueBytes[0] ?? 1,
  };
  const failover = await runFailover(cluster, connections, options, printMessage);
  return { machine: describeMachine(), settings: settingsFromFlags(flags), memory: [], results: [], failover };
}

async function runWithProgress(
  name: string,
  connections: readonly KvorumClient[],
  workload: Workload,
  options: LoadOptions,
): Promise<LoadResult> {
  const counter = { operationCount: 0 };
  const startedAt = performance.now();
  const progress = new Progress(name, () => {
    const elapsedMs = performance.now() - startedAt;
    const done = Math.max(elapsedMs / options.durationMs, counter.operationCount / options.operationsMax);
    return `${progressBar(done, 1)} ${Math.round((counter.operationCount * 1_000) / elapsedMs)}/s`;
  });
  try {
    return await runLoad(connections, workload, options, counter);
  } finally {
    progress.end();
  }
}

function settingsFromFlags(flags: BenchFlags): BenchReport['settings'] {
  const { nodes, connections, keys, seconds, total, warmUp } = flags;
  const length = total === undefined ? { seconds } : { total };
  return { ...(flags.endpoints === undefined ? { nodes } : {}), connections, keys, ...length, warmUp };
}
