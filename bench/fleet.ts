// npm run bench:run -- fleet: many services with mutual TLS and access control, compared with etcd.
//
//   npm run bench:run -- fleet [--callers 64] [--rounds 3] [--cores 0.4] [--build DIRECTORY] [--no-etcd]
//
// Each caller has one request in flight, first on a client of its own and then on one client that all share. kvorum is
// driven by its own client, and etcd by its Go client. Each round starts new nodes, warms them up with 15,000 puts and
// gets, and then times 15,000 requests with values of 256 bytes. Connecting is not timed.
//
// --cores gives each warmed-up member that share of a core, as if it had a slow machine of its own. It needs root and
// cgroup v1. It measures separate clients only, and also a mix of nine gets to each put. The busiest member's main thread
// limits kvorum's rate when each member has cores of its own.
//
// It needs Linux; run `bench/etcd/etcd.sh install` first.

import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { CpuMeter, type NodeProcess } from '../src/cli/bench/processes.js';
import { integerParser } from '../src/cli/terminal/options.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import { cleanUpAll, onCleanup, startProgram, temporaryDirectory } from '../test/e2e/processes.js';
import { freePorts } from '../test/ports.js';
import { connectOf } from '../test/upgrade/builds.js';
import { createCgroup } from './cgroups.js';
import { alternately, comparisonRow, runWithoutFailures } from './etcd-systems.js';
import { machineName } from './machine.js';
import { certificateFiles, etcdMemberCommand, etcdProgram, toFlags } from './secure-members.js';
import { etcdScript, openLoadProcess } from './systems.js';

const { values } = parseArgs({
  options: {
    callers: { type: 'string', default: '64' },
    rounds: { type: 'string', default: '3' },
    cores: { type: 'string' },
    build: { type: 'string', default: '.' },
    'no-etcd': { type: 'boolean', default: false },
  },
});
const callerCount = integerParser(2, 1_000)(values.callers);
const cores = values.cores === undefined ? undefined : Number(values.cores);
if (cores !== undefined && !(cores >= 0.1 && cores <= 64))
  throw new Error(`--cores must be a number from 0.1 to 64, not ${values.cores}`);
const requestCount = 15_000;
const kvorumPath = resolve(values.build, 'bin/kvorum.js');
const connect = await connectOf(resolve(values.build));
const cwd = temporaryDirectory();
const ports = await freePorts(6);
const members = [0, 1, 2].map((index) => ({ id: `n${index + 1}`, address: `127.0.0.1:${ports[index]}` }));
const endpoints = members.map(({ address }) => address);

type Operation = 'put' | 'get' | 'mixed';
type Figures = Readonly<Record<string, number>>;

interface System {
  readonly name: string;
  startCommand(index: number, dataDirectory: string): string[];
  enableAccessControl(): void;
  measure(operation: Operation, clientCount: number, nodes: readonly NodeProcess[]): Promise<Figures>;
}

const tlsOf = (name: string): ReturnType<typeof certificateFiles> => certificateFiles(cwd, name);
const run = (program: string, ...args: string[]): string =>
  execFileSync(program, args, { cwd, encoding: 'utf8', stdio: 'pipe' }).trim();
const runKvorum = (line: string, options = {}): string =>
  run(process.execPath, kvorumPath, ...line.split(' '), ...toFlags(options));
const mainThreadMicroseconds = (pid: number | undefined): number =>
  parseInt(readFileSync(`/proc/${pid}/schedstat`, 'utf8')) / 1_000;

const kvorum: System = {
  name: 'kvorum',
  startCommand: (index, dataDirectory) => [
    process.execPath,
    kvorumPath,
    'start',
    ...toFlags({ cluster: 'cluster.json', node: members[index]?.id, 'data-dir': dataDirectory }),
  ],
  enableAccessControl() {
    for (const line of [
      'user put root --role root',
      'role put orders --read-write bench/',
      'user put orders --role orders',
      'enable',
    ])
      runKvorum(`access ${line}`, { endpoints, timeout: '60s', ...tlsOf('user-root') });
  },
  async measure(operation, clientCount, nodes) {
    const options = { endpoints, tls: tlsOf('user-orders'), timeoutMs: 30_000 };
    const clients = await Promise.all(Array.from({ length: clientCount }, () => connect(options)));
    const close = (): Promise<unknown> => Promise.all(clients.map((kv) => kv.close()));
    onCleanup(close);
    const value = Buffer.alloc(256, 'x');
    await Promise.all(clients.map((kv) => kv.put('bench/session', value)));
    await sleep(1_000);
    const threadsBefore = nodes.map(({ pid }) => mainThreadMicroseconds(pid));
    const [meter, startMs] = [new CpuMeter(nodes), performance.now()];
    const latenciesMs: number[] = [];
    let sentCount = 0;
    const runCaller = async (_: unknown, caller: number): Promise<void> => {
      const kv = clients[caller % clientCount];
      while (kv !== undefined && sentCount < requestCount) {
        const key = `bench/${String(sentCount++).padStart(8, '0')}`;
        const sentMs = performance.now();
        const isPut = operation === 'put' || (operation === 'mixed' && Math.random() < 0.1);
        await (isPut ? kv.put(key, value) : kv.get(key));
        latenciesMs.push(performance.now() - sentMs);
      }
    };
    await Promise.all(Array.from({ length: callerCount }, runCaller));
    const threads = nodes.map(({ pid }, index) => mainThreadMicroseconds(pid) - (threadsBefore[index] ?? NaN));
    const figures = {
      'requests/s': (1_000 * requestCount) / (performance.now() - startMs),
      'CPU µs of nodes and clients': meter.read(requestCount).processorMicroseconds,
      'CPU µs of the busiest main thread': Math.max(...threads) / requestCount,
      'p99 ms': latenciesMs.sort((a, b) => a - b)[Math.floor(0.99 * requestCount)] ?? NaN,
    };
    await close();
    return figures;
  },
};

