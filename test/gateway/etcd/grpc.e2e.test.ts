// The gRPC server on real sockets, over scripted services: bad input ends only its own call or connection.

import { once } from 'node:events';
import {
  connect,
  constants,
  type ClientHttp2Session,
  type ClientHttp2Stream,
  type OutgoingHttpHeaders,
} from 'node:http2';
import { connect as connectTcp, Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { afterEach, expect, test, vi } from 'vitest';
import { etcdErrors } from '../../../src/gateway/etcd/errors.js';
import { isRefusal } from '../../../src/gateway/etcd/errors.js';
import { encodeFrame, framePrefix } from '../../../src/gateway/etcd/grpc/framing.js';
import { GrpcServer, type grpcLimits } from '../../../src/gateway/etcd/grpc/server.js';
import {
  ChunkedResponse,
  type EtcdCall,
  type EtcdServer,
  type ResponseStream,
} from '../../../src/gateway/etcd/service.js';
import { systemClock } from '../../../src/server/platform.js';
import { Http2Socket } from '../../../src/transport/http2-socket.js';
import type { TransportLimits } from '../../../src/transport/limits.js';
import { ProtocolSwitch } from '../../../src/transport/protocol-switch.js';
import { PerTickCounter } from './per-tick-counter.js';
import * as wire from '../../http2/peer.js';
import { startNode, stopAll } from '../../transport/harness.js';
import { aWhile, until } from '../../waiting.js';

const put = '/etcdserverpb.KV/Put';
const watch = '/etcdserverpb.Watch/Watch';
const request = encodeFrame('PutRequest', { key: 'a' });
const preface = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n';
const putFields = { ':method': 'POST', ':scheme': 'http', ':path': put, 'content-type': 'application/grpc' };
const prefaceAndPut = Buffer.concat([
  wire.preface,
  wire.settings(),
  wire.headers(1, 0, Object.entries(putFields)),
  wire.data(1, request, wire.endStream),
]);
const cleanups: (() => unknown)[] = [];

afterEach(async () => {
  vi.useRealTimers().restoreAllMocks();
  for (const cleanup of cleanups.splice(0)) cleanup();
  await stopAll();
});

interface Script {
  readonly unary?: (call: EtcdCall) => Promise<unknown>;
  readonly stream?: (call: EtcdCall, out: ResponseStream<unknown>) => Promise<void>;
  readonly limits?: Partial<typeof grpcLimits>;
  readonly transport?: Partial<TransportLimits>;
}

async function serve({ unary = () => Promise.resolve({}), stream, limits = {}, transport = {} }: Script = {}) {
  const calls: EtcdCall[] = [];
  const countCall = vi.fn<EtcdServer['countCall']>();
  const server = {
    countCall,
    serveUnary: (_name: string, _request: unknown, call: EtcdCall) => (calls.push(call), unary(call)),
    serveStream: (_name: string, _requests: unknown, call: EtcdCall, out: ResponseStream<unknown>) => (
      calls.push(call),
      stream?.(call, out)
    ),
  } as EtcdServer;
  const events: unknown[] = [];
  const grpc = new GrpcServer({
    report: (event) => events.push(event),
    server,
    clock: systemClock,
    limits: { prefaceTimeoutMs: 60_000, ...limits },
  });
  const node = await startNode({ limits: { httpTimeoutMs: 60_000, ...transport } });
  const sockets: Http2Socket[] = [];
  node.network.serveHttp2((socket) => (sockets.push(socket), grpc.accept(socket)));
  cleanups.push(() => grpc.close());
  const dial = (): ClientHttp2Session => {
    const session = connect(`http://${node.address}`, { maxSessionMemory: 100 }).on('error', () => undefined);
    cleanups.push(() => session.destroy());
    return session;
  };
  return { calls, countCall, events, dial, grpc, sockets, port: node.port };
}

/** A client that sends raw bytes. `received` describes the frames that have arrived. */
async function dialRaw(port: number, input: Buffer, allowHalfOpen = false) {
  const socket = connectTcp({ port, host: '127.0.0.1', noDelay: true, allowHalfOpen }).on('error', () => undefined);
  cleanups.push(() => socket.destroy());
  const chunks: Buffer[] = [];
  await once(socket, 'connect');
  socket.on('data', (chunk: Buffer) => chunks.push(chunk)).write(input);
  return { socket, received: () => wire.parseFrames(Buffer.concat(chunks)).map(wire.describeFrame) };
}

const nextTick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

function open(session: ClientHttp2Session, path: string, headers: OutgoingHttpHeaders = {}): ClientHttp2Stream {
  const all = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', ...headers };
  return session.request(all).on('error', () => undefined);
}

/** The gRPC status, or else the HTTP status or the reset code. */
function outcomeOf(stream: ClientHttp2Stream): Promise<string> {
  return new Promise((resolve) => {
    const onHeaders = (headers: OutgoingHttpHeaders): void => {
      if (headers['grpc-status'] !== undefined)
        resolve([headers['grpc-status'], headers['grpc-message'] ?? []].flat().join(' '));
      else if (headers[':status'] !== 200) resolve(`HTTP ${String(headers[':status'])}`);
    };
    stream.on('response', onHeaders).on('trailers', onHeaders).resume();
    stream.on('close', () => resolve(`reset ${stream.rstCode}`));
  });
}

const call = (session: ClientHttp2Session, body: Uint8Array, headers?: OutgoingHttpHeaders) =>
  outcomeOf(open(session, put, headers).end(body));
const cancelled = (running: EtcdCall): Promise<void> => once(running.signal, 'abort').then(() => undefined);

test('a malformed call gets its status without being dispatched, and the connection stays usable', async () => {
  const { dial, calls } = await serve();
  const session = dial();
  for (const [body, headers, status] of [
    [Buffer.alloc(0), {}, /^13 .*exactly one/],
    [Buffer.concat([request, request]), {}, /^13 .*exactly one/],
    [request.subarray(0, 6), {}, /^13 .*within a message/],
    [Buffer.from('00000000020aff', 'hex'), {}, /^13 .*cannot decode PutRequest/],
    [Buffer.from('0100000000', 'hex'), {}, /^12 .*compress/],
    [framePrefix(2 ** 32 - 1), {}, /^3 etcdserver: request is too large$/],
    [encodeFrame('PutRequest', { value: Buffer.alloc(1_600_000) }), {}, /^3 etcdserver: request is too large$/],
    [request, { 'grpc-encoding': 'gzip' }, /^12 .*compress/],
    [request, { 'grpc-timeout': 'soon' }, /^13 .*grpc-timeout/],
    [request, { ':path': '/etcdserverpb.KV/NoSuchMethod' }, /^12 unknown method/],
    [request, { origin: 'https://example.com' }, /^7 .*Origin/],
    [request, { 'content-type': 'text/plain' }, /^HTTP 415$/],
    [request, { padding: 'x'.repeat(30_000) }, /^8 .*metadata exceeds the limit of 16384 bytes$/],
  ] as const) {
    expect(await call(session, body, headers)).toMatch(status);
  }
  expect(calls).toEqual([]);
  expect(await call(session, request, { token: 'secret', hasleader: 'true' })).toBe('0');
  expect(calls).toMatchObject([{ token: 'secret', requiresLeader: true }]);
});

test('a call that is too large or malformed is counted once, and a dispatched one is left to the server', async () => {
  const { dial, countCall } = await serve({ unary: () => Promise.reject(new Error('failed')) });
  const session = dial();
  const undecodable = Buffer.from([0, 0, 0, 0, 1, 0x0a]);
  for (const body of [Buffer.from([0, 0x7f, 0, 0, 0]), undecodable, request]) await call(session, body);
  expect(countCall.mock.calls.map(([name, , failure]) => [name, isRefusal(failure)])).toEqual([
    ['KV.Put', true],
    ['KV.Put', false],
  ]);
});

test('a request that is not gRPC does not get the trailers of a successful call', async () => {
  const { dial } = await serve();
  const stream = open(dial(), put, { 'content-type': 'text/plain' }).end().resume();
  expect((await once(stream, 'trailers'))[0]).toMatchObject({ 'grpc-status': '13' });
});

test('a call completes if the client shrinks its header table during the response', async () => {
  const kvs = [{ key: 'a', value: Buffer.alloc(200_000) }];
  const { dial } = await serve({ unary: () => Promise.resolve({ kvs }) });
  const session = dial();
  const stream = open(session, '/etcdserverpb.KV/Range').end(encodeFrame('RangeRequest', { key: 'a' }));
  await once(stream, 'response');
  await new Promise((resolve) => session.settings({ headerTableSize: 0 }, resolve));
  expect(await outcomeOf(stream)).toBe('0');
  expect(await call(session, request)).toBe('0');
});

test('any :authority is accepted, also while the header table turns over', async () => {
  const { dial, calls } = await serve();
  const session = dial();
  const authorities = ['http://127.0.0.1:2379', `#initially=[${'node:2379;'.repeat(20)}]`, '{^}|<\\>', 'localhost'];
  const tokens = Array.from({ length: 120 }, (_, at) => `token ${at % 50}`.padEnd(60, '.'));
  const statuses = tokens.map((token, at) => call(session, request, { ':authority': authorities[at % 4], token }));
  expect(new Set(await Promise.all(statuses))).toEqual(new Set(['0']));
  expect(calls.map(({ token }) => token).sort()).toEqual(tokens.sort());
});

test('a call ends at its deadline, and its handler is cancelled', async () => {
  const { dial, calls } = await serve({ stream: (running) => cancelled(running) });
  expect(await outcomeOf(open(dial(), watch, { 'grpc-timeout': '20m' }))).toBe('4 context deadline exceeded');
  expect(calls).toMatchObject([{ isCancelled: true }]);
});

test('a reset call counts until its work has ended, and only calls never dispatched are refused', async () => {
  let finish: (response: object) => void = () => undefined;
  const working = new Promise((resolve) => (finish = resolve));
  const { dial, calls } = await serve({ unary: () => working, limits: { streamsMax: 4 } });
  const session = dial();
  const streams = Array.from({ length: 4 }, () => open(session, put).end(request));
  await until(() => calls.length === 4, 'the calls');
  for (const stream of streams) stream.close(constants.NGHTTP2_CANCEL);
  await until(() => calls.every(({ isCancelled }) => isCancelled), 'the resets');
  expect([await call(session, request), calls.length]).toEqual([`reset ${constants.NGHTTP2_REFUSED_STREAM}`, 4]);
  finish({});
  expect(await call(session, request)).toBe('0');
});

test('a stream whose requests are not being read is still cancelled by a reset or a lost connection', async () => {
  const { dial, calls } = await serve({ stream: (running) => cancelled(running) });
  const session = dial();
  const streams = [open(session, watch), open(session, watch)];
  for (const stream of streams) stream.write(Buffer.alloc(50_000));
  await until(() => calls.length === 2, 'the calls');
  await call(session, request);
  streams[0]?.destroy();
  await until(() => calls[0]?.isCancelled, 'the reset');
  expect(calls[1]?.isCancelled).toBe(false);
  session.destroy();
  await until(() => calls[1]?.isCancelled, 'the lost connection');
});

test('a stream that is not read stops its handler, and continues when it is read', async () => {
  let sent = 0;
  const { dial } = await serve({
    stream: async (_call, out) => {
      for (; sent < 100; sent++) {
        out.send({ cancel_reason: 'x'.repeat(50_000) });
        await out.waitForDrain();
      }
      throw etcdErrors.stopped;
    },
  });
  const stream = open(dial(), watch);
  await until(() => sent > 0, 'the first responses');
  await aWhile();
  expect(sent).toBeLessThan(20);
  expect([await outcomeOf(stream), sent]).toEqual(['14 etcdserver: server stopped', 100]);
});

test('shared responses arrive whole and in order, before the status', async () => {
  const events = [200_000, 3, 9_000].map((length) => ({ kv: { value: Buffer.alloc(length, length % 251) } }));
  const shared = events.map((event) => ({ events: [event] }));
  const { dial } = await serve({
    stream: (_call, out) => {
      out.send({ watch_id: 1n }, shared);
      out.send({ canceled: true });
      return Promise.resolve();
    },
  });
  const session = dial();
  const expected = Buffer.concat([
    encodeFrame('WatchResponse', { watch_id: 1n, events }),
    encodeFrame('WatchResponse', { canceled: true }),
  ]);
  for (const stream of [open(session, watch), open(session, watch)]) {
    const chunks: Buffer[] = [];
    expect(await outcomeOf(stream.on('data', (chunk: Buffer) => chunks.push(chunk)))).toBe('0');
    await until(() => stream.readableEnded, 'the end of the response');
    expect(Buffer.concat(chunks).equals(expected)).toBe(true);
  }
});

test('cancelled reads do not use up a connection', async () => {
  const response = { prev_kv: { value: Buffer.alloc(30_000_000) } };
  const { dial } = await serve({
    unary: (running) => Promise.resolve(running.token === undefined ? {} : response),
    transport: { bufferedBytesMax: 2 ** 30 },
  });
  const session = dial();
  for (let count = 0; count < 10; count++) {
    const stream = open(session, put, { token: 'large' }).end(request);
    await once(stream, 'response');
    stream.resume().close(constants.NGHTTP2_CANCEL);
    expect(await call(session, request)).toBe('0');
  }
});

test('unread responses count in the buffer budget, which closes the connection that holds them', async () => {
  const unary = () => Promise.resolve({ prev_kv: { value: Buffer.alloc(1_000_000) } });
  const { dial } = await serve({ unary, transport: { bufferedBytesMax: 8_000_000 } });
  const [slow, other] = [dial(), dial()];
  for (let count = 0; count < 20; count++) open(slow, put).end(request);
  await until(() => slow.destroyed, 'the slow connection to be closed');
  expect(await call(other, request)).toBe('0');
});

test.for([1, 40])('large puts that wait on %i connections cost only their excess', async (connectionCount) => {
  let finish = (): void => undefined;
  const backlog = new Promise<object>((resolve) => (finish = () => resolve({})));
  const { dial, calls, sockets } = await serve({
    unary: ({ token }) => (token === 'bulk' ? backlog : Promise.resolve({})),
    transport: { bufferedBytesMax: 32_000_000 },
  });
  const putOf = (bytes: number) => encodeFrame('PutRequest', { key: 'a', value: Buffer.alloc(bytes) });
  const large = putOf(100_000);
  const sessions = Array.from({ length: connectionCount }, dial);
  const outcomes: string[] = [];
  for (const session of sessions) {
    for (let count = 0; count < 400 / connectionCount; count++)
      void call(session, large, { token: 'bulk' }).then((outcome) => outcomes.push(outcome));
  }
  await until(() => calls.length + outcomes.length === 400, 'every put to wait or be refused');
  expect(new Set(outcomes.splice(0))).toEqual(new Set(['8 etcdserver: too many requests']));
  const waitingCount = calls.length;
  expect(waitingCount).toBeGreaterThan(200);
  for (const session of sessions) expect(await call(session, request)).toBe('0');
  expect(await call(dial(), putOf(connectionCount === 1 ? 1_000_000 : 10_000))).toBe('0');
  expect(sockets.reduce((sum, { heldBytes }) => sum + heldBytes, 0)).toBeLessThan(32_000_000);
  finish();
  await until(() => outcomes.length === waitingCount, 'the waiting puts');
  expect(new Set(outcomes)).toEqual(new Set(['0']));
  for (const session of sessions) expect(await call(session, large)).toBe('0');
});

test('a protocol error is reported with its cause', async () => {
  const { port, events } = await serve();
  await dialRaw(port, Buffer.concat([prefaceAndPut, wire.reset(7), wire.data(9, 'a')]));
  await until(() => events.length > 0, 'the report');
  const reason = 'DATA is not allowed on the idle stream 9';
  expect(events).toEqual([{ kind: 'grpcProtocolError', address: '127.0.0.1', code: 'PROTOCOL_ERROR', reason }]);
});

test('a large request that stops arriving times out', async () => {
  const { dial } = await serve({ limits: { requestTimeoutMs: 10 } });
  const stream = open(dial(), put);
  stream.write(Buffer.concat([framePrefix(100_000), Buffer.alloc(50_000)]));
  expect(await outcomeOf(stream)).toBe('14 etcdserver: request timed out');
});

test('a response that fails after its first part is reset, and not with REFUSED_STREAM', async () => {
  async function* parts(): AsyncGenerator<object> {
    yield { header: {} };
    await Promise.reject(etcdErrors.compacted);
  }
  const { dial } = await serve({ unary: () => Promise.resolve(new ChunkedResponse(100, parts())) });
  expect(await call(dial(), request)).toBe(`reset ${constants.NGHTTP2_INTERNAL_ERROR}`);
});

test('a large response is encoded over many event-loop ticks, and arrives whole', async () => {
  const counter = new PerTickCounter();
  const response = {
    responses: [{ response_range: { kvs: Array.from({ length: 10_000 }, () => counter.countingRecord()) } }],
  };
  const { dial } = await serve({
    unary: (running) => ((running.reservedMemoryBytes = 2 ** 21), Promise.resolve(response)),
  });
  const received = await buffer(open(dial(), '/etcdserverpb.KV/Txn').end(framePrefix(0)));
  expect(counter.highest).toBeLessThanOrEqual(1_000);
  expect(received.equals(encodeFrame('TxnResponse', response))).toBe(true);
});

test('a flood of calls is dispatched over many event-loop ticks, so that heartbeats run in between', async () => {
  const counter = new PerTickCounter();
  const unary = (): Promise<object> => {
    counter.count();
    // With this cost, the time slice ends after each piece of input, which holds about 300 calls.
    for (const endMs = performance.now() + 0.05; performance.now() < endMs;);
    return Promise.resolve({});
  };
  const { dial } = await serve({ unary });
  const session = dial();
  await call(session, request);
  const statuses = await Promise.all(Array.from({ length: 2_000 }, () => call(session, request)));
  expect(new Set(statuses)).toEqual(new Set(['0']));
  expect(counter.highest).toBeLessThan(1_000);
});

test('pings are answered', async () => {
  const session = (await serve()).dial();
  await call(session, request);
  const payload = Buffer.from('12345678');
  expect(await new Promise((resolve) => session.ping(payload, (_error, _ms, echo) => resolve(echo)))).toEqual(payload);
});

test('a connection beyond the limit of clients gets an error', async () => {
  const { dial } = await serve({ transport: { clientsMax: 1 } });
  expect(await call(dial(), request)).toBe('0');
  expect(await call(dial(), request)).toBe('8 etcdserver: too many requests');
});

test('a connection that stalls in its preface, or sends noise after it, is closed', async () => {
  const { port } = await serve({ limits: { prefaceTimeoutMs: 100 }, transport: { httpTimeoutMs: 100 } });
  const settings = '\0\0\0\x04\0\0\0\0\0';
  const inputs = [
    '',
    'PRI * HT',
    preface,
    `${preface.slice(0, 16)}noise, and more of it`,
    `${preface}${settings}${'\xff'.repeat(50)}`,
  ];
  const closed = inputs.map((input) => {
    const socket = connectTcp(port, '127.0.0.1').on('error', () => undefined);
    socket.resume().write(input, 'latin1');
    return new Promise((resolve) => socket.once('close', () => resolve(true)));
  });
  expect(await Promise.all(closed)).toEqual(inputs.map(() => true));
});

test('a preface that waits behind the input of others does not time out', async () => {
  const { dial, sockets, port } = await serve({ limits: { prefaceTimeoutMs: 20 } });
  const { step: readInput } = Http2Socket.prototype;
  const step = vi.spyOn(Http2Socket.prototype, 'step').mockImplementation(function (this: Http2Socket) {
    return this === sockets[0] ? 0 : readInput.call(this);
  });
  const session = dial();
  await until(() => sockets.length > 0, 'the connection');
  // Two later connections stall in their prefaces and time out, one after the other.
  for (let round = 0; round < 2; round++) {
    const { socket } = await dialRaw(port, wire.preface);
    await until(() => socket.destroyed, 'a stalled connection to be closed');
  }
  expect(session.destroyed).toBe(false);
  step.mockRestore();
  sockets[0]?.wake();
  expect(await call(session, request)).toBe('0');
});

test.each([
  ['its first bytes', 0],
  ['the rest of its preface', 16],
])('a pause of the process does not close a connection that has sent %s meanwhile', async (_name, sentBytes) => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const route = vi.spyOn(ProtocolSwitch.prototype, 'route');
  const { port, sockets } = await serve();
  const input = Buffer.concat([wire.preface, wire.settings()]);
  const { socket, received } = await dialRaw(port, input.subarray(0, sentBytes));
  while (sentBytes === 0 ? route.mock.calls.length === 0 : sockets.length === 0) await nextTick();
  // Real timers fire before the loop polls its sockets, as these do when they fire at the end of a tick.
  await nextTick();
  socket.write(input.subarray(sentBytes));
  vi.advanceTimersByTime(60_000).useRealTimers();
  await until(() => socket.destroyed || received().includes('SETTINGS ack'), 'the settings to be read');
  socket.write(wire.ping());
  await until(() => socket.destroyed || received().includes('PING ack 12345678'), 'the ping to be read');
  expect(socket.destroyed).toBe(false);
});

