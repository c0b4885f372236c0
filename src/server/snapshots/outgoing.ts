// Sends one snapshot to one peer. The snapshot is read from a view: the store as of one applied index. The
// sender offers the snapshot, and the peer responds with a cursor that marks the history it already has. The
// sender then sends the history after that cursor, the history written meanwhile, the tables (such as
// sessions), and last the record that holds the applied index. It reads ahead by about one congestion window.
//
// Two windows limit the unacknowledged chunks: the receiver's memory (receive-window.ts) and the link's capacity
// (congestion-window.ts). If the store advances far beyond the view being sent, the sender switches to a newer
// view, because the receiver would otherwise need log entries that have been compacted. The caller notifies the
// Raft core.

import type { Clock, Millis, NodeId, TimerHandle, Timers } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { HistorySize } from '../../kv/history-size.js';
import { parseHistoryKey, type HistoryPosition } from '../../kv/records/schema.js';
import { SnapshotReader, type StoreViewMetadata } from '../../kv/snapshot/reader.js';
import { totalRecordBytes, type StoreRecord, type StoreView } from '../../kv/store.js';
import { tableKinds } from '../../kv/tables/index.js';
import type { SnapshotCursor, SnapshotPart, SnapshotResult, SnapshotFrame } from '../../wire/snapshots/frames.js';
import { hashChunk } from '../../wire/snapshots/codec.js';
import { CongestionWindow } from './congestion-window.js';
import { ReceiveWindow } from './receive-window.js';
import type { InterruptedTransfer } from './resume-pins.js';

/**
 * Bytes of keys and values per chunk, which keeps the frame under 256 KiB. A single larger record is allowed.
 */
export const chunkBytesDefault = 200 * 1_024;

/** Records per chunk. The receiver processes this many in about two milliseconds. */
const chunkRecordsMax = 512;

/** The transfer fails after this long without progress. */
const stallTimeoutMs = 10_000;
/** The retry delay when the offer cannot be sent, or the local store is behind the receiver's. */
const retryMs = 100;
/** The retry delay when the link's buffer is full. A fast link must not run empty meanwhile. */
const chunkRetryMs = 10;
/** The transfer's speed is compared with that of the writers over this long. */
const speedCheckIntervalMs: Millis = 10_000;
/**
 * The limit on views per snapshot. If more are needed, writes are nearly as fast as the transfer and a newer
 * view gains little.
 */
const storeViewsPerSnapshotMax = 16;

export interface OutgoingSnapshotOptions {
  readonly peer: NodeId;
  readonly transferId: number;
  readonly clock: Clock;
  readonly timers: Timers;
  /** If the view lags the store by more entries than this, the snapshot continues on a newer view. */
  readonly viewLagEntriesMax: number;
  /** Bytes of keys and values per chunk. A single larger record is allowed. */
  readonly chunkBytesMax: number;
  /** How long chunks may queue on the link, ahead of heartbeats. */
  readonly queueDelayMsMax: Millis;
  /** Opens a view with all tables and at least what is durable now. May throw a `KvorumError`. */
  openView(): StoreView;
  /** The store's durable index. A view opened now is at this index or later. */
  durableAppliedIndex(): number;
  historySize(): HistorySize;
  /** The `historyId` of an interrupted transfer to this peer, if its view is still open. */
  interruptedHistoryId(): number | undefined;
  /** Hands over the open view of a transfer that was interrupted after it had made progress. */
  onInterrupted(transfer: InterruptedTransfer): void;
  /** History grows at least as fast as it is sent. */
  onOutpaced(sentBytesPerSecond: number, writtenBytesPerSecond: number): void;
  send(frame: SnapshotFrame): boolean;
  /** Called after `onEnded` if the local store is corrupt. */
  onCorruption(error: Error): void;
  /** Called once, never before `start` returns. */
  onEnded(outcome: SendOutcome): void;
}

export interface SendOutcome {
  readonly isInstalled: boolean;
  /** The peer rejected the snapshot, and may do so again. */
  readonly isRejected: boolean;
  /** The local store could not be read, and may fail again. */
  readonly isUnreadable: boolean;
  readonly reason: string;
}

