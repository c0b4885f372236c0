// A leader's replication state for one follower. It has three modes, as in etcd's raft:
// - `probe`: the match point is unknown. The leader sends one message and waits for its response or a
//   heartbeat response.
// - `replicate`: the logs match through matchIndex. Messages are pipelined, nextIndex advances on send, and a
//   window bounds what is in flight (dissertation §10.2.2).
// - `snapshot`: the follower needs an entry that was truncated. No entries are sent until the snapshot
//   transfer ends. Only the follower's own rejection starts this mode, never a guess.
//
// All mode changes are methods of this class, which sends nothing itself. Source: Figure 2 (nextIndex[],
// matchIndex[]).

import { assert } from '../base/assert.js';
import { OutstandingBatches } from './byte-window.js';
import { LeasePromiseTracker } from './lease-acks.js';
import { RttEstimator } from './round-trip.js';
import type { LogIndex, NodeId } from './types.js';

export type ProgressMode = 'probe' | 'replicate' | 'snapshot';

/** The limits of what is in flight to one follower. */
export interface WindowLimits {
  readonly inFlightBytesMax: number;
  readonly inFlightMessagesMax: number;
}

/** A live view of the bounds of the leader's log. */
export interface LogBounds {
  readonly baseIndex: LogIndex;
  readonly lastIndex: LogIndex;
}

export class Progress {
  readonly peer: NodeId;
  /** When the peer's last message in this term arrived. Initially the time when tracking began. */
  lastContactMs: number;
  /** Whether the peer has sent any message to this leader. */
  hasResponded = false;
  /** The peer has applied at least this much, as reported since its link last opened; 0 when unknown. */
  appliedIndex: LogIndex = 0;
  readonly rttEstimator = new RttEstimator();
  /** The start of the peer's latest lease promise. */
  readonly leasePromises = new LeasePromiseTracker();
  /** The highest heartbeat round of this leader that the peer has acknowledged. */
  acknowledgedRound = 0;
  /** The highest commit index sent to the peer. Used only to skip redundant commit notices. */
  commitIndexSent: LogIndex = 0;
  /** Until this time, commit notices to the peer are not delayed. */
  awaitsCommitsUntilMs = -Infinity;
  /** AppendEntries with entries, sent in mode `replicate` and not acknowledged. */
  readonly inFlight = new OutstandingBatches();
  private readonly logBounds: LogBounds;
  private currentMode: ProgressMode = 'probe';
  private currentMatchIndex: LogIndex = 0;
  private currentNextIndex: LogIndex;
  private isProbePending = false;
  private hasSentProbeEntries = false;
  private currentResetCount = 0;

  /**
   * "for each server, index of the next log entry to send to that server (initialized to leader last log
   * index + 1)". `logBounds` is the leader's live log.
   */
  constructor(peer: NodeId, logBounds: LogBounds, nowMs: number) {
    this.peer = peer;
    this.logBounds = logBounds;
    this.currentNextIndex = logBounds.lastIndex + 1;
    this.lastContactMs = nowMs;
  }

  get mode(): ProgressMode {
    return this.currentMode;
  }

  /** The peer's log durably matches through this index. Invariant: 0 <= matchIndex < nextIndex. */
  get matchIndex(): LogIndex {
    return this.currentMatchIndex;
  }

  /**
   * The next entry to send. Invariant: it is above the log's base, so that prevLogTerm is known, except in
   * mode `snapshot`, where it is at or below the base.
   */
  get nextIndex(): LogIndex {
    return this.currentNextIndex;
  }

  /** How many times the peer has lost acknowledged entries. Only such a reset lowers matchIndex. */
  get resetCount(): number {
    return this.currentResetCount;
  }

  /** Whether any pipelined entries are unacknowledged. */
  get hasUnacknowledged(): boolean {
    return this.currentMode === 'replicate' && this.currentMatchIndex + 1 < this.currentNextIndex;
  }

  /** Whether the entries at nextIndex were sent in a probe that has had no response yet. */
  get isProbeRepeated(): boolean {
    return this.hasSentProbeEntries;
  }

  /** Whether a message whose first entry has `bytes` may be sent now. */
  canSend(bytes: number, limits: WindowLimits): boolean {
    if (this.currentMode === 'snapshot') return false;
    if (this.currentMode === 'probe') return !this.isProbePending;
    if (this.inFlight.count === 0) return true;
    return this.inFlight.count < limits.inFlightMessagesMax && this.inFlight.bytes + bytes <= limits.inFlightBytesMax;
  }