test('a connection is not read while its input waits, and is read again afterwards', async () => {
  const { dial, sockets } = await serve();
  const session = dial();
  expect(await call(session, request)).toBe('0');
  const step = vi.spyOn(Http2Socket.prototype, 'step').mockReturnValue(0);
  const outcome = call(session, encodeFrame('PutRequest', { key: 'a', value: Buffer.alloc(200_000) }));
  await until(() => sockets[0]?.['socket'].isPaused(), 'the socket to be paused');
  step.mockRestore();
  sockets[0]?.wake();
  expect(await outcome).toBe('0');
});

test('a client that floods is told why, and its connection is closed although it keeps sending', async () => {
  const { port, sockets } = await serve();
  const { socket, received } = await dialRaw(port, Buffer.concat([wire.preface, wire.settings()]), true);
  const pings = Buffer.concat(Array.from({ length: 4_000 }, () => wire.ping()));
  await until(() => (socket.write(pings), sockets[0]?.isClosed), 'the connection to be closed');
  expect(received().at(-1)).toBe('GOAWAY 0 ENHANCE_YOUR_CALM');
});

test('a drain serves the calls in flight, and sends their whole responses', async () => {
  const response = { prev_kv: { value: Buffer.alloc(3_000_000, 'x') } };
  const { dial, grpc } = await serve({ unary: () => Promise.resolve(response) });
  const session = dial();
  await call(session, request);
  // The request is written only after the server has begun to drain.
  const stream = open(session, put).end(request);
  const drained = grpc.drain();
  const [body, [trailers]] = await Promise.all([buffer(stream), once(stream, 'trailers')]);
  expect(body.equals(encodeFrame('PutResponse', response))).toBe(true);
  expect(trailers).toMatchObject({ 'grpc-status': '0' });
  await drained;
});