export class OutgoingSnapshot {
  readonly transferId: number;
  private readonly options: OutgoingSnapshotOptions;
  private state: 'reading' | 'offered' | 'behind' | 'sending' | 'done' = 'reading';
  private reader: SnapshotReader | undefined;
  /** The reader of the view that will replace the current one. */
  private nextReader: SnapshotReader | undefined;
  /** The state of the newest view. */
  private viewMetadata: StoreViewMetadata | undefined;
  private viewIndex = 0;
  private viewCount = 0;
  /** How many entries the previous view lagged the store when its history had been sent. */
  private viewLagEntries = Infinity;
  private part: SnapshotPart = 'history';
  /** History through this position is already in chunks or at the receiver. */
  private position: HistoryPosition = { revision: 0, sub: 0 };
  /** The next chunk, built but not sent yet. */
  private nextChunk: readonly StoreRecord[] | undefined;
  private chunksSent = 0;
  private chunksAcknowledged = 0;
  private offeredAtMs: Millis = 0;
  private receiveWindow = new ReceiveWindow(0);
  /** `undefined` for a receiver that announces no window, which gets two full chunks at a time. */
  private congestionWindow: CongestionWindow | undefined;
  private isReadingPage = false;
  private isSwitchingView = false;
  private historyId: number;
  /** Later compactions remove nothing from this snapshot. */
  private readonly compactedBytes: number;
  private lastSpeedCheck:
    { readonly atMs: Millis; readonly sentBytes: number; readonly writtenBytes: number } | undefined;
  private stallTimer: TimerHandle | undefined;
  /** Nothing is sent while this timer runs. */
  private pauseTimer: TimerHandle | undefined;
  private sentBytes = 0;

  constructor(options: OutgoingSnapshotOptions) {
    this.options = options;
    this.transferId = options.transferId;
    this.historyId = options.transferId;
    this.compactedBytes = options.historySize().compactedBytes;
  }

  /** Entries after this index must stay in the log, because the peer resumes replication there. */
  get pinnedIndex(): number {
    return this.viewIndex;
  }

  /** Bytes of keys and values sent. */
  get bytesSent(): number {
    return this.sentBytes;
  }

  /** Bytes of keys and values read but not sent yet. */
  get bufferedBytes(): number {
    return (this.reader?.retainedBytes ?? 0) + totalRecordBytes(this.nextChunk ?? []);
  }

  start(): void {
    this.resetStallTimer();
    this.openNewView(() => {
      this.historyId = this.options.interruptedHistoryId() ?? this.transferId;
      this.sendOffer();
    });
  }

  /** Like `cancel`, for a transfer that may resume. */
  interrupt(): void {
    const { reader, viewIndex: index, historyId } = this;
    if (reader !== undefined && this.chunksAcknowledged > 0) {
      this.reader = undefined;
      this.options.onInterrupted({ view: reader.view, index, historyId });
    }
    this.cancel();
  }

  /** Stops without calling `onEnded`. */
  cancel(): void {
    this.state = 'done';
    this.reader?.close();
    this.nextReader?.close();
    this.nextChunk = undefined;
    for (const timer of [this.stallTimer, this.pauseTimer]) {
      if (timer !== undefined) this.options.timers.clear(timer);
    }
  }

  /** Throws `PROTOCOL` for an invalid response. */
  receive(frame: SnapshotCursor | SnapshotResult): void {
    if (this.state === 'done') return;
    if (frame.kind === 'snapshotCursor') {
      if (this.state !== 'offered') throw this.protocolError('a second cursor');
      this.resetStallTimer();
      this.position = { revision: frame.revision, sub: frame.sub };
      this.openWindows(frame.windowBytes);
      this.state = 'behind';
      this.startWhenCaughtUp();
      return;
    }
    const { sequence, state } = frame;
    if (state === 'refused') {
      this.end({
        isInstalled: false,
        isRejected: true,
        isUnreadable: false,
        reason: `the peer rejected it: ${frame.message}`,
      });
      return;
    }
    const isEnd = this.part === 'end' && this.nextChunk === undefined && sequence === this.chunksSent;
    if (sequence !== this.chunksAcknowledged + 1 || sequence > this.chunksSent || isEnd !== (state === 'staged')) {
      throw this.protocolError(
        `unexpected state ${state} for chunk ${sequence} (${this.chunksSent} sent, ${this.chunksAcknowledged} acknowledged)`,
      );
    }
    this.chunksAcknowledged = sequence;
    this.receiveWindow.onAcknowledged();
    this.congestionWindow?.onAcknowledged(this.options.clock.nowMs());
    this.resetStallTimer();
    this.checkSpeed();
    if (isEnd) this.end({ isInstalled: true, isRejected: false, isUnreadable: false, reason: '' });
    else this.sendChunks();
  }

