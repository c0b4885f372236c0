// Runs one workload on three nodes, prints how their state develops, and says what has not levelled off.

import { setTimeout as sleep } from 'node:timers/promises';
import { mebibyte } from '../../src/base/settings.js';
import { measureMemory } from '../../src/cli/bench/processes.js';
import { MetricSamples } from '../../src/cli/doctor/samples.js';
import type { KvorumClient } from '../../src/client/index.js';
import { defaultNodeConfig } from '../../src/server/config/node-config.js';
import { diskBaseBytes } from '../../src/server/resources/disk-sizing.js';
import { connectBuild } from '../builds.js';
import { startDistantKvorum } from '../distant-systems.js';
import type { System } from '../etcd-systems.js';
import { cpuSteal } from '../machine.js';
import { RepeatedBackups } from './backups.js';
import { keepsGrowing, samplesMin } from './levelling.js';
import { shortRetentionMs, type Overwrites, type Workload } from './workloads.js';
import { Writers } from './writers.js';

export interface RunOptions {
  readonly build: string;
  readonly seconds: number;
  readonly rowSeconds: number;
  readonly shape: Partial<Overwrites>;
  readonly takesBackups: boolean;
}

export interface RunResult {
  /** The rate after the first third of the run. */
  readonly operationsPerSecond: number;
  readonly faults: readonly string[];
}

/** The sizes are those of the largest node. */
interface Sample {
  readonly atMs: number;
  readonly operationCount: number;
  readonly term: number;
  readonly heldSeconds: number;
  readonly store: number;
  readonly log: number;
  readonly debt: number;
  readonly unapplied: number;
  readonly memory: number;
  /** What the sizing rule asks for the live data. */
  readonly requiredBytes: number;
  /** The kit's records that are stored beyond their retention, in seconds of writes. */
  readonly overdue: number;
}

const sampleIntervalMs = 5_000;
/** A rise below this is noise. The log's size varies by a segment. */
const slackBySeries = {
  store: 32 * mebibyte,
  debt: 16 * mebibyte,
  log: 64 * mebibyte,
  unapplied: 8 * mebibyte,
  memory: 32 * mebibyte,
  overdue: 10,
} as const;
const head = ['second', 'ops/s', 'p99 ms', 'max ms', 'failed', 'term', 'held %', 'steal %', 'overdue s'];
const sizeColumns = ['store', 'debt', 'log', 'unapplied', 'memory'] as const;

export function printRow(cells: readonly (string | number)[]): void {
  console.log(cells.map((cell) => (typeof cell === 'number' ? cell.toFixed(0) : cell).padStart(10)).join(''));
}

export async function runOnKvorum(workload: Workload, options: RunOptions): Promise<RunResult> {
  const { build, seconds, rowSeconds, shape } = options;
  const system = await startDistantKvorum(build, build, 0);
  const clients = await connectBuild(build, system.addresses, false);
  const [observer] = (await connectBuild(build, system.addresses, false)) as [KvorumClient];
  const running = await workload.start(clients, build, shape, system.addresses[0] ?? '');
  const writers = new Writers(running);
  const takeSample = async (): Promise<Sample> => {
    const { retainedPrefix: prefix } = running;
    const stored = prefix === undefined ? 0 : await observer.count({ prefix });
    return { ...(await measureNodes(system)), ...describeProgress(writers, samples, stored) };
  };
  const samples: Sample[] = [];
  const stopCompacting = workload.keepsDefaultHistory === true ? undefined : compactEarly(observer);
  const backups = options.takesBackups ? new RepeatedBackups(observer) : undefined;
  printRow([...head, ...sizeColumns]);
  try {
    const first = await takeSample();
    let [rowStart, stolenShare] = [first, cpuSteal()];
    for (let dueMs = sampleIntervalMs; dueMs <= 1_000 * seconds; dueMs += sampleIntervalMs) {
      await sleep(Math.max(0, first.atMs + dueMs - performance.now()));
      const now = await takeSample();
      samples.push(now);
      if (dueMs % (1_000 * rowSeconds) >= sampleIntervalMs) continue;
      const { p99Ms, maxMs } = writers.takeLatencies();
      const heldPercent = (100_000 * (now.heldSeconds - rowStart.heldSeconds)) / (now.atMs - rowStart.atMs);
      const figures = [dueMs / 1_000, rateBetween(rowStart, now), p99Ms, maxMs, writers.failureCount, now.term];
      const sizes = sizeColumns.map((column) => now[column] / mebibyte);
      printRow([...figures, heldPercent, 100 * stolenShare(), now.overdue, ...sizes]);
      [rowStart, stolenShare] = [now, cpuSteal()];
    }
    const result = evaluate(first, samples, writers, { ...workload.overwrites, ...shape }.valueBytes);
    return { ...result, faults: [...result.faults, ...(backups?.evaluate() ?? [])] };
  } finally {
    backups?.stop();
    writers.stop();
    stopCompacting?.();
  }
}

