// Manages the snapshots that a leader sends to members whose next entries are no longer in its log: at most
// two at once, and one per peer. `pinnedIndex` keeps the entries that a running or just finished snapshot
// needs in the log, and releases them afterwards.

import { exponentialBackoffMs } from '../../base/backoff.js';
import type { Clock, Millis, NodeId, EventReporter, TimerHandle, Timers } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { HistorySize } from '../../kv/history-size.js';
import type { StoreView } from '../../kv/store.js';
import type { SnapshotCursor, SnapshotResult, SnapshotFrame } from '../../wire/snapshots/frames.js';
import type { NodeEvent } from '../events.js';
import { chunkBytesDefault, OutgoingSnapshot, type SendOutcome } from './outgoing.js';
import { ResumePins } from './resume-pins.js';

export interface SnapshotSenderOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly report: EventReporter<NodeEvent>;
  /** Random, so that responses meant for an earlier process are ignored. Incremented for each snapshot. */
  readonly firstTransferId: number;
  /**
   * A snapshot is read from a view: the store as of one applied index. If the view lags the store by more
   * entries than this, the snapshot continues on a newer view.
   */
  readonly viewLagEntriesMax: number;
  /** Bytes of keys and values per chunk. A single larger record is allowed. At least 1; default 200 KiB. */
  readonly chunkBytesMax?: number;
  /** Chunks must not delay heartbeats for this long. */
  readonly electionTimeoutMs: Millis;
  /** Opens a view with all tables and at least what is durable now. May throw a `KvorumError`. */
  openView(): StoreView;
  /** The store's durable index. A view opened now is at this index or later. */
  durableAppliedIndex(): number;
  historySize(): HistorySize;
  /** The peer's match index; `undefined` if it is not a member, or this node is not the leader. */
  matchIndexFor(peer: NodeId): number | undefined;
  send(peer: NodeId, frame: SnapshotFrame): boolean;
  /** The local store is corrupt, and the node must stop. */
  onCorruption(error: Error): void;
  /**
   * A transfer has ended. `installed` means that the snapshot is durable on the peer. Never called from
   * within `start`.
   */
  onEnded(peer: NodeId, installed: boolean): void;
}

const concurrentTransfersMax = 2;
/**
 * Chunks may queue on a link for this fraction of the election timeout. The rest is for the heartbeat interval, the
 * round trip and changes of the bandwidth.
 */
const queueDelayFraction = 1 / 4;
/** The retry delay after a peer rejects a snapshot, since its disk may be full. */
const rejectionBackoffMs: Millis = 1_000;
/** The bounds of the exponential backoff after the local store could not be read. */
const readErrorBackoffMsMin: Millis = 1_000;
const readErrorBackoffMsMax: Millis = 60_000;
/** How long the log stays pinned after a transfer, so that the peer can resume replication. */
const pinAfterTransferMs: Millis = 60_000;
/** How long running snapshots may delay the removal of compacted history. */
const gcDelayMsMax: Millis = 600_000;

export class SnapshotSender {
  private readonly options: SnapshotSenderOptions;
  private readonly transfers = new Map<NodeId, OutgoingSnapshot>();
  /** Peers that wait for a free transfer slot, in order. */
  private readonly waitingPeers = new Set<NodeId>();
  /** Peers in backoff after a rejection or a local read error. */
  private readonly backoffTimers = new Map<NodeId, TimerHandle>();
  /** Peers that have received the snapshot but not yet the entries after it. */
  private readonly catchingUpPeers = new Map<NodeId, { readonly index: number; readonly untilMs: Millis }>();
  private readonly resumePins: ResumePins;
  /** The local read errors since a snapshot was last installed. */
  private readErrorCount = 0;
  private nextTransferId: number;
  private isDisabled = false;
  /** Since when at least one snapshot has been running without a break. Valid only while one runs. */
  private busySinceMs: Millis = 0;
  /** Counts of snapshots started, installed and failed since this sender was created. */
  startedCount = 0;
  installedCount = 0;
  failedCount = 0;
  private finishedTransferBytes = 0;

  constructor(options: SnapshotSenderOptions) {
    this.options = options;
    this.nextTransferId = options.firstTransferId;
    this.resumePins = new ResumePins({
      clock: options.clock,
      timers: options.timers,
      isPeerBehind: (peer, index) => this.isPeerBehind(peer, index),
    });
  }

