// Access control as protocol adapters use it, on a follower.

import { expect, test } from 'vitest';
import type { Rights } from '../../src/gateway/backend.js';
import { anonymous } from '../../src/server/api/caller.js';
import { backendOf, followerOf } from '../gateway/backends.js';
import { bytes } from '../kv/helpers.js';
import { accessWorld, codeOf, readWrite } from './world.js';

const put = (key: string) => ({ kind: 'write', operation: { kind: 'put', key, value: bytes('v') } }) as const;

test('a follower logs in, and the leader authorizes forwarded writes by user and token', async () => {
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
  expect(await codeOf(backend.authorize({ principal: anonymous, address: '' }, rights))).toBe('DENIED');

  const borrowed = { name: (await admin.access.whoami()).principal, tokenId: principal.tokenId };
  expect(await codeOf(backend.execute(put('b/1'), { principal: borrowed }))).toBe('DENIED');
  await admin.access.revokeToken(principal.tokenId ?? '');
  expect(await codeOf(backend.execute(put('a/1'), { principal }))).toBe('DENIED');
  expect(await codeOf(backend.query({ kind: 'get', key: 'a/1' }, { principal }))).toBe('DENIED');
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
  const guesses = Array.from({ length: 7 }, () => codeOf(backend.login('admin', 'guess', '192.0.2.1')));
  expect((await Promise.all(guesses)).sort()).toEqual([
    ...Array<string>(5).fill('DENIED'),
    'OVERLOADED',
    'OVERLOADED',
  ]);
  expect(await codeOf(backend.login('admin', 'secret', '192.0.2.2'))).toBe('OK');
  await cluster.advance(1_000);
  expect(await codeOf(backend.login('admin', 'secret', '192.0.2.1'))).toBe('OK');
});
