// Logins of the etcd API: their extension while they are used, and what happens when they end.

import { expect, test } from 'vitest';
import { parseTokenId } from '../../src/certificates/tokens.js';
import { followerOf } from '../gateway/backends.js';
import { EtcdNode, statusOf, untilVirtual } from '../gateway/etcd/harness.js';
import { HttpCaller } from '../gateway/http/caller.js';
import { accessWorld, nodeOf, readWrite, type Cluster } from './world.js';

const minuteMs = 60_000;
const invalidToken = '16 etcdserver: invalid auth token';

async function loginWorld(nodes = 1) {
  const world = await accessWorld({ nodes });
  const { cluster, admin } = world;
  const ada = await world.user('ada', readWrite('a/'));
  await admin.access.setPassword('ada', 'secret');
  const nodeName = nodes === 1 ? 'n1' : followerOf(cluster);
  const node = new EtcdNode(cluster, nodeName);
  const logIn = async () => (await node.call('Auth.Authenticate', { name: 'ada', password: 'secret' })).token;
  const read = (token: string, at = node) => statusOf(at.call('KV.Range', { key: 'a/1' }, { token }));
  return { ...world, ada, node, nodeName, logIn, read };
}

/** Moves the wall clocks, and leaves time for extensions to be replicated. */
async function pass(cluster: Cluster, minutes: number): Promise<void> {
  await cluster.skip(minutes * minuteMs);
  const endMs = cluster.now + 500;
  await untilVirtual(cluster, () => cluster.now >= endMs);
}

test('an empty cluster serves logins and tokens, also if a token is repeated', async () => {
  const { node, read } = await loginWorld();
  expect(await read('')).toBe('3 etcdserver: user name is empty');
  const { header, token } = await node.call('Auth.Authenticate', { name: 'ada', password: 'secret' });
  expect(header?.revision).toBe(1);
  expect([await read(`${token}, ${token}`), await read(`no, ${token}`)]).toEqual(['OK', invalidToken]);
});

test('only an etcd login is extended by use, and it ends an hour after its last use', async () => {
  const { cluster, admin, node, logIn, read } = await loginWorld();
  const [busy, idle] = [await logIn(), await logIn()];
  const native = (await node.backend.login('ada', 'secret', '')).token;
  const created = (await admin.access.createToken('ada', { ttlMs: 60 * minuteMs })).token;
  for (let minutes = 0; minutes < 70; minutes += 7) {
    await pass(cluster, 7);
    expect(await read(busy)).toBe('OK');
    for (const token of [native, created]) await read(token);
  }
  for (const token of [idle, native, created]) expect(await read(token)).toBe(invalidToken);
  await pass(cluster, 4);
  await read(busy);
  for (const minutes of [30, 29]) await pass(cluster, minutes);
  // A call would extend it again.
  const principal = { name: 'kvorum://*/user/ada', tokenId: parseTokenId(busy) };
  expect(node.backend.classifyClient(principal)).toBe('user');
  await pass(cluster, 2);
  expect(await read(busy)).toBe(invalidToken);
});

test('calls cause no replicated write until the expiry has moved by minutes', async () => {
  const { cluster, logIn, read } = await loginWorld();
  const token = await logIn();
  const table = nodeOf(cluster, 'n1').stateMachine?.access;
  const expiries = new Set<number | undefined>();
  for (let minutes = 0; minutes < 15; minutes++) {
    await read(token);
    await pass(cluster, 1);
    expiries.add(table?.tokens.get(parseTokenId(token) ?? '')?.expiresMs);
  }
  expect(expiries.size).toBe(2);
});

test('every kind of open stream extends its login on all nodes, also across a leader change', async () => {
  const { cluster, admin, node, nodeName, logIn, read } = await loginWorld(3);
  const tokens = [await logIn(), await logIn(), await logIn(), await logIn(), await logIn()] as const;
  const streams = [
    node.open('Watch.Watch', { token: tokens[0] }),
    node.open('Lease.LeaseKeepAlive', { token: tokens[1] }),
    node.open('Election.Observe', { token: tokens[2] }).send({ name: 'a/election' }),
  ];
  const http = new HttpCaller(cluster);
  const events = await http.watch('prefix=a/', { node: nodeName, headers: { authorization: `Bearer ${tokens[3]}` } });
  for (const minutes of [25, 25, 25]) await pass(cluster, minutes);
  expect([streams.map(({ status }) => status), events.hasEnded]).toEqual([[undefined, undefined, undefined], false]);
  const leader = cluster.leader ?? '';
  const other = cluster.nodes.find((name) => name !== leader && name !== nodeName);
  expect(await Promise.all(tokens.map((token) => read(token, new EtcdNode(cluster, other))))).toEqual([
    ...Array<string>(4).fill('OK'),
    invalidToken,
  ]);

  await pass(cluster, 5);
  cluster.kill(leader);
  await pass(cluster, 40);
  await admin.put('a/1', 'v');
  for (const minutes of [0.01, 40]) await pass(cluster, minutes);
  expect(await read(tokens[1], new EtcdNode(cluster, other))).toBe('OK');

  await admin.access.setPassword('ada', 'other');
  expect([await streams[0]?.ended(), await streams[1]?.ended()]).toEqual([
    '14 etcdserver: server stopped',
    invalidToken,
  ]);
});

test.each(['token', 'right', 'user'])('a waiter that loses its %s leaves the queue', async (lost) => {
  const { cluster, admin, ada, node } = await loginWorld();
  await admin.lock('a/lock', { ttlMs: 600_000 });
  const lease = await ada.kv.grantLease({ ttlMs: 600_000 });
  const { token } = ada;
  const options = { node: 'n1', headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' } };
  const http = new HttpCaller(cluster);
  const waiters = Promise.all([
    statusOf(node.call('Lock.Lock', { name: 'a/lock' }, { token })),
    statusOf(node.call('Election.Campaign', { name: 'a/lock' }, { token })),
    http.begin('POST', '/locks', { ...options, body: JSON.stringify({ name: 'a/lock', lease }) }),
  ]);
  await cluster.waitFor(async () => (await admin.count({ prefix: 'a/lock/' })) === 4);
  if (lost === 'token') await admin.access.revokeToken(ada.id);
  else if (lost === 'right') await admin.access.putRole({ name: 'ada' });
  else await admin.access.removeUser('ada');
  await cluster.waitFor(async () => (await admin.count({ prefix: 'a/lock/' })) === 1);
  const [lock, campaign, { status }] = await waiters;
  const expected = lost === 'right' ? '7 etcdserver: permission denied' : invalidToken;
  expect([lock, campaign, status]).toEqual([expected, expected, lost === 'right' ? 403 : 401]);
  expect(
    nodeOf(cluster, 'n1')
      .stateMachine?.leasesAfter(0, 10)
      ?.map(({ id }) => id),
  ).toContain(lease);
  expect(nodeOf(cluster, 'n1').stateMachine?.leasesAfter(0, 10)).toHaveLength(2);
});