  private checkSpeed(): void {
    const { lastSpeedCheck: last, sentBytes } = this;
    const atMs = this.options.clock.nowMs();
    if (last !== undefined && atMs - last.atMs < speedCheckIntervalMs) return;
    const { writtenBytes } = this.options.historySize();
    this.lastSpeedCheck = { atMs, sentBytes, writtenBytes };
    if (last === undefined) return;
    const perSecond = (bytes: number): number => Math.round((1_000 * bytes) / (atMs - last.atMs));
    const [sent, written] = [sentBytes - last.sentBytes, writtenBytes - last.writtenBytes];
    if (written > 0 && written >= sent) this.options.onOutpaced(perSecond(sent), perSecond(written));
  }

  private sendOffer(): void {
    if (this.viewMetadata === undefined) return;
    const { appliedIndex, term: appliedTerm, revision, formatLevel } = this.viewMetadata.applied;
    const { startedThroughRevision, doneThroughRevision } = this.viewMetadata.gcProgress;
    const { transferId } = this;
    this.state = 'offered';
    this.offeredAtMs = this.options.clock.nowMs();
    const isSent = this.options.send({
      kind: 'snapshotOffer',
      sendingId: transferId,
      appliedIndex,
      appliedTerm,
      revision,
      formatLevel,
      removalBegun: startedThroughRevision === 0 ? undefined : startedThroughRevision,
      removalDone: startedThroughRevision === 0 ? undefined : doneThroughRevision,
      historyId: this.historyId,
    });
    if (!isSent) this.retryLater(() => this.sendOffer());
  }

  private openWindows(announcedBytes: number | undefined): void {
    if (announcedBytes === undefined) return;
    const { clock, queueDelayMsMax, chunkBytesMax } = this.options;
    const roundTripMs = clock.nowMs() - this.offeredAtMs;
    this.receiveWindow = new ReceiveWindow(announcedBytes);
    this.congestionWindow = new CongestionWindow({ roundTripMs, queueDelayMsMax, chunkBytesMax });
  }

  /**
   * Starts sending once the view has reached the receiver's cursor. The receiver may be ahead of this store,
   * because an earlier sender gave it part of a newer snapshot. The receiver's data is committed, so this
   * store will catch up soon.
   */
  private startWhenCaughtUp(): void {
    const revision = this.viewMetadata?.applied.revision ?? 0;
    if (this.position.revision <= revision) {
      this.reader?.beginHistory(this.position);
      this.state = 'sending';
      this.sendChunks();
    } else if (this.options.durableAppliedIndex() > this.viewIndex) {
      this.openNewView(() => this.startWhenCaughtUp());
    } else {
      this.retryLater(() => this.startWhenCaughtUp());
    }
  }

  private sendChunks(): void {
    this.fillWindow();
    if (this.state === 'sending' && this.reader?.shouldReadAhead === true) this.readPage(this.reader);
  }

  /** Fills the window, and prepares one more chunk. */
  private fillWindow(): void {
    while (this.state === 'sending' && !this.isSwitchingView && this.pauseTimer === undefined) {
      if (this.nextChunk === undefined && !this.prepareChunk()) return;
      if (this.congestionWindow?.isOpen === false || !this.receiveWindow.fits(this.nextChunk ?? [])) return;
      if (!this.sendPreparedChunk()) return;
    }
  }

  /**
   * Prepares the next chunk. Returns false if everything was sent, or if a read is in progress that will call
   * `sendChunks`.
   */
  private prepareChunk(): boolean {
    const { reader } = this;
    if (reader === undefined || this.part === 'end') return false;
    if (this.congestionWindow !== undefined) {
      reader.resizeChunks(this.congestionWindow.chunkBytes);
      // The receiver's window reflects the memory budget, which members usually share.
      reader.setReadAhead(Math.min(this.congestionWindow.sizeBytes, Math.floor(this.receiveWindow.windowBytes / 4)));
    }
    const taken = reader.takeChunk();
    if (taken === 'fill') {
      this.readPage(reader);
      return false;
    }
    if (taken !== 'end') {
      this.nextChunk = taken;
      const last = taken.at(-1);
      if (this.part === 'history' && last !== undefined) this.position = parseHistoryKey(last.key) ?? this.position;
      return true;
    }
    if (this.part === 'history') {
      const lag = this.options.durableAppliedIndex() - this.viewIndex;
      // The lag shrinks with each view, unless writes outpace the transfer. In that case finish on this view.
      if (
        lag > this.options.viewLagEntriesMax &&
        lag < this.viewLagEntries &&
        this.viewCount < storeViewsPerSnapshotMax
      ) {
        this.viewLagEntries = lag;
        this.continueOnNewView();
        return false;
      }
      this.part = 'tables';
      reader.beginTables();
      return this.prepareChunk();
    }
    if (this.viewMetadata === undefined) return false;
    this.part = 'end';
    this.nextChunk = [this.viewMetadata.appliedStoreRecord];
    return true;
  }

