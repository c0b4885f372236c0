// npm run bench:run -- access: measures the cost of access control, on this machine.
//
//   npm run bench:run -- access [cost] [cpu] [logins] [etcd-logins] [--roles 1000] [--ops put,get] [--seconds 15]
//                               [--slice 4096] [--control] [--logins 1000]
//
// cost: one cluster has `--roles` roles of 100 grants. Access control is enabled and disabled in alternating slices
// of `--slice` requests, for `--seconds` per operation. While it is enabled, the clients use the token of a user
// that has every role. The baseline is the same cluster, with its roles, with access control disabled and anonymous
// clients. Reports the median ratios of the rate and of the nodes' CPU time per request, with 95% confidence
// intervals. Target: under 3% of put and get throughput.
// cpu: runs only if it is named, and takes twice as long. The baseline is a cluster without any roles. Two such
// clusters serve the same load simultaneously, and then one of them gets the roles. Reports how its CPU time
// changes relative to the other's: `tables` with access control disabled (a larger heap, and code that is compiled
// for both kinds of client), `total` with it enabled, and `checks` for the step between them.
// An interval narrows with the square root of `--seconds`. On a busy machine, ±1.5% takes many minutes.
// With `--control`, cost and cpu never enable access control and cpu creates no roles, so each ratio should be 1.
// logins: `--logins` HTTP clients log in at the leader at once, and retry as Retry-After says. The leader has not
// seen their password before. Target: 1,000 in 5 s without a retry. Also reports the p99 of another client's
// sequential puts before and meanwhile. Target: at most twice its value.
// etcd-logins: the same with gRPC clients, which do not retry.

import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { assertDefined } from '../src/base/assert.js';
import { benchKey } from '../src/cli/bench/keys.js';
import { runLoad, type Workload } from '../src/cli/bench/load.js';
import { startTemporaryCluster } from '../src/cli/bench/temporary-cluster.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import { connect, type KvorumClient } from '../src/client/index.js';
import { aWhile } from '../test/waiting.js';
import type { LoginOptions, LoginStats } from './access-clients.js';
import { divideEstimates, type Estimate } from './ratios.js';
import { alternate, compareCpu, type Side, type SliceOptions } from './slices.js';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    roles: { type: 'string', default: '1000' },
    ops: { type: 'string', default: 'put,get' },
    seconds: { type: 'string', default: '15' },
    slice: { type: 'string', default: '4096' },
    control: { type: 'boolean', default: false },
    logins: { type: 'string', default: '1000' },
  },
});
const operations = values.ops.split(',').map((name): Workload['operation'] => {
  if (name !== 'put' && name !== 'get') throw new Error(`--ops takes put and get, not ${name}`);
  return name;
});
const runMs = Number(values.seconds) * 1_000;
const warmUpMs = 5_000;
const keys = 1_000;
const timeoutMs = 30_000;
const password = 'a password for the benchmark';
const puts: Workload = { operation: 'put', clients: 256, valueBytes: 256, distribution: 'sequential' };

// The nodes inherit this, which keeps a record for each role and login off the terminal.
process.env['KVORUM_AUDIT_FILE'] = 'audit.log';

interface Cluster {
  readonly endpoints: readonly string[];
  readonly pids: readonly number[];
}

interface Users {
  readonly admin: KvorumClient;
  /** The connections of the user that has every role. */
  readonly service: readonly KvorumClient[];
}

/** Cleanup functions for everything that the current part has started. */
const closers: (() => unknown)[] = [];

async function openConnections({ endpoints }: Cluster, token?: string): Promise<KvorumClient[]> {
  const connections = await Promise.all([1, 2, 3, 4].map(() => connect({ endpoints, token, timeoutMs })));
  closers.push(() => Promise.all(connections.map((client) => client.close())));
  return connections;
}

/** Creates the roles and users, and leaves access control disabled. No two grants can be merged. */
async function createUsers(cluster: Cluster): Promise<Users> {
  const { endpoints } = cluster;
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
  const admin = await connect({ endpoints, token: (await access.createToken('admin')).token });
  closers.push(() => admin.close());
  await setup.close();
  return { admin, service: await openConnections(cluster, token) };
}

/**
 * Nodes remove their access marker file at the next heartbeat, which would slow down a measured slice. Revoking a
 * token makes them do it immediately.
 */
async function disableAccess({ access }: KvorumClient): Promise<void> {
  const [{ id }] = await Promise.all([access.createToken('admin'), access.disable()]);
  await access.revokeToken(id);
}

/** Starts three nodes, connects anonymously and writes all keys. */
async function startCluster(): Promise<Cluster & Side> {
  const own = await startTemporaryCluster({ nodes: 3, ops: [] });
  closers.push(() => own.stopAndRemove());
  const { endpoints, nodes } = own.cluster;
  const cluster = { endpoints, pids: nodes.map(({ id }) => assertDefined(own.cluster.pid(id), 'a process id')) };
  const connections = await openConnections(cluster);
  await runLoad(connections, puts, { keys, operationsMax: keys, durationMs: Infinity, timeoutMs });
  return { ...cluster, connections };
}

