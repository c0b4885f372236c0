// A graceful stop, as the clients of gRPC, the JSON gateway and the HTTP API see it. The nodes run in this process.

import { once } from 'node:events';
import { Agent, request as httpRequest, type ClientRequest, type IncomingMessage } from 'node:http';
import { connect as connectTcp } from 'node:net';
import { text as readText } from 'node:stream/consumers';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { parseClusterConfig, startServer, type RunningServer } from '../../src/embedded/index.js';
import { LevelStoreManager } from '../../src/storage/leveldb/stores.js';
import { defaultTransportLimits } from '../../src/transport/limits.js';
import { preface } from '../http2/peer.js';
import { freePorts } from '../ports.js';
import { until, waitTimeoutMs } from '../waiting.js';
import { describeStatus, GrpcClient } from '../e2e/grpc-client.js';
import { cleanUpAll, onCleanup, temporaryDirectory } from '../e2e/processes.js';

const { open } = LevelStoreManager.prototype;
const stopped = '14 etcdserver: server stopped';
const base64 = (key: string): string => Buffer.from(key).toString('base64');

beforeEach(() => setDrainTimeout(waitTimeoutMs));
afterEach(async () => {
  await cleanUpAll();
  vi.restoreAllMocks();
});

/** For the nodes that start afterwards. The real limit would make the tests depend on the machine's speed. */
function setDrainTimeout(timeoutMs: number): void {
  vi.spyOn(defaultTransportLimits, 'drainTimeoutMs', 'get').mockReturnValue(timeoutMs);
}

/** Returns a function for each member that starts it, and resolves when it is ready. */
async function planCluster(count: number): Promise<(() => Promise<RunningServer>)[]> {
  const members = (await freePorts(count)).map((port, at) => ({ id: `n${at + 1}`, address: `127.0.0.1:${port}` }));
  const cluster = parseClusterConfig({ members, wal: { segmentBytes: 1_048_576 } }, 'test');
  return members.map(({ id: nodeId, address }) => {
    const dataDirectory = temporaryDirectory();
    return async () => {
      const server = await startServer({ nodeId, cluster, dataDirectory, logLevel: 'error' });
      onCleanup(() => server.stop());
      await until(async () => (await send(address, 'GET', '/readyz')).status === 200, `${nodeId} to be ready`);
      return server;
    };
  });
}

async function startOne(): Promise<RunningServer> {
  const [start] = await planCluster(1);
  return start!();
}

function begin(address: string, method: string, path: string, agent: Agent | false = false): ClientRequest {
  const headers = method === 'POST' ? { 'content-type': 'application/json' } : {};
  return httpRequest(`http://${address}${path}`, { method, agent, headers });
}

async function responseTo(request: ClientRequest): Promise<IncomingMessage> {
  return ((await once(request, 'response')) as [IncomingMessage])[0];
}

async function send(address: string, method: string, path: string, body?: unknown, agent?: Agent) {
  const response = await responseTo(begin(address, method, path, agent).end(JSON.stringify(body)));
  return { status: response.statusCode, connection: response.headers.connection, body: await readText(response) };
}

function untilRefused(address: string): Promise<unknown> {
  const isRefused = async (): Promise<boolean> => {
    const socket = connectTcp(Number(address.split(':')[1]), '127.0.0.1');
    const error: unknown = await once(socket, 'connect').catch((failure: unknown) => failure);
    socket.destroy();
    return (error as NodeJS.ErrnoException).code === 'ECONNREFUSED';
  };
  return until(isRefused, 'the port to close');
}

/** Writes more than the buffers of a loopback connection hold. */
async function fill(client: GrpcClient): Promise<number> {
  const keyCount = 16;
  for (let at = 0; at < keyCount; at++) await client.call('KV.Put', { key: `big/${at}`, value: Buffer.alloc(1e6) });
  return keyCount;
}

