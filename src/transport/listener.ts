// The node's listener: serves HTTP (http.ts) and WebSocket upgrades on /raft and /client, over TLS if
// configured (secure-server.ts). It enforces admission control (admission.ts) and hands open connections to its
// owner without reading their messages. Every connection gets a response or is closed, and the connection
// limits are never exceeded.

import { createServer, IncomingMessage, type Server, type ServerOptions, type ServerResponse } from 'node:http';
import { createServer as createTcpServer, type Server as TcpServer, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { WebSocketServer, type ServerOptions as WebSocketServerOptions } from 'ws';
import type { Identity, ConnectionSlotUsage } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import { parseBearerToken } from '../base/http.js';
import { isNodeRuntime } from '../base/platform.js';
import { wireLimits } from '../wire/limits.js';
import { loopbackHeaderName, formatLoopbackPorts } from '../wire/masking.js';
import { acceptPriority } from './accept-priority.js';
import { Admission, toOrigin, type ClientSlots, type NoSlotReason, type SlotKind } from './admission.js';
import { ApiMounts } from './api-mounts.js';
import { ConnectionDrain } from './drain.js';
import { HttpDispatcher, requestPath, rejectConnection, type HttpRoutes } from './http.js';
import { InputSlicer } from './input-slicer.js';
import type { TransportLimits } from './limits.js';
import type { Connection } from './link.js';
import { listenOn, resizeAcceptQueue, type BindOptions } from './bind.js';
import { ProtocolSwitch } from './protocol-switch.js';
import { ReconnectStorm } from './reconnect-storm.js';
import { RequestBudget } from './request-budget.js';
import { detachListener, SecureServer } from './secure-server.js';
import type { TlsAuthenticator } from './tls-policy.js';

export interface ListenerOptions extends BindOptions {
  /** The plain HTTP routes. Called by `listen`. */
  readonly routes: () => HttpRoutes;
  readonly limits: TransportLimits;
  /** `undefined` without TLS: connections are not authenticated here. */
  readonly authenticator: TlsAuthenticator | undefined;
  readonly onAccepted: (kind: SlotKind, connection: Connection) => void;
}

/** How many unauthenticated connections are closed when file descriptors run low. */
const evictionBatchSize = 8;

/**
 * A request whose offer to upgrade is ignored unless it is for WebSocket (RFC 9110, 7.8). Java's HTTP clients offer
 * HTTP/2 or TLS by default, and Node would treat such a request as an upgrade, without reading its body.
 */
class ListenerRequest extends IncomingMessage {
  declare private isUpgrade: boolean;

  get upgrade(): boolean {
    return this.isUpgrade && (this.method === 'CONNECT' || this.headers.upgrade?.toLowerCase() === 'websocket');
  }

  set upgrade(isUpgrade: boolean) {
    this.isUpgrade = isUpgrade;
  }
}

export class Listener {
  readonly apiMounts: ApiMounts;
  readonly protocolSwitch: ProtocolSwitch;
  private readonly options: ListenerOptions;
  private readonly server: Server;
  /** The servers of further addresses. They pass their connections to `server`. */
  private readonly extraServers: TcpServer[] = [];
  private readonly secureServer: SecureServer | undefined;
  private readonly webSocketServer: WebSocketServer;
  private readonly admission: Admission<Socket>;
  private readonly connectionDrain: ConnectionDrain;
  private readonly inputSlicer = new InputSlicer();
  private readonly storm: ReconnectStorm;
  /** The TCP sockets that have sent neither a hello nor a request, and that the node has not refused. */
  private readonly unservedSockets = new WeakSet<Socket>();

  constructor(options: ListenerOptions) {
    this.options = options;
    const { limits, authenticator, report } = options;
    const http: ServerOptions = {
      noDelay: true,
      IncomingMessage: ListenerRequest,
      maxHeaderSize: limits.httpHeadBytesMax,
      keepAliveTimeout: limits.httpIdleTimeoutMs,
      // The time limit of a body depends on its route, so the code that reads the body enforces it.
      requestTimeout: 0,
      headersTimeout: limits.httpTimeoutMs,
      // How often Node checks the timeout of the headers.
      connectionsCheckingInterval: limits.httpTimeoutMs / 2,
    };
    const getIdentity = (socket: Socket): Identity | undefined => this.secureServer?.getVerifiedPeer(socket)?.identity;
    const admit = (socket: Socket, usage: () => ConnectionSlotUsage): KvorumError | undefined =>
      this.admit(socket, 'client', usage);
    const requestBudget = new RequestBudget(limits.bufferedBytesMax);
    this.protocolSwitch = new ProtocolSwitch({
      requestBudget,
      timeoutMs: limits.httpTimeoutMs,
      idleAfterMs: limits.apiEvictableAfterMs,
      getIdentity,
      admit,
    });
    if (authenticator !== undefined) {
      this.secureServer = new SecureServer({
        http,
        authenticator,
        limits,
        report,
        isFromMember: (socket) => this.admission.hasMemberAt(toOrigin(socket.remoteAddress)),
        onHandshake: (socket) => this.admission.markActive(socket),
        onRefused: (socket) => this.unservedSockets.delete(socket),
        onVerified: (socket, serve) => this.protocolSwitch.route(socket, serve),
      });
    }
    this.server = this.secureServer?.server ?? this.createPlainServer(http);
    this.admission = new Admission(limits);
    this.storm = this.createStormDetector();
    this.apiMounts = new ApiMounts({
      limits,
      report,
      isSecure: authenticator !== undefined,
      getIdentity,
      admit,
      requestBudget,
    });
    this.connectionDrain = new ConnectionDrain(this.apiMounts, this.protocolSwitch);
    this.server.on('connection', (socket: Socket) => this.accept(socket));
    // `closeTimeout` is an option of ws that its type declarations do not have yet.
    const upgradeOptions: WebSocketServerOptions & { closeTimeout: number } = {
      noServer: true,
      clientTracking: false,
      perMessageDeflate: false,
      maxPayload: wireLimits.messageBytesMax,
      closeTimeout: limits.closeTimeoutMs,
    };
    this.webSocketServer = new WebSocketServer(upgradeOptions);
    this.webSocketServer.on('headers', (headers, { socket }) => {
      const connection = formatLoopbackPorts(socket);
      if (connection !== undefined) headers.push(`${loopbackHeaderName}: ${connection}`);
    });
    this.server.on('upgrade', (request, socket, head) => this.upgrade(request, socket, head));
  }

  /** Rejects with `CONFIG`, naming the address and a remedy, if it cannot be bound. */
  listen(): Promise<{ port: number }> {
    const { host, port, report, limits, routes } = this.options;
    const { httpBodyBytesMax: bodyBytesMax, httpTimeoutMs: timeoutMs } = limits;
    // `listen` may be retried after a DNS failure.
    this.server.removeAllListeners('request').removeAllListeners('checkContinue');
    const http = new HttpDispatcher({ routes: routes(), report, bodyBytesMax, timeoutMs, apiMounts: this.apiMounts });
    const take = (request: IncomingMessage, response: ServerResponse): void => {
      const socket = this.getTcpSocket(request.socket);
      this.admission.markActive(socket);
      this.markServed(socket);
      this.connectionDrain.onRequestOrClose(socket);
      http.dispatch(request, response);
    };
    // A caller that sends `Expect: 100-continue` is asked for its body only when the body is read.
    this.server.on('request', take).on('checkContinue', take);
    return listenOn(this.server, { host, port, report });
  }

  /** Accepts connections at another address too, under the same rules and limits. Rejects like `listen`. */
  async addListenAddress(host: string, port: number): Promise<{ port: number }> {
    const options = { allowHalfOpen: this.secureServer === undefined, noDelay: true };
    const server = createTcpServer(options, (socket) => this.server.emit('connection', socket));
    const bound = await listenOn(server, { host, port, report: this.options.report });
    this.extraServers.push(server);
    return bound;
  }

  /**
   * Counts an identified connection towards the limit for its kind (gives it a slot, see admission.ts).
   * Returns the error if no slot is free.
   */
  admit(socket: Socket, kind: SlotKind, usage?: () => ConnectionSlotUsage): KvorumError | undefined {
    this.markServed(this.getTcpSocket(socket));
    let reason = this.admission.admit(this.getTcpSocket(socket), kind, usage);
    const evicted = reason === undefined ? undefined : this.admission.evictClient(toOrigin(socket.remoteAddress));
    if (evicted !== undefined) {
      evicted.destroy();
      reason = this.admission.admit(this.getTcpSocket(socket), kind, usage);
    }
    if (reason === undefined && kind === 'client' && isNodeRuntime) this.inputSlicer.attach(socket);
    return reason === undefined ? undefined : clientLimitError(reason, this.options.limits, socket);
  }

  /** Frees the slot of a closing socket. It can then be evicted like an unauthenticated one. */
  release(socket: Socket): void {
    // The node has refused the hello, for example because it is still starting.
    this.unservedSockets.delete(this.getTcpSocket(socket));
    this.admission.release(this.getTcpSocket(socket))?.destroy();
  }

  /** Closes a few of the longest-idle unauthenticated connections to free file descriptors. */
  freeDescriptors(): void {
    for (let count = 0; count < evictionBatchSize; count++) this.admission.evictUnauthenticated()?.destroy();
  }

  get isInStorm(): boolean {
    return this.storm.isActive;
  }

  get memberCount(): number {
    return this.admission.count('member');
  }

  get clientSlots(): ClientSlots {
    return this.admission;
  }

  get clientCount(): number {
    return this.admission.count('client');
  }

  /** The number of unauthenticated connections, including plain HTTP. */
  get unauthenticatedCount(): number {
    return this.admission.unauthenticatedCount;
  }

  /** Stops accepting, and resolves when the APIs' requests have ended or `drainTimeoutMs` has passed. See drain.ts. */
  async drain(onClosed: () => void): Promise<void> {
    const { drainTimeoutMs: timeoutMs } = this.options.limits;
    const connections = await this.connectionDrain.run([this.server, ...this.extraServers], timeoutMs, onClosed);
    if (connections > 0) this.options.report({ kind: 'drainTimedOut', connections, timeoutMs });
    else this.server.closeIdleConnections();
  }

  /** Stops accepting, and resolves when every connection is closed. The owner must close the links. */
  async close(): Promise<void> {
    this.storm.stop();
    this.apiMounts.abortAll();
    this.protocolSwitch.closeUndecided();
    // The only possible error is that a server was not listening.
    const servers = [this.server, ...this.extraServers];
    await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  }

  /** Destroys all connections, in any state, except the WebSockets that were handed to the owner. */
  destroyConnections(): void {
    this.server.closeAllConnections();
    for (const connection of this.protocolSwitch.connections) connection.drop();
    for (
      let left = this.admission.evictUnauthenticated();
      left !== undefined;
      left = this.admission.evictUnauthenticated()
    )
      left.destroy();
  }

  /** Call this after the TLS policy in `authenticator` has changed. */
  applyTlsPolicy(): void {
    this.secureServer?.applyTlsPolicy();
  }

  private createStormDetector(): ReconnectStorm {
    return new ReconnectStorm({
      report: this.options.report,
      readAcceptPressure: () => acceptPriority.pressure,
      onChange: (isActive) => {
        for (const server of [this.server, ...this.extraServers]) resizeAcceptQueue(server, isActive);
        this.secureServer?.handshakeQueue.setStorm(isActive);
      },
    });
  }

  private markServed(tcpSocket: Socket): void {
    if (this.unservedSockets.delete(tcpSocket)) this.storm.onServed();
  }

  private createPlainServer(options: ServerOptions): Server {
    const server = createServer(options);
    const serve = detachListener(server, 'connection');
    return server.on('connection', (socket: Socket) => this.protocolSwitch.route(socket, serve));
  }

  /** The underlying TCP socket, which is what admission control tracks. */
  private getTcpSocket(socket: Socket): Socket {
    return this.secureServer?.tcpSocket(socket) ?? socket;
  }

  private upgrade(request: IncomingMessage, duplex: Duplex, head: Buffer): void {
    const tcpSocket = this.getTcpSocket(duplex as Socket);
    duplex.on('error', () => duplex.destroy());
    this.connectionDrain.onRequestOrClose(tcpSocket);
    // Every path that does not open the WebSocket is a refusal, here or in ws.
    this.unservedSockets.delete(tcpSocket);
    // Browsers always send an Origin header. Without this check, any web page could write to a node on the
    // developer's machine.
    if (request.headers.origin !== undefined)
      return rejectConnection(duplex, 403, 'web pages may not connect to a node (the request has an Origin header)');
    const kind = slotKindForPath(requestPath(request));
    if (kind === undefined) return rejectConnection(duplex, 404, 'connect to /client or /raft');
    const verified = this.secureServer?.getVerifiedPeer(duplex);
    if (this.secureServer !== undefined && verified?.kind !== kind) {
      return rejectConnection(
        duplex,
        403,
        `this path is only for a ${kind} connection, but the TLS handshake identified ${verified === undefined ? 'no role' : `a ${verified.kind}`}`,
      );
    }
    this.webSocketServer.handleUpgrade(request, duplex, head, (webSocket) => {
      const socket = duplex as Socket;
      this.unservedSockets.add(tcpSocket);
      this.options.onAccepted(kind, {
        webSocket,
        socket,
        identity: verified?.identity,
        token: parseBearerToken(request.headers),
      });
    });
  }

  private accept(socket: Socket): void {
    this.connectionDrain.onAccepted(socket);
    const origin = toOrigin(socket.remoteAddress);
    this.unservedSockets.add(socket);
    socket.once('close', () => {
      // A TCP health check sends nothing.
      if (this.unservedSockets.has(socket) && socket.bytesRead > 0 && !hasInvalidHttp(socket))
        this.storm.onAbandoned(origin.address);
      this.admission.remove(socket);
      this.connectionDrain.onRequestOrClose(socket);
    });
    this.admission.accept(socket, origin)?.destroy();
  }
}

/** Whether Node's parser has refused the socket's input, such as a TLS handshake. A truncated request is not refused. */
function hasInvalidHttp({ errored }: Socket): boolean {
  const code = (errored as NodeJS.ErrnoException | null)?.code ?? '';
  return code.startsWith('HPE_') && code !== 'HPE_INVALID_EOF_STATE';
}

function slotKindForPath(path: string): SlotKind | undefined {
  if (path === '/raft') return 'member';
  return path === '/client' ? 'client' : undefined;
}

/** Builds the error for a client that gets no slot. The message must fit into a WebSocket close reason. */
function clientLimitError(reason: NoSlotReason, limits: TransportLimits, { remoteAddress }: Socket): KvorumError {
  const { clientsMax, addressClientsMax } = limits;
  const message = {
    full: `the node is at its limit of ${clientsMax} clients: close some, raise limits.clientsMax or ulimit -n`,
    address: `${toOrigin(remoteAddress).address} is at its limit of ${addressClientsMax} clients: raise limits.addressClientsPercent`,
    memory: 'the node uses 75% of its memory limit, so it takes no more clients: close some, or raise that limit',
  }[reason];
  const details = { clientsMax, addressClientsMax, isFull: reason !== 'address' };
  return new KvorumError('OVERLOADED', message, { details });
}
