// npm run bench:run -- peers: compares kvorum with another system under the same loads, on this machine.
//
//   npm run bench:run -- peers [--beside etcd] [--quick] [--rounds 3] [--seconds 10] [--keys-max N]
//                              [--keys N] [--ops put,get] [--clients 1,64] [--value-bytes N] [--out DIR]
//
// --beside: etcd (with a load generator in Go), etcd3 (etcd through that npm client), zookeeper, nats or redis.
// All but the first are driven from Node, as kvorum is. Every system syncs each write before it responds, and
// all but Redis have three replicas. Of these replicated systems, only kvorum and etcd have linearizable gets:
// ZooKeeper and NATS KV serve a get without a quorum, so it may be stale.
//
// Both systems stay running and are loaded alternately, so both runs of a pair see the same machine conditions.
// Each load warms up until its rate settles. --quick takes under ten minutes. --keys-max skips loads with more
// keys, --keys sets the number of keys of every load, and --ops, --clients and --value-bytes select loads.
// Writes JSON and SVG files named after the peer (etcd.json, etcd.svg) to DIR.
//
// For etcd, run `bench/etcd/etcd.sh install` first. For ZooKeeper, install Debian's libzookeeper-java, or set
// ZOOKEEPER_CLASSPATH. NATS is downloaded from Debian. ETCD_BIN, JAVA_BIN, NATS_BIN and REDIS_BIN name the
// directories of other builds.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { Workload } from '../src/cli/bench/load.js';
import { describeMachine } from '../src/cli/bench/report.js';
import { integerParser } from '../src/cli/terminal/options.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import { cleanUpAll } from '../test/e2e/processes.js';
import { machineName } from './machine.js';
import { drawRatios } from './plot.js';
import { rowName, rowOf, type Pair, type Row } from './ratios.js';
import { recordFigure } from './report/record.js';
import { startEtcdOfNode, startNats, startRedis } from './node-clients.js';
import { runUndisturbed, startEtcd, startKvorum, type Stats, type System } from './systems.js';
import { dataSets, plainDataSets, quickDataSets, type DataSet } from './workloads.js';
import { startZooKeeper } from './zookeeper.js';

const { values } = parseArgs({
  options: {
    beside: { type: 'string', default: 'etcd' },
    quick: { type: 'boolean', default: false },
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string' },
    'keys-max': { type: 'string', default: '1000000' },
    keys: { type: 'string' },
    ops: { type: 'string' },
    clients: { type: 'string' },
    'value-bytes': { type: 'string' },
    out: { type: 'string', default: 'bench-peers' },
  },
});
const rounds = integerParser(1, 100)(values.rounds);
const seconds = integerParser(1, 3_600)(values.seconds ?? (values.quick ? '3' : '10'));
const keysOverride = values.keys === undefined ? undefined : integerParser(1, 100_000_000)(values.keys);

const peers: Readonly<Record<string, () => Promise<System>>> = {
  etcd: startEtcd,
  etcd3: startEtcdOfNode,
  zookeeper: startZooKeeper,
  nats: startNats,
  redis: startRedis,
};

/** A rate has settled once it grows by no more than this factor from one second to the next. */
const settledGrowth = 1.05;
const warmUpSecondsMax = values.quick ? 3 : 10;
/**
 * The JVM optimizes a method after about 15,000 calls, and its rate can seem settled before that. Beside ZooKeeper,
 * both systems therefore first serve this many requests of each operation, from so few clients that few share a sync.
 */
const jitWarmUp = { operations: 20_000, clients: 2 };
/** The maximum bytes of values in flight while the key space is filled. */
const fillBytesMax = 8 * 1_048_576;

async function fill(system: System, { keys, workloads: [first] }: DataSet): Promise<void> {
  if (first === undefined) return;
  const clients = Math.min(256, keys, Math.ceil(fillBytesMax / first.valueBytes));
  const put = {
    operation: 'put',
    distribution: 'sequential',
    clients,
    valueBytes: first.valueBytes,
  } as const;
  const load = system.open(put, keys);
  await load.run({ operationsMax: keys });
  load.close();
}

async function warmUpJit(system: System, workloads: readonly Workload[], keys: number): Promise<void> {
  for (const workload of new Map(workloads.map((workload) => [workload.operation, workload])).values()) {
    const load = system.open({ ...workload, clients: jitWarmUp.clients }, keys);
    await load.run({ operationsMax: jitWarmUp.operations });
    load.close();
  }
}

