// Serves gRPC on HTTP/2 connections with `node:http2`. It bounds each connection's streams, headers and memory,
// enforces deadlines, and turns each stream into a call. Bad input ends only its own call or connection.

import {
  constants,
  createServer,
  type Http2Server,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
  type ServerOptions,
} from 'node:http2';
import type { ClientKind, Clock, ConnectionSlotUsage } from '../../../base/env.js';
import { clientAddress } from '../../../base/http.js';
import { mebibyte } from '../../../base/settings.js';
import { toPrincipal, type Principal } from '../../../server/api/caller.js';
import type { Http2Connection } from '../../../transport/http2-connection.js';
import { ConnectionSlots } from '../auth/connection-slots.js';
import { EtcdError, etcdErrors, grpcCodes, originRejectedError, toEtcdError } from '../errors.js';
import { grpcPath, methodNames } from '../proto/methods.js';
import { EtcdCall, type EtcdServer } from '../service.js';
import { AuthorityFilter } from './authority.js';
import { encodedOkTrailers, GrpcExchange, rejectStream, type ConnectionCallTracker } from './exchange.js';
import { compressionUnsupportedError, parseTimeout } from './framing.js';

export interface GrpcServerOptions {
  readonly server: EtcdServer;
  readonly clock: Clock;
  /** Default: every caller is a user. */
  readonly classifyClient?: (principal: Principal) => ClientKind;
  /** Overrides for tests. */
  readonly limits?: Partial<typeof grpcLimits>;
}

export const grpcLimits = {
  /** Calls per connection. A call that the client has reset counts until its work has ended (CVE-2023-44487). */
  streamsMax: 4_096,
  /** Calls on the node. */
  callsMax: 100_000,
  headerBytesMax: 16_384,
  /** The time for the rest of the preface, which ends with the client's settings. */
  prefaceTimeoutMs: 5_000,
  streamWindowBytes: 262_144,
  connectionWindowBytes: 4 * mebibyte,
  deadlineCheckMs: 100,
};

/**
 * The largest `maxSessionMemory`, in MB. `node:http2` never stops counting the unsent bytes of a reset stream
 * towards that limit, so any real value would end up rejecting every call of a connection. The limits above
 * and the node's buffer budget bound a connection's memory instead.
 */
const sessionMemoryUnlimited = 2 ** 32 - 1;

const methodsByPath = new Map(methodNames.map((name) => [grpcPath(name), name]));

interface ClientConnection {
  readonly connection: Http2Connection;
  readonly principal: Principal;
  readonly address: string;
  readonly exchanges: Set<GrpcExchange>;
  readonly calls: ConnectionCallTracker;
  readonly slots: ConnectionSlots;
  /** When its last call ended, or else when it connected. */
  idleSinceMs: number;
  /** Set if the node's limit on client connections rejected this connection. */
  rejection: EtcdError | undefined;
}

export class GrpcServer {
  private readonly options: GrpcServerOptions;
  private readonly limits: typeof grpcLimits;
  private readonly http2Server: Http2Server;
  private readonly sessions = new Set<ServerHttp2Session>();
  private readonly exchangesWithDeadline = new Set<GrpcExchange>();
  private readonly deadlineTimer: NodeJS.Timeout;
  private callCount = 0;

  constructor(options: GrpcServerOptions) {
    this.options = options;
    this.limits = { ...grpcLimits, ...options.limits };
    const { streamsMax, headerBytesMax, streamWindowBytes, deadlineCheckMs } = this.limits;
    // Node 22.10 and later take the reset limits. Before that, a connection may reset 1,000 streams at once
    // and 33 a second, and is closed above that (nodejs/node#56306).
    const http2Options: ServerOptions & { streamResetBurst: number; streamResetRate: number } = {
      settings: {
        maxConcurrentStreams: streamsMax,
        maxHeaderListSize: headerBytesMax,
        initialWindowSize: streamWindowBytes,
      },
      maxSessionMemory: sessionMemoryUnlimited,
      // `encodedOkTrailers` empties the client's dynamic table.
      maxDeflateDynamicTableSize: 0,
      streamResetBurst: 16 * streamsMax,
      streamResetRate: streamsMax,
    };
    this.http2Server = createServer(http2Options);
    this.deadlineTimer = setInterval(() => this.expireCalls(), deadlineCheckMs).unref();
  }

  accept(connection: Http2Connection): void {
    if (connection.stream.destroyed) return;
    const authority = new AuthorityFilter();
    connection.filterInput = (piece) => authority.filter(piece);
    connection.output.defaultTrailers = encodedOkTrailers;
    // The session is created synchronously.
    this.http2Server.once('session', (session) => this.serve(session, connection));
    this.http2Server.emit('connection', connection.stream);
  }

  /** Sends GOAWAY. Each connection closes when its running calls have ended. */
  close(): void {
    clearInterval(this.deadlineTimer);
    for (const session of this.sessions) session.close();
  }