  /** Bytes of keys and values sent since this sender was created. */
  get bytesSent(): number {
    let bytes = this.finishedTransferBytes;
    for (const outgoing of this.transfers.values()) bytes += outgoing.bytesSent;
    return bytes;
  }

  /** Bytes of keys and values read but not sent yet. */
  get bufferedBytes(): number {
    let bytes = 0;
    for (const outgoing of this.transfers.values()) bytes += outgoing.bufferedBytes;
    return bytes;
  }

  /** Entries after this index must stay in the log. `undefined` if no snapshot needs any. */
  get pinnedIndex(): number | undefined {
    let pinned: number | undefined;
    const pin = (index: number): void => {
      if (pinned === undefined || index < pinned) pinned = index;
    };
    for (const outgoing of this.transfers.values()) pin(outgoing.pinnedIndex);
    const nowMs = this.options.clock.nowMs();
    for (const [peer, { index, untilMs }] of this.catchingUpPeers) {
      if (nowMs >= untilMs || !this.isPeerBehind(peer, index)) this.catchingUpPeers.delete(peer);
      else pin(index);
    }
    return pinned;
  }

  /**
   * Whether the removal of compacted history should wait. After a removal, a snapshot that switches to a
   * later view or resumes after an interruption would have to start over.
   */
  get delaysHistoryGc(): boolean {
    return this.transfers.size > 0 && this.options.clock.nowMs() - this.busySinceMs < gcDelayMsMax;
  }

  /** Whether a running or interrupted snapshot keeps compacted history. */
  get pinsHistory(): boolean {
    return this.transfers.size > 0 || this.resumePins.hasPins;
  }

  /** Starts or queues a snapshot for the peer, unless it already has one. `onEnded` follows. */
  start(peer: NodeId): void {
    if (this.transfers.has(peer) || this.waitingPeers.has(peer) || this.backoffTimers.has(peer)) return;
    this.waitingPeers.add(peer);
    this.beginNextTransfer();
  }

  /** Handles a receiver's response. An invalid one ends the snapshot and throws `PROTOCOL`. */
  receive(peer: NodeId, frame: SnapshotCursor | SnapshotResult): void {
    const outgoing = this.transfers.get(peer);
    if (outgoing?.transferId === frame.sendingId) outgoing.receive(frame);
  }

  /** Ends the peer's snapshot, since frames in flight are lost with the link. */
  onLinkDown(peer: NodeId): void {
    if (this.cancelForPeer(peer)) this.options.onEnded(peer, false);
  }

  /** Called when the peer has lost its data, including the snapshots that it received. */
  onPeerReset(peer: NodeId): void {
    this.catchingUpPeers.delete(peer);
    this.onLinkDown(peer);
  }

  /** Cancels all snapshots when leadership is lost. `onEnded` is called for each in a later tick. */
  cancelAll(): void {
    const peers = [...this.transfers.keys(), ...this.waitingPeers, ...this.backoffTimers.keys()];
    this.close();
    this.options.timers.defer(() => {
      for (const peer of peers) if (!this.isInProgress(peer)) this.options.onEnded(peer, false);
    });
  }

  /**
   * Cancels all snapshots and fails later ones, because the store may be wrong. Checksums and hashes do not catch
   * a hidden history record, or the results of entries that were applied without a hidden key.
   */
  disable(): void {
    this.isDisabled = true;
    this.cancelAll();
  }

  /** Cancels all snapshots without calling `onEnded`. */
  close(): void {
    for (const peer of [...this.transfers.keys(), ...this.waitingPeers, ...this.backoffTimers.keys()])
      this.cancelTransfer(peer);
    this.catchingUpPeers.clear();
    this.resumePins.releaseAll();
  }

  private isPeerBehind(peer: NodeId, index: number): boolean {
    return (this.options.matchIndexFor(peer) ?? index) < index;
  }

  private isInProgress(peer: NodeId): boolean {
    return this.transfers.has(peer) || this.waitingPeers.has(peer) || this.backoffTimers.has(peer);
  }

  private beginNextTransfer(): void {
    for (const peer of this.waitingPeers) {
      if (this.transfers.size >= concurrentTransfersMax) return;
      this.waitingPeers.delete(peer);
      this.begin(peer);
    }
  }

