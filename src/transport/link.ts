// One open WebSocket connection: sends within a buffer limit, delivers messages and detects a dead remote
// side. It reports its end at most once, and never calls back after that or after a local `close`.

import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';
import { assert } from '../base/assert.js';
import { asBuffer } from '../base/bytes.js';
import type { Identity, LinkId } from '../base/env.js';
import { isNodeRuntime } from '../base/platform.js';
import { wireLimits } from '../wire/limits.js';
import { encodeSmallFrame, smallFrameBytesMax } from '../wire/small-frames.js';
import type { SlotKind } from './admission.js';
import type { SharedSendBuffer } from './buffer-budget.js';
import { SendQueue, sliceBytesForSocket } from './send-queue.js';

export interface LinkEvents {
  onMessage(link: Link, message: Uint8Array): void;
  /** The messages that `sendParts` had to queue have been sent. */
  onDrained(link: Link): void;
  /** The remote side closed the link, it failed, or it violated the protocol. Not called after `close`. */
  onClosed(link: Link, reason: string): void;
}

/** An open WebSocket, inbound or outbound. */
export interface Connection {
  readonly webSocket: WebSocket;
  readonly socket: Socket;
  /** The verified remote identity; `undefined` without authentication. */
  readonly identity: Identity | undefined;
  /** The bearer token of the upgrade request, not verified yet. */
  readonly token?: string | undefined;
}

export interface LinkOptions extends Connection {
  readonly id: LinkId;
  /** The kind of an inbound link; `undefined` if this node dialed it. */
  readonly inboundKind: SlotKind | undefined;
  readonly bufferedBytesMax: number;
  readonly events: LinkEvents;
}

/** Close codes of RFC 6455 §7.4.1. */
const closeCodeNormal = 1_000;
const closeCodeUnsupportedData = 1_003;
/** The limit documented by `Network.close`. A close frame allows 123 bytes. */
const closeReasonBytesMax = 120;
/** The largest masked ping or pong. More input than this without a complete message is a part of one. */
const controlFrameBytesMax = 131;
const uploadPongIntervalMs = 500;

const finalFrameOptions = { binary: true, compress: false, fin: true } as const;
/** A fragment that does not end its message (RFC 6455 §5.4). */
const fragmentOptions = { ...finalFrameOptions, fin: false } as const;

export class Link {
  readonly id: LinkId;
  private readonly webSocket: WebSocket;
  readonly socket: Socket;
  readonly inboundKind: SlotKind | undefined;
  readonly identity: Identity | undefined;
  /** Cleared once the node has taken it. */
  token: string | undefined;
  private readonly bufferedBytesMax: number;
  private readonly events: LinkEvents;
  private readonly sendQueue: SendQueue;
  /** Once true, nothing is sent and no event is passed on. Never becomes false again. */
  private hasEnded = false;
  /** `bytesRead` at the last liveness check, and the number of consecutive checks without input. */
  private lastBytesRead = 0;
  private silentCheckCount = 0;
  /** `bytesWritten` at the last liveness check that saw input. */
  private sentBytes = 0;
  /** Input from this link that the node has queued; above 0 while the link is paused. */
  private queuedInputBytes = 0;
  /** `bytesRead` at the last complete message. Bytes after that belong to a partial message. */
  private bytesReadAtMessageEnd = 0;
  /** When the partial message began, or was last confirmed with a pong. */
  private uploadConfirmedAtMs: number | undefined;
  /** The remote side is an authenticated member, which exempts the link from the shared buffer budget. */
  isMember = false;

  constructor(options: LinkOptions) {
    this.id = options.id;
    this.webSocket = options.webSocket;
    this.socket = options.socket;
    this.inboundKind = options.inboundKind;
    this.identity = options.identity;
    this.token = options.token;
    this.bufferedBytesMax = options.bufferedBytesMax;
    this.events = options.events;
    this.sendQueue = new SendQueue({
      write: (chunk, isLast, done) =>
        this.webSocket.send(asBuffer(chunk), isLast ? finalFrameOptions : fragmentOptions, done),
      sliceBytes: () => sliceBytesForSocket(this.socket),
      onEmptied: () => this.events.onDrained(this),
    });
    this.bytesReadAtMessageEnd = options.socket.bytesRead;
    this.webSocket.on('message', (data, isBinary) => this.receive(data as Buffer, isBinary));
    this.socket.on('data', ({ length }: Buffer) => this.confirmUpload(length));
    // After an error the closing handshake may never finish, so the link ends immediately.
    this.webSocket.on('error', (error) => this.end(error.message));
    this.webSocket.on('close', (code) => this.end(`closed with code ${code}`));
  }

  /** Drops the message and returns false if the link is closed or its buffer limit would be exceeded. */
  send(message: Uint8Array): boolean {
    if (!this.canSend(message.length)) return false;
    // Without compression, ws holds no frame back, so a direct write keeps the order.
    if (
      isNodeRuntime &&
      this.inboundKind !== undefined &&
      this.sendQueue.isEmpty &&
      message.length <= smallFrameBytesMax
    )
      this.socket.write(encodeSmallFrame(message, false));
    else this.sendQueue.send(message);
    return true;
  }

