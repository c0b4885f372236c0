// Keys, ranges, history and transactions over HTTP.

import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { KeyTtl } from '../../../src/client/index.js';
import { iterations } from '../../iterations.js';
import { followerOf } from '../backends.js';
import { HttpCaller, isolate } from './caller.js';
import { contentToBytes, percentEncode, type EntryJson } from './formats.js';

let http: HttpCaller;
beforeAll(async () => void (http = await HttpCaller.start()));
afterAll(() => http.close());

describe('a key', () => {
  test('is written through any node, and read with its ETag', async () => {
    for (const node of http.cluster.nodes) {
      const written = await http.put('/kv/users/42', `<b>${node}`, { node });
      const { revision } = written.json;
      expect(written).toMatchObject({ status: 200, headers: { etag: `"${revision}"` } });
      expect(await http.get('/kv?key=users%2F42')).toMatchObject({
        text: `<b>${node}`,
        headers: {
          etag: `"${revision}"`,
          'kvorum-revision': String(revision),
          'content-type': 'application/octet-stream',
          'x-content-type-options': 'nosniff',
          'content-security-policy': 'sandbox',
          'cache-control': 'no-store',
        },
      });
    }
    expect((await http.send('DELETE', '/kv/users/42')).json).toMatchObject({ deleted: 1 });
    expect((await http.send('DELETE', '/kv/users/42')).json).toMatchObject({ deleted: 0 });
    expect(await http.get('/kv/users/42')).toMatchObject({
      status: 404,
      headers: {
        'content-type': 'application/problem+json',
        'kvorum-revision': expect.stringMatching(/^[1-9]/),
      },
      json: { status: 404, code: 'NOT_FOUND', outcome: 'none', retryable: false },
    });
  });

  test.each(['', '?ttlMs=60000'])('is written%s only if its condition holds', async (query) => {
    const put = (headers: Record<string, string>) => http.put(`/kv/if${query.length}${query}`, 'v', { headers });
    const first = await put({ 'if-none-match': '*' });
    const etag = first.headers['etag'] ?? '';
    expect(await put({ 'if-none-match': '*' })).toMatchObject({ status: 412, headers: { etag } });
    expect((await put({ 'if-match': `W/${etag}` })).status).toBe(200);
    expect((await put({ 'if-match': etag })).json).toMatchObject({ status: 412, code: 'CONFLICT' });
    const remove = await http.send('DELETE', `/kv/if${query.length}`, { headers: { 'if-match': etag } });
    expect(remove.status).toBe(412);
  });

  test('is read conditionally, in the past and with weaker consistency', async () => {
    const { revision } = (await http.put('/kv/past', 'old')).json;
    const latest = (await http.put('/kv/past', 'new')).json.revision;
    expect((await http.get(`/kv/past?revision=${revision}`)).text).toBe('old');
    expect((await http.get(`/kv/past?consistency=serializable&minRevision=${latest}`)).text).toBe('new');
    expect((await http.get('/kv/past?revision=99999')).json).toMatchObject({
      status: 400,
      code: 'FUTURE_REVISION',
    });
    const statusWith = async (headers: Record<string, string>) => (await http.get('/kv/past', { headers })).status;
    expect(await statusWith({ 'if-none-match': `"${revision}", W/"${latest}"` })).toBe(304);
    expect(await statusWith({ 'if-none-match': `"${revision}"` })).toBe(200);
    expect(await statusWith({ 'if-match': `"${revision}"` })).toBe(412);
    await http.send('DELETE', '/kv/past');
    expect((await http.get('/history?key=past&limit=2')).json).toMatchObject({
      changes: [
        { deleted: true, entry: null },
        { revision: latest, entry: { value: 'new', version: 2 } },
      ],
      more: true,
    });
  });

  test('expires after its ttlMs', async () => {
    await http.put('/kv/short?ttlMs=1000', 'v');
    expect((await http.get('/kv/short')).headers['kvorum-lease']).toMatch(/^\d+$/);
    await http.cluster.advance(4_000);
    expect((await http.get('/kv/short')).status).toBe(404);
  });

  test('has a TTL that can be read, set, kept and removed through a follower', async () => {
    const node = followerOf(http.cluster);
    const timeLeft = async () => (JSON.parse((await http.get('/ttl?key=cart', { node })).text) as KeyTtl).remainingMs;
    const set = (headers = {}) => http.send('PUT', '/ttl?key=cart&ttlMs=86400000', { node, headers });
    expect([(await http.get('/ttl?key=cart')).status, (await set()).status]).toEqual([404, 404]);
    const ifUnchanged = { 'if-match': (await http.put('/kv/cart', '1')).headers['etag'] };
    expect([(await set(ifUnchanged)).status, (await set(ifUnchanged)).status]).toEqual([200, 412]);
    const beforeMs = (await timeLeft()) ?? 0;
    for (const headers of [{}, { 'idempotency-key': 'cart' }])
      await http.put('/kv/cart?keepLease=true', '2', { headers });
    expect((await http.post('/txn', '{"success":[{"put":"cart","value":"3","keepLease":true}]}')).status).toBe(200);
    expect((await http.put('/kv/cart?keepLease=true&ttlMs=1000', '')).status).toBe(400);
    await http.cluster.advance(5_000);
    expect(await timeLeft()).toBeCloseTo(beforeMs - 5_000, -3);
    await http.send('DELETE', '/ttl?key=cart', { node });
    expect([await timeLeft(), (await http.get('/kv/cart')).text]).toEqual([null, '3']);
  });

  test('is decoded once, and + is a space only in the query', async () => {
    const targets = ['/kv/d/a+b', '/kv?key=d/a+c', '/kv/d/%FF', '/kv/d/%25FF', '/kv/d%2F%2F..%2Fe'];
    for (const target of targets) expect((await http.put(target, '')).status).toBe(200);
    const { entries } = (await http.get('/range?prefix=d/')).json;
    const keys = entries.map(({ key, keyBase64 }) => key ?? keyBase64);
    expect(keys).toEqual(['d/%FF', 'd//../e', 'd/a c', 'd/a+b', 'ZC//']);
  });

  test('may be any bytes, as may its value', async () => {
    const kv = http.cluster.client();
    const awkward = fc.constantFrom(...Buffer.from('/.%+&=?# \0\n\xff\xc3\xa9', 'latin1'));
    const bytes = fc.array(fc.oneof(awkward, fc.nat(255)), { minLength: 1 }).map((list) => Buffer.from(list));
    const decoded = (entry: object | undefined, name: string): Buffer => {
      const { [name]: text, [`${name}Base64`]: base64 = '' } = entry as Record<string, string>;
      return text === undefined ? Buffer.from(base64, 'base64') : Buffer.from(text);
    };
    const roundTrip = fc.property(bytes, bytes, async (key, value) => {
      const encoded = percentEncode(key);
      await http.put(`/kv?key=${encoded}`, value);
      expect(Buffer.from((await kv.get(key))?.value ?? [])).toEqual(value);
      expect(contentToBytes((await http.get(`/kv?key=${encoded}`)).body)).toEqual(value);
      const [entry] = (await http.get(`/range?start=${encoded}&limit=1`)).json.entries;
      expect([decoded(entry, 'key'), decoded(entry, 'value')]).toEqual([key, value]);
      expect((await http.send('DELETE', `/kv?key=${encoded}`)).json).toMatchObject({ deleted: 1 });
    });
    const longest = Buffer.alloc(4_096, 0xff);
    await fc.assert(roundTrip, { numRuns: iterations(30), examples: [[longest, Buffer.from('\ufeffx')]] });
  });
});

