// The ReadIndex rounds (§6.4) of client reads. All reads that arrive in one tick share the round that is requested
// at the end of that tick. A read never joins a round that was requested earlier, because that round's index may
// lack a write that completed before the read arrived.
//
// Unlike the rounds of the read barrier (replica/read-barrier.ts), these overlap, so that no read waits for two
// round trips. They also fail instead of being retried, so that the client can try another node.

import { AscendingMap } from '../../base/ascending-map.js';
import type { Clock, Millis } from '../../base/env.js';
import type { StateMachine } from '../../kv/state-machine.js';
import type { ConfirmedRead } from '../../raft/io.js';
import type { LogIndex } from '../../raft/types.js';
import type { FreshnessClock } from '../replica/freshness-clock.js';
import type { ReadIndexTimes, SlowRequests } from './slow-requests.js';

/** What a round needs to know of a read, and what it records in it. */
export interface RoundMember {
  /** A read that still waits at this time is rejected, so that the client can try another node. */
  readonly rejectAtMs: Millis;
  /**
   * Confirmed by the leader lease rather than a quorum. The lease must still hold when the response is sent.
   */
  usesLeaderLease: boolean;
  /** The phase times of the read's ReadIndex round, for the slow-request log. */
  readIndexTimes: ReadIndexTimes | undefined;
}

export interface ReadIndexRoundsOptions {
  readonly stateMachine: Pick<StateMachine, 'appliedIndex'>;
  readonly clock: Clock;
  readonly freshness: FreshnessClock;
  readonly slowRequests?: Pick<SlowRequests, 'nowMs'> | undefined;
  /**
   * The first ReadIndex request id. It is random, so that a response meant for an earlier process of this
   * node is not mistaken for a current one.
   */
  readonly firstRequestId: number;
  /**
   * Requests a ReadIndex from the Raft core, which later confirms or fails it. With `mayUseLease`, a leader that
   * holds its lease may confirm immediately.
   */
  requestReadIndex(requestId: number, mayUseLease: boolean): void;
  /** Whether this node holds the leader lease now. */
  holdsLeaderLease(): boolean;
  /** Requests a call to `flush` at the end of this tick. */
  scheduleFlush(): void;
}

/** Each read that was added is passed to exactly one of these. */
export interface RoundOutcomes<Read> {
  /** The local state now includes every write that completed before these reads arrived. */
  onReady(reads: readonly Read[]): void;
  onRejected(read: Read, code: 'NOT_LEADER' | 'UNAVAILABLE', message: string): void;
}

interface Round<Read> {
  readonly requestId: number;
  reads: Read[];
  readonly times: ReadIndexTimes;
}

interface ConfirmedRound<Read> {
  readonly readIndex: LogIndex;
  readonly round: Round<Read>;
}

export class ReadIndexRounds<Read extends RoundMember> {
  private readonly options: ReadIndexRoundsOptions;
  private readonly outcomes: RoundOutcomes<Read>;
  private nextQuorumReads: Read[] = [];
  /** Reads for which the leader lease is enough. */
  private nextLeaderLeaseReads: Read[] = [];
  private readonly unconfirmedRoundsById = new AscendingMap<Round<Read>>();
  private roundsAwaitingApply: ConfirmedRound<Read>[] = [];
  private lastRequestId: number;

  constructor(options: ReadIndexRoundsOptions, outcomes: RoundOutcomes<Read>) {
    this.options = options;
    this.outcomes = outcomes;
    this.lastRequestId = options.firstRequestId;
  }

  /** The number of rounds that wait to be confirmed or applied. */
  get pendingCount(): number {
    return this.unconfirmedRoundsById.size + this.roundsAwaitingApply.length;
  }

  /** Adds the read to the round that the next `flush` requests. */
  add(read: Read, mayUseLease: boolean): void {
    if (this.nextQuorumReads.length + this.nextLeaderLeaseReads.length === 0) this.options.scheduleFlush();
    (mayUseLease ? this.nextLeaderLeaseReads : this.nextQuorumReads).push(read);
  }

