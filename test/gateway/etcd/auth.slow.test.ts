// etcd's Auth service through a follower, in virtual time.

import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { testCluster, type TestCluster } from '../../../src/testing/cluster/test-cluster.js';
import { followerOf } from '../backends.js';
import { bytes, EtcdNode, pairs, statusOf, untilVirtual } from './harness.js';

let cluster: TestCluster;
let node: EtcdNode;
let root: { token: string };
let ada: { token: string };

beforeEach(async () => {
  cluster = await testCluster({ seed: 9 });
  node = new EtcdNode(cluster, followerOf(cluster));
});
afterEach(() => cluster.close());

const denied = '7 etcdserver: permission denied';
const login = async (name: string, password: string) => ({
  token: (await node.call('Auth.Authenticate', { name, password })).token,
});

/** Enables authentication with the user root, and the user ada, who may use `app/` and only write `drop`. */
async function enable(): Promise<void> {
  await node.call('Auth.RoleAdd', { name: 'app' });
  for (const perm of [
    { permType: 'READWRITE', key: 'app/', range_end: 'app0' },
    { permType: 'WRITE', key: 'drop' },
  ] as const) {
    await node.call('Auth.RoleGrantPermission', { name: 'app', perm });
  }
  for (const [name, role] of [
    ['root', 'root'],
    ['ada', 'app'],
  ]) {
    await node.call('Auth.UserAdd', { name, password: 'secret' });
    await node.call('Auth.UserGrantRole', { user: name, role });
  }
  await node.call('Auth.AuthEnable', {});
  [root, ada] = [await login('root', 'secret'), await login('ada', 'secret')];
}

test('authentication can be enabled only with a root user, and then needs a login', async () => {
  expect(await statusOf(login('root', 'secret'))).toBe('9 etcdserver: authentication is not enabled');
  expect(await statusOf(node.call('Auth.AuthEnable', {}))).toBe('9 etcdserver: root user does not exist');
  await node.call('Auth.UserAdd', { name: 'root', password: 'secret' });
  expect(await statusOf(node.call('Auth.UserAdd', { name: 'root' }))).toBe('9 etcdserver: user name already exists');
  expect(await statusOf(node.call('Auth.AuthEnable', {}))).toBe('9 etcdserver: root user does not have root role');
  await node.call('Auth.RoleAdd', { name: 'root' });
  await node.call('Auth.UserGrantRole', { user: 'root', role: 'root' });
  await node.call('Auth.AuthEnable', {});
  for (const name of ['Maintenance.Status', 'Cluster.MemberList', 'Auth.AuthEnable', 'Auth.UserList'] as const) {
    expect(await statusOf(node.call(name, {}))).toBe('3 etcdserver: user name is empty');
  }
  expect(await statusOf(node.call('KV.Range', { key: 'a' }, { token: 'stale' }))).toBe(
    '16 etcdserver: invalid auth token',
  );
  expect(await statusOf(login('root', 'wrong'))).toMatch(/^3 etcdserver: authentication failed/);
  root = await login('root', 'secret');
  for (const caller of [root, {}, { token: 'stale' }])
    expect((await node.call('Auth.AuthStatus', {}, caller)).enabled).toBe(true);
  expect(await statusOf(node.call('Auth.UserDelete', { name: 'root' }, root))).toBe(
    '3 etcdserver: invalid auth management',
  );
});

test('permissions are returned as they were granted, and replaced or revoked by their exact range', async () => {
  const perm = [
    { permType: 'READ', key: '\0', range_end: '\0' },
    { permType: 'READWRITE', key: 'app/', range_end: 'app0' },
    { permType: 'WRITE', key: 'drop', range_end: '' },
  ] as const;
  await node.call('Auth.RoleAdd', { name: 'app' });
  for (const one of [{ ...perm[1], permType: 'READ' } as const, ...perm.toReversed()]) {
    await node.call('Auth.RoleGrantPermission', { name: 'app', perm: one });
  }
  expect((await node.call('Auth.RoleGet', { role: 'app' })).perm).toEqual(perm);
  const revoke = () => statusOf(node.call('Auth.RoleRevokePermission', { role: 'app', ...perm[0] }));
  expect([await revoke(), await revoke()]).toEqual(['OK', '9 etcdserver: permission is not granted to the role']);
  expect((await node.call('Auth.RoleList', {})).roles).toEqual(['app']);
});

