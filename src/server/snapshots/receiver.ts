// Receives a snapshot chunk by chunk into a staging store, and hands that store over once it is complete,
// durable and verified. It never touches the live store or log, and never stops the node. Any failure
// abandons the transfer. The next one resumes after the durable data, or starts over if that data cannot be
// trusted.

import { assertNever, assertDefined } from '../../base/assert.js';
import type { Clock, DoneCallback, Millis, NodeId, EventReporter, TimerHandle, Timers } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { ProgressMeter, type ProgressEstimate } from '../../base/progress-meter.js';
import type { FormatSupport } from '../../kv/format-level.js';
import type { CompletedSnapshot, SnapshotWriter } from '../../kv/snapshot/writer.js';
import { totalRecordBytes, type StoreOperation, type StoreManager } from '../../kv/store.js';
import { isNoSpace } from '../../storage/disk/errno.js';
import type { SnapshotChunk, SnapshotOffer, SnapshotResult, SnapshotFrame } from '../../wire/snapshots/frames.js';
import { hashChunk } from '../../wire/snapshots/codec.js';
import type { NodeEventByKind, NodeEvent } from '../events.js';
import { removalReasons } from './stats.js';
import { memoryBytes, ReceiveWindow } from './receive-window.js';
import { resumeTimeoutMs } from './resume-pins.js';
import { StagingStore } from './staging-store.js';

/** A closed store that holds the complete state at an index. */
export interface StagedSnapshot {
  readonly storeName: string;
  readonly index: number;
  readonly term: number;
}

export interface SnapshotReceiverOptions {
  readonly stores: StoreManager;
  /** Snapshots of a format level that this software does not support are rejected. */
  readonly formatSupport: FormatSupport;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly report: EventReporter<NodeEvent>;
  /** The memory for unacknowledged chunks, which is announced to senders. */
  readonly windowBytes: number;
  /** Whether the disk has space beyond the member's own reserve. Called for each frame and each write. */
  hasSpace(): boolean;
  /** The name of the staging store. It stays the same until the store is handed over and released. */
  stagingName(): string;
  /** Whether a snapshot at this index and term is needed, because the local log and store lack that entry. */
  isNeeded(index: number, term: number): boolean;
  send(peer: NodeId, frame: SnapshotFrame): boolean;
  /**
   * Hands a complete snapshot's store to the caller. Offers are rejected until `released` is called. Call it
   * after installing or removing the store, when `stagingName` returns a new name.
   */
  onStaged(snapshot: StagedSnapshot, released: () => void): void;
}

const progressIntervalMs: Millis = 5_000;
const checkIntervalMs: Millis = 10_000;
const noSpaceMessage = 'the disk is nearly full';
/**
 * The bounds of a full write batch, in chunks. One batch may be acknowledged before it is written, so that the
 * sender keeps going: on a busy machine a small batch spends most of its time waiting. The early
 * acknowledgement is safe, because after a crash a transfer resumes from the cursor, which marks only what is
 * durable.
 */
const fullBatchChunksMin = 8;
const fullBatchChunksMax = 32;

interface IncomingSnapshot {
  readonly peer: NodeId;
  readonly offer: SnapshotOffer;
  /**
   * The cursor (the position in history after which the sender is to continue) has been sent, so chunks may
   * arrive.
   */
  isReady: boolean;
  /** The sequence number of the next expected chunk. */
  nextSequence: number;
  /** The sequence number of the last acknowledged chunk. */
  ackedSequence: number;
  readonly window: ReceiveWindow;
  /** Chunks received but not durable yet. The first ones may be in the current write batch. */
  readonly queuedChunks: SnapshotChunk[];
  /** How many of the largest chunks so far fit in half of the window, within the bounds of a batch. */
  batchChunksMax: number;
  readonly meter: ProgressMeter;
  progress: ProgressEstimate | undefined;
  progressReportedMs: Millis;
}

