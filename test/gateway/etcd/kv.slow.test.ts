// etcd's KV service through a follower, in virtual time.

import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { KvorumError } from '../../../src/base/errors.js';
import type { Query } from '../../../src/gateway/backend.js';
import { testCluster, type TestCluster } from '../../../src/testing/cluster/test-cluster.js';
import { followerOf } from '../backends.js';
import { bytes, EtcdNode, pairs, statusOf, untilVirtual, type Given } from './harness.js';

const compacted = '11 etcdserver: mvcc: required revision has been compacted';
const future = '11 etcdserver: mvcc: required revision is a future revision';
const timedOut = '14 etcdserver: request timed out';
const under = (name: string) => ({ key: `${name}/`, range_end: `${name}0` });
const put = (key: string, value = 'v', more: Given<'KV.Put'> = {}) => ({
  request_put: { key, value: bytes(value), ...more },
});

let cluster: TestCluster;
let node: EtcdNode;
let leader: EtcdNode;

beforeAll(async () => {
  cluster = await testCluster({ seed: 1 });
  node = new EtcdNode(cluster, followerOf(cluster));
  leader = new EtcdNode(cluster, cluster.leader);
});
afterEach(() => vi.restoreAllMocks());
afterAll(() => cluster.close());

const range = (request: Given<'KV.Range'>) => node.call('KV.Range', request);
const txn = (request: Given<'KV.Txn'>) => node.call('KV.Txn', request);
const keysOf = async (request: Given<'KV.Range'>) =>
  (await range(request)).kvs.map(({ key }) => key.split('/')[1]).join('');

/** Runs `action` once, just before the node's first query that matches. */
function beforeQuery(matches: (query: Query) => boolean, action: () => Promise<unknown>): void {
  const original = node.backend.query.bind(node.backend);
  let isDone = false;
  vi.spyOn(node.backend, 'query').mockImplementation(async (query, call) => {
    if (!isDone && matches(query)) {
      isDone = true;
      await action();
    }
    return original(query, call);
  });
}

async function compactAll(): Promise<void> {
  await node.call('KV.Compact', { revision: await leader.put('filler') });
}

