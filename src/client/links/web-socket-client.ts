// The client's WebSocket transport, with or without TLS. It uses no compression and leaves idle timeouts to
// the engine. A closed link is forgotten immediately, and its socket is destroyed if the peer's close frame
// is late.

import { randomFillSync } from 'node:crypto';
// A named import, because CommonJS transforms (jest with ts-jest) may not find a default export.
import { WebSocket } from 'ws';
import { KvorumError } from '../../base/errors.js';
import { lookupHost } from '../../base/host-lookup.js';
import { errorCodeHeader } from '../../base/http.js';
import { isNodeRuntime } from '../../base/platform.js';
import { describeSocketError } from '../../base/socket-errors.js';
import { wireLimits } from '../../wire/limits.js';
import { loopbackHeaderName, FrameMasks, isDirectLoopback } from '../../wire/masking.js';
import { encodeSmallFrame, smallFrameBytesMax } from '../../wire/small-frames.js';
import type { ClientNetwork, ClientNetworkHandler, LinkId } from '../engine/env.js';
import { platform } from './platform.js';
import { TlsDial, describeTlsError } from './tls.js';
import type { CredentialSource } from './tls-credentials.js';
import type { TokenSource } from './token-source.js';
import { observeTransfers } from './transfer-progress.js';

export interface WebSocketClientOptions {
  /** Bytes in a socket's buffer above which `send` takes no more. */
  readonly bufferedBytesMax: number;
  /** Whether an open socket keeps the process alive. */
  readonly keepsProcessAlive: boolean;
  /** TLS credentials for all nodes; `undefined` disables TLS. */
  readonly credentials?: CredentialSource | undefined;
  /** Supplies the bearer token of each connection. */
  readonly token?: TokenSource | undefined;
  /** See `ClientNetwork`. */
  readonly hasTokenFile?: boolean;
  /**
   * Called after the handler when a link to `address` ends. `isDistrusted`: the node's certificate was
   * rejected, and the client has no other CA to try.
   */
  readonly onDialEnded?: (address: string, isDistrusted: boolean) => void;
}

/** How long a closed socket may wait for the other side's close frame. */
const closeTimeoutMs = 250;
/** A close frame carries at most 123 bytes of reason. */
const closeReasonCharactersMax = 120;
/** Limits on reading the body of an HTTP response that rejects the connection. */
const rejectionBytesMax = 1_024;
const rejectionTimeoutMs = 1_000;

export class WebSocketClient implements ClientNetwork {
  private readonly options: WebSocketClientOptions;
  private handler: ClientNetworkHandler | undefined;
  private lastLinkId = 0;
  private readonly sockets = new Map<LinkId, WebSocket>();
  /** The underlying sockets of the links whose frames have an all-zero masking key. */
  private readonly unmaskedSockets = new Map<LinkId, NodeJS.WritableStream>();
  /** Every socket that has not ended, also those whose link is closed already. */
  private readonly liveSockets = new Set<WebSocket>();
  private readonly drainCallbacks: (() => void)[] = [];
  private readonly dialsBySocket = new WeakMap<WebSocket, { readonly isConnected: boolean }>();

  constructor(options: WebSocketClientOptions) {
    this.options = options;
  }

  get principal(): string | undefined {
    return this.options.credentials?.principal;
  }

  get hasTokenFile(): boolean {
    return this.options.hasTokenFile === true;
  }

  /** Sets the handler for link events. Call it once, before the first `open`. */
  attach(handler: ClientNetworkHandler): void {
    this.handler = handler;
  }

