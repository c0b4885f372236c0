// The APIs that are mounted on the node's listener, and the connections that use them. Unlike the fixed routes
// of `http.ts`, an API can admit its connections as clients, read large bodies and stream its responses.

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { ClientKind, Identity, RemoteOrigin, EventReporter, ConnectionSlotUsage } from '../base/env.js';
import type { KvorumError } from '../base/errors.js';
import type { ApiHandler } from '../base/http.js';
import { toOrigin } from './admission.js';
import { ApiExchange, type ApiCaller } from './api-exchange.js';
import type { BufferHolder, SharedSendBuffer } from './buffer-budget.js';
import type { TransportEvent } from './events.js';
import { Http1Scheduler } from './http1-scheduler.js';
import type { TransportLimits } from './limits.js';
import { RequestReservation, type RequestBudget } from './request-budget.js';

export interface ApiMountsOptions {
  readonly limits: TransportLimits;
  readonly requestBudget: RequestBudget;
  readonly report: EventReporter<TransportEvent>;
  readonly isSecure: boolean;
  readonly getIdentity: (socket: Socket) => Identity | undefined;
  /**
   * Counts the connection towards the client limit (gives it a client slot). Returns the error if the limit
   * is reached.
   */
  readonly admit: (socket: Socket, usage: () => ConnectionSlotUsage) => KvorumError | undefined;
}

/** With more connections than this, even parsing their requests or writing their responses would make a tick too long. */
export const crowdConnectionsMin = 600;

/** A connection that has sent a request to an API. */
export class ApiConnection implements ApiCaller, BufferHolder {
  readonly isSecure: boolean;
  readonly identity: Identity | undefined;
  readonly remote: RemoteOrigin;
  /** The request whose response has not ended yet. */
  exchange: ApiExchange | undefined;
  /** When its last response ended. */
  idleSinceMs = 0;
  private readonly socket: Socket;
  private readonly options: ApiMountsOptions;
  private isAdmitted = false;
  /** The caller of the last request that was admitted. */
  private lastClientKind: (() => ClientKind) | undefined;
  private lastPrincipalName: (() => string) | undefined;

  constructor(socket: Socket, options: ApiMountsOptions) {
    this.isSecure = options.isSecure;
    this.identity = options.getIdentity(socket);
    this.remote = toOrigin(socket.remoteAddress);
    this.socket = socket;
    this.options = options;
  }

  get heldBytes(): number {
    if (this.socket.destroyed) return 0;
    const { writableLength } = this.socket;
    return (
      (this.exchange?.sendQueue?.retainedBytes(writableLength) ?? writableLength) + (this.exchange?.bodyBytes ?? 0)
    );
  }

  get sharedParts(): readonly SharedSendBuffer[] | undefined {
    return this.socket.destroyed ? undefined : this.exchange?.sendQueue?.sharedBuffers;
  }

  /** Whether it has a request in progress, or a response that is not completely written. */
  get isBusy(): boolean {
    return this.exchange !== undefined || this.socket.writableLength > 0;
  }

  private get usage(): ConnectionSlotUsage {
    const { isBusy } = this;
    const isIdle = performance.now() - this.idleSinceMs >= this.options.limits.apiEvictableAfterMs;
    return {
      client: this.lastClientKind?.() ?? 'user',
      activity: isBusy ? 'busy' : isIdle ? 'idle' : 'quiet',
      principalName: this.lastPrincipalName?.(),
    };
  }

  admit(client?: () => ClientKind, principalName?: () => string): void {
    this.lastPrincipalName = principalName;
    this.lastClientKind = client;
    if (this.isAdmitted) return;
    const error = this.options.admit(this.socket, () => this.usage);
    if (error !== undefined) throw error;
    this.isAdmitted = true;
  }

  drop(): void {
    this.socket.destroy();
  }
}

export class ApiMounts {
  private readonly options: ApiMountsOptions;
  private readonly mounts: { readonly prefix: string; readonly handler: ApiHandler }[] = [];
  private readonly openConnections = new Map<Socket, ApiConnection>();
  private readonly scheduler = new Http1Scheduler();
  private readonly responseScheduler = new Http1Scheduler();
  private isDraining = false;

  constructor(options: ApiMountsOptions) {
    this.options = options;
  }

  get connections(): Iterable<ApiConnection> {
    return this.openConnections.values();
  }

  /** Serves `prefix` itself and every path under it. A prefix has no slash at its end: `/v1`. `/` is only the root. */
  mount(prefix: string, handler: ApiHandler): void {
    this.mounts.push({ prefix, handler });
  }

  getIdentity(socket: Socket): Identity | undefined {
    return this.options.getIdentity(socket);
  }

  findHandler(path: string): ApiHandler | undefined {
    for (const { prefix, handler } of this.mounts) {
      if (prefix === '/' && path !== '/') continue;
      if (path.startsWith(prefix) && (path.length === prefix.length || path[prefix.length] === '/')) return handler;
    }
    return undefined;
  }

  /** Responds to one request. Never rejects. */
  async serve(handler: ApiHandler, request: IncomingMessage, response: ServerResponse, path: string): Promise<void> {
    // A first request does not wait, because its connection can be evicted until the handler has admitted it.
    const turn = this.openConnections.has(request.socket) ? this.scheduler.waitForTurn() : undefined;
    const connection = this.getOrCreateConnection(request.socket);
    const reservation = new RequestReservation(this.options.requestBudget, connection);
    const exchange = new ApiExchange(request, response, path, connection, this.options.limits, reservation);
    connection.exchange = exchange;
    if (turn !== undefined) {
      await turn;
      if (request.socket.destroyed) return;
    }
    try {
      const result = await handler(exchange);
      reservation.release();
      if (this.openConnections.size > crowdConnectionsMin) await this.responseScheduler.waitForTurn();
      if (this.isDraining) response.shouldKeepAlive = false;
      const streaming = exchange.send(result);
      if (streaming !== undefined) await streaming;
    } catch (error) {
      // No status is sent, because any status would claim an outcome that is not known here.
      this.options.report({ kind: 'httpRequestFailed', path, error: (error as Error).message });
      reservation.release();
      exchange.abort();
      connection.drop();
    }
    if (connection.exchange === exchange) connection.exchange = undefined;
    connection.idleSinceMs = performance.now();
  }

  /** From now on, every response closes its connection. */
  closeAfterResponses(): void {
    this.isDraining = true;
  }

  /** Asks all running requests to end, because the listener is closing. */
  abortAll(): void {
    for (const { exchange } of this.openConnections.values()) exchange?.abort();
  }

  private getOrCreateConnection(socket: Socket): ApiConnection {
    const known = this.openConnections.get(socket);
    if (known !== undefined) return known;
    const connection = new ApiConnection(socket, this.options);
    this.openConnections.set(socket, connection);
    if (this.openConnections.size > crowdConnectionsMin) exposeInputToSlicer(socket);
    socket.once('close', () => {
      this.openConnections.delete(socket);
      connection.exchange?.abort();
    });
    return connection;
  }
}

/**
 * Node's HTTP parser bypasses input-slicer.ts unless the socket has a data listener. The listener must be added outside
 * the parser's callbacks, and while the socket is reading: Node would never resume a socket that the parser has paused.
 */
function exposeInputToSlicer(socket: Socket): void {
  setImmediate(() => {
    if (socket.isPaused()) socket.once('resume', () => exposeInputToSlicer(socket));
    else socket.on('data', () => undefined);
  });
}