export class SnapshotReceiver {
  private readonly options: SnapshotReceiverOptions;
  private readonly staging: StagingStore;
  private incoming: IncomingSnapshot | undefined;
  /** The newest snapshot that was offered and needed. */
  private lastNeededOffer: SnapshotOffer | undefined;
  /** What to do with the staging store once it is idle. */
  private pendingCleanup: 'close' | 'remove' | undefined;
  private isInstalling = false;
  private isClosed = false;
  private closeCallback: DoneCallback | undefined;
  private timer: TimerHandle | undefined;
  private lastActivityMs: Millis;
  /** Counts of snapshots started, staged and failed since this receiver was created. */
  startedCount = 0;
  stagedCount = 0;
  failedCount = 0;
  private writtenBytes = 0;
  /** About how much the staging store holds, including what earlier transfers have written. */
  private stagedBytes = 0;

  constructor(options: SnapshotReceiverOptions) {
    this.options = options;
    this.staging = new StagingStore(options.stores, options.formatSupport, () => options.stagingName());
    this.lastActivityMs = options.clock.nowMs();
    this.armCleanupTimer();
  }

  /** Bytes of keys and values made durable since this receiver was created. */
  get bytesWritten(): number {
    return this.writtenBytes;
  }

  /** `undefined` unless a snapshot is being installed, or is arriving from a release that announces its size. */
  get progress(): ProgressEstimate | undefined {
    return this.isInstalling ? { percent: 99, leftMs: undefined } : this.incoming?.progress;
  }

  /** Bytes of keys and values received but not durable yet. */
  get bufferedBytes(): number {
    let bytes = 0;
    for (const chunk of this.incoming?.queuedChunks ?? []) bytes += totalRecordBytes(chunk.records);
    return bytes;
  }

  /** Abandons the snapshot and throws `PROTOCOL` if the sender exceeds the window. */
  receive(peer: NodeId, frame: SnapshotOffer | SnapshotChunk): void {
    if (this.isClosed) return;
    if (frame.kind === 'snapshotOffer') this.receiveOffer(peer, frame);
    else this.receiveChunk(peer, frame);
    this.processNext();
  }

  /** Abandons the peer's transfer. The staged data is kept for the next one. */
  onLinkDown(peer: NodeId): void {
    if (this.incoming?.peer === peer) this.abandon(`the link to node ${peer} is down`);
  }

  /** Abandons the transfer and closes the staging store, which is kept for the next start. Call it once. */
  close(done: DoneCallback): void {
    this.incoming = undefined;
    this.isClosed = true;
    this.closeCallback = done;
    this.pendingCleanup ??= 'close';
    if (this.timer !== undefined) this.options.timers.clear(this.timer);
    this.options.timers.defer(() => this.processNext());
  }

  private receiveOffer(peer: NodeId, offer: SnapshotOffer): void {
    const { appliedIndex, appliedTerm, sendingId } = offer;
    if (this.isInstalling) return this.respond(peer, sendingId, 0, 'refused', 'a snapshot is being installed');
    if (!this.options.isNeeded(appliedIndex, appliedTerm)) {
      this.options.report({ kind: 'snapshotOfferUnneeded', peer, index: appliedIndex });
      return this.respond(peer, sendingId, 0, 'refused', 'this node does not need it');
    }
    const { formatLevelMax } = this.options.formatSupport;
    if (offer.formatLevel > formatLevelMax) {
      return this.respond(
        peer,
        sendingId,
        0,
        'refused',
        `the snapshot has format level ${offer.formatLevel}, but this node supports levels up to ${formatLevelMax}: upgrade this node`,
      );
    }
    if (!this.options.hasSpace()) return this.respond(peer, sendingId, 0, 'refused', noSpaceMessage);
    if (this.incoming !== undefined) this.supersedeIncoming(this.incoming, peer);
    this.recordActivity();
    this.startedCount++;
    this.lastNeededOffer = offer;
    const window = new ReceiveWindow(this.options.windowBytes);
    this.incoming = {
      peer,
      offer,
      isReady: false,
      nextSequence: 1,
      ackedSequence: 0,
      window,
      queuedChunks: [],
      batchChunksMax: fullBatchChunksMax,
      meter: new ProgressMeter(),
      progress: undefined,
      progressReportedMs: this.lastActivityMs,
    };
    this.options.report({ kind: 'snapshotOffered', peer, sendingId, index: appliedIndex });
  }

