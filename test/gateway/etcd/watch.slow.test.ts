// etcd's Watch service on a follower, in virtual time.

import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { KvorumError } from '../../../src/base/errors.js';
import { testCluster, type TestCluster } from '../../../src/testing/cluster/test-cluster.js';
import { decodePeerFrames } from '../../../src/wire/peers/codec.js';
import { followerOf } from '../backends.js';
import { EtcdNode, pairs, untilVirtual, type Given, type Received, type TestStream } from './harness.js';

type Create = NonNullable<Given<'Watch.Watch'>['create_request']>;
type Stream = TestStream<'Watch.Watch'>;

let cluster: TestCluster;
let node: EtcdNode;
let leader: EtcdNode;
const streams: Stream[] = [];

beforeAll(async () => {
  cluster = await testCluster({ seed: 3 });
  node = new EtcdNode(cluster, followerOf(cluster), { progressMs: 500 });
  leader = new EtcdNode(cluster, cluster.leader);
  await node.put('first');
});
afterAll(() => cluster.close());

function watch(...requests: Create[]): Stream {
  for (const earlier of streams.splice(0)) earlier.cancel();
  const stream = node.open('Watch.Watch').send(...requests.map((create_request) => ({ create_request })));
  streams.push(stream);
  return stream;
}

const eventsOf = (responses: readonly Received<'Watch.Watch'>[]) => responses.flatMap(({ events }) => events);
const putAll = (prefix: string, count: number, size: number) =>
  leader.call('KV.Txn', {
    success: Array.from({ length: count }, (_, at) => ({
      request_put: { key: `${prefix}/${at}`, value: Buffer.alloc(size) },
    })),
  });

async function takeEvents(stream: Stream, count: number): Promise<Received<'Watch.Watch'>[]> {
  await untilVirtual(cluster, () => eventsOf(stream.responses).length >= count);
  return stream.responses.splice(0);
}

async function expectSilence(stream: Stream, ms = 200): Promise<void> {
  const endMs = cluster.now + ms;
  await untilVirtual(cluster, () => cluster.now >= endMs);
  expect([stream.responses, stream.status]).toEqual([[], undefined]);
}

