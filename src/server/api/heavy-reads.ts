// Schedules reads that cost more than a plain get: ranges, counts, large values and old revisions.
//
// Few run at once, which bounds their memory. Each runs in pieces whose size is known in advance and charged
// to a node-wide budget. Pieces run round-robin within time slices, and waiting reads take turns
// (read-turns.ts). A read does not start while its caller's send buffer is full, so it holds no data while it waits.
// Every read gets exactly one response, and is aborted between pieces if its deadline passes or its caller
// disconnects.

import { assert } from '../../base/assert.js';
import type { Clock, DoneCallback, Millis, TimerHandle, Timers } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { ScheduledCall } from '../../base/scheduled-call.js';
import type { Throttle } from '../../kv/state-machine.js';
import type { Caller } from './caller.js';
import { ReadTurns, type CallerQueue } from './read-turns.js';
import type { ScanLimits } from './scans.js';

export interface HeavyRead {
  readonly caller: Caller;
  readonly requestId: number;
  readonly deadlineMs: Millis;
  /** If set, its deadline replaces `deadlineMs`. */
  readonly call?: ScanLimits['call'];
  /** Starts the read. It calls `throttle` between pieces, and `onEnded` after it has responded. */
  begin(throttle: Throttle, onEnded: () => void): void;
  /** Rejects a read that has not started. */
  reject(error: KvorumError): void;
}

export interface HeavyReadsOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly sliceMs: Millis;
}

/**
 * The limit on bytes being read from the store at once, over all reads. A single larger piece is allowed.
 * Reads share the small thread pool with log syncs, and their results are verified on the event loop. The
 * limit keeps megabytes of reads from delaying either.
 */
const inFlightReadBytesMax = 2 * 1_048_576;

/** Queued reads per node and per caller. */
export const queuedHeavyReadsMax = 65_536;
export const queuedHeavyReadsPerCallerMax = 32_768;

/** How often the deadlines of queued reads are checked. */
const deadlineCheckIntervalMs = 50;

interface ReadSlice {
  readonly read: HeavyRead;
  readonly bytes: number;
  readonly resume: DoneCallback;
}

// Shared instances: all reads of a connection may be rejected in one tick, and capturing a stack trace for
// each would block the event loop.
const cancelledError = new KvorumError('ABORTED', 'the client cancelled the request');
const timeoutError = new KvorumError('TIMEOUT', 'the read did not finish in time; request less data at a time');
const slowReaderError = new KvorumError(
  'OVERLOADED',
  'the client reads its responses too slowly: its send buffer stayed full until the deadline; request less data at a time',
);

export class HeavyReads {
  private readonly options: HeavyReadsOptions;
  private readonly turns = new ReadTurns<HeavyRead>();
  private waitingCount = 0;
  private inFlightReadBytes = 0;
  private slices: ReadSlice[] = [];
  private readonly sliceCall = new ScheduledCall(() => this.runSlice());
  private readonly startCall = new ScheduledCall(() => this.startQueuedReads());
  private deadlineTimer: TimerHandle | undefined;
  private isHalted = false;

  constructor(options: HeavyReadsOptions) {
    this.options = options;
  }

  /** Queues the read, or rejects it with `OVERLOADED` if the queue is full. */
  add(read: HeavyRead): void {
    if (this.waitingCount >= queuedHeavyReadsMax) return rejectQueueFull(read, queuedHeavyReadsMax, 'on this node');
    const queue = this.turns.getOrCreateQueue(read.caller);
    if (queue.waitingReads.length >= queuedHeavyReadsPerCallerMax) {
      return rejectQueueFull(read, queuedHeavyReadsPerCallerMax, 'on this connection');
    }
    queue.waitingReads.push(read);
    this.waitingCount++;
    this.scheduleStart();
    this.armDeadlineTimer();
  }

  /** Retries the queued reads. Called at the end of a tick and when a connection has drained. */
  retryQueued(): void {
    if (this.waitingCount > 0) this.scheduleStart();
  }

  halt(): void {
    this.isHalted = true;
    this.sliceCall.halt();
    this.startCall.halt();
    if (this.deadlineTimer !== undefined) this.options.timers.clear(this.deadlineTimer);
  }

  /**
   * Starts queued reads in a new tick, so that earlier responses have been sent and count against the send
   * buffers.
   */
  private scheduleStart(): void {
    this.startCall.defer(this.options.timers);
  }

  private startQueuedReads(): void {
    for (let queue = this.turns.peek(); queue !== undefined; queue = this.turns.peek()) {
      this.dropAborted(queue);
      const read = queue.waitingReads.shift();
      if (read === undefined) {
        // Many callers may have left together, and a search for each would take quadratic time.
        for (const other of this.turns.queuesByCaller.values()) this.dropAborted(other);
        continue;
      }
      this.waitingCount--;
      this.beginRead(queue, read);
    }
  }

