// Connects the pure HTTP/2 connection (`http2/connection.ts`) to a socket. All connections of a node share one time
// slice per event-loop tick, so that a flood of requests cannot delay Raft's heartbeats, and each connection writes
// the responses of a tick together.

import type { Socket } from 'node:net';
import type { Identity, RemoteOrigin, ConnectionSlotUsage } from '../base/env.js';
import type { KvorumError } from '../base/errors.js';
import type { Http2Connection } from '../http2/connection.js';
import { acceptPriority } from './accept-priority.js';
import { toOrigin } from './admission.js';
import type { BufferHolder, SharedSendBuffer } from './buffer-budget.js';
import type { RequestBudget } from './request-budget.js';
import { SharedInterval } from './shared-interval.js';

export interface Http2SocketOptions {
  /** Paused, with the preface still unread. */
  readonly socket: Socket;
  readonly identity: Identity | undefined;
  readonly scheduler: Http2Scheduler;
  readonly requestBudget: RequestBudget;
  readonly idleAfterMs: number;
  readonly admit: (usage: () => ConnectionSlotUsage) => KvorumError | undefined;
}

/** Connections are stepped together up to this much input, because the calls of a group cost less than each alone. */
const inputBatchBytes = 2_048;
/** Input and output each get this much time per tick. */
const timeSliceMs = 4;
/**
 * A silent client gets a PING, which keeps the connection in the tables of firewalls and finds clients that vanished.
 * TCP retransmits it throughout an outage. TCP keep-alive would give up after ten seconds, unnoticed by the client.
 */
const pingAfterMs = 15_000;
const pingTimeoutMs = 180_000;
const livenessCheckMs = 5_000;
/**
 * How long the socket is still read after the last output. If it were closed while the client is sending, TCP would
 * reset it, and the client would lose what it has not read yet.
 */
const lingerMs = 1_000;

export class Http2Socket implements BufferHolder {
  readonly identity: Identity | undefined;
  readonly remote: RemoteOrigin;
  readonly requestBudget: RequestBudget;
  /** Counts the connection towards the client limit. Returns the error if the limit is reached. */
  readonly admit: Http2SocketOptions['admit'];
  /** How long it must be without calls to count as idle. */
  readonly idleAfterMs: number;
  /** Resolves when the socket and all streams are closed. */
  readonly closed: Promise<void>;
  /** Set by the server: the bytes that it holds for this connection's calls. */
  countRetainedBytes: () => number = () => 0;
  // These tell the scheduler in which of its queues the socket is.
  isQueuedForInput = false;
  isQueuedForOutput = false;
  private readonly socket: Socket;
  private readonly scheduler: Http2Scheduler;
  private connection: Http2Connection | undefined;
  private wakeTimer: NodeJS.Timeout | undefined;
  private wakeAtMs = Infinity;
  private lingerTimer: NodeJS.Timeout | undefined;
  private stopLivenessChecks: (() => void) | undefined;
  /** Checks are counted instead of time, because input is still unread when timers fire after a pause of the process. */
  private silentCheckCount = 0;

  constructor({ socket, identity, scheduler, idleAfterMs, admit, requestBudget }: Http2SocketOptions) {
    this.socket = socket;
    this.scheduler = scheduler;
    this.identity = identity;
    this.remote = toOrigin(socket.remoteAddress);
    this.admit = admit;
    this.requestBudget = requestBudget;
    this.idleAfterMs = idleAfterMs;
    const drop = (): void => this.drop();
    socket.on('error', drop).on('end', drop).on('close', drop);
    this.closed = new Promise((resolve) => socket.once('close', () => resolve()));
  }

  get isClosed(): boolean {
    return this.socket.destroyed;
  }

  get heldBytes(): number {
    if (this.isClosed) return 0;
    return this.socket.writableLength + (this.connection?.retainedBytes ?? 0) + this.countRetainedBytes();
  }

  get sharedParts(): readonly SharedSendBuffer[] {
    return this.connection?.sharedChunks ?? [];
  }

  /** Starts reading. The connection's clock must be `performance.now`, and its `onWork` must call `wake`. */
  start(connection: Http2Connection): void {
    this.connection = connection;
    this.stopLivenessChecks = this.scheduler.livenessChecks.add(() => this.checkLiveness(connection));
    this.socket.on('data', (chunk: Buffer) => {
      this.silentCheckCount = 0;
      connection.receive(chunk);
      if (!connection.wantsInput) this.socket.pause();
      // A client that sends WINDOW_UPDATE frames is still reading its responses.
      if (this.lingerTimer !== undefined && !connection.hasFailed) this.lingerTimer.refresh();
      if (connection.canStep) this.scheduler.queueInput(this);
    });
    this.socket.resume();
    this.wake();
  }

  /** Schedules whatever the connection has to do. */
  wake(): void {
    this.scheduler.queueOutput(this);
  }

