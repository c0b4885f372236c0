// One gRPC call on an HTTP/2 stream: decodes its requests, runs its method, and sends responses and status.
//
// A call that was dispatched never ends with REFUSED_STREAM, because gRPC clients repeat such calls by
// themselves and a write would be applied twice.

import { createObjectCache, joinSmallParts, sharedEncodingBytesMin } from '../../../base/sharing.js';
import { encodeHeaderBlock } from '../../../http2/hpack.js';
import type { Http2Stream, StreamListener } from '../../../http2/stream.js';
import { RequestReservation, uncountedRequestBytesMax, type RequestBudget } from '../../../transport/request-budget.js';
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

const responseHeaders = encodeHeaderBlock({ ':status': '200', 'content-type': 'application/grpc' });
const okTrailers = encodeHeaderBlock({ 'grpc-status': String(grpcCodes.OK) });
/** A stream with more unsent bytes is not writable. */
const unsentBytesMax = 262_144;

/** What a call needs of its server. */
export interface ExchangeOwner {
  readonly requestBudget: RequestBudget;
  /** How long a large unary request may take to arrive. */
  readonly requestTimeoutMs: number;
  /** Whether the connection closes once its calls have ended. */
  isDraining(): boolean;
  /** Called when a call's stream has closed and its method's work has ended. */
  onDone(exchange: GrpcExchange): void;
}

const requestCountError = new EtcdError(grpcCodes.INTERNAL, 'grpc: this method takes exactly one request message');
const truncatedError = new EtcdError(grpcCodes.INTERNAL, 'grpc: the request ended within a message');

/** Ends a stream that has sent nothing yet with a status alone. */
export function rejectStream(stream: Http2Stream, error: EtcdError): void {
  stream.end(Buffer.concat([responseHeaders, encodeErrorTrailers(error)]));
}

function encodeErrorTrailers({ code, message }: EtcdError): Buffer {
  return encodeHeaderBlock({ 'grpc-status': String(code), 'grpc-message': encodeStatusMessage(message) });
}

const getFrame = createObjectCache<Response, Buffer>();

export class GrpcExchange implements ResponseStream<Response>, StreamListener {
  readonly call: EtcdCall;
  readonly endsWhenIdle = false;
  private readonly stream: Http2Stream;
  private readonly name: MethodName;
  private readonly server: EtcdServer;
  private readonly owner: ExchangeOwner;
  private readonly reader = new FrameReader(requestBytesMax);
  /** The requests of a streaming method. */
  private readonly requests: RequestQueue<Request> | undefined;
  /** The request of a unary method. */
  private unaryRequestBytes: Buffer | undefined;
  /** Both are set only for a large unary request. */
  private requestReservation: RequestReservation | undefined;
  private arrivalTimer: NodeJS.Timeout | undefined;
  private requestCount = 0;
  private drainWaiters: (() => void)[] | undefined;
  /** From then on, the server counts the call in the usage. */
  private isDispatched = false;
  private isHandlerRunning = false;
  private hasSentHeaders = false;
  private isMidMessage = false;

  constructor(stream: Http2Stream, name: MethodName, call: EtcdCall, server: EtcdServer, owner: ExchangeOwner) {
    this.stream = stream;
    this.name = name;
    this.call = call;
    this.server = server;
    this.owner = owner;
    stream.listener = this;
    if (methods[name].kind === 'unary') return;
    this.requests = new RequestQueue(stream);
    void this.serveStream(this.requests);
  }

  /** Excludes what the stream holds. */
  get retainedBytes(): number {
    const input = this.reader.retainedBytes + (this.unaryRequestBytes?.length ?? this.requests?.retainedBytes ?? 0);
    return input + this.call.reservedMemoryBytes;
  }

  get isWritable(): boolean {
    return this.stream.hasEnded || this.stream.queuedBytes < unsentBytesMax;
  }

  send(response: Response, shared?: readonly Response[]): void {
    if (this.stream.hasEnded) return;
    const name = methods[this.name].response;
    if (shared === undefined || shared.length === 0) return this.write(encodeFrame(name, response));
    const parts = encodeCached(name, response, shared);
    for (const part of joinSmallParts([framePrefix(totalByteLength(parts)), ...parts])) {
      this.write(part, part.length >= sharedEncodingBytesMin ? performance.now() : undefined);
    }
  }

  waitForDrain(): Promise<void> {
    if (this.isWritable) return Promise.resolve();
    return new Promise((resolve) => (this.drainWaiters ??= []).push(resolve));
  }

  /** Ends the call with a status, after the responses already sent. Only a handler that has returned passes `'ok'`. */
  end(status: EtcdError | 'ok'): void {
    const { stream } = this;
    if (!stream.hasEnded) {
      if (!this.isDispatched && status !== 'ok') this.countRejection(status);
      if (this.isMidMessage) this.endWithinMessage(status);
      else if (status !== 'ok' && !this.hasSentHeaders) rejectStream(stream, status);
      else {
        this.sendHeaders();
        stream.end(status === 'ok' ? okTrailers : encodeErrorTrailers(status));
      }
    }
    this.cancel();
  }

  /** Ends the call because the node stops. The outcome of a unary call that was dispatched is unknown. */
  cutShort(): void {
    if (this.stream.hasEnded) return;
    if (this.requests !== undefined) this.end(etcdErrors.stopped);
    else if (this.isHandlerRunning) this.end(etcdErrors.timedOut);
    else this.stream.reset('REFUSED_STREAM');
  }