  private receiveChunk(peer: NodeId, chunk: SnapshotChunk): void {
    const { incoming } = this;
    const { sendingId, sequence } = chunk;
    if (incoming?.peer !== peer || incoming.offer.sendingId !== sendingId) {
      // A late chunk of a finished transfer. Reject it, so that its sender need not wait for a timeout.
      this.respond(peer, sendingId, sequence, 'refused', 'this snapshot transfer has ended');
      return;
    }
    this.recordActivity();
    if (!incoming.isReady || !incoming.window.fits(chunk.records)) {
      const message = `node ${peer} sent snapshot chunk ${sequence} without waiting for acknowledgements`;
      this.abandon(message);
      throw new KvorumError('PROTOCOL', message);
    }
    if (sequence !== incoming.nextSequence) {
      this.reject(incoming, sequence, `expected chunk ${incoming.nextSequence}, but received ${sequence}`);
      return;
    }
    // The staged data is kept, so the next snapshot resumes after it once there is space.
    if (!this.options.hasSpace()) return this.reject(incoming, sequence, noSpaceMessage);
    incoming.nextSequence++;
    incoming.window.add(chunk.records);
    incoming.queuedChunks.push(chunk);
    const fittingChunks = Math.floor(this.options.windowBytes / 2 / memoryBytes(chunk.records));
    incoming.batchChunksMax = Math.max(fullBatchChunksMin, Math.min(incoming.batchChunksMax, fittingChunks));
    this.acknowledgeQueued(incoming);
  }

  /** Acknowledges queued chunks early. The final chunk is acknowledged only with the snapshot's outcome. */
  private acknowledgeQueued(incoming: IncomingSnapshot): void {
    const { peer, offer, queuedChunks } = incoming;
    const written = incoming.nextSequence - 1 - queuedChunks.length;
    for (const { sequence, part } of queuedChunks.slice(incoming.ackedSequence - written, incoming.batchChunksMax)) {
      if (part === 'end') return;
      incoming.ackedSequence = sequence;
      incoming.window.onAcknowledged();
      this.respond(peer, offer.sendingId, sequence, 'written', '');
    }
  }

  /** Starts the next operation, unless the staging store is busy. */
  private processNext(): void {
    if (this.staging.isBusy) return;
    if (this.pendingCleanup !== undefined) return this.endStaging(this.pendingCleanup);
    const { incoming, closeCallback } = this;
    if (closeCallback !== undefined) {
      this.closeCallback = undefined;
      closeCallback(undefined);
    }
    if (incoming === undefined || this.isInstalling) return;
    if (!incoming.isReady) this.prepareStagingStore(incoming);
    else if (incoming.queuedChunks.length > 0) this.write(incoming);
  }

  private prepareStagingStore(incoming: IncomingSnapshot): void {
    const { removalBegun: startedThroughRevision = 0, removalDone: doneThroughRevision = 0 } = incoming.offer;
    const { historyId } = incoming.offer;
    const sourceId = historyId === undefined ? undefined : `${incoming.peer} ${historyId}`;
    this.staging.prepare({ startedThroughRevision, doneThroughRevision }, sourceId, (error) => {
      const { writer } = this.staging;
      if (writer === undefined) {
        this.onStoreFailure(error ?? new KvorumError('DISK', 'the staging store cannot be prepared'));
      } else if (this.incoming === incoming) {
        const { sendingId } = incoming.offer;
        const { windowBytes } = this.options;
        incoming.isReady = true;
        if (writer.position.revision === 0) this.stagedBytes = 0;
        else this.stagedBytes ||= this.staging.bytesOnDisk;
        this.options.send(incoming.peer, { kind: 'snapshotCursor', sendingId, ...writer.position, windowBytes });
      }
      this.processNext();
    });
  }

