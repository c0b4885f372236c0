// npm run bench:run -- access: measures the cost of access control, on this machine.
//
//   npm run bench:run -- access [cost] [logins] [--roles 1000] [--pairs 11] [--seconds 0.5] [--logins 1000]
//
// cost: alternates runs of `--seconds` between a cluster without access control and one with `--roles` roles of
// 100 grants. The clients use a token of a user that has every role. Target: under 3% of put and get throughput.
// logins: `--logins` HTTP clients log in at the leader at once, and retry as Retry-After says. Reports the p99 of
// another client's sequential puts before and meanwhile. Target: at most twice its value.

import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { defined } from '../../src/base/assert.js';
import { benchKey } from '../../src/cli/bench/keys.js';
import { runLoad, type LoadResult, type Workload } from '../../src/cli/bench/load.js';
import { CpuMeter, type CpuUsage, type NodeProcess } from '../../src/cli/bench/processes.js';
import { startTemporaryCluster } from '../../src/cli/bench/temporary-cluster.js';
import { alignColumns } from '../../src/cli/terminal/output.js';
import { connect, type KvorumClient } from '../../src/client/index.js';
import { aWhile } from '../waiting.js';
import type { LoginOptions, LoginStats } from './access-clients.js';
import { median } from './ratios.js';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    roles: { type: 'string', default: '1000' },
    pairs: { type: 'string', default: '11' },
    seconds: { type: 'string', default: '0.5' },
    logins: { type: 'string', default: '1000' },
  },
});
const runMs = Number(values.seconds) * 1_000;
const keys = 1_000;
const timeoutMs = 30_000;
const password = 'a password for the benchmark';
const puts: Workload = { operation: 'put', clients: 256, valueBytes: 256, distribution: 'sequential' };

// The nodes inherit this, which keeps a record for each role and login off the terminal.
process.env['KVORUM_AUDIT_FILE'] = 'audit.log';

interface Side {
  readonly connections: readonly KvorumClient[];
  readonly nodes: readonly NodeProcess[];
}

type Run = LoadResult & CpuUsage;

/** Cleanup functions for everything that the current part has started. */
const closers: (() => unknown)[] = [];

/** Enables access control, and returns a token of the user `service`. No two of its grants can be merged. */
async function enableAccess(endpoints: readonly string[]): Promise<string> {
  const setup = await connect({ endpoints, timeoutMs });
  const { access } = setup;
  const roles = Array.from({ length: Number(values.roles) }, (_, at) => `role-${at}`);
  const [benchPrefix = ''] = /^\D*/.exec(benchKey(0)) ?? [];
  await Promise.all(
    roles.map((name, role) => {
      const prefixOf = (grant: number): string =>
        role + grant === 0 ? benchPrefix : `${role % 2 === 0 ? 'apps' : 'teams'}/${role}/${grant}/`;
      const grants = Array.from({ length: 100 }, (_, at) => ({
        prefix: prefixOf(at),
        read: true,
        write: true,
      }));
      return access.putRole({ name, grants });
    }),
  );
  await access.putUser({ name: 'service', roles, password });
  await access.putUser({ name: 'admin', roles: ['root'] });
  const { token } = await access.createToken('service');
  await using admin = await connect({ endpoints, token: (await access.createToken('admin')).token });
  await setup.close();
  await admin.access.enable();
  return token;
}

/** Starts three nodes and writes all keys. */
async function startSide(hasAccess: boolean): Promise<Side> {
  const own = await startTemporaryCluster({ nodes: 3, ops: [] });
  closers.push(() => own.end());
  const { endpoints, nodes } = own.cluster;
  const token = hasAccess ? await enableAccess(endpoints) : undefined;
  const connections = await Promise.all([1, 2, 3, 4].map(() => connect({ endpoints, token, timeoutMs })));
  closers.push(() => Promise.all(connections.map((client) => client.close())));
  await runLoad(connections, puts, { keys, operationsMax: keys, durationMs: Infinity, timeoutMs });
  return { connections, nodes: nodes.map(({ id }) => ({ id, pid: own.cluster.pid(id) ?? 0 })) };
}