  /** Writes the output that the socket takes at once, and closes it whether or not the streams have ended. */
  finish(): void {
    const { connection, socket } = this;
    if (connection === undefined) return this.drop();
    do this.write(connection);
    while (connection.hasOutput && socket.writable && socket.writableLength === 0);
    connection.close();
    this.startLinger();
  }

  drop(): void {
    clearTimeout(this.wakeTimer);
    clearTimeout(this.lingerTimer);
    this.stopLivenessChecks?.();
    this.socket.destroy();
    this.connection?.close();
  }

  /** Handles the next piece of input, and returns its size. */
  step(): number {
    const { connection } = this;
    if (connection === undefined) return 0;
    const bytes = connection.step(performance.now());
    if (connection.canStep) this.scheduler.queueInput(this);
    if (connection.wantsInput && this.socket.isPaused()) this.socket.resume();
    if (connection.hasOutput || connection.wakeAtMs < this.wakeAtMs) this.wake();
    return bytes;
  }

  /** Writes the next piece of output, unless the socket still holds the previous one. */
  flush(): void {
    const { connection, socket } = this;
    if (connection === undefined || socket.destroyed) return;
    if (socket.writableLength === 0) this.write(connection);
    if (connection.hasOutput && socket.writable && socket.writableLength === 0) this.wake();
    if (connection.canStep) this.scheduler.queueInput(this);
    // A client that has failed gets only a short time to read why.
    if (connection.hasFailed) this.startLinger();
    if (connection.isFinished && socket.writable) socket.end(() => this.startLinger()).resume();
    if (connection.wakeAtMs !== this.wakeAtMs) this.setWakeTimer(connection.wakeAtMs);
  }

  private checkLiveness(connection: Http2Connection): void {
    const silentMs = ++this.silentCheckCount * livenessCheckMs;
    if (silentMs === pingAfterMs) connection.ping();
    if (silentMs < pingAfterMs + pingTimeoutMs) return;
    // The process may only be frozen. GOAWAY shows it that its next call was not processed, so gRPC retries that call.
    connection.stopAccepting();
    this.finish();
  }

  private write(connection: Http2Connection): void {
    const output = this.socket.writable ? connection.takeOutput(performance.now()) : undefined;
    if (output !== undefined) this.socket.write(output, this.onWritten);
  }

  private readonly onWritten = (): void => {
    const { connection } = this;
    if (connection?.hasOutput === true || connection?.wakeAtMs !== this.wakeAtMs) this.wake();
  };

  private setWakeTimer(atMs: number): void {
    clearTimeout(this.wakeTimer);
    this.wakeAtMs = atMs;
    const delayMs = Math.ceil(atMs - performance.now());
    if (delayMs === Infinity) return;
    this.wakeTimer = setTimeout(
      () => {
        this.wakeAtMs = Infinity;
        // If a write is pending, its completion wakes the socket.
        if (this.socket.writableLength === 0) this.wake();
      },
      Math.max(1, delayMs),
    );
  }

  private startLinger(): void {
    if (!this.isClosed) this.lingerTimer ??= setTimeout(() => this.drop(), lingerMs);
  }
}

/** Serves the input and then the output of all HTTP/2 sockets round-robin, each for at most a time slice per tick. */
export class Http2Scheduler {
  readonly livenessChecks = new SharedInterval(livenessCheckMs);
  private readonly inputQueue = new Set<Http2Socket>();
  private readonly outputQueue = new Set<Http2Socket>();
  private isScheduled = false;

  queueInput(socket: Http2Socket): void {
    if (socket.isQueuedForInput) return;
    socket.isQueuedForInput = true;
    this.inputQueue.add(socket);
    this.schedule();
  }

  queueOutput(socket: Http2Socket): void {
    if (socket.isQueuedForOutput) return;
    socket.isQueuedForOutput = true;
    this.outputQueue.add(socket);
    this.schedule();
  }

  private schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    // From within a promise callback, a `nextTick` callback runs only after all other promise callbacks.
    acceptPriority.defer(() => void Promise.resolve().then(() => this.run()));
  }

  private async run(): Promise<void> {
    const endMs = performance.now() + timeSliceMs;
    while (this.inputQueue.size > 0) {
      this.stepBatch();
      // Calls continue in promise callbacks, whose time must count towards the slice.
      await new Promise((resolve) => process.nextTick(resolve));
      if (performance.now() >= endMs) break;
    }
    this.flushAll();
    this.isScheduled = false;
    if (this.inputQueue.size > 0 || this.outputQueue.size > 0) this.schedule();
  }

  private stepBatch(): void {
    let bytes = 0;
    for (const socket of this.inputQueue) {
      this.inputQueue.delete(socket);
      socket.isQueuedForInput = false;
      bytes += socket.step();
      if (bytes >= inputBatchBytes) return;
    }
  }

  private flushAll(): void {
    const endMs = performance.now() + timeSliceMs;
    for (const socket of this.outputQueue) {
      this.outputQueue.delete(socket);
      socket.isQueuedForOutput = false;
      socket.flush();
      if (performance.now() >= endMs) return;
    }
  }
}
