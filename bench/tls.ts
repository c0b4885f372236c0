// npm run bench:run -- tls: measures the cost of TLS, on this machine. Takes about three minutes.
//
//   npm run bench:run -- tls [storm] [cost] [--connections 1000] [--rounds 11] [--seconds 1]
//
// storm: `--connections` clients connect to the leader at once, each for one get. Reports the time until all
// are served, another client's put latency meanwhile, and whether the leader changes. Then repeats without
// puts, to measure the CPU time per connection.
// cost: alternates runs of `--seconds` between a cluster with TLS and one without, so that background load
// affects both equally.

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { connect as connectTls, type EphemeralKeyInfo } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { assertDefined } from '../src/base/assert.js';
import { runLoad, type LoadResult, type Workload } from '../src/cli/bench/load.js';
import { startTemporaryCluster } from '../src/cli/bench/temporary-cluster.js';
import { CpuMeter, type NodeProcess, type CpuUsage } from '../src/cli/bench/processes.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import { checkTls } from '../src/client/arguments.js';
import { readCredentials } from '../src/client/links/tls-credentials.js';
import { connect, type KvorumClient, type TlsOptions } from '../src/client/index.js';
import { splitAddress } from '../src/server/config/address.js';
import { aWhile } from '../test/waiting.js';
import { median } from './ratios.js';
import type { StormOptions, StormStats } from './tls-clients.js';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    connections: { type: 'string', default: '1000' },
    rounds: { type: 'string', default: '11' },
    seconds: { type: 'string', default: '1' },
  },
});
const count = Number(values.connections);
const rounds = Number(values.rounds);
const roundMs = Number(values.seconds) * 1_000;
const keys = 1_000;
const timeoutMs = 30_000;
const puts: Workload = { operation: 'put', clients: 64, valueBytes: 256, distribution: 'sequential' };

interface Side {
  readonly connections: readonly KvorumClient[];
  readonly nodes: readonly NodeProcess[];
  readonly tls: TlsOptions | undefined;
}

type Round = LoadResult & CpuUsage;

/** Cleanup functions for everything that the current part has started. */
const closers: (() => unknown)[] = [];

/** Starts three nodes and writes all keys. */
async function startSide(isSecure: boolean): Promise<Side> {
  const own = await startTemporaryCluster({ nodes: 3, ops: [], tls: isSecure });
  closers.push(() => own.stopAndRemove());
  const { endpoints, tls, nodes } = own.cluster;
  const connections = await Promise.all([1, 2, 3, 4].map(() => connect({ endpoints, tls, timeoutMs })));
  closers.push(() => Promise.all(connections.map((client) => client.close())));
  await runLoad(connections, puts, { keys, operationsMax: keys, durationMs: Infinity, timeoutMs });
  return { connections, tls, nodes: nodes.map(({ id }) => ({ id, pid: own.cluster.pid(id) ?? 0 })) };
}

async function load({ connections, nodes }: Side, workload: Workload, durationMs: number): Promise<Round> {
  const meter = new CpuMeter(nodes);
  const result = await runLoad(connections, workload, {
    keys,
    operationsMax: Infinity,
    durationMs,
    timeoutMs,
  });
  if (result.failed > 0) throw new Error(`${result.failed} requests failed: ${result.firstFailure}`);
  return { ...result, ...meter.read(result.operations) };
}

/** Resolves, once the child process is ready, with a function that starts the storm. */
async function prepareStorm(crowd: StormOptions): Promise<() => Promise<StormStats>> {
  const child = fork(fileURLToPath(new URL('tls-clients.ts', import.meta.url)), [JSON.stringify(crowd)]);
  closers.push(() => child.kill());
  const next = (): Promise<unknown> =>
    new Promise((resolve, reject) => {
      child.once('message', resolve).once('exit', () => reject(new Error('the crowd has ended')));
    });
  await next();
  return () => {
    child.send('go');
    return next() as Promise<StormStats>;
  };
}

/** The p99 latency of sequential puts until `end` settles. */
async function p99MsUntil(client: KvorumClient, end: Promise<unknown>): Promise<number> {
  const over = new AbortController();
  const stop = (): void => over.abort();
  end.then(stop, stop);
  const times: number[] = [];
  while (!over.signal.aborted) {
    const startedMs = performance.now();
    await client.put('bench/key', 'value');
    times.push(performance.now() - startedMs);
  }
  return times.sort((a, b) => a - b)[Math.floor(times.length * 0.99)] ?? NaN;
}