describe('a range', () => {
  test.each([false, true])('is paged at one revision, with reverse=%s', async (reverse) => {
    const keys = ['a', 'b', 'c', 'd', 'e'].map((name) => `${reverse}/${name}`);
    await http.post('/txn', { success: keys.map((key) => ({ put: key, value: 'v' })) });
    const found: EntryJson[] = [];
    let cursor = '';
    for (const node of http.cluster.nodes) {
      const { json } = await http.get(`/range?prefix=${reverse}/&limit=2&reverse=${reverse}${cursor}`, {
        node,
      });
      found.push(...json.entries);
      cursor = `&cursor=${json.next}`;
      await http.post('/txn', { success: [{ delete: { prefix: `${reverse}/` } }] });
    }
    expect(found.map(({ key }) => key)).toEqual(reverse ? keys.reverse() : keys);
    expect(cursor).toBe('&cursor=null');
  });

  test('has 100 entries by default, and its cursor ends with compaction', async () => {
    await http.post('/txn', {
      success: Array.from({ length: 101 }, (_, at) => ({ put: `m/${at}`, value: at })),
    });
    const { entries, next } = (await http.get('/range?prefix=m/&keysOnly')).json;
    expect([entries.length, entries[0]?.key, entries[0]?.value]).toEqual([100, 'm/0', undefined]);
    expect((await http.get('/count?prefix=m/')).json).toEqual({ count: 101 });
    expect((await http.get(`/range?prefix=a&cursor=${next}`)).json).toMatchObject({
      entries: [],
      next: null,
    });
    await http.cluster.client().compact((await http.put('/kv/other', '')).json.revision);
    expect((await http.get(`/range?prefix=m/&cursor=${next}`)).json).toMatchObject({
      status: 410,
      code: 'COMPACTED',
    });
  });
});