test('a user reads and writes only what its roles allow', async () => {
  await enable();
  expect(await statusOf(node.call('Auth.UserAdd', { name: 'bob', hashedPassword: 'x' }, root))).toMatch(
    /^3 kvorum: hashed/,
  );
  await node.call('KV.Put', { key: 'app/1', value: bytes('v') }, ada);
  expect(pairs((await node.call('KV.Range', { key: 'app/', range_end: 'app0' }, ada)).kvs)).toEqual(['app/1=v']);
  expect((await node.call('Auth.UserGet', { name: 'ada' }, ada)).roles).toEqual(['app']);
  expect(await statusOf(node.call('KV.Range', { key: 'app/', range_end: 'b' }, ada))).toBe(denied);
  expect(await statusOf(node.call('Lock.Lock', { name: 'other' }, ada))).toBe(denied);
  expect(await statusOf(node.call('Auth.UserGrantRole', { user: 'ada', role: 'root' }, ada))).toBe(denied);
  expect(await statusOf(node.call('Auth.AuthDisable', {}, ada))).toBe(denied);
});

test('a write whose response would read without the right is refused before it takes effect', async () => {
  await enable();
  await node.call('KV.Put', { key: 'drop', value: bytes('kept') }, ada);
  const previous = { key: 'drop', prev_kv: true };
  const writes = [
    () => node.call('KV.Put', previous, ada),
    () => node.call('KV.DeleteRange', previous, ada),
    () => node.call('KV.Txn', { success: [{ request_put: previous }] }, ada),
    () => node.call('KV.Txn', { success: [{ request_put: { key: 'drop' } }, { request_range: { key: 'x' } }] }, ada),
  ];
  for (const write of writes) expect(await statusOf(write())).toBe(denied);
  expect(pairs((await node.call('KV.Range', { key: 'drop' }, root)).kvs)).toEqual(['drop=kept']);
});

test('a watch is reported as created only once its access check has passed', async () => {
  await enable();
  const start_revision = (await node.call('KV.Put', { key: 'app/1' }, ada)).header?.revision;
  const stream = node.open('Watch.Watch', ada).send({ create_request: { key: 'x', start_revision } });
  expect(await stream.take(1)).toMatchObject([{ watch_id: -1n, created: true, canceled: true }]);

  // This watch needs no read barrier, and waits only for a fresh access table, which an isolated node cannot get.
  const name = followerOf(cluster);
  cluster.partition(
    [name],
    cluster.nodes.filter((other) => other !== name),
  );
  const staleAtMs = cluster.now + 10_000;
  await cluster.waitFor(() => cluster.now >= staleAtMs, { timeoutMs: 30_000 });
  const opened = vi.spyOn(node.backend, 'watch');
  stream.send({ create_request: { key: 'app/1', start_revision } });
  expect(await stream.ended()).toMatch(/^14 /);
  expect(opened).toHaveBeenCalledTimes(1);
  expect(stream.responses).toEqual([]);
});

test('a watch that is up to date is reported as created after its access check had to wait', async () => {
  await enable();
  const start_revision = ((await node.call('KV.Range', { key: 'app/1' }, ada)).header?.revision ?? 0) + 1;
  const name = followerOf(cluster);
  const others = cluster.nodes.filter((other) => other !== name);
  cluster.partition([name], others);
  const grant = { name: 'app', perm: { permType: 'READ', key: 'x' } } as const;
  await new EtcdNode(cluster, others[0]).call('Auth.RoleGrantPermission', grant, root);
  const opened = vi.spyOn(node.backend, 'watch');
  const stream = node.open('Watch.Watch', ada).send({ create_request: { key: 'x', start_revision } });
  await untilVirtual(cluster, () => opened.mock.calls.length > 0);
  expect(stream.responses).toEqual([]);
  cluster.heal();
  expect(await stream.take(1)).toMatchObject([{ watch_id: 0n, created: true, canceled: false }]);
});

test('watches beyond the rate limit of their user are created later', async () => {
  await enable();
  const { access } = cluster.client({ name: 'admin', token: root.token });
  await access.putUser({ name: 'ada', roles: ['app'], limits: { requestsPerSecond: 1 } });
  const startedMs = cluster.now;
  const stream = node.open('Watch.Watch', ada).send(...[1, 2, 3].map(() => ({ create_request: { key: 'app/1' } })));
  expect(await stream.take(3)).toMatchObject([0n, 1n, 2n].map((watch_id) => ({ watch_id, canceled: false })));
  expect(cluster.now - startedMs).toBeGreaterThan(1_000);
});

test('when a token ends, its watch stream ends so that the client logs in again and resumes', async () => {
  await enable();
  const stream = node
    .open('Watch.Watch', ada)
    .send({ create_request: { key: 'app/1' } }, { create_request: { key: 'x' } });
  expect((await stream.take(2)).map(({ canceled }) => canceled)).toEqual([false, true]);
  await node.call('Auth.UserChangePassword', { name: 'ada', password: 'new' }, root);
  expect(await stream.ended()).toMatch(/^14 /);
  expect(await statusOf(node.call('KV.Range', { key: 'app/1' }, ada))).toBe('16 etcdserver: invalid auth token');
  await node.call('Auth.AuthDisable', {}, root);
  expect(await statusOf(node.call('KV.Range', { key: 'x' }, ada))).toBe('OK');
});