async function measure(system: System, workload: Workload, keys: number): Promise<Stats> {
  const load = system.open(workload, keys);
  let before = 0;
  for (let second = 1; second <= warmUpSecondsMax; second++) {
    const { operationsPerSecond } = await load.run({ seconds: 1 });
    if (operationsPerSecond <= before * settledGrowth) break;
    before = operationsPerSecond;
  }
  const stats = await runUndisturbed(load, { seconds });
  load.close();
  return stats;
}

function chosenDataSets(): readonly DataSet[] {
  if (values.beside !== 'etcd') return plainDataSets;
  return values.quick ? quickDataSets : dataSets.filter(({ keys }) => keys <= Number(values['keys-max']));
}

function isSelected(list: string | undefined, value: string | number): boolean {
  return list?.split(',').includes(String(value)) ?? true;
}

async function measureAll(kvorum: System, peer: System): Promise<Row[]> {
  const rows: Row[] = [];
  for (const dataSet of chosenDataSets()) {
    const keys = keysOverride ?? dataSet.keys;
    const workloads = dataSet.workloads.filter(
      ({ operation, clients, valueBytes }) =>
        isSelected(values.ops, operation) &&
        isSelected(values.clients, clients) &&
        isSelected(values['value-bytes'], valueBytes),
    );
    if (workloads.length === 0) continue;
    console.error(`filling ${keys} keys`);
    for (const system of [kvorum, peer]) {
      await fill(system, { ...dataSet, keys });
      if (values.beside === 'zookeeper') await warmUpJit(system, workloads, keys);
    }
    for (const workload of workloads) {
      const pairs: Pair[] = [];
      for (let round = 1; round <= rounds; round++) {
        pairs.push({
          kvorum: await measure(kvorum, workload, keys),
          peer: await measure(peer, workload, keys),
        });
      }
      const row = rowOf(workload, keys, pairs);
      const rates = (['kvorum', 'peer'] as const).map((side) => pairs.map((pair) => pair[side].operationsPerSecond));
      recordFigure(`${rowName(row)}: requests/s`, rates);
      console.error(`${rowName(row)}: ${row.rateRatios.join(', ')}`);
      rows.push(row);
    }
  }
  return rows;
}

function tableOf(rows: readonly Row[]): string[] {
  const both = ({ medians: { kvorum, peer } }: Row, field: keyof Stats, digits = 0): string =>
    `${kvorum[field].toFixed(digits)} / ${peer[field].toFixed(digits)}`;
  const head = [
    'kvorum / peer',
    'rate',
    'p99',
    'CPU',
    'per second',
    'p50 ms',
    'p99 ms',
    'p99.9 ms',
    'CPU µs',
    'failed',
  ];
  const lines = rows.map((row) => [
    rowName(row),
    ...[row.rateRatio, row.p99Ratio, row.processorRatio].map((ratio) => ratio.toFixed(2)),
    both(row, 'operationsPerSecond'),
    both(row, 'p50Ms', 2),
    both(row, 'p99Ms', 2),
    both(row, 'p999Ms', 2),
    both(row, 'processorMicroseconds'),
    both(row, 'failed'),
  ]);
  return alignColumns([head, ...lines], [1, 2, 3, 4, 5, 6, 7, 8, 9]);
}

// etcd runs in separate processes, which Ctrl-C must not leave running.
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}
const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string };
const startPeer = peers[values.beside];
if (startPeer === undefined) {
  console.error(`--beside must be one of ${Object.keys(peers).join(', ')}, not ${values.beside}`);
  process.exit(2);
}
try {
  console.error(`starting ${values.beside} and kvorum; what is not here is downloaded the first time`);
  const peer = await startPeer();
  const kvorum = await startKvorum(version);
  const rows = await measureAll(kvorum, peer);
  const machine = describeMachine();
  const title = `kvorum ${kvorum.version} beside ${peer.name} ${peer.version}, ${machineName()}`;
  console.log([title, ...tableOf(rows)].join('\n'));
  const caveat = peer.mayReadStale === true ? `gets of ${peer.name} may be stale` : undefined;
  if (caveat !== undefined) console.log(`Only kvorum's and etcd's gets are linearizable: ${caveat}.`);
  mkdirSync(values.out, { recursive: true });
  const versions = { kvorum: kvorum.version, [values.beside]: peer.version };
  const file = join(values.out, values.beside);
  writeFileSync(`${file}.json`, `${JSON.stringify({ machine, versions, caveat, rounds, seconds, rows }, null, 1)}\n`);
  writeFileSync(`${file}.svg`, drawRatios(rows, caveat === undefined ? title : `${title}; ${caveat}`));
} finally {
  await cleanUpAll();
}
