// The backend on a test cluster: commands, queries and watches through any node, also across failures.

import { afterEach, describe, expect, test } from 'vitest';
import type { KvorumError } from '../../src/base/errors.js';
import { inspectionMethod, readClusterUsage } from '../../src/client/internal.js';
import type { Backend, BackendCallOptions, Command, WatchEvent, WatchRequest } from '../../src/gateway/backend.js';
import { engineIdleMs, enginesMax } from '../../src/gateway/engine-pool.js';
import { anonymousPrincipal } from '../../src/server/api/caller.js';
import { testCluster, type TestCluster } from '../../src/testing/cluster/test-cluster.js';
import { subRevisionMax } from '../../src/wire/limits.js';
import { backendOf, followerOf } from './backends.js';

const call: BackendCallOptions = { principal: anonymousPrincipal };
const user = (name: string): BackendCallOptions => ({ principal: { name: `kvorum://test/user/${name}` } });
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const put = (key: string, value = bytes('v')) => ({ kind: 'write', operation: { kind: 'put', key, value } }) as const;
const increment = (backend: Backend, key: string, timeoutMs = 10_000) =>
  backend.withClient(anonymousPrincipal, (kv) => kv.increment(key, 1, { timeoutMs }));
const failure = (promise: Promise<unknown>): Promise<KvorumError> =>
  promise.then(
    () => Promise.reject(new Error('the call succeeded')),
    (error: KvorumError) => error,
  );

let cluster: TestCluster;
afterEach(() => cluster.close());

async function start(seed = 1): Promise<{ leader: string; follower: string; backend: ReturnType<typeof backendOf> }> {
  cluster = await testCluster({ seed });
  const follower = followerOf(cluster);
  return { leader: cluster.leader ?? '', follower, backend: backendOf(cluster, follower) };
}

test('a lent client opens no stream, which would outlive its token', async () => {
  const { backend } = await start();
  const change = backend.withClient(anonymousPrincipal, (kv) => kv.watch({ prefix: 'a' }).next());
  expect((await failure(change)).message).toContain('a client of the gateway cannot open streams');
});

describe('the read barrier', () => {
  const isolate = (node: string): void =>
    cluster.partition(
      [node],
      cluster.nodes.filter((other) => other !== node),
    );

  test('passes once the node has applied the writes that it missed', async () => {
    const { leader, follower, backend } = await start();
    isolate(follower);
    const { revision } = await backendOf(cluster, leader).execute(put('a'), call);
    cluster.heal();
    expect(backend.cluster()?.revision).toBeLessThan(revision);
    await backend.awaitReadBarrier(7_000);
    expect(backend.cluster()?.revision).toBe(revision);
  });

  test('gives each caller its own timeout', async () => {
    const { follower, backend } = await start();
    isolate(follower);
    const patient = backend.awaitReadBarrier(60_000);
    expect((await failure(backend.awaitReadBarrier(7_000))).code).toBe('TIMEOUT');
    cluster.heal();
    await patient;
  });

  test('fails with UNAVAILABLE when the node stops, and afterwards', async () => {
    const { follower, backend } = await start();
    isolate(follower);
    const waits = [1, 2].map(() => failure(backend.awaitReadBarrier(60_000)));
    cluster.machines.find(({ name }) => name === follower)?.node?.stop(() => undefined);
    waits.push(failure(backend.awaitReadBarrier(60_000)));
    expect((await Promise.all(waits)).map(({ code }) => code)).toEqual(Array(3).fill('UNAVAILABLE'));
  });
});

