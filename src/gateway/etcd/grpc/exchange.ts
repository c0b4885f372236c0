// One gRPC call on an HTTP/2 stream: decodes its requests, runs its method, and sends responses and status.
//
// A call that was dispatched never ends with REFUSED_STREAM, because gRPC clients repeat such calls by
// themselves and a write would be applied twice.

import { constants, type OutgoingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import { Duplex } from 'node:stream';
import type { SharedSendBuffer } from '../../../transport/buffer-budget.js';
import { SendQueue } from '../../../transport/send-queue.js';
import { EtcdError, etcdErrors, grpcCodes, toEtcdError } from '../errors.js';
import { decodeMessage, encodeMessage } from '../proto/binary.js';
import { methods, type MethodName, type MethodRequest, type MethodResponse } from '../proto/methods.js';
import { encodeCached } from '../proto/shared.js';
import { totalByteLength, encodeInSlices, largeResponseBytes } from '../proto/slices.js';
import { RequestQueue } from '../request-queue.js';
import { ChunkedResponse, requestBytesMax, type EtcdCall, type EtcdServer, type ResponseStream } from '../service.js';
import { encodeFrame, encodeStatusMessage, framePrefix, FrameReader } from './framing.js';

type Request = MethodRequest<MethodName>;
type Response = MethodResponse<MethodName>;

const responseHeaders = { ':status': 200, 'content-type': 'application/grpc' } as const;
/** Node copies these options and sets `endStream` on the copy, which is slow if the property is new. */
const responseOptions = { endStream: false, waitForTrailers: true, sendDate: false } as const;
const noTrailersResponseOptions = { ...responseOptions, waitForTrailers: false } as const;
const okTrailers = { 'grpc-status': '0' } as const;
/**
 * `okTrailers` as an HPACK literal that is not indexed (RFC 7541 §6.2.2). It ends each stream that sends no trailers.
 * It first sets the dynamic table's size to 0, because a size update must follow if the client lowers its limit (§4.2).
 */
export const encodedOkTrailers = Buffer.from('\x20\x00\x0bgrpc-status\x010', 'latin1');
/** A stream with more unsent bytes is not writable. */
const unsentBytesMax = 262_144;

/**
 * Shared bytes are given to `node:http2` in slices, because it copies those of all streams of a connection at
 * once. The slices are smaller on a connection with many calls.
 */
const sliceBytesMax = 65_536;
const sliceBytesMin = 8_192;
const connectionSliceBudgetBytes = 4 * 1_048_576;

/** The calls of one connection. */
export interface ConnectionCallTracker {
  callCount(): number;
  /** Called when a call's stream has closed and its method's work has ended. */
  onDone(exchange: GrpcExchange): void;
}

const requestCountError = new EtcdError(grpcCodes.INTERNAL, 'grpc: this method takes exactly one request message');
const truncatedError = new EtcdError(grpcCodes.INTERNAL, 'grpc: the request ended within a message');

/** Ends a stream that has sent nothing yet with a status alone. */
export function rejectStream(stream: ServerHttp2Stream, error: EtcdError): void {
  if (stream.destroyed || stream.closed) return;
  stream.respond({ ...responseHeaders, ...errorTrailers(error) }, { endStream: true });
  closeAfterResponse(stream);
}

function errorTrailers({ code, message }: EtcdError): OutgoingHttpHeaders {
  return { 'grpc-status': String(code), 'grpc-message': encodeStatusMessage(message) };
}

/** Discards the rest of the request, and asks the client to stop sending it. */
function closeAfterResponse(stream: ServerHttp2Stream): void {
  if (stream.readableEnded) return;
  stream.resume();
  setImmediate(() => stream.close(constants.NGHTTP2_NO_ERROR));
}

const closedError = new Error('the stream is closed');

/**
 * `node:http2` destroys a stream as soon as its last frame is serialized, while that write is still pending. Unless
 * the stream has an error by then, Node creates one for it, and the stack trace is the most expensive step of a call.
 */
function destroyWithoutNewError(this: ServerHttp2Stream, error?: Error): ServerHttp2Stream {
  Duplex.prototype.destroy.call(this, error ?? (this.closed ? closedError : undefined));
  return this;
}

export class GrpcExchange implements ResponseStream<Response> {
  readonly call: EtcdCall;
  readonly endsWhenIdle = false;
  private readonly stream: ServerHttp2Stream;
  private readonly name: MethodName;
  private readonly server: EtcdServer;
  private readonly callTracker: ConnectionCallTracker;
  private readonly reader = new FrameReader(requestBytesMax);
  /** The requests of a streaming method. */
  private readonly requests: RequestQueue<Request> | undefined;
  /** The request of a unary method. */
  private unaryRequestBytes: Buffer | undefined;
  /** Set once a response has had shared parts. */
  private sendQueue: SendQueue | undefined;
  private requestCount = 0;
  private trailers: OutgoingHttpHeaders = okTrailers;
  private drainWaiters: (() => void)[] = [];
  private isHandlerRunning = false;
  private isEnded = false;
  private isClosed = false;
  private isMidMessage = false;

  constructor(
    stream: ServerHttp2Stream,
    name: MethodName,
    call: EtcdCall,
    server: EtcdServer,
    callTracker: ConnectionCallTracker,
  ) {
    this.stream = stream;
    this.name = name;
    this.call = call;
    this.server = server;
    this.callTracker = callTracker;
    stream.on('data', (chunk: Buffer) => this.receive(chunk));
    stream.on('end', () => this.receiveEnd());
    stream.on('close', () => this.onClosed());
    if (methods[name].kind === 'unary') return;
    // Node closes a reset stream only after its input is read, and a paused stream would never get that far.
    stream.on('aborted', () => stream.destroy());
    this.requests = new RequestQueue(stream);
    void this.trackHandler(server.serveStream(name, this.requests, call, this));
  }

  get retainedBytes(): number {
    const input = this.reader.retainedBytes + (this.unaryRequestBytes?.length ?? this.requests?.retainedBytes ?? 0);
    const { readableLength, writableLength } = this.stream;
    const buffered = this.isClosed
      ? 0
      : readableLength + (this.sendQueue?.retainedBytes(writableLength) ?? writableLength);
    return input + buffered + this.call.reservedMemoryBytes;
  }

  get sharedBuffers(): readonly SharedSendBuffer[] {
    return this.sendQueue?.sharedBuffers ?? [];
  }

  get isWritable(): boolean {
    return this.hasFinished || this.stream.writableLength + (this.sendQueue?.queuedBytes ?? 0) < unsentBytesMax;
  }

  send(response: Response, shared: readonly Response[] = []): void {
    if (this.hasFinished) return;
    const name = methods[this.name].response;
    if (shared.length === 0) return this.write(encodeFrame(name, response));
    const parts = encodeCached(name, response, shared);
    this.sendHeaders();
    this.sendQueue ??= this.createSendQueue();
    this.sendQueue.sendParts([framePrefix(totalByteLength(parts)), ...parts]);
  }

  waitForDrain(): Promise<void> {
    if (this.isWritable) return Promise.resolve();
    if (this.stream.listenerCount('drain') === 0) this.stream.on('drain', () => this.wakeWriters());
    return new Promise((resolve) => this.drainWaiters.push(resolve));
  }

  /** Ends the call with a status, after the responses already sent. */
  end(error?: EtcdError): void {
    const { stream } = this;
    const { hasFinished } = this;
    this.cancel();
    if (hasFinished) return;
    if (error !== undefined && !stream.headersSent) return rejectStream(stream, error);
    // A status cannot follow half a message.
    if (this.isMidMessage) return void stream.destroy(error);
    if (error !== undefined) this.trailers = errorTrailers(error);
    this.sendHeaders();
    if (this.sendQueue?.isEmpty !== false) stream.end();
  }

  private get hasFinished(): boolean {
    return this.isEnded || this.stream.destroyed || this.stream.closed;
  }

  private receive(chunk: Buffer): void {
    if (this.hasFinished) return;
    const { kind, request } = methods[this.name];
    try {
      for (const message of this.reader.read(chunk)) {
        if (++this.requestCount > 1 && kind !== 'bidi') throw requestCountError;
        if (this.requests === undefined) this.unaryRequestBytes = message;
        else this.requests.push(decodeMessage(request, message), message.length);
      }
    } catch (error) {
      this.end(toEtcdError(error));
    }
  }

  private receiveEnd(): void {
    if (this.hasFinished) return;
    if (this.reader.retainedBytes > 0) this.end(truncatedError);
    else if (this.requests !== undefined) this.requests.end();
    else if (this.unaryRequestBytes === undefined) this.end(requestCountError);
    else void this.trackHandler(this.serveUnary(this.unaryRequestBytes));
  }

  private async serveUnary(bytes: Buffer): Promise<void> {
    const { request } = methods[this.name];
    const result = await this.server.serveUnary(this.name, decodeMessage(request, bytes), this.call);
    if (result instanceof ChunkedResponse) await this.sendChunkedResponse(result);
    else if (this.call.reservedMemoryBytes >= largeResponseBytes) await this.sendLarge(result);
    else this.sendSoleResponseAndEnd(result);
  }

  /** Sends the only response, and ends the call with `encodedOkTrailers`. */
  private sendSoleResponseAndEnd(response: Response): void {
    if (this.hasFinished) return;
    const frame = encodeFrame(methods[this.name].response, response);
    this.isEnded = true;
    this.stream.respond(responseHeaders, noTrailersResponseOptions);
    this.stream.destroy = destroyWithoutNewError;
    this.stream.end(frame);
  }

  private async sendLarge(response: Response): Promise<void> {
    const pieces = await encodeInSlices(methods[this.name].response, response, async () => {
      await new Promise((resolve) => setImmediate(resolve));
      if (this.hasFinished) throw etcdErrors.cancelled;
    });
    if (this.hasFinished) return;
    for (const piece of [framePrefix(totalByteLength(pieces)), ...pieces]) if (piece.length > 0) this.write(piece);
  }

  private async sendChunkedResponse(result: ChunkedResponse<Response>): Promise<void> {
    const { response } = methods[this.name];
    if (this.hasFinished) return;
    this.isMidMessage = true;
    this.write(framePrefix(result.byteLength));
    for await (const part of result.parts) {
      if (this.hasFinished) return;
      this.write(encodeMessage(response, part));
      await this.waitForDrain();
    }
    this.isMidMessage = false;
  }

  private async trackHandler(running: Promise<void>): Promise<void> {
    this.isHandlerRunning = true;
    let status: EtcdError | undefined;
    try {
      await running;
    } catch (error) {
      status = toEtcdError(error);
    }
    this.isHandlerRunning = false;
    this.call.reservedMemoryBytes = 0;
    this.end(status);
    if (this.isClosed) this.callTracker.onDone(this);
  }

  private write(bytes: Uint8Array): void {
    this.sendHeaders();
    if (this.sendQueue === undefined) this.stream.write(bytes);
    else this.sendQueue.send(bytes);
  }

  private createSendQueue(): SendQueue {
    const { stream } = this;
    return new SendQueue({
      write: (chunk, _isLast, done) => void stream.write(chunk, done),
      sliceBytes: () =>
        Math.max(
          sliceBytesMin,
          Math.min(sliceBytesMax, Math.floor(connectionSliceBudgetBytes / this.callTracker.callCount())),
        ),
      onEmptied: () => (this.isEnded ? void stream.end() : this.wakeWriters()),
    });
  }

  private sendHeaders(): void {
    const { stream } = this;
    if (stream.headersSent) return;
    stream.respond(responseHeaders, responseOptions);
    stream.on('wantTrailers', () => {
      stream.sendTrailers(this.trailers);
      closeAfterResponse(stream);
    });
  }

  private cancel(): void {
    this.isEnded = true;
    this.call.cancel();
    this.requests?.discard();
    this.wakeWriters();
  }

  private wakeWriters(): void {
    if (this.isWritable) for (const wake of this.drainWaiters.splice(0)) wake();
  }

  private onClosed(): void {
    this.isClosed = true;
    this.sendQueue?.clear();
    this.cancel();
    if (!this.isHandlerRunning) this.callTracker.onDone(this);
  }
}
