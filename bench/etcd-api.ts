// npm run bench:run -- etcd-api: compares kvorum's etcd API with etcd, both through etcd's Go client on three nodes.
// Needs Go, the client and etcd (bench/etcd/etcd.sh install, or ETCD_BIN). Takes about 2 minutes.
//
//   npm run bench:run -- etcd-api [rates] [list] [failover] [--seconds 1] [--rounds 3] [--keys 100000] [--no-etcd]
//
// rates: puts and linearizable gets of 256-byte values of 1,000 keys, by 64 and by 1,000 clients.
// list: the time to read `--keys` keys at a new revision in pages of 500, with the count of every page checked.
// failover: the longest time without a successful put by 8 clients, when the leader gets SIGKILL. A put times
// out after 100 ms, because etcd never responds to one that a follower has forwarded to the dead leader.
// The systems take turns, and each ratio is the median of the rounds.

import { parseArgs } from 'node:util';
import { defined } from '../src/base/assert.js';
import type { Workload } from '../src/cli/bench/load.js';
import type { NodeProcess } from '../src/cli/bench/processes.js';
import { freePorts, LocalCluster, type LocalNode } from '../src/local/local-cluster.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import { cleanUpAll, startCommand, temporaryDirectory } from '../test/e2e/processes.js';
import { aWhile, until } from '../test/waiting.js';
import { median } from './ratios.js';
import { openEtcdLoad, startEtcdMembers, type Limits, type Load, type Measured } from './systems.js';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seconds: { type: 'string', default: '1' },
    rounds: { type: 'string', default: '3' },
    keys: { type: 'string', default: '100000' },
    'no-etcd': { type: 'boolean', default: false },
  },
});

const rateKeys = 1_000;
const keysPerFill = 100;
/** V8 optimizes by the number of calls, not by time. */
const warmUp: Limits = { operationsMax: 40_000, seconds: 12 };
const failoverSeconds = 3;
const killAfterMs = 300;