describe('creating and cancelling', () => {
  test('requests are answered in order, with ids from 0 unless chosen, and invalid ones are refused', async () => {
    const stream = watch(
      { key: 'a' },
      { key: 'a', watch_id: 1n, start_revision: 1 },
      { key: 'b', range_end: 'a' },
      { key: 'a', watch_id: 1n },
      { key: 'a', start_revision: -1 },
      {},
    );
    expect((await stream.take(6)).map((one) => [one.watch_id, one.created, one.canceled, one.cancel_reason])).toEqual([
      [0n, true, false, ''],
      [1n, true, false, ''],
      [-1n, true, true, 'mvcc: watcher range is empty'],
      [-1n, true, true, 'mvcc: duplicate watch ID provided on the WatchStream'],
      [-1n, true, true, 'etcdserver: mvcc: required revision has been compacted'],
      [2n, true, false, ''],
    ]);
    stream.send({ cancel_request: { watch_id: 9n } }, { cancel_request: { watch_id: 0n } }).halfClose();
    expect(await stream.take(1)).toMatchObject([{ watch_id: 0n, canceled: true }]);
    await node.put('a');
    expect(await stream.take(1)).toMatchObject([{ watch_id: 1n, events: [{ kv: { key: 'a' } }] }]);
    await expectSilence(stream);
  });

  test('a watch from now gets no write that completed before it, also on a node that lags', async () => {
    const before = await leader.put('now', 'before');
    const stream = watch({ key: 'now' });
    expect(await stream.take(1)).toMatchObject([{ created: true, header: { revision: before } }]);
    await leader.put('now', 'after');
    expect(pairs(eventsOf(await stream.take(1)).map(({ kv }) => kv))).toEqual(['now=after']);
  });

  test('create requests share read barriers, within a stream and between streams', async () => {
    const { networkHandler } =
      cluster.machines.find(({ name }) => name === cluster.leader)?.node ?? expect.unreachable();
    const toLeader = vi.spyOn(networkHandler, 'onMessage');
    const requests = Array.from({ length: 100 }, () => ({ create_request: { key: 'shared' } }));
    const opened = [1, 2, 3, 4].map(() => node.open('Watch.Watch').send(...requests));
    streams.push(...opened);
    for (const stream of opened)
      expect((await stream.take(100)).map(({ watch_id }) => Number(watch_id))).toEqual([...requests.keys()]);
    const frames = toLeader.mock.calls.flatMap(([, message]) => decodePeerFrames(message));
    toLeader.mockRestore();
    // The streams need two rounds. The watch hub may run one of its own.
    expect(frames.filter((frame) => frame.kind === 'raft' && frame.message.kind === 'readIndex').length).toBeOneOf([
      2, 3,
    ]);
  });

  test('a create request never relies on a read barrier that began before it arrived', async () => {
    const barrier = vi.spyOn(node.backend, 'awaitReadBarrier');
    const stream = watch({ key: 'late' });
    await stream.take(1);
    let pass: (() => void) | undefined;
    barrier.mockImplementationOnce(() => new Promise((resolve) => (pass = resolve)));
    stream.send({ create_request: { key: 'late' } });
    await expectSilence(stream, 20);
    pass?.();
    await stream.take(1);
    expect(barrier).toHaveBeenCalledTimes(2);
    barrier.mockRestore();
  });

  test('all streams together create a limited number of watches per tick, and take turns', async () => {
    // Virtual time runs several ticks before promises settle, so this test runs the ticks itself.
    const ticks: (() => void)[] = [];
    const deferred = vi.spyOn(node.backend.env.timers, 'defer').mockImplementation((tick) => void ticks.push(tick));
    const barrier = vi.spyOn(node.backend, 'awaitReadBarrier').mockResolvedValue();
    const opened = vi.spyOn(node.backend, 'watch');
    const requests = Array.from({ length: 3 }, () => ({ create_request: { key: 'crowd' } }));
    const crowd = Array.from({ length: 300 }, () => node.open('Watch.Watch').send(...requests));
    const totals: number[] = [];
    do {
      for (const tick of ticks.splice(0)) tick();
      await new Promise((resolve) => setImmediate(resolve));
      totals.push(opened.mock.calls.length);
    } while (ticks.length > 0);
    const transports = opened.mock.calls.map(([, , , reader]) => reader.transport);
    for (const spy of [opened, barrier, deferred]) spy.mockRestore();
    for (const stream of crowd) stream.cancel();
    expect(totals.slice(0, 4)).toEqual([256, 512, 768, 900]);
    expect(new Set(transports.slice(0, 512)).size).toBe(300);
  });

  test('a watch from the future gets nothing below its start revision', async () => {
    const revision = await node.put('later');
    const stream = watch({ key: 'later', start_revision: revision + 3 });
    expect(await stream.take(1)).toMatchObject([{ header: { revision } }]);
    for (const value of '123') await leader.put('later', value);
    expect(pairs(eventsOf(await stream.take(1)).map(({ kv }) => kv))).toEqual(['later=3']);
  });

  test('a watch can start at the compacted revision, and is cancelled below it', async () => {
    await node.put('gone', 'old');
    const revision = (await node.call('KV.DeleteRange', { key: 'gone' })).header?.revision ?? 0;
    await node.call('KV.Compact', { revision });
    expect(await watch({ key: 'gone', start_revision: revision - 1 }).take(2)).toMatchObject([
      { created: true, canceled: false },
      { canceled: true, compact_revision: revision, header: { revision: revision - 2 } },
    ]);
    const [event] = eventsOf(await watch({ key: 'gone', start_revision: revision, prev_kv: true }).take(2));
    expect(event).toMatchObject({
      type: 'DELETE',
      kv: { key: 'gone', mod_revision: revision, create_revision: 0, version: 0 },
    });
    expect(event?.prev_kv).toBeUndefined();
  });

  test('only the events of the compacted revision lack prev_kv', async () => {
    await node.put('kept', '1');
    const revision = await node.put('kept', '2');
    await node.put('kept', '3');
    const previous = async (): Promise<string[]> => {
      const stream = watch({ key: 'kept', start_revision: revision, prev_kv: true });
      await untilVirtual(cluster, () => eventsOf(stream.responses).length === 2);
      return pairs(eventsOf(stream.responses).flatMap(({ prev_kv }) => prev_kv ?? []));
    };
    expect(await previous()).toEqual(['kept=1', 'kept=2']);
    await node.call('KV.Compact', { revision });
    expect(await previous()).toEqual(['kept=2']);
  });
});

