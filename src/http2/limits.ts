// The limits of an HTTP/2 connection.

export interface Http2Limits {
  /** Open streams. A further one is refused. */
  readonly streamsMax: number;
  /** The decoded size of a request's header fields, with 32 bytes added for each. */
  readonly headerBytesMax: number;
  /** What a client may send on a stream that is not being read. At least 65,535. */
  readonly streamWindowBytes: number;
  /** What a client may send on all streams before it has to wait for the server. At least 65,535. */
  readonly connectionWindowBytes: number;
  /** How long a graceful close waits for the client to confirm the first GOAWAY. */
  readonly goAwayWaitMs: number;
}

export const http2Limits: Http2Limits = {
  streamsMax: 4_096,
  headerBytesMax: 16_384,
  streamWindowBytes: 262_144,
  connectionWindowBytes: 4_194_304,
  goAwayWaitMs: 1_000,
};

/** An encoded header block beyond these limits ends the connection, because it cannot be skipped (CVE-2024-27316). */
export const headerBlockBytesMax = 65_536;
export const headerBlockFramesMax = 32;

/** One step handles frames until it has this many bytes, which hold at most a few hundred requests. */
export const stepBytes = 8_192;
/** No more input is wanted while this much waits. It must exceed the largest frame. */
export const queuedInputBytesMax = 32_768;
/** No input is handled while this many bytes of control frames wait for a client that does not read. */
export const queuedControlBytesMax = 32_768;

/** One piece of output ends with the frame that reaches this size. */
export const outputBytesMax = 262_144;
/** It ends earlier if it has this many shared bytes, because each connection that sends them holds a copy. */
export const sharedOutputBytesMax = 65_536;
