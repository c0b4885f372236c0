// Three-process systems for `npm run bench:run -- peers`: kvorum, and etcd with a native load generator.

import { execFile, execFileSync, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { runLoad, type LoadClient, type LoadResult, type Workload } from '../src/cli/bench/load.js';
import { CpuMeter, type NodeProcess, type CpuUsage } from '../src/cli/bench/processes.js';
import { connectTo, onCleanup, startCluster, temporaryDirectory } from '../test/e2e/processes.js';
import { cpuSteal } from './machine.js';

export interface Stats extends Pick<
  LoadResult,
  'operations' | 'failed' | 'operationsPerSecond' | 'p50Ms' | 'p99Ms' | 'p999Ms'
> {
  /** CPU time per completed request, summed over the three servers and the load generator. */
  readonly processorMicroseconds: number;
}

/** One run. */
export interface Measured extends Stats, CpuUsage {
  /** The longest time without a completed request. Only etcd's load generator reports it. */
  readonly longestPauseMs?: number;
}

/** When a run ends: after this many requests, or after this long. */
export interface Limits {
  readonly operationsMax?: number;
  readonly seconds?: number;
}

/** Connected clients that repeat one workload. */
export interface Load {
  run(limits: Limits): Promise<Measured>;
  close(): void;
}

export interface System {
  readonly name: string;
  readonly version: string;
  /** Its gets are not linearizable: they need no quorum, and so do less work than kvorum's. */
  readonly mayReadStale?: boolean;
  open(workload: Workload, keys: number): Load;
}

const run = promisify(execFile);
const timeoutMs = 30_000;
/** The number of client objects that share the requests, for systems loaded from this process. */
export const connectionCount = 4;

export async function startKvorum(version: string): Promise<System> {
  const { cluster } = await startCluster();
  const connections = await Promise.all(Array.from({ length: connectionCount }, () => connectTo(cluster.endpoints)));
  const processes = cluster.nodes.map(({ id }) => ({ id, pid: cluster.pid(id) ?? 0 }));
  return { name: 'kvorum', version, open: loadedFromHere(connections, processes) };
}

/** Generates load from this process, whose CPU time is added to that of the servers. */
export function loadedFromHere(connections: readonly LoadClient[], processes: readonly NodeProcess[]): System['open'] {
  return (workload, keys) => ({
    async run({ operationsMax = Infinity, seconds = Infinity }) {
      const meter = new CpuMeter(processes);
      const options = { keys, operationsMax, durationMs: seconds * 1_000, timeoutMs };
      const result = await runLoad(connections, workload, options);
      return { ...result, ...meter.read(result.operations) };
    },
    close: () => undefined,
  });
}

export const etcdScript = fileURLToPath(new URL('./etcd/etcd.sh', import.meta.url));

export interface EtcdMembers {
  readonly version: string;
  readonly processes: readonly NodeProcess[];
  /** Restarts the exited members at these zero-based indexes. Resolves with all processes. */
  startAgain(nodeIndexes: readonly number[]): Promise<readonly NodeProcess[]>;
}

/** Starts etcd members on this machine. Throws with installation advice if etcd is missing. */
export async function startEtcdMembers(): Promise<EtcdMembers> {
  const directory = temporaryDirectory();
  const version = (await run(etcdScript, ['version'])).stdout.trim();
  onCleanup(() => execFileSync(etcdScript, ['down', directory]));
  const start = async (...args: string[]): Promise<NodeProcess[]> => {
    const { stdout } = await run(etcdScript, args);
    return stdout.split('\n', 3).map((pid, at) => ({ id: `n${at + 1}`, pid: Number(pid) }));
  };
  return {
    version,
    processes: await start('up', directory),
    startAgain: (nodeIndexes) => start('again', directory, ...nodeIndexes.map((at) => `${at + 1}`)),
  };
}

export async function startEtcd(): Promise<System> {
  const { version, processes } = await startEtcdMembers();
  return { name: 'etcd', version, open: (workload, keys) => openEtcdLoad(processes, workload, keys) };
}

/**
 * The load generator is a separate process. Its CPU time is added to that of the members. `flags` override
 * those of the workload.
 */
export function openEtcdLoad(
  processes: readonly NodeProcess[],
  workload: Workload,
  keys: number,
  flags: readonly string[] = [],
): Load {
  return openLoadProcess(processes, etcdScript, ['load', ...etcdFlags(workload, keys), ...flags]);
}

/** Starts a load generator that reads the limits of each run from stdin, and prints its results as JSON. */
export function openLoadProcess(processes: readonly NodeProcess[], program: string, parts: readonly string[]): Load {
  const child = spawn(program, parts, { stdio: ['pipe', 'pipe', 'inherit'] });
  onCleanup(() => child.kill());
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    async run({ operationsMax = 1e15, seconds = 1e6 }) {
      const meter = new CpuMeter(processes);
      child.stdin.write(`${operationsMax} ${seconds}\n`);
      const line = await lines.next();
      if (line.done === true) throw new Error(`the load generator ${program} exited during a run`);
      const { loadCpuMicroseconds, ...stats } = JSON.parse(line.value) as Stats & {
        loadCpuMicroseconds: number;
      };
      const { operations } = stats;
      const { processorMicroseconds, processorMicrosecondsOf } = meter.read(operations);
      const ofLoad = operations === 0 ? 0 : loadCpuMicroseconds / operations;
      return {
        ...stats,
        processorMicroseconds: processorMicroseconds + ofLoad,
        processorMicrosecondsOf: { ...processorMicrosecondsOf, load: ofLoad },
      };
    },
    close: () => child.stdin.end(),
  };
}

function etcdFlags(workload: Workload, keys: number): string[] {
  const { operation, clients, valueBytes, distribution, readPercent = 0 } = workload;
  // Use more connections than kvorum's client needs. With fewer, etcd's client would be the bottleneck.
  const connections = Math.min(clients, Math.max(10, Math.ceil(clients / 10)));
  const flags = { op: operation, clients, conns: connections, size: valueBytes, keys, reads: readPercent };
  const uniform = distribution === 'uniform';
  return Object.entries({ ...flags, uniform }).map(([name, value]) => `-${name}=${value}`);
}

/** A run is repeated if CPU steal exceeds this share. */
const stolenShareMax = 0.05;
const triesMax = 3;

/** Measures one run. Only CPU steal decides whether it is repeated, never the results. */
export async function runUndisturbed(load: Load, limits: Limits): Promise<Measured> {
  for (let tries = 1; ; tries++) {
    const stolenShare = cpuSteal();
    const measured = await load.run(limits);
    const share = stolenShare();
    if (share <= stolenShareMax) return measured;
    const isLast = tries === triesMax;
    console.error(`CPU steal was ${Math.round(100 * share)}%: ${isLast ? 'keeping' : 'repeating'} the run`);
    if (isLast) return measured;
  }
}
