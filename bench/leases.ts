// npm run bench:run -- leases: measures the cost of leases and locks, on this machine.
//
//   npm run bench:run -- leases [locks] [line] [kept] [expiry] [collections]
//                           [--leases 10000] [--ttl 10] [--seconds 10] [--hold 300]
//                           [--expiring 50000] [--keys 1] [--due 30]
//
// locks: the time to acquire and release a lock, relative to a put, with a new and with an existing lease.
// line: the time of each hand-over among 100 contenders for one lock, relative to a put.
// kept: the put rate, node memory and number of lost leases while `--leases` leases of `--ttl` seconds are
// kept alive. `--hold` extends that phase beyond the `--seconds` measured before and after it.
// expiry: `--expiring` leases with `--keys` keys each get one deadline, `--due` seconds after the first grant. It reports
// the time from that deadline until the last key is gone, the nodes' CPU time, and the puts of another client meanwhile.
// collections: puts through a five-field zod schema, compared with plain puts of the same JSON.

import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { z } from 'zod';
import { findLocalProcesses, measureMemory, CpuMeter, type NodeProcess } from '../src/cli/bench/processes.js';
import { connect, type KvorumClient } from '../src/client/index.js';
import { agreedStatus, cleanUpAll, connectTo, onCleanup, startCluster } from '../test/e2e/processes.js';
import { aWhile } from '../test/waiting.js';
import type { LeaseClients, LeaseStats } from './lease-clients.js';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seconds: { type: 'string', default: '10' },
    hold: { type: 'string' },
    leases: { type: 'string', default: '10000' },
    ttl: { type: 'string', default: '10' },
    expiring: { type: 'string', default: '50000' },
    keys: { type: 'string', default: '1' },
    due: { type: 'string', default: '30' },
  },
});
const seconds = Number(values.seconds);
const holdSeconds = Number(values.hold ?? seconds);
const leaseCount = Number(values.leases);
const ttlMs = Number(values.ttl) * 1_000;
const mebibyte = 1_048_576;

interface Bench {
  readonly endpoints: readonly string[];
  readonly client: KvorumClient;
  readonly nodes: readonly NodeProcess[];
}

async function timeMsOf(action: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await action();
  return performance.now() - startedMs;
}

function medianOf(numbers: readonly number[]): number {
  return [...numbers].sort((a, b) => a - b)[numbers.length >> 1] ?? NaN;
}

async function locks({ client }: Bench): Promise<void> {
  await using lease = await client.lease({ ttlMs: 60_000 });
  const actions = {
    put: () => client.put('bench/key', 'value'),
    'lock and release': async () => (await client.lock('bench/own', { ttlMs: 10_000 })).release(),
    '… with a lease': async () => (await client.lock('bench/given', { lease })).release(),
  };
  const times = Object.keys(actions).map((): number[] => []);
  const endMs = performance.now() + seconds * 1_000;
  // Interleave the variants, so that background load affects all of them equally.
  for (let round = 0; performance.now() < endMs; round++) {
    for (const [at, action] of Object.values(actions).entries()) {
      const tookMs = await timeMsOf(action);
      // Discard the JIT warm-up rounds.
      if (round >= 200) times[at]?.push(tookMs);
    }
  }
  const [putMs = NaN, ...others] = times.map(medianOf);
  const reported = others.map((tookMs, at) => {
    return `${Object.keys(actions)[at + 1]} ${tookMs.toFixed(2)} ms, ${(tookMs / putMs).toFixed(2)} puts`;
  });
  console.log(`p50 of ${times[0]?.length} each: put ${putMs.toFixed(2)} ms; ${reported.join('; ')}`);
}