/**
 * The negotiated TLS parameters. They depend on the system's OpenSSL configuration, and the key exchange can
 * be half the cost of a handshake.
 */
async function negotiatedParameters({ address, tls }: StormOptions): Promise<string> {
  const { context: secureContext } = await readCredentials(checkTls(tls));
  const socket = connectTls({
    ...splitAddress(address),
    secureContext,
    checkServerIdentity: () => undefined,
  });
  await once(socket, 'secureConnect');
  const { name = 'unknown' } = socket.getEphemeralKeyInfo() as EphemeralKeyInfo;
  const message = `${socket.getCipher().name}, key exchange ${name}`;
  socket.destroy();
  return message;
}

async function storm(): Promise<void> {
  const side = await startSide(true);
  const client = assertDefined(side.connections[0], 'a client');
  const { leader = '', term, nodes } = await client.status();
  const { address } = assertDefined(
    nodes.find(({ id }) => id === leader),
    'a leader',
  );
  const crowd = { address, tls: assertDefined(side.tls, 'certificates'), count };
  console.log(await negotiatedParameters(crowd));
  const [first, second] = [await prepareStorm(crowd), await prepareStorm(crowd)];
  await load(side, { ...puts, clients: 1 }, 5 * roundMs);
  const calmMs = await p99MsUntil(client, aWhile(4 * roundMs));
  const coming = first();
  const stormMs = await p99MsUntil(client, coming);
  const { seconds, failed } = await coming;
  console.log(
    `${count} connections served in ${seconds.toFixed(1)} s, ${failed} failed; put p99 ` +
      `${calmMs.toFixed(1)} ms before, ${stormMs.toFixed(1)} ms meanwhile, ` +
      `${(stormMs / calmMs).toFixed(1)} times`,
  );
  const meter = new CpuMeter(side.nodes);
  const alone = await second();
  const nodeMs = (meter.read(count).processorMicrosecondsOf[leader] ?? NaN) / 1_000;
  console.log(
    `without puts in ${alone.seconds.toFixed(1)} s, ${alone.failed} failed; processor time for handshake, ` +
      `greeting and get: node ${nodeMs.toFixed(2)} ms, client ${alone.cpuMs.toFixed(2)} ms`,
  );
  console.log((await client.status()).term === term ? 'the leader stayed' : 'there was an election');
}

/** The median rate, p50 and CPU time without TLS, and the per-pair ratio of each with TLS. */
async function compare(plain: Side, secure: Side, workload: Workload): Promise<string[]> {
  // Warm up the JIT.
  for (const side of [plain, secure]) await load(side, workload, 2 * roundMs);
  const pairs: (readonly [without: Round, withTls: Round])[] = [];
  for (let round = 0; round < rounds; round++) {
    // A store's background work spills into the next run, so alternate which side goes first.
    const isPlainFirst = round % 2 === 0;
    const first = await load(isPlainFirst ? plain : secure, workload, roundMs);
    const second = await load(isPlainFirst ? secure : plain, workload, roundMs);
    pairs.push(isPlainFirst ? [first, second] : [second, first]);
  }
  return (['operationsPerSecond', 'p50Ms', 'processorMicroseconds'] as const).flatMap((figure) => [
    median(pairs.map(([without]) => without[figure])).toFixed(figure === 'operationsPerSecond' ? 0 : 2),
    `${median(pairs.map(([without, withTls]) => withTls[figure] / without[figure])).toFixed(2)}×`,
  ]);
}

async function cost(): Promise<void> {
  const [plain, secure] = [await startSide(false), await startSide(true)];
  const rows = [['', 'clients', 'a second', 'with TLS', 'p50 ms', 'with TLS', 'processor µs', 'with TLS']];
  for (const operation of ['put', 'get'] as const) {
    for (const clients of [1_000, 64, 1]) {
      rows.push([operation, `${clients}`, ...(await compare(plain, secure, { ...puts, operation, clients }))]);
    }
  }
  console.log(alignColumns(rows, [1, 2, 3, 4, 5, 6, 7]).join('\n'));
}

const parts = new Map(Object.entries({ storm, cost }));
for (const name of positionals.length > 0 ? positionals : parts.keys()) {
  const part = parts.get(name);
  if (part === undefined) throw new Error(`there is no part ${name}, only storm and cost`);
  try {
    await part();
  } finally {
    for (const close of closers.splice(0).reverse()) await close();
  }
}
