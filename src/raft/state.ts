// A member's state, as one plain object shared by the files of the core. Role-specific state lives in the
// `Role` union, so other roles cannot read it and a role change drops it. Only roles.ts replaces the role,
// and only raft.ts creates this object. Source: Figure 2, "State".

import type { Prng } from '../base/prng.js';
import type { ApplyQueue } from './apply-queue.js';
import type { OutstandingBatches } from './byte-window.js';
import type { RaftConfig } from './config.js';
import type { ConfigurationHistory } from './configurations.js';
import type { VoterTiming } from './io.js';
import type { Log } from './log.js';
import type { OutputCollector } from './output.js';
import type { Progress } from './progress.js';
import type { LastVoteResponses } from './vote-rejections.js';
import type { ReadRounds } from './read-rounds.js';
import type { Configuration, LogIndex, NodeId, Term } from './types.js';
import type { PersistQueue } from './persist-queue.js';

export interface RaftState {
  readonly nodeId: NodeId;
  readonly config: RaftConfig;
  /** The configurations in the log. Only membership.ts changes them and the state derived from them. */
  readonly configurations: ConfigurationHistory;
  /** The configuration in effect, which is the latest in the log. */
  configuration: Configuration;
  /** Decodes the payload of a configuration entry. */
  readonly decodeConfiguration: (payload: Uint8Array) => Configuration;
  readonly prng: Prng;
  readonly log: Log;
  readonly persistQueue: PersistQueue;
  readonly applyQueue: ApplyQueue;
  readonly output: OutputCollector;
  /**
   * Peers with an outstanding `ReadEntriesRequest`. It survives leadership changes, so there is at most one read per
   * peer.
   */
  readonly peersAwaitingLogRead: Set<NodeId>;
  /** The voters' responses since the last known leader. */
  readonly lastVoteResponses: LastVoteResponses;
  /** The time of the input that is being processed, ms. Never goes back. */
  nowMs: number;
  /** "latest term server has seen (initialized to 0 on first boot, increases monotonically)". */
  currentTerm: Term;
  /**
   * "candidateId that received vote in current term (or null if none)". Changes from undefined, or with the
   * term.
   */
  votedFor: NodeId | undefined;
  /**
   * The log may have lost acknowledged entries, so the member follows and acknowledges but neither votes nor
   * campaigns. Set only at startup, and cleared by `caughtUp`.
   */
  isCatchingUp: boolean;
  /** Whether leader leases are enabled. They need the cooperation of all members. */
  readonly usesLeaderLease: boolean;
  /** The end of this member's lease promise (lease.ts). It survives changes of role and term. */
  leasePromisedUntilMs: number;
  /**
   * The time until which this member lets others campaign first because it has an apply backlog. It is
   * cleared when the member learns of a leader.
   */
  deferCampaignUntilMs: number | undefined;
  voterTiming: VoterTiming;
  /** For each voter that this member has yielded to since it last heard from a leader, the term of that pre-vote. */
  readonly yieldedTermByRival: Map<NodeId, Term>;
  /** The end of the last wait for a rival (rivals.ts). */
  yieldsUntilMs: number;
  /** Whether currentTerm or votedFor changed in this step. */
  hasHardStateChanged: boolean;
  /** "index of highest log entry known to be committed (…increases monotonically)". At most lastIndex. */
  commitIndex: LogIndex;
  /** The commit index in the last HardState that was output. At most commitIndex. */
  lastOutputCommitIndex: LogIndex;
  role: Role;
}

export type Role = Follower | PreCandidate | Candidate | Leader;

/**
 * Follows the leader of currentTerm, or waits for one. Learners and members that are catching up are always
 * followers.
 */
export interface Follower {
  readonly name: 'follower';
  /** The leader of currentTerm once one was heard from. */
  readonly leaderId: NodeId | undefined;
  /** When the leader was last heard from, ms; -Infinity without a leader. */
  leaderContactMs: number;
  /**
   * Whether the link to the leader broke after the leader's last message. This is a hint that affects only
   * timing.
   */
  isLeaderLinkDown: boolean;
  /** AppendEntries has verified that the log matches this leader's through this index. At most lastIndex. */
  verifiedIndex: LogIndex;
  /** The time at which this follower starts a pre-vote. */
  electionDeadlineMs: number;
  /** The WAL write that holds a granted vote; `undefined` if there is none or it is durable. */
  voteWriteSequence: number | undefined;
  /**
   * The time at which the last TimeoutNow request expires. Until then, this member campaigns as soon as its
   * state machine reaches the commit index.
   */
  timeoutNowExpiresAtMs: number;
  /** This node's pending ReadIndex requests, in the order sent. At most `readsMax`. */
  readonly waitingReadIds: number[];
}

/** Runs a pre-vote: checks whether it could win, without starting a new term (§9.6). */
export interface PreCandidate {
  readonly name: 'precandidate';
  readonly votes: Map<NodeId, boolean>;
  electionDeadlineMs: number;
}

export interface Candidate {
  readonly name: 'candidate';
  /** Includes its own vote only once that is durable. */
  readonly votes: Map<NodeId, boolean>;
  /** The sequence of the WAL write that holds the candidate's own vote. */
  readonly voteWriteSequence: number;
  /** The leader requested this election, so even members with a live leader respond (§4.2.3). */
  readonly leadershipTransfer: boolean;
  /**
   * The election deadline. It is reset when the candidate's own vote is durable, because vote requests are
   * sent only then.
   */
  electionDeadlineMs: number;
}

export interface Leader {
  readonly name: 'leader';
  /** One entry for each other voter and learner, and for each recently removed peer. */
  readonly progressByPeer: Map<NodeId, Progress>;
  /** The removed peers in `progress`, which may not know of their removal yet. */
  readonly removedPeers: Map<NodeId, RemovedPeer>;
  /** The last heartbeat round that was sent; grows by one with each broadcast of this leader. */
  heartbeatRound: number;
  /** When the next periodic heartbeat and step-down check are due. */
  nextHeartbeatAtMs: number;
  /** When to send a commit index that no AppendEntries has carried; Infinity if none is pending. */
  commitNoticeAtMs: number;
  /** When to extend the current read round to the remaining peers; Infinity if that is not scheduled. */
  broadcastReadRoundAtMs: number;
  readonly reads: ReadRounds;
  /** Proposals of this leader that are not committed. */
  readonly uncommittedBatches: OutstandingBatches;
  /** The leadership transfer in progress. Proposals are rejected meanwhile (§3.10). */
  transfer: LeadershipTransfer | undefined;
  /** Whether a transfer was ever started in this term, even one that failed. */
  hasStartedTransfer: boolean;
  /** The voters that are unavailable, or whose storage stalls as much as this leader's. */
  unfitSuccessors: readonly NodeId[];
}

export interface RemovedPeer {
  /** The log index of the configuration that removed the peer. */
  readonly removalIndex: LogIndex;
  readonly sinceMs: number;
}

export interface LeadershipTransfer {
  readonly target: NodeId;
  /** When the transfer is aborted. */
  readonly deadlineMs: number;
}
