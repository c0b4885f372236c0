// npm run bench:run -- crowd: thousands of clients with mutual TLS that act at once.
//
//   npm run bench:run -- crowd [--parts fleet,storm,ticks,memory] [--clients N] [--crowds native-watch,…] [--rounds 3]
//                              [--cores 0.25] [--build DIRECTORY] [--no-etcd] [--no-tls]
//
// fleet   1,000 of etcd's Go clients with a lease of 15 s and a key each, on three members, compared with etcd. It gives the
//         members' CPU time while the clients idle, list all keys, queue for one mutex, and hand it over. It always has TLS.
// storm   4,000 clients dial a node that has --cores of CPU time, by the rules of 0.6.0. The rate at which it admits them is
//         compared with that of clients that arrive 64 at a time. It needs root and cgroup v1.
// ticks   The most CPU time of one event-loop tick while 6,000 clients of the leader connect, open a stream or wait, get an
//         event, lose their leader, and leave.
// memory  The memory of a node with 10,000 clients that have a stream each.
//
// A run fails if a request of the fleet fails, or if the generator is the limit. It needs Linux, `ulimit -n 20000` and
// `bench/etcd/etcd.sh install`.

import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { assertDefined } from '../src/base/assert.js';
import { integerParser } from '../src/cli/terminal/options.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import { cleanUpAll } from '../test/e2e/processes.js';
import { until } from '../test/waiting.js';
import { createCgroup } from './cgroups.js';
import { readMemoryMiB, startCrowdCluster, type CrowdOptions, type StepCost } from './crowd/cluster.js';
import { nativeOpening, requestsByCrowd, type CrowdRequests } from './crowd/requests.js';
import { alternately, comparisonRow } from './etcd-systems.js';
import { machineName } from './machine.js';
import { parseChoices } from './options.js';
import { recordFigure } from './report/record.js';

const { values } = parseArgs({
  options: {
    parts: { type: 'string' },
    clients: { type: 'string' },
    crowds: { type: 'string' },
    rounds: { type: 'string', default: '3' },
    cores: { type: 'string', default: '0.25' },
    build: { type: 'string', default: '.' },
    'no-etcd': { type: 'boolean', default: false },
    'no-tls': { type: 'boolean', default: false },
  },
});
const options: CrowdOptions = {
  build: values.build,
  isSecure: !values['no-tls'],
  clientCount: values.clients === undefined ? undefined : integerParser(100, 10_000)(values.clients),
};

async function runFleet(system: string): Promise<Record<string, StepCost>> {
  const cluster = await startCrowdCluster({ ...options, isSecure: true }, { system });
  await cluster.run('register', { count: options.clientCount ?? 1_000 });
  await sleep(5_000);
  const list = await cluster.measure(() => cluster.run('list'));
  const idle = await cluster.measure(() => sleep(10_000));
  const queue = await cluster.measure(() => cluster.run('lock').then(() => sleep(1_000)));
  const handovers = await cluster.measure(() => cluster.run('handOver', { count: 50 }));
  await cluster.stop();
  return { 'idle for 10 s': idle, 'all list': list, 'all queue for a mutex': queue, '50 handovers': handovers };
}

async function compareFleets(): Promise<void> {
  const systems = values['no-etcd'] ? ['kvorum'] : ['kvorum', 'etcd'];
  const results = await alternately(systems, integerParser(1, 100)(values.rounds), runFleet);
  const rows = (['nodesCpuMs', 'generatorCpuMs', 'wallMs'] as const).flatMap((field) =>
    Object.keys(results[0]?.[0] ?? {}).map((step) =>
      comparisonRow(`${step}: ${field}`, '', results, (round) => round[step]?.[field] ?? NaN),
    ),
  );
  console.log(alignColumns([['', ...systems, ...(systems.length > 1 ? ['ratio', 'rounds'] : [])], ...rows]).join('\n'));
}

