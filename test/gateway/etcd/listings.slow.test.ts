// Repeated listings through the etcd API, which use the node's caches, against gets of single keys.

import * as fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { StateMachine } from '../../../src/kv/state-machine.js';
import { testCluster } from '../../../src/testing/cluster/test-cluster.js';
import { iterations } from '../../iterations.js';
import { bytes, EtcdNode, statusOf, text, type Received } from './harness.js';

type KeyValue = Received<'KV.Range'>['kvs'][number];

const keys = Array.from({ length: 90 }, (_, at) => `app/${String(at).padStart(2, '0')}`);
const appRange = { key: 'app/', range_end: 'app0' };
/** Longer than the interval between flushes. */
const flushMs = 3_000;

const bound = fc.oneof(fc.constant(0), fc.constant(0), fc.nat(6));
const anyOptions = fc.record({
  limit: fc.constantFrom(0, 1, 1, 50),
  keys_only: fc.constantFrom(false, false, true),
  sort_order: fc.constantFrom('ASCEND', 'DESCEND'),
  sort_target: fc.constantFrom('KEY', 'KEY', 'VALUE', 'MOD', 'CREATE', 'CREATE'),
  min_mod_revision: bound,
  max_create_revision: bound,
});

type Options = typeof anyOptions extends fc.Arbitrary<infer Value> ? Value : never;

function select(all: readonly KeyValue[], request: Options): KeyValue[] {
  const sortKey = (kv: KeyValue): string | number =>
    ({ KEY: kv.key, MOD: kv.mod_revision, CREATE: kv.create_revision, VALUE: text(kv.value) })[request.sort_target];
  const sign = request.sort_order === 'DESCEND' ? -1 : 1;
  return all
    .filter((kv) => kv.mod_revision >= request.min_mod_revision)
    .filter((kv) => kv.create_revision <= (request.max_create_revision || Infinity))
    .sort((a, b) => sign * (Number(sortKey(a) > sortKey(b)) - Number(sortKey(a) < sortKey(b))))
    .slice(0, request.limit || Infinity)
    .map((kv) => (request.keys_only ? { ...kv, value: bytes('') } : kv));
}

/** Turns access control on. Returns the logins of root and of a user who may read only the first half of the keys. */
async function enableAccessControl(node: EtcdNode): Promise<{ token: string }[]> {
  await node.call('Auth.RoleAdd', { name: 'half' });
  await node.call('Auth.RoleGrantPermission', { name: 'half', perm: { key: 'app/', range_end: 'app/45' } });
  const names = ['root', 'half'];
  for (const name of names) {
    await node.call('Auth.UserAdd', { name, password: 'secret' });
    await node.call('Auth.UserGrantRole', { user: name, role: name });
  }
  await node.call('Auth.AuthEnable', {});
  const logins = [];
  for (const name of names)
    logins.push({ token: (await node.call('Auth.Authenticate', { name, password: 'secret' })).token });
  return logins;
}

test('a listing holds what gets return, at any revision and only with the right to read it', async () => {
  const cluster = await testCluster({ seed: 4, nodes: 1 });
  onTestFinished(() => cluster.close().finally(() => vi.restoreAllMocks()));
  const node = new EtcdNode(cluster, cluster.machines[0]?.name);
  const [root, half] = await enableAccessControl(node);
  const states: { revision: number; all: KeyValue[] }[] = [];
  for (const stride of [1, 7, 4, 11]) {
    const success = keys
      .filter((_, at) => at % stride === 0)
      .map((key, at) =>
        stride === 7 ? { request_delete_range: { key } } : { request_put: { key, value: bytes(`${(at * 37) % 50}`) } },
      );
    const revision = (await node.call('KV.Txn', { success }, root)).header?.revision ?? 0;
    states.push({ revision, all: [] });
    if (stride !== 11) await cluster.advance(flushMs);
  }
  const readShortPage = vi.spyOn(StateMachine.prototype, 'readShortPage');
  const listings: { state: (typeof states)[number]; options: Options; found: Received<'KV.Range'>; end: string }[] = [];
  for (const [options, at, isHalf] of await fc.sample(fc.tuple(anyOptions, fc.nat(3), fc.boolean()), {
    numRuns: iterations(2_000, 60),
  })) {
    const state = states[at] as (typeof states)[number];
    const end = isHalf ? 'app/45' : appRange.range_end;
    const request = { ...options, key: appRange.key, range_end: end, revision: at === 3 ? 0 : state.revision };
    listings.push({ state, options, end, found: await node.call('KV.Range', request, isHalf ? half : root) });
  }
  expect(readShortPage.mock.results.some(({ value }) => value !== undefined)).toBe(true);
  expect(await statusOf(node.call('KV.Range', appRange, half))).toBe('7 etcdserver: permission denied');
  // The gets come last, because they fill the cache too.
  for (const { revision, all } of states) {
    for (const key of keys) all.push(...(await node.call('KV.Range', { key, revision }, root)).kvs);
  }
  const format = (kvs: readonly KeyValue[]): string =>
    JSON.stringify(kvs.map((kv) => ({ ...kv, value: text(kv.value) })));
  for (const { state, options, end, found } of listings) {
    const inRange = state.all.filter(({ key }) => key < end);
    const expected = [format(select(inRange, options)), inRange.length];
    expect([format(found.kvs), found.count], JSON.stringify({ options, end, at: state.revision })).toEqual(expected);
  }
});
