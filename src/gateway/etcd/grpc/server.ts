// Serves gRPC on HTTP/2 connections. It admits connections and calls, enforces deadlines, and turns each stream into
// a call. Bad input ends only its own call or connection.

import type { ClientKind, Clock, ConnectionSlotUsage, EventReporter } from '../../../base/env.js';
import { clientAddress } from '../../../base/http.js';
import { Http2Connection, type ConnectionListener } from '../../../http2/connection.js';
import type { RequestHead } from '../../../http2/fields.js';
import { encodeHeaderBlock } from '../../../http2/hpack.js';
import { http2Limits } from '../../../http2/limits.js';
import type { Http2Stream } from '../../../http2/stream.js';
import { toPrincipal, type Principal } from '../../../server/api/caller.js';
import type { TransportEvent } from '../../../transport/events.js';
import type { Http2Socket } from '../../../transport/http2-socket.js';
import { ConnectionSlots } from '../auth/connection-slots.js';
import { EtcdError, etcdErrors, grpcCodes, originRejectedError, toEtcdError } from '../errors.js';
import { grpcPath, methodNames } from '../proto/methods.js';
import { EtcdCall, type EtcdServer } from '../service.js';
import { GrpcExchange, rejectStream, type ExchangeOwner } from './exchange.js';
import { compressionUnsupportedError, parseTimeout } from './framing.js';

export interface GrpcServerOptions {
  readonly server: EtcdServer;
  readonly clock: Clock;
  readonly report?: EventReporter<TransportEvent>;
  /** Default: every caller is a user. */
  readonly classifyClient?: (principal: Principal) => ClientKind;
  /** Overrides for tests. */
  readonly limits?: Partial<typeof grpcLimits>;
}

export const grpcLimits = {
  // A call whose stream is reset counts towards `streamsMax` until its work has ended (CVE-2023-44487).
  ...http2Limits,
  /** Calls on the node. */
  callsMax: 100_000,
  /** The time for the rest of the preface, which ends with the client's settings. */
  prefaceTimeoutMs: 5_000,
  /** The time in which a large unary request must arrive. */
  requestTimeoutMs: 120_000,
  deadlineCheckMs: 100,
};

/** The calls of a crowd reach their deadlines together, and ending all at once would block the event loop. */
const expiredPerCheckMax = 1_000;

const methodsByPath = new Map(methodNames.map((name) => [grpcPath(name), name]));

const plainResponse = {
  headers: encodeHeaderBlock({ ':status': '415', 'content-type': 'text/plain' }),
  body: Buffer.from('HTTP/2 at this address serves only gRPC; use HTTP/1.1 for other requests\n'),
  trailers: encodeHeaderBlock({ 'grpc-status': String(grpcCodes.INTERNAL) }),
};

interface ClientConnection {
  readonly socket: Http2Socket;
  readonly connection: Http2Connection;
  readonly principal: Principal;
  readonly address: string;
  readonly exchanges: Set<GrpcExchange>;
  readonly owner: ExchangeOwner;
  readonly slots: ConnectionSlots;
  readonly prefaceTimer: NodeJS.Timeout;
  /** When its last call ended, or else when it connected. */
  idleSinceMs: number;
  isAdmitted: boolean;
  /** Set if the node's limit on client connections rejected this connection. */
  rejection: EtcdError | undefined;
}

export class GrpcServer {
  private readonly options: GrpcServerOptions;
  private readonly limits: typeof grpcLimits;
  private readonly clients = new Set<ClientConnection>();
  private readonly exchangesWithDeadline = new Set<GrpcExchange>();
  private readonly deadlineTimer: NodeJS.Timeout;
  private readonly headersTooLargeError: EtcdError;
  private callCount = 0;
  private isDraining = false;
  private isClosed = false;

  constructor(options: GrpcServerOptions) {
    this.options = options;
    this.limits = { ...grpcLimits, ...options.limits };
    const { headerBytesMax, deadlineCheckMs } = this.limits;
    const message = `grpc: the request's metadata exceeds the limit of ${headerBytesMax} bytes`;
    this.headersTooLargeError = new EtcdError(grpcCodes.RESOURCE_EXHAUSTED, message);
    this.deadlineTimer = setInterval(() => this.expireCalls(), deadlineCheckMs).unref();
  }

  accept(socket: Http2Socket): void {
    if (socket.isClosed || this.isClosed) return socket.drop();
    const listener: ConnectionListener = {
      onReady: () => this.admit(client),
      onRequest: (stream, head) => this.onRequest(client, stream, head),
      onWork: () => socket.wake(),
      onFailed: ({ code, message: reason }) =>
        this.options.report?.({ kind: 'grpcProtocolError', address: socket.remote.address, code, reason }),
    };
    const client: ClientConnection = {
      socket,
      connection: new Http2Connection(this.limits, listener, performance.now()),
      principal: toPrincipal(socket.identity),
      address: clientAddress(socket.remote),
      exchanges: new Set(),
      owner: {
        requestBudget: socket.requestBudget,
        requestTimeoutMs: this.limits.requestTimeoutMs,
        isDraining: () => this.isDraining,
        onDone: (exchange) => this.endExchange(client, exchange),
      },
      slots: new ConnectionSlots(),
      // After a pause of the process, timers fire before the input that arrived meanwhile is read.
      prefaceTimer: setTimeout(() => setImmediate(() => this.onPrefaceTimeout(client)), this.limits.prefaceTimeoutMs),
      idleSinceMs: this.options.clock.nowMs(),
      isAdmitted: false,
      rejection: undefined,
    };
    socket.countRetainedBytes = () => {
      let bytes = 0;
      for (const exchange of client.exchanges) bytes += exchange.retainedBytes;
      return bytes;
    };
    this.clients.add(client);
    void socket.closed.then(() => {
      clearTimeout(client.prefaceTimer);
      this.clients.delete(client);
      client.slots.close();
    });
    socket.start(client.connection);
    // A client such as nginx sends its call without waiting for the settings, so a late connection is served too.
    if (this.isDraining) client.connection.drain(performance.now());
  }