/** Returns the clients that a new node admits per second, over at most 40 s. */
async function measureAdmission(step: 'open' | 'storm', count: number): Promise<number> {
  const cgroup = createCgroup('cpu', step, { cfs_quota_us: String(Math.round(100_000 * Number(values.cores))) });
  const cluster = await startCrowdCluster(options, { size: 1 });
  const { address, pid } = await cluster.findLeader();
  writeFileSync(cgroup, String(pid));
  let connected = 0;
  const { wallMs, generatorCpuMs } = await cluster.measure(async () => {
    const endMs = performance.now() + 40_000;
    ({ connected } = await cluster.run(step, { ...nativeOpening, address, count }));
    for (; connected < count && performance.now() < endMs; await sleep(200))
      ({ connected } = await cluster.run('report'));
  });
  await cluster.stop();
  console.log(
    `${step}: ${connected} of ${count} clients in ${wallMs.toFixed(0)} ms; generator: ${generatorCpuMs} ms of CPU time`,
  );
  return (1_000 * connected) / wallMs;
}

async function measureStorm(): Promise<void> {
  const capacity = await measureAdmission('open', 1_000);
  const rate = await measureAdmission('storm', options.clientCount ?? 4_000);
  console.log(`${rate.toFixed(0)} clients a second in the storm, ${(rate / capacity).toFixed(2)} of the capacity`);
}

async function measureTicks(name: string, { opening, waiting }: CrowdRequests): Promise<void> {
  const cluster = await startCrowdCluster(options, { timesTicks: true });
  const leader = await cluster.findLeader();
  const signalFollowers = (signal: NodeJS.Signals): void => {
    for (const node of cluster.nodes) if (node !== leader) node.command.child.kill(signal);
  };
  const open = (): Promise<unknown> =>
    cluster.run('open', { ...opening, address: leader.address, count: options.clientCount ?? 6_000 });
  const steps = {
    connect: open,
    wait: () => cluster.run('send', { bytes: waiting }),
    event: () => until(() => leader.post('/v3/kv/put', '{"key":"aw=="}'), 'a put'),
    leave: () => cluster.run('close'),
    return: () => open().then(() => cluster.run('send', { bytes: waiting })),
    'leader change': async () => {
      signalFollowers('SIGSTOP');
      await sleep(7_000);
      signalFollowers('SIGCONT');
      await cluster.findLeader();
    },
  };
  for (const [step, work] of Object.entries(steps)) {
    const { tickMs, nodesCpuMs, generatorCpuMs } = await cluster.measure(() => work().then(() => cluster.settle()));
    const { connected, readBytes } = await cluster.run('report');
    console.log(
      `${name}, ${step}: tick ${tickMs || '< 50'} ms; CPU time of nodes ${nodesCpuMs} ms, of generator ${generatorCpuMs} ms; ${connected} clients read ${readBytes} bytes`,
    );
  }
  await cluster.stop();
}

async function measureMemory(name: string, { opening, waiting }: CrowdRequests): Promise<void> {
  const cluster = await startCrowdCluster(options, { size: 1 });
  const node = await cluster.findLeader();
  const emptyMiB = readMemoryMiB(node);
  await cluster.run('open', { ...opening, address: node.address, count: options.clientCount ?? 10_000 });
  await cluster.run('send', { bytes: waiting });
  await cluster.settle();
  const [{ connected }, fullMiB] = [await cluster.run('report'), readMemoryMiB(node)];
  const eachKiB = (1_024 * (fullMiB - emptyMiB)) / connected;
  recordFigure(`${name}: MiB`, [[fullMiB]]);
  console.log(`${name}: ${fullMiB.toFixed(0)} MiB with ${connected} clients, ${eachKiB.toFixed(0)} KiB for each`);
  await cluster.stop();
}

async function forEachCrowd(list: string | undefined, measure: typeof measureTicks): Promise<void> {
  for (const name of parseChoices('--crowds', list, Object.keys(requestsByCrowd)))
    await measure(name, assertDefined(requestsByCrowd[name], 'the requests'));
}

const parts: Record<string, () => Promise<void>> = {
  fleet: compareFleets,
  storm: measureStorm,
  ticks: () => forEachCrowd(values.crowds, measureTicks),
  memory: () => forEachCrowd(values.crowds ?? 'native-watch,http-watch,grpc-streams', measureMemory),
};
for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
try {
  console.log(`${machineName()}, Node ${process.version}`);
  for (const name of parseChoices('--parts', values.parts, Object.keys(parts))) await parts[name]?.();
} finally {
  await cleanUpAll();
}
