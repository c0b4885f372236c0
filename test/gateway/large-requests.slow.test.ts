// Simultaneous large reads, and range deletes over the limit, through a follower in virtual time.

import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { kvLimits } from '../../src/kv/commands.js';
import { KeyIndex } from '../../src/kv/key-index/key-index.js';
import { anonymousPrincipal } from '../../src/server/api/caller.js';
import { followerOf } from './backends.js';
import { EtcdNode, statusOf, type Given } from './etcd/harness.js';
import { HttpCaller, type Response } from './http/caller.js';

const bufferedBytesMax = 8_000_000;
const under = (name: string) => ({ key: `${name}/`, range_end: `${name}0` });
const pods = under('pods');
const times = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at));

let http: HttpCaller;
let node: EtcdNode;

beforeAll(async () => {
  http = await HttpCaller.start();
  http.bufferedBytesMax = bufferedBytesMax;
  node = new EtcdNode(http.cluster, followerOf(http.cluster), { bufferedBytesMax, txnOpsMax: 10_000 });
  for (let at = 0; at < 10; at++) await node.put(`pods/${at}`, Buffer.alloc(150_000, 'v'));
});
afterEach(() => vi.restoreAllMocks());
afterAll(() => http.close());

describe('lists that together exceed the memory', () => {
  const range = async (request: Given<'KV.Range'>) => (await node.call('KV.Range', request)).kvs;
  const txn = async (...writes: NonNullable<Given<'KV.Txn'>['success']>) =>
    (await node.call('KV.Txn', { success: [...writes, { request_range: pods }] })).responses.at(-1)?.response_range
      ?.kvs;

  test.for(
    Object.entries({
      'in key order': () => range(pods),
      sorted: () => range({ ...pods, sort_target: 'MOD' }),
      'in a transaction': () => txn(),
      'after a write': () => txn({ request_put: { key: 'pods/0' } }),
      streamed: async () => {
        const stream = node.open('KV.RangeStream').send(pods);
        await stream.ended();
        return stream.responses.flatMap(({ range_response: part }) => part?.kvs ?? []);
      },
    }),
  )('are all served: %s', async ([, list]) => {
    for (const kvs of await Promise.all(times(12, list)))
      expect(kvs?.map(({ key }) => key)).toEqual(times(10, (at) => `pods/${at}`));
  });

  test('wait over HTTP until earlier responses are sent, and no write is repeated', async () => {
    const first = await http.get('/range?prefix=pods/');
    const headers = { 'content-type': 'application/json' };
    const served: Response[] = [];
    for (const pending of [
      http.begin('GET', '/range?prefix=pods/'),
      http.begin('POST', '/txn', { headers, body: JSON.stringify({ success: [{ get: 'pods/1' }] }) }),
    ])
      void pending.then((response) => (served.push(response), response.onSent?.()));
    await http.post('/txn', { success: [{ put: 'once', value: 'v' }, { get: 'pods/1' }] });
    expect((await http.get('/kv/once')).headers['kvorum-version']).toBe('1');
    await http.cluster.advance(1_000);
    expect(served).toHaveLength(0);
    first.onSent?.();
    await http.until(() => served.length === 2);
    expect(served.map(({ status }) => status)).toEqual([200, 200]);
  });
});

describe('a range delete', () => {
  const tooLarge = '3 etcdserver: request is too large';
  const original = { ...kvLimits };
  /** `prev_kv` makes the call wait until the follower has applied it. */
  const fill = (name: string, count: number) =>
    node.call('KV.Txn', {
      success: times(count, (at) => ({ request_put: { key: `${name}/${at}`, prev_kv: at === 0 } })),
    });
  const remove = (name: string) => ({ request_delete_range: under(name) });

  beforeAll(() => void Object.assign(kvLimits, { bulkDeleteKeysMax: 10, bulkDeleteBytesMax: 1_000 }));
  afterAll(() => void Object.assign(kvLimits, original));

  test('over a limit is refused without being submitted', async () => {
    const long = 'l'.repeat(200);
    await Promise.all([fill('a', 11), fill('b', 6), fill('c', 5), fill(long, 5)]);
    const execute = vi.spyOn(node.backend, 'execute');
    expect(await statusOf(node.call('KV.DeleteRange', under('a')))).toBe(tooLarge);
    expect(await statusOf(node.call('KV.DeleteRange', under(long)))).toBe(tooLarge);
    const success = [remove('b'), { request_txn: { success: [remove('c')] } }];
    expect(await statusOf(node.call('KV.Txn', { success }))).toBe(tooLarge);
    expect(execute).not.toHaveBeenCalled();
  });

  test('at the limit needs no ReadIndex', async () => {
    await fill('d', 10);
    const readIndex = vi.spyOn(node.backend, 'readIndex');
    expect((await node.call('KV.DeleteRange', under('d'))).deleted).toBe(10);
    expect(readIndex).not.toHaveBeenCalled();
  });

  test('in a branch that is not taken does not count', async () => {
    await fill('e', 11);
    const compare = [{ key: 'e/0', target: 'VERSION', result: 'EQUAL', version: 0 }] as const;
    expect((await node.call('KV.Txn', { compare, success: [remove('e')] })).succeeded).toBe(false);
    expect(await statusOf(node.call('KV.Txn', { compare, failure: [remove('e')] }))).toBe(tooLarge);
  });

  test('is not refused on a stale count', async () => {
    await fill('f', 3);
    vi.spyOn(node.backend, 'query').mockResolvedValueOnce({ count: 11 } as never);
    expect((await node.call('KV.DeleteRange', under('f'))).deleted).toBe(3);
  });

  test('is not counted for a caller without the right', async () => {
    vi.spyOn(node.backend, 'isAccessEnabled').mockReturnValue(true);
    const query = vi.spyOn(node.backend, 'query');
    await node.call('KV.DeleteRange', under('none'));
    expect(query).not.toHaveBeenCalled();
  });

  test('is counted only up to the limit', async () => {
    await fill('g', 9_000);
    // The key index would give the whole count without a scan.
    vi.spyOn(KeyIndex.prototype, 'countedPart').mockImplementation(({ start }) => ({ start, end: start, count: 0 }));
    const query = { kind: 'count', start: 'g/', end: 'g0', scanLimits: { countMax: 10 } } as const;
    const { count } = await node.backend.query(query, { principal: anonymousPrincipal });
    expect([count > 10, count < 9_000]).toEqual([true, true]);
  });
});
