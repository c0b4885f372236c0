// etcd's RangeStream through a follower, in virtual time. Range is the reference for its results.

import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { testCluster, type TestCluster } from '../../../src/testing/cluster/test-cluster.js';
import { followerOf } from '../backends.js';
import { EtcdNode, statusOf, type Given, type TestStream } from './harness.js';

type Stream = TestStream<'KV.RangeStream'>;

const all = { key: 'k/', range_end: 'k0' };
const keyCount = 8;
const valueBytes = 400_000;

let cluster: TestCluster;
let node: EtcdNode;

beforeAll(async () => {
  cluster = await testCluster({ seed: 3 });
  node = new EtcdNode(cluster, followerOf(cluster));
  for (let at = 0; at < keyCount; at++) await node.put(`k/${at}`, Buffer.alloc(valueBytes, at));
});
afterEach(() => vi.restoreAllMocks());
afterAll(() => cluster.close());

const partsOf = (stream: Stream) => stream.responses.flatMap(({ range_response: part }) => part ?? []);
/** The values are reduced to their length and first byte, which keeps a failure readable. */
const describeKvs = (kvs: ReturnType<typeof partsOf>[number]['kvs']) =>
  kvs.map(({ value, ...rest }) => ({ ...rest, value: [value.length, value[0]] }));

/** Opens a stream whose client stops reading, and waits for its first message. */
async function openStalled(): Promise<Stream> {
  const stream = node.open('KV.RangeStream');
  stream.setWritable(false);
  stream.send(all);
  await cluster.waitFor(() => Promise.resolve(stream.responses.length > 0));
  return stream;
}

test.for<Given<'KV.Range'>>([
  all,
  ...[-1, 1, 2, 3, 4, keyCount - 1, keyCount, keyCount + 1].map((limit) => ({ ...all, limit })),
  { ...all, keys_only: true },
  { ...all, keys_only: true, limit: 3 },
  { ...all, count_only: true, limit: 3 },
  { ...all, revision: 6 },
  { ...all, serializable: true, sort_order: 'ASCEND' },
  { key: 'k/3' },
  { key: 'k/3', keys_only: true, limit: 1 },
  { key: 'absent' },
  { key: 'z', range_end: 'a' },
  { key: 'k/5', range_end: '\0' },
])('the messages merge into the response of Range: %j', async (request) => {
  const stream = node.open('KV.RangeStream').send(request);
  expect(await stream.ended()).toBe('OK');
  const parts = partsOf(stream);
  const { kvs, ...expected } = await node.call('KV.Range', request);
  expect(describeKvs(parts.flatMap((part) => part.kvs))).toEqual(describeKvs(kvs));
  expect({ ...parts.at(-1), kvs: undefined }).toEqual(expected);
  for (const { header, more, count } of parts.slice(0, -1))
    expect([header, more, count]).toEqual([undefined, false, 0]);
  if (parts.length > 1) for (const part of parts) expect(part.kvs.length).toBeGreaterThan(0);
  for (const part of parts) expect(part.kvs.filter(({ value }) => value.length > 0).length).toBeLessThanOrEqual(3);
});

test('sort orders and filters are not implemented, and other bad requests fail as in Range', async () => {
  const statusFor = (request: Given<'KV.Range'>) => node.open('KV.RangeStream').send(request).ended();
  for (const order of [{ sort_order: 'DESCEND' }, { sort_target: 'MOD' }] as const)
    expect(await statusFor({ ...all, ...order })).toBe('12 RangeStream does not support custom sort orders');
  for (const filter of ['min_mod_revision', 'max_mod_revision', 'min_create_revision', 'max_create_revision'])
    expect(await statusFor({ ...all, [filter]: 1 })).toBe('12 RangeStream does not support revision filters');
  for (const request of [{}, { ...all, revision: 1_000 }, { ...all, sort_order: 9 }])
    expect(await statusFor(request)).toBe(await statusOf(node.call('KV.Range', request)));
});

test('a stream reads nothing while its client stalls, and then continues at the revision of its start', async () => {
  const before = await node.call('KV.Range', all);
  const stream = await openStalled();
  const query = vi.spyOn(node.backend, 'query');
  await node.put('k/7', 'changed');
  await node.put('k/8', 'added');
  expect(query).not.toHaveBeenCalled();
  expect(stream.responses).toHaveLength(1);
  stream.setWritable(true);
  expect(await stream.ended()).toBe('OK');
  expect(describeKvs(partsOf(stream).flatMap(({ kvs }) => kvs))).toEqual(describeKvs(before.kvs));
  expect(partsOf(stream).at(-1)).toMatchObject({ header: before.header, count: keyCount });
});

test('a compaction that overtakes a stream ends it, and no key is sent twice', async () => {
  const stream = await openStalled();
  await node.call('KV.Compact', { revision: await node.put('filler') });
  stream.setWritable(true);
  expect(await stream.ended()).toBe('11 etcdserver: mvcc: required revision has been compacted');
  expect(stream.responses).toHaveLength(1);
});

test('a cancelled stream reads no further page', async () => {
  const stream = await openStalled();
  const query = vi.spyOn(node.backend, 'query');
  stream.cancel();
  expect(await stream.ended()).toBe('1 context canceled');
  expect(query).not.toHaveBeenCalled();
});