/** The cluster with access control disabled and anonymous clients, and with it enabled and the user's clients. */
async function createSides(cluster: Cluster & Side): Promise<[disabled: Side, enabled: Side]> {
  const { admin, service } = await createUsers(cluster);
  const disabled = { ...cluster, prepare: () => disableAccess(admin) };
  if (values.control) return [disabled, { ...disabled, connections: await openConnections(cluster) }];
  return [disabled, { ...cluster, connections: service, prepare: () => admin.access.enable() }];
}

function optionsOf(operation: Workload['operation'], durationMs: number): SliceOptions {
  return { workload: { ...puts, operation }, keys, timeoutMs, sliceSize: Number(values.slice), durationMs };
}

function cellsOf({ value, low, high }: Estimate): string[] {
  return [`${value.toFixed(3)}×`, `${low.toFixed(3)}–${high.toFixed(3)}`];
}

async function cost(): Promise<void> {
  const sides = await createSides(await startCluster());
  const rows = [['', 'rounds', 'per second', 'with access', '95%', 'CPU µs', 'with access', '95%']];
  for (const operation of operations) {
    await alternate(...sides, optionsOf(operation, warmUpMs));
    const { rounds, baseline, rate, cpu } = await alternate(...sides, optionsOf(operation, runMs));
    const rateCells = [baseline.perSecond.toFixed(0), ...cellsOf(rate)];
    rows.push([operation, String(rounds), ...rateCells, baseline.cpuMicroseconds.toFixed(2), ...cellsOf(cpu)]);
  }
  console.log(alignColumns(rows, [1, 2, 3, 4, 5, 6, 7]).join('\n'));
}

async function cpu(): Promise<void> {
  const [reference, changed] = [await startCluster(), await startCluster()];
  const measure = async (candidates: readonly Side[]): Promise<Estimate[][]> => {
    const results: Estimate[][] = [];
    for (const operation of operations) {
      await compareCpu(reference, candidates, optionsOf(operation, warmUpMs));
      results.push(await compareCpu(reference, candidates, optionsOf(operation, (runMs * candidates.length) / 2)));
    }
    return results;
  };
  const before = await measure([changed]);
  const after = await measure(values.control ? [changed, changed] : await createSides(changed));
  const rows = operations.map((operation, at) => {
    const plain = assertDefined(before[at]?.[0], 'the ratio without roles');
    const disabled = assertDefined(after[at]?.[0], 'the ratio with access control disabled');
    const enabled = assertDefined(after[at]?.[1], 'the ratio with access control enabled');
    const ratios = [
      divideEstimates(disabled, plain),
      divideEstimates(enabled, disabled),
      divideEstimates(enabled, plain),
    ];
    return [operation, ...ratios.flatMap(cellsOf)];
  });
  const header = ['CPU time', 'tables', '95%', 'checks', '95%', 'total', '95%'];
  console.log(alignColumns([header, ...rows], [1, 2, 3, 4, 5, 6]).join('\n'));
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

async function logins(protocol: LoginOptions['protocol']): Promise<void> {
  const { admin, service } = await createUsers(await startCluster());
  await admin.access.enable();
  const client = assertDefined(service[0], 'a client');
  const { address } = assertDefined(
    (await client.members.list()).find(({ isLeader }) => isLeader),
    'a leader',
  );
  const options: LoginOptions = { protocol, address, user: 'service', password, count: Number(values.logins) };
  const child = fork(fileURLToPath(new URL('access-clients.ts', import.meta.url)), [JSON.stringify(options)]);
  closers.push(() => child.kill());
  const next = (): Promise<unknown> =>
    new Promise((resolve, reject) => {
      child.once('message', resolve).once('exit', () => reject(new Error('the login process has exited')));
    });
  await next();
  await p99MsUntil(client, aWhile(3_000));
  const beforeMs = await p99MsUntil(client, aWhile(5_000));
  child.send('go');
  const done = next() as Promise<LoginStats>;
  const duringMs = await p99MsUntil(client, done);
  const { seconds, retries, failed } = await done;
  console.log(
    `${options.count} ${protocol} logins in ${seconds.toFixed(1)} s, ${retries} retries, ${failed} failed; put p99 ` +
      `${beforeMs.toFixed(2)} ms before, ${duringMs.toFixed(2)} ms meanwhile, ${(duringMs / beforeMs).toFixed(2)}×`,
  );
}

const parts = new Map(Object.entries({ cost, cpu, logins: () => logins('http'), 'etcd-logins': () => logins('etcd') }));
for (const name of positionals.length > 0 ? positionals : ['cost', 'logins', 'etcd-logins']) {
  const part = parts.get(name);
  if (part === undefined) throw new Error(`there is no part ${name}, only cost, cpu, logins and etcd-logins`);
  try {
    await part();
  } finally {
    for (const close of closers.splice(0).reverse()) await close();
  }
}
