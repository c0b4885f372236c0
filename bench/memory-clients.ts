// The clients of `npm run bench:run -- memory`, one class for each protocol. They count bytes instead of decoding
// responses, so that one process can run a thousand of them.

import { once } from 'node:events';
import { Agent, request as httpRequest, type IncomingMessage } from 'node:http';
import { connect as connectHttp2, constants, type ClientHttp2Session, type ClientHttp2Stream } from 'node:http2';
import { connect as connectTcp, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { connect as connectTls } from 'node:tls';
import { WebSocket } from 'ws';
import { encodeFrame } from '../src/gateway/etcd/grpc/framing.js';
import { toJson } from '../src/gateway/etcd/proto/json.js';
import { grpcPath, methods, type MethodName } from '../src/gateway/etcd/proto/methods.js';
import type { MessageInit } from '../src/gateway/etcd/proto/schema.js';
import { watchRequestAfter } from '../src/gateway/http/watch-queue.js';
import { encodeClientFrames } from '../src/wire/clients/request-codec.js';
import type { ClientFrame } from '../src/wire/clients/requests.js';
import { decodeServerFrames } from '../src/wire/clients/response-codec.js';
import { encodeWatchRequest, watchTopic } from '../src/wire/clients/watches.js';
import { localVersions } from '../src/wire/versions.js';
import type { MeasuredNode } from './memory-node.js';

export const smallValue = Buffer.alloc(1_000, 's');
export const largeValue = Buffer.alloc(512 * 1_024, 'l');
/** The key `large` has a large value and several versions, and the prefix `small/` has 10,000 small values. */
const smallKeys = { key: 'small/', range_end: 'small0' };
const pageLimit = 1_000;
const transactionKeys = Array.from({ length: 100 }, (_, at) => `txn/${at}`);
/** The reads that a stalled connection sends. Their responses are more than the kernel buffers. */
const stalledReads = 16;
const unreadIntervalMs = 400;

export type Requests = Readonly<Record<string, () => Promise<unknown>>>;

/** Watches of one key on one connection. */
export interface Watching {
  readonly key: string;
  /** One watch after each of these revisions. */
  readonly afters: readonly number[];
  /** The connection stops reading once its watches have started. */
  readonly isStalled: boolean;
}

export class Reader {
  bytes = 0;
  isDropped = false;
  close: () => void = () => undefined;
}

export abstract class Protocol {
  protected readonly node: MeasuredNode;
  private readonly sockets = new Set<Socket>();
  protected readonly agent = Object.assign(new Agent({ keepAlive: true }), {
    createConnection: () => this.dial(),
  });

  constructor(node: MeasuredNode) {
    this.node = node;
  }

  /** Each function makes one kind of request, and reads its response. */
  abstract requests(): Requests;
  /** Opens a connection that asks for a large value or a range many times, and reads nothing. */
  abstract stall(kind: 'get' | 'range'): Promise<void> | void;
  abstract watch(watching: Watching): Promise<Reader>;

  closeAll(): void {
    for (const socket of this.sockets) socket.destroy();
  }

  protected dial(protocol = 'http/1.1'): Socket {
    const { address, secureContext } = this.node;
    const target = { host: '127.0.0.1', port: Number(address.split(':')[1]), noDelay: true };
    const socket = secureContext
      ? connectTls({ ...target, secureContext, ALPNProtocols: [protocol] })
      : connectTcp(target);
    this.sockets.add(socket);
    return socket.on('error', () => undefined).on('close', () => this.sockets.delete(socket));
  }

  protected async open(method: string, path: string, body?: Uint8Array | string): Promise<IncomingMessage> {
    const headers = { 'content-type': 'application/json' };
    const request = httpRequest(`http://${this.node.address}${path}`, { method, headers, agent: this.agent });
    const [response] = (await once(request.on('error', () => undefined).end(body), 'response')) as [IncomingMessage];
    if (response.statusCode !== 200) throw new Error(`${method} ${path}: ${await text(response)}`);
    return response.on('error', () => undefined);
  }

  protected async fetch(method: string, path: string, body?: Uint8Array | string): Promise<unknown> {
    return once((await this.open(method, path, body)).resume(), 'end');
  }

  /** The node does not serve pipelined requests, so each is sent after the previous one has had time. */
  protected repeatUnread(line: string, body = ''): void {
    const request = `${line} HTTP/1.1\r\nhost: ${this.node.address}\r\n${body && `content-length: ${body.length}\r\n`}\r\n${body}`;
    const socket = this.dial().pause();
    const timer = setInterval(() => socket.write(request), unreadIntervalMs);
    socket.on('close', () => clearInterval(timer)).write(request);
  }
}

function read(stream: IncomingMessage | ClientHttp2Stream, isStalled: boolean, reader = new Reader()): Reader {
  if (!isStalled) stream.on('data', ({ length }: Buffer) => (reader.bytes += length));
  stream.on('close', () => (reader.isDropped = true));
  reader.close = () => stream.destroy();
  return reader;
}

export class Native extends Protocol {
  requests(): Requests {
    const { client } = this.node;
    return {
      put: () => client.put('put', smallValue),
      'large put': () => client.put('put', largeValue),
      'large get': () => client.get('large'),
      range: () => client.range({ prefix: smallKeys.key, limit: pageLimit }).all(),
      count: () => client.count({ prefix: smallKeys.key }),
      transaction: () => client.batch(transactionKeys.map((put) => ({ put, value: smallValue }))),
      history: () => client.history('large', { limit: 2 }),
      lease: () => client.grantLease({ ttlMs: 2_000 }),
    };
  }

  async stall(kind: 'get' | 'range'): Promise<void> {
    const point = {
      timeoutMs: 10_000,
      consistency: { kind: 'linearizable' },
      revision: 0,
      minRevision: 0,
    } as const;
    const page = {
      start: smallKeys.key,
      end: smallKeys.range_end,
      limit: pageLimit,
      reverse: false,
      keysOnly: false,
    };
    const query = kind === 'get' ? { kind, key: 'large' } : { kind, ...page };
    const frames = Array.from({ length: stalledReads }, (_, at) => ({
      ...point,
      ...query,
      requestId: at + 1,
    }));
    stopReading(await this.connect(frames));
  }

  async watch({ key, afters, isStalled }: Watching): Promise<Reader> {
    const socket = await this.connect(
      afters.map((after, at) => ({
        kind: 'openStream',
        requestId: at + 1,
        topic: watchTopic,
        argument: encodeWatchRequest(watchRequestAfter([{ start: key, end: `${key}\0` }], after)),
        creditBytes: isStalled ? 16 * 1_048_576 : 262_144,
      })),
    );
    const reader = new Reader();
    reader.close = () => socket.terminate();
    socket.on('close', () => (reader.isDropped = true));
    socket.on('message', (message: Buffer) => {
      for (const frame of decodeServerFrames(message)) {
        if (frame.kind === 'streamEnd') reader.isDropped = true;
        if (frame.kind !== 'streamData') continue;
        const bytes = frame.payload.length;
        reader.bytes += bytes;
        socket.send(encodeClientFrames([{ kind: 'streamCredit', requestId: frame.requestId, bytes }]));
      }
    });
    if (isStalled) stopReading(socket);
    return reader;
  }

  private async connect(frames: readonly ClientFrame[]): Promise<WebSocket> {
    const createConnection = (() => this.dial()) as never;
    const socket = new WebSocket(`ws://${this.node.address}/client`, {
      createConnection,
    } as WebSocket.ClientOptions);
    await once(
      socket.on('error', () => undefined),
      'open',
    );
    socket.send(encodeClientFrames([{ kind: 'hello', ...localVersions, clusterId: undefined }, ...frames]));
    return socket;
  }
}

/** The socket goes on sending, or the node would soon close it as dead. */
function stopReading(socket: WebSocket): void {
  socket.pause();
  const timer = setInterval(() => socket.pong(), 1_000).unref();
  socket.on('close', () => clearInterval(timer));
}

const rangePath = `/v1/range?prefix=${smallKeys.key}&limit=${pageLimit}`;

export class Http extends Protocol {
  requests(): Requests {
    const transaction = JSON.stringify({
      success: transactionKeys.map((put) => ({ put, value: String(smallValue) })),
    });
    return {
      put: () => this.fetch('PUT', '/v1/kv/put', smallValue),
      'large put': () => this.fetch('PUT', '/v1/kv/put', largeValue),
      'large get': () => this.fetch('GET', '/v1/kv/large'),
      range: () => this.fetch('GET', rangePath),
      count: () => this.fetch('GET', `/v1/count?prefix=${smallKeys.key}`),
      transaction: () => this.fetch('POST', '/v1/txn', transaction),
      history: () => this.fetch('GET', '/v1/history?key=large&limit=2'),
      lease: () => this.fetch('POST', '/v1/leases', '{"ttlMs":2000}'),
      'cancelled get': async () => (await this.open('GET', '/v1/kv/large')).destroy(),
    };
  }

  stall(kind: 'get' | 'range'): void {
    this.repeatUnread(`GET ${kind === 'get' ? '/v1/kv/large' : rangePath}`);
  }

  async watch({ key, afters, isStalled }: Watching): Promise<Reader> {
    return read(await this.open('GET', `/v1/watch?key=${key}&after=${afters[0]}`), isStalled);
  }
}

export class LongPolls extends Http {
  override async watch({ key, afters, isStalled }: Watching): Promise<Reader> {
    const reader = new Reader();
    const poll = async (): Promise<void> => {
      for (let after = `${afters[0]}`; !reader.isDropped;) {
        const response = await this.open('GET', `/v1/changes?key=${key}&after=${after}&waitMs=50000`);
        if (isStalled) return;
        for await (const chunk of response) reader.bytes += (chunk as Buffer).length;
        after = String(response.headers['kvorum-revision']);
      }
    };
    // This opens the connection that the first poll then uses.
    await this.fetch('GET', '/v1/kv/first');
    reader.close = () => (reader.isDropped = true);
    poll().catch(reader.close);
    return reader;
  }
}

type Request<Name extends MethodName> = MessageInit<(typeof methods)[Name]['request']>;
type EtcdCall = <Name extends MethodName>(name: Name, request: Request<Name>) => Promise<unknown>;

const etcdReads = { get: { key: 'large' }, range: { ...smallKeys, limit: pageLimit } };
const unreadRanges = { ...etcdReads, range: smallKeys };

function etcdRequests(call: EtcdCall): Requests {
  const success = transactionKeys.map((key) => ({ request_put: { key, value: smallValue } }));
  return {
    put: () => call('KV.Put', { key: 'put', value: smallValue }),
    'large put': () => call('KV.Put', { key: 'put', value: largeValue }),
    'large get': () => call('KV.Range', etcdReads.get),
    range: () => call('KV.Range', etcdReads.range),
    count: () => call('KV.Range', { ...smallKeys, count_only: true }),
    transaction: () => call('KV.Txn', { success }),
    lease: () => call('Lease.LeaseGrant', { TTL: 2 }),
  };
}

function createRequests({ key, afters }: Watching): Request<'Watch.Watch'>[] {
  return afters.map((after) => ({ create_request: { key, start_revision: after + 1 } }));
}

export class EtcdJson extends Protocol {
  requests(): Requests {
    return etcdRequests((name, request) =>
      this.fetch('POST', `/v3/${methods[name].jsonPaths[0]}`, JSON.stringify(toJson(methods[name].request, request))),
    );
  }

  stall(kind: 'get' | 'range'): void {
    this.repeatUnread('POST /v3/kv/range', JSON.stringify(toJson('RangeRequest', unreadRanges[kind])));
  }

  async watch(watching: Watching): Promise<Reader> {
    const body = createRequests(watching).map((request) => JSON.stringify(toJson('WatchRequest', request)));
    return read(await this.open('POST', '/v3/watch', body.join('')), watching.isStalled);
  }
}

/** The largest window to which gRPC's Go client grows. */
const windowBytes = 16 * 1_048_576;

export class Grpc extends Protocol {
  requests(): Requests {
    let session = this.connect();
    let cancelledCount = 0;
    const begin = (name: MethodName, frame: Buffer): ClientHttp2Stream => {
      if (session.closed || session.destroyed) session = this.connect();
      return this.call(session, name).end(frame).resume();
    };
    return {
      ...etcdRequests((name, request) => untilStatus(begin(name, encodeFrame(methods[name].request, request)))),
      'cancelled get': async () => {
        const stream = begin('KV.Range', encodeFrame('RangeRequest', etcdReads.get));
        await new Promise((resolve) => stream.on('response', resolve).on('close', resolve));
        stream.close(constants.NGHTTP2_CANCEL);
        // Node's client can stall once the responses that it has cancelled add up to its connection window.
        if (++cancelledCount % 8 === 0) session.close();
      },
    };
  }

  stall(kind: 'get' | 'range'): void {
    const session = this.connect(true);
    for (let at = 0; at < stalledReads; at++)
      this.call(session, 'KV.Range').end(encodeFrame('RangeRequest', unreadRanges[kind]));
  }

  async watch(watching: Watching): Promise<Reader> {
    const session = this.connect(watching.isStalled);
    const reader = new Reader();
    const started = this.splitIntoCalls(createRequests(watching)).map((requests) => {
      const stream = this.call(session, 'Watch.Watch');
      for (const request of requests) stream.write(encodeFrame('WatchRequest', request));
      read(stream, watching.isStalled, reader);
      return once(stream, 'response');
    });
    reader.close = () => session.destroy();
    await Promise.all(started);
    return reader;
  }

  protected splitIntoCalls<T>(requests: T[]): T[][] {
    return [requests];
  }

  private connect(isStalled = false): ClientHttp2Session {
    const session = connectHttp2(`http://${this.node.address}`, {
      createConnection: () => this.dial('h2'),
      settings: isStalled ? {} : { initialWindowSize: windowBytes },
      maxSessionMemory: 1_000,
    });
    return session.on('error', () => undefined).on('connect', () => session.setLocalWindowSize(windowBytes));
  }

  private call(session: ClientHttp2Session, name: MethodName): ClientHttp2Stream {
    const headers = { ':method': 'POST', ':path': grpcPath(name), 'content-type': 'application/grpc' };
    return session.request(headers).on('error', () => undefined);
  }
}

/** Each watch is a call of its own. */
export class GrpcCalls extends Grpc {
  protected override splitIntoCalls<T>(requests: T[]): T[][] {
    return requests.map((request) => [request]);
  }
}

function untilStatus(stream: ClientHttp2Stream): Promise<void> {
  return new Promise((resolve, reject) => {
    let status: unknown;
    stream.on('trailers', (trailers: Record<string, string>) => (status = trailers['grpc-status']));
    stream.on('close', () => (status === '0' ? resolve() : reject(new Error('a gRPC call failed'))));
  });
}