const etcd: System = {
  name: 'etcd',
  startCommand: (index, dataDirectory) => etcdMemberCommand(cwd, ports, index, dataDirectory),
  enableAccessControl() {
    const { ca: cacert, cert, key } = tlsOf('user-root');
    const flags = toFlags({ endpoints: `https://${endpoints[0]}`, 'command-timeout': '60s', cacert, cert, key });
    const etcdctl = (...args: string[]): string => run(etcdProgram('etcdctl'), ...flags, ...args);
    // etcd's user is the common name of the certificate.
    const user = String(new X509Certificate(readFileSync(tlsOf('user-orders').cert)).toLegacyObject().subject.CN);
    etcdctl('role', 'add', 'orders');
    etcdctl('role', 'grant-permission', 'orders', '--prefix', 'readwrite', 'bench/');
    for (const [role, name] of Object.entries({ root: 'root', orders: user })) {
      etcdctl('user', 'add', name, '--no-password');
      etcdctl('user', 'grant-role', name, role);
    }
    etcdctl('auth', 'enable');
  },
  async measure(op, conns, nodes) {
    const options = { op, conns, clients: callerCount, keys: requestCount, ...tlsOf('user-orders') };
    const urls = endpoints.map((address) => `https://${address}`);
    const load = openLoadProcess(nodes, etcdScript, ['load', ...toFlags({ ...options, endpoints: urls }, '-')]);
    await runWithoutFailures(load, { operationsMax: 10 * callerCount });
    await sleep(1_000);
    const { operationsPerSecond, processorMicroseconds, p99Ms } = await runWithoutFailures(load, {
      operationsMax: requestCount,
    });
    load.close();
    return { 'requests/s': operationsPerSecond, 'CPU µs of nodes and clients': processorMicroseconds, 'p99 ms': p99Ms };
  },
};

/** A short period keeps the pauses of a throttled member short. */
function limitCpu(pid: number, share: number): void {
  const limits = { cfs_period_us: '10000', cfs_quota_us: String(Math.round(10_000 * share)) };
  writeFileSync(createCgroup('cpu', String(pid), limits), String(pid));
}

async function runRound(system: System): Promise<Map<string, number>> {
  const nodes = members.map(({ id }, index) => {
    const [program = '', ...args] = system.startCommand(index, join(temporaryDirectory(), id));
    const command = startProgram(program, args, { cwd });
    return { id, pid: command.child.pid ?? 0, command };
  });
  await sleep(4_000);
  system.enableAccessControl();
  const round = new Map<string, number>();
  for (const operation of ['put', 'get'] as const) await system.measure(operation, 8, nodes);
  if (cores !== undefined) for (const { pid } of nodes) limitCpu(pid, cores);
  const stop = (): Promise<unknown> =>
    Promise.all(nodes.map(({ command }) => (command.child.kill('SIGKILL'), command.result)));
  // A cgroup can be removed only after its process has ended.
  onCleanup(stop);
  const operations: Operation[] = cores === undefined ? ['put', 'get'] : ['put', 'get', 'mixed'];
  const shapes = cores === undefined ? { separate: callerCount, shared: 1 } : { separate: callerCount };
  for (const operation of operations) {
    for (const [shape, clientCount] of Object.entries(shapes)) {
      const figures = await system.measure(operation, clientCount, nodes);
      for (const [name, figure] of Object.entries(figures)) round.set(`${operation}, ${shape}: ${name}`, figure);
    }
  }
  await stop();
  return round;
}

for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
try {
  writeFileSync(join(cwd, 'cluster.json'), JSON.stringify({ name: 'shop', tls: {}, members }));
  for (const line of ['init shop', 'node n1 n2 n3 --cluster cluster.json', 'user root', 'user orders'])
    runKvorum(`cert ${line}`);
  const systems = values['no-etcd'] ? [kvorum] : [kvorum, etcd];
  const results = await alternately(systems, integerParser(1, 100)(values.rounds), runRound);
  const rows = [...(results[0]?.[0]?.keys() ?? [])].map((label) =>
    comparisonRow(
      label,
      '',
      results.filter(([first]) => first?.has(label)),
      (round) => round.get(label) ?? NaN,
    ),
  );
  const head = ['', ...systems.map(({ name }) => name), ...(systems.length > 1 ? ['ratio', 'rounds'] : [])];
  console.log([`${machineName()}, Node ${process.version}`, ...alignColumns([head, ...rows])].join('\n'));
} finally {
  await cleanUpAll();
}
