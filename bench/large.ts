// npm run bench:run -- large: compares kvorum and etcd with a million keys, on this machine.
//
//   npm run bench:run -- large [--keys 1000000] [--rounds 3]
//
// Measures how fast 1,000 clients load the keys, and the memory of the largest node afterwards. Then, for
// each system: random puts; the time from restarting one killed node, or all, to a linearizable read on it;
// and the time from killing the leader to the next acknowledged write.

import { readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import type { Workload } from '../src/cli/bench/load.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import { connect } from '../src/client/index.js';
import { connectTo, currentLeader, cleanUpAll, startCluster } from '../test/e2e/processes.js';
import { aWhile, until } from '../test/waiting.js';
import { median } from './ratios.js';
import { loadedFromHere, openEtcdLoad, startEtcdMembers, type Limits, type System } from './systems.js';

const { values } = parseArgs({
  options: { keys: { type: 'string', default: '1000000' }, rounds: { type: 'string', default: '3' } },
});
const keys = Number(values.keys);
const all = [0, 1, 2];
/** The timeout of one attempt. A request sent to a dead leader may never get a response. */
const tryMs = 250;

/** A three-node cluster whose nodes are addressed by index. */
interface Large extends Pick<System, 'name' | 'open'> {
  pids(): readonly number[];
  leader(): Promise<number>;
  revision(): Promise<number>;
  /** Resolves when the nodes have exited. */
  kill(nodeIndexes: readonly number[]): Promise<unknown>;
  start(nodeIndexes: readonly number[]): unknown;
  /** One attempt at a linearizable read served by this node. */
  read(nodeIndex: number): Promise<unknown>;
  /** One attempt at a write through this node, which must be running. */
  write(nodeIndex: number): Promise<unknown>;
}

async function largeKvorum(): Promise<Large> {
  const { cluster, client } = await startCluster();
  const ids = cluster.nodes.map(({ id }) => id);
  const connections = await Promise.all([1, 2, 3, 4].map(() => connectTo(cluster.endpoints)));
  return {
    name: 'kvorum',
    open: loadedFromHere(connections, []),
    pids: () => ids.map((id) => cluster.pid(id) ?? 0),
    leader: async () => ids.indexOf(await currentLeader(client)),
    revision: async () => (await client.getWithRevision('probe')).revision,
    kill: (nodeIndexes) => Promise.all(nodeIndexes.map((at) => cluster.kill(ids[at] ?? ''))),
    start: (nodeIndexes) => nodeIndexes.forEach((at) => cluster.start(ids[at] ?? '')),
    async read(nodeIndex) {
      const endpoints = cluster.endpoints.slice(nodeIndex, nodeIndex + 1);
      await using own = await connect({ endpoints, endpointsOnly: true, lazy: true });
      await own.get('probe', { readFrom: 'nearest', timeoutMs: tryMs });
    },
    write: () => client.put('probe', '', { timeoutMs: tryMs }),
  };
}

async function largeEtcd(): Promise<Large> {
  const members = await startEtcdMembers();
  let { processes } = members;
  const pids = (): number[] => processes.map(({ pid }) => pid);
  const status = (nodeIndex: number): Promise<EtcdResponse> =>
    until(() => requestEtcd(nodeIndex, 'maintenance/status'), 'the status of etcd');
  return {
    name: `etcd ${members.version}`,
    open: (workload) => openEtcdLoad([], workload, keys),
    pids,
    async leader() {
      const responses = await Promise.all(all.map(status));
      return responses.findIndex(({ header, leader }) => header.member_id === leader);
    },
    revision: async () => Number((await status(0)).header.revision),
    kill(nodeIndexes) {
      const killed = pids().filter((_, at) => nodeIndexes.includes(at));
      for (const pid of killed) process.kill(pid, 'SIGKILL');
      return until(() => killed.every(hasEnded), 'the end of etcd');
    },
    start: async (nodeIndexes) => (processes = await members.startAgain(nodeIndexes)),
    read: (nodeIndex) => requestEtcd(nodeIndex, 'kv/range', { key: btoa('probe') }),
    write: (nodeIndex) => requestEtcd(nodeIndex, 'kv/put', { key: btoa('probe') }),
  };
}

interface EtcdResponse {
  readonly header: { readonly member_id: string; readonly revision: string };
  readonly leader?: string;
}

async function requestEtcd(nodeIndex: number, call: string, request: object = {}): Promise<EtcdResponse> {
  const options = { method: 'POST', body: JSON.stringify(request), signal: AbortSignal.timeout(tryMs) };
  const response = await fetch(`http://127.0.0.1:${nodeIndex + 1}2379/v3/${call}`, options);
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()) as EtcdResponse;
}

