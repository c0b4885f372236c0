// gRPC's framing on top of HTTP/2: length-prefixed messages, the timeout header and the status message.

import { asBuffer, copyToPooled } from '../../../base/bytes.js';
import type { Millis } from '../../../base/env.js';
import { EtcdError, etcdErrors, grpcCodes } from '../errors.js';
import { encodeMessage } from '../proto/binary.js';
import { tryEncodePutResponse, tryEncodeRangeResponse } from '../proto/kv-responses.js';
import type { MessageInit, MessageName } from '../proto/schema.js';
import { tryEncodeWatchResponse } from '../proto/watch-response.js';

/** A compression flag and a 32-bit length. */
const prefixBytes = 5;
const blankPrefix = new Uint8Array(prefixBytes);
/** V8 keeps an array of up to this size in its heap, and a view of it costs far more than a copy. */
const inlineBytesMax = 64;
const emptyBytes = Buffer.alloc(0);

const fastEncoders: {
  readonly [Name in MessageName]?: (message: MessageInit<Name>, prefixBytes: number) => Buffer | undefined;
} = { RangeResponse: tryEncodeRangeResponse, PutResponse: tryEncodePutResponse, WatchResponse: tryEncodeWatchResponse };

export const compressionUnsupportedError = new EtcdError(
  grpcCodes.UNIMPLEMENTED,
  'grpc: compressed messages are not supported; turn compression off in the client',
);

export function framePrefix(length: number): Buffer {
  const prefix = Buffer.alloc(prefixBytes);
  prefix.writeUInt32BE(length, 1);
  return prefix;
}

export function encodeFrame<Name extends MessageName>(name: Name, message: MessageInit<Name>): Buffer {
  const frame = fastEncoders[name]?.(message, prefixBytes) ?? toBuffer(encodeMessage(name, message, blankPrefix));
  frame.writeUInt32BE(frame.length - prefixBytes, 1);
  return frame;
}

function toBuffer(bytes: Uint8Array): Buffer {
  return bytes.length <= inlineBytesMax ? copyToPooled(bytes) : asBuffer(bytes);
}

/** Reassembles messages from the chunks of a stream. Its memory grows with the bytes received, not announced. */
export class FrameReader {
  private readonly messageBytesMax: number;
  private buffer: Buffer = emptyBytes;
  private usedBytes = 0;

  constructor(messageBytesMax: number) {
    this.messageBytesMax = messageBytesMax;
  }

  /** The memory taken by an incomplete message; 0 between messages. */
  get retainedBytes(): number {
    return this.buffer.length;
  }

  /**
   * Returns the messages that the chunk completes, as views that are never overwritten. Throws an `EtcdError`
   * for a compressed or oversized message, as soon as its prefix has arrived.
   */
  read(chunk: Buffer): Buffer[] {
    const input = this.usedBytes === 0 ? chunk : this.append(chunk);
    const messages: Buffer[] = [];
    let at = 0;
    while (input.length - at >= prefixBytes) {
      if (input[at] !== 0) throw compressionUnsupportedError;
      const length = input.readUInt32BE(at + 1);
      if (length > this.messageBytesMax) throw etcdErrors.requestTooLarge;
      if (input.length - at < prefixBytes + length) break;
      messages.push(input.subarray(at + prefixBytes, (at += prefixBytes + length)));
    }
    if (at > 0 || this.usedBytes === 0) {
      this.buffer = at === input.length ? emptyBytes : Buffer.from(input.subarray(at));
      this.usedBytes = this.buffer.length;
    }
    return messages;
  }

  /** Frees an incomplete message. */
  discard(): void {
    this.buffer = emptyBytes;
    this.usedBytes = 0;
  }

  /** Copies into one buffer, because a list of one-byte chunks would take far more memory than it counts. */
  private append(chunk: Buffer): Buffer {
    const used = this.usedBytes + chunk.length;
    if (used > this.buffer.length) {
      const frameBytes = this.usedBytes < prefixBytes ? 0 : prefixBytes + this.buffer.readUInt32BE(1);
      const larger = Buffer.allocUnsafe(Math.max(used, Math.min(2 * used, frameBytes)));
      this.buffer.copy(larger, 0, 0, this.usedBytes);
      this.buffer = larger;
    }
    chunk.copy(this.buffer, this.usedBytes);
    this.usedBytes = used;
    return this.buffer.subarray(0, used);
  }
}

const msByTimeoutUnit: Readonly<Record<string, Millis>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};

/** Parses `grpc-timeout`. Without the header there is no limit. Throws an `EtcdError` if it is malformed. */
export function parseTimeout(header: string | undefined): Millis {
  if (header === undefined) return Infinity;
  const unitMs = msByTimeoutUnit[header.slice(-1)];
  if (unitMs !== undefined && /^\d{1,8}.$/.test(header)) return Number(header.slice(0, -1)) * unitMs;
  throw new EtcdError(
    grpcCodes.INTERNAL,
    'grpc: grpc-timeout must be up to 8 digits and one of the units H, M, S, m, u, n',
  );
}

/** The most bytes of a status message that are sent, because clients limit the size of trailers. */
const statusMessageBytesMax = 1_024;

/** Percent-encodes a text for `grpc-message`. */
export function encodeStatusMessage(text: string): string {
  return Buffer.from(text)
    .toString('latin1', 0, statusMessageBytesMax)
    .replace(/[^ -$&-~]|^ | $/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`);
}