test('a call that arrives with its preface is served during a drain, and not after the close', async () => {
  const { grpc, port, calls } = await serve({ limits: { goAwayWaitMs: 60_000 } });
  await grpc.drain();
  const late = await dialRaw(port, prefaceAndPut);
  await until(() => late.socket.destroyed || late.received().includes('HEADERS 1 end'), 'the response');
  expect(late.received()).toEqual(expect.arrayContaining([`GOAWAY ${2 ** 31 - 1} NO_ERROR`, 'DATA 1 5']));
  late.socket.write(wire.frame('PING', wire.ack, 0, 'shutdown'));
  await until(() => late.socket.destroyed, 'the late connection to be closed');
  expect(late.received().at(-1)).toBe('GOAWAY 1 NO_ERROR');
  grpc.close();
  const { socket, received } = await dialRaw(port, prefaceAndPut);
  await until(() => socket.destroyed, 'the new connection to be closed');
  expect([received(), calls.length]).toEqual([[], 1]);
});

test('a drain ends although a client neither confirms it nor closes its connection', async () => {
  const { grpc, port } = await serve({ limits: { goAwayWaitMs: 20 } });
  const { received } = await dialRaw(port, Buffer.concat([wire.preface, wire.settings()]), true);
  await until(() => received().includes('SETTINGS ack'), 'the settings');
  await grpc.drain();
  await until(() => received().at(-1) === 'GOAWAY 0 NO_ERROR', 'the last GOAWAY');
});

