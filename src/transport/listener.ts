// The node's one address: HTTP (http.ts) and upgrades to /raft and /client, all over TLS where the node has
// certificates (secure-server.ts). Carries out what the doors decide about connections (doors.ts) and hands
// open ones on; what is said on them it does not see. Must answer or close whatever arrives, and never hold
// more connections than the limits say.

import { createServer, type IncomingMessage, type Server } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { WebSocketServer, type ServerOptions as WebSocketServerOptions } from 'ws';
import type { Report } from '../base/env.js';
import { wireLimits } from '../wire/limits.js';
import { connectionHeader, connectionHeaderOf } from '../wire/masking.js';
import type { TransportEvent } from './events.js';
import { Doors, originOf, type NoPlace, type PlaceKind } from './doors.js';
import { HttpTurns, pathOf, refuseConnection, type HttpRoutes } from './http.js';
import type { TransportLimits } from './limits.js';
import type { Connection } from './link.js';
import { listenOn } from './listening.js';
import { SecureServer } from './secure-server.js';
import type { Security } from './security.js';

export interface ListenerOptions {
  readonly host: string;
  /** 0: any free port. */
  readonly port: number;
  readonly report: Report<TransportEvent>;
  /** Of plain HTTP; asked for when it listens. */
  readonly routes: () => HttpRoutes;
  readonly limits: TransportLimits;
  /** `undefined`: whoever reaches the address is let in. */
  readonly security: Security | undefined;
  readonly onAccepted: (kind: PlaceKind, connection: Connection) => void;
}

/** Strangers that are closed when descriptors are short. */
const shedAtOnce = 8;

export class Listener {
  private readonly options: ListenerOptions;
  private readonly server: Server;
  private readonly secure: SecureServer | undefined;
  private readonly upgrades: WebSocketServer;
  private readonly doors: Doors<Socket>;

  constructor(options: ListenerOptions) {
    this.options = options;
    const { limits, security, report } = options;
    const http = {
      noDelay: true,
      requestTimeout: limits.httpTimeoutMs,
      headersTimeout: limits.httpTimeoutMs,
      // How often the two are looked at.
      connectionsCheckingInterval: limits.httpTimeoutMs / 2,
    };
    if (security !== undefined) {
      this.secure = new SecureServer({
        ...{ http, security, limits, report },
        isFromMember: (socket) => this.doors.hasMembersOf(originOf(socket.remoteAddress)),
        onHandshake: (socket) => this.doors.touch(socket),
      });
    }
    this.server = this.secure?.server ?? createServer(http);
    this.doors = new Doors(limits);
    this.server.on('connection', (socket: Socket) => this.arrive(socket));
    // `closeTimeout` is an option of ws that its type declarations do not have yet.
    const upgradeOptions: WebSocketServerOptions & { closeTimeout: number } = {
      noServer: true,
      clientTracking: false,
      perMessageDeflate: false,
      maxPayload: wireLimits.messageBytesMax,
      closeTimeout: limits.closeTimeoutMs,
    };
    this.upgrades = new WebSocketServer(upgradeOptions);
    this.upgrades.on('headers', (headers, { socket }) => {
      const connection = connectionHeaderOf(socket);
      if (connection !== undefined) headers.push(`${connectionHeader}: ${connection}`);
    });
    this.server.on('upgrade', (request, socket, head) => this.upgrade(request, socket, head));
  }

  /** Rejects with `CONFIG`, naming the address and what to do, when it cannot be listened on. */
  listen(): Promise<{ port: number }> {
    const { host, port, report, limits, routes } = this.options;
    const { httpBodyBytesMax: bodyBytesMax, httpTimeoutMs: timeoutMs } = limits;
    // May be called again after a name was not known.
    this.server.removeAllListeners('request');
    const http = new HttpTurns({ routes: routes(), report, bodyBytesMax, timeoutMs });
    this.server.on('request', (request, response) => {
      this.doors.touch(this.below(request.socket));
      http.take(request, response);
    });
    return listenOn(this.server, { host, port, report });
  }

  /** Whoever is at the other side has said who it is. Returns why there is no place for it. */
  admit(socket: Socket, kind: PlaceKind): NoPlace | undefined {
    return this.doors.admit(this.below(socket), kind);
  }

  /** The socket is being closed: it gives up its place, and is the first to go when strangers come. */
  release(socket: Socket): void {
    this.doors.release(this.below(socket))?.destroy();
  }

  /** Closes some strangers, those that were silent longest, for their descriptors. */
  shed(): void {
    for (let count = 0; count < shedAtOnce; count++) this.doors.shed()?.destroy();
  }

  /** Connections that have not said who they are, plain HTTP among them. */
  get strangers(): number {
    return this.doors.strangerCount;
  }

  /** Accepts nothing more; resolves when every connection is closed. Links are the owner's to close. */
  close(): Promise<void> {
    return new Promise((resolve) => {
      // The only error there is says that the server was not listening.
      this.server.close(() => resolve());
    });
  }

  /** Destroys all connections that are no links, whatever they wait for. */
  destroyConnections(): void {
    this.server.closeAllConnections();
    for (let left = this.doors.shed(); left !== undefined; left = this.doors.shed()) left.destroy();
  }

  /** To be called when what `security` shows and trusts has changed. */
  renew(): void {
    this.secure?.renew();
  }

  /** The connection that has the place. */
  private below(socket: Socket): Socket {
    return this.secure?.below(socket) ?? socket;
  }

  private upgrade(request: IncomingMessage, duplex: Duplex, head: Buffer): void {
    duplex.on('error', () => duplex.destroy());
    // Browsers always name the origin of the page. Without this check any page that a developer has open
    // could write to the node on his machine.
    if (request.headers.origin !== undefined)
      return refuseConnection(duplex, 403, 'pages may not connect to a node');
    const kind = kindOf(pathOf(request));
    if (kind === undefined) return refuseConnection(duplex, 404, 'connect to /client or /raft');
    const proven = this.secure?.provenOf(duplex);
    if (this.secure !== undefined && proven?.as !== kind) {
      return refuseConnection(duplex, 403, `who comes as a ${proven?.as ?? 'stranger'} is no ${kind}`);
    }
    this.upgrades.handleUpgrade(request, duplex, head, (webSocket) => {
      const socket = duplex as Socket;
      this.options.onAccepted(kind, { webSocket, socket, identity: proven?.identity });
    });
  }

  private arrive(socket: Socket): void {
    socket.once('close', () => this.doors.leave(socket));
    this.doors.arrive(socket, originOf(socket.remoteAddress))?.destroy();
  }
}

function kindOf(path: string): PlaceKind | undefined {
  if (path === '/raft') return 'member';
  return path === '/client' ? 'client' : undefined;
}
