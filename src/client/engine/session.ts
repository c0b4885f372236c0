// The client side of one session: assigns sequence numbers and tracks up to which one results are no longer
// needed (Raft dissertation §6.3). It must never acknowledge a sequence whose caller still waits, or the
// state machine would reject that write as STALE forever.

import { leaseReserveRequests } from '../../base/scheduling/write-scheduler.js';
import {
  createSlotClaim,
  type SessionId,
  type SessionSlot,
  type SessionHeader,
  type SlotClaim,
} from '../../kv/commands.js';
import { sessionSequenceWindow } from './limits.js';

/**
 * `opening`: only sequence 1 is in flight. `open`: writes are pipelined. `dead`: the session has expired or
 * was never opened.
 */
export type SessionState = 'opening' | 'open' | 'dead';

/** Once this much of the reserve is taken, renewals will soon lack sequences. */
const lowReserveRequests = (3 / 4) * leaseReserveRequests;

export class Session {
  readonly id: SessionId;
  readonly createdClusterTimeMs: number;
  state: SessionState = 'opening';
  /** Whether its first write is a grant or renewal, whose response needs no read and is therefore not slow. */
  isOpenedByLeaseWrite = false;
  /**
   * The local send time of the latest write that got a response. The cluster saw the session at that time or
   * later.
   */
  lastAckedWriteSentAtMs: number;
  /**
   * The session's slot, once a node has reported it. A slot is a short id that replaces the full session id
   * in later writes.
   */
  private slotClaim: SlotClaim | undefined = undefined;
  /** The sequence number for the next write. */
  private nextSequence = 1;
  /** All sequences up to this one are settled: their outcome is known, or their caller has given up. */
  private acknowledgedSequence = 0;
  /** Settled sequences above `acknowledgedThrough`; within the window. */
  private readonly settledSequences = new Set<number>();
  /** Unsettled sequences whose writes a node has refused for load. */
  private readonly refusedSequences = new Set<number>();

  constructor(id: SessionId, createdClusterTimeMs: number, nowMs: number) {
    this.id = id;
    this.createdClusterTimeMs = createdClusterTimeMs;
    this.lastAckedWriteSentAtMs = nowMs;
  }

  /** Accounts for time that the monotonic clock missed. */
  addSuspendedTime(suspendedMs: number): void {
    this.lastAckedWriteSentAtMs -= suspendedMs;
  }

  /** Sequences handed out and not settled. */
  get unsettledCount(): number {
    return this.nextSequence - 1 - this.acknowledgedSequence - this.settledSequences.size;
  }

  get hasCapacity(): boolean {
    return this.nextSequence - this.acknowledgedSequence <= sessionSequenceWindow;
  }

  /** Whether a grant or renewal fits. Their reserve is within the cluster's window, and grants may take only half of it. */
  hasLeaseCapacity(isRenewal: boolean): boolean {
    const reserve = isRenewal ? leaseReserveRequests : leaseReserveRequests / 2;
    return this.nextSequence - this.acknowledgedSequence <= sessionSequenceWindow + reserve;
  }

  /**
   * Whether the window is full although most of its writes are settled. An old pending write then keeps the
   * window from advancing.
   */
  get isWindowHeldByOldWrite(): boolean {
    return !this.hasCapacity && this.unsettledCount < sessionSequenceWindow / 2;
  }

  /** Whether the oldest unsettled write was refused for load. While the session opens, that is its first write. */
  get isOldestWriteRefused(): boolean {
    return this.refusedSequences.has(this.acknowledgedSequence + 1);
  }

  /** Whether this sequence is one of the old ones that keep the window from advancing. */
  isWindowHeldBy(sequence: number): boolean {
    const isReserveLow = this.nextSequence - this.acknowledgedSequence > sessionSequenceWindow + lowReserveRequests;
    return (
      (this.isWindowHeldByOldWrite || isReserveLow) && sequence - this.acknowledgedSequence < sessionSequenceWindow / 2
    );
  }

  markRefused(sequence: number): void {
    this.refusedSequences.add(sequence);
  }

  takeSequence(): number {
    return this.nextSequence++;
  }

  /** Has no effect on a sequence that is already settled. */
  settle(sequence: number): void {
    if (sequence <= this.acknowledgedSequence) return;
    if (this.refusedSequences.size > 0) this.refusedSequences.delete(sequence);
    if (sequence !== this.acknowledgedSequence + 1) {
      this.settledSequences.add(sequence);
      return;
    }
    this.acknowledgedSequence = sequence;
    while (this.settledSequences.size > 0 && this.settledSequences.delete(this.acknowledgedSequence + 1)) {
      this.acknowledgedSequence++;
    }
  }

  /** Records the slot reported in a write response. */
  recordSlot(reported: SessionSlot): void {
    this.slotClaim = createSlotClaim(this.id, reported.slot, reported);
  }

  /** Identifies the session by its id again, until a response reports its slot. */
  forgetSlot(): void {
    this.slotClaim = undefined;
  }

  /**
   * The session header for one attempt of a write. Attempts of one write may use the id or the slot; the
   * cluster treats both as the same session.
   */
  buildWriteHeader(sequence: number): SessionHeader {
    const { slotClaim } = this;
    if (slotClaim !== undefined && sequence !== 1) {
      return {
        slot: slotClaim.slot,
        epochIndex: slotClaim.epochIndex,
        epochPosition: slotClaim.epochPosition,
        sessionIdFirstInt32: slotClaim.sessionIdFirstInt32,
        sessionIdSecondInt32: slotClaim.sessionIdSecondInt32,
        sequence,
        acknowledgedThrough: this.acknowledgedSequence,
      };
    }
    return {
      sessionId: this.id,
      createdClusterTimeMs: this.createdClusterTimeMs,
      sequence,
      acknowledgedThrough: this.acknowledgedSequence,
    };
  }
}