describe('events', () => {
  test('no header names a revision beyond what the watch has delivered', async () => {
    const revision = await node.put('header');
    await node.put('unrelated', 'v', { prev_kv: true });
    const responses = await watch({ key: 'header', start_revision: revision }).take(2);
    expect(responses.map(({ header }) => header?.revision)).toEqual([revision - 1, revision]);
  });

  test('filters drop puts, deletes or both', async () => {
    const stream = watch(
      { key: 'f', filters: ['NOPUT'] },
      { key: 'f', filters: ['NODELETE'] },
      { key: 'f', filters: ['NOPUT', 'NODELETE'] },
    );
    await stream.take(3);
    await node.put('f');
    await node.call('KV.DeleteRange', { key: 'f' });
    const types = (await stream.take(2)).map(
      ({ watch_id, events }) => `${watch_id} ${events.map(({ type }) => type).join()}`,
    );
    expect(types.sort()).toEqual(['0 DELETE', '1 PUT']);
    await expectSilence(stream);
  });

  test('a response holds whole revisions, and nothing comes between its fragments', async () => {
    await putAll('big', 9, 100_000);
    const all = { key: 'big/', range_end: 'big0', prev_kv: true };
    const stream = watch(all, { ...all, fragment: true }, all);
    await stream.take(3);
    await putAll('big', 9, 100_000);
    const shapes = (await takeEvents(stream, 27)).map(
      ({ watch_id, events, fragment }) => `${watch_id}:${events.length}${fragment ? '+' : ''}`,
    );
    expect(shapes.toSorted()).toEqual(['0:9', '1:2', '1:7+', '2:9']);
    expect(shapes.join()).toContain('1:7+,1:2');
    expect(stream.call.reservedMemoryBytes).toBe(0);
  });

  test('busy watches get several revisions in a response, and a quiet one is not held up by them', async () => {
    const busy = leader
      .open('Watch.Watch')
      .send(...Array.from({ length: 60 }, () => ({ create_request: { key: 'busy' } })));
    const quiet = leader.open('Watch.Watch').send({ create_request: { key: 'idle' } });
    streams.push(busy, quiet);
    await Promise.all([busy.take(60), quiet.take(1)]);
    const revisions = [await leader.put('busy'), await leader.put('busy'), await leader.put('busy')];
    await leader.put('idle');
    await quiet.take(1);
    expect(busy.responses.length).toBe(60);
    const last = (await takeEvents(busy, 180)).filter(({ watch_id }) => watch_id === 59n);
    expect(last.map(({ header, events }) => [header?.revision, events.map(({ kv }) => kv?.mod_revision)])).toEqual([
      [revisions[0], revisions.slice(0, 1)],
      [revisions[2], revisions.slice(1)],
    ]);
  });

  test('the watches of a stream that is not read get nothing, and then share their events', async () => {
    const stream = watch(...Array.from({ length: 20 }, () => ({ key: 'many' })));
    await stream.take(20);
    stream.setWritable(false);
    await leader.put('many', Buffer.alloc(100_000));
    await expectSilence(stream);
    stream.setWritable(true);
    expect(new Set((await takeEvents(stream, 20)).map(({ watch_id }) => watch_id)).size).toBe(20);
    expect(stream.shared.size).toBe(1);
  });

  test('a stream that stops reading within a large revision does not hold up other streams', async () => {
    const all = { key: 'held/', range_end: 'held0' };
    const stalled = watch(all);
    const other = node.open('Watch.Watch').send({ create_request: all });
    streams.push(other);
    await Promise.all([stalled.take(1), other.take(1)]);
    // It stops once it has the permit to assemble, which it takes with the first part.
    let heldBytes = 0;
    Object.defineProperty(stalled.call, 'reservedMemoryBytes', {
      get: () => heldBytes,
      set: (bytes: number) => {
        if ((heldBytes = bytes) > 0) queueMicrotask(() => stalled.setWritable(false));
      },
    });
    await putAll('held', 6, 200_000);
    expect(eventsOf(await takeEvents(other, 6)).length).toBe(6);
  });

  test('a stream that is not read gets no more than its credit, and later everything once and in order', async () => {
    const stream = watch({ key: 'slow' });
    await stream.take(1);
    stream.setWritable(false);
    const revisions: number[] = [];
    for (let count = 0; count < 24; count++) revisions.push(await leader.put('slow', Buffer.alloc(20_000)));
    expect(eventsOf(stream.responses).length).toBeLessThan(5);
    stream.setWritable(true);
    expect(eventsOf(await takeEvents(stream, 24)).map(({ kv }) => kv?.mod_revision)).toEqual(revisions);
  });
});

