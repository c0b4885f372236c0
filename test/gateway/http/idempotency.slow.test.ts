// `Idempotency-Key`: a repeated write is applied once, on any node, and its record is deleted later.

import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { followerOf } from '../backends.js';
import { HttpCaller, type Options } from './caller.js';

let http: HttpCaller;
beforeEach(async () => void (http = await HttpCaller.start()));
afterEach(() => http.close());

const hourMs = 3_600_000;
const once = (key: string, headers: Record<string, string> = {}): Options => ({
  headers: { 'idempotency-key': key, ...headers },
});
const increment = (options: Options, query = '') =>
  http.post(`/txn${query}`, { success: [{ increment: 'n' }] }, options);
const counter = async (): Promise<string> => (await http.get('/kv/n')).text;

describe('a request with an Idempotency-Key', () => {
  test('is applied once, on whichever nodes its copies arrive', async () => {
    const copies = await Promise.all(http.cluster.nodes.map((node) => increment({ ...once('k'), node })));
    const [first, ...repeats] = copies.sort((a, b) => b.text.length - a.text.length);
    expect(first?.json).toMatchObject({ revision: 1, succeeded: true, results: [{ entry: { value: '1' } }] });
    expect(first?.json['results']).toHaveLength(1);
    for (const { json, headers } of repeats)
      expect([json, headers['idempotent-replayed']]).toEqual([{ revision: 1, succeeded: true }, 'true']);
    expect(await counter()).toBe('1');
  });

  test('that would leave its bounds changes nothing, and leaves no record', async () => {
    const body = {
      success: [
        { put: 'order', value: '1' },
        { increment: 'n', by: -1, min: 0, max: '9' },
      ],
    };
    for (const options of [{}, once('k')])
      expect((await http.post('/txn', body, options)).json).toMatchObject({ status: 412, code: 'CONFLICT' });
    expect((await http.get('/kv/order')).status).toBe(404);
    await increment({});
    expect((await http.post('/txn', body, once('k'))).json).toMatchObject({ succeeded: true });
    expect(await counter()).toBe('0');
  });

  test('is applied once when its first outcome was unknown', async () => {
    const { cluster } = http;
    const [leader, node] = [cluster.leader ?? '', followerOf(cluster)];
    await increment({ node });
    cluster.cut(leader, node);
    expect((await increment({ ...once('k'), node }, '?timeoutMs=200')).json).toMatchObject({ status: 504 });
    cluster.crash(leader);
    expect((await increment({ ...once('k'), node })).json).toEqual({ revision: 2, succeeded: true });
    expect(await counter()).toBe('2');
  });

  test('gets its first result, although its condition and guard have changed since', async () => {
    const { revision: token } = (await http.put('/kv/lock', '')).json;
    const guard = { 'kvorum-guard': `${token} lock` };
    const requests = [
      () => http.put('/kv/a?ttlMs=60000', '1', once('create', { 'if-none-match': '*', ...guard })),
      () => http.put('/kv/a', '2', once('conflict', { 'if-none-match': '*' })),
      () => http.post('/txn', { compare: [{ key: 'a', exists: false }] }, once('compare')),
      () => http.send('DELETE', '/kv/a', once('delete')),
      () => http.send('DELETE', '/kv/b', once('nothing')),
    ];
    const run = async () => {
      const found: unknown[] = [];
      for (const request of requests) {
        const { status, headers, json } = await request();
        found.push([status, headers['kvorum-revision'], json['succeeded'], json['deleted']]);
      }
      return found;
    };
    const first = await run();
    expect(first.map(String)).toEqual(['200,2,true,', '412,3,,', '200,4,false,', '200,5,true,1', '200,6,true,0']);
    await http.send('DELETE', '/kv/lock');
    await http.put('/kv/b', 'new');
    expect(await run()).toEqual(first);
    expect([(await http.get('/kv/a')).status, (await http.get('/kv/b')).status]).toEqual([404, 200]);
    expect((await http.put('/kv/a', '3', once('late', guard))).json).toMatchObject({
      status: 409,
      code: 'GUARD_FAILED',
    });
  });

  test('gets 422 if the key was used for another request of the same user', async () => {
    await http.put('/kv/a', '1', once('k'));
    expect((await http.put('/kv?key=a', '1', once('"k"'))).headers['idempotent-replayed']).toBe('true');
    const others = [
      await http.put('/kv/a', '2', once('k')),
      await http.put('/kv/b', '1', once('k')),
      await http.put('/kv/a', '1', once('k', { 'if-match': '"1"' })),
      await http.send('DELETE', '/kv/a', once('k')),
    ];
    expect(others.map(({ status }) => status)).toEqual([422, 422, 422, 422]);
    const identity = { cluster: 'c', kind: 'user', name: 'ada' } as const;
    expect((await http.put('/kv/a', '2', { ...once('k'), identity })).json.revision).toBe(2);
    const { entries } = (await http.get('/range?prefix=kvorum/requests/ada/')).json;
    expect(entries).toMatchObject([{ key: expect.stringMatching(/^kvorum\/requests\/ada\/\d+\/[0-9a-f]{64}$/) }]);
  });

  test('is recognised in the hours before and after', async () => {
    for (const offsetMs of [0, hourMs, -hourMs]) {
      http.clockOffsetMs = offsetMs;
      expect((await increment(once('k'))).json.revision).toBe(1);
    }
  });
});

test('the leader deletes the records of old hours, and keeps those that still count', async () => {
  for (const hours of [0, 1, 3, 4]) {
    http.clockOffsetMs = hours * hourMs + hourMs / 2;
    for (const name of ['ada', 'bob'])
      await increment({ ...once(`k${hours}`), identity: { cluster: 'c', kind: 'user', name } });
  }
  for (const key of ['kvorum/requests/note', 'kvorum/requests0/u/1/x']) await http.put(`/kv/${key}`, '');
  const records = async () => (await http.get('/range?prefix=kvorum/')).json.entries.map(({ key }) => key);
  const before = await records();
  http.apiOf(http.cluster.leader);
  await http.cluster.advance(7_000);
  expect(await records()).toEqual(before.filter((_, at) => at % 4 >= 2 || at >= 8));
});

test.each([300, 3_000])('one sweep deletes all %i records of an old hour', async (count) => {
  for (let first = 0; first < count; first += 100) {
    const success = Array.from({ length: 100 }, (_, at) => ({ put: `kvorum/requests/ada/1/${first + at}`, value: '' }));
    expect((await http.post('/txn', { success })).json).toMatchObject({ succeeded: true });
  }
  http.clockOffsetMs = 5 * hourMs;
  http.apiOf(http.cluster.leader);
  await http.cluster.advance(70_000);
  expect((await http.get('/range?prefix=kvorum/')).json.entries).toEqual([]);
});
