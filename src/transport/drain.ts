// The first step of a graceful stop: the listener accepts no more connections, and waits for the requests of the HTTP
// and etcd APIs on those that are open. WebSockets are not drained, because their clients retry without duplicates.

import { Server as TcpServer, type Socket } from 'node:net';
import type { Millis } from '../base/env.js';
import type { ApiMounts } from './api-mounts.js';
import type { ProtocolSwitch } from './protocol-switch.js';

/** A new connection has this long for its TLS handshake and its first request. */
const firstRequestGraceMs: Millis = 1_000;
/**
 * A connection that has just had a response probably has its next request on the way. Closing it would leave the
 * client in doubt about that request, so it is served, and its response closes the connection.
 */
const nextRequestGraceMs: Millis = 250;
/** A connection that has been silent for this long gets no grace. */
const recentMs: Millis = 2_000;
/** The longest wait for a tick in which no connection arrives. */
const acceptQueueWaitMsMax: Millis = 100;
const pollMs: Millis = 10;

const nextTick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
const nextPoll = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, pollMs));

export class ConnectionDrain {
  private readonly apiMounts: ApiMounts;
  private readonly protocolSwitch: ProtocolSwitch;
  /** When each open connection was accepted, unless it has sent an HTTP/1.1 request. */
  private readonly acceptedMsBySocket = new Map<Socket, Millis>();
  private readonly graceMsByConnection = new WeakMap<object, Millis>();
  private acceptedCount = 0;

  constructor(apiMounts: ApiMounts, protocolSwitch: ProtocolSwitch) {
    this.apiMounts = apiMounts;
    this.protocolSwitch = protocolSwitch;
  }

  onAccepted(socket: Socket): void {
    this.acceptedCount++;
    this.acceptedMsBySocket.set(socket, performance.now());
  }

  onRequestOrClose(socket: Socket): void {
    this.acceptedMsBySocket.delete(socket);
  }

  /**
   * Closes the listening sockets, then calls `onClosed`, which must make the APIs end their endless requests and their
   * HTTP/2 connections. Resolves with the number of connections that are still busy after `timeoutMs`.
   */
  async run(servers: readonly TcpServer[], timeoutMs: Millis, onClosed: () => void): Promise<number> {
    const endMs = performance.now() + timeoutMs;
    await this.emptyAcceptQueue();
    // The `close` of an HTTP server would also destroy connections whose last response is still being written.
    for (const server of servers) if (server.listening) TcpServer.prototype.close.call(server);
    // Clients are asked to leave only now, so that their next connection is refused and cannot be reset.
    this.apiMounts.closeAfterResponses();
    onClosed();
    while ((this.expectsRequest() || this.countBusy() > 0) && performance.now() < endMs) await nextPoll();
    return this.countBusy();
  }

  /** Closing a listening socket resets the connections that the kernel has completed and Node has not accepted. */
  private async emptyAcceptQueue(): Promise<void> {
    const endMs = performance.now() + acceptQueueWaitMsMax;
    await nextTick();
    for (let count = -1; count !== this.acceptedCount && performance.now() < endMs; await nextTick())
      count = this.acceptedCount;
  }

  /**
   * Whether an open connection may have a request on its way. Its grace is counted in polls, because a request
   * that arrives while this process is paused has not been read when the next timer fires.
   */
  private expectsRequest(): boolean {
    const { graceMsByConnection } = this;
    let isExpected = false;
    const poll = (connection: object, activeMs: Millis, graceMs: Millis): void => {
      const leftMs = graceMsByConnection.get(connection) ?? (performance.now() - activeMs < recentMs ? graceMs : 0);
      graceMsByConnection.set(connection, leftMs - pollMs);
      isExpected ||= leftMs > 0;
    };
    for (const [socket, acceptedMs] of this.acceptedMsBySocket) poll(socket, acceptedMs, firstRequestGraceMs);
    for (const connection of this.apiMounts.connections) {
      if (connection.isBusy) graceMsByConnection.set(connection, nextRequestGraceMs);
      else poll(connection, connection.idleSinceMs, nextRequestGraceMs);
    }
    return isExpected;
  }

  private countBusy(): number {
    const http1Count = [...this.apiMounts.connections].filter(({ isBusy }) => isBusy).length;
    return http1Count + this.protocolSwitch.connections.size;
  }
}