async function load({ connections, nodes }: Side, workload: Workload, durationMs: number): Promise<Run> {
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

/** For the rate and the CPU time: the median without access control, then the median and quartiles of the ratios. */
async function compare(off: Side, on: Side, workload: Workload): Promise<string[]> {
  // Warm up the JIT.
  for (const side of [off, on]) await load(side, workload, 4 * runMs);
  const pairs: (readonly [off: Run, on: Run])[] = [];
  for (let pair = 0; pair < Number(values.pairs); pair++) {
    // A store's background work spills into the next run, so alternate which side goes first.
    const isOffFirst = pair % 2 === 0;
    const first = await load(isOffFirst ? off : on, workload, runMs);
    const second = await load(isOffFirst ? on : off, workload, runMs);
    pairs.push(isOffFirst ? [first, second] : [second, first]);
  }
  return (['operationsPerSecond', 'processorMicroseconds'] as const).flatMap((figure) => {
    const ratios = pairs
      .map(([without, withAccess]) => withAccess[figure] / without[figure])
      .sort((a, b) => a - b);
    const quartile = ratios.length >> 2;
    return [
      median(pairs.map(([without]) => without[figure])).toFixed(figure === 'operationsPerSecond' ? 0 : 2),
      `${median(ratios).toFixed(3)}×`,
      `${ratios[quartile]?.toFixed(2)}–${ratios.at(-1 - quartile)?.toFixed(2)}`,
    ];
  });
}

async function cost(): Promise<void> {
  const [off, on] = [await startSide(false), await startSide(true)];
  const rows = [['', 'per second', 'with access', 'quartiles', 'CPU µs', 'with access', 'quartiles']];
  for (const operation of ['put', 'get'] as const)
    rows.push([operation, ...(await compare(off, on, { ...puts, operation }))]);
  console.log(alignColumns(rows, [1, 2, 3, 4, 5, 6]).join('\n'));
}

/** The p99 latency of sequential puts until `end` settles. */
async function p99MsUntil(client: KvorumClient, end: Promise<unknown>): Promise<number> {
  const over = new AbortController();
  const stop = (): void => over.abort();
  end.then(stop, stop);
  const times: number[] = [];
  while (!over.signal.aborted) {
    const startedMs = performance.now();
    await client.put(benchKey(0), 'value');
    times.push(performance.now() - startedMs);
  }
  return times.sort((a, b) => a - b)[Math.floor(times.length * 0.99)] ?? NaN;
}

async function logins(): Promise<void> {
  const side = await startSide(true);
  const client = defined(side.connections[0], 'a client');
  const { address } = defined(
    (await client.members.list()).find(({ isLeader }) => isLeader),
    'a leader',
  );
  const options: LoginOptions = { address, user: 'service', password, count: Number(values.logins) };
  const child = fork(fileURLToPath(new URL('access-clients.ts', import.meta.url)), [JSON.stringify(options)]);
  closers.push(() => child.kill());
  const next = (): Promise<unknown> =>
    new Promise((resolve, reject) => {
      child.once('message', resolve).once('exit', () => reject(new Error('the login process has exited')));
    });
  await next();
  await p99MsUntil(client, aWhile(6 * runMs));
  const beforeMs = await p99MsUntil(client, aWhile(10 * runMs));
  child.send('go');
  const done = next() as Promise<LoginStats>;
  const duringMs = await p99MsUntil(client, done);
  const { seconds, retries, failed } = await done;
  console.log(
    `${options.count} logins in ${seconds.toFixed(1)} s, ${retries} retries, ${failed} failed; put p99 ` +
      `${beforeMs.toFixed(2)} ms before, ${duringMs.toFixed(2)} ms meanwhile, ${(duringMs / beforeMs).toFixed(2)}×`,
  );
}

const parts = new Map(Object.entries({ cost, logins }));
for (const name of positionals.length > 0 ? positionals : parts.keys()) {
  const part = parts.get(name);
  if (part === undefined) throw new Error(`there is no part ${name}, only cost and logins`);
  try {
    await part();
  } finally {
    for (const close of closers.splice(0).reverse()) await close();
  }
}
