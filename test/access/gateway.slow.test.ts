// Access control as protocol adapters use it, on a follower.

import { expect, onTestFinished, test, vi } from 'vitest';
import type { Rights } from '../../src/gateway/backend.js';
import { PrincipalCaller } from '../../src/gateway/local-callers.js';
import type { ClientOperation, TransactionStep } from '../../src/kv/commands.js';
import { Authorizer } from '../../src/server/access/authorizer.js';
import { anonymousPrincipal, type ResponseFrame } from '../../src/server/api/caller.js';
import { encodeCommand } from '../../src/wire/commands/command-codec.js';
import { backendOf, followerOf } from '../gateway/backends.js';
import { EtcdNode } from '../gateway/etcd/harness.js';
import { HttpCaller } from '../gateway/http/caller.js';
import { bytes } from '../kv/helpers.js';
import { accessWorld, codeOf, nodeOf, readWrite } from './world.js';

const put = (key: string) => ({ kind: 'write', operation: { kind: 'put', key, value: bytes('v') } }) as const;

test('a follower logs in, and the leader authorizes relayed writes by user and token', async () => {
  const { cluster, admin, user } = await accessWorld();
  await user('ada', readWrite('a/'));
  await admin.access.setPassword('ada', 'secret');
  const backend = backendOf(cluster, followerOf(cluster));
  expect(await codeOf(backend.login('not a name', 'secret', ''))).toBe('DENIED');
  const principal = await backend.authenticate((await backend.login('ada', 'secret', '')).token, '');
  expect(await codeOf(backend.execute(put('a/1'), { principal }))).toBe('OK');
  expect(await codeOf(backend.execute(put('b/1'), { principal }))).toBe('DENIED');
  expect(await codeOf(backend.readIndex({ principal }))).toBe('OK');
  const rights: Rights = { operation: 'metrics', privilege: 'user', keys: [] };
  expect(await codeOf(backend.authorize({ principal, address: '' }, rights))).toBe('OK');
  expect(await codeOf(backend.authorize({ principal: anonymousPrincipal, address: '' }, rights))).toBe('DENIED');

  const borrowed = { name: (await admin.access.whoami()).principal, tokenId: principal.tokenId };
  expect(await codeOf(backend.execute(put('b/1'), { principal: borrowed }))).toBe('DENIED');
  await admin.access.revokeToken(principal.tokenId ?? '');
  expect(await codeOf(backend.execute(put('a/1'), { principal }))).toBe('DENIED');
  expect(await codeOf(backend.query({ kind: 'get', key: 'a/1' }, { principal }))).toBe('DENIED');
});

test('decisions about HTTP and etcd requests name the address of their client', async () => {
  const { cluster, user } = await accessWorld();
  const { token } = await user('ada', readWrite('a/'));
  const decided = vi.spyOn(Authorizer.prototype, 'reportDecision');
  onTestFinished(() => decided.mockRestore());
  const [http, etcd] = [new HttpCaller(cluster), new EtcdNode(cluster, followerOf(cluster))];
  const addresses = ['192.0.2.1', '192.0.2.2'];
  for (const address of addresses) {
    const options = { headers: { authorization: `Bearer ${token}` }, remote: { address, isLocal: false } };
    await http.put('/kv/a/http', 'v', options);
    await http.get('/kv/a/http', options);
    await etcd.call('KV.Put', { key: 'a/etcd' }, { token, address });
    await etcd.call('KV.Range', { key: 'a/etcd' }, { token, address });
  }
  const seen = decided.mock.calls.flatMap(([{ address }, { keys }]) =>
    keys.flatMap(({ right, start }) => (start.startsWith('a/') ? [`${address} ${right} ${start}`] : [])),
  );
  const requests = ['write a/http', 'read a/http', 'write a/etcd', 'read a/etcd'];
  expect([...new Set(seen)]).toEqual(addresses.flatMap((address) => requests.map((one) => `${address} ${one}`)));
});

test('a write-only user counts no keys by reusing a sequence number', async () => {
  const { cluster, admin, user } = await accessWorld({ nodes: 1 });
  const { token } = await user('ada', { grants: [{ prefix: 'a/', write: true }] });
  for (const key of ['a/1', 'a/2', 'a/3', 'a/4']) await admin.put(key, 'v');
  const node = nodeOf(cluster, 'n1');
  const caller = new PrincipalCaller(await backendOf(cluster, 'n1').authenticate(token, ''));
  const createdClusterTimeMs = node.stateMachine?.clusterTimeMs ?? 0;
  const countsOf = async (sequence: number, ...success: TransactionStep[]): Promise<unknown> => {
    const session = { sessionId: 's'.repeat(16), sequence, acknowledgedThrough: 0, createdClusterTimeMs };
    const operation: ClientOperation = { kind: 'transaction', compare: [], success, failure: [] };
    let response: ResponseFrame | undefined;
    caller.responseHandlers.set(1, (found) => (response = found));
    const command = encodeCommand({ kind: 'client', session, operation });
    node.handleRequest(caller, { kind: 'write', requestId: 1, timeoutMs: 1_000, command });
    const found = await cluster.waitFor(() => response);
    return found.kind === 'transacted' ? found.results.map(({ count }) => count) : found;
  };
  const range = (start: string, end: string) => ({ kind: 'deleteRange', start, end }) as const;
  const remove = (key: string) => ({ kind: 'delete', key }) as const;
  const executed = [remove('a/1'), range('a/', 'a/3')];
  expect([await countsOf(1, ...executed), await countsOf(1, ...executed)]).toEqual([
    [1, 1],
    [1, 1],
  ]);
  expect(await countsOf(1, remove('a/3'), range('a/3', 'a0'), range('a/', 'a0'))).toEqual([0, 0, 2]);
  expect(await countsOf(2, remove('a/absent'))).toEqual([0]);
  expect(await countsOf(2, remove('a/3'), range('a/', 'a0'))).toEqual([0, 0]);
  expect((await admin.range({ prefix: 'a/' }).all()).length).toBe(2);
});

test('the sweeper of request records can touch nothing else', async () => {
  const { cluster } = await accessWorld({ nodes: 1 });
  const call = { principal: { name: 'kvorum://system/requests' } };
  const backend = backendOf(cluster, 'n1');
  expect(await codeOf(backend.execute(put('kvorum/requests/ada/1'), call))).toBe('OK');
  expect(await codeOf(backend.execute(put('kvorum/other'), call))).toBe('DENIED');
});

test('failed logins delay only the same user at the same address', async () => {
  const { cluster, admin } = await accessWorld({ nodes: 1 });
  await admin.access.setPassword('admin', 'secret');
  const backend = backendOf(cluster, 'n1');
  const guesses = Array.from({ length: 7 }, (_, at) => codeOf(backend.login('admin', `guess ${at}`, '192.0.2.1')));
  expect((await Promise.all(guesses)).sort()).toEqual([...Array<string>(5).fill('DENIED'), 'OVERLOADED', 'OVERLOADED']);
  expect(await codeOf(backend.login('admin', 'secret', '192.0.2.2'))).toBe('OK');
  await cluster.advance(1_000);
  expect(await codeOf(backend.login('admin', 'secret', '192.0.2.1'))).toBe('OK');
});