test('calls that a stop cuts short are unavailable, and only one that was not dispatched is refused', async () => {
  const never = (): Promise<never> => new Promise(() => undefined);
  const { dial, grpc, calls } = await serve({ unary: never, stream: never });
  const session = dial();
  const streams = [open(session, put).end(request), open(session, watch), open(session, put)];
  const outcomes = streams.map(outcomeOf);
  await until(() => calls.length === 2, 'the calls');
  await new Promise((resolve) => session.ping(resolve));
  grpc.close();
  expect(await Promise.all(outcomes)).toEqual([
    '14 etcdserver: request timed out',
    '14 etcdserver: server stopped',
    `reset ${constants.NGHTTP2_REFUSED_STREAM}`,
  ]);
});

test.each(['drain', 'close'] as const)(
  'a call that fails within a message after %s ends with its connection',
  async (stop) => {
    let fail: (error: unknown) => void = () => undefined;
    async function* parts(): AsyncGenerator<object> {
      yield { header: {} };
      await new Promise((_resolve, reject) => (fail = reject));
    }
    const unary = () => Promise.resolve(new ChunkedResponse(100, parts()));
    const { grpc, port } = await serve({ unary, limits: { goAwayWaitMs: 0 } });
    const { socket, received } = await dialRaw(port, prefaceAndPut);
    await until(() => received().includes('DATA 1 7'), 'the first part');
    void grpc[stop]();
    fail(etcdErrors.stopped);
    await until(() => socket.destroyed, 'the connection to be closed');
    expect(received().filter((text) => /^(HEADERS|RST_STREAM)/.test(text))).toEqual(['HEADERS 1']);
  },
);