describe('commands', () => {
  test('every node accepts a write, and every node reads it', async () => {
    await start();
    for (const writer of cluster.nodes) {
      const { revision } = await backendOf(cluster, writer).execute(put('a', bytes(writer)), call);
      for (const reader of cluster.nodes) {
        const { record } = await backendOf(cluster, reader).query({ kind: 'get', key: 'a' }, call);
        expect([record?.modRevision, new TextDecoder().decode(record?.value)]).toEqual([revision, writer]);
      }
    }
  });

  test('a follower opens a session in a cluster that has been idle for minutes', async () => {
    const { backend } = await start();
    await cluster.advance(70_000);
    expect(await backend.execute(put('a'), call)).toMatchObject({ code: 'OK' });
  });

  test('a write whose response is lost with the leader is applied once', async () => {
    const { leader, follower, backend } = await start();
    await increment(backend, 'n');
    await backend.readIndex(call);
    const { revision = 0 } = cluster.status(leader);
    const pending = increment(backend, 'n');
    await cluster.waitFor(() => cluster.status(leader).revision === revision + 1);
    cluster.crash(leader);
    expect((await pending).value).toBe(2);
    await backend.readIndex(call);
    expect(cluster.status(follower).revision).toBe(revision + 1);
  });

  test('a relayed write that gets no response has the outcome unknown', async () => {
    const { leader, follower, backend } = await start();
    await backend.execute(put('first'), call);
    cluster.cut(leader, follower);
    const error = await failure(backend.execute(put('a'), call));
    expect(error.outcome).toBe('unknown');
    expect((await backendOf(cluster, leader).query({ kind: 'get', key: 'a' }, call)).record?.version).toBe(1);
  });

  test('a write on a node without a leader has the outcome none', async () => {
    const { follower, backend } = await start();
    cluster.partition(
      [follower],
      cluster.nodes.filter((name) => name !== follower),
    );
    await cluster.waitFor(() => cluster.status(follower).leader === undefined);
    const error = await failure(backend.execute(put('a'), { ...call, timeoutMs: 500 }));
    expect(error).toMatchObject({ code: 'UNAVAILABLE', outcome: 'none' });
  });

  test('a relayed write acts as its own principal', async () => {
    const { leader, backend } = await start();
    const leaseId = await backend.withClient(user('ada').principal, (kv) => kv.grantLease({ ttlMs: 60_000 }));
    const revoke: Command = { kind: 'write', operation: { kind: 'revokeLease', leaseId } };
    expect(await failure(backend.execute(revoke, user('bob')))).toMatchObject({ code: 'DENIED' });
    expect(await failure(backendOf(cluster, leader).execute(revoke, user('bob')))).toMatchObject({
      code: 'DENIED',
    });
    expect(await backendOf(cluster, leader).execute(revoke, user('ada'))).toMatchObject({ code: 'OK' });
  });

  test('an anonymous lease that was granted through a follower has no owner', async () => {
    const { backend } = await start();
    const leaseId = await backend.withClient({ ...anonymousPrincipal }, (kv) => kv.grantLease({ ttlMs: 60_000 }));
    expect(await cluster.client().revokeLease(leaseId)).toBe(0);
  });

  test('invalid first writes do not use up the sessions of a principal', async () => {
    const { backend } = await start();
    await cluster.client().put('text', 'not a number');
    for (let i = 0; i < 20; i++)
      expect(await failure(increment(backend, 'text', 1_000))).toMatchObject({ code: 'INVALID_ARGUMENT' });
  });

  test('first writes that name a compacted revision do not use up the sessions either', async () => {
    const { backend } = await start();
    const kv = cluster.client();
    await kv.put('a', '1');
    await kv.compact((await kv.put('a', '2')).revision);
    const success = [{ kind: 'readable', revision: 1 }, put('a').operation] as const;
    const operation = { kind: 'transaction', compare: [], success, failure: [] } as const;
    for (let i = 0; i < 20; i++) {
      const pending = backend.execute({ kind: 'transaction', operation }, { ...call, timeoutMs: 1_000 });
      expect(await failure(pending)).toMatchObject({ code: 'COMPACTED' });
    }
  });

  test('a principal holds at most 64 MiB of pending writes, without affecting another', async () => {
    const { backend } = await start();
    const aborter = new AbortController();
    const large = put('a', new Uint8Array(1_048_575));
    const held = Array.from({ length: 64 }, () => failure(backend.execute(large, { ...call, signal: aborter.signal })));
    const rejected = failure(backend.execute(put('b'), call));
    const other = backend.execute(put('c'), user('ada'));
    aborter.abort();
    expect(await rejected).toMatchObject({ code: 'OVERLOADED', outcome: 'none' });
    expect(new Set((await Promise.all(held)).map(({ code }) => code))).toEqual(new Set(['ABORTED']));
    expect(await other).toMatchObject({ code: 'OK' });
  });

  test('the usage counts a relayed write once, and a write that the engine sheds as a refusal', async () => {
    const { backend } = await start();
    await backend.execute(put('a'), call);
    const options = { windowMs: 1_000, limit: 5 };
    const measuring = cluster.client({ name: 'operator' })[inspectionMethod]();
    const usage = readClusterUsage(measuring, options);
    await cluster.advance(200);
    const from = (address: string) => ({
      principal: { ...anonymousPrincipal, connection: { address, isLocal: false } },
    });
    await backend.execute(put('a'), from('10.0.0.1'));
    const aborter = new AbortController();
    const large = put('a', new Uint8Array(1_048_575));
    const flooder = { ...from('10.0.0.2'), signal: aborter.signal };
    const flood = Array.from({ length: 65 }, () => failure(backend.execute(large, flooder)));
    aborter.abort();
    await Promise.all(flood);
    const { callers } = await usage;
    const rowOf = (address: string) => callers.find(({ name }) => name === address);
    expect(rowOf('10.0.0.1')).toMatchObject({ writes: 1, refusals: 0 });
    expect(rowOf('10.0.0.2')).toMatchObject({ refusals: 1 });
  });

  test('malformed requests fail alone', async () => {
    const { backend } = await start();
    const range = { kind: 'range', start: '', end: undefined, reverse: false, keysOnly: false } as const;
    const errors = await Promise.all(
      [
        backend.execute(put(''), call),
        backend.execute(put('k'.repeat(70_000)), call),
        backend.execute({ kind: 'write', operation: { kind: 'closeSession' } }, call),
        backend.execute(put('a'), { ...call, timeoutMs: NaN }),
        backend.query({ ...range, limit: 0 }, call),
        backend.query({ kind: 'get', key: 'a', revision: -1 }, call),
      ].map(failure),
    );
    for (const { code } of errors) expect(['INVALID_ARGUMENT', 'TOO_LARGE']).toContain(code);
    expect(await backend.execute(put('a'), call)).toMatchObject({ code: 'OK' });
  });

  test('engines are limited in number, and closed when idle', async () => {
    cluster = await testCluster({ nodes: 1 });
    const backend = backendOf(cluster, 'n1');
    const touch = (i: number) => backend.withClient(user(`u${i}`).principal, () => Promise.resolve());
    await Promise.all(Array.from({ length: enginesMax }, (_, i) => touch(i)));
    expect(await failure(touch(enginesMax))).toMatchObject({ code: 'OVERLOADED', outcome: 'none' });
    await cluster.advance(engineIdleMs + 1);
    await touch(enginesMax);
    expect(backend.engineCount).toBe(enginesMax);
    await cluster.advance(engineIdleMs);
    expect(backend.engineCount).toBe(1);
  });
});