describe('Range', () => {
  test('an empty store reports revision 1, and ids that are not 0', async () => {
    const { header } = await range({ key: 'a' });
    expect(header?.revision).toBe(1);
    expect([header?.cluster_id, header?.member_id, header?.raft_term].map(Boolean)).toEqual([true, true, true]);
  });

  test('bounds, order, filters, limit and count', async () => {
    const first = await node.put('r/b', '1');
    for (const [key, value] of ['c3', 'a2', 'b4']) await node.put(`r/${key}`, value);
    const all = under('r');
    expect(await keysOf(all)).toBe('abc');
    expect(await keysOf({ key: 'r/b', range_end: '\0' })).toBe('bc');
    expect(await keysOf({ key: 'r/c', range_end: 'r/a' })).toBe('');
    expect(await keysOf({ key: `r/a${'x'.repeat(5_000)}`, range_end: `r/b${'x'.repeat(5_000)}` })).toBe('b');
    expect(await keysOf({ key: 'x'.repeat(4_097) })).toBe('');
    expect(await keysOf({ ...all, sort_order: 'DESCEND', limit: 2 })).toBe('cb');
    expect(await keysOf({ ...all, sort_target: 'CREATE' })).toBe('bca');
    expect(await keysOf({ ...all, sort_target: 'MOD', sort_order: 'DESCEND', limit: 2 })).toBe('ba');
    expect(await keysOf({ ...all, sort_target: 'VERSION', sort_order: 'DESCEND' })).toBe('bac');
    expect(pairs((await range({ ...all, sort_target: 'VALUE', keys_only: true })).kvs)).toEqual([
      'r/a=',
      'r/c=',
      'r/b=',
    ]);
    expect(await keysOf({ ...all, min_mod_revision: first + 2 })).toBe('ab');
    expect(await keysOf({ key: 'r/a', max_mod_revision: first })).toBe('');
    expect(await range({ ...all, limit: 1 })).toMatchObject({ more: true, count: 3 });
    expect(await range({ ...all, limit: 3 })).toMatchObject({ more: false, count: 3 });
    expect(await range({ ...all, limit: 1, max_create_revision: first })).toMatchObject({
      more: false,
      count: 3,
    });
    expect(await range({ ...all, count_only: true })).toMatchObject({ kvs: [], more: false, count: 3 });
    const past = await range({ ...all, revision: first });
    expect([pairs(past.kvs), past.header?.revision]).toEqual([['r/b=1'], first + 3]);
    expect(await statusOf(range({ ...all, revision: first + 4 }))).toBe(future);
    expect(await statusOf(range({}))).toBe('3 etcdserver: key is not provided');
    expect(await statusOf(range({ ...all, sort_order: 7 }))).toBe('3 etcdserver: invalid sort option');
  });

  test('the header, the keys and the count are of the revision that was read', async () => {
    // The value is too large for a page that comes with its count.
    await node.put('h/a', 'v'.repeat(200_000));
    const revision = await node.put('h/b');
    beforeQuery(
      ({ kind }) => kind === 'count',
      () => node.put('h/0', 'new', { prev_kv: true }),
    );
    expect(await range({ ...under('h'), limit: 1 })).toMatchObject({
      header: { revision },
      kvs: [{ key: 'h/a' }],
      count: 2,
    });
    expect((await range({ ...under('h'), count_only: true })).count).toBe(3);
  });

  test.each([
    ['a short page', { limit: 2 }, ['one/a', 'one/b']],
    ['the oldest key', { limit: 1, sort_target: 'CREATE' }, ['one/b']],
    ['the newest key', { limit: 1, sort_target: 'CREATE', sort_order: 'DESCEND' }, ['one/a']],
  ] as const)('%s takes one query with its count', async (_name, options, keys) => {
    for (const key of ['one/b', 'one/c', 'one/a']) await node.put(key);
    using query = vi.spyOn(node.backend, 'query');
    const { kvs, more, count } = await range({ ...under('one'), ...options });
    expect([pairs(kvs), more, count]).toEqual([keys.map((key) => `${key}=v`), true, 3]);
    expect(query).toHaveBeenCalledOnce();
  });

  test('a read of the present begins again if compaction overtakes it', async () => {
    await node.put('o/a');
    beforeQuery(({ kind }) => kind === 'range', compactAll);
    expect(await keysOf({ ...under('o'), sort_target: 'MOD' })).toBe('a');
    await node.put('o/0', 'v'.repeat(200_000));
    vi.restoreAllMocks();
    beforeQuery(({ kind }) => kind === 'count', compactAll);
    expect(await range({ ...under('o'), limit: 1 })).toMatchObject({ kvs: [{ key: 'o/0' }], count: 2 });
  });

  test('a serializable read sees every write that this node has acknowledged', async () => {
    for (const request of [{ key: 's/a' }, under('s')]) {
      const revision = await node.put('s/a');
      expect((await range({ ...request, serializable: true })).kvs[0]?.mod_revision).toBe(revision);
    }
  });

  test('a revision that this node has not applied yet is not reported as a future one', async () => {
    const revision = await leader.put('f/a');
    expect(await keysOf({ key: 'f/a', revision, serializable: true })).toBe('a');
  });

  test.each(['ASCEND', 'DESCEND'] as const)(
    'each page in order %s has the count of the keys that remain',
    async (sort_order) => {
      const keys = Array.from({ length: 50 }, (_, at) => `${sort_order}/${100 + at}`);
      const { revision } = (await txn({ success: keys.map((key) => put(key)) })).header ?? {};
      let span = under(sort_order);
      for (let left = 50; left > 0; left -= 7) {
        const page = await range({ ...span, sort_order, revision, limit: 7 });
        expect([page.kvs.length, page.count, page.more]).toEqual([Math.min(left, 7), left, left > 7]);
        const last = page.kvs.at(-1)?.key ?? '';
        span = sort_order === 'ASCEND' ? { ...span, key: `${last}\0` } : { ...span, range_end: last };
        await leader.put(`${sort_order}/125+${left}`);
      }
      expect((await range({ ...under(sort_order), key: keys[3], revision, limit: 1 })).count).toBe(47);
      expect((await range({ ...under(sort_order), count_only: true })).count).toBe(58);
      await compactAll();
      expect(await statusOf(range({ ...under(sort_order), revision, count_only: true }))).toBe(compacted);
    },
  );

  test('a repeated count includes the writes in between', async () => {
    const count = async () => (await range({ ...under('q'), limit: 1 })).count;
    for (const key of 'ab') await node.put(`q/${key}`);
    expect(await count()).toBe(2);
    await node.put('q/c');
    expect(await count()).toBe(3);
  });

  test('a large response is sent in parts, and one that must be built in memory is limited', async () => {
    const single = await testCluster({ seed: 2, nodes: 1 });
    const only = new EtcdNode(single, single.leader, { bufferedBytesMax: 5_000_000 });
    for (const key of 'abcde') await only.put(`l/${key}`, Buffer.alloc(1_100_000, key));
    await only.put('l/f', '');
    const { kvs, count } = await only.call('KV.Range', under('l'));
    expect([kvs.map(({ value }) => value.at(-1)), count, only.partedCount]).toEqual([
      [...bytes('abcde'), undefined],
      6,
      1,
    ]);
    expect(await statusOf(only.call('KV.Range', under('l'), { acceptsChunks: false }))).toBe(
      '8 etcdserver: too many requests',
    );
    expect((await only.call('KV.Range', { ...under('l'), limit: 2 }, { acceptsChunks: false })).kvs).toHaveLength(2);
    await single.close();
  });
});

