// Distinguishes HTTP/2 from HTTP/1.1 on one port by a connection's first bytes, with or without TLS.

import type { Socket } from 'node:net';
import type { Identity, ConnectionSlotUsage } from '../base/env.js';
import type { KvorumError } from '../base/errors.js';
import { rejectConnection } from './http.js';
import { Http2Scheduler, Http2Socket } from './http2-socket.js';
import type { RequestBudget } from './request-budget.js';

export interface ProtocolSwitchOptions {
  /** How long a connection may take to show its protocol. */
  readonly timeoutMs: number;
  /** How long a connection must be without calls to count as idle. */
  readonly idleAfterMs: number;
  readonly requestBudget: RequestBudget;
  readonly getIdentity: (socket: Socket) => Identity | undefined;
  readonly admit: (socket: Socket, usage: () => ConnectionSlotUsage) => KvorumError | undefined;
}

const http2Preface = Buffer.from('PRI * HTTP/2.0');

export class ProtocolSwitch {
  /** Receives the HTTP/2 connections. Without it, every connection is HTTP/1.1. */
  onHttp2: ((connection: Http2Socket) => void) | undefined;
  readonly connections = new Set<Http2Socket>();
  private readonly options: ProtocolSwitchOptions;
  private readonly undecidedSockets = new Set<Socket>();
  private readonly scheduler = new Http2Scheduler();

  constructor(options: ProtocolSwitchOptions) {
    this.options = options;
  }

  /** Passes the socket, with all its input unread, to `serveHttp1` or to `onHttp2`. */
  route(socket: Socket, serveHttp1: (socket: Socket) => void): void {
    if (this.onHttp2 === undefined) return serveHttp1(socket);
    const { timeoutMs } = this.options;
    let head: Buffer = Buffer.alloc(0);
    const destroy = (): void => void socket.destroy();
    const stopWaiting = (): void => {
      clearTimeout(timer);
      this.undecidedSockets.delete(socket);
      socket.off('data', onData).off('end', destroy).off('close', stopWaiting);
    };
    const onTimeout = (): void => {
      if (!this.undecidedSockets.has(socket)) return;
      stopWaiting();
      rejectConnection(socket, 408, `no request arrived within ${timeoutMs} ms`);
    };
    // After a pause of the process, timers fire before the input that arrived meanwhile is read.
    const timer = setTimeout(() => setImmediate(onTimeout), timeoutMs);
    const onData = (part: Buffer): void => {
      head = head.length === 0 ? part : Buffer.concat([head, part]);
      const length = Math.min(head.length, http2Preface.length);
      const isHttp2 = head.compare(http2Preface, 0, length, 0, length) === 0;
      if (isHttp2 && length < http2Preface.length) return;
      stopWaiting();
      socket.off('error', destroy).pause().unshift(head);
      if (isHttp2) return this.serveHttp2(socket);
      serveHttp1(socket);
      socket.resume();
    };
    this.undecidedSockets.add(socket);
    socket.on('data', onData).on('end', destroy).on('error', destroy).on('close', stopWaiting);
  }

  /** Closes the connections that have not shown their protocol. */
  closeUndecided(): void {
    for (const socket of this.undecidedSockets) socket.destroy();
  }

  private serveHttp2(socket: Socket): void {
    const { getIdentity, idleAfterMs, admit, requestBudget } = this.options;
    const connection = new Http2Socket({
      socket,
      identity: getIdentity(socket),
      scheduler: this.scheduler,
      idleAfterMs,
      requestBudget,
      admit: (usage) => admit(socket, usage),
    });
    this.connections.add(connection);
    void connection.closed.then(() => this.connections.delete(connection));
    this.onHttp2?.(connection);
  }
}
