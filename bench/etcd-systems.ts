// Three kvorum nodes beside three etcd members, for the benchmarks that load both through the etcd API.

import { assertDefined } from '../src/base/assert.js';
import type { Workload } from '../src/cli/bench/load.js';
import type { NodeProcess } from '../src/cli/bench/processes.js';
import { findFreePorts, LocalCluster, type LocalNode } from '../src/local/local-cluster.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import { startCommand, temporaryDirectory } from '../test/e2e/processes.js';
import { until } from '../test/waiting.js';
import { median } from './ratios.js';
import { recordFigure } from './report/record.js';
import { openEtcdLoad, startEtcdMembers, type Limits, type Load, type Measured } from './systems.js';

const keysPerFill = 100;

export interface System {
  readonly name: string;
  readonly addresses: readonly string[];
  processes: readonly NodeProcess[];
  /** Starts a node again that has exited. */
  restart(index: number): Promise<void> | void;
}

/**
 * `LocalCluster` would start each node in its own session. Linux shares the CPU between sessions, so these nodes
 * would not be scheduled like etcd's members, which are in the session of the benchmark.
 */
export async function startKvorum(): Promise<System> {
  const { nodes, endpoints, clusterFile } = new LocalCluster({
    directory: temporaryDirectory(),
    ports: await findFreePorts(3),
  });
  const start = ({ id, dataDirectory }: LocalNode): NodeProcess => {
    const flags = ['--cluster', clusterFile, '--node', id, '--data-dir', dataDirectory, '--log-level', 'error'];
    return { id, pid: startCommand(['start', ...flags]).child.pid ?? 0 };
  };
  return {
    name: 'kvorum',
    addresses: endpoints,
    processes: nodes.map(start),
    restart(this: System, index) {
      this.processes = this.processes.with(index, start(assertDefined(nodes[index], 'node')));
    },
  };
}

async function startEtcd(): Promise<System> {
  const members = await startEtcdMembers();
  return {
    name: `etcd ${members.version}`,
    addresses: [1, 2, 3].map((member) => `127.0.0.1:${member}2379`),
    processes: members.processes,
    async restart(this: System, index) {
      this.processes = await members.startAgain([index]);
    },
  };
}

export async function post(address: string, path: string, body: object): Promise<unknown> {
  const request = { method: 'POST', body: JSON.stringify(body), signal: AbortSignal.timeout(3_000) };
  const response = await fetch(`http://${address}/v3/${path}`, request);
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

/** Whether the node completes a linearizable read. */
export function servesReads(address: string): Promise<boolean> {
  return post(address, 'kv/range', { key: btoa('probe') }).then(
    () => true,
    () => false,
  );
}

export async function isLeader(address: string): Promise<boolean> {
  const status = (await post(address, 'maintenance/status', {})) as { header: { member_id: string }; leader?: string };
  return status.header.member_id === status.leader;
}

export async function readTerm(address: string): Promise<number> {
  return Number(((await post(address, 'maintenance/status', {})) as { raftTerm: string }).raftTerm);
}

/** Waits until every node serves a linearizable read, and returns the index of the leader. */
export function untilServing({ name, addresses }: System): Promise<number> {
  return until(async () => {
    if ((await Promise.all(addresses.map(servesReads))).includes(false)) return false;
    const index = (await Promise.all(addresses.map(isLeader))).indexOf(true);
    return index >= 0 && index;
  }, `all nodes of ${name} to serve`);
}

/** Clients of etcd's Go library. `flags` are those of bench/etcd/load.go. */
export function open(system: System, clients: number, keys: number, ...flags: string[]): Load {
  const workload: Workload = { operation: 'put', clients, valueBytes: 256, distribution: 'sequential' };
  return openEtcdLoad(system.processes, workload, keys, [`-endpoints=${system.addresses.join()}`, ...flags]);
}

export async function runWithoutFailures(load: Load, limits: Limits): Promise<Measured> {
  const measured = await load.run(limits);
  if (measured.failed > 0) throw new Error(`${measured.failed} requests failed, so the run is not valid`);
  return measured;
}

export async function fill(system: System, keys: number): Promise<void> {
  const load = open(system, 16, keys, '-op=fill');
  await runWithoutFailures(load, { operationsMax: Math.ceil(keys / keysPerFill) });
  load.close();
}

/** Measures the systems in turns, and returns each system's results. */
export async function alternately<T, Result>(
  systems: readonly T[],
  roundCount: number,
  measure: (system: T) => Promise<Result>,
): Promise<Result[][]> {
  const results = systems.map((): Result[] => []);
  for (let round = 0; round < roundCount; round++) {
    for (const [index, system] of systems.entries()) results[index]?.push(await measure(system));
  }
  return results;
}

/** Records a figure, and returns its row: each system's median, the median ratio, each round's ratio and the goal. */
export function comparisonRow<Result>(
  label: string,
  goal: string,
  results: Result[][],
  pick: (result: Result) => number,
): string[] {
  const columns = results.map((ofSystem) => ofSystem.map(pick));
  recordFigure(label, columns);
  const [ours = [], theirs] = columns;
  const ratios = theirs?.map((value, round) => (ours[round] ?? NaN) / value);
  const comparison = ratios && [median(ratios).toFixed(2), ratios.map((ratio) => ratio.toFixed(2)).join(' '), goal];
  return [label, ...columns.map((column) => median(column).toFixed(0)), ...(comparison ?? [])];
}

/** Starts kvorum and, if wanted, etcd, and waits until both serve. */
export async function startSystems(withEtcd: boolean): Promise<System[]> {
  const systems = [await startKvorum(), ...(withEtcd ? [await startEtcd()] : [])];
  for (const system of systems) await untilServing(system);
  return systems;
}

/** Prints rows from `comparisonRow` under their headings. */
export function printComparison(systems: readonly System[], rows: readonly string[][]): void {
  const head = ['', ...systems.map(({ name }) => name), ...(systems.length > 1 ? ['ratio', 'rounds', 'goal'] : [])];
  console.log(`${alignColumns([head, ...rows]).join('\n')}\n`);
}