  private serve(session: ServerHttp2Session, connection: Http2Connection): void {
    const principal = toPrincipal(connection.identity);
    const slots = new ConnectionSlots();
    const idleSinceMs = this.options.clock.nowMs();
    const client: ClientConnection = {
      connection,
      principal,
      slots,
      address: clientAddress(connection.remote),
      exchanges: new Set(),
      calls: { callCount: () => client.exchanges.size, onDone: (exchange) => this.endExchange(client, exchange) },
      idleSinceMs,
      rejection: undefined,
    };
    connection.countRetainedBytes = () => {
      let bytes = 0;
      for (const exchange of client.exchanges) bytes += exchange.retainedBytes;
      return bytes;
    };
    connection.listSharedBuffers = () => [...client.exchanges].flatMap(({ sharedBuffers }) => sharedBuffers);
    const prefaceTimer = setTimeout(() => {
      // When a fleet connects at once, a preface that came in time may still wait behind the input of others.
      if (client.rejection === undefined && connection.hasWaitingInput) prefaceTimer.refresh();
      else connection.drop();
    }, this.limits.prefaceTimeoutMs);
    session.once('remoteSettings', () => {
      if (session.destroyed) return;
      session.setLocalWindowSize(this.limits.connectionWindowBytes);
      const error = connection.admit(() => this.computeSlotUsage(client));
      // A rejected connection stays open until `prefaceTimer` fires, which is long enough to report why.
      if (error === undefined) clearTimeout(prefaceTimer);
      else client.rejection = etcdErrors.tooManyRequests;
    });
    session.on('stream', (stream, headers) => this.onStream(client, stream, headers));
    session.on('error', () => connection.drop());
    this.sessions.add(session);
    connection.stream.once('close', () => {
      clearTimeout(prefaceTimer);
      this.sessions.delete(session);
      slots.close();
      session.destroy();
    });
  }

  /** Each call has its own credentials, so the connection belongs to a user if its last call or any open one does. */
  private computeSlotUsage({
    connection,
    principal,
    exchanges,
    slots,
    idleSinceMs,
  }: ClientConnection): ConnectionSlotUsage {
    const { clock, classifyClient = (): ClientKind => 'user' } = this.options;
    let client = classifyClient(slots.lastPrincipal ?? principal);
    for (const { call } of exchanges) {
      if (client === 'user') break;
      if (classifyClient(call.principal) === 'user') client = 'user';
    }
    const isIdle = clock.nowMs() - idleSinceMs >= connection.idleAfterMs;
    return { client, activity: exchanges.size > 0 ? 'busy' : isIdle ? 'idle' : 'quiet' };
  }

  private onStream(client: ClientConnection, stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
    // A reset by the client is an error here. The `close` event follows it.
    stream.on('error', () => undefined);
    if (stream.destroyed || stream.closed) return void stream.destroy();
    if (client.exchanges.size >= this.limits.streamsMax) return stream.close(constants.NGHTTP2_REFUSED_STREAM);
    if (headers[':method'] !== 'POST' || !/^application\/grpc($|\+proto|;)/.test(headers['content-type'] ?? '')) {
      return rejectPlainRequest(stream, headers[':method']);
    }
    try {
      if (client.rejection !== undefined) throw client.rejection;
      if (this.callCount >= this.limits.callsMax) throw etcdErrors.tooManyRequests;
      this.beginExchange(client, stream, headers);
    } catch (error) {
      rejectStream(stream, toEtcdError(error));
    }
  }

  private beginExchange(client: ClientConnection, stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
    const { principal, address, exchanges, calls, slots } = client;
    const path = headers[':path'] ?? '';
    const name = methodsByPath.get(path);
    if (name === undefined) throw new EtcdError(grpcCodes.UNIMPLEMENTED, `unknown method ${path.slice(0, 100)}`);
    if (headers.origin !== undefined) throw originRejectedError;
    if ((headers['grpc-encoding'] ?? 'identity') !== 'identity') throw compressionUnsupportedError;
    const call = new EtcdCall({
      principal,
      token: headers['token']?.toString() ?? headers.authorization,
      address,
      connectionSlots: slots,
      requiresLeader: headers['hasleader'] === 'true',
      deadlineMs: this.options.clock.nowMs() + parseTimeout(headers['grpc-timeout']?.toString()),
      acceptsChunks: true,
    });
    const exchange = new GrpcExchange(stream, name, call, this.options.server, calls);
    this.callCount++;
    exchanges.add(exchange);
    if (call.deadlineMs < Infinity) this.exchangesWithDeadline.add(exchange);
  }

  private endExchange(client: ClientConnection, exchange: GrpcExchange): void {
    if (client.exchanges.delete(exchange)) this.callCount--;
    this.exchangesWithDeadline.delete(exchange);
    client.idleSinceMs = this.options.clock.nowMs();
  }

  private expireCalls(): void {
    const nowMs = this.options.clock.nowMs();
    for (const exchange of this.exchangesWithDeadline) {
      if (exchange.call.deadlineMs > nowMs) continue;
      this.exchangesWithDeadline.delete(exchange);
      exchange.end(etcdErrors.deadlineExceeded);
    }
  }
}

function rejectPlainRequest(stream: ServerHttp2Stream, method: string | undefined): void {
  stream.respond({ ':status': 415, 'content-type': 'text/plain' }, { waitForTrailers: true });
  // Without trailers of its own, the response would get those of a successful call.
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': String(grpcCodes.INTERNAL) }));
  stream.resume();
  if (method !== 'HEAD') stream.end('HTTP/2 at this address serves only gRPC; use HTTP/1.1 for other requests\n');
}