  /** Records that entries through `lastIndex` were sent. */
  onEntriesSent(lastIndex: LogIndex, bytes: number): void {
    assert(this.currentMode !== 'snapshot', () => `entries sent to ${this.peer}, which needs a snapshot first`);
    assert(
      lastIndex >= this.currentNextIndex,
      () => `entries through ${lastIndex} were sent, but nextIndex is ${this.currentNextIndex}`,
    );
    if (this.currentMode === 'probe') {
      this.isProbePending = true;
      this.hasSentProbeEntries = true;
      return;
    }
    this.currentNextIndex = lastIndex + 1;
    this.inFlight.push(lastIndex, bytes);
  }

  /** Records that an empty probe was sent. */
  onProbeSent(): void {
    this.isProbePending = true;
  }

  /**
   * Records an acknowledgement through `matchIndex`, and returns whether it advanced the match. Stale and
   * duplicate ones are harmless.
   */
  onAcknowledged(matchIndex: LogIndex): boolean {
    const isNew = matchIndex > this.currentMatchIndex;
    if (isNew) {
      this.currentMatchIndex = matchIndex;
      this.currentNextIndex = Math.max(this.currentNextIndex, matchIndex + 1);
      this.inFlight.releaseThrough(matchIndex);
    }
    // Replication resumes, even from mode `snapshot`, if the response confirms at least the known match and
    // the log still continues from there. A response with a lower index belongs to an older request, so the
    // match point is still unknown or still truncated.
    const confirmsMatch = matchIndex >= this.currentMatchIndex && matchIndex >= this.logBounds.baseIndex;
    if (this.currentMode !== 'replicate' && confirmsMatch) this.becomeReplicate();
    return isNew;
  }

  /**
   * Records a mismatch at `rejectedIndex`; the logs may match at or below `agreeIndex`. "If AppendEntries
   * fails because of log inconsistency: decrement nextIndex and retry" (Figure 2), but never to matchIndex or
   * below. Enters mode `snapshot` if the needed entry was truncated. Returns false for a stale rejection.
   */
  onRejected(rejectedIndex: LogIndex, agreeIndex: LogIndex): boolean {
    if (this.currentMode === 'snapshot' || rejectedIndex <= this.currentMatchIndex) return false;
    if (this.currentMode === 'probe' && rejectedIndex !== this.currentNextIndex - 1) return false;
    const neededIndex = Math.max(Math.min(rejectedIndex, agreeIndex + 1), this.currentMatchIndex + 1);
    if (neededIndex > this.logBounds.baseIndex) this.enterMode('probe', neededIndex);
    else this.enterMode('snapshot', neededIndex);
    return true;
  }

  /**
   * Probes from matchIndex, because messages in flight may be lost. If the peer has acknowledged nothing yet,
   * or that index was truncated, it may have much more, so this probes at the end of the log, as a new leader does.
   */
  becomeProbe(): void {
    const isMatchUsable = this.currentMatchIndex >= Math.max(1, this.logBounds.baseIndex);
    this.enterMode('probe', isMatchUsable ? this.currentMatchIndex + 1 : this.logBounds.lastIndex + 1);
  }

  /** Stops sending until the peer responds again. A snapshot transfer continues. */
  pause(): void {
    if (this.currentMode === 'snapshot') return;
    this.becomeProbe();
    this.isProbePending = true;
  }

  /** Allows another probe, because the peer has proved to be alive. */
  resumeProbe(): void {
    this.isProbePending = false;
  }

  /** Handles a move of the log's base. If nextIndex was truncated, probes the peer again. */
  onLogTruncated(): void {
    if (this.currentMode === 'snapshot' || this.currentNextIndex > this.logBounds.baseIndex) return;
    // A silent peer stays paused.
    const isWaiting = this.currentMode === 'probe' && this.isProbePending;
    this.enterMode('probe', this.logBounds.lastIndex + 1);
    this.isProbePending = isWaiting;
  }

  /**
   * Probes the peer after a snapshot transfer: immediately if it succeeded, and otherwise when the peer next
   * responds.
   */
  onSnapshotEnded(installed: boolean): void {
    if (this.currentMode !== 'snapshot') return;
    this.becomeProbe();
    this.isProbePending = !installed;
  }

  /**
   * Forgets the peer's log after it lost acknowledged entries. Acknowledged rounds stay valid, because the
   * peer was in this term at the time.
   */
  reset(): void {
    this.currentResetCount++;
    this.currentMatchIndex = 0;
    this.commitIndexSent = 0;
    this.appliedIndex = 0;
    this.enterMode('probe', this.logBounds.lastIndex + 1);
  }

  private becomeReplicate(): void {
    this.enterMode('replicate', this.currentMatchIndex + 1);
  }

  private enterMode(mode: ProgressMode, nextIndex: LogIndex): void {
    this.currentMode = mode;
    this.currentNextIndex = nextIndex;
    this.isProbePending = false;
    this.hasSentProbeEntries = false;
    this.inFlight.clear();
  }
}
