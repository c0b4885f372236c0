// The transport's limits and timeouts, with their defaults. Tests shorten the intervals. The message size
// limit is part of the protocol and is in `wireLimits`.

export interface TransportLimits {
  /** Client connections in total, and per non-loopback address. */
  readonly clientsMax: number;
  readonly addressClientsMax: number;
  /** Whether one more client fits into the memory, beside `clientCount` others. Default: always. */
  readonly hasMemoryForClient?: ((clientCount: number) => boolean) | undefined;
  /** Inbound links from authenticated members. */
  readonly membersMax: number;
  /**
   * Unauthenticated and closing connections, and HTTP connections that no API has admitted. Above this limit
   * the longest-idle one is evicted.
   */
  readonly unauthenticatedMax: number;
  /** Unsent bytes per link. A message that would exceed the limit is dropped. */
  readonly peerBufferedBytesMax: number;
  readonly clientBufferedBytesMax: number;
  /**
   * The shared memory budget of all non-member links, for unsent, unhandled and partly received messages.
   * Above it the largest consumers are closed.
   */
  readonly bufferedBytesMax: number;
  /** A link that was silent for this long is pinged. */
  readonly pingIntervalMs: number;
  /** A link without any byte from the other side for this long is dead. A multiple of pingIntervalMs. */
  readonly deadAfterMs: number;
  /** The timeout for opening a link. It must allow two round trips between distant nodes. */
  readonly dialTimeoutMs: number;
  /**
   * Bounds of the random redial backoff. The upper bound starts at the minimum and doubles with each failure.
   */
  readonly redialMsMin: number;
  readonly redialMsMax: number;
  /** A dialed link that lasted this long resets the backoff, so the next dial is immediate. */
  readonly stableAfterMs: number;
  /** How long to wait for the closing handshake before destroying the socket. */
  readonly closeTimeoutMs: number;
  /** How long a graceful stop waits for the requests of the HTTP and etcd APIs. */
  readonly drainTimeoutMs: number;
  /** How long `stop` waits for closing handshakes. */
  readonly stopTimeoutMs: number;
  /** How long a plain HTTP request may take to arrive, and how long its response may stall. */
  readonly httpTimeoutMs: number;
  /** Concurrent TLS handshakes, not counting those waiting for the remote side. Further ones are queued. */
  readonly handshakesMax: number;
  /** The largest plain HTTP request body. A larger one is rejected with 413. */
  readonly httpBodyBytesMax: number;
  /**
   * The size limit of the request line and headers. It must fit a range request, which names three keys of
   * 4,096 percent-encoded bytes.
   */
  readonly httpHeadBytesMax: number;
  /** How long an HTTP connection may be idle between requests. Longer than the 60 s of common proxies. */
  readonly httpIdleTimeoutMs: number;
  /**
   * An HTTP or gRPC connection that has been idle for this long may be closed for a new client when the node is at its
   * client limit.
   */
  readonly apiEvictableAfterMs: number;
  /** The body of a request to a mounted API must complete, or grow by 64 KiB, within this time. */
  readonly apiBodyTimeoutMs: number;
  /** How long the response of a mounted API may stall because the caller is not reading it. */
  readonly apiStallTimeoutMs: number;
}

export const defaultTransportLimits: TransportLimits = {
  clientsMax: 10_000,
  addressClientsMax: 2_500,
  membersMax: 256,
  unauthenticatedMax: 1_024,
  peerBufferedBytesMax: 16 * 1_048_576,
  clientBufferedBytesMax: 16 * 1_048_576,
  bufferedBytesMax: 256 * 1_048_576,
  pingIntervalMs: 2_000,
  deadAfterMs: 6_000,
  dialTimeoutMs: 3_000,
  redialMsMin: 20,
  redialMsMax: 1_000,
  stableAfterMs: 1_000,
  closeTimeoutMs: 5_000,
  drainTimeoutMs: 4_000,
  stopTimeoutMs: 500,
  httpTimeoutMs: 5_000,
  handshakesMax: 32,
  httpBodyBytesMax: 64 * 1_024,
  httpHeadBytesMax: 32 * 1_024,
  httpIdleTimeoutMs: 65_000,
  apiEvictableAfterMs: 10_000,
  apiBodyTimeoutMs: 10_000,
  apiStallTimeoutMs: 15_000,
};
