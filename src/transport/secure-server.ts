// The node's HTTPS server. It must not read any part of a request before the certificate is verified
// (tls-policy.ts). A rejected client, or one that sends plain HTTP, receives the reason and nothing else.

import { createServer, type Server } from 'node:https';
import type { ServerOptions } from 'node:http';
import type { Server as NetServer, Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { EventReporter } from '../base/env.js';
import type { KvorumError } from '../base/errors.js';
import { packPeerCertificates } from '../certificates/peer-certificates.js';
import type { TransportEvent } from './events.js';
import { HandshakeQueue } from './handshakes.js';
import { rejectConnection } from './http.js';
import type { TransportLimits } from './limits.js';
import { alpnProtocols, type VerifiedPeer, type TlsAuthenticator } from './tls-policy.js';

export interface SecureServerOptions {
  readonly http: ServerOptions;
  readonly authenticator: TlsAuthenticator;
  readonly limits: Pick<TransportLimits, 'httpTimeoutMs' | 'handshakesMax'>;
  readonly report: EventReporter<TransportEvent>;
  /** Whether a member is connected from the same address. Such handshakes get priority. */
  readonly isFromMember: (socket: Socket) => boolean;
  /** Called when a handshake starts. The time spent in the queue must not count as idle time. */
  readonly onHandshake: (socket: Socket) => void;
  /** Receives each socket that is closed because of its protocol or its certificate. */
  readonly onRefused: (tcpSocket: Socket) => void;
  /** Receives each verified socket, and the function that serves HTTP/1.1 on it. */
  readonly onVerified: (socket: Socket, serve: (socket: Socket) => void) => void;
}

/** First byte of a TLS handshake. HTTP begins with a letter. */
const tlsHandshakeRecordType = 22;
const plaintextMessage =
  'this address speaks TLS, but the request was plaintext: kvorum clients need ca, cert and key (KVORUM_CA, KVORUM_CERT, KVORUM_CERT_KEY), members need tls in their cluster file, and other tools need https://';

/**
 * Certificates re-verified per event-loop tick. Each takes about a millisecond, and there may be thousands.
 */
const reverifyBatchSize = 8;

/** Node's own limit cannot be turned off, and would close a connection whose handshake a pause of the process delayed. */
const builtInHandshakeTimeoutMs = 2 ** 31 - 1;

/** The time limit of a handshake is counted in this many checks. */
const handshakeCheckCount = 5;

export class SecureServer {
  readonly server: Server;
  private readonly options: SecureServerOptions;
  readonly handshakeQueue: HandshakeQueue;
  /** Accepted sockets that have not finished the handshake. */
  private readonly handshakingSockets = new Map<string, Socket>();
  /**
   * The first bytes of queued sockets. They are read early because a socket emits `end` only after its data
   * is consumed.
   */
  private readonly firstBytes = new WeakMap<Socket, Buffer>();
  /** The underlying TCP socket and the verified identity of each TLS socket. */
  private readonly verifiedSockets = new WeakMap<object, { readonly tcpSocket: Socket; readonly peer: VerifiedPeer }>();
  /** All open, verified sockets, whether HTTP or WebSocket. */
  private readonly openSockets = new Set<TLSSocket>();

  constructor(options: SecureServerOptions) {
    this.options = options;
    const { http, authenticator, limits, isFromMember, onHandshake } = options;
    this.server = createServer({
      ...http,
      ...authenticator.serverOptions(),
      handshakeTimeout: builtInHandshakeTimeoutMs,
    });
    const serveHandshake = detachListener(this.server, 'connection');
    const startHandshake = (socket: Socket): void => {
      onHandshake(socket);
      socket.off('end', destroyOnEnd).unshift(this.firstBytes.get(socket));
      this.firstBytes.delete(socket);
      this.limitHandshakeTime(socket);
      serveHandshake(socket);
    };
    const serve = detachListener(this.server, 'secureConnection');
    this.handshakeQueue = new HandshakeQueue({
      startHandshake,
      concurrentHandshakesMax: limits.handshakesMax,
      isFromMember,
    });
    this.server.on('connection', (socket: Socket) => this.accept(socket));
    this.server.on('secureConnection', (socket) => this.onSecureConnection(socket, serve));
    this.server.prependListener('tlsClientError', (error, socket) => this.onHandshakeError(error, socket));
  }

  /** The TCP socket under a TLS socket. Any other socket is returned unchanged. */
  tcpSocket(socket: Socket): Socket {
    return this.verifiedSockets.get(socket)?.tcpSocket ?? socket;
  }

  getVerifiedPeer(socket: object): VerifiedPeer | undefined {
    return this.verifiedSockets.get(socket)?.peer;
  }

  /** Applies a changed TLS policy, and closes the connections that are no longer trusted. */
  applyTlsPolicy(): void {
    this.server.setSecureContext(this.options.authenticator.serverOptions());
    this.closeUntrusted([...this.openSockets], 0, 0);
  }

  /** Re-verifies the sockets in batches, yielding to the event loop between them. */
  private closeUntrusted(sockets: readonly TLSSocket[], from: number, closed: number): void {
    const { authenticator, report } = this.options;
    const end = from + reverifyBatchSize;
    const lost = sockets.slice(from, end).filter((socket) => !authenticator.isStillTrusted(socket));
    sockets.slice(from, end).forEach(packPeerCertificates);
    for (const socket of lost) socket.destroy();
    const sum = closed + lost.length;
    if (end < sockets.length) setImmediate(() => this.closeUntrusted(sockets, end, sum));
    else if (sum > 0) report({ kind: 'trustLost', closed: sum });
  }

  private accept(socket: Socket): void {
    const name = connectionKey(socket);
    this.handshakingSockets.set(name, socket);
    this.handshakeQueue.onConnectionAccepted();
    socket.on('error', () => socket.destroy());
    socket.once('close', () => {
      if (this.handshakingSockets.get(name) === socket) this.handshakingSockets.delete(name);
      this.handshakeQueue.onHandshakeEnded(socket);
      clearTimeout(idleTimer);
    });
    let isSilent = true;
    const destroyIfSilent = (): void => {
      if (isSilent) socket.destroy();
    };
    // After a pause of the process, timers fire before the input that arrived meanwhile is read.
    const idleTimer = setTimeout(() => setImmediate(destroyIfSilent), this.options.limits.httpTimeoutMs);
    // A socket joins the handshake queue only after it sends something, so idle ones delay no others.
    onFirstBytes(socket, (bytes) => {
      isSilent = false;
      clearTimeout(idleTimer);
      if (bytes[0] !== tlsHandshakeRecordType) {
        this.options.onRefused(socket);
        return rejectConnection(socket.resume(), 400, plaintextMessage, 'PROTOCOL');
      }
      this.firstBytes.set(socket, bytes);
      this.handshakeQueue.accept(socket.once('end', destroyOnEnd), bytes.includes(alpnProtocols.member));
    });
  }

  /**
   * Closes the socket unless its handshake ends within `httpTimeoutMs`. A pause of the process counts as one check,
   * however long it is, because the client still needs up to two round trips afterwards.
   */
  private limitHandshakeTime(socket: Socket, checksLeft = handshakeCheckCount): void {
    const check = (): void => {
      if (socket.destroyed || this.handshakingSockets.get(connectionKey(socket)) !== socket) return;
      if (checksLeft > 1) this.limitHandshakeTime(socket, checksLeft - 1);
      else socket.destroy();
    };
    setTimeout(() => setImmediate(check), this.options.limits.httpTimeoutMs / handshakeCheckCount).unref();
  }

  /** OpenSSL reports an unsupported version or an alert. A client that only disconnects causes ECONNRESET instead. */
  private onHandshakeError({ code }: NodeJS.ErrnoException, socket: TLSSocket): void {
    const tcpSocket = this.handshakingSockets.get(connectionKey(socket));
    if (tcpSocket !== undefined && code?.startsWith('ERR_SSL_') === true) this.options.onRefused(tcpSocket);
  }

  private onSecureConnection(socket: TLSSocket, serve: (socket: Socket) => void): void {
    const tcpSocket = this.handshakingSockets.get(connectionKey(socket));
    if (tcpSocket === undefined) {
      // The TCP socket was closed during the handshake.
      socket.destroy();
      return;
    }
    this.handshakingSockets.delete(connectionKey(socket));
    this.handshakeQueue.onHandshakeEnded(tcpSocket);
    try {
      const verified = this.options.authenticator.verifyInbound(socket);
      this.verifiedSockets.set(socket, { tcpSocket, peer: verified });
    } catch (error) {
      const { message, code } = error as KvorumError;
      this.options.report({
        kind: 'certificateRefused',
        address: socket.remoteAddress ?? '',
        reason: message,
      });
      socket.on('error', () => socket.destroy());
      this.options.onRefused(tcpSocket);
      rejectConnection(socket, 403, message, code);
      return;
    }
    packPeerCertificates(socket);
    this.openSockets.add(socket);
    socket.once('close', () => this.openSockets.delete(socket));
    this.options.onVerified(socket, serve);
  }
}

/** Calls back with the first bytes that arrive; never if none do. */
function onFirstBytes(socket: Socket, callback: (bytes: Buffer) => void): void {
  const bytes = socket.read() as Buffer | null;
  if (bytes === null) socket.once('readable', () => onFirstBytes(socket, callback));
  else callback(bytes);
}

/** Handles a client that disconnects while queued for its handshake. */
function destroyOnEnd(this: Socket): void {
  this.destroy();
}

/**
 * Detaches the server's built-in listener and returns it, so that it can be called later. The server still
 * tracks the connections it serves, for request timeouts and shutdown.
 */
export function detachListener(server: NetServer, event: string): (socket: Socket) => void {
  const [builtIn] = server.listeners(event);
  server.removeAllListeners(event);
  return (socket) => void (builtIn as (this: NetServer, socket: Socket) => void).call(server, socket);
}

/**
 * A unique key for an open connection. It includes the local address, because one remote port can connect to
 * several of them.
 */
function connectionKey({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
}