/** An HTTP client that goes to the next node only if its connection is refused. */
function httpWriter(
  addresses: readonly string[],
  first: number,
  toRequest: (key: string) => [string, string, unknown],
) {
  const agent = new Agent({ keepAlive: true });
  onCleanup(() => agent.destroy());
  return async (key: string): Promise<void> => {
    for (let at = first; ; at++) {
      const response = await send(addresses[at % addresses.length]!, ...toRequest(key), agent).catch(
        (error: NodeJS.ErrnoException) => (error.code === 'ECONNREFUSED' ? undefined : Promise.reject(error)),
      );
      if (response === undefined) continue;
      first = at;
      if (response.status === 200 || response.status === 201) return;
      throw new Error(`${response.status} ${response.body}`);
    }
  };
}

test('a rolling restart fails no write of gRPC, JSON or HTTP, and applies each one once', async () => {
  const starters = await planCluster(3);
  const servers = await Promise.all(starters.map((start) => start()));
  const addresses = servers.map(({ address }) => address);
  const grpc = new GrpcClient(...addresses);
  const writers = addresses.flatMap((_address, at) => [
    (key: string) => grpc.call('KV.Put', { key }),
    httpWriter(addresses, at, (key) => ['POST', '/v3/kv/put', { key: base64(key) }]),
    httpWriter(addresses, at, (key) => ['PUT', `/v1/kv/${key}`, 'v']),
  ]);
  const counts = writers.map(() => 0);
  const failures: string[] = [];
  let isWriting = true;
  onCleanup(() => (isWriting = false));
  const writing = writers.map(async (write, at) => {
    for (; isWriting; counts[at]!++)
      await write(`w-${at}-${counts[at]}`).catch((error: unknown) => failures.push(`writer ${at}: ${String(error)}`));
  });
  const untilAllWrite = (writeCount = 5, before = [...counts]) =>
    until(() => counts.every((count, at) => count > before[at]! + writeCount), 'every writer to make progress');
  const restart = async (at: number): Promise<void> => {
    await untilAllWrite();
    await servers[at]!.stop();
    // Clients must not be drawn to the node while it opens its store, however long that takes.
    vi.spyOn(LevelStoreManager.prototype, 'open').mockImplementationOnce(function (this: LevelStoreManager, ...args) {
      void untilAllWrite(at === leaderAt ? 25 : 0).then(() => open.apply(this, args));
    });
    servers[at] = await starters[at]!();
  };
  const leader = await until(() => servers.find((server) => server.status().role === 'leader'), 'a leader');
  const leaderAt = servers.indexOf(leader);
  for (const step of [1, 2, 0]) await restart((leaderAt + step) % 3);
  await untilAllWrite();
  isWriting = false;
  await Promise.all(writing);
  expect(failures.slice(0, 5)).toEqual([]);
  const { kvs } = await grpc.call('KV.Range', { key: 'w-', range_end: 'w.', keys_only: true });
  expect(kvs.length).toBe(counts.reduce((sum, count) => sum + count));
  expect(kvs.filter(({ version }) => version !== 1)).toEqual([]);
});

