// `kvorum bench`: measures reads and writes against a cluster, by default a temporary local one. Results go
// to stdout and progress to stderr.

import { Option, type Command } from 'commander';
import { defaultCallTimeoutMs } from '../../client/engine/limits.js';
import { connect, type KvorumClient } from '../../client/index.js';
import { membersMax } from '../../server/config/members.js';
import type { LocalCluster } from '../local-cluster.js';
import { parseAddresses } from '../terminal/endpoints.js';
import { exitCodes, UsageError } from '../terminal/exit-codes.js';
import { integerListParser, integerParser, timeoutOption, wordListParser } from '../terminal/options.js';
import { printMessage, writeJson, writeLine } from '../terminal/output.js';
import { tokenFromEnvironment } from '../terminal/token.js';
import { bar, Progress } from '../terminal/progress.js';
import { runFailover, waitUntilWhole } from './failover.js';
import { keyDistributions, type KeyDistribution } from './keys.js';
import {
  benchOperations,
  runLoad,
  type BenchOperation,
  type LoadOptions,
  type LoadResult,
  type Workload,
} from './load.js';
import { startTemporaryCluster } from './temporary-cluster.js';
import { localProcesses, memoryOf, CpuMeter } from './processes.js';
import {
  compareReports,
  describeMachine,
  differences,
  operationName,
  readReport,
  reportLines,
  type BenchReport,
  type BenchResult,
} from './report.js';

interface BenchFlags {
  readonly endpoints?: string[];
  readonly tls?: boolean;
  readonly ops: BenchOperation[];
  readonly clients: number[];
  readonly valueBytes: number[];
  readonly distribution: KeyDistribution;
  readonly reads: number;
  readonly rate?: number;
  readonly seconds: number;
  readonly total?: number;
  readonly timeout: number;
  readonly warmUp: number;
  readonly keys: number;
  readonly connections: number;
  readonly nodes: number;
  readonly dataDir?: string;
  readonly failover?: boolean;
  readonly rounds: number;
  readonly compare?: string;
  readonly json?: boolean;
}

const endless = Number.POSITIVE_INFINITY;
/** Limit on the bytes of values in flight while the key space is filled. */
const fillBytesMax = 8 * 1_048_576;

export function addBenchCommand(program: Command): void {
  const count = (flags: string, description: string, defaultValue: number, max?: number): Option =>
    new Option(flags, description).argParser(integerParser(1, max)).default(defaultValue);
  const command = program
    .command('bench')
    .description('benchmark a cluster (by default, a temporary three-node cluster on this machine)');
  for (const option of workloadOptions()) command.addOption(option);
  command
    .addOption(
      new Option('--endpoints <list>', 'benchmark this existing cluster; writes keys under bench/').argParser(
        parseAddresses,
      ),
    )
    .addOption(timeoutOption('fail if no request succeeds for this long', defaultCallTimeoutMs))
    .addOption(
      count('--connections <count>', 'number of client connections that share the requests', 4, 1_000),
    )
    .addOption(count('--nodes <count>', 'number of nodes in the temporary cluster', 3, membersMax))
    .option('--data-dir <folder>', 'parent directory for the data of the temporary cluster')
    .option('--tls', 'use mutual TLS in the temporary cluster')
    .option(
      '--failover',
      'measure failover instead: kill and stop the leader under write load, and report the longest pauses',
    )
    .addOption(
      count(
        '--rounds <count>',
        'with --failover: number of rounds, each with one kill and one graceful stop',
        3,
        1_000,
      ),
    )
    .option('--compare <file>', 'compare with an earlier run, whose --json output is in this file')
    .option('--json', 'print one JSON document')
    .action(runBench);
}

/** The options that define the workload. */
function workloadOptions(): Option[] {
  const integerOption = (
    flags: string,
    description: string,
    defaultValue: number,
    min: number,
    max: number,
  ): Option => new Option(flags, description).argParser(integerParser(min, max)).default(defaultValue);
  return [
    new Option(
      '--ops <list>',
      'operations to measure: put, get (linearizable), lease (leaderLease reads), stale (serializable, from any node), mixed (get and put)',
    )
      .argParser(wordListParser(benchOperations))
      .default(['put', 'get', 'stale'], 'put,get,stale'),
    new Option('--clients <list>', 'numbers of concurrent requests; one run for each')
      .argParser(integerListParser(1, 100_000))
      .default([1, 64, 1_000], '1,64,1000'),
    new Option('--value-bytes <list>', 'value sizes in bytes; one run for each')
      .argParser(integerListParser(1, 1_048_576))
      .default([256], '256'),
    new Option('--distribution <name>', 'how keys are chosen')
      .choices(keyDistributions)
      .default('sequential'),
    integerOption('--reads <percent>', 'percentage of reads in the "mixed" workload', 90, 0, 100),
    new Option(
      '--rate <count>',
      'open loop: requests per second, with at most --clients in flight; latency is measured from the scheduled send time',
    ).argParser(integerParser(1, 1_000_000)),
    integerOption('--seconds <count>', 'duration of each run', 5, 1, 3_600),
    new Option('--total <count>', 'number of requests in each run, instead of --seconds').argParser(
      integerParser(1),
    ),
    integerOption('--warm-up <seconds>', 'unmeasured warm-up time before each run', 1, 1, 3_600),
    integerOption('--keys <count>', 'size of the key space', 100_000, 1, 99_999_999),
  ];
}