  private begin(peer: NodeId): void {
    const { clock, timers, viewLagEntriesMax, chunkBytesMax = chunkBytesDefault } = this.options;
    const transferId = this.nextTransferId++;
    const outgoing = new OutgoingSnapshot({
      peer,
      transferId,
      clock,
      timers,
      viewLagEntriesMax,
      chunkBytesMax,
      queueDelayMsMax: queueDelayFraction * this.options.electionTimeoutMs,
      openView: () => this.openView(),
      durableAppliedIndex: () => this.options.durableAppliedIndex(),
      historySize: () => this.options.historySize(),
      interruptedHistoryId: () => this.resumePins.historyIdFor(peer),
      onInterrupted: (transfer) => this.resumePins.add(peer, transfer),
      onOutpaced: (sentBytesPerSecond, writtenBytesPerSecond) =>
        this.options.report({ kind: 'snapshotOutpaced', peer, sentBytesPerSecond, writtenBytesPerSecond }),
      send: (frame) => this.options.send(peer, frame),
      onCorruption: (error) => this.options.onCorruption(error),
      onEnded: (outcome) => this.onEnded(peer, outgoing, outcome),
    });
    if (this.transfers.size === 0) this.busySinceMs = this.options.clock.nowMs();
    this.transfers.set(peer, outgoing);
    this.startedCount++;
    this.options.report({ kind: 'snapshotSendBegun', peer, sendingId: transferId });
    outgoing.start();
  }

  private openView(): StoreView {
    if (this.isDisabled) throw new KvorumError('UNAVAILABLE', 'the store of this node may be corrupt');
    return this.options.openView();
  }

  private onEnded(peer: NodeId, outgoing: OutgoingSnapshot, outcome: SendOutcome): void {
    const { clock, report, timers } = this.options;
    const { transferId, bytesSent, pinnedIndex } = outgoing;
    const pauseMs = this.backoffMsAfter(outcome);
    this.cancelTransfer(peer);
    if (outcome.isInstalled) {
      this.installedCount++;
      this.resumePins.release(peer);
      this.catchingUpPeers.set(peer, { index: pinnedIndex, untilMs: clock.nowMs() + pinAfterTransferMs });
      report({ kind: 'snapshotDelivered', peer, sendingId: transferId, index: pinnedIndex, bytesSent });
    } else {
      this.failedCount++;
      report({ kind: 'snapshotSendFailed', peer, sendingId: transferId, bytesSent, reason: outcome.reason });
    }
    if (pauseMs !== undefined) {
      const resume = (): void => {
        this.backoffTimers.delete(peer);
        this.options.onEnded(peer, false);
      };
      this.backoffTimers.set(peer, timers.set(pauseMs, resume));
    }
    this.beginNextTransfer();
    if (pauseMs === undefined) this.options.onEnded(peer, outcome.isInstalled);
  }

  /** The backoff before the peer is tried again, if any. */
  private backoffMsAfter({ isInstalled, isRejected, isUnreadable }: SendOutcome): Millis | undefined {
    if (isInstalled) this.readErrorCount = 0;
    if (isRejected) return rejectionBackoffMs;
    if (!isUnreadable) return undefined;
    return exponentialBackoffMs(this.readErrorCount++, readErrorBackoffMsMin, readErrorBackoffMsMax);
  }

  /** Cancels the peer's running, queued or paused snapshot. Returns whether there was one. */
  private cancelForPeer(peer: NodeId): boolean {
    if (!this.isInProgress(peer)) return false;
    const outgoing = this.transfers.get(peer);
    if (outgoing !== undefined) {
      outgoing.interrupt();
      this.failedCount++;
      const { transferId, bytesSent } = outgoing;
      const reason = 'the link is down';
      this.options.report({ kind: 'snapshotSendFailed', peer, sendingId: transferId, bytesSent, reason });
    }
    this.cancelTransfer(peer);
    this.beginNextTransfer();
    return true;
  }

  private cancelTransfer(peer: NodeId): void {
    const outgoing = this.transfers.get(peer);
    if (outgoing !== undefined) {
      outgoing.cancel();
      this.finishedTransferBytes += outgoing.bytesSent;
      this.transfers.delete(peer);
    }
    const timer = this.backoffTimers.get(peer);
    if (timer !== undefined) this.options.timers.clear(timer);
    this.backoffTimers.delete(peer);
    this.waitingPeers.delete(peer);
  }
}
