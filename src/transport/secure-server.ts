// The HTTPS server of a node's address. Must look at no byte of a request before the certificate was judged
// (security.ts). Whoever is refused is told why, and hears nothing else; so is who speaks HTTP without TLS.

import { createServer, type Server } from 'node:https';
import type { ServerOptions } from 'node:http';
import type { Server as NetServer, Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { Report } from '../base/env.js';
import type { KvorumError } from '../base/errors.js';
import type { TransportEvent } from './events.js';
import { Handshakes } from './handshakes.js';
import { refuseConnection } from './http.js';
import type { TransportLimits } from './limits.js';
import type { Proven, Security } from './security.js';

export interface SecureServerOptions {
  readonly http: ServerOptions;
  readonly security: Security;
  readonly limits: Pick<TransportLimits, 'httpTimeoutMs' | 'handshakesMax'>;
  readonly report: Report<TransportEvent>;
  /** Whether a member is connected from the same address: such handshakes go first. */
  readonly isFromMember: (socket: Socket) => boolean;
  /** A handshake begins. Until now the connection had to wait for it, so its silence says nothing. */
  readonly onHandshake: (socket: Socket) => void;
}

/** First byte of a TLS handshake. HTTP begins with a letter. */
const handshakeByte = 22;
const plainWords =
  'this address speaks TLS, and the request came without it: clients of kvorum need ca, cert and key ' +
  '(KVORUM_CA, KVORUM_CERT, KVORUM_CERT_KEY), members tls in their cluster file, others https://';

/** To judge one again takes half a millisecond, and there may be thousands. */
const judgedAtOnce = 8;

export class SecureServer {
  readonly server: Server;
  private readonly options: SecureServerOptions;
  private readonly handshakes: Handshakes;
  /** Accepted, and not through the handshake yet. */
  private readonly accepted = new Map<string, Socket>();
  /** Of those that wait for it: a socket tells of its end only when all before that was taken from it. */
  private readonly firstBytes = new WeakMap<Socket, Buffer>();
  /** The accepted socket below a secured one, and who is at the other end. */
  private readonly entered = new WeakMap<object, { readonly below: Socket; readonly proven: Proven }>();
  /** Let in and not gone, whatever they have asked for so far. */
  private readonly inside = new Set<TLSSocket>();

  constructor(options: SecureServerOptions) {
    this.options = options;
    const { http, security, limits, isFromMember, onHandshake } = options;
    this.server = createServer({ ...http, ...security.serverOptions(limits.httpTimeoutMs) });
    const serveHandshake = takeOver(this.server, 'connection');
    const begin = (socket: Socket): void => {
      onHandshake(socket);
      socket.off('end', giveUp).unshift(this.firstBytes.get(socket));
      this.firstBytes.delete(socket);
      serveHandshake(socket);
    };
    const serve = takeOver(this.server, 'secureConnection');
    this.handshakes = new Handshakes({ begin, runningMax: limits.handshakesMax, isFromMember });
    this.server.on('connection', (socket: Socket) => this.arrive(socket));
    this.server.on('secureConnection', (socket) => this.secured(socket, serve));
  }

  /** The socket that was accepted; `socket` itself where it is none that came through a handshake. */
  below(socket: Socket): Socket {
    return this.entered.get(socket)?.below ?? socket;
  }

  provenOf(socket: object): Proven | undefined {
    return this.entered.get(socket)?.proven;
  }

  /** To be called when what `security` shows and trusts has changed: who lost his trust is cut off. */
  renew(): void {
    const { security, limits } = this.options;
    this.server.setSecureContext(security.serverOptions(limits.httpTimeoutMs));
    this.cutOff([...this.inside], 0, 0);
  }

  /** Goes on in later turns of the loop, in which others are served. */
  private cutOff(sockets: readonly TLSSocket[], from: number, closed: number): void {
    const { security, report } = this.options;
    const end = from + judgedAtOnce;
    const lost = sockets.slice(from, end).filter((socket) => !security.isStillTrusted(socket));
    for (const socket of lost) socket.destroy();
    const sum = closed + lost.length;
    if (end < sockets.length) setImmediate(() => this.cutOff(sockets, end, sum));
    else if (sum > 0) report({ kind: 'trustLost', closed: sum });
  }

  private arrive(socket: Socket): void {
    const name = nameOf(socket);
    this.accepted.set(name, socket);
    this.handshakes.accepted();
    socket.on('error', () => socket.destroy());
    socket.once('close', () => {
      if (this.accepted.get(name) === socket) this.accepted.delete(name);
      this.handshakes.end(socket);
      clearTimeout(patience);
    });
    const patience = setTimeout(() => socket.destroy(), this.options.limits.httpTimeoutMs);
    // Whoever says nothing takes no turn from others.
    whenHeard(socket, (bytes) => {
      clearTimeout(patience);
      if (bytes[0] !== handshakeByte) return refuseConnection(socket.resume(), 400, plainWords, 'PROTOCOL');
      this.firstBytes.set(socket, bytes);
      this.handshakes.arrive(socket.once('end', giveUp));
    });
  }

  private secured(socket: TLSSocket, serve: (socket: Socket) => void): void {
    const below = this.accepted.get(nameOf(socket));
    if (below === undefined) {
      // It was closed meanwhile.
      socket.destroy();
      return;
    }
    this.accepted.delete(nameOf(socket));
    this.handshakes.end(below);
    try {
      const proven = this.options.security.judgeAccepted(socket);
      this.entered.set(socket, { below, proven });
    } catch (error) {
      const { message, code } = error as KvorumError;
      this.options.report({
        kind: 'certificateRefused',
        address: socket.remoteAddress ?? '',
        reason: message,
      });
      socket.on('error', () => socket.destroy());
      refuseConnection(socket, 403, message, code);
      return;
    }
    this.inside.add(socket);
    socket.once('close', () => this.inside.delete(socket));
    serve(socket);
  }
}

/** Calls back with the first bytes that arrive; never if none do. */
function whenHeard(socket: Socket, heard: (bytes: Buffer) => void): void {
  const bytes = socket.read() as Buffer | null;
  if (bytes === null) socket.once('readable', () => whenHeard(socket, heard));
  else heard(bytes);
}

/** The other side has not waited for its handshake. */
function giveUp(this: Socket): void {
  this.destroy();
}

/**
 * Takes the server's own listener away from it, to be called when it is time. The server still keeps account
 * of what it serves: deadlines of requests, and whom to close at its end.
 */
function takeOver(server: NetServer, event: string): (socket: Socket) => void {
  const [own] = server.listeners(event);
  server.removeAllListeners(event);
  return (socket) => void (own as (this: NetServer, socket: Socket) => void).call(server, socket);
}

/** One for each connection that is open: who has one port may come to several addresses of this machine. */
function nameOf({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}
