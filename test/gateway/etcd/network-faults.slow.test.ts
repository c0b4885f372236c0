// Keep-alive streams on a node that loses its leader, and quiet watches of the JSON gateway, in virtual time.

import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { JsonGateway } from '../../../src/gateway/etcd/json/gateway.js';
import { testCluster, type TestCluster } from '../../../src/testing/cluster/test-cluster.js';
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

const sendTcpProbe = vi.fn();

/** Returns the HTTP chunks of a JSON watch that is quiet for a while, and then gets a change. */
async function watchQuietly(
  setting: ConstructorParameters<typeof JsonGateway>[2],
  userAgent: string,
  start_revision = 0,
  quietMs = 31_000,
) {
  const abort = new AbortController();
  sendTcpProbe.mockClear();
  const { stream } = await new JsonGateway(node.server, node.backend, setting).handle({
    method: 'POST',
    path: '/v3/watch',
    query: '',
    headers: { 'user-agent': userAgent },
    isSecure: false,
    identity: undefined,
    remote: { address: '127.0.0.1', isLocal: true },
    signal: abort.signal,
    admit: () => undefined,
    sendTcpProbe,
    readBodyBytes: () =>
      Promise.resolve(Buffer.from(JSON.stringify({ create_request: { key: btoa('a'), start_revision } }))),
  });
  await cluster.advance(quietMs);
  await node.put('a');
  await cluster.advance(1_000);
  abort.abort();
  const chunks: string[] = [];
  for await (const parts of stream as AsyncIterable<Uint8Array[]>) {
    chunks.push(Buffer.concat(parts).toString());
    if (chunks.at(-1)?.includes('"events"')) break;
  }
  expect(chunks.at(-1)).toContain('"events"');
  return chunks;
}

test.each([
  ['auto', 'lua-resty-http/0.17', [' ', ' ']],
  ['space', 'python-requests/2.28', [' ', ' ']],
  ['none', 'python-requests/2.28', []],
  [undefined, 'python-requests/2.28', []],
  [undefined, 'lua-resty-http/0.17', []],
] as const)('with the setting %s, a quiet JSON watch of %s gets no message', async (setting, userAgent, heartbeats) => {
  const grpc = node.open('Watch.Watch').send({ create_request: { key: 'quiet' } });
  await grpc.take(1);
  expect((await watchQuietly(setting, userAgent)).slice(1, -1)).toEqual(heartbeats);
  expect(sendTcpProbe).toHaveBeenCalledTimes(heartbeats.length === 0 ? 1 : 0);
  expect(grpc.responses).toEqual([]);
});

test('four minutes hold fewer than the ten TCP probes at which Linux gives up, and no gap of 30 s', async () => {
  const timesMs: number[] = [];
  sendTcpProbe.mockImplementation(() => timesMs.push(node.backend.env.clock.nowMs()));
  await watchQuietly('none', 'curl/8', 0, 300_000);
  const [firstMs = 0, secondMs = Infinity] = timesMs;
  expect(timesMs.filter((timeMs) => timeMs <= firstMs + 240_000).length).toBeLessThan(10);
  expect(secondMs - firstMs).toBeLessThan(30_000);
});

test.each([
  ['auto', 'python-requests/2.28', 'now'],
  ['auto', 'Python/3.11 aiohttp/3.8.4', 'now'],
  ['auto', 'Mozilla/5.0 (compatible; U; AnyEvent-HTTP/2.25)', 'now'],
  ['progress', 'curl/8', 'the next revision'],
] as const)(
  'with the setting %s, a quiet JSON watch of %s from %s gets progress notifications',
  async (setting, userAgent, start) => {
    const revision = await node.put('other');
    const chunks = await watchQuietly(setting, userAgent, start === 'now' ? 0 : revision + 1);
    const progress = { header: expect.objectContaining({ revision: `${revision}` }) as unknown };
    const results = chunks.slice(0, -1).map((chunk) => (JSON.parse(chunk) as { result: unknown }).result);
    expect(results).toEqual([{ ...progress, created: true }, progress, progress]);
  },
);