  private sendPreparedChunk(): boolean {
    const records = this.nextChunk ?? [];
    const { transferId, part } = this;
    const sequence = this.chunksSent + 1;
    const hash = hashChunk(part, sequence, records);
    const totalBytes = Math.max(0, this.options.historySize().writtenBytes - this.compactedBytes);
    if (
      !this.options.send({ kind: 'snapshotChunk', sendingId: transferId, sequence, part, records, hash, totalBytes })
    ) {
      this.pauseFor(chunkRetryMs, () => this.sendChunks());
      return false;
    }
    this.chunksSent = sequence;
    const bytes = totalRecordBytes(records);
    this.sentBytes += bytes;
    this.receiveWindow.add(records);
    this.congestionWindow?.onSent(bytes, this.options.clock.nowMs());
    this.nextChunk = undefined;
    return true;
  }

  private readPage(reader: SnapshotReader): void {
    if (this.isReadingPage) return;
    this.isReadingPage = true;
    reader.fillBuffer((error) => {
      this.isReadingPage = false;
      if (this.state === 'done') return;
      if (error !== undefined) return this.failRead(error);
      this.resetStallTimer();
      this.sendChunks();
    });
  }

  /**
   * If compaction rules out a new view, the snapshot finishes on the current one and the log supplies the
   * rest.
   */
  private continueOnNewView(): void {
    this.isSwitchingView = true;
    const { reader } = this;
    const resume = (): void => {
      this.isSwitchingView = false;
      if (this.reader !== reader) this.reader?.beginHistory(this.position);
      this.sendChunks();
    };
    this.openNewView(resume, resume);
  }

  /** Calls `compacted` instead of `then` if history was removed since the first view. */
  private openNewView(
    then: () => void,
    compacted = (): void => this.fail('history was compacted during the transfer'),
  ): void {
    this.viewCount++;
    // Entries after the current view stay pinned until the new view replaces it.
    if (this.reader === undefined) this.viewIndex = this.options.durableAppliedIndex();
    let view: StoreView;
    try {
      view = this.options.openView();
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      this.options.timers.defer(() => this.fail(error.message, true));
      return;
    }
    const limits = { bytesMax: this.options.chunkBytesMax, recordsMax: chunkRecordsMax };
    const reader = new SnapshotReader(view, limits, tableKinds);
    this.nextReader = reader;
    reader.readApplied((error, found) => {
      if (this.state === 'done') return;
      if (found === undefined) return this.failRead(error);
      this.nextReader = undefined;
      const before = this.viewMetadata?.gcProgress ?? found.gcProgress;
      // Compacted history was removed between the two views, so the receiver may lack records that only the
      // first view had. The next offer informs the receiver that history was removed.
      if (
        found.gcProgress.startedThroughRevision !== before.startedThroughRevision ||
        found.gcProgress.doneThroughRevision !== before.doneThroughRevision
      ) {
        reader.close();
        return compacted();
      }
      this.reader?.close();
      this.reader = reader;
      this.viewMetadata = found;
      this.viewIndex = found.applied.appliedIndex;
      this.resetStallTimer();
      then();
    });
  }

  private retryLater(again: () => void): void {
    this.pauseFor(retryMs, again);
  }

  private pauseFor(ms: Millis, then: () => void): void {
    this.pauseTimer = this.options.timers.set(ms, () => {
      this.pauseTimer = undefined;
      if (this.state !== 'done') then();
    });
  }

  /** Restarts the stall timeout after progress. */
  private resetStallTimer(): void {
    const { timers } = this.options;
    if (this.stallTimer !== undefined) timers.clear(this.stallTimer);
    this.stallTimer = timers.set(stallTimeoutMs, () => this.fail(`no progress for ${stallTimeoutMs} ms`));
  }

  private protocolError(what: string): KvorumError {
    const message = `node ${this.options.peer} sent an invalid snapshot response: ${what}`;
    this.fail(message);
    return new KvorumError('PROTOCOL', message);
  }

  /** Corruption affects every peer and this node's own reads too, so it stops the node. */
  private failRead(error: Error | undefined): void {
    this.fail(error?.message ?? 'the store cannot be read', true);
    if (KvorumError.is(error, 'CORRUPT')) this.options.onCorruption(error);
  }

  private fail(reason: string, isUnreadable = false): void {
    this.end({ isInstalled: false, isRejected: false, isUnreadable, reason });
  }

  private end(outcome: SendOutcome): void {
    if (this.state === 'done') return;
    if (outcome.isInstalled || outcome.isUnreadable) this.cancel();
    else this.interrupt();
    this.options.onEnded(outcome);
  }
}