  onData(chunk: Buffer): void {
    const { kind, request } = methods[this.name];
    try {
      for (const message of this.reader.read(chunk)) {
        if (++this.requestCount > 1 && kind !== 'bidi') throw requestCountError;
        if (this.requests === undefined) this.unaryRequestBytes = message;
        else this.requests.push(decodeMessage(request, message), message.length);
      }
      if (this.requests === undefined) this.reserveRequest(this.retainedBytes);
    } catch (error) {
      this.end(toEtcdError(error));
    }
  }

  onEnd(): void {
    clearTimeout(this.arrivalTimer);
    if (this.reader.retainedBytes > 0) this.end(truncatedError);
    else if (this.requests !== undefined) this.requests.end();
    else if (this.unaryRequestBytes === undefined) this.end(requestCountError);
    else void this.serveUnary(this.unaryRequestBytes);
  }

  onSent(): void {
    this.wakeWriters();
  }

  onClose(): void {
    this.cancel();
    if (!this.isHandlerRunning) this.finish();
  }

  private countRejection(failure: EtcdError): void {
    const { principal, connection, connectionSlots } = this.call;
    this.server.countCall(this.name, { principal: connectionSlots?.lastPrincipal ?? principal, connection }, failure);
  }

  private reserveRequest(bytes: number): void {
    if (bytes <= uncountedRequestBytesMax) return;
    const { owner } = this;
    this.requestReservation ??= new RequestReservation(owner.requestBudget, owner);
    if (!this.requestReservation.tryGrowTo(bytes)) throw etcdErrors.tooManyRequests;
    // A client that stops within its request must not keep others out for good.
    if (!this.stream.hasReceivedEnd)
      this.arrivalTimer ??= setTimeout(() => this.end(etcdErrors.timedOut), owner.requestTimeoutMs);
  }

  private releaseRequest(): void {
    clearTimeout(this.arrivalTimer);
    this.reader.discard();
    this.unaryRequestBytes = undefined;
    this.requestReservation?.release();
  }

  private finish(): void {
    this.call.reservation?.release();
    this.owner.onDone(this);
  }

  private async serveUnary(bytes: Buffer): Promise<void> {
    let status: EtcdError | 'ok' = 'ok';
    this.isHandlerRunning = true;
    try {
      const request = decodeMessage(methods[this.name].request, bytes);
      this.isDispatched = true;
      const result = await this.server.serveUnary(this.name, request, this.call);
      if (result instanceof ChunkedResponse) await this.sendChunkedResponse(result);
      else if (this.call.reservedMemoryBytes >= largeResponseBytes) await this.sendLarge(result);
      else if (this.call.reservedMemoryBytes >= sharedEncodingBytesMin) this.sendShared(result);
      else this.send(result);
    } catch (error) {
      status = toEtcdError(error);
    }
    this.onHandlerEnded(status);
  }

  /** Calls that get the same response object write the same buffer. */
  private sendShared(response: Response): void {
    if (!this.stream.hasEnded) this.write(getFrame(response, () => encodeFrame(methods[this.name].response, response)));
  }

  private async serveStream(requests: RequestQueue<Request>): Promise<void> {
    let status: EtcdError | 'ok' = 'ok';
    this.isDispatched = true;
    this.isHandlerRunning = true;
    try {
      await this.server.serveStream(this.name, requests, this.call, this);
    } catch (error) {
      status = toEtcdError(error);
    }
    this.onHandlerEnded(status);
  }

  private onHandlerEnded(status: EtcdError | 'ok'): void {
    this.call.reservedMemoryBytes = 0;
    this.end(status);
    this.isHandlerRunning = false;
    this.releaseRequest();
    if (this.stream.isClosed) this.finish();
  }

  private async sendLarge(response: Response): Promise<void> {
    const pieces = await encodeInSlices(methods[this.name].response, response, async () => {
      await new Promise((resolve) => setImmediate(resolve));
      if (this.stream.hasEnded) throw etcdErrors.cancelled;
    });
    for (const piece of [framePrefix(totalByteLength(pieces)), ...pieces]) this.write(piece);
  }

  private async sendChunkedResponse(result: ChunkedResponse<Response>): Promise<void> {
    const { response } = methods[this.name];
    if (this.stream.hasEnded) return;
    this.isMidMessage = true;
    this.write(framePrefix(result.byteLength));
    for await (const part of result.parts) {
      if (this.stream.hasEnded) return;
      this.write(encodeMessage(response, part));
      await this.waitForDrain();
    }
    this.isMidMessage = false;
  }

  /**
   * A status cannot follow half a message, and no reset code but REFUSED_STREAM means UNAVAILABLE. A connection that
   * closes does mean that, so during a stop the call is left to end with its connection.
   */
  private endWithinMessage(status: EtcdError | 'ok'): void {
    if (status === etcdErrors.deadlineExceeded) this.stream.reset('CANCEL');
    else if (this.owner.isDraining()) this.stream.abandon();
    else this.stream.reset('INTERNAL_ERROR');
  }

  private write(bytes: Uint8Array, sharedAtMs?: number): void {
    this.sendHeaders();
    this.stream.write(bytes, sharedAtMs);
  }

  private sendHeaders(): void {
    if (!this.hasSentHeaders) this.stream.respond(responseHeaders);
    this.hasSentHeaders = true;
  }

  private cancel(): void {
    this.call.cancel();
    if (!this.isHandlerRunning) this.releaseRequest();
    this.requests?.discard();
    this.wakeWriters();
  }

  private wakeWriters(): void {
    if (this.drainWaiters !== undefined && this.isWritable) for (const wake of this.drainWaiters.splice(0)) wake();
  }
}