  /**
   * Begins a graceful stop: asks every client, also one that connects later, to start no more calls. Calls that are
   * already on their way are still dispatched. Each connection closes when its calls have ended and their responses
   * are sent. Resolves when the present ones are closed, so the caller must end endless streams and set a time limit.
   */
  async drain(): Promise<void> {
    this.isDraining = true;
    for (const { connection } of this.clients) connection.drain(performance.now());
    await Promise.all([...this.clients].map(({ socket }) => socket.closed));
  }

  /** Ends the remaining calls, which clients see as UNAVAILABLE, and closes all connections. */
  close(): void {
    this.isDraining = this.isClosed = true;
    clearInterval(this.deadlineTimer);
    for (const { connection, exchanges, socket } of this.clients) {
      connection.stopAccepting();
      for (const exchange of exchanges) exchange.cutShort();
      socket.finish();
    }
  }

  private admit(client: ClientConnection): void {
    client.isAdmitted = client.socket.admit(() => this.computeSlotUsage(client)) === undefined;
    // A rejected connection stays open until `prefaceTimer` fires, which is long enough to report why.
    if (client.isAdmitted) clearTimeout(client.prefaceTimer);
    else client.rejection = etcdErrors.tooManyRequests;
  }

  private onPrefaceTimeout({ isAdmitted, rejection, connection, prefaceTimer, socket }: ClientConnection): void {
    if (isAdmitted) return;
    // When a fleet connects at once, a preface that came in time may still wait behind the input of others.
    if (rejection === undefined && connection.canStep) prefaceTimer.refresh();
    else socket.drop();
  }

  /** Each call has its own credentials, so the connection belongs to a user if its last call or any open one does. */
  private computeSlotUsage({
    socket,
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
    const isIdle = clock.nowMs() - idleSinceMs >= socket.idleAfterMs;
    const principalName = (slots.lastPrincipal ?? principal).name;
    return { client, activity: exchanges.size > 0 ? 'busy' : isIdle ? 'idle' : 'quiet', principalName };
  }

  private onRequest(client: ClientConnection, stream: Http2Stream, head: RequestHead | undefined): void {
    if (client.exchanges.size >= this.limits.streamsMax) return stream.reset('REFUSED_STREAM');
    if (head === undefined) return rejectStream(stream, this.headersTooLargeError);
    if (head.method !== 'POST' || !isGrpcContentType(head.get('content-type'))) {
      return rejectPlainRequest(stream, head.method);
    }
    try {
      if (client.rejection !== undefined) throw client.rejection;
      if (this.callCount >= this.limits.callsMax) throw etcdErrors.tooManyRequests;
      this.beginExchange(client, stream, head);
    } catch (error) {
      const failure = toEtcdError(error);
      const caller = { principal: client.slots.lastPrincipal ?? client.principal, connection: client.socket.remote };
      this.options.server.countCall(methodsByPath.get(head.path), caller, failure);
      rejectStream(stream, failure);
    }
  }

  private beginExchange(client: ClientConnection, stream: Http2Stream, head: RequestHead): void {
    const { principal, address, exchanges, owner, slots } = client;
    const name = methodsByPath.get(head.path);
    if (name === undefined) throw new EtcdError(grpcCodes.UNIMPLEMENTED, `unknown method ${head.path.slice(0, 100)}`);
    if (head.get('origin') !== undefined) throw originRejectedError;
    if ((head.get('grpc-encoding') ?? 'identity') !== 'identity') throw compressionUnsupportedError;
    const call = new EtcdCall({
      principal,
      token: head.get('token') ?? head.get('authorization'),
      address,
      connection: client.socket.remote,
      connectionSlots: slots,
      requiresLeader: head.get('hasleader') === 'true',
      deadlineMs: this.options.clock.nowMs() + parseTimeout(head.get('grpc-timeout')),
      acceptsChunks: true,
    });
    const exchange = new GrpcExchange(stream, name, call, this.options.server, owner);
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
    let count = 0;
    for (const exchange of this.exchangesWithDeadline) {
      if (exchange.call.deadlineMs > nowMs) continue;
      if (++count > expiredPerCheckMax) return;
      this.exchangesWithDeadline.delete(exchange);
      exchange.end(etcdErrors.deadlineExceeded);
    }
  }
}

function isGrpcContentType(type = ''): boolean {
  return type === 'application/grpc' || /^application\/grpc(\+proto|;)/.test(type);
}

function rejectPlainRequest(stream: Http2Stream, method: string): void {
  if (method === 'HEAD') return stream.end(plainResponse.headers);
  stream.respond(plainResponse.headers);
  stream.write(plainResponse.body);
  stream.end(plainResponse.trailers);
}
