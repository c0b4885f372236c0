// What ends the hold on the events of busy watches, in virtual time.

import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { PrincipalCaller } from '../../../src/gateway/local-callers.js';
import { testCluster, type TestCluster } from '../../../src/testing/cluster/test-cluster.js';
import type { StreamData, StreamEnd } from '../../../src/wire/clients/responses.js';
import { encodeWatchFrames } from '../../../src/wire/clients/watches.js';
import { EtcdNode, type TestStream } from './harness.js';

/** More than are delivered in one tick. */
const watchCount = 300;
/** Holds are prolonged to this, so that only an early release delivers events sooner. */
const holdMs = 1_000;

let cluster: TestCluster;
let node: EtcdNode;
let stream: TestStream<'Watch.Watch'>;
let heldRevision: number;
let heldAtMs: number;
/** Acts as the node, and sends a frame to the watch with the highest id. */
let sendToLastWatch: (frame: StreamData | StreamEnd) => void;

beforeEach(async () => {
  cluster = await testCluster({ seed: 3 });
  node = new EtcdNode(cluster, cluster.leader);
  const server = cluster.machines.find(({ name }) => name === cluster.leader)?.node;
  if (server === undefined) throw new Error('the cluster has no leader');
  const opened = vi.spyOn(server.localRequests, 'openStream');
  stream = node.open('Watch.Watch');
  await stream.send(...Array.from({ length: watchCount }, () => ({ create_request: { key: 'a' } }))).take(watchCount);
  const [caller, opening] = opened.mock.lastCall ?? [];
  sendToLastWatch = (frame) => (caller as PrincipalCaller).streamHandlers.get(opening?.requestId ?? 0)?.(frame);

  const { timers } = node.backend.env;
  const set = timers.set.bind(timers);
  vi.spyOn(timers, 'set').mockImplementation((delayMs, callback) => set(Math.max(delayMs, holdMs), callback));
  await node.put('a');
  await stream.take(watchCount);
  heldAtMs = cluster.now;
  heldRevision = await node.put('a');
  expect(stream.responses).toEqual([]);
});
afterEach(() => cluster.close());

function expectEarlyRelease(): void {
  expect(cluster.now - heldAtMs).toBeLessThan(holdMs);
}

test('a progress request releases held events', async () => {
  const responses = await stream.send({ progress_request: {} }).take(watchCount + 1);
  expect(responses.at(-1)).toMatchObject({ watch_id: -1n, header: { revision: heldRevision } });
  expectEarlyRelease();
});

test('no events are held while a progress request is pending', async () => {
  const fromFuture = { create_request: { key: 'b', start_revision: heldRevision + 100 } };
  await stream.send(fromFuture, { progress_request: {} }).take(watchCount + 1);
  await node.put('a');
  await stream.take(watchCount);
  expectEarlyRelease();
});

test('held events are released when the credit runs out', async () => {
  const revision = await node.put('a', Buffer.alloc(20_000));
  const last = (await stream.take(watchCount)).at(-1);
  expect(last?.events.map(({ kv }) => kv?.mod_revision)).toEqual([heldRevision, revision]);
  expectEarlyRelease();
});

test('held events are delivered before the end of their watch', async () => {
  sendToLastWatch({ kind: 'streamEnd', requestId: 1, code: 'DENIED', message: 'the grant was revoked' });
  expect(await stream.take(2)).toMatchObject([
    { events: [{ kv: { mod_revision: heldRevision } }], canceled: false },
    { header: { revision: heldRevision }, canceled: true },
  ]);
  expectEarlyRelease();
});

test('a stalled mark after held events ends the stream, and no header skips those events', async () => {
  const payload = encodeWatchFrames([{ kind: 'mark', revision: heldRevision, state: 'stalled' }]);
  sendToLastWatch({ kind: 'streamData', requestId: 1, sequence: 1, payload });
  expect(await stream.ended()).toBe('14 etcdserver: server stopped');
  for (const { events } of stream.responses) expect(events).toMatchObject([{ kv: { mod_revision: heldRevision } }]);
});