async function runBench(flags: BenchFlags): Promise<void> {
  if (flags.failover && flags.endpoints !== undefined) {
    throw new UsageError('--failover kills nodes, so it cannot be used with --endpoints');
  }
  if (flags.failover && flags.compare !== undefined) {
    throw new UsageError('--compare cannot be used with --failover, which has no workloads to compare');
  }
  if (flags.tls === true && flags.endpoints !== undefined) {
    throw new UsageError(
      '--tls creates certificates for a temporary cluster, so it cannot be used with --endpoints',
    );
  }
  const earlier = flags.compare === undefined ? undefined : readReport(flags.compare);
  const own = flags.endpoints === undefined ? await startTemporaryCluster(flags) : undefined;
  const connections: KvorumClient[] = [];
  try {
    const endpoints = flags.endpoints ?? own?.cluster.endpoints ?? [];
    const connectionCount = Math.min(flags.connections, Math.max(...flags.clients));
    for (let index = 0; index < connectionCount; index++) {
      const tls = own?.cluster.tls;
      const token = own === undefined ? tokenFromEnvironment() : undefined;
      connections.push(await connect({ endpoints, tls, token, lazy: true, timeoutMs: flags.timeout }));
    }
    const first = connections[0];
    if (first === undefined) throw new UsageError('--connections must be at least 1');
    if (own !== undefined) await waitUntilWhole(own.cluster, first);
    let report = flags.failover
      ? await measureFailover(flags, own?.cluster, connections)
      : await measureLoads(flags, first, connections);
    if (earlier !== undefined) {
      for (const difference of differences(earlier, report))
        printMessage(`the setup differs from ${flags.compare}: ${difference}`);
      report = { ...report, comparison: compareReports(earlier, report) };
    }
    if (flags.json) await writeJson(report);
    else for (const line of reportLines(report)) await writeLine(line);
    if (report.results.some((result) => result.failed > 0)) process.exitCode = exitCodes.failure;
  } finally {
    await Promise.all(connections.map((client) => client.close()));
    await own?.end();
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
    const clients = Math.max(1, Math.min(256, Math.floor(fillBytesMax / valueBytes)));
    const fill = { operation: 'put', clients, valueBytes, distribution: 'sequential' } as const;
    const once = { ...options, operationsMax: flags.keys, durationMs: endless };
    await runWithProgress(`fill ${flags.keys} keys`, connections, fill, once);
    const processes = await localProcesses(first);
    if (memory.length === 0) memory = memoryOf(processes);
    for (const workload of workloadsOf(flags, valueBytes)) {
      const who = workload.clients === 1 ? '1 client' : `${workload.clients} clients`;
      const name = `${operationName(workload)}, ${who}, ${valueBytes} bytes`;
      const warmUp = { ...options, operationsMax: endless, durationMs: flags.warmUp * 1_000 };
      await runWithProgress(`${name}, warm-up`, connections, workload, warmUp);
      const meter = new CpuMeter(processes);
      const result = await runWithProgress(name, connections, workload, {
        ...options,
        operationsMax: flags.total ?? endless,
        durationMs: flags.total === undefined ? flags.seconds * 1_000 : endless,
      });
      results.push({ ...result, ...meter.read(result.operations) });
    }
  }
  return { machine: describeMachine(), settings: settingsOf(flags), memory, results, failover: [] };
}

function workloadsOf(flags: BenchFlags, valueBytes: number): Workload[] {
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
  return { machine: describeMachine(), settings: settingsOf(flags), memory: [], results: [], failover };
}

async function runWithProgress(
  name: string,
  connections: readonly KvorumClient[],
  workload: Workload,
  options: LoadOptions,
): Promise<LoadResult> {
  const counter = { operations: 0 };
  const startedAt = performance.now();
  const progress = new Progress(name, () => {
    const elapsedMs = performance.now() - startedAt;
    const done = Math.max(elapsedMs / options.durationMs, counter.operations / options.operationsMax);
    return `${bar(done, 1)} ${Math.round((counter.operations * 1_000) / elapsedMs)}/s`;
  });
  try {
    return await runLoad(connections, workload, options, counter);
  } finally {
    progress.end();
  }
}

function settingsOf(flags: BenchFlags): BenchReport['settings'] {
  const { nodes, connections, keys, seconds, total, warmUp } = flags;
  const length = total === undefined ? { seconds } : { total };
  return { ...(flags.endpoints === undefined ? { nodes } : {}), connections, keys, ...length, warmUp };
}