async function line({ client, endpoints }: Bench): Promise<void> {
  const [contenders, connections] = [100, 20];
  const clients = await Promise.all(Array.from({ length: connections }, () => connect({ endpoints })));
  for (const round of ['first', 'second']) {
    const putsMs: number[] = [];
    for (let written = 0; written < 300; written++) {
      putsMs.push(await timeMsOf(() => client.put('bench/key', 'value')));
    }
    const name = `bench/line/${round}`;
    const first = await client.lock(name, { ttlMs: 30_000 });
    const tokens: number[] = [];
    const heldMs: number[] = [];
    const all = Array.from({ length: contenders }, async (_, at) => {
      const lock = await clients[at % connections]?.lock(name, { ttlMs: 30_000, waitMs: 60_000 });
      heldMs.push(performance.now());
      tokens.push(lock?.token ?? 0);
      await lock?.release();
    });
    while ((await client.count({ prefix: `${name}/` })) <= contenders) await aWhile(20);
    await first.release();
    await Promise.all(all);
    const handOverMs = medianOf(heldMs.slice(1).map((atMs, at) => atMs - (heldMs[at] ?? 0)));
    const inOrder = tokens.every((token, at) => token > (tokens[at - 1] ?? 0));
    console.log(
      `${tokens.length} contenders, ${inOrder ? 'in order' : 'NOT in order'}: p50 of a hand-over ` +
        `${handOverMs.toFixed(2)} ms, ${(handOverMs / medianOf(putsMs)).toFixed(2)} puts`,
    );
  }
  await Promise.all(clients.map((one) => one.close()));
}

/** Saturates the cluster with puts from 64 callers. Returns the rate and the cost per put. */
async function putRate(
  { client, nodes }: Bench,
  forSeconds = seconds,
  put = (id: string): Promise<unknown> => client.put(`load/${id}`, 'value'),
): Promise<readonly [number, number]> {
  const meter = new CpuMeter(nodes);
  const endMs = performance.now() + forSeconds * 1_000;
  let written = 0;
  const one = async (caller: number): Promise<void> => {
    while (performance.now() < endMs) await put(`${caller}/${written++ % 1_000}`);
  };
  await Promise.all(Array.from({ length: 64 }, (_, caller) => one(caller)));
  return [written / forSeconds, meter.read(written).processorMicroseconds];
}

async function kept(bench: Bench): Promise<void> {
  await putRate(bench);
  const before = await putRate(bench);
  const rssBefore = measureMemory(bench.nodes);
  const connections = 10;
  const requested: LeaseClients = {
    endpoints: bench.endpoints,
    connections,
    leases: leaseCount / connections,
    ttlMs,
  };
  const path = fileURLToPath(new URL('lease-clients.ts', import.meta.url));
  const keeper = fork(path, [JSON.stringify(requested)], { execArgv: process.execArgv });
  onCleanup(() => keeper.kill('SIGKILL'));
  const response = (): Promise<unknown> => new Promise((resolve) => keeper.once('message', resolve));
  await response();
  await aWhile(ttlMs);
  const grown = measureMemory(bench.nodes).map(
    ({ rssAnonBytes }, at) => rssAnonBytes - (rssBefore[at]?.rssAnonBytes ?? 0),
  );
  keeper.send('figures');
  await response();
  const during = await putRate(bench, holdSeconds);
  keeper.send('figures');
  const { lost, processorMicroseconds } = (await response()) as LeaseStats;
  keeper.disconnect();
  await aWhile(ttlMs + 2_000);
  const after = await putRate(bench);
  const reported = ([rate, cost]: readonly [number, number]): string => `${Math.round(rate)}/s at ${cost} µs`;
  const part = (200 * during[0]) / (before[0] + after[0]);
  console.log(
    `${leaseCount} leases of ${ttlMs / 1_000} s for ${holdSeconds} s, ${lost} lost: ` +
      `puts ${reported(before)} before, ` +
      `${reported(during)} during (${part.toFixed(0)} %), ${reported(after)} after; nodes grow by ` +
      `${grown.map((bytes) => Math.round(bytes / mebibyte)).join(', ')} MiB; who keeps them takes ` +
      `${((100 * processorMicroseconds) / 1e6 / holdSeconds).toFixed(0)} % of a processor`,
  );
}