function rateBetween(before: Sample, after: Sample): number {
  return (1_000 * (after.operationCount - before.operationCount)) / (after.atMs - before.atMs);
}

function describeProgress(
  { operationCount }: Writers,
  samples: readonly Sample[],
  storedCount: number,
): Pick<Sample, 'atMs' | 'operationCount' | 'overdue'> {
  const atMs = performance.now();
  const oldest = samples.find((sample) => sample.operationCount >= operationCount - storedCount);
  const ageMs = storedCount === 0 ? 0 : atMs - (oldest?.atMs ?? atMs);
  return { atMs, operationCount, overdue: Math.max(0, ageMs - shortRetentionMs) / 1_000 };
}

/** A metric that an earlier release lacks is NaN. */
async function measureNodes({
  addresses,
  processes,
}: System): Promise<Omit<Sample, 'atMs' | 'operationCount' | 'overdue'>> {
  const scrape = async (address: string): Promise<MetricSamples> =>
    new MetricSamples(await (await fetch(`http://${address}/metrics`)).text());
  const nodes = await Promise.all(addresses.map(scrape));
  const largest = (name: string): number => Math.max(...nodes.map((node) => node.value(name) ?? NaN));
  const held = nodes.flatMap((node) => node.series('kvorum_writes_held_seconds_total'));
  return {
    term: largest('kvorum_raft_term'),
    heldSeconds: held.reduce((sum, [, seconds]) => sum + seconds, 0),
    store: largest('kvorum_db_bytes'),
    log: largest('kvorum_log_bytes'),
    debt: largest('kvorum_gc_debt_bytes'),
    unapplied: largest('kvorum_apply_lag_bytes'),
    requiredBytes: largest('kvorum_disk_required_bytes'),
    memory: Math.max(...measureMemory(processes).map(({ rssAnonBytes }) => rssAnonBytes)),
  };
}

/** Once a second, compacts the history that is older than the short retention. Returns a function that stops it. */
function compactEarly(client: KvorumClient): () => void {
  const revisions: number[] = [];
  const compact = async (): Promise<void> => {
    revisions.push((await client.getWithRevision('ready')).revision);
    const old = revisions.length > shortRetentionMs / 1_000 ? revisions.shift() : undefined;
    if (old !== undefined) await client.compact(old);
  };
  const timer = setInterval(() => void compact().catch(() => undefined), 1_000);
  return () => clearInterval(timer);
}

/** `valueBytes` is set if the workload overwrites keys under the default retention. */
function evaluate(first: Sample, samples: readonly Sample[], writers: Writers, valueBytes?: number): RunResult {
  const last = samples.at(-1) ?? first;
  const operationsPerSecond = rateBetween(samples[Math.floor(samples.length / 3)] ?? first, last);
  const faults: string[] = [];
  if (samples.length < samplesMin) faults.push('the run is too short to show a trend');
  for (const [name, slack] of Object.entries(slackBySeries)) {
    const series = samples.map((sample) => sample[name as keyof typeof slackBySeries]);
    // The log is compacted only at its limit, which a slow workload takes the whole run to reach.
    const floor = name === 'log' ? defaultNodeConfig.snapshot.logBytesMax : 0;
    const counted = series.map((value) => Math.max(floor, value));
    if (keepsGrowing(counted, slack)) faults.push(`${name} keeps growing`);
  }
  // The sizing rule adds two minutes of writes if they exceed the data every minute. A version counts 64 bytes and its key.
  const twoMinutesBytes = valueBytes === undefined ? 0 : 120 * operationsPerSecond * (valueBytes + 64 + 14);
  const allowedBytes = Math.max(diskBaseBytes, last.requiredBytes || 0) + twoMinutesBytes;
  const peakBytes = Math.max(...samples.map(({ store, log }) => store + log));
  const [peak, allowed] = [peakBytes, allowedBytes].map((bytes) => Math.round(bytes / mebibyte));
  console.log(`the store and the log took at most ${peak} MiB, and the sizing rule asks for ${allowed} MiB`);
  if (peakBytes > allowedBytes) faults.push('the sizing rule is exceeded');
  if (writers.failureCount > 0) faults.push(`${writers.failureCount} writes failed: ${String(writers.firstError)}`);
  if (last.term > first.term) faults.push('there was an election');
  return { operationsPerSecond, faults };
}