  open(address: string): LinkId {
    const link = ++this.lastLinkId;
    const { credentials, keepsProcessAlive, token } = this.options;
    const dial = credentials === undefined ? undefined : new TlsDial(credentials, keepsProcessAlive);
    const masks = new FrameMasks(randomFillSync);
    const plainDial = { isConnected: false };
    let socket: WebSocket;
    try {
      socket = new WebSocket(`${dial === undefined ? 'ws' : 'wss'}://${address}/client`, {
        lookup: lookupHost,
        perMessageDeflate: false,
        maxPayload: wireLimits.messageBytesMax,
        followRedirects: false,
        generateMask: masks.generate,
        finishRequest: (request: UpgradeRequest) => {
          request.once('socket', (tcp) => tcp.once('connect', () => (plainDial.isConnected = true)));
          sendUpgradeRequest(request, keepsProcessAlive, token);
        },
        // This bypasses the agent and its TLS session cache. The types of ws declare a different signature.
        ...(dial === undefined ? {} : { createConnection: dial.open.bind(dial) as never }),
      } as WebSocket.ClientOptions);
    } catch (error) {
      platform.setImmediate(() => this.handler?.onClosed(link, (error as Error).message));
      return link;
    }
    socket.once('upgrade', (response) => {
      const isDirect = isDirectLoopback(response.socket, response.headers[loopbackHeaderName]);
      if (isDirect || dial?.isPeerKvorumNode === true) {
        masks.disable();
        if (isNodeRuntime) this.unmaskedSockets.set(link, response.socket);
      }
      const onProgress = (): void => this.handler?.onProgress?.(link);
      // Older versions of Bun do not expose the socket.
      if (response.socket)
        socket.once('open', () => observeTransfers(socket, response.socket, platform.nowMs, onProgress));
    });
    this.sockets.set(link, socket);
    this.liveSockets.add(socket);
    this.dialsBySocket.set(socket, dial ?? plainDial);
    this.attachSocketListeners(link, address, socket, dial);
    return link;
  }

  isAccepted(link: LinkId): boolean {
    const socket = this.sockets.get(link);
    return socket !== undefined && this.dialsBySocket.get(socket)?.isConnected === true;
  }

  send(link: LinkId, message: Uint8Array): boolean {
    const socket = this.sockets.get(link);
    if (socket === undefined || socket.readyState !== WebSocket.OPEN) return false;
    if (socket.bufferedAmount > this.options.bufferedBytesMax) return false;
    // Without compression, ws holds no frame back, so a direct write keeps the order.
    const unmasked = message.length <= smallFrameBytesMax ? this.unmaskedSockets.get(link) : undefined;
    if (unmasked === undefined) socket.send(message);
    else unmasked.write(encodeSmallFrame(message, true));
    return true;
  }

  close(link: LinkId, reason: string): void {
    const socket = this.sockets.get(link);
    if (socket === undefined) return;
    this.sockets.delete(link);
    if (socket.readyState === WebSocket.OPEN) {
      socket.close(1000, reason.replace(/[^\x20-\x7e]/g, '?').slice(0, closeReasonCharactersMax));
      const giveUp = platform.setTimeout(() => socket.terminate(), closeTimeoutMs);
      socket.once('close', () => platform.clearTimeout(giveUp));
    } else {
      socket.terminate();
    }
  }

  bufferedBytes(link: LinkId): number {
    return this.sockets.get(link)?.bufferedAmount ?? 0;
  }

  /** Calls `done` once all sockets have ended: nothing of this network keeps the process alive then. */
  whenDrained(done: () => void): void {
    this.drainCallbacks.push(done);
    if (this.liveSockets.size === 0) platform.setImmediate(() => this.reportDrained());
  }