  private beginRead(queue: CallerQueue<HeavyRead>, read: HeavyRead): void {
    const { turns } = this;
    turns.onStarted(queue);
    let cost = turns.charge(queue, 0);
    let readingBytes = 0;
    const releaseBytes = (): void => {
      this.inFlightReadBytes -= readingBytes;
      readingBytes = 0;
      this.scheduleSlice();
    };
    const throttle: Throttle = (proceed, bytes) => {
      const begin: DoneCallback = (error) => {
        if (error === undefined) {
          readingBytes = bytes;
          this.inFlightReadBytes += bytes;
        }
        proceed(error);
      };
      cost += turns.charge(queue, bytes);
      this.slices.push({ read, bytes, resume: begin });
      releaseBytes();
    };
    read.begin(throttle, () => {
      assert(queue.runningCount > 0, 'a heavy read ended twice');
      releaseBytes();
      turns.onEnded(queue, cost);
      assert(turns.runningCount > 0 || this.inFlightReadBytes === 0, 'bytes are counted although no heavy read runs');
      this.retryQueued();
    });
  }

  private scheduleSlice(): void {
    if (this.slices.length > 0) this.sliceCall.defer(this.options.timers);
  }

  /** Runs pieces in FIFO order. Each read has at most one piece queued, so the reads alternate. */
  private runSlice(): void {
    const { clock, sliceMs } = this.options;
    const startedMs = clock.nowMs();
    const pieces = this.slices;
    this.slices = [];
    const kept: ReadSlice[] = [];
    let at = 0;
    for (let nowMs = startedMs; at < pieces.length && nowMs - startedMs < sliceMs; nowMs = clock.nowMs()) {
      const piece = pieces[at++] as ReadSlice;
      const error = abortReason(piece.read, nowMs);
      // Only a zero-byte piece may overtake pieces that wait for the byte budget, so none starves.
      const isNext = piece.bytes === 0 || (kept.length === 0 && this.fitsBudget(piece.bytes));
      if (error === undefined && !isNext) kept.push(piece);
      else piece.resume(error);
    }
    const left = pieces.slice(at);
    this.slices = [...kept, ...left, ...this.slices];
    // Pieces that wait for the byte budget are retried when a store read finishes.
    if (this.slices.length > kept.length) this.scheduleSlice();
  }

  private fitsBudget(bytes: number): boolean {
    return this.inFlightReadBytes === 0 || this.inFlightReadBytes + bytes <= inFlightReadBytesMax;
  }

  /** Rejects the cancelled and expired reads at the head of the queue. */
  private dropAborted(queue: CallerQueue<HeavyRead>): void {
    const nowMs = this.options.clock.nowMs();
    const kept = queue.waitingReads.findIndex((read) => abortReason(read, nowMs) === undefined);
    // Usually the first read is still valid. Returning early avoids copying a long queue for each read that
    // starts.
    if (kept === 0) return;
    this.rejectAll(queue, kept < 0 ? queue.waitingReads : queue.waitingReads.slice(0, kept), nowMs);
    queue.waitingReads = kept < 0 ? [] : queue.waitingReads.slice(kept);
    this.turns.dropIfEmpty(queue);
  }

  private rejectAll(queue: CallerQueue<HeavyRead>, reads: readonly HeavyRead[], nowMs: Millis): void {
    assert(this.waitingCount >= reads.length, 'more heavy reads were rejected than are queued');
    for (const read of reads) {
      this.waitingCount--;
      read.reject(abortReason(read, nowMs) ?? deadlineError(queue.caller));
    }
  }

  private armDeadlineTimer(): void {
    if (this.deadlineTimer !== undefined || this.isHalted || this.waitingCount === 0) return;
    this.deadlineTimer = this.options.timers.set(deadlineCheckIntervalMs, () => {
      this.deadlineTimer = undefined;
      if (this.isHalted) return;
      const nowMs = this.options.clock.nowMs();
      for (const queue of [...this.turns.queuesByCaller.values()]) this.rejectExpired(queue, nowMs);
      this.scheduleStart();
      this.armDeadlineTimer();
    });
  }

  private rejectExpired(queue: CallerQueue<HeavyRead>, nowMs: Millis): void {
    const late = queue.waitingReads.filter((read) => abortReason(read, nowMs) !== undefined);
    if (late.length === 0) return;
    queue.waitingReads = queue.waitingReads.filter((read) => abortReason(read, nowMs) === undefined);
    this.rejectAll(queue, late, nowMs);
    this.turns.dropIfEmpty(queue);
  }
}

function abortReason({ caller, requestId, deadlineMs, call }: HeavyRead, nowMs: Millis): KvorumError | undefined {
  if (caller.isGone || call?.isCancelled === true || caller.isCancelled(requestId)) return cancelledError;
  return nowMs >= (call?.deadlineMs ?? deadlineMs) ? deadlineError(caller) : undefined;
}

function deadlineError({ writableBytes }: Caller): KvorumError {
  return writableBytes > 0 ? timeoutError : slowReaderError;
}

function rejectQueueFull(read: HeavyRead, max: number, where: string): void {
  read.reject(
    new KvorumError(
      'OVERLOADED',
      `${max} reads of ranges, counts or large values are queued ${where}; send fewer at a time`,
    ),
  );
}
