// `kv.access` on a test cluster: users, roles, tokens, logins and the switch.

import { describe, expect, test } from 'vitest';
import { accessWorld, codeOf, readWrite } from './world.js';

describe('the switch', () => {
  test('only a root user can enable, and the last root user stays', async () => {
    const { cluster, admin, user } = await accessWorld({ nodes: 1, isEnabled: false });
    const guest = cluster.client();
    const { kv } = await user('ada');
    expect([await codeOf(guest.access.enable()), await codeOf(kv.access.enable())]).toEqual(['DENIED', 'DENIED']);
    await guest.put('a', '1');
    await admin.access.enable();
    await expect(guest.get('a')).rejects.toThrow('this client has no credentials');
    await expect(admin.access.removeUser('admin')).rejects.toThrow('the last root user');
    await expect(admin.access.putUser({ name: 'admin' })).rejects.toThrow('the last root user');
    expect((await admin.access.users()).map(({ name, roles }) => [name, roles])).toEqual([
      ['ada', ['ada']],
      ['admin', ['root']],
    ]);
    await admin.access.disable();
    expect((await guest.get('a'))?.text()).toBe('1');
  });

  test('enabling under load fails no request of a client that has its rights', async () => {
    const { admin, user } = await accessWorld({ isEnabled: false });
    const { kv } = await user('ada', readWrite('a/'));
    await admin.access.putRole({ name: 'other', ...readWrite('b/') });
    const load = Array.from({ length: 8 }, async () => {
      for (let i = 0; i < 12; i++) await kv.increment('a/n');
    });
    await admin.access.enable();
    await admin.access.putRole({ name: 'other' });
    await Promise.all(load);
    expect((await kv.get('a/n'))?.text()).toBe('96');
  });
});

describe('users and roles', () => {
  test('are stored as given, and replaced by compare-and-set', async () => {
    const { admin } = await accessWorld({ nodes: 1 });
    const grants = [
      { key: 'é', read: true, write: false },
      { prefix: Uint8Array.of(0xff), read: false, write: true },
      { start: 'a', end: 'b', read: true, write: true },
      { start: 'x', read: true, write: false },
    ];
    await admin.access.putRole({ name: 'r', grants, verbs: ['backup'] });
    await admin.access.putUser({ name: 'ada', roles: ['r'], limits: { leases: 3 } });
    const table = await admin.access.table();
    expect(table.roles).toEqual([{ name: 'r', grants, verbs: ['backup'] }]);
    expect(table.users[0]).toEqual({ name: 'ada', roles: ['r'], limits: { leases: 3 }, hasPassword: false });
    expect(await admin.access.replace(table)).toEqual({ version: table.version });

    const next = {
      users: [
        { name: 'admin', roles: ['root'] },
        { name: 'bob', roles: ['s'] },
      ],
      roles: [{ name: 's' }],
    };
    await expect(admin.access.replace({ ...next, users: [] })).rejects.toThrow('the last root user');
    expect(await admin.access.table()).toEqual(table);
    expect(await admin.access.replace(next, { ifVersion: table.version })).toEqual({
      version: table.version + 1,
    });
    expect(await codeOf(admin.access.replace(table, { ifVersion: table.version }))).toBe('CONFLICT');
    expect(await codeOf(admin.access.removeRole('s', { ifVersion: table.version }))).toBe('CONFLICT');
    await admin.access.removeRole('s');
    expect((await admin.access.users()).map(({ roles }) => roles)).toEqual([['root'], []]);
  });

  test('are listed completely across pages', async () => {
    const { admin } = await accessWorld({ nodes: 1 });
    const grants = Array.from({ length: 100 }, (_, i) => ({ prefix: `p${i}/`, read: true, write: false }));
    const roles = Array.from({ length: 70 }, (_, i) => ({ name: `r${100 + i}`, grants, verbs: [] }));
    await admin.access.replace({ users: await admin.access.users(), roles });
    expect(JSON.stringify(await admin.access.roles())).toBe(JSON.stringify(roles));
  });

  test('reject bad input with its cause', async () => {
    const { access } = (await accessWorld({ nodes: 1 })).admin;
    const role = (grant: object) => () => access.putRole({ name: 'r', grants: [grant] });
    const cases: [() => Promise<unknown>, string][] = [
      [() => access.putUser({ name: 'a b' }), 'must be 1 to 64 letters'],
      [() => access.putUser({ name: 'a', roles: ['none'] }), 'a role of the user "a" does not exist (none)'],
      [() => access.putUser({ name: 'a', limits: { leases: 0 } }), 'the limit leases'],
      [() => access.putRole({ name: 'root' }), 'is built in'],
      [role({ read: true }), 'exactly one of key, prefix'],
      [role({ prefix: 'a' }), 'allows nothing'],
      [role({ start: 'a', ned: 'b', read: true }), 'unknown field "ned"'],
      [role({ start: 'b', end: 'a', read: true }), 'is an empty range'],
      [() => access.putRole({ name: 'r', grants: Array(101).fill({ key: 'a', read: true }) }), 'the limit is 100'],
      [() => access.removeUser('none'), 'the user "none" does not exist'],
      [() => access.createToken('anonymous'), 'has no password or token'],
      [() => access.createToken('admin', { note: 'é'.repeat(128) }), 'the limit is 255'],
      [() => access.revokeToken('kvt_secret'), 'a token id must be 16 hexadecimal digits'],
      [() => access.setPassword('admin', ''), '1 to 1024 bytes'],
    ];
    for (const [call, message] of cases) {
      await expect(call()).rejects.toMatchObject({
        code: 'INVALID_ARGUMENT',
        message: expect.stringContaining(message) as string,
      });
    }
  });

  test('explain names the deciding grant, and whoami the caller', async () => {
    const { admin, user } = await accessWorld({ nodes: 1 });
    const { kv, id } = await user('ada', { ...readWrite('a/'), verbs: ['backup'] });
    expect(await admin.access.explain({ user: 'ada', right: 'write', key: 'a/1' })).toEqual({
      isAllowed: true,
      reason: 'the role "ada" grants write access to the prefix "a/"',
      roles: ['ada'],
      grants: [{ role: 'ada', prefix: 'a/', read: true, write: true }],
    });
    expect(await kv.access.explain({ right: 'read', prefix: 'a' })).toMatchObject({
      isAllowed: false,
      reason: expect.stringContaining('lacks read access to the prefix "a"') as string,
    });
    expect(await kv.access.explain({ right: 'backup' })).toMatchObject({ isAllowed: true, roles: ['ada'] });
    expect(await kv.access.whoami()).toMatchObject({
      user: 'ada',
      roles: ['ada'],
      tokenId: id,
      isEnabled: true,
    });
  });
});