describe('Put, DeleteRange and Compact', () => {
  test('previous values, ignore_value and invalid requests', async () => {
    await node.put('p/a', '1');
    expect(pairs([(await node.call('KV.Put', { key: 'p/a', ignore_value: true, prev_kv: true })).prev_kv])).toEqual([
      'p/a=1',
    ]);
    expect((await range({ key: 'p/a' })).kvs).toMatchObject([{ version: 2, value: { length: 1 } }]);
    for (const [request, status] of [
      [{ key: 'p/none', ignore_lease: true }, '3 etcdserver: key not found'],
      [{ key: 'p/a', value: bytes('1'), ignore_value: true }, '3 etcdserver: value is provided'],
      [{ key: 'p/a', lease: 1, ignore_lease: true }, '3 etcdserver: lease is provided'],
      [{ key: 'p/a', lease: -1 }, '5 etcdserver: requested lease not found'],
      [{ key: 'x'.repeat(4_097) }, '3 etcdserver: request is too large'],
    ] as const) {
      expect(await statusOf(node.call('KV.Put', request))).toBe(status);
    }
    await node.put('p/b', '2');
    expect((await node.call('KV.DeleteRange', { key: 'p0', range_end: 'p/' })).deleted).toBe(0);
    const { deleted, prev_kvs } = await node.call('KV.DeleteRange', { ...under('p'), prev_kv: true });
    expect([deleted, pairs(prev_kvs)]).toEqual([2, ['p/a=1', 'p/b=2']]);
  });

  test('a compaction must raise the compacted revision, which stays readable', async () => {
    const revision = await node.put('c/a');
    const compact = (at: number) => statusOf(node.call('KV.Compact', { revision: at }));
    expect([await compact(revision + 1), await compact(revision), await compact(revision)]).toEqual([
      future,
      'OK',
      compacted,
    ]);
    expect(await keysOf({ key: 'c/a', revision })).toBe('a');
    expect(await statusOf(range({ key: 'b', range_end: 'a', revision: revision - 1 }))).toBe(compacted);
  });

  test('a write whose response cannot be built is reported as timed out, not as compacted', async () => {
    await node.put('g/a');
    beforeQuery((query) => query.kind === 'get' && query.key === 'g/a', compactAll);
    expect(await statusOf(node.put('g/a', 'written', { prev_kv: true }))).toBe(timedOut);
    expect(pairs((await range({ key: 'g/a' })).kvs)).toEqual(['g/a=written']);
  });

  test('a node that lags far behind rejects a write whose response it would have to read, before sending it', async () => {
    const lagging = new EtcdNode(cluster, followerOf(cluster));
    const revision = await lagging.put('lag');
    const execute = vi.spyOn(lagging.backend, 'execute');
    execute.mockResolvedValueOnce({ revision: revision + 10_000 } as never);
    await lagging.put('lag');
    expect(await statusOf(lagging.put('lag', 'v', { prev_kv: true }))).toBe(timedOut);
    expect(await statusOf(lagging.call('KV.Txn', { success: [put('lag'), { request_range: { key: 'lag' } }] }))).toBe(
      timedOut,
    );
    expect(execute).toHaveBeenCalledTimes(1);
  });

  test('a write that may have taken effect is reported as timed out, whatever its code', async () => {
    const execute = vi.spyOn(node.backend, 'execute');
    execute.mockRejectedValueOnce(new KvorumError('NO_SPACE', 'full', { outcome: 'unknown' }));
    execute.mockRejectedValueOnce(new KvorumError('NO_SPACE', 'full'));
    expect(await statusOf(node.put('u/a'))).toBe(timedOut);
    expect(await statusOf(node.put('u/a'))).toBe('8 etcdserver: mvcc: database space exceeded');
    expect(execute).toHaveBeenCalledTimes(2);
  });
});