  /** See `Network.sendParts`. */
  sendParts(parts: readonly Uint8Array[]): boolean {
    if (!this.canSend(parts.reduce((sum, { length }) => sum + length, 0))) return false;
    this.sendQueue.sendParts(parts);
    return true;
  }

  get bufferedBytes(): number {
    return this.hasEnded ? 0 : this.webSocket.bufferedAmount + this.sendQueue.queuedBytes;
  }

  /** Memory used by this link for unsent, unhandled and partly received messages. */
  get heldBytes(): number {
    if (this.hasEnded) return 0;
    const partBytes = this.socket.bytesRead - this.bytesReadAtMessageEnd;
    return this.sendQueue.retainedBytes(this.webSocket.bufferedAmount) + this.queuedInputBytes + partBytes;
  }

  get sharedParts(): readonly SharedSendBuffer[] {
    return this.sendQueue.sharedBuffers;
  }

  /** Terminates the link and frees its buffers immediately. */
  drop(reason: string): void {
    this.webSocket.terminate();
    this.end(reason);
  }

  /** Stops reading from the socket to apply backpressure. Messages already read are still delivered. */
  pause(waitingBytes: number): void {
    if (this.hasEnded) return;
    if (this.queuedInputBytes === 0) this.webSocket.pause();
    this.queuedInputBytes = Math.max(1, waitingBytes);
  }

  resume(): void {
    if (this.queuedInputBytes === 0) return;
    this.queuedInputBytes = 0;
    this.webSocket.resume();
  }

  /** Flushes and closes the link without an event. */
  close(reason: string): void {
    this.hasEnded = true;
    // Resume reading to receive the remote close frame.
    this.resume();
    this.sendQueue.flush();
    this.webSocket.close(closeCodeNormal, truncateUtf8(reason, closeReasonBytesMax));
  }

  /**
   * The periodic liveness check. Pings a link that was silent since the last check, and ends it after
   * `silentChecksMax` silent checks in a row. It counts checks rather than time, because after a process pause
   * the clock has advanced while the input is still unread. A link that only receives gets an unsolicited
   * pong: on a slow network the sender's ping would be queued after its data and arrive too late.
   */
  checkLiveness(silentChecksMax: number): void {
    // A paused link reads nothing, so its silence means nothing.
    if (this.hasEnded || this.queuedInputBytes > 0) return;
    const received = this.socket.bytesRead;
    if (received !== this.lastBytesRead) {
      this.lastBytesRead = received;
      this.silentCheckCount = 0;
      const { bytesWritten } = this.socket;
      if (bytesWritten === this.sentBytes && this.webSocket.readyState === this.webSocket.OPEN) {
        this.webSocket.pong();
      }
      this.sentBytes = bytesWritten;
      return;
    }
    this.silentCheckCount++;
    if (this.silentCheckCount >= silentChecksMax) {
      this.drop('the connection timed out: no data was received');
    } else if (this.webSocket.readyState === this.webSocket.OPEN) {
      this.webSocket.ping();
    }
  }

  /**
   * Sends pongs while a slow message arrives. Those of `checkLiveness` are too rare for a client, and a busy node
   * delays them further.
   */
  private confirmUpload(chunkBytes: number): void {
    if (chunkBytes <= controlFrameBytesMax || this.socket.bytesRead === this.bytesReadAtMessageEnd) return;
    const nowMs = performance.now();
    this.uploadConfirmedAtMs ??= nowMs;
    if (nowMs - this.uploadConfirmedAtMs < uploadPongIntervalMs) return;
    this.uploadConfirmedAtMs = nowMs;
    if (this.webSocket.readyState === this.webSocket.OPEN) this.webSocket.pong();
  }

  private canSend(bytes: number): boolean {
    assert(
      bytes <= wireLimits.messageBytesMax,
      () => `a message of ${bytes} bytes is over the limit that every receiver enforces`,
    );
    if (this.hasEnded || this.webSocket.readyState !== this.webSocket.OPEN) return false;
    return this.bufferedBytes + bytes <= this.bufferedBytesMax;
  }

  private receive(data: Buffer, isBinary: boolean): void {
    if (this.hasEnded) return;
    this.bytesReadAtMessageEnd = this.socket.bytesRead;
    this.uploadConfirmedAtMs = undefined;
    if (isBinary) {
      this.events.onMessage(this, data);
      return;
    }
    this.webSocket.close(closeCodeUnsupportedData, 'only binary WebSocket messages are accepted');
    this.end('it sent a text message');
  }

  private end(reason: string): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    this.sendQueue.clear();
    this.events.onClosed(this, reason);
  }
}

/** The longest start of `text` that takes at most `bytesMax` bytes of UTF-8. */
function truncateUtf8(text: string, bytesMax: number): string {
  const bytes = Buffer.from(text);
  if (bytes.length <= bytesMax) return text;
  let end = bytesMax;
  // 10xxxxxx continues a character that began before; do not cut inside one.
  while (end > 0 && ((bytes[end] as number) & 0xc0) === 0x80) end--;
  return bytes.toString('utf8', 0, end);
}