describe('tokens', () => {
  test('a bad token never falls back to anonymous', async () => {
    const { cluster, admin, user } = await accessWorld({ nodes: 1 });
    await admin.access.putUser({ name: 'anonymous', roles: ['root'] });
    const { token } = await user('ada', readWrite(''));
    const wrongSecret = token.slice(0, -1) + (token.endsWith('0') ? '1' : '0');
    for (const bad of [wrongSecret, `kvt_${'0'.repeat(16)}_${'0'.repeat(64)}`, 'nonsense', '']) {
      await expect(cluster.client({ token: bad }).get('a')).rejects.toMatchObject({
        code: 'DENIED',
        message: expect.stringContaining('the token is not valid') as string,
      });
    }
    expect(await codeOf(cluster.client().get('a'))).toBe('OK');
  });

  test('two tokens of one user share its leases, and go with the user', async () => {
    const { cluster, admin, user } = await accessWorld({ nodes: 1 });
    const { kv } = await user('ada', readWrite('a/'));
    const lease = await kv.grantLease({ ttlMs: 60_000 });
    const second = cluster.client({
      token: (await admin.access.createToken('ada', { note: 'second' })).token,
    });
    await second.put('a/1', '', { lease });
    expect((await admin.access.tokens({ user: 'ada' })).map(({ note }) => note).sort()).toEqual(['', 'second']);
    await admin.access.removeUser('ada');
    await admin.access.putUser({ name: 'ada', roles: ['ada'] });
    expect(await codeOf(second.get('a/1'))).toBe('DENIED');
    expect(await admin.access.tokens({ user: 'ada' })).toEqual([]);
  });
});

test('a login makes a token that ends with the password, and failures look alike', async () => {
  const { cluster, admin } = await accessWorld();
  await admin.access.putUser({ name: 'ada', password: 'secret' });
  const guest = cluster.client();
  const failure = (name: string): Promise<unknown> =>
    guest.access.login(name, 'wrong').catch(({ code, message }: { code: string; message: string }) => [code, message]);
  const wrong = await failure('ada');
  expect(wrong).toEqual(['DENIED', expect.stringContaining('the user name or the password is wrong')]);
  expect(await failure('eve')).toEqual(wrong);

  const [first, second] = [await guest.access.login('ada', 'secret'), await guest.access.login('ada', 'secret')];
  const ada = cluster.client({ token: first.token });
  expect(await ada.access.whoami()).toMatchObject({ user: 'ada', expiresMs: first.expiresMs });
  expect(await codeOf(admin.access.logout(second.id))).toBe('INVALID_ARGUMENT');
  await ada.access.logout(second.id);
  expect((await admin.access.tokens({ user: 'ada' })).map(({ id }) => id)).toEqual([first.id]);
  await admin.access.setPassword('ada', null);
  expect(await codeOf(ada.access.whoami())).toBe('DENIED');
});
