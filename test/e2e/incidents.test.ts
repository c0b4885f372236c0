// Twenty services share a cluster, and one of them causes each incident. One command must show it first.

import { afterAll, beforeAll, expect, test } from 'vitest';
import { z } from 'zod';
import { connect, type KvorumClient } from '../../src/client/index.js';
import { log, task } from '../../src/kit/index.js';
import { aWhile, until, waitTimeoutMs } from '../waiting.js';
import {
  cleanUpAll,
  currentLeader,
  onCleanup,
  runCommand,
  startCluster,
  steadyLeader,
  type TestCluster,
} from './processes.js';

const users = Array.from({ length: 20 }, (_, at) => `s${at}`);
const tokens = new Map<string, string>();
const clients = new Map<string, KvorumClient>();
let setup: TestCluster;
let follower: string;
let stopBackground: () => Promise<void>;

const clientOf = (user: string) => clients.get(user) as KvorumClient;
const base64 = (text: string) => Buffer.from(text).toString('base64');

async function post(user: string, path: string, body?: unknown, method = 'POST') {
  const headers = { authorization: `Bearer ${tokens.get(user)}`, 'content-type': 'application/json' };
  const response = await fetch(`http://${follower}${path}`, { method, headers, body: JSON.stringify(body) });
  return { status: response.status, text: await response.text() };
}

function kvorum(line: string, user = 'admin') {
  return runCommand(line.split(' '), { environment: { ...setup.environment, KVORUM_TOKEN: tokens.get(user) ?? '' } });
}

function repeat(step: () => Promise<unknown>): () => Promise<void> {
  let isRunning = true;
  const running = (async () => {
    while (isRunning) await step();
  })();
  return () => ((isRunning = false), running);
}

/** A stall of the machine can empty a measurement or hide a node's response, so the command is repeated. */
async function expectOutput(line: string, pattern: RegExp): Promise<string> {
  let stdout = '';
  const matches = async () => pattern.test((stdout = (await kvorum(line)).stdout));
  await until(matches, `${line} to match ${pattern}`).catch(() => expect(stdout).toMatch(pattern));
  return stdout;
}

const expectTop = (pattern: RegExp, flags = '') => expectOutput(`top --interval 500ms${flags}`, pattern);

beforeAll(async () => {
  const limits = { streamsMax: 300 };
  setup = await startCluster({
    ...steadyLeader,
    limits,
    store: { quotaBytes: 16 * 1_048_576 },
    metrics: { users: true },
  });
  const { client, cluster } = setup;
  const leader = await currentLeader(client);
  follower = (await client.status()).nodes.find(({ id }) => id !== leader)?.address ?? '';
  await client.access.putRole({ name: 'service', grants: [{ prefix: 's', read: true, write: true }] });
  for (const name of ['admin', ...users]) {
    await client.access.putUser({ name, roles: [name === 'admin' ? 'root' : 'service'] });
    const { token } = await client.access.createToken(name);
    const kv = await connect({ endpoints: cluster.endpoints, token, timeoutMs: waitTimeoutMs });
    onCleanup(() => kv.close());
    tokens.set(name, token);
    clients.set(name, kv);
  }
  for (const user of users) await clientOf(user).put(`${user}/state`, 'x');
  stopBackground = repeat(() =>
    Promise.all([aWhile(250), ...users.map((user) => clientOf(user).get(`${user}/state`))]),
  );
});

afterAll(async () => {
  await stopBackground();
  await cleanUpAll();
});

test('without access control, the rows are addresses, and a relayed write counts once', async () => {
  let written = 0;
  const stop = repeat(() => post('s0', '/v1/kv/s0/relayed', 1, 'PUT').then(() => written++));
  await expectTop(/^address .*\n127\.0\.0\.1 [^]*^key .*\ns0\/relayed .* 127\.0\.0\.1$/m);
  await stop();
  const total = async () => {
    const pages = setup.cluster.endpoints.map(async (address) => (await fetch(`http://${address}/metrics`)).text());
    const counts = [...(await Promise.all(pages)).join('').matchAll(/^kvorum_user_writes_total\{user="s0"\} (\d+)/gm)];
    return counts.reduce((sum, [, count]) => sum + Number(count), 0);
  };
  // The user has also written its state.
  await until(async () => (await total()) === written + 1, 'the metrics to count each write once');
  await clientOf('admin').access.enable();
});

