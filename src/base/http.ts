// The interface between the node's HTTP listener and the APIs that are mounted on it. It has no sockets and no
// timers, so the simulator can call an API directly. The listener's side is `transport/api-exchange.ts`.

import type { ClientKind, Identity, RemoteOrigin } from './env.js';

export interface ApiRequest {
  /** As sent. A response to HEAD is sent without its body. */
  readonly method: string;
  /** As sent, without the query: neither decoded nor normalised. */
  readonly path: string;
  /** What follows the `?`, as sent; empty if there is none. */
  readonly query: string;
  /** Keyed by lower-case name. Each character of a value is one byte. */
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  /** Whether the connection uses TLS. */
  readonly isSecure: boolean;
  /** From the connection's verified certificate, if it has one. */
  readonly identity: Identity | undefined;
  /** All requests of one connection have the same object. */
  readonly remote: RemoteOrigin;
  /**
   * Aborts if the caller disconnects, or the node stops, before the response is complete. It is created on
   * first use, which takes a few microseconds.
   */
  readonly signal: AbortSignal;
  /**
   * Counts the connection as a client, so that it is not evicted like an unauthenticated one. Call it once the
   * caller is authenticated. Throws `OVERLOADED` at the node's or the address's limit of clients. At such a
   * limit, `client` is asked who the caller is, to choose a connection to evict. Default: a user.
   */
  admit(client?: () => ClientKind, principalName?: () => string): void;
  /**
   * Sends one TCP keep-alive probe, which keeps the connection in a firewall's table. The caller sees no bytes. Linux ends
   * the connection after ten unanswered probes in a row.
   */
  sendTcpProbe?(): void;
  /**
   * Reads the whole body, at most once. Rejects with `TOO_LARGE`, with `TIMEOUT` if it arrives too slowly, and
   * with `ABORTED` if the caller disconnects. A large body is `OVERLOADED` while the node holds too many others.
   * A body that is not read is discarded.
   */
  readBodyBytes(bytesMax: number): Promise<Uint8Array>;
}

/**
 * Bytes to send. The buffers of a list are sent as one piece (one HTTP chunk). Its large buffers are not copied,
 * so any number of responses can share them, and they must never be modified.
 */
export type ApiContent = string | Uint8Array | readonly Uint8Array[];

export interface ApiResponse {
  readonly status: number;
  /** With lower-case names. The listener adds `content-length` and `connection`. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: ApiContent | undefined;
  /**
   * A streamed body, instead of `body`. The next part is requested only when the connection can take it, and a
   * caller that stops reading is disconnected. A stream that waits must end when the request's signal aborts.
   * If the stream is never started, as for HEAD, the signal aborts too.
   */
  readonly stream?: AsyncIterable<ApiContent> | undefined;
  /** The memory that `stream` holds until it ends. It counts in the buffer budget that connections share. */
  readonly retainedBytes?: number | undefined;
  /** Called when the response has left the process, or its connection has closed. */
  readonly onSent?: (() => void) | undefined;
}

/** A rejection is logged as a bug, and the connection is closed without a response. */
export type ApiHandler = (request: ApiRequest) => Promise<ApiResponse>;

/** Stands for a kvorum token that was sent without the scheme `Bearer`. It is always refused. */
export const missingBearerPlaceholder = 'no-bearer';

/**
 * Returns the unverified bearer token of a request. An `Authorization` header with another scheme, such as
 * basic authentication for a proxy, is ignored because it is not meant for the node. One that holds a kvorum token
 * is meant for it, and ignoring it would serve the request as another identity.
 */
export function parseBearerToken(headers: ApiRequest['headers']): string | undefined {
  const header = headers['authorization']?.toString() ?? '';
  const token = /^bearer\b(.*)$/is.exec(header)?.[1]?.trim();
  return token ?? (/kvt_[0-9a-f]{16}_/.test(header) ? missingBearerPlaceholder : undefined);
}

/** The address for per-address limits and the audit log. Empty for a loopback connection. */
export function clientAddress({ address, isLocal }: RemoteOrigin): string {
  return isLocal ? '' : address;
}

/** The header with which a node that starts closed, and so withholds its metrics, reports that it is still empty. */
export const bootstrappingHeader = 'kvorum-bootstrapping';

/** The header with the error code of the 403 response that rejects a connection before its first frame. */
export const errorCodeHeader = 'kvorum-code';