interface System {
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
async function startKvorum(): Promise<System> {
  const { nodes, endpoints, clusterFile } = new LocalCluster({
    directory: temporaryDirectory(),
    ports: await freePorts(3),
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
      this.processes = this.processes.with(index, start(defined(nodes[index], 'node')));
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

/** Waits until every node serves a linearizable read, and returns the index of the leader. */
function untilServing({ name, addresses }: System): Promise<number> {
  const post = async (address: string, path: string, body: object): Promise<unknown> => {
    const response = await fetch(`http://${address}/v3/${path}`, {
      method: 'POST',
      body: JSON.stringify(body),
    });
    if (!response.ok) throw new Error(await response.text());
    return response.json();
  };
  const isLeader = async (address: string): Promise<boolean> => {
    await post(address, 'kv/range', { key: btoa('probe') });
    const status = (await post(address, 'maintenance/status', {})) as {
      header: { member_id: string };
      leader?: string;
    };
    return status.header.member_id === status.leader;
  };
  return until(async () => {
    const index = (await Promise.all(addresses.map(isLeader))).indexOf(true);
    return index >= 0 && index;
  }, `all nodes of ${name} to serve`);
}

function open(system: System, clients: number, keys: number, ...flags: string[]): Load {
  const workload: Workload = { operation: 'put', clients, valueBytes: 256, distribution: 'sequential' };
  return openEtcdLoad(system.processes, workload, keys, [`-endpoints=${system.addresses.join()}`, ...flags]);
}

async function runWithoutFailures(load: Load, limits: Limits): Promise<Measured> {
  const measured = await load.run(limits);
  if (measured.failed > 0) throw new Error(`${measured.failed} requests failed, so the run is not valid`);
  return measured;
}

async function fill(system: System, keys: number): Promise<void> {
  const load = open(system, 16, keys, '-op=fill');
  await runWithoutFailures(load, { operationsMax: Math.ceil(keys / keysPerFill) });
  load.close();
}

/** Measures the systems in turns, and returns each system's results. */
async function alternately<T, Result>(
  systems: readonly T[],
  measure: (system: T) => Promise<Result>,
): Promise<Result[][]> {
  const results = systems.map((): Result[] => []);
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const [index, system] of systems.entries()) results[index]?.push(await measure(system));
  }
  return results;
}

function rowOf<Result>(label: string, goal: string, results: Result[][], pick: (result: Result) => number): string[] {
  const columns = results.map((ofSystem) => ofSystem.map(pick));
  const [ours = [], theirs] = columns;
  const ratios = theirs?.map((value, round) => (ours[round] ?? NaN) / value);
  const comparison = ratios && [median(ratios).toFixed(2), ratios.map((ratio) => ratio.toFixed(2)).join(' '), goal];
  return [label, ...columns.map((column) => median(column).toFixed(0)), ...(comparison ?? [])];
}

async function compareRates(systems: readonly System[]): Promise<string[][]> {
  const rows: string[][] = [];
  for (const system of systems) await fill(system, rateKeys);
  // The higher rate of 1,000 clients warms the nodes up sooner, so it comes first.
  for (const clients of [1_000, 64]) {
    for (const operation of ['put', 'get']) {
      const loads = systems.map((system) => open(system, clients, rateKeys, `-op=${operation}`));
      for (const load of loads) await runWithoutFailures(load, warmUp);
      const results = await alternately(loads, (load) => runWithoutFailures(load, { seconds: Number(values.seconds) }));
      for (const load of loads) load.close();
      rows.push(
        rowOf(`${operation}s per second, ${clients} clients`, '>= 0.6', results, (run) => run.operationsPerSecond),
        rowOf('  CPU µs per call, servers', '', results, (run) => run.processorMicroseconds - clientCpuOf(run)),
        rowOf('  CPU µs per call, client', '', results, clientCpuOf),
      );
    }
  }
  return rows;
}

function clientCpuOf({ processorMicrosecondsOf }: Measured): number {
  return processorMicrosecondsOf['load'] ?? NaN;
}

async function compareListing(systems: readonly System[]): Promise<string[][]> {
  const keys = Number(values.keys);
  for (const system of systems) await fill(system, keys);
  const loads = systems.map((system) => open(system, 1, keys, '-op=list', '-timeout=10m'));
  const results = await alternately(loads, (load) => runWithoutFailures(load, { operationsMax: 1 }));
  for (const load of loads) load.close();
  return [rowOf(`ms to list ${keys} keys`, '<= 2', results, (run) => run.p50Ms)];
}

async function compareFailover(systems: readonly System[]): Promise<string[][]> {
  const results = await alternately(systems, async (system) => {
    const leader = await untilServing(system);
    const load = open(system, 8, rateKeys, '-timeout=100ms');
    await load.run({ seconds: 0.3 });
    const running = load.run({ seconds: failoverSeconds });
    await aWhile(killAfterMs);
    process.kill(defined(system.processes[leader], 'leader').pid, 'SIGKILL');
    const { longestPauseMs = NaN } = await running;
    load.close();
    await system.restart(leader);
    await untilServing(system);
    return longestPauseMs;
  });
  return [rowOf('ms of pause after a leader kill', '<= 0.2', results, (pauseMs) => pauseMs)];
}

try {
  const systems = [await startKvorum(), ...(values['no-etcd'] ? [] : [await startEtcd()])];
  for (const system of systems) await untilServing(system);
  const head = ['', ...systems.map(({ name }) => name), ...(systems.length > 1 ? ['ratio', 'rounds', 'goal'] : [])];
  for (const [name, part] of Object.entries({
    rates: compareRates,
    list: compareListing,
    failover: compareFailover,
  })) {
    if (positionals.length > 0 && !positionals.includes(name)) continue;
    console.log(`${alignColumns([head, ...(await part(systems))]).join('\n')}\n`);
  }
} finally {
  await cleanUpAll();
}
