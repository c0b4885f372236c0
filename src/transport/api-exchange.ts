// One request to an API that is mounted on the node's listener (api-mounts.ts), and its response, on a
// node:http connection. This class limits the size of the request's body and the time it takes to arrive, and
// disconnects a caller that does not read the response.

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { ClientKind, Identity, RemoteOrigin } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import type { ApiContent, ApiRequest, ApiResponse } from '../base/http.js';
import type { TransportLimits } from './limits.js';
import type { RequestReservation } from './request-budget.js';
import { SendQueue, sliceBytesForSocket } from './send-queue.js';

/** What all requests of one connection share. */
export type ApiCaller = Pick<ApiRequest, 'isSecure' | 'identity' | 'remote' | 'admit'>;

type ExchangeLimits = Pick<TransportLimits, 'apiBodyTimeoutMs' | 'apiStallTimeoutMs'>;

/** A body must grow by this much in every `apiBodyTimeoutMs`, until it is complete. */
const bodyProgressBytesMin = 64 * 1_024;
/**
 * How long an unread body is discarded after the response. Closing a socket with unread input resets the
 * connection, and the caller would lose the response.
 */
const lingerMs = 2_000;
/** Longer text is converted to a Buffer first, because a socket would hold both the string and its bytes. */
const directStringWriteLengthMax = 16 * 1_024;
const emptyBytes = new Uint8Array(0);
const crlf = Buffer.from('\r\n');

/** Keep-alive is enabled for less than the second after which the kernel would repeat its probe. */
const tcpProbeWindowMs = 300;
/** The shortest idle time that Node can set. */
const tcpProbeIdleMs = 1_000;

export class ApiExchange implements ApiRequest {
  readonly method: string;
  readonly path: string;
  readonly query: string;
  readonly headers: ApiRequest['headers'];
  readonly isSecure: boolean;
  readonly identity: Identity | undefined;
  readonly remote: RemoteOrigin;
  /** The memory held for the request's body, and later for a streamed response. */
  bodyBytes = 0;
  /** Set once the response has sent a list of buffers. */
  sendQueue: SendQueue | undefined;
  private readonly request: IncomingMessage;
  private readonly response: ServerResponse;
  private readonly caller: ApiCaller;
  private readonly limits: ExchangeLimits;
  private readonly reservation: RequestReservation;
  private controller: AbortController | undefined;
  private isAborted = false;
  private onQueueEmptied: (() => void) | undefined;

  constructor(
    request: IncomingMessage,
    response: ServerResponse,
    path: string,
    caller: ApiCaller,
    limits: ExchangeLimits,
    reservation: RequestReservation,
  ) {
    this.method = request.method ?? '';
    this.path = path;
    this.query = (request.url ?? '').slice(path.length + 1);
    this.headers = request.headers;
    this.isSecure = caller.isSecure;
    this.identity = caller.identity;
    this.remote = caller.remote;
    this.request = request;
    this.response = response;
    this.caller = caller;
    this.limits = limits;
    this.reservation = reservation;
    // The previous response is not flushed yet. Node would leave its stall timeout running during this request.
    if (response.socket === null) {
      response.once('socket', () => {
        if (!response.writableEnded && !response.writableNeedDrain) request.socket.setTimeout(0);
      });
    }
  }

  get signal(): AbortSignal {
    this.controller ??= new AbortController();
    if (this.isAborted) this.controller.abort();
    return this.controller.signal;
  }

  admit(client?: () => ClientKind, principalName?: () => string): void {
    this.caller.admit(client, principalName);
  }

  /**
   * Enabling keep-alive on an idle socket sends a probe at once. If it stayed enabled, Node's fixed settings would end
   * the connection after an outage of ten seconds, and a client that only listens would never learn of that.
   */
  sendTcpProbe(): void {
    const { socket } = this.request;
    socket.setKeepAlive(true, tcpProbeIdleMs);
    setTimeout(() => socket.setKeepAlive(false), tcpProbeWindowMs).unref();
  }