  /** Requests one round for the reads that need a quorum, and one for those that the leader lease can confirm. */
  flush(): void {
    const { nextLeaderLeaseReads } = this;
    if (nextLeaderLeaseReads.length > 0) {
      this.nextLeaderLeaseReads = [];
      if (this.options.holdsLeaderLease()) this.beginRound(nextLeaderLeaseReads, true);
      else this.nextQuorumReads = this.nextQuorumReads.concat(nextLeaderLeaseReads);
    }
    const { nextQuorumReads } = this;
    if (nextQuorumReads.length === 0) return;
    this.nextQuorumReads = [];
    this.beginRound(nextQuorumReads, false);
  }

  confirm(confirmed: readonly ConfirmedRead[]): void {
    for (const { requestId, readIndex, isByLease = false } of confirmed) {
      const round = this.unconfirmedRoundsById.get(requestId);
      if (round === undefined) continue;
      this.unconfirmedRoundsById.delete(requestId);
      round.times.confirmedMs = this.options.slowRequests?.nowMs();
      if (isByLease) for (const read of round.reads) read.usesLeaderLease = true;
      if (readIndex <= this.options.stateMachine.appliedIndex) this.completeRound(round);
      else this.roundsAwaitingApply.push({ readIndex, round });
    }
  }

  fail(requestIds: readonly number[]): void {
    for (const requestId of requestIds) {
      const round = this.unconfirmedRoundsById.get(requestId);
      if (round === undefined) continue;
      this.unconfirmedRoundsById.delete(requestId);
      for (const read of round.reads)
        this.outcomes.onRejected(read, 'NOT_LEADER', 'no leader confirmed the read; retry once a leader is elected');
    }
  }

  /** Called when the state machine has applied `index`. */
  onIndexApplied(index: LogIndex): void {
    const waiting = this.roundsAwaitingApply;
    if (waiting.length === 0) return;
    this.roundsAwaitingApply = [];
    for (const confirmed of waiting) {
      if (confirmed.readIndex <= index) this.completeRound(confirmed.round);
      else this.roundsAwaitingApply.push(confirmed);
    }
  }

  /** Rejects the reads whose `rejectAtMs` has passed. Call it periodically while rounds are pending. */
  rejectOverdue(): void {
    for (const round of this.unconfirmedRoundsById.values()) {
      this.rejectOverdueReads(round, 'no leader confirmed the read in time');
      if (round.reads.length === 0) this.unconfirmedRoundsById.delete(round.requestId);
    }
    const { appliedIndex } = this.options.stateMachine;
    this.roundsAwaitingApply = this.roundsAwaitingApply.filter(({ readIndex, round }) => {
      this.rejectOverdueReads(round, `this node has applied index ${appliedIndex}, but the read needs ${readIndex}`);
      return round.reads.length > 0;
    });
  }

  private beginRound(reads: Read[], mayUseLease: boolean): void {
    const requestId = ++this.lastRequestId;
    const times = { startedMs: this.options.clock.nowMs(), confirmedMs: undefined, appliedMs: undefined };
    for (const read of reads) read.readIndexTimes = times;
    // The round is registered first, because the request may be confirmed synchronously.
    this.unconfirmedRoundsById.set(requestId, { requestId, reads, times });
    this.options.requestReadIndex(requestId, mayUseLease);
  }

  private completeRound({ reads, times }: Round<Read>): void {
    this.options.freshness.onRoundCompleted(times.startedMs);
    times.appliedMs = this.options.slowRequests?.nowMs();
    this.outcomes.onReady(reads);
  }

  private rejectOverdueReads(round: Round<Read>, reason: string): void {
    const nowMs = this.options.clock.nowMs();
    const overdue = round.reads.filter(({ rejectAtMs }) => rejectAtMs <= nowMs);
    if (overdue.length === 0) return;
    round.reads = round.reads.filter(({ rejectAtMs }) => rejectAtMs > nowMs);
    for (const read of overdue) this.outcomes.onRejected(read, 'UNAVAILABLE', `${reason}; try another node`);
  }
}