  private write(incoming: IncomingSnapshot): void {
    // A whole window may have queued since the check at the arrival of these chunks.
    if (!this.options.hasSpace()) return this.reject(incoming, incoming.nextSequence - 1, noSpaceMessage);
    const chunks = nextBatch(incoming);
    let taken: ChunkBatch;
    try {
      taken = toChunkBatch(this.staging.writer, chunks);
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      // `PROTOCOL`: this chunk is invalid, but earlier data is fine. `FORMAT`: the snapshot has reached a
      // format level that this software does not support.
      if (error.code === 'PROTOCOL' || error.code === 'FORMAT')
        this.reject(incoming, incoming.nextSequence - 1, error.message);
      else this.onStoreFailure(error);
      this.processNext();
      return;
    }
    this.staging.write(taken.operations, (error) => {
      if (error !== undefined) {
        this.onStoreFailure(error);
      } else {
        incoming.queuedChunks.splice(0, chunks.length);
        this.countWritten(incoming, chunks);
        if (this.incoming === incoming) this.onWritten(incoming, taken.end);
      }
      this.processNext();
    });
  }

  private countWritten(incoming: IncomingSnapshot, chunks: readonly SnapshotChunk[]): void {
    const bytes = chunks.reduce((sum, { records }) => sum + totalRecordBytes(records), 0);
    this.writtenBytes += bytes;
    this.stagedBytes += bytes;
    const totalBytes = chunks.at(-1)?.totalBytes;
    if (totalBytes === undefined) return;
    const nowMs = this.options.clock.nowMs();
    incoming.progress = incoming.meter.update(this.stagedBytes, totalBytes, nowMs);
    if (nowMs - incoming.progressReportedMs < progressIntervalMs) return;
    incoming.progressReportedMs = nowMs;
    this.options.report({ kind: 'snapshotProgress', peer: incoming.peer, ...incoming.progress });
  }

  private onWritten(incoming: IncomingSnapshot, end: CompletedSnapshot | undefined): void {
    if (end === undefined) this.acknowledgeQueued(incoming);
    else this.passToInstaller(incoming, incoming.nextSequence - 1, end);
  }

  private passToInstaller(incoming: IncomingSnapshot, sequence: number, end: CompletedSnapshot): void {
    const { appliedIndex: index, term } = end.applied;
    const { peer, offer } = incoming;
    this.isInstalling = true;
    this.incoming = undefined;
    this.lastNeededOffer = undefined;
    this.staging.close((error, storeName) => {
      if (error !== undefined || this.isClosed) {
        // The store is still complete, so the next snapshot resumes at its end.
        this.isInstalling = false;
        this.respond(peer, offer.sendingId, sequence, 'refused', error?.message ?? 'the node is stopping');
      } else {
        this.stagedCount++;
        this.options.report({ kind: 'snapshotArrived', store: storeName, index, term });
        this.respond(peer, offer.sendingId, sequence, 'staged', '');
        this.options.onStaged({ storeName, index, term }, () => (this.isInstalling = false));
      }
      this.processNext();
    });
  }

  /** Closes the staging store, and removes it if it is corrupt or the disk is full. */
  private onStoreFailure(error: Error): void {
    const { report } = this.options;
    const { message } = error;
    const failure = { error: message, details: KvorumError.is(error) ? error.details : {} };
    // A store that has failed is never reused. The next snapshot reopens it.
    this.pendingCleanup = 'remove';
    if (KvorumError.is(error, 'CORRUPT')) {
      report({ kind: 'stagingDamaged', ...failure });
    } else if (isNoSpace(error)) {
      report({ kind: 'stagingHasNoRoom', ...failure });
    } else {
      this.pendingCleanup = 'close';
      report({ kind: 'stagingFailed', ...failure });
    }
    if (this.incoming !== undefined) this.reject(this.incoming, this.incoming.nextSequence - 1, message);
  }

  private endStaging(how: 'close' | 'remove'): void {
    this.pendingCleanup = undefined;
    const done = (error: Error | undefined): void => {
      if (error !== undefined) this.options.report({ kind: 'stagingNotEnded', error: error.message });
      this.processNext();
    };
    if (how === 'remove') this.staging.remove(done);
    else this.staging.close(done);
  }

  private reject(incoming: IncomingSnapshot, sequence: number, message: string): void {
    this.respond(incoming.peer, incoming.offer.sendingId, sequence, 'refused', message);
    if (this.incoming === incoming) this.abandon(message);
  }