/** Grants leases with keys under `expiring/`. Returns an upper bound of their deadlines, which a grant's latency delays. */
async function grantUntil(client: KvorumClient, deadlineMs: number, count: number, keysEach: number): Promise<number> {
  const keysPerBatch = 500;
  let latestMs = deadlineMs;
  const grant = async (): Promise<number> => {
    const remainingMs = Math.ceil(deadlineMs - performance.now());
    if (remainingMs < 2_000) throw new Error('the leases were not granted well before their deadline; raise --due');
    const id = await client.grantLease({ ttlMs: remainingMs });
    latestMs = Math.max(latestMs, performance.now() + remainingMs);
    return id;
  };
  for (let granted = 0; granted < count;) {
    const length = Math.min(Math.ceil(keysPerBatch / keysEach), count - granted);
    const puts = (await Promise.all(Array.from({ length }, grant))).flatMap((lease) =>
      Array.from({ length: keysEach }, (_, at) => ({ put: `expiring/${lease}/${at}`, value: 'value', lease })),
    );
    for (let at = 0; at < puts.length; at += keysPerBatch) await client.batch(puts.slice(at, at + keysPerBatch));
    granted += length;
  }
  return latestMs;
}

async function expiry({ client, endpoints, nodes }: Bench): Promise<void> {
  const [count, keysEach] = [Number(values.expiring), Number(values.keys)];
  const other = await connectTo(endpoints);
  await other.put('bench/key', 'value');
  const deadlineMs = performance.now() + Number(values.due) * 1_000;
  const latestMs = await grantUntil(client, deadlineMs, count - 1, keysEach);
  // Leases expire in the order of their deadlines. Polling the last one costs the nodes less than a count or a watch.
  const last = await client.grantLease({ ttlMs: Math.ceil(latestMs - performance.now()) });
  await client.put('expiring/last', 'value', { lease: last });
  await aWhile(deadlineMs - performance.now());
  const meter = new CpuMeter(nodes);
  const putsMs: number[] = [];
  const state = { isOver: false };
  const writing = (async () => {
    for (; !state.isOver; await aWhile(10)) putsMs.push(await timeMsOf(() => other.put('bench/key', 'value')));
  })();
  while ((await client.get('expiring/last')) !== undefined) await aWhile(10);
  const goneMs = performance.now() - deadlineMs;
  state.isOver = true;
  await writing;
  // Include the followers, which apply the last entry after the leader.
  await agreedStatus(client);
  const { processorMicrosecondsOf } = meter.read(1);
  const left = await client.count({ prefix: 'expiring/' });
  if (left > 0) throw new Error(`${left} keys have outlived the last lease`);
  console.log(
    `${count} leases with ${keysEach} keys each, due within ${(latestMs - deadlineMs).toFixed(0)} ms: ` +
      `gone ${goneMs.toFixed(0)} ms after the first deadline; CPU time of the nodes ` +
      `${nodes.map(({ id }) => (processorMicrosecondsOf[id] ?? NaN) / 1_000).join(', ')} ms; ` +
      `${putsMs.length} puts meanwhile, p50 ${medianOf(putsMs).toFixed(0)} ms, slowest ${Math.max(...putsMs).toFixed(0)} ms`,
  );
}

async function collections(bench: Bench): Promise<void> {
  const { client } = bench;
  const schema = z.object({
    name: z.string(),
    mail: z.string(),
    age: z.number().int(),
    isActive: z.boolean(),
    roles: z.array(z.string()),
  });
  const users = client.collection('users/', schema);
  const user = { name: 'Ada', mail: 'ada@example.org', age: 36, isActive: true, roles: ['admin'] };
  const bare = { put: (id: string) => client.put(`users/${id}`, JSON.stringify(user)), rate: 0 };
  const typed = { put: (id: string) => users.put(id, user), rate: 0 };
  const rounds = 10;
  // Alternate which variant runs first. Negative rounds warm up the JIT.
  for (let round = -2; round < rounds; round++) {
    for (const way of round % 2 === 0 ? [bare, typed] : [typed, bare]) {
      const [rate] = await putRate(bench, seconds / rounds, way.put);
      if (round >= 0) way.rate += rate / rounds;
    }
  }
  console.log(
    `bare puts ${Math.round(bare.rate)}/s, through a collection ${Math.round(typed.rate)}/s: ` +
      `each takes ${(100 * (bare.rate / typed.rate - 1)).toFixed(1)} % longer`,
  );
}

const parts = { locks, line, kept, expiry, collections } as const;
const chosen = Object.entries(parts).filter(([name]) => positionals.length === 0 || positionals.includes(name));
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}
for (const [, part] of chosen) {
  const { cluster, client } = await startCluster();
  await part({ endpoints: cluster.endpoints, client, nodes: await findLocalProcesses(client) });
  await cleanUpAll();
}