  private attachSocketListeners(link: LinkId, address: string, socket: WebSocket, dial: TlsDial | undefined): void {
    let fault: string | undefined;
    let isOpen = false;
    let isDenied = false;
    let isDistrusted = false;
    socket.on('open', () => {
      isOpen = true;
      if (this.sockets.has(link)) this.handler?.onOpen(link);
    });
    socket.on('message', (data, isBinary) => {
      if (!this.sockets.has(link)) return;
      if (isBinary) {
        this.handler?.onMessage(link, data as Buffer);
        return;
      }
      fault = 'not a kvorum node: it sent text, but the protocol is binary';
      socket.terminate();
    });
    socket.on('unexpected-response', (_request, response) => {
      const { statusCode: status = 0, headers } = response;
      const code = headers[errorCodeHeader];
      isDenied = code === 'DENIED';
      readRejection({ status, isKvorumNode: status === 403 || code !== undefined }, response, (description) => {
        fault ??= description;
        socket.terminate();
      });
    });
    socket.on('error', (error: NodeJS.ErrnoException) => {
      isDistrusted ||= KvorumError.is(error, 'IDENTITY');
      fault ??= isOpen ? describeError(error) : describeDialError(error, dial !== undefined);
    });
    socket.on('close', (code, reason) => {
      const mayRenew = dial?.end(isOpen) === true;
      this.liveSockets.delete(socket);
      this.unmaskedSockets.delete(link);
      const text = reason.length > 0 ? reason.toString('utf8') : `connection closed (${code})`;
      if (this.sockets.delete(link)) this.handler?.onClosed(link, fault ?? text, isDenied && !mayRenew);
      this.options.onDialEnded?.(address, isDistrusted && !mayRenew);
      if (this.liveSockets.size === 0) this.reportDrained();
    });
  }

  private reportDrained(): void {
    for (const done of this.drainCallbacks.splice(0)) done();
  }
}

type UpgradeRequest = Parameters<NonNullable<WebSocket.ClientOptions['finishRequest']>>[0];

/**
 * Sends the request for the upgrade. The token is fetched only once the node has accepted the connection, so
 * dialing a node that is down costs no login. With TLS, the node has also been verified by then.
 */
function sendUpgradeRequest(request: UpgradeRequest, keepsProcessAlive: boolean, token: TokenSource | undefined): void {
  if (!keepsProcessAlive) request.once('socket', (socket) => socket.unref());
  if (token === undefined) return void request.end();
  const authorize = (): void => {
    token().then(
      (text) => request.destroyed || request.setHeader('authorization', `Bearer ${text}`).end(),
      (error: Error) => request.destroy(error),
    );
  };
  request.once('socket', (socket) => (socket.connecting ? socket.once('connect', authorize) : authorize()));
}

/**
 * Reads why a server rejected the upgrade; a node gives a one-line reason. `done` may be called more than
 * once, and the first call counts.
 */
function readRejection(
  { status, isKvorumNode }: { readonly status: number; readonly isKvorumNode: boolean },
  response: NodeJS.ReadableStream,
  done: (description: string) => void,
): void {
  if (!isKvorumNode) {
    done(`not a kvorum node: it responded with HTTP status ${status}`);
    return;
  }
  let bytes = Buffer.alloc(0);
  const end = (): void => {
    platform.clearTimeout(timer);
    const [line = ''] = bytes.subarray(0, rejectionBytesMax).toString().split('\n');
    done(`refused by the node: ${line.trim() === '' ? `HTTP status ${status}` : line.trim()}`);
  };
  const timer = platform.setTimeout(end, rejectionTimeoutMs).unref();
  response.on('data', (part: Buffer) => {
    bytes = Buffer.concat([bytes, part]);
    if (bytes.length >= rejectionBytesMax) end();
  });
  for (const name of ['end', 'error', 'close']) response.on(name, end);
}

function describeError(error: NodeJS.ErrnoException): string {
  return describeTlsError(error) ?? describeSocketError(error);
}

/** Describes why a dial failed. Servers that are not kvorum nodes fail in many different ways. */
function describeDialError(error: NodeJS.ErrnoException, isSecure: boolean): string {
  const description = describeError(error);
  const isHandshake = error.code?.startsWith('HPE_') === true || /Sec-WebSocket|[Uu]pgrade/.test(description);
  if (isHandshake) return `not a kvorum node: it did not complete a WebSocket handshake (${description})`;
  if (description !== 'socket hang up') return description;
  // A TLS server silently closes a plaintext connection.
  const other = isSecure ? '' : ', or it is a node that requires TLS (wss://)';
  return `closed the connection before the handshake: the node is stopping or too busy for new connections${other}`;
}
