// Implements `kv.watch()` as an async iterator. It buffers unread batches up to the stream's flow-control
// window, so a reader that stops pauses only its own stream.

import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../../kv/commands.js';
import { isAborted, cancelOnAbort, abortReason, stopListening } from '../calls/abort-signals.js';
import { rejectExtraArguments } from '../calls/extra-arguments.js';
import type { ClientEngine } from '../engine/engine.js';
import type { WatchPosition } from '../options.js';
import { sleepRandom } from '../runtime/clock.js';
import { inCluster } from './positions.js';
import { Subscription, type ReceivedBatch, type WatchQuery } from './subscription.js';
import { doneResult, PendingReads } from './pending-reads.js';
import type { Watch, WatchBatch, WatchStatus } from './types.js';
import { defineInspectFields } from '../calls/printable.js';

const startCheckPauseMs = 500;

export class OpenWatch implements Watch {
  readonly #engine: ClientEngine;
  readonly #subscription: Subscription;
  readonly #pendingReads: PendingReads<WatchBatch>;
  readonly #signal: AbortSignal | undefined;
  readonly #abortListener = {
    cancel: (cause: unknown): void => {
      this.#dropUnread();
      this.#end(abortedError(cause));
    },
  };
  /** Batches before `#nextBatchIndex` have been read. */
  #batches: ReceivedBatch[] = [];
  #nextBatchIndex = 0;
  /** The position after the last batch read; `undefined` until the start position is known. */
  #readPosition: WatchPosition | undefined;
  /**
   * True if unread batches were dropped. `position` must then report the last batch read, not the last one
   * received.
   */
  #hasDroppedBatches = false;
  #hasEnded = false;
  #endError: KvorumError | undefined;
  /** The start revision; `undefined` until a node reports it. */
  #startRevision: Revision | undefined;
  #startedPromise: Promise<Revision> | undefined;
  #settleStarted: (() => void) | undefined;

  /**
   * Throws INVALID_ARGUMENT when the signal cannot be listened to. `readRevision` is given if the start position may be
   * ahead of the store, and returns the store's revision.
   */
  constructor(
    engine: ClientEngine,
    query: WatchQuery,
    signal: AbortSignal | undefined,
    readRevision?: () => Promise<Revision>,
  ) {
    this.#engine = engine;
    this.#pendingReads = new PendingReads(engine);
    this.#signal = signal;
    this.#readPosition = { now: undefined, place: query.position, current: { revision: 0 } }[query.from];
    if (signal !== undefined) cancelOnAbort(signal, this.#abortListener);
    this.#subscription = new Subscription(engine, query, {
      onBatch: (arrived) => this.#deliver(arrived),
      onStart: (revision) => {
        if (this.#startRevision === undefined && readRevision !== undefined)
          void this.#checkStartExists(query.position, readRevision);
        this.#startRevision ??= revision;
        this.#readPosition ??= inCluster({ revision }, engine.clusterId);
        this.#settleStarted?.();
      },
      onProgress: () => undefined,
      onEnd: (error) => this.#end(error),
      hasUnreadBatches: () => this.#hasUnreadBatches,
    });
    if (isAborted(signal)) this.#end(abortedError(abortReason(signal)));
  }

  get started(): Promise<Revision> {
    this.#startedPromise ??= this.#awaitStart();
    return this.#startedPromise;
  }

  get status(): WatchStatus {
    return this.#subscription.status;
  }

  get position(): WatchPosition | undefined {
    // If no batch is unread, use the subscription's position, which also advances with progress
    // notifications.
    return this.#hasDroppedBatches || this.#hasUnreadBatches ? this.#readPosition : this.#subscription.position;
  }

  next(): Promise<IteratorResult<WatchBatch, undefined>> {
    const waiting = this.#batches[this.#nextBatchIndex];
    if (waiting === undefined) return this.#pendingReads.wait();
    this.#nextBatchIndex++;
    // Drop the batches that were read once they are half of the buffer. Waiting until it is empty would leak,
    // because a slow reader never drains it.
    if (2 * this.#nextBatchIndex >= this.#batches.length) this.#discardReadBatches();
    this.#markBatchRead(waiting);
    return Promise.resolve({ done: false, value: waiting.batch });
  }

  return(): Promise<IteratorResult<WatchBatch, undefined>> {
    this.#dropUnread();
    this.close();
    return Promise.resolve(doneResult);
  }

  close(): void {
    this.#end(undefined);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  /** A position without the id of its cluster is evidently of another one if the store has not reached it. */
  async #checkStartExists({ revision }: WatchPosition, readRevision: () => Promise<Revision>): Promise<void> {
    while (!this.#hasEnded) {
      try {
        if ((await readRevision()) < revision) this.#subscription.leaveForeignPosition();
        return;
      } catch (error) {
        // A lasting error, such as a missing right, also ends the watch's stream.
        if (!KvorumError.is(error) || !error.retryable) return;
        await sleepRandom(this.#engine, startCheckPauseMs, 2 * startCheckPauseMs);
      }
    }
  }

  get #hasUnreadBatches(): boolean {
    return this.#nextBatchIndex < this.#batches.length;
  }

  #discardReadBatches(): void {
    this.#batches = this.#batches.slice(this.#nextBatchIndex);
    this.#nextBatchIndex = 0;
  }

  #dropUnread(): void {
    // Keep the flag once it is set: `await using` calls this a second time, when nothing is unread any more.
    this.#hasDroppedBatches ||= this.#hasUnreadBatches;
    this.#batches = [];
    this.#nextBatchIndex = 0;
  }

  #markBatchRead({ batch, bytes, sourceStream }: ReceivedBatch): void {
    this.#readPosition = batch.position;
    sourceStream.markConsumed(bytes);
  }

  #awaitStart(): Promise<Revision> {
    const promise = new Promise<Revision>((resolve, reject) => {
      const settle = (): void => {
        this.#settleStarted = undefined;
        if (this.#startRevision !== undefined) resolve(this.#startRevision);
        else reject(this.#endError ?? new KvorumError('CLOSED', 'the watch was closed before it began'));
      };
      if (this.#startRevision !== undefined || this.#hasEnded) return settle();
      this.#engine.beginCallerWait();
      this.#settleStarted = () => {
        this.#engine.endCallerWait();
        settle();
      };
    });
    // A caller that does not await this promise gets the error from the iterator.
    promise.catch(() => undefined);
    return promise;
  }

  #deliver(arrived: ReceivedBatch): void {
    if (this.#pendingReads.isWaiting) {
      this.#markBatchRead(arrived);
      this.#pendingReads.deliver(arrived.batch);
    } else {
      this.#batches.push(arrived);
    }
  }

  #end(error: KvorumError | undefined): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#endError = error;
    this.#subscription.close();
    if (this.#signal !== undefined) stopListening(this.#signal, this.#abortListener);
    this.#settleStarted?.();
    this.#pendingReads.end(error);
  }

  static {
    defineInspectFields(this.prototype, 'Watch', ({ status, position }) => ({ status, position }));
  }
}

rejectExtraArguments(OpenWatch.prototype, {}, { close: 0 });

function abortedError(cause: unknown): KvorumError {
  return new KvorumError('ABORTED', 'the watch was aborted', { cause });
}
