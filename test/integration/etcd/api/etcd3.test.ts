// The npm package `etcd3` works against a node. Its own recipes run here: locks, elections and STM.

import { Etcd3 } from 'etcd3';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { KvorumClient } from '../../../../src/client/index.js';
import { cleanUpAll, connectTo, onCleanup } from '../../../e2e/processes.js';
import { until } from '../../../waiting.js';
import { startKvorum } from './node.js';

let etcd: Etcd3;
let kv: KvorumClient;

beforeAll(async () => {
  const address = await startKvorum();
  kv = await connectTo([address]);
  etcd = new Etcd3({ hosts: address, grpcOptions: { 'grpc.enable_http_proxy': 0 } });
  onCleanup(() => etcd.close());
});
afterAll(cleanUpAll);

test('a watcher of a namespace receives what a native client writes', async () => {
  const seen: string[] = [];
  const watcher = await etcd.namespace('app/').watch().prefix('').withPreviousKV().create();
  watcher.on('put', ({ key, value }) => seen.push(`put ${String(key)}=${String(value)}`));
  watcher.on('delete', ({ key }, previous) => seen.push(`delete ${String(key)}=${String(previous?.value)}`));
  await kv.put('app/mode', 'on');
  await kv.put('other', 'ignored');
  await kv.delete('app/mode');
  await until(() => seen.length >= 2, 'two events');
  expect(seen).toEqual(['put mode=on', 'delete mode=on']);
  await watcher.cancel();
});

test('concurrent software transactions lose no update', async () => {
  const increment = () =>
    etcd
      .stm({ retries: 100 })
      .transact(async (tx) => tx.put('count').value(((await tx.get('count').number()) ?? 0) + 1));
  await Promise.all(Array.from({ length: 5 }, increment));
  expect((await kv.get('count'))?.text()).toBe('5');
});

test('a lock has one holder, and is free after its release', async () => {
  const held = await etcd.lock('report').ttl(3_600).acquire();
  await expect(etcd.lock('report').acquire()).rejects.toThrow('Failed to acquire a lock');
  await held.release();
  expect(
    await etcd
      .lock('report')
      .ttl(3_600)
      .do(() => 'held'),
  ).toBe('held');
});

test('the next candidate is elected when the leader resigns', async () => {
  const election = etcd.election('scheduler', 3_600);
  const first = await election.campaign('first').wait();
  const second = etcd.election('scheduler', 3_600).campaign('second');
  const elected = second.wait();
  await until(async () => (await etcd.getAll().prefix('election/scheduler/').count()) === 2, 'two candidates');
  expect(await election.leader()).toBe('first');
  await first.resign();
  await elected;
  expect(await election.leader()).toBe('second');
  await second.resign();
});