describe('progress', () => {
  test('a progress request is answered at once with the latest revision', async () => {
    const stream = watch({ key: 'quiet' }, { key: 'calm' });
    await stream.take(2);
    const revision = await node.put('elsewhere');
    const startMs = cluster.now;
    expect(await stream.send({ progress_request: {} }).take(1)).toMatchObject([
      { watch_id: -1n, header: { revision } },
    ]);
    expect(cluster.now - startMs).toBeLessThan(200);
  });

  test('a progress response never overtakes the events of a watch that is catching up', async () => {
    const stream = watch({ key: 'quiet' }, { key: 'behind' });
    await stream.take(2);
    stream.setWritable(false);
    const start = await leader.put('behind', Buffer.alloc(20_000));
    for (let count = 0; count < 7; count++) await leader.put('behind', Buffer.alloc(20_000));
    await node.call('KV.Range', { key: 'quiet' });
    stream.send({ progress_request: {} }).setWritable(true);
    await untilVirtual(cluster, () => stream.responses.some(({ watch_id }) => watch_id === -1n));
    const at = stream.responses.findIndex(({ watch_id }) => watch_id === -1n);
    expect([eventsOf(stream.responses.slice(0, at)).length, stream.responses[at]?.header?.revision]).toEqual([
      8,
      start + 7,
    ]);
  });

  test('a progress request waits until every watch has reached its start revision', async () => {
    const revision = await node.put('elsewhere');
    const stream = watch({ key: 'quiet', start_revision: revision + 1, progress_notify: true }).send({
      progress_request: {},
    });
    await stream.take(1);
    await expectSilence(stream, 700);
    await leader.put('elsewhere');
    const responses = await stream.take(2);
    expect(responses.map(({ watch_id, header }) => `${watch_id} ${header?.revision}`).sort()).toEqual([
      `-1 ${revision + 1}`,
      `0 ${revision + 1}`,
    ]);
  });

  test('progress_notify reports after each interval of silence', async () => {
    const stream = watch({ key: 'quiet' }, { key: 'quiet', progress_notify: true });
    await stream.take(2);
    const revision = await node.put('elsewhere');
    await expectSilence(stream, 300);
    const notification = { watch_id: 1n, header: { revision }, events: [] };
    expect(await stream.take(2)).toMatchObject([notification, notification]);
  });
});

describe('failures', () => {
  test('a stopping node ends its streams', async () => {
    const stopping = new EtcdNode(cluster, cluster.leader);
    const stream = stopping.open('Watch.Watch');
    stopping.server.close();
    expect(await stream.ended()).toBe('14 etcdserver: server stopped');
  });

  test.each([
    ['TIMEOUT', 'no leader'],
    ['UNAVAILABLE', 'request timed out'],
  ] as const)('with hasleader, a read barrier that fails with %s ends the stream with "%s"', async (code, text) => {
    const barrier = vi.spyOn(node.backend, 'awaitReadBarrier').mockRejectedValueOnce(new KvorumError(code, 'failed'));
    const stream = node.open('Watch.Watch', { requiresLeader: true }).send({ create_request: { key: 'a' } });
    expect(await stream.ended()).toBe(`14 etcdserver: ${text}`);
    barrier.mockRestore();
  });

  test('an isolated node ends its streams, with "no leader" only for hasleader', async () => {
    const request = { create_request: { key: 'a' } };
    const both = [false, true].map((requiresLeader) => node.open('Watch.Watch', { requiresLeader }).send(request));
    for (const stream of both) await stream.take(1);
    const name = followerOf(cluster);
    cluster.partition(
      [name],
      cluster.nodes.filter((other) => other !== name),
    );
    both.push(node.open('Watch.Watch').send(request));
    const statuses = [];
    for (const stream of both) statuses.push(await stream.ended());
    expect(statuses).toEqual([
      '14 etcdserver: server stopped',
      '14 etcdserver: no leader',
      '14 etcdserver: request timed out',
    ]);
  });
});
