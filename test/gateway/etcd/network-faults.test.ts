// Keep-alive streams on a node that loses its leader, and quiet watches of the JSON gateway, in virtual time.

import { afterEach, beforeEach, expect, test } from 'vitest';
import { ChunkStream } from '../../../src/gateway/etcd/json/chunks.js';
import { fromJson } from '../../../src/gateway/etcd/proto/json.js';
import type { MethodRequest, MethodResponse } from '../../../src/gateway/etcd/proto/methods.js';
import { RequestQueue } from '../../../src/gateway/etcd/request-queue.js';
import { EtcdCall } from '../../../src/gateway/etcd/service.js';
import { anonymousPrincipal } from '../../../src/server/api/caller.js';
import { testCluster, type TestCluster } from '../../../src/sim/testing/test-cluster.js';
import { followerOf } from '../backends.js';
import { EtcdNode, testSettings, untilVirtual } from './harness.js';

const timedOut = '14 etcdserver: request timed out';
let cluster: TestCluster;
let follower: string;
let node: EtcdNode;

beforeEach(async () => {
  cluster = await testCluster({ seed: 4 });
  follower = followerOf(cluster);
  node = new EtcdNode(cluster, follower);
  await node.call('Lease.LeaseGrant', { TTL: 10, ID: 7n });
});
afterEach(() => cluster.close());

const keepAlive = (requiresLeader: boolean) => node.open('Lease.LeaseKeepAlive', { requiresLeader }).send({ ID: 7n });

function isolate(name = ''): void {
  const others = cluster.nodes.filter((other) => other !== name);
  cluster.partition([name], others);
}

test('after an election timeout without a leader, keep-alive streams with hasleader end with a retryable error', async () => {
  await cluster.advance(3_000);
  const [idle, waiting, plain] = [keepAlive(true), keepAlive(true), keepAlive(false)];
  for (const stream of [idle, waiting, plain]) await stream.take(1);
  isolate(follower);
  waiting.send({ ID: 7n });
  await untilVirtual(cluster, () => node.backend.cluster()?.leaderId === undefined);
  await cluster.advance(testSettings.electionTimeoutMs - 500);
  expect([idle.status, waiting.status]).toEqual([undefined, undefined]);
  await cluster.advance(1_000);
  expect([idle.status, waiting.status, plain.status]).toEqual([timedOut, timedOut, undefined]);

  const reopened = keepAlive(true);
  await cluster.advance(50);
  expect(reopened.status).toBe(timedOut);
});

test('an election ends neither a keep-alive stream nor a watch', async () => {
  const renewals = keepAlive(true);
  const watch = node.open('Watch.Watch', { requiresLeader: true }).send({ create_request: { key: 'a' } });
  await renewals.take(1);
  await watch.take(1);
  isolate(node.backend.cluster()?.leaderId);
  await cluster.advance(7_000);
  expect(await renewals.send({ ID: 7n }).take(1)).toMatchObject([{ TTL: 10 }]);
  await node.put('a');
  expect(await watch.take(1)).toMatchObject([{ events: [{ kv: { key: 'a' } }] }]);
});

test.each(['now', 'the next revision'])('a quiet JSON watch from %s gets progress notifications', async (start) => {
  const revision = await node.put('other');
  const request = { key: btoa('a'), start_revision: start === 'now' ? 0 : revision + 1 };
  const requests = new RequestQueue<MethodRequest<'Watch.Watch'>>();
  requests.push(fromJson('WatchRequest', { create_request: request }));
  const responses: MethodResponse<'Watch.Watch'>[] = [];
  const out = new ChunkStream<MethodResponse<'Watch.Watch'>>((response) => (responses.push(response), []));
  const call = new EtcdCall({ principal: anonymousPrincipal });
  const served = node.server.serveStream('Watch.Watch', requests, call, out);
  const grpc = node.open('Watch.Watch').send({ create_request: { key: 'a' } });
  await grpc.take(1);
  await cluster.advance(31_000);
  const progress = { watch_id: 0n, header: expect.objectContaining({ revision }) as unknown };
  expect(responses).toEqual([{ ...progress, created: true }, progress, progress]);
  expect(grpc.responses).toEqual([]);
  call.cancel();
  await served;
});