  readBodyBytes(bytesMax: number): Promise<Uint8Array> {
    if (!this.hasBody) return Promise.resolve(emptyBytes);
    if (Number(this.headers['content-length']) > bytesMax) return Promise.reject(bodyTooLargeError(bytesMax));
    if (this.request.destroyed) return Promise.reject(disconnectedError());
    if (this.headers['expect'] !== undefined && this.request.httpVersion === '1.1') this.response.writeContinue();
    return new Promise((resolve, reject) => this.readBody(bytesMax, resolve, reject));
  }

  /** Aborts the signal, and closes the connection after the response. */
  abort(): void {
    this.isAborted = true;
    this.controller?.abort();
  }

  /** Sends the response. For a stream or a list of buffers, returns a promise that settles at its end. */
  send({ status, headers, body = '', stream, retainedBytes = 0, onSent }: ApiResponse): Promise<void> | undefined {
    const { request, response } = this;
    this.bodyBytes = retainedBytes;
    if (request.socket.destroyed) onSent?.();
    else if (onSent !== undefined) response.once('close', onSent);
    if (stream !== undefined && (request.socket.destroyed || this.method === 'HEAD')) this.abort();
    if (request.socket.destroyed) return undefined;
    // A flat list is the form of headers that Node writes with the least work.
    const fields: string[] = [];
    for (const name in headers) fields.push(name, headers[name] as string);
    const isUnread = this.hasBody && !request.complete;
    if (isUnread || this.isAborted) fields.push('connection', 'close');
    if (stream !== undefined && this.method !== 'HEAD') {
      response.writeHead(status, fields).flushHeaders();
      return this.pipeStream(stream);
    }
    if (isBufferList(body) && !isUnread) {
      response.writeHead(status, [...fields, 'content-length', String(byteLength(body))]);
      return this.pipeStream([body]);
    }
    const payload = isBufferList(body) ? Buffer.concat(body) : toWritable(body);
    if (status !== 204 && status !== 304) fields.push('content-length', String(Buffer.byteLength(payload)));
    response.writeHead(status, fields);
    if (isUnread) this.endAfterDrainingRequest(payload);
    else this.end(payload);
    return undefined;
  }

  private get hasBody(): boolean {
    const length = this.headers['content-length'];
    return length === undefined ? this.headers['transfer-encoding'] !== undefined : length !== '0';
  }

  private readBody(bytesMax: number, resolve: (body: Buffer) => void, reject: (error: Error) => void): void {
    const { request } = this;
    const { apiBodyTimeoutMs } = this.limits;
    const capacityMax = Number(this.headers['content-length'] ?? bytesMax);
    let buffer: Buffer | undefined;
    let bytes = 0;
    let checkedBytes = 0;
    const fail = (error: KvorumError): void => {
      clearTimeout(timer);
      request.off('data', onData).off('end', onEnd).pause();
      buffer = undefined;
      reject(error);
    };
    const timer = setTimeout(() => {
      if (bytes - checkedBytes < bodyProgressBytesMin) return fail(bodyTimeoutError(apiBodyTimeoutMs));
      checkedBytes = bytes;
      timer.refresh();
    }, apiBodyTimeoutMs);
    // Parts are copied into one buffer, because a list of one-byte chunks would take a hundred times their size.
    const onData = (part: Buffer): void => {
      if (bytes + part.length > bytesMax) return fail(bodyTooLargeError(bytesMax));
      buffer = buffer === undefined ? part : appendPart(buffer, bytes, part, capacityMax);
      if (!this.reservation.tryGrowTo(buffer.length)) return fail(overloadedError());
      bytes += part.length;
      this.bodyBytes = buffer.length;
    };
    const onEnd = (): void => {
      clearTimeout(timer);
      resolve(buffer?.length === bytes ? buffer : (buffer ?? Buffer.alloc(0)).subarray(0, bytes));
    };
    request.on('data', onData).on('end', onEnd);
    request.on('error', () => fail(disconnectedError()));
  }

  private end(payload?: string | Uint8Array): void {
    const { socket } = this.request;
    this.response.end(payload);
    // Node destroys the socket when its writes make no progress for this long.
    if (socket.writableLength > 0) socket.setTimeout(this.limits.apiStallTimeoutMs);
  }

