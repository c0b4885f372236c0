// The start of a graceful stop on a node with many endless calls, in virtual time.

import { afterEach, beforeEach, expect, test } from 'vitest';
import { watchRequestAfter } from '../../../src/gateway/http/watch-queue.js';
import { anonymousPrincipal } from '../../../src/server/api/caller.js';
import { testCluster, type TestCluster } from '../../../src/testing/cluster/test-cluster.js';
import { followerOf } from '../backends.js';
import { EtcdNode, untilVirtual } from './harness.js';

const callCount = 1_200;

let cluster: TestCluster;
let node: EtcdNode;

beforeEach(async () => {
  cluster = await testCluster({ seed: 5 });
  node = new EtcdNode(cluster, followerOf(cluster));
});
afterEach(() => cluster.close());

test('a stop ends the watches over several ticks', async () => {
  const request = watchRequestAfter([{ start: 'a', end: 'b' }], await node.put('a'));
  const codes: string[] = [];
  let deliveredCount = 0;
  for (let count = 0; count < callCount; count++) {
    node.backend.watch(request, anonymousPrincipal, 4_096, {
      onEvents: (events) => (deliveredCount += events.filter(({ kind }) => kind === 'changes').length),
      onEnd: ({ code }) => codes.push(code),
    });
  }
  await node.put('a');
  await untilVirtual(cluster, () => deliveredCount === callCount);
  node.backend.endWatches();
  expect(codes).toHaveLength(1_000);
  await untilVirtual(cluster, () => codes.length >= callCount);
  expect(codes).toEqual(Array(callCount).fill('UNAVAILABLE'));
});

test('a stop ends the endless streams over several ticks', async () => {
  const streams = Array.from({ length: callCount }, () => node.open('Health.Watch').send({ service: 'other' }));
  await untilVirtual(cluster, () => streams.every(({ responses }) => responses.length > 0));
  const countStopped = (): number => streams.filter(({ status }) => status === '14 etcdserver: server stopped').length;
  node.server.beginDrain();
  // Virtual time stands still meanwhile, so this only settles the promises.
  await new Promise((resolve) => setImmediate(resolve));
  expect(countStopped()).toBe(1_000);
  await untilVirtual(cluster, () => countStopped() === callCount);
});