describe('Txn', () => {
  test('each step sees the state before the transaction and the earlier steps, never the present', async () => {
    for (const key of 'abd') await node.put(`t/${key}`, 'old');
    const list = { request_range: under('t') };
    beforeQuery(
      ({ kind }) => kind === 'range',
      () => node.put('t/e', 'later', { prev_kv: true }),
    );
    const { header, responses } = await txn({
      success: [
        { request_delete_range: { key: 't/none' } },
        list,
        put('t/a', 'new', { prev_kv: true }),
        {
          request_txn: {
            compare: [{ key: 't/a', target: 'VALUE', value: bytes('new') }],
            failure: [put('t/c', 'new'), list],
          },
        },
        { request_delete_range: { key: 't/b', range_end: 't/c', prev_kv: true } },
        { request_range: { ...under('t'), limit: 2, sort_order: 'DESCEND' } },
        put('t/d', 'new'),
      ],
    });
    const revision = header?.revision ?? 0;
    const [nothing, before, first, nested, deletion, after] = responses;
    expect(nothing?.response_delete_range).toMatchObject({
      deleted: 0,
      header: { revision: revision - 1, member_id: 0n },
    });
    expect(pairs(before?.response_range?.kvs)).toEqual(['t/a=old', 't/b=old', 't/d=old']);
    expect([pairs([first?.response_put?.prev_kv]), first?.response_put?.header?.revision]).toEqual([
      ['t/a=old'],
      revision,
    ]);
    expect(nested?.response_txn).toMatchObject({ succeeded: false, header: { revision: 0 } });
    expect(pairs(nested?.response_txn?.responses[1]?.response_range?.kvs)).toEqual([
      't/a=new',
      't/b=old',
      't/c=new',
      't/d=old',
    ]);
    expect(pairs(deletion?.response_delete_range?.prev_kvs)).toEqual(['t/b=old']);
    expect([pairs(after?.response_range?.kvs), after?.response_range?.count]).toEqual([['t/d=old', 't/c=new'], 3]);
  });

  test('a branch without writes reads the revision at which the compares were evaluated', async () => {
    const revision = await node.put('k/a', 'current');
    const { succeeded, header, responses } = await txn({
      compare: [{ key: 'k/a', target: 'MOD', mod_revision: revision - 1 }],
      success: [put('k/a')],
      failure: [{ request_range: { key: 'k/a' } }],
    });
    expect([succeeded, header?.revision, pairs(responses[0]?.response_range?.kvs)]).toEqual([
      false,
      revision,
      ['k/a=current'],
    ]);
  });

  test('a range of an unreadable revision rejects the writes beside it', async () => {
    await compactAll();
    for (const [revision, status] of [
      [1, compacted],
      [2 ** 60, future],
    ] as const) {
      expect(await statusOf(txn({ success: [put('n/a'), { request_range: { key: 'n/a', revision } }] }))).toBe(status);
    }
    expect(await keysOf({ key: 'n/a' })).toBe('');
  });

  test('compares give the same result with and without writes', async () => {
    await node.put('m/a', '1');
    await node.put('m/b', '2');
    for (const [compare, holds] of [
      [{ key: 'm/none', result: 'GREATER', version: -1 }, true],
      [{ key: 'm/a', result: 'LESS', version: -1 }, false],
      [{ key: 'm/a', result: 'LESS', target: 'MOD', mod_revision: 2 ** 62 }, true],
      [{ key: 'm/none', result: 'NOT_EQUAL', target: 'VALUE', value: bytes('1') }, false],
      [{ key: 'm/a', target: 'VERSION', create_revision: 1 }, false],
      [{ key: 'm/a', target: 'LEASE' }, true],
      [{ ...under('m'), version: 1 }, true],
      [{ ...under('m'), target: 'VALUE', value: bytes('1') }, false],
      [{ key: 'm/b', range_end: 'm/a', version: 0 }, true],
    ] as const) {
      for (const success of [[], [put('other')]]) {
        expect((await txn({ compare: [compare], success })).succeeded, JSON.stringify(compare)).toBe(holds);
      }
    }
  });

  test('invalid transactions are rejected without effect', async () => {
    const puts = (count: number) => Array.from({ length: count }, (_, at) => put(`i/${at}`));
    const tooMany = '3 etcdserver: too many operations in txn request';
    for (const [success, status] of [
      [puts(129), tooMany],
      [[put('i/a'), { request_txn: { failure: puts(127) } }], tooMany],
      [[put('i/a'), { request_delete_range: under('i') }], '3 etcdserver: duplicate key given in txn request'],
      [[put('i/a'), {}], '3 etcdserver: key not found'],
      [[put('i/a'), put('i/b', '', { ignore_value: true })], '3 etcdserver: key not found'],
      [[put('i/a'), put('i/b', '', { lease: 2 ** 60 })], '5 etcdserver: requested lease not found'],
    ] as const) {
      expect(await statusOf(txn({ success }))).toBe(status);
    }
    expect(await keysOf(under('i'))).toBe('');
    expect(await statusOf(txn({ success: puts(128), failure: [put('i/b', '', { lease: -1 })] }))).toBe('OK');
  });
});

describe('admission', () => {
  test('below the format level of the API, calls fail and name the upgrade command', async () => {
    const info = node.backend.cluster();
    vi.spyOn(node.backend, 'cluster').mockReturnValue(info && { ...info, formatLevel: 7 });
    expect(await statusOf(node.put('a'))).toMatch(/^9 .*kvorum upgrade/);
  });

  test('without a leader, a call with hasleader fails before anything is sent, and others time out', async () => {
    const name = followerOf(cluster);
    const isolated = new EtcdNode(cluster, name);
    await isolated.put('a');
    cluster.partition(
      [name],
      cluster.nodes.filter((other) => other !== name),
    );
    await untilVirtual(cluster, () => isolated.backend.cluster()?.leaderId === undefined);
    const execute = vi.spyOn(isolated.backend, 'execute');
    let status: string | undefined;
    void statusOf(isolated.call('KV.Put', { key: 'a' }, { requiresLeader: true })).then((found) => (status = found));
    await untilVirtual(cluster, () => status !== undefined);
    expect([status, execute.mock.calls]).toEqual(['14 etcdserver: no leader', []]);
    expect(await statusOf(isolated.call('KV.Range', { key: 'a' }))).toBe(timedOut);
    cluster.heal();
  });
});