  private endAfterDrainingRequest(payload: string | Uint8Array): void {
    const { request, response } = this;
    response.flushHeaders();
    response.write(payload);
    const timer = setTimeout(() => request.socket.destroy(), lingerMs);
    request.socket.once('close', () => clearTimeout(timer));
    request.once('end', () => response.end()).resume();
  }

  private async pipeStream(stream: AsyncIterable<ApiContent> | Iterable<ApiContent>): Promise<void> {
    const { socket } = this.request;
    for await (const part of stream) {
      if (!socket.destroyed) this.write(part);
      while (this.isBacklogged) await this.waitForDrain();
      if (socket.destroyed) return;
    }
    if (this.isAborted) this.response.once('finish', () => socket.destroySoon());
    this.end();
  }

  private get isBacklogged(): boolean {
    return !this.request.socket.destroyed && (this.response.writableNeedDrain || this.sendQueue?.isEmpty === false);
  }

  private write(part: ApiContent): void {
    const { request, response } = this;
    if (!isBufferList(part)) return void response.write(toWritable(part));
    const bytes = byteLength(part);
    // An empty chunk would end the response.
    if (bytes === 0) return;
    // Node joins only the writes of one tick into a chunk, and slices take several. So this frames the chunk instead.
    const isChunked = response.chunkedEncoding;
    this.sendQueue ??= new SendQueue({
      write: (chunk, _isLast, done) => {
        response.chunkedEncoding = false;
        response.write(chunk, done);
        response.chunkedEncoding = isChunked;
      },
      sliceBytes: () => sliceBytesForSocket(request.socket),
      onEmptied: () => this.onQueueEmptied?.(),
    });
    this.sendQueue.sendParts(isChunked ? [Buffer.from(`${bytes.toString(16)}\r\n`), ...part, crlf] : part);
  }

  /** Resolves when the connection has made progress, or has closed. */
  private waitForDrain(): Promise<void> {
    const { response } = this;
    const { socket } = this.request;
    socket.setTimeout(this.limits.apiStallTimeoutMs);
    return new Promise((resolve) => {
      const done = (): void => {
        this.onQueueEmptied = undefined;
        response.off('drain', done);
        socket.off('close', done).setTimeout(0);
        resolve();
      };
      this.onQueueEmptied = done;
      response.on('drain', done);
      socket.on('close', done);
    });
  }
}

function isBufferList(content: ApiContent): content is readonly Uint8Array[] {
  return Array.isArray(content);
}

function byteLength(parts: readonly Uint8Array[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0);
}

function toWritable(part: string | Uint8Array): string | Uint8Array {
  return typeof part === 'string' && part.length > directStringWriteLengthMax ? Buffer.from(part) : part;
}

/** Appends `part` to the first `used` bytes of `buffer`, which is replaced by a larger one if it is full. */
function appendPart(buffer: Buffer, used: number, part: Buffer, bytesMax: number): Buffer {
  let target = buffer;
  if (used + part.length > buffer.length) {
    target = Buffer.allocUnsafe(Math.min(2 * (used + part.length), bytesMax));
    buffer.copy(target, 0, 0, used);
  }
  part.copy(target, used);
  return target;
}

function bodyTooLargeError(bytesMax: number): KvorumError {
  const message = `the request body is over the limit of ${bytesMax} bytes; send less in one request`;
  return new KvorumError('TOO_LARGE', message, { details: { bytesMax } });
}

function bodyTimeoutError(timeoutMs: number): KvorumError {
  const message = `the request body arrived too slowly (under ${bodyProgressBytesMin} bytes in ${timeoutMs} ms); retry`;
  return new KvorumError('TIMEOUT', message, { details: { timeoutMs, part: 'body' } });
}

function overloadedError(): KvorumError {
  const message =
    'the requests in progress on this node nearly fill limits.bufferedBytesMax; retry, and send fewer large requests at a time';
  return new KvorumError('OVERLOADED', message);
}

function disconnectedError(): KvorumError {
  return new KvorumError('ABORTED', 'the caller disconnected before the request body was complete');
}