test('the protocol is recognised when its first bytes arrive one by one', async () => {
  const { port } = await serve();
  const firstReply = async (input: string): Promise<Buffer> => {
    const socket = connectTcp({ port, host: '127.0.0.1', noDelay: true });
    cleanups.push(() => socket.destroy());
    const reply = once(socket, 'data');
    for (const part of [input[0], input[1], input.slice(2)]) await aWhile(10).then(() => socket.write(part ?? ''));
    return (await reply)[0] as Buffer;
  };
  // The fourth byte of an HTTP/2 frame is its type, and 4 is SETTINGS.
  expect((await firstReply(preface))[3]).toBe(4);
  expect((await firstReply('PUT /none HTTP/1.1\r\nhost: a\r\n\r\n')).toString()).toMatch(/^HTTP\/1.1 404/);
});

test('a silent client gets a PING, and GOAWAY if it does not respond within three minutes', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const setKeepAlive = vi.spyOn(Socket.prototype, 'setKeepAlive');
  const { port, sockets } = await serve();
  const { socket, received } = await dialRaw(port, prefaceAndPut);
  const untilReceived = (frame: string, count: number) =>
    until(() => received().filter((other) => other === frame).length === count, frame, received);
  await untilReceived('HEADERS 1 end', 1);
  expect(setKeepAlive).not.toHaveBeenCalledWith(true, expect.anything());

  vi.advanceTimersByTime(15_000);
  await untilReceived('PING liveness', 1);
  vi.advanceTimersByTime(179_000);
  socket.write(Buffer.concat([wire.frame('PING', wire.ack, 0, 'liveness'), wire.ping()]));
  await untilReceived('PING ack 12345678', 1);

  vi.advanceTimersByTime(15_000);
  await untilReceived('PING liveness', 2);
  expect(sockets[0]?.isClosed).toBe(false);
  vi.advanceTimersByTime(180_000);
  await sockets[0]?.closed;
  await untilReceived('GOAWAY 1 NO_ERROR', 1);
  expect(sockets[0]?.isClosed).toBe(true);
});
