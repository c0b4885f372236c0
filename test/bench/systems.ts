// Systems of `npm run bench:run -- peers`: kvorum, and etcd as its own load generator sees it. Three processes each.

import { execFile, execFileSync, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { runLoad, type LoadClient, type LoadResult, type Workload } from '../../src/cli/bench/load.js';
import { ProcessorMeter, type NodeProcess, type ProcessorUse } from '../../src/cli/bench/processes.js';
import { connectTo, onEnd, startCluster, temporaryFolder } from '../e2e/processes.js';

export interface Figures extends Pick<
  LoadResult,
  'operations' | 'failed' | 'operationsPerSecond' | 'p50Ms' | 'p99Ms' | 'p999Ms'
> {
  /** Processor time for each answered request: of the three processes and of what loads them. */
  readonly processorMicroseconds: number;
}

/** One run. */
export type Measured = Figures & ProcessorUse;

/** When a run ends: after this many requests, or after this long. */
export interface Limits {
  readonly operationsMax?: number;
  readonly seconds?: number;
}

/** Clients that are connected and do the same again and again. */
export interface Load {
  run(limits: Limits): Promise<Measured>;
  close(): void;
}

export interface System {
  readonly name: string;
  readonly version: string;
  open(workload: Workload, keys: number): Load;
}

const run = promisify(execFile);
const timeoutMs = 30_000;
/** Client objects that share the requests, of each system that is loaded from this process. */
export const connectionCount = 4;

export async function startKvorum(version: string): Promise<System> {
  const { cluster } = await startCluster();
  const connections = await Promise.all(
    Array.from({ length: connectionCount }, () => connectTo(cluster.endpoints)),
  );
  const processes = cluster.nodes.map(({ id }) => ({ id, pid: cluster.pid(id) ?? 0 }));
  return { name: 'kvorum', version, open: loadedFromHere(connections, processes) };
}

/** Clients in this process; its processor time counts with that of the servers. */
export function loadedFromHere(
  connections: readonly LoadClient[],
  processes: readonly NodeProcess[],
): System['open'] {
  return (workload, keys) => ({
    async run({ operationsMax = Infinity, seconds = Infinity }) {
      const meter = new ProcessorMeter(processes);
      const options = { keys, operationsMax, durationMs: seconds * 1_000, timeoutMs };
      const result = await runLoad(connections, workload, options);
      return { ...result, ...meter.read(result.operations) };
    },
    close: () => undefined,
  });
}

const etcd = fileURLToPath(new URL('./etcd/etcd.sh', import.meta.url));

export interface EtcdMembers {
  readonly version: string;
  readonly processes: readonly NodeProcess[];
  /** Starts those again that have ended, by their places from 0; resolves with all processes. */
  startAgain(places: readonly number[]): Promise<readonly NodeProcess[]>;
}

/** Members of etcd on this machine. Throws with what to install when it is missing. */
export async function startEtcdMembers(): Promise<EtcdMembers> {
  const folder = temporaryFolder();
  const version = (await run(etcd, ['version'])).stdout.trim();
  onEnd(() => execFileSync(etcd, ['down', folder]));
  const start = async (...words: string[]): Promise<NodeProcess[]> => {
    const { stdout } = await run(etcd, words);
    return stdout.split('\n', 3).map((pid, at) => ({ id: `n${at + 1}`, pid: Number(pid) }));
  };
  return {
    version,
    processes: await start('up', folder),
    startAgain: (places) => start('again', folder, ...places.map((at) => `${at + 1}`)),
  };
}

export async function startEtcd(): Promise<System> {
  const { version, processes } = await startEtcdMembers();
  return { name: 'etcd', version, open: (workload, keys) => openEtcdLoad(processes, workload, keys) };
}

/** The load generator is a process of its own: its processor time is added to that of the members. */
export function openEtcdLoad(processes: readonly NodeProcess[], workload: Workload, keys: number): Load {
  const child = spawn(etcd, ['load', ...etcdFlags(workload, keys)], { stdio: ['pipe', 'pipe', 'inherit'] });
  onEnd(() => child.kill());
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    async run({ operationsMax = 1e15, seconds = 1e6 }) {
      const meter = new ProcessorMeter(processes);
      child.stdin.write(`${operationsMax} ${seconds}\n`);
      const line = await lines.next();
      if (line.done === true) throw new Error(`${etcd} load ended before its time`);
      const { loadProcessorMicroseconds, ...figures } = JSON.parse(line.value) as Figures & {
        loadProcessorMicroseconds: number;
      };
      const { operations } = figures;
      const { processorMicroseconds, processorMicrosecondsOf } = meter.read(operations);
      const ofLoad = operations === 0 ? 0 : loadProcessorMicroseconds / operations;
      return {
        ...figures,
        processorMicroseconds: processorMicroseconds + ofLoad,
        processorMicrosecondsOf: { ...processorMicrosecondsOf, load: ofLoad },
      };
    },
    close: () => child.stdin.end(),
  };
}

function etcdFlags(workload: Workload, keys: number): string[] {
  const { operation, clients, valueBytes, distribution, readPercent = 0 } = workload;
  // More connections than kvorum's client needs: with fewer, etcd's would be what is measured.
  const connections = Math.min(clients, Math.max(10, Math.ceil(clients / 10)));
  const flags = { op: operation, clients, conns: connections, size: valueBytes, keys, reads: readPercent };
  const uniform = distribution === 'uniform';
  return Object.entries({ ...flags, uniform }).map(([name, value]) => `-${name}=${value}`);
}

/** A run is done again when the host of a virtual machine kept more than this part of its processors. */
const stolenShareMax = 0.05;
const triesMax = 3;

/** One run. Whether it is done again is decided by what the system says of itself, never by its figures. */
export async function runUndisturbed(load: Load, limits: Limits): Promise<Measured> {
  for (let tries = 1; ; tries++) {
    const before = processorTicks();
    const measured = await load.run(limits);
    const after = processorTicks();
    const share = (after.stolen - before.stolen) / Math.max(1, after.all - before.all);
    if (share <= stolenShareMax) return measured;
    const isLast = tries === triesMax;
    console.error(`the host kept ${Math.round(100 * share)} % of a run: ${isLast ? 'it counts' : 'again'}`);
    if (isLast) return measured;
  }
}

/** Since the start of the system; none where it does not tell. */
function processorTicks(): { readonly all: number; readonly stolen: number } {
  if (process.platform !== 'linux') return { all: 0, stolen: 0 };
  // user, nice, system, idle, iowait, irq, softirq, steal: proc_stat(5).
  const ticks = readFileSync('/proc/stat', 'utf8').split(/\s+/, 9).slice(1).map(Number);
  return { all: ticks.reduce((sum, one) => sum + one, 0), stolen: ticks[7] ?? 0 };
}
