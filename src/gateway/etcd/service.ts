// The contract between the etcd services and their transports. A service takes and returns messages and knows
// no socket, so gRPC, the JSON gateway and the simulator all run the same code.

import type { Millis } from '../../base/env.js';
import type { Principal } from '../backend.js';
import type { ResponseReservation } from '../response-budget.js';
import type { ConnectionSlots } from './auth/connection-slots.js';
import type { EtcdError } from './errors.js';
import type { MethodName, methods, MethodRequest, MethodResponse } from './proto/methods.js';
import type { ReceivedRequests } from './request-queue.js';

/** The largest encoded request, as in etcd. */
export const requestBytesMax = 1_572_864;

export interface CallOptions {
  /** From the connection's certificate. */
  readonly principal: Principal;
  /** The metadata `token` or `authorization`, not yet verified. */
  readonly token?: string | undefined;
  /** The client's address, for the audit log and per-address limits. Empty for this machine. */
  readonly address?: string | undefined;
  /** See `Principal.connection`. */
  readonly connection?: Principal['connection'];
  /** The call's gRPC connection. A call without one counts as a connection while it runs. */
  readonly connectionSlots?: ConnectionSlots | undefined;
  /** The metadata `hasleader`: fail instead of waiting while the cluster has no leader. */
  readonly requiresLeader?: boolean | undefined;
  /** The client's deadline on the backend's clock. Default: none. */
  readonly deadlineMs?: Millis | undefined;
  /** Whether the transport can send a `ChunkedResponse`. */
  readonly acceptsChunks?: boolean | undefined;
}

/** Shared, because a default reason captures a stack trace, and thousands of calls may end together. */
const cancelReason = new Error('the call was cancelled');

/** One call in progress. Its transport cancels it when the client is gone or the response has ended. */
export class EtcdCall {
  /** Replaced by the token's user before the handler runs. */
  principal: Principal;
  readonly token: string | undefined;
  readonly address: string;
  readonly connection: Principal['connection'];
  readonly connectionSlots: ConnectionSlots | undefined;
  readonly requiresLeader: boolean;
  readonly deadlineMs: Millis;
  readonly acceptsChunks: boolean;
  /** The memory that the handler holds for this call. It counts in `limits.bufferedBytesMax`. */
  reservedMemoryBytes = 0;
  /** Set once the handler builds a response that may be large. The transport releases it when that is sent. */
  reservation: ResponseReservation | undefined;
  isCancelled = false;
  private controller: AbortController | undefined;

  constructor(options: CallOptions) {
    this.principal = options.principal;
    // Node joins repeated headers with commas. Like etcd, use the first: python-etcd3 sends its token twice.
    this.token = options.token?.split(',', 1)[0]?.trim();
    this.address = options.address ?? '';
    this.connection = options.connection;
    this.connectionSlots = options.connectionSlots;
    this.requiresLeader = options.requiresLeader ?? false;
    this.deadlineMs = options.deadlineMs ?? Infinity;
    this.acceptsChunks = options.acceptsChunks ?? false;
  }

  /** Aborted when the call is cancelled. It is created on first use, because most calls do not need it. */
  get signal(): AbortSignal {
    this.controller ??= new AbortController();
    if (this.isCancelled) this.controller.abort(cancelReason);
    return this.controller.signal;
  }

  cancel(): void {
    this.isCancelled = true;
    this.controller?.abort(cancelReason);
  }
}

/** The sending side of a streaming call. */
export interface ResponseStream<Response> {
  /**
   * Always accepts the response. Does nothing once the call is cancelled. The `shared` messages are merged into
   * it, and encoded once for all calls that pass the same objects. They must never change, and all set only the
   * same field, which `response` leaves out.
   */
  send(response: Response, shared?: readonly Response[]): void;
  /** False while the client is not keeping up. The handler should then produce no more. */
  readonly isWritable: boolean;
  /** Resolves when the stream is writable or the call is cancelled. */
  waitForDrain(): Promise<void>;
  /** Whether the call should end once the client has sent its last request and nothing remains to report. */
  readonly endsWhenIdle: boolean;
  /**
   * Set if the transport has no pings, so that the handler must keep a quiet connection open. It sends something that
   * is no message, or calls `sendProgress` if the client needs one.
   */
  readonly sendHeartbeat?: ((sendProgress: () => void) => void) | undefined;
  /** The silence after which `sendHeartbeat` is due, if it differs from the usual one. */
  readonly heartbeatAfterMs?: number | undefined;
}

/** A response too large to build in memory. The encodings of its parts concatenate to `byteLength` bytes. */
export class ChunkedResponse<Response> {
  readonly byteLength: number;
  /** A part is valid only until the next one is requested. */
  readonly parts: AsyncIterable<Response>;

  constructor(byteLength: number, parts: AsyncIterable<Response>) {
    this.byteLength = byteLength;
    this.parts = parts;
  }
}

export type UnaryResult<Name extends MethodName> = MethodResponse<Name> | ChunkedResponse<MethodResponse<Name>>;

/**
 * The handler of a method. A call ends when its promise settles; a rejection goes through `toEtcdError`. The
 * requests of a bidirectional call end when the client half-closes or the call is cancelled.
 */
export type Handler<Name extends MethodName> = {
  unary: (request: MethodRequest<Name>, call: EtcdCall) => UnaryResult<Name> | Promise<UnaryResult<Name>>;
  serverStream: (
    request: MethodRequest<Name>,
    call: EtcdCall,
    out: ResponseStream<MethodResponse<Name>>,
  ) => Promise<void>;
  bidi: (
    requests: ReceivedRequests<MethodRequest<Name>>,
    call: EtcdCall,
    out: ResponseStream<MethodResponse<Name>>,
  ) => Promise<void>;
}[(typeof methods)[Name]['kind']];

/** A service. A method without a handler is UNIMPLEMENTED. */
export type Handlers = { readonly [Name in MethodName]?: Handler<Name> };

/** What a transport needs of the API. Both methods reject only with an `EtcdError`. */
export interface EtcdServer {
  /** Adds a call that its transport has rejected to the usage. `name` is `undefined` for an unknown method. */
  countCall(name: MethodName | undefined, caller: Pick<EtcdCall, 'principal' | 'connection'>, failure: EtcdError): void;
  serveUnary<Name extends MethodName>(
    name: Name,
    request: MethodRequest<Name>,
    call: EtcdCall,
  ): Promise<UnaryResult<Name>>;
  /** Serves either kind of stream. A server-streaming method uses the first request. */
  serveStream<Name extends MethodName>(
    name: Name,
    requests: ReceivedRequests<MethodRequest<Name>>,
    call: EtcdCall,
    out: ResponseStream<MethodResponse<Name>>,
  ): Promise<void>;
}
