// The routes that inspect a cluster: tree levels, revisions, the list of locks and the caller's own rights.

import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import type { KvorumClient } from '../../../src/client/index.js';
// The routes load this module on first use. Loading it here keeps virtual time from passing while they do.
import { TaskAdmin, TaskKeys } from '../../../src/kit/internal.js';
import { backendOf } from '../backends.js';
import { HttpCaller } from './caller.js';

let http: HttpCaller;
let kv: KvorumClient;

beforeAll(async () => {
  http = await HttpCaller.start();
  kv = http.cluster.client();
  const many = Array.from({ length: 300 }, (_, at) => `t/big/${at}`);
  const keys = ['t', 't/', 't//x', 't/a', 't/a/1', 't/a/2/3', 't/a0', ...many, 't/z', 'u'];
  const success = [...keys, Buffer.from('t/\xff/1', 'latin1')].map((put) => ({
    put,
    value: 'v'.repeat(200),
  }));
  await kv.txn({ success });
});
afterAll(() => http.close());

async function level(query: string): Promise<unknown[]> {
  const { children, more } = (await http.get(`/tree?${query}`)).json as unknown as {
    children: Record<string, string>[];
    more: boolean;
  };
  return [...children.map(({ key, keyBase64 }) => key ?? keyBase64), more];
}

test('a tree level has each child once, whatever the size of its pages', async () => {
  const children = ['t/', 't//', 't/a', 't/a/', 't/a0', 't/big/', 't/z'];
  expect(await level('prefix=t/')).toEqual([...children, 'dC//Lw==', false]);
  for (const [at, after] of children.slice(0, -1).entries())
    expect(await level(`prefix=t/&limit=1&after=${after}`)).toEqual([children[at + 1], true]);
  expect(await level('')).toEqual(['t', 't/', 'u', false]);
  expect(await level('prefix=t/a')).toEqual(['t/a', 't/a/', 't/a0', false]);
  expect(await level('prefix=t/&start=t/a/2&end=t/big/1')).toEqual(['t/a/', 't/a0', 't/big/', false]);
  expect((await http.get('/tree?prefix=t/&after=a')).status).toBe(400);
  expect((await http.get('/tree?prefix=u')).json['children']).toMatchObject([
    { isDirectory: false, valueBytes: 200, previewBase64: btoa('v'.repeat(120)) },
  ]);
});

test('a tree level skips a subtree instead of reading it', async () => {
  const query = vi.spyOn(backendOf(http.cluster, 'n1'), 'query');
  await http.get('/tree?prefix=t/', { node: 'n1' });
  const pages = query.mock.settledResults.map(({ value }) => value as { records: unknown[] });
  query.mockRestore();
  expect(pages.flatMap(({ records }) => records).length).toBeLessThan(30);
});

test('a past revision can be listed until it is compacted', async () => {
  const { revision } = await kv.delete('u');
  expect(await level(`prefix=u&revision=${revision - 1}`)).toEqual(['u', false]);
  await kv.compact(revision);
  // The nodes' clocks start at 1,700,000,000,000, and a time may be ten seconds ahead of them.
  expect((await http.get('/revisions?timeMs=1700000008000')).json).toEqual({
    current: revision,
    oldest: revision,
    at: revision,
  });
  expect((await http.get(`/tree?revision=${revision - 1}`)).status).toBe(410);
});

test('the list of locks says who holds each kind of lock, and who waits', async () => {
  const queues = {
    mutex: ['exclusive', 'shared'],
    readers: ['shared', 'shared', 'exclusive', 'shared'],
    semaphore: ['places 2', 'places 2', 'places 2'],
  };
  for (const [name, modes] of Object.entries(queues)) {
    for (const mode of modes) {
      const lease = await kv.grantLease({ ttlMs: 600_000 });
      await kv.put(`${name}/${lease.toString(16)}`, mode, { lease });
      await kv.put(`other/key-${lease}`, '', { lease });
    }
  }
  const holders = async (query: string): Promise<unknown> => {
    const { locks } = (await http.get(`/locks${query}`)).json as unknown as {
      locks: { name: string; contenders: { isHolder: boolean }[] }[];
    };
    return Object.fromEntries(locks.map(({ name, contenders }) => [name, contenders.map((one) => one.isHolder)]));
  };
  expect(await holders('')).toEqual({
    mutex: [true, false],
    readers: [true, true, false, false],
    semaphore: [true, true, false],
  });
  expect(await holders('?name=mutex')).toEqual({ mutex: [true, false] });
});

test('the lists of locks and services stop reading a prefix with much other data', async () => {
  const lease = await kv.grantLease({ ttlMs: 600_000 });
  await kv.put(`files/${lease.toString(16)}`, 'exclusive', { lease });
  for (let at = 0; at < 9; at++) await kv.put(`files/data/${at}`, new Uint8Array(1_048_576));
  const tooLarge = { name: 'files', contenders: [], isTooLarge: true };
  expect((await http.get('/locks?name=files')).json['locks']).toEqual([tooLarge]);
  const listed = { isTooLarge: false };
  expect((await http.get('/locks')).json['locks']).toMatchObject([tooLarge, listed, listed, listed]);
  expect((await http.get('/kit/services?prefix=files/')).json).toEqual({ instances: [], more: true });
});

test('the search for tasks in a rare state stops, and reports that there may be more', async () => {
  const { ended } = new TaskKeys('done/');
  await kv.txn({ success: [1, 2, 3].map((at) => ({ put: `${ended}${at}`, value: 'succeeded' })) });
  const admin = new TaskAdmin(kv, 'done/');
  expect(await admin.listBounded('cancelled', 100, 2)).toEqual({ tasks: [], more: true, lastKey: expect.any(String) });
  expect(await admin.listBounded('cancelled', 100, 3)).toEqual({ tasks: [], more: false });
});

test.for([
  ['{"floor":"","keepMs":90000000,"retentionMs":86400000}', { retentionMs: 86_400_000 }],
  ['{"floor":""}', {}],
  ['not the settings of a log', {}],
] as const)('the followers of a log with the settings %s come with its retention', async ([settings, expected]) => {
  await kv.put('kept/about', settings);
  expect((await http.get('/kit/followers?prefix=kept/')).json).toEqual({ followers: [], ...expected });
  await kv.delete('kept/about');
});

test('other data under a kit prefix is a bad request', async () => {
  await kv.put('queue/dead/1', 'not a task');
  const { status, json } = await http.get('/kit/tasks?prefix=queue/&state=dead');
  expect([status, json['code']]).toEqual([400, 'INVALID_VALUE']);
  expect((await http.get('/kit/followers?prefix=%FF')).status).toBe(400);
});

test('a user learns only its own readable ranges', async () => {
  const grants = [
    { prefix: 'a/', read: true },
    { key: 'b', read: true },
    { prefix: 'c/', write: true },
  ];
  await kv.access.replace({
    roles: [{ name: 'some', grants }],
    users: [
      { name: 'ada', roles: ['some'] },
      { name: 'admin', roles: ['root'] },
    ],
  });
  const { token } = await kv.access.createToken('ada');
  await http.cluster.client({ name: 'admin', token: (await kv.access.createToken('admin')).token }).access.enable();
  await http.cluster.advance(200);
  expect((await http.get('/access/self', { headers: { authorization: `Bearer ${token}` } })).json).toEqual({
    isEnabled: true,
    user: 'ada',
    roles: ['some'],
    readable: [
      { start: 'a/', end: 'a0' },
      { start: 'b', end: 'b\0' },
    ],
  });
});