/** Whether the process has exited. A zombie has. */
function hasEnded(pid: number): boolean {
  try {
    return /^State:\s+Z.*^Threads:\s+1$/ms.test(readFileSync(`/proc/${pid}/status`, 'utf8'));
  } catch {
    return true;
  }
}

function largestMegabytes(system: Large, field: 'RssAnon' | 'VmRSS'): number {
  const line = new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm');
  const sizes = system.pids().map((pid) => line.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);
  return (Math.max(...sizes.map(Number)) * 1_024) / 1e6;
}

async function msUntil(attempt: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await until(() => attempt().then(() => true), 'an answer');
  return performance.now() - startedMs;
}

/** Puts per second in the last run. */
async function putRate(
  system: Large,
  shape: Pick<Workload, 'clients' | 'distribution'>,
  ...runs: Limits[]
): Promise<number> {
  const load = system.open({ operation: 'put', valueBytes: 256, ...shape }, keys);
  let rate = NaN;
  for (const limits of runs) rate = (await load.run(limits)).operationsPerSecond;
  load.close();
  return rate;
}

async function loadAll(system: Large): Promise<Record<string, number>> {
  const shape = { clients: 1_000, distribution: 'sequential' } as const;
  // The etcd load generator is built on first use.
  await putRate(system, shape, { operationsMax: 1 });
  const startedMs = performance.now();
  const reachedMs = async (part: number): Promise<number> => {
    while ((await system.revision()) < part * keys) await aWhile(100);
    return performance.now();
  };
  const loading = putRate(system, shape, { operationsMax: keys });
  const [firstEndMs, lastStartMs, rate] = [await reachedMs(0.1), await reachedMs(0.9), await loading];
  return {
    'loaded per second': rate,
    'last tenth, % of the rate of the first': (100 * (firstEndMs - startedMs)) / (performance.now() - lastStartMs),
    'RssAnon, MB': largestMegabytes(system, 'RssAnon'),
    'VmRSS, MB': largestMegabytes(system, 'VmRSS'),
  };
}

async function oneRound(system: Large): Promise<Record<string, number>> {
  const stats: Record<string, number> = {};
  for (const clients of [1_000, 64]) {
    const rate = await putRate(system, { clients, distribution: 'uniform' }, { seconds: 6 }, { seconds: 4 });
    stats[`uniform puts per second, ${clients} clients`] = rate;
  }
  const leader = await system.leader();
  const killing = system.kill([leader]);
  stats['leader killed until a write, ms'] = await msUntil(() => system.write((leader + 1) % 3));
  await killing;
  await system.start([leader]);
  stats['one node started until a read, ms'] = await msUntil(() => system.read(leader));
  await system.kill(all);
  await system.start(all);
  stats['all started until a read, ms'] = await msUntil(() => system.read(leader));
  for (const nodeIndex of all) await msUntil(() => system.read(nodeIndex));
  return stats;
}

/** The medians, and the median of the per-pair ratios. */
function rowsOf(pairs: readonly (readonly Record<string, number>[])[]): string[][] {
  return Object.keys(pairs[0]?.[0] ?? {}).map((name) => {
    const [own = [], other = []] = [0, 1].map((side) => pairs.map((pair) => pair[side]?.[name] ?? NaN));
    const ratio = median(own.map((figure, at) => figure / (other[at] ?? NaN)));
    return [name, median(own).toFixed(0), median(other).toFixed(0), ratio.toFixed(2)];
  });
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}
try {
  const [kvorum, etcd] = [await largeKvorum(), await largeEtcd()];
  const loaded = [await loadAll(kvorum), await loadAll(etcd)];
  const rounds: Record<string, number>[][] = [];
  while (rounds.length < Number(values.rounds)) rounds.push([await oneRound(kvorum), await oneRound(etcd)]);
  const head = [`${keys} keys`, kvorum.name, etcd.name, 'ratio'];
  console.log(alignColumns([head, ...rowsOf([loaded]), ...rowsOf(rounds)], [1, 2, 3]).join('\n'));
} finally {
  await cleanUpAll();
}