test('top, its route and the owners of leases need root', async () => {
  for (const line of ['top --interval 100ms', 'top --interval 100ms --json']) {
    const { code, stdout, stderr } = await kvorum(line, 's1');
    expect(code).not.toBe(0);
    expect(stdout + stderr).toContain('root');
  }
  expect((await post('s1', '/v1/usage?windowMs=100', undefined, 'GET')).status).toBe(403);
  const isComplete = async () => {
    const { text } = await post('admin', '/v1/usage?windowMs=100', undefined, 'GET');
    return /"groupedBy":"user"(.*?"state":"counted"){3}/.test(text);
  };
  await until(isComplete, 'the usage of all nodes');
  expect((await post('s1', '/v1/leases', { ttlMs: 3_600_000 })).status).toBeLessThan(300);
  expect((await post('s1', '/v1/leases?owners=true', undefined, 'GET')).status).toBe(403);
});

test('a heavy reader on the native API', async () => {
  let at = 0;
  const stop = repeat(() => Promise.all([1, 2, 3, 4].map(() => clientOf('s3').get(`s3/${at++}`))));
  await expectTop(/^user .*\ns3 .*\n {2}127\.0\.0\.1 /m, ' --addresses');
  await stop();
});

test('a hot key on the HTTP API, whose control characters stay text', async () => {
  const stop = repeat(() => post('s5', '/v1/kv/s5/hot%1B%5B2J%0A', undefined, 'GET'));
  const stdout = await expectTop(/^key .*\ns5\/hot\S+ .* s5$/m);
  await stop();
  expect(stdout).not.toContain('\u001b');
});

test('a conflict loop on the etcd API', async () => {
  const key = base64('s7/state');
  const transaction = {
    compare: [{ key, target: 'MOD', mod_revision: 1_000_000 }],
    success: [{ request_put: { key } }],
  };
  const stop = repeat(() => post('s7', '/v3/kv/txn', transaction));
  await expectTop(/^user .*\ns7 [^]*^key .*\ns7\/state +\S+ +\S+ +[1-9]\S* +s7$/m);
  await stop();
});

test.for(['native', 'HTTP', 'etcd'] as const)('a loop of new watches on the %s API', async (api) => {
  const key = `s2/${api}`;
  const openAndClose = async (path: string, init: RequestInit = {}) => {
    const headers = { authorization: `Bearer ${tokens.get('s2')}` };
    const reader = (await fetch(`http://${follower}${path}`, { headers, ...init })).body?.getReader();
    await reader?.read();
    await reader?.cancel();
  };
  const steps = {
    native: async () => {
      const watch = clientOf('s2').watch({ key });
      await watch.started;
      watch.close();
    },
    HTTP: () => openAndClose(`/v1/watch?key=${key}`),
    etcd: () =>
      openAndClose('/v3/watch', { method: 'POST', body: JSON.stringify({ create_request: { key: base64(key) } }) }),
  };
  const stop = repeat(steps[api]);
  const stdout = await expectTop(new RegExp(`^s2 +[1-9][^]*^${key} +[1-9]`, 'm'), ' --user s2');
  await stop();
  expect(stdout).not.toMatch(/^s(?!2\b)\d/m);
});

test.for([
  ['a bad token on the HTTP API', '/v1/kv/s4/state', undefined],
  ['a bad token on the etcd API', '/v3/kv/range', { key: base64('s4/state') }],
  ['a wrong password on the HTTP API', '/v1/login', { user: 's4', password: '' }],
  ['a wrong password on the etcd API', '/v3/auth/authenticate', { name: 's4', password: '' }],
] as const)('a loop with %s', async ([, path, body]) => {
  const stop = repeat(() => post('without a token', path, body, body === undefined ? 'GET' : 'POST'));
  await expectTop(/^anonymous .*\n {2}127\.0\.0\.1 +\S+ +\S+ +0 B +0 +[1-9]/m, ' --user anonymous');
  await stop();
});

test.for([
  ['/v1/locks', {}],
  ['/v3/kv/put', {}],
] as const)('a loop of invalid writes to %s', async ([path, body]) => {
  const stop = repeat(() => post('s6', path, body));
  await expectTop(/^s6 +\S+ +[1-9]\S* +\S+ \S+ +0 +0 /m, ' --user s6');
  await stop();
});