describe('a transaction', () => {
  test('returns 200 with the results of either branch', async () => {
    const transaction = {
      compare: [{ key: 't/a', exists: false }],
      success: [{ put: 't/a', value: 'x', previous: true }, { increment: 't/n', by: 5 }, { get: 't/none' }],
      failure: [
        {
          transaction: {
            compare: [{ key: 't/a', value: { '!=': 'y' } }],
            success: [{ range: { prefix: 't/' } }],
          },
        },
      ],
    };
    expect((await http.post('/txn', transaction)).json).toMatchObject({
      succeeded: true,
      results: [{ previous: null }, { entry: { key: 't/n', value: '5' } }, { entry: null }],
    });
    const entries = [{ value: 'x' }, { value: '5' }];
    expect(await http.post('/txn', transaction)).toMatchObject({
      status: 200,
      json: { succeeded: false, results: [{ transaction: { succeeded: true, results: [{ entries }] } }] },
    });
  });

  test('takes bytes as base64, and numbers as they were written', async () => {
    const steps = [
      '{"putBase64":"/w==","valueBase64":"/v8"}',
      '{"put":7,"value":1.10,"ttlMs":6e4}',
      '{"increment":"big","by":900719925474099311}',
      '{"max":"most","value":900719925474099313}',
      '{"getBase64":"/w=="},{"get":"7"}',
    ];
    const values = [
      { value: '900719925474099311' },
      { value: '900719925474099313' },
      { valueBase64: '/v8=' },
      { value: '1.10' },
    ];
    expect((await http.post('/txn', `{"success":[${steps.join()}]}`)).json).toMatchObject({
      results: [{}, {}, ...values.map((entry) => ({ entry }))],
    });
  });
});

describe('the cluster', () => {
  test('reports every node, and the identity of the caller', async () => {
    const { json } = await http.get('/status');
    const nodes = http.cluster.nodes.map((id) => ({ id, reachable: true }));
    expect(json).toMatchObject({ leader: http.cluster.leader, hasQuorum: true, nodes });
    const headers = { 'x-forwarded-user': 'root' };
    expect((await http.get('/whoami', { headers })).json).toEqual({
      principal: 'anonymous',
      user: 'anonymous',
    });
    const identity = { cluster: 'c', kind: 'user', name: 'ada' } as const;
    expect((await http.get('/whoami', { identity })).json).toEqual({
      principal: 'kvorum://c/user/ada',
      user: 'ada',
    });
  });

  test('without a quorum responds 504 to a write that may be applied, and 503 to a read', async () => {
    const { cluster } = http;
    const node = cluster.leader ?? '';
    await http.put('/kv/cut', '1', { node });
    isolate(cluster, node);
    expect((await http.put('/kv/cut?timeoutMs=3000', '2', { node })).json).toMatchObject({
      status: 504,
      outcome: 'unknown',
      retryable: false,
    });
    expect(await http.get('/kv/cut?timeoutMs=500', { node })).toMatchObject({
      headers: { 'retry-after': '1' },
      json: { status: 503, outcome: 'none', retryable: true },
    });
    expect((await http.get('/kv/cut?consistency=serializable', { node })).text).toBe('1');
    cluster.heal();
  });
});

test('a large write that waits for the lease of its ttlMs ends when its caller disconnects', async () => {
  const node = followerOf(http.cluster);
  isolate(http.cluster, node);
  onTestFinished(() => http.cluster.heal());
  const value = 'v'.repeat(40_000);
  const document = JSON.stringify({ success: [{ put: 'a', value, ttlMs: 60_000 }] });
  const json = { 'content-type': 'application/json' };
  const connection = new AbortController();
  const { signal } = connection;
  const pending = [{}, { 'idempotency-key': 'k' }].flatMap((headers) => [
    http.begin('PUT', '/kv/a?ttlMs=60000', { node, signal, headers, body: value }),
    http.begin('POST', '/txn', { node, signal, headers: { ...json, ...headers }, body: document }),
  ]);
  await http.cluster.advance(1_000);
  const abortedMs = http.cluster.now;
  connection.abort();
  for (const response of pending)
    expect((await http.settle(response)).json).toMatchObject({ status: 503, outcome: 'none' });
  expect(http.cluster.now - abortedMs).toBeLessThan(1_000);
});
