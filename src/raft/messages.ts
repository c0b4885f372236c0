// The Raft messages: one type for each RPC in the paper and for each response. All are idempotent, and the
// core tolerates their loss, duplication, delay and reordering.

import type { LogEntry, LogIndex, NodeId, Term } from './types.js';

interface Envelope {
  readonly from: NodeId;
  readonly to: NodeId;
  /** The sender's currentTerm, except in pre-vote messages (see below). */
  readonly term: Term;
}

/**
 * Asks whether the receiver would grant a vote in `term`, the sender's currentTerm + 1 (§9.6). The receiver
 * does not adopt that term.
 */
export interface PreVote extends Envelope {
  readonly kind: 'preVote';
  readonly lastLogIndex: LogIndex;
  readonly lastLogTerm: Term;
}

/** The reason for a rejected vote. It is used for diagnostics and timing, never for safety. */
export type VoteRejection = 'leaderAlive' | 'logBehind' | 'voted' | 'termOver' | 'catchingUp';

/**
 * `term` is the request's term if granted. Otherwise it is the responder's currentTerm, so that a lagging
 * sender learns it.
 */
export interface PreVoteResult extends Envelope {
  readonly kind: 'preVoteResult';
  readonly voteGranted: boolean;
  /** `undefined` if the vote is granted. */
  readonly refusal: VoteRejection | undefined;
}

/** RequestVote RPC (Figure 2). */
export interface RequestVote extends Envelope {
  readonly kind: 'requestVote';
  readonly lastLogIndex: LogIndex;
  readonly lastLogTerm: Term;
  /** The election was triggered by TimeoutNow, so even members with a live leader respond (§4.2.3, §3.10). */
  readonly leadershipTransfer: boolean;
}

export interface RequestVoteResult extends Envelope {
  readonly kind: 'requestVoteResult';
  readonly voteGranted: boolean;
  /** `undefined` if the vote is granted. */
  readonly refusal: VoteRejection | undefined;
}

/** AppendEntries RPC (Figure 2). Heartbeats are a separate message, `Heartbeat`. */
export interface AppendEntries extends Envelope {
  readonly kind: 'appendEntries';
  readonly prevLogIndex: LogIndex;
  readonly prevLogTerm: Term;
  /** Contiguous from prevLogIndex + 1. Empty only as a probe. */
  readonly entries: readonly LogEntry[];
  readonly leaderCommit: LogIndex;
}

/**
 * Reports that the follower's log durably matches through `matchIndex` (success), or that it does not match
 * there.
 */
export interface AppendEntriesResult extends Envelope {
  readonly kind: 'appendEntriesResult';
  readonly success: boolean;
  /** On success, the last index known to match and be durable. On failure, the rejected prevLogIndex. */
  readonly matchIndex: LogIndex;
  /**
   * On failure, the highest index at which the logs may match, never below the follower's commit index;
   * `hintTerm` is the follower's term there (§5.3). Both are 0 on success.
   */
  readonly hintIndex: LogIndex;
  readonly hintTerm: Term;
}

/** Asserts leadership, starts a ReadIndex round and carries the commit index. */
export interface Heartbeat extends Envelope {
  readonly kind: 'heartbeat';
  /** Capped at this follower's matchIndex, so that a conflicting tail is never committed. */
  readonly leaderCommit: LogIndex;
  /**
   * Increases by one with each round in the leader's term. Acknowledging a round also acknowledges all
   * earlier ones.
   */
  readonly round: number;
}

export interface HeartbeatResult extends Envelope {
  readonly kind: 'heartbeatResult';
  /** The heartbeat's round. 0, which acknowledges nothing, if the heartbeat had a stale term. */
  readonly round: number;
  /** The follower's commit index and the term of that entry. The leader's log must match. */
  readonly commitIndex: LogIndex;
  readonly commitTerm: Term;
  /** The duration of the sender's lease promise, from now (lease.ts). Absent if it makes none. */
  readonly promisedMs?: number | undefined;
}

/**
 * Notifies a member that the leader lacks an entry which the member reported as committed
 * (divergence.ts).
 */
export interface DivergenceNotice extends Envelope {
  readonly kind: 'historyDiffers';
  readonly index: LogIndex;
  /** The term of the leader's entry at `index`; 0 if its log is shorter. */
  readonly leaderTerm: Term;
}

/** A follower asks for the index that it must apply before it serves its pending reads (§6.4). */
export interface ReadIndexRequest extends Envelope {
  readonly kind: 'readIndex';
  /** Chosen by the follower. Unique within its process, but not ordered. */
  readonly requestId: number;
}

export interface ReadIndexResult extends Envelope {
  readonly kind: 'readIndexResult';
  readonly requestId: number;
  readonly readIndex: LogIndex;
}

/** Leadership transfer (§3.10): start an election at once. */
export interface TimeoutNow extends Envelope {
  readonly kind: 'timeoutNow';
}

export type Message =
  | PreVote
  | PreVoteResult
  | RequestVote
  | RequestVoteResult
  | AppendEntries
  | AppendEntriesResult
  | Heartbeat
  | HeartbeatResult
  | DivergenceNotice
  | ReadIndexRequest
  | ReadIndexResult
  | TimeoutNow;
