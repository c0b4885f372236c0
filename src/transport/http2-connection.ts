// Wraps an HTTP/2 connection so that its input reaches the HTTP/2 server in small pieces and time slices.
// Without this, `node:http2` would parse megabytes of requests in one event-loop tick, and a flood of them
// would delay Raft's heartbeats.

import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { Identity, RemoteOrigin, ConnectionSlotUsage } from '../base/env.js';
import type { KvorumError } from '../base/errors.js';
import { toOrigin } from './admission.js';
import type { BufferHolder, SharedSendBuffer } from './buffer-budget.js';
import { Http2Output } from './http2-output.js';

export interface Http2ConnectionOptions {
  /** Paused, with the preface still unread. */
  readonly socket: Socket;
  readonly identity: Identity | undefined;
  readonly inputScheduler: InputScheduler;
  readonly idleAfterMs: number;
  readonly admit: (usage: () => ConnectionSlotUsage) => KvorumError | undefined;
}

/** The size of one piece of input, which holds at most a few hundred requests. */
const inputChunkBytes = 8_192;
/** The socket is paused while this much input waits. */
const queuedInputBytesMax = 2 * inputChunkBytes;
/** Pieces are delivered together up to this size, because the calls of a group cost less than each alone. */
const inputBatchBytes = 2_048;
const inputTimeSliceMs = 4;
/** TCP keep-alive finds clients that vanished, since a connection with open streams may be silent for long. */
const keepAliveMs = 30_000;
const abandonedCheckMs = 500;

export class Http2Connection implements BufferHolder {
  /** The bytes of the connection, beginning with the preface. */
  readonly stream: Duplex;
  readonly output: Http2Output;
  readonly identity: Identity | undefined;
  readonly remote: RemoteOrigin;
  /** Counts the connection towards the client limit. Returns the error if the limit is reached. */
  readonly admit: Http2ConnectionOptions['admit'];
  /** How long it must be without calls to count as idle. */
  readonly idleAfterMs: number;
  /** Set by the server: the bytes that it holds for this connection's calls. */
  countRetainedBytes: () => number = () => 0;
  /** Set by the server: the shared buffers that this connection's calls have yet to send. */
  listSharedBuffers: () => readonly SharedSendBuffer[] = () => [];
  /** Set by the server: changes each piece of input before it is delivered. */
  filterInput: (piece: Buffer) => Uint8Array = (piece) => piece;
  private readonly socket: Socket;
  /** Input that waits for its time slice. */
  private input: Buffer | undefined;
  /** Counts the pieces delivered and the writes completed. */
  private completedIoCount = 0;
  private abandonedTimer: NodeJS.Timeout | undefined;

  constructor({ socket, identity, inputScheduler, idleAfterMs, admit }: Http2ConnectionOptions) {
    this.socket = socket;
    this.output = new Http2Output(socket);
    this.identity = identity;
    this.remote = toOrigin(socket.remoteAddress);
    this.admit = admit;
    this.idleAfterMs = idleAfterMs;
    const drop = (): void => this.drop();
    const wake = (): void => {
      if (this.input !== undefined) inputScheduler.wake(this);
    };
    socket.setKeepAlive(true, keepAliveMs);
    socket.on('data', (chunk: Buffer) => {
      this.input = this.input === undefined ? chunk : Buffer.concat([this.input, chunk]);
      if (this.input.length >= queuedInputBytesMax) socket.pause();
      wake();
    });
    socket.on('error', drop).on('end', drop).on('close', drop).resume();
    this.stream = new Duplex({
      read: wake,
      writev: (parts, done) =>
        this.output.write(
          parts.map(({ chunk }) => chunk as Buffer),
          () => {
            this.completedIoCount++;
            done();
          },
        ),
      final: (done) => {
        socket.end(() => {
          socket.destroy();
          done();
        });
      },
    });
    this.stream.on('resume', wake).on('error', drop).on('close', drop);
    this.stream.on('pause', () => this.dropIfAbandoned());
  }

  get heldBytes(): number {
    return this.stream.destroyed ? 0 : this.socket.writableLength + this.countRetainedBytes();
  }

  /** Whether input has arrived that waits for its time slice. */
  get hasWaitingInput(): boolean {
    return this.input !== undefined;
  }

  get sharedParts(): readonly SharedSendBuffer[] {
    return this.stream.destroyed ? [] : this.listSharedBuffers();
  }

  drop(): void {
    clearTimeout(this.abandonedTimer);
    this.stream.destroy();
    this.socket.destroy();
  }

  /** Delivers the next piece of input and returns its size: 0 if there is none, or the reader is not ready for it. */
  deliverInputChunk(): number {
    const { stream, input } = this;
    if (input === undefined || stream.destroyed || stream.readableFlowing !== true || stream.readableLength > 0)
      return 0;
    const piece = input.length > inputChunkBytes ? input.subarray(0, inputChunkBytes) : input;
    this.input = piece === input ? undefined : input.subarray(inputChunkBytes);
    if (input.length - piece.length < queuedInputBytesMax && this.socket.isPaused()) this.socket.resume();
    this.completedIoCount++;
    stream.push(this.filterInput(piece));
    return piece.length;
  }

  /**
   * Drops a connection that stays paused without a pending write. After some protocol errors, and after too
   * many resets, `node:http2` sends GOAWAY and stops reading, but neither closes the connection nor emits an
   * event. In all other cases it pauses only while a write is pending.
   */
  private dropIfAbandoned(): void {
    const { completedIoCount, stream } = this;
    if (this.abandonedTimer !== undefined || stream.destroyed) return;
    this.abandonedTimer = setTimeout(() => {
      this.abandonedTimer = undefined;
      if (!stream.isPaused()) return;
      if (completedIoCount === this.completedIoCount && stream.writableLength === 0) this.drop();
      else this.dropIfAbandoned();
    }, abandonedCheckMs).unref();
  }
}

/** Delivers the input of all HTTP/2 connections round-robin, for at most one time slice per tick. */
export class InputScheduler {
  private readonly readyConnections = new Set<Http2Connection>();
  private isRunning = false;

  wake(connection: Http2Connection): void {
    this.readyConnections.add(connection);
    if (this.isRunning) return;
    this.isRunning = true;
    setImmediate(() => void this.runSlice());
  }

  private async runSlice(): Promise<void> {
    const endMs = performance.now() + inputTimeSliceMs;
    while (this.readyConnections.size > 0) {
      if (performance.now() >= endMs) return void setImmediate(() => void this.runSlice());
      this.deliverInputBatch();
      // Requests are dispatched in `nextTick` callbacks, whose time must count towards the slice.
      await new Promise((resolve) => process.nextTick(resolve));
    }
    this.isRunning = false;
  }

  private deliverInputBatch(): void {
    let bytes = 0;
    for (const connection of this.readyConnections) {
      this.readyConnections.delete(connection);
      const delivered = connection.deliverInputChunk();
      if (delivered > 0 && connection.hasWaitingInput) this.readyConnections.add(connection);
      bytes += delivered;
      if (bytes >= inputBatchBytes) return;
    }
  }
}