test('a loop of writes that the etcd API cannot parse', async () => {
  const stop = repeat(() => post('s6', '/v3/kv/put', { key: 5 }));
  await expectTop(/^ {2}127\.0\.0\.1 +\S+ +[1-9]\S* +0 B +0 +0 /m, ' --user anonymous');
  await stop();
});

test('a watch leak, of which status and doctor warn', async () => {
  const kv = await connect({
    endpoints: [follower],
    endpointsOnly: true,
    token: tokens.get('s9'),
    timeoutMs: waitTimeoutMs,
  });
  await Promise.all(Array.from({ length: 250 }, (_, at) => kv.watch({ prefix: `s9/${at}/` }).started));
  await expectTop(/^user .*\ns9 .* 250 +0$/m);
  for (const command of ['status', 'doctor --no-probe']) {
    const warns = async () => /watches use 250 of the 300 .* kvorum top/.test((await kvorum(command, 's1')).stdout);
    await until(warns, `the warning of ${command}`);
  }
  await kv.close();
});

test('a stuck lock on the HTTP API, with a native waiter', async () => {
  const { id: lease } = JSON.parse((await post('s11', '/v1/leases', { ttlMs: 3_600_000 })).text) as { id: number };
  const { token } = JSON.parse((await post('s11', '/v1/locks', { name: 'stuck', lease })).text) as { token: number };
  const waiting = clientOf('s12').lock('stuck');
  await until(async () => (await clientOf('s12').count({ prefix: 'stuck/' })) === 2, 'the waiter');
  await expectOutput('lock --show stuck', /^state .*\nholds +s11 +127\.0\.0\.1 .*\nwaits +s12 +127/);
  expect((await kvorum('lock --show stuck', 's1')).stdout).toMatch(/\nholds +- +- /);
  expect((await kvorum('lock --show stuck/', 's1')).stderr).toContain('leave out the last slash');
  await expectOutput('lease list --owners', new RegExp(`^${lease}\t.*\t1\ts11\t127.0.0.1$`, 'm'));
  await expect(clientOf('s13').lock('stuck', { waitMs: 0 })).rejects.toMatchObject({ details: { token } });
  await clientOf('s11').revokeLease(lease);
  await (await waiting).release();
});

test('a worker shows its owner, and history shows times', async () => {
  const worker = task(clientOf('s14'), 's14/jobs/', { input: z.string() }).work(() => undefined);
  await expectOutput('task workers s14/jobs/', /^\S+\t\d+\ts14\t127\.0\.0\.1\n$/);
  await worker.close();
  expect((await kvorum('history --times s1/state', 's1')).stdout).toMatch(/^\d+\t\d{4}-\S+Z\tx\n$/);
});

test('a user who may not read the events of a log can shorten its retention only with --yes', async () => {
  await log(clientOf('s15'), 's15/log/', { Noted: z.string() }).publish({ type: 'Noted', data: '' });
  const { access } = clientOf('admin');
  await access.putRole({ name: 'retention', grants: [{ prefix: 's15/log/about', read: true, write: true }] });
  await access.putUser({ name: 'operator', roles: ['retention'] });
  tokens.set('operator', (await access.createToken('operator')).token);
  expect((await kvorum('log retention s15/log/ 90d', 'operator')).code).toBe(2);
  expect(await kvorum('log retention s15/log/ 90d --yes', 'operator')).toMatchObject({ code: 0, stdout: '90d\n' });
});

test('a store that few large values have filled, which du counts as the quota does', async () => {
  await Promise.all(Array.from({ length: 300 }, (_, at) => clientOf('s16').put(`s16/${at}`, 'small')));
  const value = Buffer.alloc(1_000_000);
  const fill = async () => {
    for (let at = 0; ; at++) await clientOf('s17').put(`s17/blobs/${at}`, value);
  };
  await expect(fill()).rejects.toMatchObject({ code: 'NO_SPACE' });
  expect((await kvorum('du')).stdout).toMatch(/^ *size .*\n.* s17\/\n/);
  const { nodes, leader } = await clientOf('admin').status();
  const { bytes } = JSON.parse((await kvorum('du --json')).stdout) as { bytes: number };
  expect(bytes).toBe(nodes.find(({ id }) => id === leader)?.quota?.dataBytes);
});
