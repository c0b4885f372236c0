// Wraps an HTTP/2 connection so that its input reaches the HTTP/2 server in small pieces and time slices.
// Without this, `node:http2` would parse megabytes of requests in one event-loop tick, and a flood of them
// would delay Raft's heartbeats.

import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { Identity, Origin, SlotUsage } from '../base/env.js';
import type { KvorumError } from '../base/errors.js';
import { toOrigin } from './admission.js';
import type { BufferHolder, SharedSendBuffer } from './buffer-budget.js';
import { Http2Output, type OutputScheduler } from './http2-output.js';

export interface Http2ConnectionOptions {
  /** Paused, with the preface still unread. */
  readonly socket: Socket;
  readonly identity: Identity | undefined;
  readonly inputScheduler: InputScheduler;
  readonly outputScheduler: OutputScheduler;
  readonly idleAfterMs: number;
  readonly admit: (usage: () => SlotUsage) => KvorumError | undefined;
}

/** The size of one piece of input, which holds at most a few hundred requests. */
const pieceBytes = 8_192;
const sliceMs = 4;
/** TCP keep-alive finds clients that vanished, since a connection with open streams may be silent for long. */
const keepAliveMs = 30_000;
const abandonedCheckMs = 500;

export class Http2Connection implements BufferHolder {
  /** The bytes of the connection, beginning with the preface. */
  readonly stream: Duplex;
  readonly identity: Identity | undefined;
  readonly remote: Origin;
  /** Counts the connection towards the client limit. Returns the error if the limit is reached. */
  readonly admit: Http2ConnectionOptions['admit'];
  /** How long it must be without calls to count as idle. */
  readonly idleAfterMs: number;
  /** Set by the server: the bytes that it holds for this connection's calls. */
  countHeldBytes: () => number = () => 0;
  /** Set by the server: the shared buffers that this connection's calls have yet to send. */
  listSharedParts: () => readonly SharedSendBuffer[] = () => [];
  /** Set by the server: changes each piece of input before it is delivered. */
  filterInput: (piece: Buffer) => Uint8Array = (piece) => piece;
  private readonly socket: Socket;
  private readonly output: Http2Output;
  /** Counts the pieces delivered and the writes completed. */
  private activityCount = 0;
  private abandonedTimer: NodeJS.Timeout | undefined;

  constructor({ socket, identity, inputScheduler, outputScheduler, idleAfterMs, admit }: Http2ConnectionOptions) {
    this.socket = socket;
    this.output = new Http2Output(socket, outputScheduler);
    this.identity = identity;
    this.remote = toOrigin(socket.remoteAddress);
    this.admit = admit;
    this.idleAfterMs = idleAfterMs;
    const drop = (): void => this.drop();
    const wake = (): void => inputScheduler.wake(this);
    socket.setKeepAlive(true, keepAliveMs);
    socket.on('readable', wake).on('error', drop).on('end', drop).on('close', drop);
    this.stream = new Duplex({
      read: wake,
      writev: (parts, done) =>
        this.output.write(
          parts.map(({ chunk }) => chunk as Buffer),
          () => {
            this.activityCount++;
            done();
          },
        ),
      final: (done) =>
        this.output.flush(() => {
          socket.destroySoon();
          done();
        }),
    });
    this.stream.on('resume', wake).on('error', drop).on('close', drop);
    this.stream.on('pause', () => this.dropIfAbandoned());
  }

  get heldBytes(): number {
    return this.stream.destroyed ? 0 : this.output.unsentBytes + this.countHeldBytes();
  }

  /** Whether input has arrived that waits for its time slice. */
  get hasWaitingInput(): boolean {
    return this.socket.readableLength > 0;
  }

  get sharedParts(): readonly SharedSendBuffer[] {
    return this.stream.destroyed ? [] : this.listSharedParts();
  }

  drop(): void {
    clearTimeout(this.abandonedTimer);
    this.stream.destroy();
    // The output may end with a GOAWAY that gives the reason.
    this.output.flush();
    this.socket.destroy();
  }

  /** Delivers the next piece of input. Returns false if there is none, or the reader is not ready for it. */
  deliverPiece(): boolean {
    const { stream } = this;
    if (stream.destroyed || stream.readableFlowing !== true || stream.readableLength > 0) return false;
    const piece = this.socket.read(Math.min(this.socket.readableLength, pieceBytes)) as Buffer | null;
    if (piece === null) return false;
    this.activityCount++;
    stream.push(this.filterInput(piece));
    return true;
  }

  /**
   * Drops a connection that stays paused without a pending write. After some protocol errors, and after too
   * many resets, `node:http2` sends GOAWAY and stops reading, but neither closes the connection nor emits an
   * event. In all other cases it pauses only while a write is pending.
   */
  private dropIfAbandoned(): void {
    const { activityCount, stream } = this;
    if (this.abandonedTimer !== undefined || stream.destroyed) return;
    this.abandonedTimer = setTimeout(() => {
      this.abandonedTimer = undefined;
      if (!stream.isPaused()) return;
      if (activityCount === this.activityCount && stream.writableLength === 0) this.drop();
      else this.dropIfAbandoned();
    }, abandonedCheckMs).unref();
  }
}

/** Delivers the input of all HTTP/2 connections round-robin, for at most one time slice per tick. */
export class InputScheduler {
  private readonly readyConnections = new Set<Http2Connection>();
  private sliceEndMs: number | undefined;
  private isRunning = false;

  wake(connection: Http2Connection): void {
    this.readyConnections.add(connection);
    if (this.isRunning) return;
    this.isRunning = true;
    queueMicrotask(() => void this.run());
  }

  private async run(): Promise<void> {
    for (const connection of this.readyConnections) {
      while (this.isSliceOver()) await new Promise((resolve) => setImmediate(resolve));
      this.readyConnections.delete(connection);
      if (!connection.deliverPiece()) continue;
      this.readyConnections.add(connection);
      // Requests are dispatched in `nextTick` callbacks, whose time must count towards the slice.
      await new Promise((resolve) => process.nextTick(resolve));
    }
    this.isRunning = false;
  }

  private isSliceOver(): boolean {
    if (this.sliceEndMs !== undefined) return performance.now() >= this.sliceEndMs;
    this.sliceEndMs = performance.now() + sliceMs;
    setImmediate(() => (this.sliceEndMs = undefined));
    return false;
  }
}