test('a stop ends what waits without end at once, and finishes uploads and large responses', async () => {
  const server = await startOne();
  const { address } = server;
  const grpc = new GrpcClient(address);
  const keyCount = await fill(grpc);
  const grant = async () => Number((await grpc.call('Lease.LeaseGrant', { TTL: 600 })).ID);
  const [holder, waiter, httpWaiter] = [await grant(), await grant(), await grant()];
  await grpc.call('Lock.Lock', { name: 'lock', lease: holder });
  const endless = [
    grpc.open('Watch.Watch', { create_request: { key: 'a' } }),
    grpc.open('Lease.LeaseKeepAlive', { ID: BigInt(holder) }),
    grpc.open('Election.Observe', { name: 'lock' }),
    grpc.open('Health.Watch', {}),
  ];
  await Promise.all(endless.map(({ stream }) => once(stream.resume(), 'data')));
  const lock = grpc.call('Lock.Lock', { name: 'lock', lease: waiter }).then(() => 'OK', describeStatus);
  const httpLock = send(address, 'POST', '/v1/locks', { name: 'lock', lease: httpWaiter, waitMs: 50_000 });
  await until(async () => (await grpc.call('KV.Range', { key: 'lock/', range_end: 'lock0' })).count === 3, 'waiters');
  const events = await responseTo(begin(address, 'GET', '/v1/watch?key=a').end());

  const big = { key: 'big/', range_end: 'big0' };
  const finite = [grpc.open('KV.RangeStream', big), grpc.open('Maintenance.Snapshot', {})];
  await Promise.all(finite.map(({ stream }) => once(stream, 'metadata')));
  const jsonRange = JSON.stringify({ key: base64(big.key), range_end: base64(big.range_end) });
  const largeResponse = await responseTo(begin(address, 'POST', '/v3/kv/range').end(jsonRange));
  const agent = new Agent({ keepAlive: true });
  onCleanup(() => agent.destroy());
  const uploads = ['/v3/kv/put', '/v3/lease/keepalive'].map((path) => begin(address, 'POST', path, agent));
  for (const upload of uploads) upload.setHeader('expect', '100-continue').flushHeaders();
  await Promise.all(uploads.map((upload) => once(upload, 'continue')));

  expect((await send(address, 'GET', '/readyz', undefined, agent)).status).toBe(200);

  const stopping = server.stop();
  expect(await Promise.all([...endless.map(({ status }) => status), lock])).toEqual(Array(5).fill(stopped));
  expect(await readText(events)).toMatch(/event: error\n.*UNAVAILABLE/);
  expect((await httpLock).status).toBe(202);
  await untilRefused(address);
  expect((await send(address, 'GET', '/readyz', undefined, agent)).status).toBe(503);

  const bodies = [{ key: base64('late') }, { ID: holder }];
  for (const response of await Promise.all(uploads.map((one, at) => responseTo(one.end(JSON.stringify(bodies[at])))))) {
    expect([response.statusCode, response.headers.connection]).toEqual([200, 'close']);
    expect(await readText(response)).not.toContain('error');
  }
  for (const { stream } of finite) stream.resume();
  expect(JSON.parse(await readText(largeResponse))).toMatchObject({ count: String(keyCount) });
  expect(await Promise.all(finite.map(({ status }) => status))).toEqual(['OK', 'OK']);
  await stopping;
  expect(await server.stopped).toBeUndefined();
});

test('a stop cuts a stream that outlasts its limit short as UNAVAILABLE', async () => {
  setDrainTimeout(200);
  const server = await startOne();
  const grpc = new GrpcClient(server.address);
  await fill(grpc);
  const { stream, status } = grpc.open('KV.RangeStream', { key: 'big/', range_end: 'big0' });
  await once(stream, 'metadata');
  await server.stop();
  stream.resume();
  expect(await status).toMatch(/^14 /);
});

test('a stop does not wait for the gRPC connections of a node that is still opening its store', async () => {
  setDrainTimeout(2 * waitTimeoutMs);
  let finishOpening = (): void => undefined;
  vi.spyOn(LevelStoreManager.prototype, 'open').mockImplementationOnce(function (this: LevelStoreManager, ...args) {
    finishOpening = () => open.apply(this, args);
  });
  const [port] = await freePorts(1);
  const cluster = parseClusterConfig({ members: [{ id: 'n1', address: `127.0.0.1:${port}` }] }, 'test');
  const server = await startServer({ nodeId: 'n1', cluster, dataDirectory: temporaryDirectory(), logLevel: 'error' });
  const socket = connectTcp(port!, '127.0.0.1').on('error', () => undefined);
  onCleanup(() => socket.destroy());
  await once(socket, 'connect');
  socket.resume().write(preface);
  const stopping = server.stop();
  await until(() => socket.destroyed, 'the connection to be closed');
  expect(socket.bytesRead).toBe(0);
  finishOpening();
  await stopping;
});
