// A client without requests that reaches the cluster only through a load balancer, and whose node is cut off.

import { randomBytes } from 'node:crypto';
import { afterEach, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { Connections } from '../../src/client/engine/connections.js';
import type { Kvorum } from '../../src/client/index.js';
import { task } from '../../src/kit/index.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { VirtualClientNetwork } from '../../src/sim/world/network/client-network.js';
import { followerOf } from '../gateway/backends.js';

afterEach(() => void vi.restoreAllMocks());

/** Connects `service` to a follower through a balancer, which leaves open connections alone. */
async function behindBalancer(cluster: TestCluster) {
  const writer = cluster.client();
  const { nodes } = await writer.status();
  const follower = followerOf(cluster);
  const balancer = { nodeId: follower, disconnectCount: 0 };
  const open = Reflect.get(VirtualClientNetwork.prototype, 'open');
  vi.spyOn(VirtualClientNetwork.prototype, 'open').mockImplementation(function (this: VirtualClientNetwork) {
    return open.call(this, nodes.find(({ id }) => id === balancer.nodeId)?.address ?? '');
  });
  // The client's endpoints now belong to the balancer, so no node may advertise them.
  const verifyHello = Reflect.get(Connections.prototype, 'verifyHello');
  vi.spyOn(Connections.prototype, 'verifyHello').mockImplementation(function (this: Connections, to, hello, seen) {
    return verifyHello.call(this, to, Object.assign(hello, { members: [] }), seen);
  });
  const service = cluster.client();
  await service.get('a');
  service.on('disconnected', () => balancer.disconnectCount++);
  const cutOff = (nextNodeId = cluster.leader ?? ''): void => {
    balancer.nodeId = nextNodeId;
    cluster.partition(
      [follower],
      cluster.nodes.filter((name) => name !== follower),
    );
  };
  return { writer, service, balancer, cutOff };
}

/** Each starts to wait, and returns the action that must lead to `done` once the node is cut off. */
const waiters: Record<string, (service: Kvorum, writer: Kvorum, done: () => void) => Promise<() => Promise<unknown>>> =
  {
    'a watch': async (service, writer, done) => {
      const watch = service.watch({ prefix: 'a', current: true });
      await watch.next();
      void watch.next().then(done, () => undefined);
      return () => writer.put('a', '1');
    },
    'a waiter for a lock': async (service, writer, done) => {
      const held = await writer.lock('job');
      void service.lock('job', { ttlMs: 600_000 }).then(done, () => undefined);
      return () => held.release();
    },
    'a worker': async (service, writer, done) => {
      await task(service, 'jobs/', { input: z.number() }).work(done).started;
      return () => task(writer, 'jobs/', { input: z.number() }).start(1);
    },
    'a backup': (service, _writer, done) => Promise.resolve(() => service.backup({ timeoutMs: 15_000 }).then(done)),
  };

test.each(Object.entries(waiters))('%s leaves a node that is cut off', async (_name, begin) => {
  await using cluster = await testCluster();
  const { service, writer, cutOff } = await behindBalancer(cluster);
  let isDone = false;
  const act = await begin(service, writer, () => void (isDone = true));
  await cluster.advance(1_000);
  cutOff();
  await act();
  expect(await cluster.waitFor(() => isDone, { timeoutMs: 15_000 })).toBe(true);
});

test('a backup that has begun is not interrupted for a stalled watch', async () => {
  await using cluster = await testCluster();
  const { service, writer, balancer, cutOff } = await behindBalancer(cluster);
  // The backup must exceed its flow-control window, even if it is compressed.
  for (let at = 0; at < 7; at++) await writer.put(`large/${at}`, randomBytes(1_000_000));
  const view = await service.live({ prefix: 'a' });
  const backup = await service.backup({ verify: false });
  cutOff();
  await cluster.advance(10_000);
  expect([view.status.state, balancer.disconnectCount]).toEqual(['stalled', 0]);
  backup.close();
  await cluster.waitFor(() => view.status.state === 'live');
});

test('reconnects back off while they do not help, and end with the last stream', async () => {
  await using cluster = await testCluster();
  const { service, balancer, cutOff } = await behindBalancer(cluster);
  const view = await service.live({ prefix: 'a' });
  cutOff(balancer.nodeId);
  await cluster.advance(90_000);
  expect(balancer.disconnectCount).toBeGreaterThan(4);
  expect(balancer.disconnectCount).toBeLessThan(16);
  view.close();
  await cluster.advance(3_000);
  balancer.disconnectCount = 0;
  await cluster.advance(20_000);
  expect(balancer.disconnectCount).toBe(0);
});
