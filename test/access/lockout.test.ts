// The leader refuses a change after which no root user could sign in.

import { expect, test } from 'vitest';
import type { AccessChange } from '../../src/kv/access/model.js';
import { checkLockout } from '../../src/server/api/lockout.js';
import { followerOf } from '../gateway/backends.js';
import { EtcdNode, statusOf } from '../gateway/etcd/harness.js';
import { HttpCaller } from '../gateway/http/caller.js';
import { accessWorld, codeOf, nodeOf } from './world.js';

const refusal = 'would leave no root user with a password or an unexpired token';

/** The only usable credential of a root user is the returned token of `admin`. */
async function lastTokenWorld() {
  const world = await accessWorld();
  const { cluster, admin: first } = world;
  await first.access.putUser({ name: 'spare', roles: ['root'] });
  await first.access.createToken('spare', { ttlMs: 1_000 });
  await first.access.putUser({ name: 'ada', password: 'not root' });
  const { id, token } = await first.access.createToken('admin');
  const admin = cluster.client({ token });
  await admin.access.revokeToken((await first.access.whoami()).tokenId ?? '');
  await cluster.advance(2_000);
  return { cluster, admin, id, token };
}

test('every API refuses to take the last credential of the root users', async () => {
  const { cluster, admin, id, token } = await lastTokenWorld();
  const renamed = { users: [{ name: 'administrator', roles: ['root'] }], roles: [] };
  await expect(admin.access.revokeToken(id)).rejects.toThrow(refusal);
  await expect(admin.access.removeUser('admin')).rejects.toThrow(refusal);
  await expect(admin.access.putUser({ name: 'admin' })).rejects.toThrow(refusal);
  await expect(admin.access.replace(renamed)).rejects.toThrow(refusal);

  const http = new HttpCaller(cluster);
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
  expect((await http.put('/access', JSON.stringify(renamed), { headers })).status).toBe(400);
  expect((await http.send('DELETE', `/access/tokens/${id}`, { headers })).status).toBe(400);
  const etcd = new EtcdNode(cluster, followerOf(cluster));
  expect(await statusOf(etcd.call('Auth.UserDelete', { name: 'admin' }, { token }))).toContain(refusal);

  await admin.access.setPassword('spare', 'secret');
  expect(await codeOf(admin.access.revokeToken(id))).toBe('OK');
});

test('the client and HTTP can force it', async () => {
  const native = await lastTokenWorld();
  await expect(native.admin.access.revokeToken(native.id, { force: 'no' as never })).rejects.toThrow('true or false');
  await native.admin.access.putUser({ name: 'admin' }, { force: true });
  expect(await codeOf(native.admin.access.users())).toBe('DENIED');
  const { cluster, id, token } = await lastTokenWorld();
  const headers = { authorization: `Bearer ${token}` };
  const response = await new HttpCaller(cluster).send('DELETE', `/access/tokens/${id}?force=true`, { headers });
  expect(response.status).toBe(200);
});

test('two changes that each leave a credential cannot both pass', async () => {
  const { admin, id } = await lastTokenWorld();
  await admin.access.setPassword('spare', 'secret');
  const changes = [admin.access.setPassword('spare', null), admin.access.revokeToken(id)];
  expect(await Promise.all(changes.map(codeOf))).toEqual(['OK', 'INVALID_ARGUMENT']);
});

test('a token that the same change creates and revokes does not count', async () => {
  const { cluster, id } = await lastTokenWorld();
  const table = nodeOf(cluster, 'n1').stateMachine?.access ?? expect.unreachable();
  const token = { ...(table.tokens.get(id) ?? expect.unreachable()), id: '0'.repeat(16) };
  const sender = { name: 'kvorum://*/user/admin', tokenId: id };
  const check = (...changes: AccessChange[]) =>
    checkLockout(table, { kind: 'changeAccess', changes }, sender, Number.MAX_SAFE_INTEGER)?.code;
  const rotation: AccessChange[] = [
    { kind: 'createToken', token },
    { kind: 'revokeToken', id },
  ];
  expect(check(...rotation)).toBeUndefined();
  expect(check(...rotation, { kind: 'revokeToken', id: token.id })).toBe('INVALID_ARGUMENT');
});

test('a sender with a certificate or a JWT needs no other credential while it stays root', async () => {
  const { cluster, id } = await lastTokenWorld();
  const table = nodeOf(cluster, 'n1').stateMachine?.access ?? expect.unreachable();
  const name = 'kvorum://*/user/spare';
  const jwt = { expiresMs: Infinity, isKeyTrusted: () => true };
  const revoke: AccessChange = { kind: 'revokeToken', id };
  for (const sender of [{ name }, { name, tokenId: 'jwt', jwt }]) {
    const check = (...changes: AccessChange[]) =>
      checkLockout(table, { kind: 'changeAccess', changes }, sender, Number.MAX_SAFE_INTEGER)?.code;
    expect(check(revoke)).toBeUndefined();
    expect(check(revoke, { kind: 'removeUser', name: 'spare' })).toBe('INVALID_ARGUMENT');
    expect(check(revoke, { kind: 'removeUser', name: 'spare' }, { kind: 'disable' })).toBeUndefined();
  }
});