  /**
   * Ends the current transfer in favour of a new offer. If the offer comes from another peer, the current
   * sender gets an explicit rejection. Otherwise that sender would pin its log until it timed out.
   */
  private supersedeIncoming(incoming: IncomingSnapshot, offering: NodeId): void {
    const reason = `node ${offering} offered another snapshot`;
    if (incoming.peer === offering) this.abandon(reason);
    else this.reject(incoming, incoming.nextSequence - 1, reason);
  }

  private abandon(reason: string): void {
    if (this.incoming === undefined) return;
    const { peer, offer } = this.incoming;
    this.options.report({ kind: 'snapshotReceiveFailed', peer, sendingId: offer.sendingId, reason });
    this.failedCount++;
    this.incoming = undefined;
  }

  private respond(
    peer: NodeId,
    sendingId: number,
    sequence: number,
    state: SnapshotResult['state'],
    message: string,
  ): void {
    this.options.send(peer, { kind: 'snapshotResult', sendingId, sequence, state, message });
  }

  private recordActivity(): void {
    this.lastActivityMs = this.options.clock.nowMs();
  }

  /**
   * Periodically removes a staging store that is idle or no longer needed, including one left by an earlier
   * process.
   */
  private armCleanupTimer(): void {
    this.timer = this.options.timers.set(checkIntervalMs, () => {
      this.armCleanupTimer();
      if (this.isInstalling || this.pendingCleanup !== undefined || this.staging.isBusy) return;
      const { lastNeededOffer } = this;
      const isIdle = this.options.clock.nowMs() - this.lastActivityMs >= resumeTimeoutMs;
      if (isIdle) this.removeUnusedStaging('idle');
      else if (
        lastNeededOffer !== undefined &&
        !this.options.isNeeded(lastNeededOffer.appliedIndex, lastNeededOffer.appliedTerm)
      ) {
        this.removeUnusedStaging('unneeded');
      }
    });
  }

  private removeUnusedStaging(why: NodeEventByKind<'stagingRemoved'>['why']): void {
    this.recordActivity();
    this.lastNeededOffer = undefined;
    if (this.incoming !== undefined) this.reject(this.incoming, this.incoming.nextSequence - 1, removalReasons[why]);
    this.staging.removeLeftOver((error, removed) => {
      if (error !== undefined) this.options.report({ kind: 'stagingNotEnded', error: error.message });
      else if (removed) this.options.report({ kind: 'stagingRemoved', why });
      this.processNext();
    });
  }
}

interface ChunkBatch {
  readonly end: CompletedSnapshot | undefined;
  readonly operations: readonly StoreOperation[];
}

/** The leading chunks that belong to the same part of the snapshot, up to one write batch. */
function nextBatch({ queuedChunks: queue, batchChunksMax }: IncomingSnapshot): readonly SnapshotChunk[] {
  const first = queue[0];
  const other = queue.findIndex(({ part }) => part !== first?.part);
  return queue.slice(0, Math.min(batchChunksMax, other === -1 ? queue.length : other));
}

/** Converts chunks of one part into store operations. Throws, with nothing changed, for an invalid chunk. */
function toChunkBatch(writer: SnapshotWriter | undefined, chunks: readonly SnapshotChunk[]): ChunkBatch {
  for (const { part, sequence, records, hash } of chunks) {
    const found = hashChunk(part, sequence, records);
    if (found === hash) continue;
    throw new KvorumError('PROTOCOL', `chunk ${sequence} of a snapshot has hash ${found}, not ${hash}`);
  }
  const { part } = assertDefined(chunks[0], 'a chunk');
  const records = chunks.flatMap((chunk) => chunk.records);
  if (writer === undefined) throw new KvorumError('PROTOCOL', 'no store is ready for a snapshot');
  switch (part) {
    case 'history':
      return { end: undefined, operations: writer.addHistory(records) };
    case 'tables':
      return { end: undefined, operations: writer.addTables(records) };
    case 'end': {
      const end = writer.addFinalRecord(records);
      return { end, operations: end.operations };
    }
    default:
      return assertNever(part);
  }
}