describe('queries', () => {
  test('a query waits out an election', async () => {
    const { leader, backend } = await start();
    await backend.execute(put('a'), call);
    cluster.kill(leader);
    expect((await backend.query({ kind: 'get', key: 'a' }, call)).record?.version).toBe(1);
  });

  test('without a quorum only a serializable query succeeds', async () => {
    const { follower, backend } = await start();
    for (const name of cluster.nodes) if (name !== follower) cluster.kill(name);
    const get = { kind: 'get', key: 'a' } as const;
    expect(await failure(backend.query(get, { ...call, timeoutMs: 700 }))).toMatchObject({
      code: 'UNAVAILABLE',
    });
    expect((await backend.query({ ...get, consistency: { kind: 'serializable' } }, call)).record).toBeUndefined();
    const aborter = new AbortController();
    const aborted = failure(backend.query(get, { ...call, signal: aborter.signal }));
    await cluster.advance(50);
    aborter.abort();
    expect(await aborted).toMatchObject({ code: 'ABORTED' });
  });

  test('a follower serves what only the leader knows', async () => {
    const { leader, follower, backend } = await start();
    const { revision } = await backend.execute(put('a'), call);
    await backend.waitForRevision(revision, call);
    expect(backend.cluster()).toMatchObject({ nodeId: follower, leaderId: leader, revision });
    const { members } = await backend.query({ kind: 'members' }, call);
    expect(members.filter(({ isLeader }) => isLeader).map(({ nodeId }) => nodeId)).toEqual([leader]);
    const status = await backend.withClient(anonymousPrincipal, (kv) => kv.status());
    expect([status.leader, status.nodes.map(({ reachable }) => reachable)]).toEqual([leader, [true, true, true]]);
  });
});

describe('watches', () => {
  const everything: WatchRequest = {
    ranges: [{ start: '', end: undefined }],
    from: 'place',
    revision: 0,
    sub: subRevisionMax,
    only: 'all',
    keysOnly: false,
    previous: false,
    resync: false,
  };
  const keysOf = (events: readonly WatchEvent[]): string[] =>
    events.flatMap((event) => (event.kind === 'changes' ? event.changes.map(({ key }) => key) : []));

  test('a watch pauses without credit, then catches up, and ends when its node stops', async () => {
    const { backend } = await start();
    const events: WatchEvent[] = [];
    let [heldBytes, isReading] = [0, false];
    let end: KvorumError | undefined;
    const watch = backend.watch(everything, anonymousPrincipal, 1, {
      onEvents: (next, size) => {
        events.push(...next);
        if (isReading) watch.returnCredit(size);
        else heldBytes += size;
      },
      onEnd: (error) => (end = error),
    });
    await cluster.waitFor(() => heldBytes > 0);
    for (const key of ['a', 'b', 'c']) await backend.execute(put(key), call);
    await backend.readIndex(call);
    expect(keysOf(events)).toEqual([]);
    isReading = true;
    watch.returnCredit(heldBytes);
    await cluster.waitFor(() => keysOf(events).length === 3);
    expect(keysOf(events)).toEqual(['a', 'b', 'c']);
    backend.close();
    expect(end).toMatchObject({ code: 'UNAVAILABLE' });
    expect(await failure(backend.execute(put('d'), call))).toMatchObject({
      code: 'UNAVAILABLE',
      outcome: 'none',
    });
  });
});
