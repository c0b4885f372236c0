// Leases, locks and guarded writes over HTTP, also together with native clients.

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { HttpCaller } from './caller.js';
import type { Json } from './formats.js';

let http: HttpCaller;
beforeAll(async () => void (http = await HttpCaller.start()));
afterAll(() => http.close());

const grant = async (ttlMs = 600_000): Promise<number> => (await http.post('/leases', { ttlMs })).json.id;
const lock = (name: string, lease: number, waitMs: number, node?: string) =>
  http.post('/locks', { name, lease, waitMs }, { node });
const beginLock = (name: string, lease: number, signal = new AbortController().signal) => {
  const headers = { 'content-type': 'application/json' };
  return http.begin('POST', '/locks', { headers, body: JSON.stringify({ name, lease }), signal });
};
const release = ({ key, token }: Pick<Json, 'key' | 'token'>) =>
  http.send('DELETE', `/locks?key=${encodeURIComponent(key)}&token=${token}`);
const queueLength = async (name: string) => (await http.get(`/count?prefix=${name}/`)).json['count'];

describe('a lease', () => {
  test('lives while its caller renews it, and no longer', async () => {
    const id = await grant(2_000);
    await http.put(`/kv/leased?lease=${id}`, 'v');
    for (const node of http.cluster.nodes) {
      await http.cluster.advance(1_000);
      expect((await http.post(`/leases/${id}/keep`, '', { node })).json).toEqual({ id, ttlMs: 2_000 });
    }
    expect((await http.get('/leases')).json).toMatchObject({ leases: [{ id, ttlMs: 2_000, keys: 1 }] });
    expect((await http.get(`/leases/${id}`)).json).toMatchObject({ id, attached: [{ key: 'leased' }] });
    await http.cluster.advance(4_000);
    expect((await http.get('/kv/leased')).status).toBe(404);
    const responses = [
      await http.post(`/leases/${id}/keep`, {}),
      await http.get(`/leases/${id}`),
      await http.put(`/kv/leased?lease=${id}`, 'v'),
      await lock('none', id, 0),
    ];
    for (const { json } of responses) expect(json).toMatchObject({ status: 404, code: 'LEASE_NOT_FOUND' });
  });

  test('belongs to the user that granted it', async () => {
    const [ada, bob] = ['ada', 'bob'].map((name) => ({
      identity: { cluster: 'c', kind: 'user', name } as const,
    }));
    const { id } = (await http.post('/leases', { ttlMs: 60_000 }, ada)).json;
    await http.put(`/kv/owned?lease=${id}`, 'v', ada);
    expect((await http.send('DELETE', `/leases/${id}`, bob)).json).toMatchObject({
      status: 403,
      outcome: 'none',
    });
    expect((await http.send('DELETE', `/leases/${id}`, ada)).json).toMatchObject({ deleted: 1 });
  });
});

describe('a lock', () => {
  test('has one holder, and a waiter gets no token', async () => {
    const [first, second, third] = [await grant(), await grant(), await grant()];
    const held = (await lock('jobs é', first, 0)).json;
    expect((await lock('jobs é', first, 0, http.cluster.leader)).json).toEqual(held);
    expect((await lock('jobs é', second, 0)).json).toMatchObject({ status: 409, outcome: 'none' });
    const queued = await lock('jobs é', second, 100);
    expect([queued.status, queued.json]).toEqual([202, { key: `jobs é/${second.toString(16)}` }]);
    expect((await lock('jobs é', third, 100)).status).toBe(202);
    expect((await release({ ...held, token: held.token + 1 })).status).toBe(409);
    expect((await release(held)).status).toBe(200);
    expect((await lock('jobs é', third, 100)).status).toBe(202);
    const next = await lock('jobs é', second, 100, http.cluster.leader);
    expect([next.status, next.json.token > held.token]).toEqual([200, true]);
  });

  test('is taken by one of several callers that do not wait, and the others leave no key', async () => {
    const leases = [await grant(), await grant(), await grant()];
    const responses = await Promise.all(leases.map((lease) => lock('race', lease, 0)));
    expect(responses.map(({ status }) => status).sort()).toEqual([200, 409, 409]);
    expect(await queueLength('race')).toBe(1);
  });

  test('fences the writes of a former holder', async () => {
    const held = (await lock('fence/é', await grant(), 0)).json;
    const headers = { 'kvorum-guard': `${held.token} ${encodeURIComponent(held.key)}` };
    const writeAll = async () => [
      (await http.put('/kv/fenced', 'v', { headers })).status,
      (await http.put('/kv/fenced?ttlMs=60000', 'v', { headers })).status,
      (await http.post('/txn', { success: [{ put: 'fenced', value: 'v' }] }, { headers })).status,
      (await http.send('DELETE', '/kv/fenced', { headers })).status,
    ];
    expect(await writeAll()).toEqual([200, 200, 200, 200]);
    await release(held);
    expect(await writeAll()).toEqual([409, 409, 409, 409]);
  });

  test('is shared with native clients', async () => {
    const kv = http.cluster.client();
    const native = await kv.lock('mixed');
    const lease = await grant();
    expect((await lock('mixed', lease, 0)).status).toBe(409);
    const pending = beginLock('mixed', lease);
    await http.cluster.advance(500);
    await native.release();
    const held = (await http.settle(pending)).json;
    expect(await kv.tryLock('mixed')).toBeUndefined();
    await release(held);
    expect((await kv.lock('mixed')).token).toBeGreaterThan(held.token);
    await kv.lock('semaphore', { permits: 2 });
    expect([(await lock('semaphore', lease, 100)).status, await queueLength('semaphore')]).toEqual([400, 1]);
  });

  test("is not given to a user who names the holder's lease", async () => {
    const [ada, bob] = ['ada', 'bob'].map((name) => ({
      identity: { cluster: 'c', kind: 'user', name } as const,
    }));
    const { id: lease } = (await http.post('/leases', { ttlMs: 60_000 }, ada)).json;
    const statuses: number[] = [];
    for (const user of [bob, ada, bob, ada])
      statuses.push((await http.post('/locks', { name: 'owned', lease }, user)).status);
    expect(statuses).toEqual([403, 200, 403, 200]);
  });

  test('takes a lease id in any notation', async () => {
    const body = `{"name":"notation","lease":${await grant()}.0}`;
    expect((await http.post('/locks', body)).status).toBe(200);
  });

  test('is not blocked by other keys under its name', async () => {
    await http.put('/kv/outer/config', 'v');
    expect((await lock('outer/inner', await grant(), 0)).status).toBe(200);
    expect((await lock('outer', await grant(), 0)).status).toBe(200);
  });

  test('keeps a waiter that disconnects, until its lease ends', async () => {
    await lock('line', await grant(), 0);
    const [lease, connection] = [await grant(), new AbortController()];
    const dropped = beginLock('line', lease, connection.signal);
    await http.cluster.advance(500);
    connection.abort();
    await http.settle(dropped);
    expect(await queueLength('line')).toBe(2);
    const pending = beginLock('line', lease);
    await http.cluster.advance(500);
    await http.send('DELETE', `/leases/${lease}`);
    expect((await http.settle(pending)).json).toMatchObject({ status: 404, code: 'LEASE_NOT_FOUND' });
  });
});
