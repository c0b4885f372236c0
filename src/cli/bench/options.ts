// The options of `kvorum bench`, and which of them go together.

import { Option, type Command } from 'commander';
import { defaultCallTimeoutMs } from '../../client/engine/limits.js';
import { membersMax } from '../../server/config/node-config.js';
import { parseEndpoints } from '../terminal/endpoints.js';
import { UsageError } from '../terminal/exit-codes.js';
import {
  integerListParser,
  integerParser,
  timeoutOption,
  choiceListParser,
  addCredentialFlags,
  type CredentialFlags,
} from '../terminal/options.js';
import { keyDistributions, type KeyDistribution } from './keys.js';
import { benchOperations, type BenchOperation } from './load.js';

export interface BenchFlags extends CredentialFlags {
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

export function addBenchOptions(command: Command): void {
  const count = (flags: string, description: string, defaultValue: number, max?: number): Option =>
    new Option(flags, description).argParser(integerParser(1, max)).default(defaultValue);
  for (const option of workloadOptions()) command.addOption(option);
  command
    .addOption(
      new Option('--endpoints <list>', 'benchmark this existing cluster; writes keys under bench/').argParser(
        parseEndpoints,
      ),
    )
    .addOption(timeoutOption('fail if no request succeeds for this long', defaultCallTimeoutMs))
    .addOption(count('--connections <count>', 'number of client connections that share the requests', 4, 1_000))
    .addOption(count('--nodes <count>', 'number of nodes in the temporary cluster', 3, membersMax))
    .option('--data-dir <directory>', 'parent directory for the data of the temporary cluster')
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
    .option('--json', 'print one JSON document');
  addCredentialFlags(command);
}

/** The options that define the workload. */
function workloadOptions(): Option[] {
  const integerOption = (flags: string, description: string, defaultValue: number, min: number, max: number): Option =>
    new Option(flags, description).argParser(integerParser(min, max)).default(defaultValue);
  return [
    new Option(
      '--ops <list>',
      'operations to measure: put, get (linearizable), lease (leaderLease reads), stale (serializable, from any node), mixed (get and put), txn (one compare, two puts), transact (reads and writes two keys)',
    )
      .argParser(choiceListParser(benchOperations))
      .default(['put', 'get', 'stale'], 'put,get,stale'),
    new Option('--clients <list>', 'numbers of concurrent requests; one run for each')
      .argParser(integerListParser(1, 100_000))
      .default([1, 64, 1_000], '1,64,1000'),
    new Option('--value-bytes <list>', 'value sizes in bytes; one run for each')
      .argParser(integerListParser(1, 1_048_576))
      .default([256], '256'),
    new Option('--distribution <name>', 'how keys are chosen').choices(keyDistributions).default('sequential'),
    integerOption('--reads <percent>', 'percentage of reads in the "mixed" workload', 90, 0, 100),
    new Option(
      '--rate <count>',
      'open loop: requests per second, with at most --clients in flight; latency is measured from the scheduled send time',
    ).argParser(integerParser(1, 1_000_000)),
    integerOption('--seconds <count>', 'duration of each run', 5, 1, 3_600),
    new Option('--total <count>', 'number of requests in each run, instead of --seconds').argParser(integerParser(1)),
    integerOption('--warm-up <seconds>', 'unmeasured warm-up time before each run; 0 for none', 1, 0, 3_600),
    integerOption('--keys <count>', 'size of the key space', 100_000, 1, 99_999_999),
  ];
}

/** Throws `UsageError` for options that contradict each other. */
export function checkBenchFlags(flags: BenchFlags): void {
  if (flags.failover && flags.endpoints !== undefined) {
    throw new UsageError('--failover kills nodes, so it cannot be used with --endpoints');
  }
  if (flags.failover && flags.compare !== undefined) {
    throw new UsageError('--compare cannot be used with --failover, which has no workloads to compare');
  }
  if (flags.tls === true && flags.endpoints !== undefined) {
    throw new UsageError('--tls creates certificates for a temporary cluster, so it cannot be used with --endpoints');
  }
}
